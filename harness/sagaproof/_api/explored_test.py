"""The declaration of a test. `@explore`, a `Scenario` and an `AgentMachine` each convert to one."""

import inspect
import pkgutil
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from types import FunctionType
from typing import Any, Final

from sagaproof._api.options import (
    Options,
    ProjectOptions,
    merge_settings,
    override,
    parse_conditions,
    validate,
)
from sagaproof._api.registry import SystemSpec
from sagaproof._checks.builtin.no_silent_residue import NoSilentResidue
from sagaproof._checks.builtin.retry_budgets import RetryBudgets
from sagaproof._checks.campaign_check import CampaignCheck, Check
from sagaproof._checks.protocol import RunCheck
from sagaproof._drivers.celery_task import CeleryTask, task_of
from sagaproof._drivers.engines.temporal.workflow_class import WorkflowClass, workflow_of
from sagaproof._drivers.frameworks.factory import Factory
from sagaproof._drivers.saga_call import saga_of
from sagaproof._drivers.tool_dispatcher import FedSaga
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called
from sagaproof._model.script import OPAQUE, Script
from sagaproof._search.no_leftovers import NoLeftovers
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof._search.stages import LONG_PLANS, LONG_PLANS_OF_SLOW_RUNS, stages_of
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._wire.declarations import Route
from sagaproof._wire.vendor import DialectSpec
from sagaproof.errors import UsageError

MARK = "sagaproof_exploration"
"""The attribute by which the plugin recognizes an explored test without importing sagaproof."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Exploration:
    """A test body and the arguments of `explore`, which documents them.

    Attributes:
        body: The saga, or with `agent` the set-up of each run.
        label: The name in error messages, if that of the body would not help.
        base: The settings of a scenario, on top of which the options apply.
        options: The options of the campaign that the test itself sets.
    """

    body: Callable[..., Any]
    label: str = ""
    base: Settings | None = None
    options: Options = field(default_factory=Options)
    saga: FunctionType | Route | CeleryTask | WorkflowClass | None = None
    claim: Callable[[Any], object] | None = None
    invariants: tuple[Callable[..., object], ...] = ()
    independent: tuple[str | tuple[str, str], ...] = ()
    attempts: Mapping[str, int] = field(default_factory=dict)
    checks: tuple[Check, ...] = ()
    sometimes: tuple[Sometimes, ...] = ()
    skip_checks: Mapping[str, str] = field(default_factory=dict)
    systems: Sequence[SystemSpec] | None = None
    hosts: Mapping[str, str | Sequence[str]] = field(default_factory=dict)
    dialects: Mapping[str, DialectSpec] = field(default_factory=dict)
    allow_hosts: tuple[str, ...] = ()
    allow_fixtures: bool | frozenset[str] = False
    when: Mapping[str, Callable[[Called], bool]] = field(default_factory=dict)
    agent: Callable[..., FedSaga] | None = None
    recover: Callable[..., Any] | None = None
    scripts: tuple[Script, ...] = ()
    redeliver: bool | Callable[..., Any] = False
    saga_call: int | None = None
    no_leftovers: Mapping[str, Sequence[str]] = field(default_factory=dict)
    state: Callable[..., object] | None = None

    def __post_init__(self) -> None:
        self._check_saga_call()
        self._check_redelivery()
        self._check_state()
        if bool(self.scripts) != (self.agent is not None):
            raise UsageError(
                "scripts= and agent= must be used together",
                where=self.name,
                advice="agent= creates the dispatcher that receives the calls of scripts=. Without both, the "
                "test body is the saga.",
            )
        if self.agent is not None and self.saga is not None:
            raise UsageError(
                "saga= and agent= cannot be combined",
                where=self.name,
                advice="With saga= the test calls the saga; with agent= the scripts do.",
            )
        if self.agent is not None and inspect.iscoroutinefunction(self.body):
            raise UsageError(
                "with agent=, the test body only sets up each run and cannot be async",
                where=self.name,
                advice="Write it with `def`; the agent itself may be async.",
            )
        if isinstance(self.saga, WorkflowClass) and (self.recover is not None or self.redeliver):
            raise UsageError(
                "recover= and redeliver= do not apply to a Temporal workflow",
                where=self.name,
                advice='Remove them. Temporal resumes it; level="standard" crashes its workers.',
            )
        self._check_entries()
        self.settings()  # validates the options
        RetryBudgets(self.attempts)
        NoLeftovers(self.no_leftovers)

    def _check_state(self) -> None:
        if self.state is None:
            return
        if not callable(self.state):
            problem = f"state= is a {type(self.state).__name__}, which is not callable"
            advice = "Give a function of the test's fixtures: state=lambda shop: shop.stock."
        elif inspect.iscoroutinefunction(self.state):
            problem = "state= is an async function"
            advice = "Write it with `def`, and read the attributes of the fixtures."
        elif NoSilentResidue.slug in self.skip_checks:
            problem = f"state= has no effect, because the check {NoSilentResidue.slug} is skipped"
            advice = "Remove one of the two."
        else:
            return
        raise UsageError(problem, where=self.name, advice=advice)

    def _check_saga_call(self) -> None:
        if self.saga_call is None:
            return
        if type(self.saga_call) is not int or self.saga_call < 1:
            problem, advice = f"saga_call={self.saga_call!r} is not valid", "Count the calls from 1."
        elif self.saga is None or isinstance(self.saga, WorkflowClass):
            problem, advice = "saga_call= needs a function, a task or a route as saga=", "Remove it."
        else:
            return
        raise UsageError(problem, where=self.name, advice=advice)

    def _check_entries(self) -> None:
        for entry in self.independent:
            if not _is_glob_or_pair(entry):
                raise UsageError(
                    f"independent= contains {entry!r}, which is neither a glob nor a pair of globs",
                    where=self.name,
                    advice='Write independent=["crm.*"] or independent=[("crm.*", "billing.*")].',
                )
        for check in self.checks:
            if not isinstance(check, RunCheck | CampaignCheck):
                raise UsageError(
                    f"checks= contains {check!r}, which is not a check",
                    where=self.name,
                    advice="A check has a slug, applies(facts) and judge(history); see sagaproof.RunCheck. "
                    "One that compares runs has begin() instead; see sagaproof.CampaignCheck.",
                )
        for invariant in self.invariants:
            if not callable(invariant):
                raise UsageError(
                    f"invariants= contains {invariant!r}, which is not callable",
                    where=self.name,
                    advice="Give functions that take the world.",
                )
        for one in self.sometimes:
            if not isinstance(one, Sometimes):
                raise UsageError(
                    f"sometimes= contains {one!r}, which is not a sometimes property",
                    where=self.name,
                    advice="Create it with sagaproof.sometimes.Sometimes.",
                )

    def _check_redelivery(self) -> None:
        if not (isinstance(self.redeliver, bool) or callable(self.redeliver)):
            problem, advice = f"redeliver={self.redeliver!r} is not valid", "Pass True or a function."
        elif self.redeliver and self.agent is not None:
            problem, advice = (
                "redeliver= and agent= cannot be combined",
                "Repeat the call in a script instead.",
            )
        elif self.redeliver is True and self.saga is None:
            problem = "redeliver=True needs saga=, or else the set-up of the test would be repeated too"
            advice = (
                "Name the handler with saga=, or pass redeliver= a function that makes the request again."
            )
        else:
            return
        raise UsageError(problem, where=self.name, advice=advice)

    @property
    def name(self) -> str:
        """The label, or else the qualified name of the body."""
        return self.label or f"{self.body.__module__}::{self.body.__qualname__}"

    def settings(
        self, *, below: Sequence[Options | ProjectOptions] = (), above: Sequence[Options] = ()
    ) -> Settings:
        """Return the settings of the test, with its options applied after `below` and before `above`.

        With `saga=`, the default level is basic.
        """
        layers = [*below, self.options, *above]
        if self.saga is not None and self.base is None:
            layers.insert(0, Options(level="basic"))
        own = merge_settings(layers[: len(layers) - len(above)], base=self.base)
        return self.with_conditions(override(merge_settings(layers, base=self.base), own))

    def staged_above(self, settings: Settings, *layers: Options | ProjectOptions) -> int | None:
        """Return the number of plans above which lower levels go first, or None if they never do.

        `layers` are the options besides its own that went into `settings`.
        """
        has_level = any(getattr(layer, "level", None) for layer in (self.options, *layers))
        if has_level or len(stages_of(settings)) == 1:
            return None
        is_slow = isinstance(self.agent, Factory) or (settings.crash == "real" and self.recover is not None)
        return LONG_PLANS_OF_SLOW_RUNS if is_slow else LONG_PLANS

    def with_conditions(self, settings: Settings) -> Settings:
        """Return the settings with the conditions of `when=`."""
        return replace(settings, when=parse_conditions(self.when)) if self.when else settings

    @property
    def site(self) -> tuple[str, int]:
        """The file and the 1-based line of the body."""
        code = self.body.__code__
        return code.co_filename, code.co_firstlineno


ARGUMENTS: Final = tuple(
    declared.name
    for declared in fields(Exploration)
    if declared.name not in {"body", "label", "base", "options"}
)
"""The arguments of `explore` that are not options of the campaign."""

_LISTS: Final = frozenset({"invariants", "independent", "checks", "sometimes", "allow_hosts", "scripts"})
_MAPPINGS: Final = frozenset({"attempts", "skip_checks", "hosts", "when", "no_leftovers"})
_NEVER_STRINGS: Final = _LISTS | {"systems", "allow_fixtures", "best_effort", "require_sometimes"}


def parse_arguments(arguments: Mapping[str, Any], options: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Convert what a user wrote to fields of `Exploration`. None leaves an argument or an option unset."""
    for name, value in {**arguments, **options}.items():
        if name in _NEVER_STRINGS and isinstance(value, str):  # it would be read as a list of characters
            raise UsageError(
                f"{name}= must be a list, not the string {value!r}",
                advice=f"Write {name}=[{value!r}].",
            )
    parsed = {name: _parse(name, value, where) for name, value in arguments.items() if value is not None}
    parsed["options"] = validate({name: value for name, value in options.items() if value is not None}, where)
    return parsed


def _parse(name: str, value: Any, where: str) -> Any:
    if name == "saga":
        return task_of(value) or workflow_of(value) or saga_of(value)
    if name == "allow_fixtures" and not isinstance(value, bool):
        return frozenset(value)
    if name in _LISTS:
        if not isinstance(value, Iterable):
            raise UsageError(f"{name}={value!r} is not a list", where=where, advice="Put it in a list.")
        return tuple(value)
    if name in _MAPPINGS:
        try:
            return dict(value)
        except TypeError, ValueError:
            raise UsageError(
                f"{name}={value!r} is not a mapping", where=where, advice="Give a dict."
            ) from None
    return value


def no_set_up(world: WorldHandle) -> None:
    """The body of an exploration whose agent sets up the world itself."""


def exploration_of_scenario(scenario: Scenario) -> Exploration:
    """Convert a scenario. Each of its fields that is named like an argument of `explore` is that argument."""
    where = f"scenario {scenario.name!r}"
    if (scenario.body is None) == (scenario.agent is None):
        raise UsageError(f"{where} needs a body or an agent", advice="Give one of the two.")
    if scenario.missing:
        raise UsageError(
            f"{where} needs {scenario.needs}, which is not installed",
            advice=f"Install it: pip install {scenario.needs}",
        )
    arguments = {name: getattr(scenario, name, None) for name in ARGUMENTS}
    if isinstance(scenario.saga, str):
        arguments["saga"] = pkgutil.resolve_name(scenario.saga)
    if scenario.agent is None and tuple(scenario.scripts) == (OPAQUE,):
        del arguments["scripts"]  # the default, which stands for the body
    return Exploration(
        body=scenario.body or no_set_up,
        label=where,
        base=scenario.settings,
        **parse_arguments(arguments, {}, where),
    )


def _is_glob_or_pair(entry: object) -> bool:
    is_pair = isinstance(entry, Collection) and len(entry) == 2 and all(isinstance(one, str) for one in entry)
    return is_pair or isinstance(entry, str)


def exploration_of(function: object) -> Exploration | None:
    """Return the exploration of a function or bound method, or None if it has none."""
    found = getattr(function, MARK, None)
    return found if isinstance(found, Exploration) else None
