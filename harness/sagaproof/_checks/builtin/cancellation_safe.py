"""`cancellation-safe`: a cancelled saga cleans up as it does after any other failure."""

from typing import Final

from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.builtin.compensated_is_clean import CompensatedIsClean
from sagaproof._checks.builtin.completed_is_complete import CompletedIsComplete
from sagaproof._checks.builtin.no_silent_residue import NoSilentResidue
from sagaproof._checks.builtin.terminates import Terminates
from sagaproof._checks.builtin.truthful_claim import TruthfulClaim
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, State, Verdict, violated
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History

_FAMILY: Final = "cancel"
_ERROR: Final = "CancelledError"
_KEPT: Final = (Terminates(), CompletedIsComplete(), CompensatedIsClean(), NoSilentResidue(), TruthfulClaim())
"""The checks that apply to every saga."""


class CancellationSafe(Builtin):
    """Cancellation is a failure like any other.

    If the saga's task is cancelled, the saga still finishes, its reported outcome is true, and an open
    escalation names whatever it leaves behind. It may catch the cancellation and report an outcome only if
    that outcome is true: not *completed* while a step is missing. Reached when a cancellation was injected or
    reached the caller.
    """

    slug = "cancellation-safe"
    traits = Traits(
        "strict",
        Mistake.UNHANDLED_CANCELLATION,
        "disruption",
        scope="saga",
        needs_journal=True,
        rank=10,
        illustrates=Mistake.UNHANDLED_CANCELLATION,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run is cancelled."""
        return any(_cancels(name) for name in facts.faults)

    def judge(self, history: History) -> Verdict:
        """Run the checks that apply to every outcome on a cancelled saga."""
        where = _cancelled_at(history)
        if where is None or history.asserted:
            return NOT_REACHED
        for check in _KEPT:
            verdict = check.under(self.policy).judge(history)
            if verdict.state is State.VIOLATED:
                return _unsafe(verdict, where)
        return HELD


def _cancels(fault: str) -> bool:
    known = FAULTS.get(fault)
    return known is not None and known.family == _FAMILY


def _cancelled_at(history: History) -> str | None:
    """Describe where the cancellation was injected: empty if it was not injected, None if there was none."""
    put = next((i for i in history.plan if _cancels(i.fault)), None)
    if put is not None:
        return f" at {put.point}"
    return "" if any(link.type == _ERROR for link in history.ending.errors[:1]) else None


def _unsafe(verdict: Verdict, where: str) -> Verdict:
    return violated(
        f"was cancelled{where}, and {verdict.claim}", because=verdict.because, calls=verdict.calls
    )
