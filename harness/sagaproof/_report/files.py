"""Write report files atomically, and keep a second session out of their folder."""

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final
lazy import fcntl

from sagaproof._report.json_file import as_json
from sagaproof._report.schema import Report
from sagaproof.errors import UsageError
lazy from sagaproof._report.html.page import as_html
lazy from sagaproof._report.text.console import as_text

_ANOTHER_FOLDER: Final = "Choose another folder, or make this one writable."
_BYTES_MAX: Final = 1024 * 1024
"""GitHub does not show a larger step summary."""


def write_reports(report: Report, folder: Path) -> list[Path]:
    """Write the report into `folder`, creating it, and return the paths of its JSON, HTML and text.

    All formats are rendered before any file is replaced. Raises `UsageError` for an unwritable folder,
    leaving existing files unchanged.
    """
    texts = {
        folder / "report.json": as_json(report),
        folder / "report.html": as_html(report),
        folder / "console.txt": as_text(report),
    }
    write_atomically(texts)
    return list(texts)


def write_atomically(texts: Mapping[Path, str], advice: str = _ANOTHER_FOLDER) -> None:
    """Write all texts to temporary files, then rename each into place.

    Raises `UsageError` with `advice` on failure. No partial file remains, even after an interrupt.
    """
    path = Path()
    with ExitStack() as cleanup:
        try:
            drafts = {}
            for path, text in texts.items():
                drafts[path] = _write_temporary(path, text, cleanup)
            for path, draft in drafts.items():
                draft.replace(path)
        except OSError as error:
            raise UsageError(f"{path} cannot be written: {error.strerror}", advice=advice) from error


def _write_temporary(path: Path, text: str, cleanup: ExitStack) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}.part")
    cleanup.callback(draft.unlink, missing_ok=True)
    with draft.open("w", encoding="utf-8", newline="\n") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    return draft


@contextmanager
def reserved(folder: Path) -> Iterator[None]:
    """Hold a report folder until the block or the process ends. Raises `UsageError` if it is taken."""
    with ExitStack() as held:
        try:
            folder.mkdir(parents=True, exist_ok=True)
            descriptor = os.open(folder, os.O_RDONLY)
            held.callback(os.close, descriptor)
            os.register_at_fork(after_in_child=held.close)  # or a fork that outlives us would keep the lock
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise UsageError(
                f"another pytest session is writing its report to {folder}",
                advice="Give each session its own --saga-report. sagaproof report --merge joins them.",
            ) from None
        except OSError:
            pass  # a file system without locks; a folder that cannot be written is reported at the end
        yield


def merge_reports(reports: list[Report]) -> Report:
    """Concatenate reports, with the scenarios stably sorted by name."""
    scenarios = [scenario for report in reports for scenario in report.scenarios]
    return Report(
        version=next((report.version for report in reports if report.version), None),
        scenarios=tuple(sorted(scenarios, key=lambda scenario: scenario.name)),
        problems=tuple(problem for report in reports for problem in report.problems),
    )


def append_summary(path: Path, text: str) -> str:
    """Append to a GitHub step summary, entirely or not at all. Return the reason for a failure, or ""."""
    data = (text.rstrip("\n") + "\n\n").encode()
    try:
        there = path.stat().st_size if path.exists() else 0
        if there + len(data) > _BYTES_MAX:
            return f"{path} has no space for {len(data)} more bytes; nothing was written"
        with path.open("ab", buffering=0) as file:  # a single write, as other processes append too
            written = file.write(data)
            if written < len(data):  # a full disk
                file.truncate(file.tell() - written)
                return f"{path} has no space for {len(data)} more bytes; nothing was written"
    except OSError as error:
        return f"{path} cannot be written: {error.strerror}"
    return ""
