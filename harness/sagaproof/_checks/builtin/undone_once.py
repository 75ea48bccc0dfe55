"""`undone-once`: an effect is compensated at most once."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied
from sagaproof._model.history import History
from sagaproof._model.reversal import amount_left, whole_amount


class UndoneOnce(Builtin):
    """At most one compensation.

    No effect is compensated twice, except in parts that together do not exceed its amount. A duplicate
    delivery by the network is left to `undo-twice-is-once`. Reached when a compensation was applied.
    """

    slug = "undone-once"
    traits = Traits(
        "basic",
        Mistake.DOUBLE_COMPENSATION,
        "cause",
        scope="saga",
        needs_journal=False,
        rank=15,
        best_effort="step",
        lost_record="always",
        illustrates=Mistake.DOUBLE_COMPENSATION,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run compensates."""
        return bool(facts.undone)

    def judge(self, history: History) -> Verdict:
        """Check each compensated effect."""
        if not history.undone_by:
            return NOT_REACHED
        for target, undos in history.undone_by.items():
            effect = history.effects[target]
            if target in history.shown.gone:
                continue  # the state shows that they add up
            if len(undos) == 1 and amount_left(effect, undos) is None:
                continue
            own = undos if len(undos) == 1 else _own(undos, history)
            # The calls of one compensation do different things, and only each of them can be repeated.
            parts = history.operations[effect.full].undo_parts
            for same in [[undo for undo in own if undo.operation == part] for part in parts] or [own]:
                verdict = _judge(effect, same, history) if same else None
                if verdict is not None:
                    return verdict
        return HELD


def _own(undos: list[Effect], history: History) -> list[Effect]:
    """Return the undos that the saga requested, that changed something, and that were not reversed."""
    again = {e.effect.id for e in history.of(Applied) if e.again}
    return [u for u in undos if u.id not in again and not history.is_undone(u) and not history.is_hollow(u)]


def _judge(effect: Effect, undos: list[Effect], history: History) -> Verdict | None:
    left = amount_left(effect, undos)
    calls = [history.calls[undo.call] for undo in undos]
    by = " and ".join(call_at(call) for call in dict.fromkeys(calls))
    if left is not None:
        if left >= 0:
            return None
        claim = (
            f"{effect_text(effect)} was compensated for {(whole_amount(effect, undos) or 0) - left}, "
            f"which is {-left} too much"
        )
    elif len(undos) == 1:
        return None
    else:
        claim = (
            f"{effect_text(effect)} was compensated {'twice' if len(undos) == 2 else f'{len(undos)} times'}"
        )
    return violated(
        claim,
        because=f"{by} compensated it",
        calls=[*dict.fromkeys(call.index for call in reversed(calls)), effect.call],
    )
