"""Read the options of a pytest session, and select the tests in which a plan is replayed."""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from _sagaproof_options import PYTEST, options_for, parse_arguments
from sagaproof._api.campaigns import Selection, deferred_operations, has_crash
from sagaproof._api.explored_test import Exploration, exploration_of
from sagaproof._api.machine_settings import Invocation
from sagaproof._api.options import ProjectOptions, campaign_options, merge_settings, read_project_options
from sagaproof._api.report_outputs import Publisher
from sagaproof._api.subjects import systems_of_test
from sagaproof._model.operation import event_source
from sagaproof._model.plan import Plan
from sagaproof._model.redacted_names import respelled
from sagaproof._problems.identity import Accepted
from sagaproof._search.settings import Settings
from sagaproof._world.system import System
from sagaproof.errors import UsageError, suggest


class PytestOptions:
    """The command line and `[tool.sagaproof]` of a session. Raises `UsageError` if either is invalid."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self.project = read_project_options(config.rootpath)
        self._given = given = parse_arguments(
            {option.name: config.getoption(option.pytest_flag) for option in options_for(PYTEST)}
        )
        self._command_line = campaign_options(given, "on the command line, after --saga-")
        merge_settings([self._command_line])  # runs the checks of Settings
        self.selection = Selection(given.get("plan"), given.get("script"), given.get("beside"))
        if self.selection.plan is not None:
            Plan.parse(self.selection.plan)
        elif self.selection.beside is not None:
            raise UsageError("--saga-beside requires a plan to replay", advice="Add --saga-plan.")
        self.stable = "stable" in given
        self.report = self._path("report")
        # A replayed plan covers almost nothing, so gates do not apply to it.
        gates = () if self.selection.plan is not None else ("fail_under", "require")
        values: dict[str, Any] = {name: given.get(name, getattr(self.project, name)) for name in gates}
        values |= {name: self._path(name) for name in ("baseline", "write_baseline", "junit", "markdown")}
        self.publisher = Publisher.read(
            values, gates_are_explicit="fail_under" in given or "require" in given
        )

    def settings_for(self, exploration: Exploration) -> Settings:
        """Return the settings of a test: the command line overrides the decorator, and that the project."""
        return self.publisher.adjust(exploration.settings(below=[self.project], above=[self._command_line]))

    def staged_above(self, exploration: Exploration) -> int | None:
        """Return the number of plans above which a test searches the lower levels first, if it ever does."""
        return exploration.staged_above(self.settings_for(exploration), self.project, self._command_line)

    def invocation_for(self, name: str) -> Invocation:
        """Return the command line and the accepted problems for a machine whose report has this name."""
        publisher = self.publisher
        known = () if publisher.baseline is None else publisher.known
        entries = [entry for entry in known if entry.covers(name) and entry.expires >= publisher.day]
        accepted = [
            Accepted(entry.problem, entry.operations) for entry in entries if entry.problem is not None
        ]
        has_baseline = bool(entries) or publisher.write_baseline is not None
        return Invocation(self._command_line, tuple(accepted), has_baseline)

    def _path(self, name: str) -> Path | None:
        """Resolve a path from the command line against the working directory, else against the project."""
        if name in self._given:
            return Path(self._config.invocation_params.dir, self._given[name])
        configured = getattr(self.project, name, None)
        return None if configured is None else Path(self._config.rootpath, configured)


def reject_unknown_flags(parser: pytest.Parser, args: Sequence[str], flags: Iterable[str]) -> None:
    """Raise a usage error that suggests one of `flags` for a `--saga` flag that no plugin has declared."""
    _, unknown = parser.parse_known_and_unknown_args(list(args))
    for argument in unknown:
        if argument.startswith("--saga"):
            name = argument.partition("=")[0]
            raise pytest.UsageError(f"there is no option {name}. {suggest(name, flags)}")


def select_for_plan(
    plan_text: str, items: Sequence[pytest.Item], options: ProjectOptions
) -> list[pytest.Item]:
    """Return the explored tests whose world has all the operations of a plan.

    Any test may have the operations that a body creates. For a plan with a crash, tests with `recover=` are
    preferred. Raises `PlanError` for an unknown operation, and `UsageError` if no test fits.
    """
    plan = Plan.parse(plan_text)
    explored = [item for item in items if exploration_of(getattr(item, "obj", None)) is not None]
    if not explored:
        raise UsageError(
            f"there is no explored test to replay {plan_text!r} in",
            advice="Select the test that the plan was printed for; it is decorated with @explore. "
            "A machine's plan also needs the tool calls: pass both to its replay(script, plan).",
        )
    systems = [systems_of_test(exploration_of(getattr(item, "obj", None)), options) for item in explored]
    late = deferred_operations(plan, {name: one for some in systems for name, one in some.items()})
    known = [_operations(some) for some in systems]
    names = " ".join(name for operations in known for name in operations)
    wanted = {respelled(injection.point.operation, names) for injection in plan} - late
    kept = [item for item, operations in zip(explored, known, strict=True) if wanted <= operations]
    if not kept:
        Plan.parse(plan_text, late.union(*known))
        raise UsageError(
            f"no explored test has all the operations of {plan_text!r}",
            advice="Select the test that the plan was printed for.",
        )
    return [item for item in kept if _restarts(item)] or kept if has_crash(plan) else kept


def _operations(systems: Mapping[str, System]) -> set[str]:
    called = {operation.full for system in systems.values() for operation in system.operations().values()}
    return called | {event_source(system.name).full for system in systems.values() if system.sends}


def _restarts(item: pytest.Item) -> bool:
    exploration = exploration_of(getattr(item, "obj", None))
    return exploration is not None and exploration.recover is not None
