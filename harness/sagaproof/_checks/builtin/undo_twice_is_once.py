"""`undo-twice-is-once`: a compensation that is delivered again after it succeeded changes nothing."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import Applied
from sagaproof._model.history import History
from sagaproof._model.point import Phase


class UndoTwiceIsOnce(Builtin):
    """Compensations are idempotent.

    If a successful compensation is delivered again, the second delivery has no effect: the service replays
    its response, rejects it, or finds nothing to do. Reached when the fault `again` hit a compensation that
    succeeded.
    """

    slug = "undo-twice-is-once"
    traits = Traits(
        "basic",
        Mistake.DOUBLE_COMPENSATION,
        "cause",
        scope="saga",
        needs_journal=False,
        rank=14,
        best_effort="step",
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run has a compensation delivered twice."""
        return bool(facts.undos) and "again" in facts.faults

    def judge(self, history: History) -> Verdict:
        """Check the second deliveries."""
        if not any(injection.fault == "again" for injection in history.plan):
            return NOT_REACHED
        tested = {
            call.index
            for call in history.calls
            if call.phase is Phase.UNDO
            for arrival in call.arrivals
            if arrival.called.fault == "again" and arrival.told is not None and arrival.told.ok
        }
        if not tested:
            return NOT_REACHED
        for event in history.of(Applied):
            effect = event.effect
            is_harmless = effect.id in history.shown.gone
            if event.again and effect.call in tested and not is_harmless and not history.is_hollow(effect):
                target = "" if effect.undoes is None else f" of {effect_text(history.effects[effect.undoes])}"
                call = history.calls[effect.call]
                return violated(
                    f"the compensation{target} was delivered twice and took effect twice",
                    because=f"the second delivery of {call_at(call)} applied {effect_text(effect)}",
                    calls=[call.index],
                )
        return HELD
