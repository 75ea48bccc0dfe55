"""The lines about explored tests at the end of a run of pytest."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, TypedDict

from sagaproof._report.formatting import group_by_message
from sagaproof._report.schema import CodePart, ScenarioPart
from sagaproof._report.text.card import replay_lines
from sagaproof._report.text.console import sometimes_lines
from sagaproof._report.text.undo_coverage import code_lines

__all__ = ["Heard", "heard_of", "summary"]


class Heard(TypedDict):
    """What a report of pytest tells of a campaign, from a worker too: plain JSON."""

    status: str
    line: str
    runs: int
    findings: int
    notes: list[str]
    gaps: list[str]
    calls: list[str]
    sometimes: list[str]
    code: dict[str, Any] | None
    whole: str


_NOTES_MAX: Final = 5
_TOLD: Final = ("incomplete", "empty")


def heard_of(part: ScenarioPart, line: str, whole: str = "") -> Heard:
    """What there is to tell of a campaign; `whole` is its report as JSON, where that is needed at the end."""
    return {
        "status": "known" if part.status == "findings" and not part.exit_code else part.status,
        "line": line,
        "runs": part.runs,
        "findings": len(part.findings),
        "notes": list(part.notes),
        "gaps": list(part.unchecked),
        "calls": [] if part.replayed is None or part.findings else replay_lines(part.replayed),
        "sometimes": sometimes_lines(part),
        "code": None if part.code is None else part.code.model_dump(mode="json"),
        "whole": whole,
    }


def summary(heard: Mapping[str, Heard], *, verbose: bool) -> list[str]:
    """A line for each test that is incomplete, has gaps or got no plan, then the notes, then one for all.

    Each is told with `verbose`. Without it only the first notes are, and no state that was reached is.
    """
    told = [(name, one) for name, one in heard.items() if verbose or one["status"] in _TOLD or one["gaps"]]
    noted = group_by_message((name, note) for name, one in heard.items() for note in one["notes"])
    notes = [f"{names}  note: {note}" for names, note in noted]
    if len(notes) > _NOTES_MAX and not verbose:
        more = len(notes) - _NOTES_MAX
        notes = [*notes[:_NOTES_MAX], f"{more} note{'' if more == 1 else 's'} more with -v"]
    lines = [f"{name}  {line}" for name, one in told for line in _lines(one, verbose=verbose)]
    for name, one in heard.items():
        if one["calls"]:
            lines += [f"{name}  {one['line']}", *one["calls"]]
    return [*lines, *notes, *_code(heard.values()), _total(list(heard.values()))]


def _code(heard: Iterable[Heard]) -> list[str]:
    """What no fault has reached of the undo code, in none of the tests."""
    measured = (one["code"] for one in heard)
    return code_lines(None if code is None else CodePart.model_validate(code) for code in measured)


def _lines(one: Heard, *, verbose: bool) -> list[str]:
    return [one["line"], *(one["sometimes"] if verbose else ())]


def _total(heard: Sequence[Heard]) -> str:
    runs, findings = sum(one["runs"] for one in heard), sum(one["findings"] for one in heard)
    counts = {
        status: sum(one["status"] == status for one in heard)
        for status in ("clean", "known", "findings", "incomplete", "error", "empty")
    }
    parts = [f"{counts['clean']} clean"] if counts["clean"] or not counts["empty"] else []
    if counts["empty"]:
        parts.append(f"{counts['empty']} without a plan in this shard")
    if counts["known"]:
        parts.append(f"{counts['known']} with known findings")
    if counts["findings"]:
        parts.append(f"{counts['findings']} with findings")
    if counts["incomplete"]:
        parts.append(f"{counts['incomplete']} incomplete")
    if counts["error"]:
        parts.append(f"{counts['error']} with a harness error")
    gaps = ", ".join(sorted({gap for one in heard for gap in one["gaps"]}))
    return (
        f"{_many(len(heard), 'explored test')}: {', '.join(parts)}; "
        f"{_many(runs, 'run')}, {_many(findings, 'finding')}{f'; gaps: {gaps}' if gaps else ''}"
    )


def _many(count: int, word: str) -> str:
    return f"{count} {word}" if count == 1 else f"{count} {word}s"
