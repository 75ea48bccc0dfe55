"""`terminates`: a saga always finishes."""

from sagaproof._checks.analysis.wording import call_at
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, Facts, Verdict, violated
from sagaproof._model.history import History


class Terminates(Builtin):
    """The saga reports an outcome or raises within the limits of a run."""

    slug = "terminates"
    traits = Traits(
        "basic",
        Mistake.NO_END,
        "disruption",
        scope="run",
        needs_journal=True,
        rank=3,
        illustrates=Mistake.NO_END,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies to every saga."""
        return True

    def judge(self, history: History) -> Verdict:
        """Check how the run ended."""
        if history.ending.how != "hung":
            return HELD
        last = history.calls[-1] if history.calls else None
        return violated(
            f"the saga did not finish: it {history.ending.where or 'never returned'}",
            because="" if last is None else f"its last call was {call_at(last)}",
            calls=[] if last is None else [last.index],
        )
