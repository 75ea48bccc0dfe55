"""Report `AgentMachine` results in pytest: failures, the summary, machines.json and `--saga-keep`."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from sagaproof._api.pytest_compat import plain_failure
from sagaproof._machine.run_script import Found
from sagaproof._plugin.regression_file import append_tests
from sagaproof._printable import printable
from sagaproof._report.check_docs import explain_command
from sagaproof._report.files import write_atomically
from sagaproof.errors import SagaproofError
from sagaproof.saga.redaction import redact_text

__all__ = ["keep_findings", "machine_failure", "machine_lines", "write_results"]


def machine_lines(machines: Sequence[Mapping[str, Any]], *, verbose: bool) -> list[str]:
    """Return a line for each `MachineResult.as_json()`, and with `verbose` its tables."""
    found: list[str] = []
    for one in machines:
        count = len(one["findings"])
        found.append(
            f"{one['name']}  {one['examples']} examples in {one['runs']} runs: "
            f"{count or 'no'} finding{'' if count == 1 else 's'}"
        )
        if gaps := one.get("unchecked"):
            found[-1] += f"; gaps: {', '.join(gaps)}"
            found += [f"  note: {note}" for note in gaps.values()]
        promoted = one["promoted"]
        if promoted and promoted["scripts"]:
            left = f", {promoted['left']} faults skipped" if promoted["left"] else ""
            found.append(
                f"  {promoted['scripts']} of {promoted['of']} new scripts were run with each single fault: "
                f"{promoted['runs']} runs{left}"
            )
        found += [f"  {rule} never succeeded: {why}" for rule, why in one["never_went_through"].items()]
        if verbose:
            found += _table("rule", ("drawn", "ran", "refused", "failed"), one["rules"])
            found += _table("step", ("injected", "held", "violated"), one["steps"])
            reached = [f"{slug} {n}" for slug, n in one["sometimes"].items() if n]
            found.append(f"  reached: {', '.join(reached) or 'none'}")
    return list(map(printable, found))


def _table(title: str, columns: Sequence[str], rows: Mapping[str, Mapping[str, int]]) -> list[str]:
    width = max([len(title), *map(len, rows)])
    head = f"  {title:{width}}" + "".join(f" {column:>9}" for column in columns)
    body = (f"  {name:{width}}" + "".join(f" {row[c]:>9}" for c in columns) for name, row in rows.items())
    return [head, *body]


def keep_findings(file: Path, machines: Sequence[Mapping[str, Any]]) -> int:
    """Append a test for each finding that the file lacks, and return their number."""
    return len(append_tests(file, [finding["program"] for one in machines for finding in one["findings"]]))


def write_results(folder: Path, machines: Sequence[Mapping[str, Any]]) -> None:
    """Write machines.json atomically to the report directory."""
    write_atomically({folder / "machines.json": json.dumps(machines, indent=2) + "\n"})


def machine_failure(error: BaseException, item: pytest.Item) -> Any:
    """Return a `longrepr` of the findings or the harness error, without the frames of Hypothesis.

    For any other exception return None, so that its traceback is shown.
    """
    text = _failure_text(error)
    return None if text is None else plain_failure(text, item.location[0], (item.location[1] or 0) + 1)


def _failure_text(error: BaseException) -> str | None:
    if isinstance(error, SagaproofError):
        return (
            f"harness error: {error.slug}: {redact_text(str(error))}\n explain {explain_command(error.slug)}"
        )
    found = error.exceptions if isinstance(error, ExceptionGroup) else (error,)
    if not all(isinstance(one, Found) for one in found):
        return None
    if len(found) == 1:
        return str(found[0])
    rule = "\n" + "-" * 60 + "\n"
    return f"{len(found)} findings\n\n" + rule.join(str(one) for one in found)
