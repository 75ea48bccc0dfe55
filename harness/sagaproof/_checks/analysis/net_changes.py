"""Fold consecutive effects into what they have done to each row in the end."""

from collections.abc import Iterable
from typing import Literal, NamedTuple

from sagaproof._model.changes import is_gone
from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Change, Effect, Record
from sagaproof._model.history import History
from sagaproof._model.operation import TableInfo


class NetChange(NamedTuple):
    """A row from before the first of its `writes` to after the last."""

    table: TableInfo
    writes: tuple[tuple[Effect, Change], ...]

    @property
    def key(self) -> str:
        """The key of the row."""
        return self.writes[0][1].key

    @property
    def name(self) -> str:
        """The row as findings name it."""
        return f"{self.table.system}.{self.table.name}[{self.key}]"

    @property
    def before(self) -> Record:
        """Its first fields, if it had any."""
        return self.writes[0][1].before or {}

    @property
    def after(self) -> Record:
        """Its final fields, if it has any."""
        return self.writes[-1][1].after or {}

    @property
    def kind(self) -> Literal["added", "removed", "updated"]:
        """What has happened to it. A row that counts as absent, such as a void one, is removed."""
        if self.writes[0][1].before is None:
            return "added"
        was_there = not is_gone(self.table, self.before)
        return "removed" if was_there and is_gone(self.table, self.writes[-1][1].after) else "updated"

    @property
    def author(self) -> Effect:
        """The effect that has removed it, or else its first."""
        return self.writes[-1 if self.kind == "removed" else 0][0]

    @property
    def changed(self) -> set[str]:
        """The fields that end with another value, as in `changed_fields`."""
        return changed_fields(self.table, self.writes[0][1]._replace(after=self.writes[-1][1].after))

    def writers_of(self, field: str) -> list[Effect]:
        """Return the effects that have changed a field."""
        return [
            effect
            for effect, change in self.writes
            if (change.before or {}).get(field) != (change.after or {}).get(field)
        ]


def net_changes(history: History, effects: Iterable[Effect]) -> list[NetChange]:
    """Return the rows that these effects have written, except journals and rows that came and went."""
    writes: dict[tuple[str, str, str], list[tuple[Effect, Change]]] = {}
    for effect in effects:
        for change in effect.changes:
            writes.setdefault((effect.system, change.table, change.key), []).append((effect, change))
    rows = [NetChange(history.tables[row[:2]], tuple(own)) for row, own in writes.items()]
    return [row for row in rows if row.table.role != "journal" and not _came_and_went(row)]


def _came_and_went(row: NetChange) -> bool:
    last_effect, last = row.writes[-1]
    if row.kind != "added" or not is_gone(row.table, last.after):
        return False
    # A draft counts as absent from the start, and yet a second draft is one too many.
    has_counted = any(not is_gone(row.table, change.after) for _, change in row.writes)
    return has_counted or last.after is None or last_effect.undoes == row.author.id
