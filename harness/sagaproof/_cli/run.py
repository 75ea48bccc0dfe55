"""The `sagaproof run` command: explore scenarios, and run explored tests with pytest in this process."""

import ast
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any, Final

import pytest
import typer

from _sagaproof_options import OPTIONS, RUN, parse_arguments
from sagaproof._api.campaigns import Selection, failed_campaign, run_campaign
from sagaproof._api.options import Options, campaign_options, merge_settings, override, read_project_options
from sagaproof._api.progress import problem_notice
from sagaproof._api.registry import scenario as find_scenario
from sagaproof._api.registry import scenarios
from sagaproof._api.report_outputs import Publisher
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._cli.common import CommandExit, JsonFlag, Output, VerboseFlag, table_options
from sagaproof._model.notice import harness_error
from sagaproof._plugin.reports import SessionReport
from sagaproof._plugin.session import session_of
from sagaproof._report.build.scenario import build
from sagaproof._report.files import merge_reports, write_reports
from sagaproof._report.schema import GatePart, Report
from sagaproof._report.text.console import print_scenario, print_summary
from sagaproof._sandbox.call_sites import source_of, tree_of
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.expected_findings import Expectation, Outcome, compare, write_expected
from sagaproof._search.first_problem import EarlyReport
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof.errors import SagaproofError, UsageError, suggest

AllFlag = Annotated[bool, typer.Option("--all", help="Print every finding, like -vv.")]

_OUTPUT_OPTIONS: Final = frozenset({"report", "junit", "markdown"})
"""These are not passed to pytest: the command writes the files once, for tests and scenarios together."""


@table_options(RUN)
def run_command(
    targets: Annotated[
        list[str] | None,
        typer.Argument(metavar="TARGET", help="Scenario names, FILE or FILE::TEST. Default: all scenarios."),
    ] = None,
    *,
    accept: Annotated[
        bool, typer.Option("--accept", help="Save the findings of each scenario as its expected ones.")
    ] = False,
    verbose: VerboseFlag = 0,
    show_all: AllFlag = False,
    as_json: JsonFlag = False,
    **options: Any,
) -> None:
    """Explore scenarios, or the @explore tests of a file, and report the problems."""
    output, given = Output(as_json=as_json, verbosity=2 if show_all else verbose), parse_arguments(options)
    chosen = targets or []
    raise CommandExit(
        produce_report(
            lambda: _run(chosen, given, output, accept=accept),
            output,
            given.get("report"),
            in_full=len(chosen) == 1,
        )
    )


def _run(targets: Sequence[str], given: Mapping[str, Any], output: Output, *, accept: bool) -> Report:
    options = campaign_options(given, "on the command line")
    publisher = Publisher.read(given)
    tests = [target for target in targets if is_test(target)]
    names = [target for target in targets if not is_test(target)]
    if accept and tests:
        raise UsageError("--accept applies only to scenarios", advice=f"Remove {tests[0]}.")
    chosen = [find_scenario(name) for name in names] if targets else _runnable_scenarios(output)
    if not chosen and not tests:
        raise UsageError(
            "no scenario is registered", advice="Install a package that provides scenarios, or name a test."
        )
    reports = [run_tests(tests, given, verbosity=output.verbosity)] if tests else []
    chosen = [replace(one, settings=publisher.adjust(one.settings)) for one in chosen]
    if outcomes := explore_scenarios(chosen, options, output, accept=accept):
        reports.append(publisher.evaluate(build(outcomes, stable="stable" in given)))
    gates = tuple(gate for one in reports for gate in one.gates)
    report = merge_reports(reports).model_copy(update={"gates": gates})
    for line in (*publisher.write(report), *publisher.summarize(report)):
        output.err.print(line, soft_wrap=True)
    return report


def produce_report(work: Callable[[], Report], output: Output, folder: Path | None, *, in_full: bool) -> int:
    """Call `work`, write its report to `folder`, print it, and return the exit code."""
    try:
        with output.redirected():
            report = work()
        if folder is not None:
            for path in write_reports(report, folder):
                output.err.print(f"report: {path}", soft_wrap=True)
    except SagaproofError as error:
        report = Report(problems=(str(error),))
    if output.as_json:
        output.write_report(report)
    else:
        _print_report(report, output, in_full=in_full)
    return report.exit_code


def _print_report(report: Report, output: Output, *, in_full: bool) -> None:
    for one in report.scenarios:
        # pytest has printed the tests. Expected findings are printed only for a single target.
        if not is_test(one.name) and (in_full or (one.findings and not one.expected_met)):
            print_scenario(one, output.out, verbosity=output.verbosity)
            output.out.print()
    if not report.scenarios:
        for problem in report.problems:
            output.err.print(f"error: {problem}", soft_wrap=True)
        return
    print_summary(report, output.out, verbose=output.verbosity > 0)


def _runnable_scenarios(output: Output) -> list[Scenario]:
    """Return the scenarios whose extras are installed, and name the others on standard error."""
    found = list(scenarios().values())
    for needs in sorted({scenario.needs for scenario in found if scenario.missing}):
        names = ", ".join(scenario.name for scenario in found if scenario.needs == needs)
        output.err.print(f"skipped because {needs} is not installed (pip install {needs}): {names}")
    return [scenario for scenario in found if not scenario.missing]


def explore_scenarios(
    chosen: Sequence[Scenario], options: Options, output: Output, *, accept: bool = False
) -> list[Outcome]:
    """Explore each scenario until one is interrupted. With `accept`, save the findings as expected."""
    outcomes: list[Outcome] = []
    for number, scenario in enumerate(chosen, start=1):
        campaign, settings = _explore_scenario(scenario, options, output)
        rest = [later.name for later in chosen[number:]]
        if campaign.was_interrupted and rest:
            Collector(campaign).incomplete(f"{', '.join(rest)} came after it and did not run")
        try:
            if accept:
                _accept(scenario, settings, campaign)
            outcomes.append(Outcome(campaign, _expectation(scenario, settings, campaign)))
        except SagaproofError as error:
            Collector(campaign).add(harness_error(error))
            outcomes.append(Outcome(campaign))
        if campaign.was_interrupted:
            break
    return outcomes


def replay_scenario(scenario: Scenario, selection: Selection, options: Options) -> Outcome:
    """Replay one plan. Expected findings do not apply, so each violation is a finding."""
    settings = _scenario_settings(scenario, options)
    return Outcome(run_campaign(subject_of_scenario(scenario), settings, selection))


def _scenario_settings(scenario: Scenario, options: Options) -> Settings:
    """Return the settings of a scenario. Of the project's options, only `redact` applies to it."""
    layers = [Options(redact=read_project_options(Path.cwd()).redact), options]
    return override(merge_settings(layers, base=scenario.settings), scenario.settings)


def _explore_scenario(scenario: Scenario, options: Options, output: Output) -> tuple[Campaign, Settings]:
    settings = _scenario_settings(scenario, options)
    try:
        subject = subject_of_scenario(scenario)
    except SagaproofError as error:
        return failed_campaign(scenario.name, settings, error), settings

    def show(campaign: Campaign) -> bool:
        problem = build([Outcome(campaign)]).scenarios[0].problems[0]
        output.err.print(f"\n{scenario.name}: {problem_notice(problem)}", soft_wrap=True, markup=False)
        return True

    early = EarlyReport(show) if output.err.is_terminal and scenario.expected is None else None
    with output.show_progress(scenario.name) as progress_line:
        return run_campaign(subject, settings, on_progress=progress_line, early=early), settings


def _expectation(scenario: Scenario, settings: Settings, campaign: Campaign) -> Expectation | None:
    """Compare the findings with the expected ones, which are valid only for the scenario's own settings."""
    if scenario.expected is None or campaign.errors:
        return None
    if _search_space(settings) != _search_space(scenario.settings):
        Collector(campaign).note(
            "expected findings were not compared, because the settings differ from the scenario's own"
        )
        return None
    found = compare(campaign.findings, scenario.expected)
    if settings.shard is not None and not _was_cut_short(campaign):
        # The missing findings may be in another shard.
        Collector(campaign).expect_in_other_shards(found.missing)
        return Expectation((), found.surplus)
    # The missing findings may be among the plans that did not run.
    return Expectation((), found.surplus) if _was_cut_short(campaign) else found


def _accept(scenario: Scenario, settings: Settings, campaign: Campaign) -> None:
    """Write the expected findings. Raises `UsageError` unless the whole scenario was explored."""
    if scenario.expected is None:
        raise UsageError(
            f"scenario {scenario.name!r} names no file for its expected findings",
            advice="Give it expected=Path(...).",
        )
    if campaign.errors:
        return
    if (
        _was_cut_short(campaign)
        or settings.shard is not None
        or _search_space(settings) != _search_space(scenario.settings)
    ):
        raise UsageError(
            f"nothing was accepted for {scenario.name!r}: the run was incomplete or used other settings",
            advice="Run it to completion with its own settings and --accept.",
        )
    write_expected(campaign.findings, Path(scenario.expected))


def _was_cut_short(campaign: Campaign) -> bool:
    return campaign.was_interrupted or any(level.unfinished for level in campaign.levels)


def _search_space(settings: Settings) -> tuple[object, ...]:
    """Return the settings that determine which findings are possible."""
    return (
        settings.faults,
        settings.statuses,
        settings.durations,
        settings.families,
        settings.exclude,
        settings.level,
    )


IN_PROCESS_ARGUMENTS: Final = (
    # This process has already imported modules that pytest would rewrite.
    *("-W", "ignore:Module already imported:pytest.PytestAssertRewriteWarning"),
    # The listener would not see the reports of workers.
    *(("-n0",) if find_spec("xdist") is not None else ()),
)
"""The arguments that pytest needs to run in this process."""


def is_test(target: str) -> bool:
    """Return whether a target is a pytest file or node id, as opposed to the name of a scenario."""
    return "::" in target or target.endswith(".py")


def run_tests(
    targets: Sequence[str],
    options: Mapping[str, Any],
    *,
    verbosity: int = 0,
    plugins: Sequence[object] = (),
) -> Report:
    """Run pytest with these options of the table, and return the report of its explored tests.

    If pytest fails for another reason or runs no explored test, the report lists that as a problem.
    """
    listener = _ReportListener()
    arguments = [*IN_PROCESS_ARGUMENTS, *["-v"] * verbosity]
    for name, value in options.items():
        if name not in _OUTPUT_OPTIONS and value is not None:
            arguments += OPTIONS[name].pytest_arguments(value)
    code = pytest.main([*targets, *arguments], plugins=[listener, *plugins])
    report = merge_reports(listener.reports).model_copy(update={"gates": listener.gates})
    problem = ""
    if not report.scenarios:
        problem = f"no explored test ran in {', '.join(targets)} (pytest exit code {int(code)})"
        problem = ". ".join(filter(None, [problem, *map(_suggest_test, targets)]))
    elif code != 0 and report.exit_code == 0:
        problem = f"pytest exited with code {int(code)}, although every explored test is clean"
    return report.model_copy(update={"problems": (*report.problems, *([problem] if problem else ()))})


def _suggest_test(target: str) -> str:
    """Suggest a similar name if `FILE::TEST` names a test that the file lacks."""
    file, _, test = target.partition("::")
    tree = tree_of(source_of(file))  # pytest has reported a file that it cannot read
    known = {one.name for one in ast.walk(tree) if isinstance(one, ast.FunctionDef | ast.AsyncFunctionDef)}
    name = test.rpartition("::")[2].partition("[")[0]
    return suggest(name, [one for one in known if one.startswith("test")]) if name not in {"", *known} else ""


class _ReportListener:
    """A pytest plugin that collects the reports of explored tests."""

    def __init__(self) -> None:
        self.reports: list[Report] = []
        self._sessions: list[SessionReport] = []

    @property
    def gates(self) -> tuple[GatePart, ...]:
        """The results of the gates."""
        return tuple(gate for session in self._sessions for gate in session.gates)

    def pytest_configure(self, config: pytest.Config) -> None:
        session = session_of(config)
        session.listeners.append(self.reports.append)
        session.session_report.is_nested = True
        self._sessions.append(session.session_report)
