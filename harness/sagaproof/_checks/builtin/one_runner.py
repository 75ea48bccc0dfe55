"""`one-runner`: a process applies no more effects once another has taken over its saga."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Paused, StoreWrite, Woke
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

_PAUSES = frozenset(name for name, fault in FAULTS.items() if fault.pauses)


class OneRunner(Builtin):
    """One process runs a saga at a time.

    If a process is paused while another one takes over its saga and finishes it, the first must notice when
    it resumes, and apply no further convergent, reversible, compensable or irreversible effect. A lease is
    not enough, because it expires unnoticed. Each write needs a fencing token (Kleppmann, "How to do
    distributed locking", 2016). Reached when a process resumed after its successor had made a call or a
    durable write.
    """

    slug = "one-runner"
    traits = Traits(
        "strict",
        Mistake.STALE_PROCESS,
        "disruption",
        scope="saga",
        needs_journal=False,
        illustrates=Mistake.STALE_PROCESS,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run pauses its process, and the saga writes."""
        return bool(facts.faults & _PAUSES) and any(c >= EffectClass.CONVERGENT for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the effects of each process after it resumed."""
        if Woke not in history.kinds:
            return NOT_REACHED
        slept: dict[int, tuple[int, Paused]] = {}
        superseded: set[int] = set()
        stale: set[int] = set()
        for position, event in enumerate(history.events):
            if isinstance(event, Paused):
                slept[event.restart] = (position, event)
            elif isinstance(event, Woke):
                if _was_taken_up(history, slept[event.restart][0], position):
                    superseded.add(event.restart)
            elif isinstance(event, Called):
                (stale.add if event.point.restart in superseded else stale.discard)(event.call)
            elif isinstance(event, Applied) and event.effect.call in stale and _counts(history, event):
                return _two(history, event.effect, slept)
        return HELD if superseded else NOT_REACHED


def _was_taken_up(history: History, since: int, until: int) -> bool:
    """Whether another process did anything for the saga in between."""
    return any(isinstance(event, Called | StoreWrite) for event in history.events[since:until])


def _counts(history: History, applied: Applied) -> bool:
    effect = applied.effect
    return (
        effect.cls >= EffectClass.CONVERGENT
        and not applied.late
        and not effect.environment
        and not history.calls[effect.call].operation.escalates
        and not history.is_hollow(effect)
    )


def _two(history: History, effect: Effect, slept: dict[int, tuple[int, Paused]]) -> Verdict:
    call = history.calls[effect.call]
    point = next(reversed(slept.values()))[1].point
    return violated(
        f"a process applied {effect_text(effect)} after another process had taken over its saga",
        because=f"{call_at(call)} was called by a process that had been paused at {point} for an hour "
        "and did not notice that it had lost the saga",
        calls=[call.index],
    )
