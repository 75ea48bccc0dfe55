"""Find the compensations that are declared for an effect, and the calls that a saga made to compensate it."""

from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.reversal import amount_left


def has_declared_undo(history: History, effect: Effect) -> bool:
    """Return whether an effect's old value can be restored, or an operation is declared to undo it."""
    return history.operations[effect.full].restores is not None or any(
        one.system == effect.system and effect.operation in one.undoes for one in history.operations.values()
    )


def has_compensation(history: History, effect: Effect) -> bool:
    """Return whether an effect can be compensated. The undo of an irreversible call only fences it."""
    return effect.cls is not EffectClass.IRREVERSIBLE and has_declared_undo(history, effect)


def decisive_undo(history: History, effect: Effect, undos: list[Call]) -> Call:
    """Return the last of an effect's `undos`, or the part that failed if its compensation has several."""
    for part in history.operations[effect.full].undo_parts:
        calls = [undo for undo in undos if undo.operation.name == part]
        if calls and not any(call.ok for call in calls):
            return calls[-1]
    if (amount_left(effect, history.undone_by.get(effect.id, ())) or 0) > 0:
        # Of `refund(100); refund(200)`, the first has failed. The second is not to blame for what is left.
        return next((undo for undo in reversed(undos) if not undo.ok and not undo.effects), undos[-1])
    return undos[-1]


def failed_share(undos: list[Call]) -> tuple[Call, int] | None:
    """Return an undo of an account that failed without effect, and the position of that failure.

    debit(300); debit(300); credit(300) -> 422; credit(300) -> ok. The last call looks like a retry, but
    the saga may just as well have gone on to the other debit.
    """
    for undo in reversed(undos):
        if undo.undoes is None or not undo.undoes.others or undo.sets_fields:
            continue
        failed = [one for one in undo.arrivals if one.told is None or not one.told.ok]
        if failed and len(undo.effects) < len(undo.arrivals):
            return undo, max(failed[-1].position, failed[-1].told_position)
    return None


def all_undos(history: History) -> list[Call]:
    """Return the compensations, and the calls that take a temporary step back as the fault-free run does."""
    routine = [call for call in history.calls if history.is_routine(call) and not call.operation.is_commit]
    if not routine:
        return history.undo_calls
    return sorted([*history.undo_calls, *routine], key=lambda call: call.index)


def undos_for(history: History, effect: Effect) -> list[Call]:
    """Return the calls meant to take an effect back, also those that the fault-free run makes too.

    This includes calls that delete its resource, which are bound only to the last write inside it.
    """
    undos = all_undos(history)
    return [undo for undo in undos if _is_for(undo, effect)] or [
        undo
        for undo in undos
        if undo.operation.deletes
        and undo.operation.system == effect.system
        and effect.operation in undo.operation.undoes
        and undo.first.args.get(undo.operation.ref or "") == effect.ref
    ]


def _is_for(undo: Call, effect: Effect) -> bool:
    if undo.undoes is None:
        return False
    if undo.undoes.call == effect.call or _takes_from(undo, effect):
        return True
    # After `open -> pending -> solved`, a failed attempt to set `open` was one to take back both steps.
    return effect.call in undo.undoes.others and (not undo.ok or failed_share([undo]) is not None)


def _takes_from(undo: Call, effect: Effect) -> bool:
    """Return whether an amount was booked against a step, whichever one its call was first bound to."""
    rows = {change[:2] for change in effect.changes}
    amounts = (one for one in undo.effects if one.out_of and one.system == effect.system)
    return any(change[:2] in rows for one in amounts for change in one.changes)
