"""Collect the results of explored tests, write the report of the session, and format the terminal summary."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, NamedTuple, TypedDict

from sagaproof._api.report_outputs import Publisher
from sagaproof._report.files import merge_reports, write_reports
from sagaproof._report.formatting import group_by_message, plural
from sagaproof._report.gates import Gates
from sagaproof._report.json_file import from_json
from sagaproof._report.problems import problems_of
from sagaproof._report.schema import CodePart, GatePart, Report, ScenarioPart
from sagaproof._report.text.checked import Checked, checked_by, checked_line, is_unfinished, total_line
from sagaproof._report.text.lines import accepted_lines, level_line, sometimes_lines
from sagaproof._report.text.messages import effect_warnings, gap_names, notice_messages
from sagaproof._report.text.trace import replay_lines
from sagaproof._report.text.undo_coverage import code_lines
from sagaproof._report.tool_table import tool_lines


class Line(NamedTuple):
    """A line of the terminal summary, and whether it fails the session."""

    text: str
    fails: bool = False


class SessionReport:
    """Merges and publishes the reports of all explored tests and machines, including those of workers.

    `is_nested` is true if the `sagaproof` command started the session; it writes the step summary and
    the baseline itself.
    """

    def __init__(self, publisher: Publisher, folder: Path | None) -> None:
        self.publisher = publisher
        self.is_nested = False
        self.gates: tuple[GatePart, ...] = ()
        self._folder = folder
        self._parts: dict[str, Report] = {}

    def wants_report(self) -> bool:
        """Return whether the whole report of each test is needed at the end."""
        return self._folder is not None or self.publisher.wants_report()

    def record(self, name: str, whole: str) -> None:
        """Record the report of a test. For a rerun test, the last one counts."""
        if whole:
            self._parts[name] = from_json(whole, where=name)

    def finish(self, *, verbose: bool) -> Iterator[Line]:
        """Evaluate the gates, write the files and yield the messages. Raises `UsageError`."""
        report = merge_reports(list(self._parts.values()))
        if not report.scenarios and not report.problems:
            yield from self._lines_without_report()
            return
        report = self.publisher.evaluate(report)
        self.gates = report.gates
        if self._folder is not None:
            written = write_reports(report, self._folder)
            yield from (Line(f"report: {_relative_path(path)}") for path in written)
        publisher = replace(self.publisher, write_baseline=None) if self.is_nested else self.publisher
        yield from map(Line, publisher.write(report))
        yield from () if self.is_nested else map(Line, self.publisher.summarize(report))
        for gate in report.gates:
            if not gate.passed:
                yield Line(f"gate not passed: {gate.text}", fails=True)
            elif gate.gate == "baseline" or verbose:
                yield Line(gate.text)

    def _lines_without_report(self) -> Iterator[Line]:
        if self.publisher.gates != Gates():
            text = "gate not passed: no explored test or machine finished"
            yield Line(text, fails=self.publisher.gates_are_explicit)
        elif self._folder is not None or self.publisher.files:
            yield Line("no explored test finished, so there is no report")


def _relative_path(path: Path) -> str:
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)


class CampaignSummary(TypedDict):
    """The result of a campaign as attached to a test report. It is plain JSON for pytest-xdist.

    `messages` has the lines that the terminal summary may show, by their kind. `checked` is set for a pass.
    `idle_tools` are the write tools of a machine that had no effect in a complete search.
    """

    status: str
    failed: bool
    line: str
    runs: int
    problems: int
    messages: dict[str, list[str]]
    level: str
    checked: Checked | None
    covered: int
    coverable: int
    idle_tools: list[str]
    gaps: list[str]
    calls: list[str]
    sometimes: list[str]
    tools: list[str]
    code: dict[str, Any] | None
    whole: str


MESSAGES_MAX: Final = 5
_KINDS: Final = ("accepted problem", "gap", "warning", "note")
_ALWAYS_LISTED: Final = ("incomplete", "empty")


def summarize_campaign(
    part: ScenarioPart, line: str, whole: str = "", *, verbose: bool = False
) -> CampaignSummary:
    """Return the summary of a campaign. `whole` is its report as JSON, if that is needed at the end."""
    problems = [problem for problem in problems_of(part) if not (part.exit_code and problem.known)]
    messages: dict[str, list[str]] = {kind: [] for kind in _KINDS}
    # The message of a failed test has its accepted problems and its notices.
    if not part.exit_code:
        messages["accepted problem"] = accepted_lines(part)
    notices = notice_messages(part, verbose=verbose) if verbose or not part.exit_code else []
    is_only_counted = part.examples is not None and bool(part.exit_code)  # see `machine_lines`
    for message in (*notices, *effect_warnings(part, verbose=verbose or is_only_counted)):
        messages[message.kind].append(str(message))
    return {
        "status": "known" if part.status == "findings" and not part.exit_code else part.status,
        "failed": bool(part.exit_code),
        "line": line,
        "runs": part.runs,
        "problems": len(problems),
        "messages": messages,
        "level": level_line(part),
        "checked": checked_by(part),
        "covered": part.cells.covered,
        "coverable": part.cells.coverable,
        "idle_tools": [tool.name for tool in part.tools if not (tool.is_exercised or is_unfinished(part))],
        "gaps": gap_names(part),
        "calls": [] if part.replayed is None or part.findings else replay_lines(part.replayed),
        "sometimes": sometimes_lines(part),
        "tools": tool_lines(part.tools, verbose=verbose),
        "code": None if part.code is None else part.code.model_dump(mode="json"),
        "whole": whole,
    }


def summary_lines(
    summaries: Mapping[str, CampaignSummary], machines: Sequence[CampaignSummary], *, verbose: bool
) -> list[str]:
    """Return the gaps and warnings below the name of their test, then the totals.

    A test that passes with gaps or had no plan also gets its headline. The headline and notices of a failed
    test are in its failure message, and only `verbose` repeats them. It includes every test with what it
    has checked, every note and the sometimes properties.

    The `machines` count only for the coverage of compensation code.
    """
    if not summaries:
        return _coverage_lines(machines)
    unseen = {name: one for name, one in summaries.items() if verbose or not one["failed"]}
    headlines = {
        name: one["line"]
        for name, one in unseen.items()
        if verbose or one["status"] in _ALWAYS_LISTED or one["gaps"] or one["calls"]
    }
    details = {name: _verbose_lines(summaries[name]) if verbose else [] for name in headlines}
    hidden = []
    for kind in _KINDS:
        messages = group_by_message(
            (name, line) for name, summary in summaries.items() for line in summary["messages"][kind]
        )
        shown = messages if verbose else messages[:MESSAGES_MAX]
        for names, message in shown:
            details.setdefault(names, []).append(message)
        if more := len(messages) - len(shown):
            hidden.append(f"{plural(more, f'more {kind}')} with -v")
    lines = []
    for names, of_test in details.items():
        lines.append(f"{names}  {headlines[names]}" if names in headlines else names)
        lines += summaries[names]["calls"] if names in headlines else []
        lines += [f"  {line}" for line in of_test]
    return [
        *lines,
        *hidden,
        *_coverage_lines([*summaries.values(), *machines]),
        *filter(None, [total_line((one["checked"] for one in summaries.values()), "test")]),
        *_level_lines(summaries),
        _total_line(list(summaries.values())),
    ]


def _verbose_lines(summary: CampaignSummary) -> list[str]:
    return [*filter(None, [checked_line([summary["checked"]])]), *summary["sometimes"]]


def _level_lines(summaries: Mapping[str, CampaignSummary]) -> list[str]:
    """Return a line for each level below strict at which tests passed."""
    passed = Counter(one["level"] for one in summaries.values() if one["level"])
    return [f"{plural(count, 'test')} {line}" for line, count in passed.items()]


def _coverage_lines(summaries: Iterable[CampaignSummary]) -> list[str]:
    """Return the compensation code that no fault reached in any test."""
    measured = (one["code"] for one in summaries)
    return code_lines(None if code is None else CodePart.model_validate(code) for code in measured)


def _total_line(summaries: Sequence[CampaignSummary]) -> str:
    runs, problems = sum(one["runs"] for one in summaries), sum(one["problems"] for one in summaries)
    counts = {
        status: sum(one["status"] == status for one in summaries)
        for status in ("clean", "known", "findings", "incomplete", "error", "empty")
    }
    parts = [f"{counts['clean']} clean"] if counts["clean"] or not counts["empty"] else []
    if counts["empty"]:
        parts.append(f"{counts['empty']} without a plan in this shard")
    if counts["known"]:
        parts.append(f"{counts['known']} with known problems")
    if counts["findings"]:
        parts.append(f"{counts['findings']} with problems")
    if counts["incomplete"]:
        parts.append(f"{counts['incomplete']} incomplete")
    if counts["error"]:
        parts.append(f"{counts['error']} with a harness error")
    gaps = ", ".join(sorted({gap for one in summaries for gap in one["gaps"]}))
    return (
        f"{plural(len(summaries), 'explored test')}: {', '.join(parts)}; "
        f"{plural(runs, 'run')}, {plural(problems, 'problem')}{f'; gaps: {gaps}' if gaps else ''}"
    )
