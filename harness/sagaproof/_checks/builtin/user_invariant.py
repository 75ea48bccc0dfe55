"""`user-invariant`: your invariants hold at the end of every run.

A state machine also checks them after each turn of the agent. A violation between two turns is reported if
there is none at the end.
"""

from itertools import takewhile

from sagaproof._checks.analysis.wording import reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import Ended, InvariantFailed, ToolRequested
from sagaproof._model.history import History


class UserInvariant(Builtin):
    """Your own invariants over the whole world hold. `invariants` is the number that the test has."""

    slug = "user-invariant"
    traits = Traits("basic", Mistake.BROKEN_INVARIANT, "symptom", scope="run", needs_journal=False, rank=2)

    def __init__(self, invariants: int = 0) -> None:
        self._invariants = invariants

    def applies(self, _facts: Facts) -> bool:
        """Applies if the test has invariants."""
        return self._invariants > 0

    def judge(self, history: History) -> Verdict:
        """Report the last violated invariant."""
        for event in reversed(history.index.broke):
            if not event.system:
                return violated(
                    f"{reported(history)}, but invariant {event.invariant} was violated: {event.detail}",
                    because=_when(event, history),
                )
        return HELD if self._invariants else NOT_REACHED


def _when(broke: InvariantFailed, history: History) -> str:
    """Say when the invariant was checked: at the end, or after which step of the agent."""
    before = list(takewhile(lambda event: event is not broke, history.events))
    if any(isinstance(event, Ended) for event in before):
        return "it was checked after all delayed requests had arrived"
    requests = [event for event in before if isinstance(event, ToolRequested)]
    last = f"step {requests[-1].step} of the agent ({requests[-1].tool})" if requests else "a turn"
    return f"it was checked between two turns, after {last}"
