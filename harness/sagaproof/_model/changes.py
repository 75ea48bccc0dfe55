"""The record of changes: for each field of each object, who changed it when, from what to what.

Every system reports the rows that a call has written. Fakes and databases know them, and the system of a mock
derives them from requests and earlier responses. Here they are split into fields.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from sagaproof._model.effect import Change, Effect, Record
from sagaproof._model.operation import TableInfo
from sagaproof._words import is_failed_status

UNKNOWN: Final = "<unknown>"
"""The value of a field of a mock that no response has shown."""

EXISTS: Final[tuple[str, ...]] = ()
"""The path of a field that is True while there is a row."""

IS_VOID: Final = ("",)
"""The path of a field that is True while a row counts as absent, as a void invoice does."""


class Field(NamedTuple):
    """A field of an object. `path` has several names for a value inside a mapping."""

    system: str
    table: str
    key: str
    path: tuple[str, ...]

    @property
    def row(self) -> tuple[str, str, str]:
        """The object."""
        return self.system, self.table, self.key

    @property
    def column(self) -> tuple[str, str, tuple[str, ...]]:
        """The same field of any object."""
        return self.system, self.table, self.path

    @property
    def name(self) -> str:
        """The field of the row, or "" if the row as a whole comes or goes."""
        return self.path[0] if self.path else ""


class FieldChange(NamedTuple):
    """The value of a field before and after a write."""

    field: Field
    before: Any
    after: Any


class FieldWrite(NamedTuple):
    """A change at a position of the history. Without an `effect`, another writer has made it."""

    position: int
    effect: Effect | None
    change: FieldChange


def field_changes(info: TableInfo, change: Change) -> list[FieldChange]:
    """Split the change of a row into fields, except those that the service maintains, such as a version."""
    before, after = change.before, change.after
    values: list[tuple[tuple[str, ...], Any, Any]]
    if before is None or after is None:
        values = [(EXISTS, before is not None, after is not None)]
    else:
        values = [one for one in _differing(before, after, ()) if one[0][0] not in info.volatile]
        if is_gone(info, before) != is_gone(info, after):
            values.append((IS_VOID, is_gone(info, before), is_gone(info, after)))
    return [
        FieldChange(Field(info.system, info.name, change.key, path), old, new) for path, old, new in values
    ]


def _differing(
    before: Record, after: Record, path: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    for name in {**before, **after}:
        old, new = before.get(name), after.get(name)
        if old == new:
            continue
        if isinstance(old, Mapping | None) and isinstance(new, Mapping | None):
            yield from _differing(old or {}, new or {}, (*path, str(name)))
        else:
            yield (*path, str(name)), old, new


def is_gone(info: TableInfo, row: Record | None) -> bool:
    """Whether there is no row, or the service itself treats it as not there."""
    return row is None or any(row.get(field) in values for field, values in info.gone)


def is_false_for_null(old: object, new: object) -> bool:
    """Whether a field that had no value is now false, which SQLite and MySQL store as 0."""
    return old is None and isinstance(new, int) and not new


def amount_of(change: FieldChange) -> float:
    """Return by how much a number has changed, or 0 for any other value."""
    values = (change.before, change.after)
    are_numbers = all(isinstance(one, int | float) and not isinstance(one, bool) for one in values)
    return change.after - change.before if are_numbers else 0


def is_back(old: object, new: object) -> bool:
    """Whether a field that had the value `old` is restored by `new`."""
    return bool(old == new) or is_false_for_null(old, new)


def names_failure(change: FieldChange) -> bool:
    """Whether a change marks its object as given up, with a value such as `failed` or `cancelled`."""
    if change.field.path == IS_VOID:
        return bool(change.after)
    return isinstance(change.after, str) and is_failed_status(change.after)
