"""Compare a scenario's findings with its expected-findings file, which must match exactly."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from sagaproof._input import parse_json, read_text
from sagaproof._model.finding import Finding
from sagaproof._search.campaign import Campaign, Status
from sagaproof.errors import UsageError


@dataclass(frozen=True, slots=True)
class Expectation:
    """The difference between actual and expected findings."""

    missing: tuple[str, ...]
    surplus: tuple[str, ...]

    @property
    def met(self) -> bool:
        """Whether they match."""
        return not self.missing and not self.surplus


@dataclass(frozen=True, slots=True)
class Outcome:
    """A campaign and its expectation. Without an expectation, any finding is a failure."""

    campaign: Campaign
    expectation: Expectation | None = None

    @property
    def exit_code(self) -> int:
        """0 clean or as expected, 1 findings (or other ones than expected), 2 incomplete, 3 harness error."""
        status = self.campaign.status
        if self.expectation is None or status is Status.ERROR:
            return status.exit_code
        if not self.expectation.met:
            return Status.FINDINGS.exit_code
        return Status.INCOMPLETE.exit_code if self.campaign.incomplete else 0


def compare(findings: Iterable[Finding], expected: Path) -> Expectation:
    """Compare findings with the file. Raise `UsageError` if it is missing or unreadable."""
    try:
        wanted = _lines(parse_json(read_text(expected))["findings"])
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"{expected} cannot be read as expected findings: {error}",
            advice="Write it with `sagaproof run NAME --accept` and review its contents.",
        ) from error
    found = _lines(map(_row, findings))
    missing = sorted(line for key, line in wanted.items() if key not in found)
    surplus = sorted(line for key, line in found.items() if key not in wanted)
    return Expectation(tuple(missing), tuple(surplus))


def write_expected(findings: Iterable[Finding], expected: Path) -> None:
    """Write the current findings as the expected ones, for review and commit."""
    rows = sorted((_row(finding) for finding in findings), key=_line)
    expected.write_text(json.dumps({"findings": rows}, indent=2) + "\n", encoding="utf-8")


def _row(finding: Finding) -> dict[str, Any]:
    return {
        "check": finding.check,
        "where": [str(where) for where in finding.key.classes],
        "claim": None if finding.claim is None else finding.claim.value,
        "plan": str(finding.plan),
    }


def _lines(rows: Iterable[dict[str, Any]]) -> dict[str, str]:
    """Index the rows by a key that ignores whitespace and the order of points."""
    return {
        "".join(_line({**row, "where": sorted(map(str.strip, row["where"]))}).split()): _line(row)
        for row in rows
    }


def _line(row: dict[str, Any]) -> str:
    """Format the part of a row that must match. The plan is informational only."""
    where = " + ".join(row["where"]) or "no fault"
    return f"{row['check']} [{where}] {row['claim'] or 'no claim'}"
