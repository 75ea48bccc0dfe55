"""Guess, while the saga runs, whether an update of any fields writes back what an earlier one changed."""

from collections.abc import Iterable, Mapping

from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Change, Effect
from sagaproof._model.operation import ANY_FIELD, Operation, TableInfo


def writes_back(info: TableInfo, earlier: Change, changes: Iterable[Change]) -> bool:
    """Return whether one of `changes` leaves each field that `earlier` changed at its previous value."""
    fields, before = changed_fields(info, earlier), earlier.before
    if not before or not fields:
        return False
    rows = (change.after or {} for change in changes if change[:2] == earlier[:2])
    return any(all(row.get(field) == before.get(field) for field in fields) for row in rows)


def is_partial_restore(
    undo: Effect, target: Effect, operation: Operation, tables: Mapping[tuple[str, str], TableInfo]
) -> bool:
    """Return whether an undo by `operation` leaves a field of its target to be written back later."""
    if operation.restores is None or operation.restores[1] != ANY_FIELD:
        return False
    info = tables[undo.system, operation.restores[0]]
    updates = [change for change in target.changes if change.table == info.name]
    return not any(writes_back(info, change, undo.changes) for change in updates)
