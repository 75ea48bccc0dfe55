"""Tell the compensations whose result a run has shown from those that only had the right request."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._model.effect import Effect
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history import History


def is_verified(history: History, step: Effect) -> bool:
    """Return whether more than the requests says what the compensation of a step has done."""
    return FORWARDED not in history.operations[step.full].traits or step.id in history.shown.touched


def compensated_steps(history: History) -> Iterator[tuple[str, bool]]:
    """Yield the operation of each step that a run has compensated, and whether that is verified."""
    for target in history.undone_by:
        step = history.effects[target]
        if step.call in history.undos_of:
            yield step.full, is_verified(history, step)
