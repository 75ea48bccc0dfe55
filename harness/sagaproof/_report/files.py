"""The summary of a step on GitHub: a file that all commands of the step append Markdown to."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from sagaproof._input import REPORT_BYTES_MAX, read_text
from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.schema import Report
from sagaproof._report.text.console import as_text
from sagaproof.errors import UsageError, suggest

__all__ = [
    "FORMATS",
    "append_summary",
    "merge_parts",
    "merge_reports",
    "write_atomically",
    "write_part",
    "write_reports",
]


_RENDERERS: Final[Mapping[str, tuple[str, Callable[[Report], str]]]] = {
    "json": ("report.json", as_json),
    "html": ("report.html", as_html),
    "text": ("console.txt", as_text),
}
FORMATS: Final = tuple(_RENDERERS)
"""The formats that can be written."""

_ANOTHER_FOLDER: Final = "Choose another folder, or make this one writable."


def write_reports(report: Report, folder: Path, formats: Iterable[str] = FORMATS) -> list[Path]:
    """Write the report into the folder, which is made, and give the paths in the order of `formats`.

    All formats are made before the first is put in its place. Raises `UsageError` for an unknown format or
    a folder that cannot be written to; files that were there before are then as they were.
    """
    texts: dict[Path, str] = {}
    for name in formats:
        if name not in _RENDERERS:
            raise UsageError(f"there is no format {name!r}", advice=suggest(name, FORMATS))
        file, make = _RENDERERS[name]
        texts[folder / file] = make(report)
    write_atomically(texts)
    return list(texts)


def write_atomically(texts: Mapping[Path, str], advice: str = _ANOTHER_FOLDER) -> None:
    """Write each text to its path: first all beside their places, then each into its place at once.

    Raises `UsageError` with that advice if it cannot be done. Nothing half written stays behind, after an
    interruption neither.
    """
    path = Path()
    with ExitStack() as left_over:
        try:
            drafts = {}
            for path, text in texts.items():
                drafts[path] = _write_temporary(path, text, left_over)
            for path, draft in drafts.items():
                draft.replace(path)
        except OSError as error:
            raise UsageError(f"{path} cannot be written: {error.strerror}", advice=advice) from error


def _write_temporary(path: Path, text: str, left_over: ExitStack) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}.part")
    left_over.callback(draft.unlink, missing_ok=True)
    with draft.open("w", encoding="utf-8", newline="\n") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    return draft


_SUFFIX = ".part.json"


def write_part(report: Report, folder: Path) -> Path:
    """Write a report as a part into the folder, which is made; the same scenarios again replace it.

    Safe among processes: a part is whole or absent.
    """
    names = (scenario.name for scenario in report.scenarios)
    digest = hashlib.sha256("\0".join(names).encode()).hexdigest()[:16]
    path = folder / f"{digest}{_SUFFIX}"
    write_atomically({path: as_json(report)})
    return path


def merge_parts(folder: Path) -> Report:
    """All parts of the folder as one report. A part that is torn or cannot be read becomes a problem of it.

    So does a draft that its writer never finished. A folder that is not there gives an empty report.
    """
    reports: list[Report] = []
    problems: list[str] = []
    for path in sorted(folder.glob(f"*{_SUFFIX}")):
        try:
            reports.append(from_json(read_text(path, REPORT_BYTES_MAX), where=f"part {path.name}"))
        except (UsageError, OSError, ValueError) as error:
            problems.append(f"part {path.name} cannot be read: {error}")
    problems += [
        f"part {path.name} was never finished: its process ended first"
        for path in sorted(folder.glob(".*.part"))
    ]
    return merge_reports(reports, problems)


def merge_reports(reports: list[Report], problems: list[str] | None = None) -> Report:
    """The scenarios of all reports, by name; two of the same name stay in the order of their reports."""
    scenarios = [scenario for report in reports for scenario in report.scenarios]
    known = [problem for report in reports for problem in report.problems]
    return Report(
        version=next((report.version for report in reports if report.version), None),
        scenarios=tuple(sorted(scenarios, key=lambda scenario: scenario.name)),
        problems=(*known, *(problems or ())),
    )


_BYTES_MAX: Final = 1024 * 1024
"""GitHub shows nothing of a larger file."""


def append_summary(path: Path, text: str) -> str:
    """Append a text whole, or leave the file as it is; then what stands in the way, else an empty text."""
    data = (text.rstrip("\n") + "\n\n").encode()
    try:
        there = path.stat().st_size if path.exists() else 0
        if there + len(data) > _BYTES_MAX:
            return f"{path} has no room for {len(data)} bytes more, nothing was written"
        with path.open("ab", buffering=0) as file:  # one write: others append as well
            written = file.write(data)
            if written < len(data):  # a full disk
                file.truncate(file.tell() - written)
                return f"{path} has no room for {len(data)} bytes more, nothing was written"
    except OSError as error:
        return f"{path} cannot be written: {error.strerror}"
    return ""
