"""Compare the rows that a run touched at its start and at its end, field by field."""

from collections.abc import Container, Iterable, Mapping
from typing import Any, NamedTuple

from sagaproof._model.changes import is_gone
from sagaproof._model.effect import Change, Effect, Record
from sagaproof._model.event import Applied, Event, Wrote
from sagaproof._model.operation import EffectClass, TableInfo
from sagaproof._words import is_failed_status, is_status_field


class Difference(NamedTuple):
    """One field (or, with field "", a whole row) that is not as it was. `effect` touched the row last.

    Effects before `since` have no part in it, because another writer has replaced their values.
    """

    system: str
    table: str
    key: str
    field: str
    before: Any
    after: Any
    effect: int
    since: int = 0

    def __str__(self) -> str:
        name = f"{self.system}.{self.table}[{self.key}]"
        if self.field:
            return f"{name}.{self.field}: {self.before!r} -> {self.after!r}"
        return f"{name} was {'added' if self.before is None else 'removed'}"


class _Row:
    """A row from its first touch to its last; `excused` fields are not counted."""

    __slots__ = ("after", "before", "effect", "excused", "writes")

    def __init__(self, before: Record | None) -> None:
        self.before = before
        self.after = before
        self.effect = -1
        self.excused: set[str] = set()
        self.writes: list[tuple[int | None, Change]] = []
        """Each change with the id of its effect, or None for that of another writer."""


def differences(
    events: Iterable[Event], tables: Mapping[tuple[str, str], TableInfo], ignored: Container[str]
) -> list[Difference]:
    """Fold all changes and compare, in each service's own equivalence (a void invoice is no invoice).

    Fields set by convergent writes and the rows that `ignored` operations wrote are left out.
    """
    rows: dict[tuple[str, str, str], _Row] = {}
    cases: set[tuple[str, str, str]] = set()
    started = False
    for event in events:
        if event.__class__ is Applied:
            assert isinstance(event, Applied)
            started = True
            if event.effect.full in ignored:
                cases.update((event.effect.system, c.table, c.key) for c in event.effect.changes)
                continue
            for change in event.effect.changes:
                _apply(rows, event.effect, change)
        elif started and event.__class__ is Wrote:
            assert isinstance(event, Wrote)
            _rebase(rows, tables[event.system, event.change.table], event.change)
    found: list[Difference] = []
    for (system, table, key), row in rows.items():
        if (system, table, key) not in cases:
            found.extend(_compare(tables[system, table], key, row))
    return found


def _apply(rows: dict[tuple[str, str, str], _Row], effect: Effect, change: Change) -> None:
    at = (effect.system, change.table, change.key)
    row = rows.get(at)
    if row is None:
        row = rows[at] = _Row(change.before)
    elif row.before and row.after and change.before:
        # The row of a mock has only the fields that requests have named so far.
        row.before = {name: old for name, old in change.before.items() if name not in row.after} | {
            **row.before
        }
    row.after = change.after
    row.effect = effect.id
    row.writes.append((effect.id, change))
    if effect.cls is EffectClass.CONVERGENT:
        row.excused |= _changed(change.before, change.after)


def _rebase(rows: dict[tuple[str, str, str], _Row], info: TableInfo, change: Change) -> None:
    """Another writer's change is not ours to take back: from here on it counts as how things were."""
    row = rows.get((info.system, info.name, change.key))
    if row is not None:
        if is_gone(info, change.before) is not is_gone(info, change.after):
            row.before = change.after  # where a row came or went, no field can stand for it
        row.writes.append((None, change))
        row.after = change.after


def changed_fields(info: TableInfo, change: Change) -> set[str]:
    """The fields that a change of a row made different; "" where the row came or went.

    Empty where nothing counts: only versions and times changed, or a void row stayed void.
    """
    if change.before is None or change.after is None:
        return {""}
    came, went = is_gone(info, change.before), is_gone(info, change.after)
    if came or went:
        return set() if came and went else {""}
    return _changed(change.before, change.after) - info.volatile


def _changed(before: Record | None, after: Record | None) -> set[str]:
    before, after = before or {}, after or {}
    return {f for f in before.keys() | after.keys() if before.get(f) != after.get(f)}


def _compare(info: TableInfo, key: str, row: _Row) -> Iterable[Difference]:
    before = None if is_gone(info, row.before) else row.before
    after = None if is_gone(info, row.after) else row.after
    if before is None or after is None:
        if before is not after:
            yield Difference(info.system, info.name, key, "", before, after, row.effect)
        return
    for field in sorted(_changed(before, after) - row.excused - info.volatile):
        value = after.get(field)
        since = _first_responsible(row, field, value)
        if since is not None:
            yield Difference(info.system, info.name, key, field, before.get(field), value, row.effect, since)


def _first_responsible(row: _Row, field: str, value: object) -> int | None:
    """Return the first effect that can have a part in a field's final value; None if another writer set it.

    After `status=solved`, another writer's `open` and `status=pending`, only the second step is left.
    """
    if all(effect is not None for effect, _ in row.writes):
        return 0
    responsible: list[tuple[int, object]] = []
    for effect, change in row.writes:
        if field not in _changed(change.before, change.after):
            continue
        written = (change.after or {}).get(field)
        if effect is not None:
            responsible.append((effect, written))
        elif written == value:
            return None
        else:  # an earlier step still counts if the rollback has brought its value back
            responsible = [one for one in responsible if one[1] == value]
    return responsible[0][0] if responsible else 0


def failure_statuses(row: Record | None) -> set[str]:
    """Return the values, such as `failed`, with which the status columns of a row mark it as given up."""
    statuses = (str(value) for field, value in (row or {}).items() if is_status_field(field))
    return set(filter(is_failed_status, statuses))
