"""Find the values of other writers that a saga has replaced while it compensated."""

from collections.abc import Iterator
from itertools import combinations
from typing import NamedTuple

from sagaproof._model.changes import EXISTS, FieldChange, FieldWrite
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History


class Overwrite(NamedTuple):
    """The effect `by` has made this `change` to the value of another writer, to compensate `step`."""

    step: Call
    by: Effect
    change: FieldChange


def writes_of_others(history: History) -> Iterator[FieldWrite]:
    """Yield what others have written to the rows that the saga had written to, but had not created."""
    first_writes: dict[tuple[str, str, str], FieldWrite] = {}
    writes = sorted(
        (one for ones in history.field_writes.values() for one in ones), key=lambda one: one.position
    )
    for write in writes:
        row = write.change.field.row
        if write.effect is not None:
            first_writes.setdefault(row, write)
        elif row in first_writes and not _creates(first_writes[row]):
            yield write


def overwrites(history: History) -> Iterator[Overwrite]:
    """Yield each compensation that has replaced what another writer wrote after its step, for good."""
    if not history.index.outside:
        return
    created = {
        field.row
        for field, writes in history.field_writes.items()
        if writes[0].effect and _creates(writes[0])
    }
    for field, writes in history.field_writes.items():
        if field.row in created or writes[-1].effect is None:
            continue
        for theirs, ours in combinations(writes, 2):
            if theirs.effect is not None or ours.effect is None or ours.effect.environment:
                continue
            value, undo = theirs.change.after, history.calls[ours.effect.call]
            # A restore sets its value whatever it finds. Another undo may only subtract from a balance.
            if writes[-1].change.after == value or (ours.change.before != value and not undo.sets_fields):
                continue
            binding = undo.undoes
            step = None if binding is None or binding.call is None else history.calls[binding.call]
            if step is not None and step.started < theirs.position:
                yield Overwrite(step, ours.effect, ours.change)


def _creates(write: FieldWrite) -> bool:
    return write.change.field.path == EXISTS and bool(write.change.after)
