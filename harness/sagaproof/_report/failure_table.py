"""Build, merge and rank the rows of the failure table, and word their cells for every kind of report."""

from collections.abc import Hashable, Iterable
from typing import Any, Final, NamedTuple

from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._report.formatting import PathShortener, one_line
from sagaproof._report.schema import FailurePart, SecondAttemptPart
from sagaproof._search.collector import plan_size
from sagaproof._search.consequences import Row

HEADINGS: Final = ("If this call fails", "What stays", "What the caller sees", "What a second attempt does")
_UNITED: Final = ("faults", "errors", "mocked_as", "warnings")


def failure_part(
    row: Row, sites: PathShortener, replay: str, *, script: str = OPAQUE.name, action: str = ""
) -> FailurePart:
    """Convert the row of one run."""
    fields: dict[str, Any] = row._asdict() | {"plan": str(row.plan), "site": one_line(sites.short(row.site))}
    if row.second is not None:
        fields["second"] = SecondAttemptPart(**row.second._asdict())
    return FailurePart(**fields, guessed=(), mocked_as=(), replay=replay, script=script, action=action)


def outcome_key(row: FailurePart) -> Hashable:
    """Return what tells the rows of a table apart. It does not change when code moves."""
    writes = (row.state, row.stays, row.undone, row.afterwards, row.missing)
    return (row.script, row.fails, writes, row.caller, row.is_logged, row.is_doubtful, _second_text(row))


def merge_rows(rows: Iterable[FailurePart]) -> tuple[FailurePart, ...]:
    """Return one row for each distinct outcome, with its simplest plan, in the order of the calls."""
    merged: dict[Hashable, FailurePart] = {}
    for row in sorted(rows, key=lambda row: (row.script, row.step, plan_size(Plan.parse(row.plan).faults))):
        key = outcome_key(row)
        known = merged.get(key, row)
        unions = {name: tuple(sorted({*getattr(known, name), *getattr(row, name)})) for name in _UNITED}
        merged[key] = known.model_copy(update=unions)
    return tuple(merged.values())


class Cells(NamedTuple):
    """The texts of a row, in the order of `HEADINGS`."""

    fails: str
    stays: str
    caller: str
    second: str


def cells_of(row: FailurePart) -> Cells:
    """Put a row into words for a table, which has no column for warnings."""
    cells = _cells(row)
    return cells._replace(caller=". Warning: ".join([cells.caller, *row.warnings]))


def _cells(row: FailurePart) -> Cells:
    script = "" if row.script == OPAQUE.name else f" in script {one_line(row.script)}"
    if row.script == row.action:  # the row of a tool
        script = f" in {row.action}"
    caller = f"{row.caller} {' or '.join(row.errors)}".rstrip()
    if row.is_logged:
        caller += "; an error is logged"
    if row.mocked_as and row.mocked_as == tuple(f"raises {name}" for name in row.errors):
        caller += " (if the mocked call raises that)"
    elif row.mocked_as:
        caller += f" (if the mocked call {' or '.join(row.mocked_as)})"
    elif row.is_doubtful:
        caller += " (if the call fails in the assumed form)"
    return Cells(
        f"{row.fails}{script} ({', '.join(row.faults)})", _stays_text(row), caller, _second_text(row)
    )


def _listed(names: Iterable[str], row: FailurePart) -> str:
    return ", ".join(f"{name} (if it writes)" if name in row.guessed else name for name in names)


def _stays_text(row: FailurePart) -> str:
    if row.state == "completed":
        return "all writes, as without the failure"
    parts = [_listed(row.stays, row) or "nothing"]
    if row.undone:
        parts.append(f"undone: {', '.join(row.undone)}")
    if row.afterwards:
        parts.append(f"after the failure: {', '.join(row.afterwards)}")
    # After an exception, it goes without saying that the other writes were not made.
    if row.missing and not row.errors:
        parts.append(f"not made: {', '.join(row.missing)}")
    return "; ".join(parts)


def _second_text(row: FailurePart) -> str:
    second = row.second
    if second is None:
        return "not needed" if row.state == "completed" else "not tried"
    lists = {"creates another with": second.duplicates, "repeats": second.repeats, "leaves out": second.skips}
    parts = [f"{verb} {_listed(names, row)}" for verb, names in lists.items() if names]
    return "; ".join([*parts, second.ending]) + (" (on canned responses)" if second.is_canned else "")


def row_lines(row: FailurePart) -> list[str]:
    """Render a row for the terminal."""
    cells = _cells(row)
    action = f"{row.action}: " if row.action else ""
    site = f" at {row.site}" if row.site else ""
    return [
        f" {action}if {cells.fails} fails{site}",
        f"   stays           {cells.stays}",
        f"   caller sees     {cells.caller}",
        f"   second attempt  {cells.second}",
        *(f"   warning         {text}" for text in row.warnings),
        f"   replay          {row.replay}" if row.replay else f"   plan            {row.plan}",
    ]


def leftovers_text(rows: Iterable[FailurePart]) -> str:
    """Count the rows that leave something behind. The text is empty if there are none."""
    count = sum(row.has_leftovers for row in rows)
    return f"{count} {'failure leaves' if count == 1 else 'failures leave'} writes behind" if count else ""
