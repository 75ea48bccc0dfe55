"""`rest-is-rest`: no effect appears unnoticed after the saga has finished."""

from typing import Final

from sagaproof._checks.analysis.wording import call_at, call_text, effect_text, reported, site_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Landed, Notified
from sagaproof._model.history import Call, History

_WAKES: Final = frozenset({"late-end", "event-late"})
_STIRS: Final = frozenset({Called, Landed, Applied, Notified})


class RestIsRest(Builtin):
    """The final state is stable.

    A request that arrives after the saga has finished, or that a late event triggers, is rejected or
    deduplicated. Otherwise an open escalation names its effect, or the effect is exactly what a saga that
    reported *completed* still lacked. Reached when anything arrived after the end.
    """

    slug = "rest-is-rest"
    traits = Traits("basic", Mistake.LATE_EFFECT, "leftover", scope="saga", needs_journal=True, rank=29)

    def applies(self, facts: Facts) -> bool:
        """Applies if any run delays a request or an event until after the saga finishes."""
        return bool(_WAKES & facts.faults)

    def judge(self, history: History) -> Verdict:
        """Check what came after the end."""
        reached, came = False, ""
        unwanted = {fate.effect.id: fate for fate in self.policy.refused(fates_of(history).left)}
        for position, event in enumerate(history.events[history.ended_at + 1 :], history.ended_at + 1):
            reached = reached or event.__class__ in _STIRS
            if isinstance(event, Notified):
                came = f"{event.point._replace(restart=0)}, {event.type}"
            if isinstance(event, Applied) and (fate := unwanted.get(_brought_back(history, event.effect).id)):
                call = history.calls[event.effect.call]
                verdict = violated(
                    f"{reported(history)}, but {effect_text(event.effect)} was applied afterwards",
                    because=_why(history, call, position, came),
                    calls=[call.index],
                )
                return about([fate], verdict)
        return HELD if reached else NOT_REACHED


def _why(history: History, call: Call, applied_at: int, came: str) -> str:
    """Say whether a delayed request or an attempt made after the end applied the effect."""
    applied = history.events[applied_at]
    assert isinstance(applied, Applied)
    attempt = [arrival for arrival in call.arrivals if arrival.position < applied_at][-1]
    if applied.late or attempt.position < history.ended_at:
        return f"the request of {call_at(call)} was delayed, and arrived after the saga had finished"
    made = f"{call_text(call)}{site_text(attempt.called)} was called after the saga had finished"
    return f"{made}, on event {came}" if came else made


def _brought_back(history: History, effect: Effect) -> Effect:
    """Return the original effect if this one reverses its undo, as when a restored value is set again."""
    undone = None if effect.undoes is None else history.effects[effect.undoes]
    if undone is None or undone.undoes is None:
        return effect
    return history.effects[undone.undoes]
