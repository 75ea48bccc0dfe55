"""Apply the baseline and the gates to a report, and write it as JUnit XML, Markdown or a new baseline."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from pathlib import Path
from typing import Any, Final

from sagaproof._report.baseline import Known, apply_baseline, still_needed
from sagaproof._report.baseline_file import UNREVIEWED, read_known, write_known
from sagaproof._report.files import append_summary, write_atomically
from sagaproof._report.gates import Gates, apply_gates
from sagaproof._report.schema import Report
from sagaproof._report.text.junit import as_junit
from sagaproof._report.text.markdown import as_markdown
from sagaproof._sandbox import real_time
from sagaproof._search.settings import Settings

STEP_SUMMARY: Final = "GITHUB_STEP_SUMMARY"
_BASELINE_LIFETIME: Final = timedelta(days=90)


def today() -> date:
    """Return the local date by the real clock."""
    return date.fromtimestamp(real_time.time())  # noqa: DTZ012  # expiry dates are in local time


@dataclass(frozen=True, slots=True)
class Publisher:
    """The gates, the baseline and the output files that were requested for a report.

    `gates_are_explicit` is true if the gates come from the command line and not from pyproject.toml. `day` is
    the date at the start, so that a baseline entry does not expire during a run.
    """

    gates: Gates = field(default_factory=Gates)
    baseline: Path | None = None
    write_baseline: Path | None = None
    junit: Path | None = None
    markdown: Path | None = None
    known: tuple[Known, ...] = ()
    gates_are_explicit: bool = False
    day: date = field(default_factory=today)

    @classmethod
    def read(cls, options: Mapping[str, Any], *, gates_are_explicit: bool = True) -> Publisher:
        """Build a publisher from options, by name, and read the baseline. Raises `UsageError`."""
        baseline, write_baseline = options.get("baseline"), options.get("write_baseline")
        if write_baseline is not None and write_baseline.exists():
            read_known(write_baseline)  # an error at the end would cost the whole run
        known = () if baseline is None else tuple(read_known(baseline))
        gates = Gates(options.get("fail_under"), options.get("require", ()))
        junit, markdown = options.get("junit"), options.get("markdown")
        return cls(gates, baseline, write_baseline, junit, markdown, known, gates_are_explicit)

    @property
    def files(self) -> tuple[Path, ...]:
        """The files to write."""
        return tuple(path for path in (self.junit, self.markdown, self.write_baseline) if path is not None)

    def adjust(self, settings: Settings) -> Settings:
        """Return the settings of a campaign whose report this publisher will evaluate."""
        return replace(settings, has_baseline=self.baseline is not None or self.write_baseline is not None)

    def wants_report(self, environment: Mapping[str, str] = os.environ) -> bool:
        """Return whether the complete report is needed at the end."""
        outputs = (self.baseline, *self.files, environment.get(STEP_SUMMARY))
        return self.gates != Gates() or any(outputs)

    def mark_known(self, report: Report) -> Report:
        """Mark the known findings in a report or a part of one, without evaluating gates."""
        if self.baseline is None:
            return report
        return apply_baseline(report, self.known, self.day).model_copy(update={"gates": report.gates})

    def evaluate(self, report: Report) -> Report:
        """Return the complete report with its gates evaluated and its known findings marked."""
        found = apply_gates(report, self.gates)
        return found if self.baseline is None else apply_baseline(found, self.known, self.day)

    def write(self, report: Report) -> list[str]:
        """Write the requested files atomically and return a message for each. Raises `UsageError`."""
        texts = {}
        if self.junit is not None:
            texts[self.junit] = as_junit(report)
        if self.markdown is not None:
            texts[self.markdown] = as_markdown(report, has_all_rows=True)
        write_atomically(texts)
        lines = [f"report: {path}" for path in texts]
        if self.write_baseline is not None:
            # The files are read again, since someone may have edited them during the run.
            files = [one for one in (self.write_baseline, self.baseline) if one is not None and one.exists()]
            entries = dict.fromkeys(entry for file in files for entry in read_known(file))
            before, source = still_needed(entries, report, self.day), next(iter(files), None)
            new = write_known(self.write_baseline, report, before, self.day + _BASELINE_LIFETIME, source)
            reasons = f'; replace "{UNREVIEWED}" with your reasons' if new else ""
            lines.append(f"baseline: {new} new, {len(before)} kept in {self.write_baseline}{reasons}")
        return lines

    def summarize(self, report: Report, environment: Mapping[str, str] = os.environ) -> list[str]:
        """Append the report to the GitHub step summary, if there is one. Return a message if that fails."""
        path = environment.get(STEP_SUMMARY)
        problem = append_summary(Path(path), as_markdown(report)) if path else ""
        return [f"{STEP_SUMMARY}: {problem}"] if problem else []
