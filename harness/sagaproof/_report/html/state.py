"""Decide which parts of a run's final state are wrong. The page colours only those red."""

import json
import re
from collections import Counter
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from pydantic import JsonValue

from sagaproof._report.formatting import show
from sagaproof._report.schema import FindingPart, WorldRow

_TIMESTAMP: Final = re.compile(r"(?:^|_)(?:created|updated|modified|timestamp)$|_at$|[a-z]At$")


class Line(NamedTuple):
    """A line of a final value."""

    text: str
    is_wrong: bool


class StateRow(NamedTuple):
    """A row or field of a system, with the lines of its final value."""

    label: str
    row: WorldRow
    lines: tuple[Line, ...]

    @property
    def is_wrong(self) -> bool:
        """Whether any line is marked."""
        return any(line.is_wrong for line in self.lines)


class Leftover(NamedTuple):
    """A sentence about the final state. An escalated effect is mentioned, but is not wrong."""

    text: str
    is_wrong: bool


def leftovers(finding: FindingPart) -> tuple[Leftover, ...]:
    """List what contradicts the reported outcome. The effects of a completed saga are wanted."""
    if finding.claim == "completed":
        return tuple(
            Leftover(f"{one.label} {_describe(one.row.after)}; {_expected(one.row)}", is_wrong=True)
            for one in state_rows(finding)
            if one.is_wrong
        )
    if finding.residue:
        return tuple(
            Leftover(
                f"{one.text} (call {one.number}) was "
                + ("not compensated, but was reported" if one.named else "neither compensated nor escalated"),
                is_wrong=not one.named,
            )
            for one in finding.residue
        )
    return tuple(
        Leftover(f"{_label(row)} {_describe(row.after)}; at the start it {_was(row.before)}", is_wrong=True)
        for row in finding.world_diff
        if row.changed and not _TIMESTAMP.search(row.field)
    )


def state_rows(finding: FindingPart) -> tuple[StateRow, ...]:
    """Return the final state, with the lines marked that differ harmfully from the fault-free run."""
    ids = {row.key for row in finding.world_diff if not row.field and row.before is None}
    excused = {one.ref for one in finding.residue if one.named}
    completed = finding.claim == "completed"
    all_escalated = not completed and bool(finding.residue) and all(one.named for one in finding.residue)
    renamed = list(_renamed(finding.world_diff, ids))
    found = []
    for row in finding.world_diff:
        is_suspect = row.differs and (completed or row.changed)
        is_excused = all_escalated or row.key in excused or row in renamed
        found.append(StateRow(_label(row), row, _lines(row, ids, is_suspect=is_suspect and not is_excused)))
    return tuple(found)


def _renamed(rows: Collection[WorldRow], ids: Collection[str]) -> Iterator[WorldRow]:
    """Yield the created rows that match a row of the fault-free run with another id, and those rows."""
    created = [row for row in rows if row.differs and not row.field and row.before is None]
    here = [(_content(row, row.after, ids), row) for row in created if row.changed]
    there = [(_content(row, row.fault_free, ids), row) for row in created if row.fault_free is not None]
    common = Counter(content for content, _ in here) & Counter(content for content, _ in there)
    unmatched: list[WorldRow] = []
    for side in (here, there):
        left = common.copy()
        for content, row in side:
            left[content] -= 1
            if left[content] < 0:
                unmatched.append(row)
    yield from (row for _, row in (*here, *there) if row not in unmatched)


def _content(row: WorldRow, record: JsonValue, ids: Collection[str]) -> str:
    fields = record if isinstance(record, dict) else {"": record}
    essential = {name: _essence(name, value, ids) for name, value in fields.items()}
    return json.dumps([row.system, row.table, essential], sort_keys=True)


def _essence(name: str, value: JsonValue, ids: Collection[str]) -> JsonValue:
    """Replace a generated id or a timestamp by a constant, so that only its presence is compared."""
    is_id = name == "id" or (isinstance(value, str) and value in ids)
    return "*" if value is not None and (is_id or _TIMESTAMP.search(name)) else value


def _lines(row: WorldRow, ids: Collection[str], *, is_suspect: bool) -> tuple[Line, ...]:
    here, there = row.after, row.fault_free
    if row.field or not isinstance(here, dict):
        differs = _essence(row.field, here, ids) != _essence(row.field, there, ids)
        return tuple(Line(text, is_suspect and differs) for text in value_text(here).split("\n"))
    if not isinstance(there, dict):  # the whole row is surplus
        present = {name for name, value in here.items() if value is not None}
        wrong = {name for name in present if name != "id" and not _TIMESTAMP.search(name)} or present
    else:
        here = dict.fromkeys(there) | here
        wrong = {n for n in here if _essence(n, here[n], ids) != _essence(n, there.get(n), ids)}
    return tuple(
        Line(f"{name}: {_compact(value)}", is_suspect and name in wrong)
        for name, value in here.items()
        if value is not None or name in wrong
    )


def value_text(value: JsonValue) -> str:
    """Format a value with one field per line."""
    if isinstance(value, dict):
        return "\n".join(f"{name}: {_compact(inner)}" for name, inner in value.items() if inner is not None)
    return _compact(value)


def _compact(value: JsonValue) -> str:
    if value is None:
        return "(none)"
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def _label(row: WorldRow) -> str:
    return f"{row.system}.{row.table}[{row.key}]" + (f".{row.field}" if row.field else "")


def _describe(value: JsonValue) -> str:
    if value is None:
        return "is missing"
    return "exists" if isinstance(value, dict) else f"is {show(value)}"


def _was(value: JsonValue) -> str:
    if value is None:
        return "did not exist"
    return "had other values" if isinstance(value, dict) else f"was {show(value)}"


def _expected(row: WorldRow) -> str:
    if row.fault_free is None:
        return "without faults it does not exist"
    both = isinstance(row.after, dict) and isinstance(row.fault_free, dict)
    return f"without faults it {'has other values' if both else _describe(row.fault_free)}"
