"""Copy-on-write tables: rows are replaced, never changed, so a snapshot is one shallow copy."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from sagaproof._model.effect import Change, Record
from sagaproof._model.operation import TableInfo

type Rows = dict[str, Record]


class Table:
    """A table of a system. Declare it in the class body; each instance gets its own.

    `gone` maps a field to the values for which the service treats a row as absent, such as a void invoice.
    `volatile` names fields, such as versions and timestamps, that are ignored in comparisons.
    """

    __slots__ = ("_gone", "_volatile", "info", "name", "on_write", "rows")

    def __init__(
        self, *, gone: Mapping[str, tuple[object, ...]] | None = None, volatile: tuple[str, ...] = ()
    ) -> None:
        self._gone = dict(gone or {})
        self._volatile = frozenset(volatile)
        self.name = ""
        self.info = TableInfo("", "")
        self.rows: Rows = {}
        self.on_write: Callable[[Change], None] = _nobody

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = name

    def bind(self, system: str, name: str, on_write: Callable[[Change], None]) -> Table:
        """Return an empty table with the same declaration that reports its writes."""
        table = Table(gone=self._gone, volatile=tuple(self._volatile))
        table.name = name
        table.info = TableInfo(system, name, tuple(self._gone.items()), self._volatile)
        table.on_write = on_write
        return table

    def __contains__(self, key: object) -> bool:
        return key in self.rows

    def __iter__(self) -> Iterator[str]:
        return iter(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def __getitem__(self, key: str) -> Record:
        return self.rows[key]

    def get(self, key: str) -> Record | None:
        """Return a row, or None."""
        return self.rows.get(key)

    def where(self, **fields: Any) -> list[Record]:
        """Return the rows with these field values, in insertion order."""
        found = list(self.rows.values())
        for field, value in fields.items():
            found = [row for row in found if row.get(field) == value]
        return found

    def put(self, key: str, row: Mapping[str, Any]) -> Record:
        """Write a whole row. The mapping must not be changed afterwards."""
        before = self.rows.get(key)
        self.rows[key] = row
        self.on_write(Change(self.name, key, before, row))
        return row

    def patch(self, key: str, **fields: Any) -> Record:
        """Change fields of a row. Nothing is written if they have these values already."""
        before = self.rows[key]
        if all(before.get(f, _ABSENT) == v for f, v in fields.items()):
            return before
        after = {**before, **fields}
        self.rows[key] = after
        self.on_write(Change(self.name, key, before, after))
        return after

    def drop(self, key: str) -> None:
        """Remove a row."""
        before = self.rows.pop(key)
        self.on_write(Change(self.name, key, before, None))


_ABSENT = sentinel("_ABSENT")


def _nobody(change: Change) -> None:
    """Ignore the writes to a table that belongs to no system."""
