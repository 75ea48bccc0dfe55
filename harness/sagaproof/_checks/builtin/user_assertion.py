"""`user-assertion`: the assertions in the test body hold under every plan."""

from pathlib import PurePath

from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import History


class UserAssertion(Builtin):
    """An assertion in the test body failed. Passing ones are not observed, so this check never passes."""

    slug = "user-assertion"
    traits = Traits(
        "basic",
        Mistake.FAILED_ASSERTION,
        "symptom",
        scope="run",
        needs_journal=False,
        rank=1,
        illustrates=Mistake.FAILED_ASSERTION,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs in which an assertion fails."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check whether the run ended in an assertion."""
        if not history.asserted:
            return NOT_REACHED
        ending = history.ending
        text = ending.errors[0].text.partition("\n")[0] if ending.errors else ""
        where = f" at {PurePath(ending.where).name}" if ending.where else ""
        return violated(
            f"an assertion in the test failed: {text}" if text else "an assertion in the test failed",
            because=f"the assertion is in the test body{where}",
        )
