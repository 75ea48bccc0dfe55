"""Normalize the final rows of a run, for comparison with another run."""

import re
from collections.abc import Hashable, Mapping
from typing import Any, Final, NamedTuple

from sagaproof._model.changes import is_gone
from sagaproof._model.effect import Record
from sagaproof._model.history import History
from sagaproof._model.masking import mask
from sagaproof._model.matching import without_ids
from sagaproof._model.operation import TableInfo
from sagaproof._model.timestamps import without_timestamps

_MOMENT: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d")
"""The start of a timestamp in text form. Timestamps are not compared."""

_At = tuple[str, str, str]


class FinalRow(NamedTuple):
    """A row's fields (None if it is gone), and the effect that wrote it last.

    `meaning` is equal in two runs that made the same change, whatever the ids and timestamps.
    """

    system: str
    table: str
    key: str
    fields: Mapping[str, Any] | None
    effect: int
    meaning: Hashable


def final_rows(history: History, *, any_ids: bool = False) -> list[FinalRow]:
    """Return the changed rows, in the order of their first writes.

    Escalations, commits, settled rows and concurrent writes are omitted. With `any_ids`, the ids that the
    saga generates are not part of a row's meaning.
    """
    first: dict[_At, Record | None] = {}
    last: dict[_At, tuple[Record | None, int]] = {}
    for effect in history.effects:
        operation = history.operations[effect.full]
        if not operation.escalates and not operation.is_commit:
            for change in effect.changes:
                at = (effect.system, change.table, change.key)
                first.setdefault(at, change.before)
                last[at] = (change.after, effect.id)
    ids = history.created
    found: list[FinalRow] = []
    for at, before in first.items():
        info, (after, writer) = history.tables[at[:2]], last[at]
        was, now = _counted(info, before), _counted(info, after)
        if was != now and not history.is_settled(*at):
            old, new = (_without_ids(was), _without_ids(now)) if any_ids else (was, now)
            found.append(_row(at, old, new, writer, ids)._replace(fields=now))
    return found


def _without_ids(row: dict[str, Any] | None) -> dict[str, Any] | None:
    return row and {field: without_ids(field, value) for field, value in row.items()}


def _row(
    at: _At, was: dict[str, Any] | None, now: dict[str, Any] | None, effect: int, ids: frozenset[str]
) -> FinalRow:
    system, table, key = at
    counts: object = now
    if now is not None and was is not None:
        counts = {field: now.get(field) for field in now.keys() | was if now.get(field) != was.get(field)}
    return FinalRow(
        system,
        table,
        key,
        now,
        effect,
        (system, table, mask(key, ids), mask(without_timestamps(counts), ids)),
    )


def _counted(info: TableInfo, row: Record | None) -> dict[str, Any] | None:
    """Return the comparable fields of a row, or None if it counts as gone."""
    if row is None or is_gone(info, row):
        return None
    return {f: value for f, value in row.items() if f not in info.volatile and not _is_moment(value)}


def _is_moment(value: object) -> bool:
    return isinstance(value, str) and _MOMENT.match(value) is not None
