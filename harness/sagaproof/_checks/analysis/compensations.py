"""Find the compensations that are declared for an effect, and the calls that a saga made to compensate it."""

from __future__ import annotations

from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History

__all__ = ["has_declared_undo", "undos_for"]


def has_declared_undo(history: History, effect: Effect) -> bool:
    """Return whether an effect's old value can be restored, or an operation is declared to undo it."""
    return history.operations[effect.full].restores is not None or any(
        one.system == effect.system and effect.operation in one.undoes for one in history.operations.values()
    )


def undos_for(history: History, effect: Effect) -> list[Call]:
    """Return the calls meant to compensate an effect.

    This includes calls that delete its resource, which are bound only to the last write inside it.
    """
    return history.undos_of.get(effect.call) or [
        undo
        for undo in history.undo_calls
        if undo.operation.deletes
        and undo.operation.system == effect.system
        and effect.operation in undo.operation.undoes
        and undo.first.args.get(undo.operation.ref or "") == effect.ref
    ]
