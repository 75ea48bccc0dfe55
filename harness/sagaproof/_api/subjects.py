"""Build the `Subject` of a campaign from an `Exploration`."""

import functools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from sagaproof._api.explored_test import Exploration, exploration_of_scenario, no_set_up
from sagaproof._api.ineffective import (
    check_patterns,
    early_patterns,
    patterns_of,
    require_known_problems,
    setting_warnings,
)
from sagaproof._api.options import ProjectOptions, merge_hosts
from sagaproof._api.registry import systems
from sagaproof._checks import catalogue
from sagaproof._checks.campaign_check import CampaignCheck, Check
from sagaproof._checks.mistakes import Mistake
from sagaproof._checks.protocol import Facts, RunCheck
from sagaproof._drivers.callable import CallableDriver
from sagaproof._drivers.celery_task import CeleryTask, HostedTask
from sagaproof._drivers.engines.temporal.workflow_class import WorkflowClass
from sagaproof._drivers.existing_test import DirectCall, HostedBody, HostedSaga, HostedTest, TestRuns
from sagaproof._drivers.frameworks.driver import ModelDriver
from sagaproof._drivers.frameworks.factory import Factory, load
from sagaproof._drivers.protocol import Driver
from sagaproof._drivers.tool_dispatcher import FedDriver, class_made_by
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import OPAQUE, Script
from sagaproof._run.named_arguments import Fixtures, fixtures_in, no_fixtures
from sagaproof._search.no_leftovers import NoLeftovers
from sagaproof._search.scenario import Scenario
from sagaproof._search.subject import Subject
from sagaproof._signatures import signature_of
from sagaproof._sometimes import catalogue as states
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._versions import require_supported
from sagaproof._world.system import System
from sagaproof.errors import UsageError, suggest
lazy from sagaproof._drivers.model_api.driver import ApiDriver


def systems_of_test(exploration: Exploration | None, options: ProjectOptions) -> dict[str, System]:
    """Return the systems of a test: its own, or else the project's, or else all registered ones."""
    specs, dialects = (None, {}) if exploration is None else (exploration.systems, exploration.dialects)
    return systems(options.systems if specs is None else specs, dialects, options.dialects)


def subject_of_test(
    exploration: Exploration,
    name: str,
    arguments: Mapping[str, Any],
    world: WorldHandle,
    options: ProjectOptions,
    *,
    body: Callable[..., Any] | None = None,
    runs: TestRuns | None = None,
) -> Subject:
    """Return the subject of an explored test.

    `arguments` are the fixtures other than `world`, and `body` is the bound method if the test has a class.
    With `runs`, the test is set up again for each run and gets its arguments from there.
    """
    body = exploration.body if body is None else body
    host: HostedTest | None = None
    claim = exploration.claim
    saga: Any = exploration.saga
    driver: Driver
    if runs is None:
        driver = _driver(exploration, _body(body, arguments))
    elif saga is None:
        host = hosted = HostedBody(body, runs)
        driver = _driver(exploration, functools.wraps(body)(lambda _: hosted.call_body()))
    elif isinstance(saga, WorkflowClass):
        require_supported("temporalio")
        from sagaproof._drivers.engines.temporal.hosted import HostedWorkflow  # noqa: PLC0415  # imports the SDK

        host = HostedWorkflow(body, runs, saga, claim)
        driver, claim = host.driver, host.claim
    else:
        redeliver = _redelivery(exploration) or exploration.redeliver
        hosting = HostedTask if isinstance(saga, CeleryTask) else HostedSaga
        host = hosting(body, runs, saga, claim, _recovery(exploration), redeliver=redeliver)
        if exploration.saga_call is not None:
            host.choose_call(exploration.saga_call)
        driver, claim = host.driver, host.claim
    fixtures = fixtures_in(arguments) if runs is None else runs.fixture
    return _subject(exploration, name, driver, world, options, claim=claim, host=host, fixtures=fixtures)


def subject_of_scenario(scenario: Scenario) -> Subject:
    """Return the subject of a scenario. The options of the project do not apply to it."""
    exploration, options = exploration_of_scenario(scenario), ProjectOptions()
    world = WorldHandle(systems_of_test(exploration, options))
    return subject_of_exploration(exploration, scenario.name, world, options)


def subject_of_exploration(
    exploration: Exploration, name: str, world: WorldHandle, options: ProjectOptions
) -> Subject:
    """Return the subject of an exploration that has no fixtures: its body takes only the world."""
    if exploration.saga is not None:

        @functools.wraps(exploration.body)
        def body() -> Any:
            assert subject.host is not None
            return exploration.body(subject.host.world)  # the runner may have another world than this one

        subject = subject_of_test(exploration, name, {}, world, options, body=body, runs=DirectCall({}))
        return subject
    driver = _driver(exploration, exploration.body)
    return _subject(exploration, name, driver, world, options, claim=exploration.claim)


def _subject(
    exploration: Exploration,
    name: str,
    driver: Driver,
    world: WorldHandle,
    options: ProjectOptions,
    *,
    claim: Callable[[Any], object] | None,
    host: HostedTest | None = None,
    fixtures: Fixtures = no_fixtures,
) -> Subject:
    known = world.state.systems
    checks = _checks(exploration)
    _check_hosts(exploration, known)
    require_known_problems(exploration)
    patterns = patterns_of(exploration)
    # Only its errors matter here. The warnings are collected after the runs, for all patterns.
    check_patterns(early_patterns(patterns, known, restarts=driver.restarts), world.state.operations)
    return Subject(
        name,
        driver,
        {system: known[system] for system in known if system != "tools"},
        checks,
        scripts=exploration.scripts or (OPAQUE,),
        claim=claim,
        invariants=exploration.invariants,
        hosts=merge_hosts(known, options.hosts, exploration.hosts) or None,
        allow_hosts=(*options.allow_hosts, *exploration.allow_hosts),
        sometimes=_sometimes(exploration.sometimes, exploration.scripts),
        host=host,
        patterns=patterns,
        warnings=tuple(setting_warnings(exploration, checks, options, restarts=driver.restarts)),
        state=exploration.state,
        fixtures=fixtures,
    )


def _framework_driver(
    agent: Factory, recover: Callable[..., Any] | None, set_up: Callable[[WorldHandle], None] | None
) -> Driver:
    make: Callable[..., Driver] = ModelDriver
    if agent.framework == "mcp":
        make = load("mcp").McpDriver
    elif agent.framework == "model_api":
        make = ApiDriver
    return make(agent, recover, set_up)


def _check_recovery(agent: object, recover: object, where: str) -> None:
    """Reject a `recover` that would be called with other arguments than it is written for."""
    if isinstance(recover, Factory) and not (
        isinstance(agent, Factory) and agent.framework == recover.framework
    ):
        raise UsageError(
            f"recover= is made with agents.{recover.framework}(), but agent= is not",
            where=where,
            advice="Use the same framework for both.",
        )
    if isinstance(agent, Factory) and agent.framework != "mcp" and recover is agent.function:
        raise UsageError(
            "recover= is the agent's factory, but would be called without a model",
            where=where,
            advice=f"Wrap it too: recover=agents.{agent.framework}(...).",
        )


def _check_hosts(exploration: Exploration, known: Mapping[str, System]) -> None:
    for name in exploration.hosts:
        if name not in known:
            raise UsageError(
                f"hosts= names {name!r}, which is not a system of this test",
                where=exploration.name,
                advice=suggest(name, known),
            )


def _body(body: Callable[..., Any], arguments: Mapping[str, Any]) -> Callable[[WorldHandle], Any]:
    takes_world = "world" in signature_of(body).parameters

    @functools.wraps(body)
    def run(world: WorldHandle) -> Any:
        return body(**arguments, **({"world": world} if takes_world else {}))

    return run


def _driver(exploration: Exploration, body: Callable[[WorldHandle], Any]) -> Driver:
    agent = exploration.agent
    _check_recovery(agent, exploration.recover, exploration.name)
    if agent is None:
        return CallableDriver(body, _recovery(exploration), _redelivery(exploration))

    def set_up(world: WorldHandle) -> None:
        with world.gate.hooks.set_up():
            returned = body(world)
        if returned is not None:
            raise UsageError(
                "the test body returned a value, but with agent= it only sets up each run",
                where=exploration.name,
                advice="Return nothing; agent= creates the dispatcher.",
            )

    if isinstance(agent, Factory):
        return _framework_driver(agent, _recovery(exploration), None if body is no_set_up else set_up)
    takes_world = bool(signature_of(agent).parameters)
    if takes_world and body is no_set_up:
        return FedDriver(agent, _recovery(exploration))

    def make(world: WorldHandle) -> Any:
        set_up(world)
        return agent(world) if takes_world else agent()

    # The type of the dispatcher determines whether the runs need an event loop.
    made = class_made_by(agent)
    make.__annotations__ = {} if made is None else {"return": made}
    return FedDriver(make, _recovery(exploration))


def _recovery(exploration: Exploration) -> Callable[[WorldHandle], Any] | None:
    return _taking_world(exploration.recover)


def _redelivery(exploration: Exploration) -> Callable[[WorldHandle], Any] | None:
    return _taking_world(exploration.redeliver) if callable(exploration.redeliver) else None


def _taking_world(function: Callable[..., Any] | None) -> Callable[[WorldHandle], Any] | None:
    if function is None or signature_of(function).parameters:
        return function
    return lambda _: function()


def _checks(exploration: Exploration) -> tuple[Check, ...]:
    builtin = catalogue.checks(
        invariants=len(exploration.invariants),
        independent=exploration.independent,
        attempts=exploration.attempts,
    )
    enabled = _without_skipped(exploration.skip_checks, builtin)
    built_in = {check.slug for check in builtin}
    for check in exploration.checks:
        if check.slug in built_in:
            raise UsageError(f"there is a built-in check {check.slug!r}", advice="Give yours another slug.")
    if exploration.no_leftovers:
        enabled += (NoLeftovers(exploration.no_leftovers),)
    return (*enabled, *map(guard_user_check, exploration.checks))


def _without_skipped(skipped: Mapping[str, str], builtin: Sequence[Check]) -> tuple[Check, ...]:
    """Return the built-in checks that are not skipped. Each skip needs a reason."""
    built_in = {check.slug: check for check in builtin}
    for slug, reason in skipped.items():
        if slug in set(Mistake):
            raise UsageError(
                f"skip_checks names {slug!r}, which is a problem and not a check",
                advice=f'To accept that problem, pass accept={{"{slug}": "the reason"}}.',
            )
        if slug not in built_in:
            raise UsageError(
                f"skip_checks names {slug!r}, which is not a check", advice=suggest(slug, built_in)
            )
        if not reason.strip():
            raise UsageError(
                f"check {slug!r} is skipped without a reason", advice="Give the reason as its value."
            )
    return tuple(check for slug, check in built_in.items() if slug not in skipped)


def _sometimes(own: Sequence[Sometimes], scripts: Sequence[Script]) -> tuple[Sometimes, ...]:
    """Return the built-in sometimes properties, followed by the user's."""
    known = {one.slug: one for one in states.sometimes(scripts)}
    for one in own:
        if one.slug in known:
            raise UsageError(
                f"there is already a sometimes property {one.slug!r}", advice="Give yours another slug."
            )
        known[one.slug] = one
    return tuple(known.values())


class _UserCheck:
    """Wraps a user's check so that an exception in `applies` is reported and loses no findings.

    Such a check counts as applicable. The callers of `judge` and `begin` handle their exceptions themselves.
    """

    def __init__(self, check: Check) -> None:
        self.slug = check.slug
        self.faults_needed: int = getattr(check, "faults_needed", 1)
        self.error = ""
        self._check = check

    def applies(self, facts: Facts) -> bool:
        """Return whether the wrapped check applies."""
        try:
            return self._check.applies(facts)
        except Exception as error:  # noqa: BLE001  # user code may raise anything
            self.error = f"check {self.slug} raised in applies(): {type(error).__name__}: {error}"
            return True


class _UserRunCheck(_UserCheck):
    def __init__(self, check: RunCheck) -> None:
        super().__init__(check)
        self.judge = check.judge


class _UserCampaignCheck(_UserCheck):
    def __init__(self, check: CampaignCheck) -> None:
        super().__init__(check)
        self.begin = check.begin


class _UserCombinedCheck(_UserCampaignCheck):
    def __init__(self, check: CampaignCheck, run_check: RunCheck) -> None:
        super().__init__(check)
        self.judge = run_check.judge


def guard_user_check(check: Check) -> Check:
    """Wrap a user's check in a guard that implements the same protocols."""
    if not isinstance(check, CampaignCheck):
        return _UserRunCheck(check)
    return _UserCombinedCheck(check, check) if isinstance(check, RunCheck) else _UserCampaignCheck(check)


def user_check_errors(checks: Iterable[Check]) -> Iterator[str]:
    """Yield the errors that users' checks raised in `applies`."""
    return (check.error for check in checks if isinstance(check, _UserCheck) and check.error)
