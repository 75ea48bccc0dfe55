"""Tell the compensations whose result a run has shown from those that only had the right request."""

from collections.abc import Iterator

from sagaproof._model.effect import Effect
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history import History


def is_verified(history: History, step: Effect) -> bool:
    """Return whether more than the requests says what the compensation of a step has done."""
    operation = history.operations[step.full]
    if FORWARDED not in operation.traits or step.id in history.shown.touched:
        return True
    # For an update, a response may have shown the value to restore.
    bindings = (undo.undoes for undo in history.undos_of[step.call] if undo.sets_fields)
    return any(binding is not None and binding.certain for binding in bindings)


def compensated_steps(history: History) -> Iterator[tuple[str, bool]]:
    """Yield the operation of each step that a run has compensated, and whether that is verified."""
    for target in history.undone_by:
        step = history.effects[target]
        if step.call in history.undos_of:
            yield step.full, is_verified(history, step)
