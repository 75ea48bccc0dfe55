"""Report `AgentMachine` results in pytest: failures, the summary, machines.json and `--saga-keep`."""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, TypedDict

import pytest

from sagaproof._api.pytest_compat import plain_failure
from sagaproof._machine.vacuous import VacuousMachine
from sagaproof._model.notice import Notice, harness_error
from sagaproof._plugin.regression_file import append_tests
from sagaproof._plugin.reports import MESSAGES_MAX, CampaignSummary
from sagaproof._report.check_docs import explain_command
from sagaproof._report.files import write_atomically
from sagaproof._report.formatting import plural
from sagaproof._report.text.checked import checked_line
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof.errors import SagaproofError
lazy from sagaproof._machine.run_script import Found

_TOOLS_MAX: Final = 5


class MachineInterrupted(BaseException):
    """Replaces `KeyboardInterrupt` in a machine, since pytest makes no report of an interrupted test."""


class MachineSummary(TypedDict):
    """The result of a machine as attached to a test report. It is plain JSON for pytest-xdist.

    `name` is that of its scenario in the report, and `result` is its entry in machines.json. `kept` has
    the plan and the test of each problem, which may contain a credential and so is in no report.
    """

    name: str
    result: dict[str, Any]
    campaign: CampaignSummary
    kept: list[dict[str, str]]


def machine_lines(machines: Sequence[MachineSummary], *, verbose: bool) -> list[str]:
    """Return a line for each machine, with its messages and what it checked, and with `verbose` its tables.

    Without `verbose`, the messages of a failed machine are only counted.
    """
    blocks = (tuple(_lines(one["result"], one["campaign"], verbose=verbose)) for one in machines)
    return [line for block in dict.fromkeys(blocks) for line in block]


def _lines(result: Mapping[str, Any], campaign: CampaignSummary, *, verbose: bool) -> Iterator[str]:
    count, status = campaign["problems"], campaign["status"]
    found = plural(count, "known problem" if status == "known" else "problem") if count else "no problems"
    if count:
        found += f" at level {result['level']}"
    found = {"error": "harness error", "incomplete": "incomplete"}.get(status, found)
    effort = f"{plural(result['examples'], 'example')} in {plural(campaign['runs'], 'run')}"
    yield "; ".join([f"{result['name']}  {effort}: {found}", *_shortfalls(campaign, verbose=verbose)])
    yield from (f"  {line}" for line in campaign["tools"])
    limit = 0 if campaign["failed"] else MESSAGES_MAX  # the problems come first
    for kind, lines in campaign["messages"].items():
        shown = lines if verbose else lines[:limit]
        yield from (f"  {line}" for line in shown)
        if hidden := len(lines) - len(shown):
            yield f"  {plural(hidden, f'more {kind}' if shown else kind)} with -v"
    if checked := checked_line([campaign["checked"]]):
        yield f"  {checked}"
    if campaign["level"]:
        yield f"  {campaign['level']}"
    promoted = result["promoted"]
    if verbose and promoted and promoted["scripts"]:
        left = f", {promoted['left']} faults skipped" if promoted["left"] else ""
        yield (
            f"  {promoted['scripts']} of {promoted['of']} new scripts were run with each single fault: "
            f"{promoted['runs']} runs{left}"
        )
    if verbose:
        yield from (f"  {rule} never succeeded: {why}" for rule, why in result["never_went_through"].items())
    if verbose:
        yield from _table("rule", ("drawn", "ran", "refused", "failed"), result["rules"])
        shares = {
            name: {**count, "share": f"{count['effects'] / count['calls']:.0%}" if count["calls"] else "-"}
            for name, count in result["write_tools"].items()
        }
        yield from _table("write tool", ("calls", "effects", "share"), shares) if shares else ()
        yield from _table("step", ("injected", "held", "violated"), result["steps"])
        reached = [f"{slug} {n}" for slug, n in result["sometimes"].items() if n]
        yield f"  reached: {', '.join(reached) or 'none'}"


def _shortfalls(campaign: CampaignSummary, *, verbose: bool) -> Iterator[str]:
    """Yield what a machine has not tested. A tool that has a gap of its own is named only there."""
    covered, coverable = campaign["covered"], campaign["coverable"]
    if covered < coverable:
        yield f"covered {covered} of {coverable} cells ({100 * covered // coverable}%)"
    tools_by_gap = {f"the tool {name}": name for name in campaign["idle_tools"]}
    if without_gap := [name for gap, name in tools_by_gap.items() if gap not in campaign["gaps"]]:
        yield f"never had an effect: {', '.join(_first_tools(without_gap, verbose=verbose))}"
    of_tools = [gap for gap in campaign["gaps"] if gap in tools_by_gap]
    others = [gap for gap in campaign["gaps"] if gap not in tools_by_gap]
    if campaign["gaps"]:
        yield f"gaps: {', '.join([*others, *_first_tools(of_tools, verbose=verbose)])}"


def _first_tools(names: list[str], *, verbose: bool) -> list[str]:
    if verbose or len(names) <= _TOOLS_MAX:
        return names
    return [*names[:_TOOLS_MAX], f"{plural(len(names) - _TOOLS_MAX, 'more tool')} with -v"]


def _table(title: str, columns: Sequence[str], rows: Mapping[str, Mapping[str, object]]) -> list[str]:
    width = max([len(title), *map(len, rows)])
    head = f"  {title:{width}}" + "".join(f" {column:>9}" for column in columns)
    body = (f"  {name:{width}}" + "".join(f" {row[c]:>9}" for c in columns) for name, row in rows.items())
    return [head, *body]


def keep_findings(file: Path, machines: Sequence[MachineSummary]) -> int:
    """Append a test for each problem that the file lacks, and return their number."""
    programs = [finding["program"] for one in machines for finding in one["kept"]]
    return len(append_tests(file, programs))


def write_results(folder: Path, machines: Sequence[MachineSummary]) -> None:
    """Write machines.json atomically to the report directory."""
    results = [one["result"] for one in machines]
    write_atomically({folder / "machines.json": json.dumps(results, indent=2) + "\n"})


def _leaves(error: BaseException) -> list[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        return [leaf for one in error.exceptions for leaf in _leaves(one)]
    return [error]


def _is_problem(error: BaseException) -> bool:
    return isinstance(error, Found | MachineInterrupted)


def are_problems(error: BaseException | None) -> bool:
    """Return whether an exception only stands for the problems that a machine found."""
    return error is not None and all(map(_is_problem, _leaves(error)))


def record_failure(campaign: Campaign, error: BaseException) -> None:
    """Add to a campaign whatever else failed its test, such as an invariant, so that it is not clean."""
    for one in _leaves(error):
        if isinstance(one, SagaproofError):
            Collector(campaign).add(harness_error(one))
        elif isinstance(one, MachineInterrupted):
            Collector(campaign).add(Notice("interrupted", "", str(one), fails=True))
        elif not _is_problem(one):
            first_line = str(one).partition("\n")[0]
            Collector(campaign).incomplete(f"the test ended with {type(one).__name__}: {first_line}")


def machine_failure(error: BaseException, item: pytest.Item, problems: str = "") -> Any:
    """Return a `longrepr` of the `problems` or of a harness error, without the frames of Hypothesis.

    For any other exception return None, so that its traceback is shown.
    """
    if isinstance(error, SagaproofError):
        text = f"harness error: {error.slug}: {error}\n explain {explain_command(error.slug)}"
    elif problems and are_problems(error):
        text = problems
    elif isinstance(error, VacuousMachine | MachineInterrupted):
        text = f"{type(error).__name__}: {error}"
    else:
        return None
    return plain_failure(text, item.location[0], (item.location[1] or 0) + 1)
