"""The `sagaproof keep` command: write a finding as an ordinary test, with its script and plan pinned."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import pytest
import typer

from sagaproof._api.campaigns import Selection
from sagaproof._api.explored_test import Exploration, exploration_of
from sagaproof._api.options import Options, campaign_options
from sagaproof._api.registry import scenario
from sagaproof._cli.common import Output
from sagaproof._cli.run import IN_PROCESS_ARGUMENTS, is_test, replay_scenario, run_tests
from sagaproof._input import REPORT_BYTES_MAX, parse_json, read_text
from sagaproof._machine.codegen import as_replay, test_name
from sagaproof._model.plan import Plan
from sagaproof._model.redacted_names import respelled
from sagaproof._model.script import OPAQUE, Script
from sagaproof._plugin.regression_file import append_tests
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.problems import problems_of
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError, suggest
lazy from sagaproof._machine.profiles import saved_only

EPILOG = "Exit codes: 0 written, or already present. 3 no finding, the name is taken, or a usage error."

_INTO = Path("test_kept.py")


def keep_command(
    target: Annotated[
        str,
        typer.Argument(
            metavar="TARGET",
            help="DIR/machines.json; the FILE::TEST of a machine, which is run again; or, with --plan, "
            "a scenario or FILE::TEST.",
        ),
    ],
    *,
    plan: Annotated[
        str | None, typer.Option(metavar="PLAN", help="Such as mail.send.1=503; '' means no fault.")
    ] = None,
    script: Annotated[str | None, typer.Option(metavar="NAME", help="The agent script to run.")] = None,
    level: Annotated[
        str | None, typer.Option("--level", metavar="LEVEL", help="With --plan, the level of the finding.")
    ] = None,
    into: Annotated[Path, typer.Option(metavar="FILE", help="The file to append the test to.")] = _INTO,
    name: Annotated[str, typer.Option(metavar="NAME", help="The name of the test function.")] = "",
    force: Annotated[bool, typer.Option("--force", help="Replace a test of the same name.")] = False,
) -> None:
    """Append a regression test for a finding to a file."""
    output = Output(as_json=True)  # sends the output of pytest to standard error
    with output.exit_on_error():
        if name and not name.isidentifier():
            raise UsageError(
                f"--name {name!r} is not a valid function name", advice="Use a name such as test_lost_mail."
            )
        with output.redirected():
            programs = regression_tests(target, plan, script, level)
        if name and len(programs) > 1:
            raise UsageError(
                f"{len(programs)} findings cannot all be named {name}", advice="Select one with --plan."
            )
        names = append_tests(into, programs, name=name, force=force)
    for one in names:
        output.out.print(f"kept: {into}::{one}", soft_wrap=True)
    if not names:
        output.out.print(f"it is already in {into}", soft_wrap=True)


def regression_tests(
    target: str, plan: str | None, script: str | None, level: str | None = None
) -> list[str]:
    """Return the source of a test for each finding of saved results, a machine or a plan.

    Saved examples and plans are run first, and only those that still fail count; results in JSON are taken as
    they are. For saved results and machines, `plan` selects among the findings. Raises `UsageError` if there
    is none.
    """
    options = campaign_options({"level": level}, "on the command line")
    path = Path(target)
    if path.is_dir() or path.suffix == ".json":
        return _from_results(path / "machines.json" if path.is_dir() else path, plan)
    if is_test(target):
        return _from_machines(target, plan) if plan is None else _from_test(target, plan, script, level)
    if plan is None:
        raise UsageError(
            f"no plan is given for {target}",
            advice="Add --plan with the plan that is printed with the problem.",
        )
    return [_from_scenario(target, plan, script, options)]


def _from_results(file: Path, plan: str | None) -> list[str]:
    """Return the tests in a machines.json that `--saga-report` wrote."""
    try:
        machines = parse_json(read_text(file, REPORT_BYTES_MAX))
        return _select_tests(machines, plan, str(file))
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"{file} contains no AgentMachine results: {error}",
            advice="Write them with pytest --saga-report=DIR, and pass DIR/machines.json. For an explored "
            "test, keep one plan: sagaproof keep FILE::TEST --plan PLAN.",
        ) from error


def _select_tests(machines: Sequence[Any], plan: str | None, where: str) -> list[str]:
    plan = None if plan is None else str(Plan.parse(plan))
    found = [one for machine in machines for one in machine["findings"]]
    chosen = [one["program"] for one in found if plan is None or respelled(plan, one["plan"]) == one["plan"]]
    if not chosen:
        plans = sorted({one["plan"] or "''" for one in found})
        known = f"There are findings under {', '.join(plans)}." if plans else "The machine found no problem."
        raise UsageError(
            "there is no finding to keep" + (f" under {plan}" if plan else ""), where=where, advice=known
        )
    return chosen


class _Collector:
    """A pytest plugin that records the collected tests and the results of machines."""

    def __init__(self) -> None:
        self.items: list[pytest.Item] = []
        self.machines: list[Any] = []

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.items = list(session.items)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.machines += [{"findings": one["kept"]} for one in getattr(report, "sagaproof_machines", ())]


def _from_machines(target: str, plan: str | None) -> list[str]:
    """Return the tests for what the grid and the saved examples of Hypothesis show. None is generated."""
    collector = _Collector()
    with saved_only():
        code = pytest.main([target, "-q", *IN_PROCESS_ARGUMENTS], plugins=[collector])
    if not collector.items:
        raise UsageError(f"pytest found no test in it (exit code {int(code)})", where=target)
    return _select_tests(collector.machines, plan, target)


def _from_test(target: str, plan: str, script: str | None, level: str | None) -> list[str]:
    collector = _Collector()
    report = run_tests([target], {"plan": plan, "script": script, "level": level}, plugins=[collector])
    found = [one.id for part in report.scenarios for one in problems_of(part)]
    explored = [
        (item, one) for item in collector.items if (one := exploration_of(getattr(item, "obj", None)))
    ]
    if not explored:
        return _from_machines(target, plan)
    if len(explored) > 1:
        raise UsageError(
            f"{len(explored)} tests match the plan {plan}", where=target, advice="Name one: FILE::TEST."
        )
    (item, exploration) = explored[0]
    _require_findings(
        found, plan, target, [*report.problems, *(e for part in report.scenarios for e in part.errors)]
    )
    return [_test_source(item, exploration, Plan.parse(plan), script, found[0], level=level)]


def _test_source(
    item: Any, exploration: Exploration, plan: Plan, script: str | None, problem: str, *, level: str | None
) -> str:
    body = exploration.body
    if item.cls is not None or "[" in item.name:
        raise UsageError(
            "a test in a class or with parameters cannot be called from another test",
            where=item.nodeid,
            advice="Write a function without parameters for this case, and keep that.",
        )
    fixtures = [one for one in item.fixturenames if one in _parameters(body)]
    chosen = _find_script(exploration.scripts or (OPAQUE,), script)
    name = test_name(item.name.removeprefix("test_"), problem)
    return as_replay(
        body.__name__, chosen, plan, name, module=item.module.__name__, fixtures=fixtures, level=level
    )


def _parameters(body: Any) -> set[str]:
    code = body.__code__
    return set(code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]) - {"world"}


def _from_scenario(name: str, plan: str, script: str | None, options: Options) -> str:
    chosen = scenario(name)
    campaign = replay_scenario(chosen, Selection(plan, script), options).campaign
    found = [one.id for one in problems_of(build_scenario(Outcome(campaign)))]
    _require_findings(found, plan, name, campaign.errors)
    scripted = _find_script(chosen.scripts, script)
    return as_replay(name, scripted, Plan.parse(plan), test_name(name, found[0]), level=options.level)


def _find_script(scripts: Sequence[Script], name: str | None) -> Script:
    known = {one.name: one for script in scripts for one in script.endings()}
    if name is not None and name not in known:
        raise UsageError(f"there is no script {name!r}", advice=suggest(name, known))
    return scripts[0] if name is None else known[name]


def _require_findings(found: Sequence[str], plan: str, where: str, problems: Sequence[str]) -> None:
    if not found:
        why = problems[0] if problems else "no check is violated"
        raise UsageError(
            f"there is nothing to keep from {plan or 'the run without faults'}: {why}", where=where
        )
