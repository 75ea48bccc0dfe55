"""`sagaproof init --from-test`: record a test and verify the result, each in a pytest subprocess."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Final, NamedTuple

from sagaproof.errors import UsageError

_EXPLORE_SECONDS: Final = 60
_TIMEOUT_SECONDS: Final = 900
_OUTPUT_LINES: Final = 30
_BY_HAND: Final = "Nothing was written. Fix the cause and try again, or start from this draft"


class RecordedTest(NamedTuple):
    """The file to write and what was found. `source` is None if the file exists and is to be kept.

    If `source` declares a database, `without_database` is the file for the case that it cannot be used.
    """

    path: Path
    source: str | None
    found: list[str]
    without_database: str | None


def record_test(project: Path, nodeid: str, action: str = "", *, force: bool) -> RecordedTest:
    """Record a test and return the explored test for it. Raises `UsageError`."""
    advice = "Pass a node id such as tests/test_orders.py::test_checkout; `pytest --saga-scan` lists some."
    if not nodeid or nodeid.startswith(("-", "@")):
        raise UsageError(f"{nodeid!r} is not a node id", advice=advice)
    step = "record-again" if force else "record"
    result, output = _pytest(project, step, f"--sagaproof-init-action={action}", nodeid)
    if result is None:
        raise UsageError(f"pytest could not run a test for {nodeid!r}", advice=f"{advice}\n\n{output}")
    if "error" in result:
        raise UsageError(**result["error"])
    return RecordedTest(
        Path(result["path"]), result["source"], result["found"], result.get("without_database")
    )


def verify_test(project: Path, path: Path, source: str) -> str:
    """Explore a temporary copy of the file and return the verdict. Raises `UsageError` if it cannot run."""
    # If this process is killed, the file stays. With this name, pytest does not collect it by itself.
    draft = path.with_name(f"draft_{path.stem}_{os.getpid()}.py")
    try:
        try:
            draft.write_text(source, encoding="utf-8")
        except OSError as error:
            raise UsageError(
                f"{path.parent} cannot be written: {error}", advice="Make it writable."
            ) from error
        result, output = _pytest(project, "verify", str(draft), f"--saga-seconds={_EXPLORE_SECONDS}")
    finally:
        if draft.exists():
            draft.unlink()
    if result is None or result["status"] == "error" or not result["runs"]:
        cause = (output if result is None else result["line"]).replace(draft.stem, path.stem)
        raise UsageError(
            "the generated test does not run", advice=f"\n\n{cause}\n\n{_BY_HAND} of {path.name}:\n\n{source}"
        )
    return str(result["line"])


def _pytest(project: Path, step: str, *arguments: str) -> tuple[dict[str, Any] | None, str]:
    """Return the result of the plugin, if it has one, and the end of pytest's output."""
    with tempfile.TemporaryDirectory(prefix="sagaproof-init-") as directory:
        result = Path(directory, "result.json")
        command = [
            *(sys.executable, "-m", "pytest", "-p", f"{__package__}.subprocess_plugin"),
            *(f"--sagaproof-init-step={step}", f"--sagaproof-init-result={result}"),
            *("-q", "--tb=short", "--color=no", f"--override-ini=cache_dir={directory}/cache"),
            *([f"--saga-report={directory}/report"] if step == "verify" else []),
            *arguments,
        ]
        try:
            process = subprocess.run(  # noqa: S603
                command,
                cwd=project,
                env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=_TIMEOUT_SECONDS,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise UsageError(
                f"pytest did not finish within {_TIMEOUT_SECONDS} seconds",
                advice="The test is run several times for each write. Choose a faster one.",
            ) from error
        output = "\n".join(process.stdout.decode(errors="replace").strip().splitlines()[-_OUTPUT_LINES:])
        return (json.loads(result.read_text(encoding="utf-8")) if result.exists() else None), output
