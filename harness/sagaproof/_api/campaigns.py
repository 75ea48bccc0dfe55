"""Run a campaign or replay a plan, for the plugin and the command line or directly from Python."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from sagaproof._api.explored_test import Exploration, exploration_of
from sagaproof._api.failure import CampaignFailed, failure_text
from sagaproof._api.ineffective import check_patterns
from sagaproof._api.kept_tests import in_place_of, names_own_calls, require_faults, require_tools
from sagaproof._api.options import (
    Options,
    ProjectOptions,
    merge_settings,
    override,
    read_project_options,
    validate,
)
from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario, subject_of_test, systems_of_test, user_check_errors
from sagaproof._drivers.existing_test import DirectCall
from sagaproof._drivers.protocol import no_recovery
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.fault import applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, harness_error, skipped_checks
from sagaproof._model.operation import RELAYS, STORE_HOOKS, durable_write
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase
from sagaproof._model.redacted_names import respelled
from sagaproof._model.script import OPAQUE, Script
from sagaproof._printable import printable
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.findings import new_findings
from sagaproof._rest.fake import RestFake
from sagaproof._run.former_plans import explaining, former_meaning
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import Progress, explore
from sagaproof._search.explorer import replay as replay_plan
from sagaproof._search.first_problem import EarlyReport
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof._signatures import signature_of
from sagaproof._world.system import System
from sagaproof.errors import NotInjected, PlanError, SagaproofError, UsageError, suggest


@dataclass(frozen=True, slots=True)
class Selection:
    """The part of a subject to run: one plan, one script, or by default everything.

    `beside` adds a second run to a replay, for checks that compare runs. It is `PLAN` or `SCRIPT::PLAN`.
    """

    plan: str | None = None
    script: str | None = None
    beside: str | None = None


def run_campaign(
    subject: Subject,
    settings: Settings,
    selection: Selection = Selection(),
    *,
    world: WorldHandle | None = None,
    on_progress: Callable[[Progress], None] | None = None,
    early: EarlyReport | None = None,
    staged_above: int | None = None,
    forecasts: bool = False,
) -> Campaign:
    """Explore or replay a subject. Harness errors are recorded in the returned campaign.

    pytest outcomes, such as a skip in the body, propagate. So does Ctrl-C outside the exploration itself.
    """
    try:
        world = WorldHandle(subject.systems) if world is None else world
        scripts = subject.scripts if selection.script is None else (_find_script(subject, selection.script),)
        if selection.plan is not None:
            plan = _parse_plan(selection.plan, world)
            _require_recovery(plan, restarts=subject.driver.restarts)
            beside = (
                None
                if selection.beside is None
                else _parse_beside(selection.beside, subject, scripts[0], world)
            )
            return replay_plan(subject, settings, plan, scripts[0], world, beside=beside)
        campaign = explore(
            replace(subject, scripts=scripts),
            settings if selection.script is None else replace(settings, is_partial=True),
            world,
            on_progress,
            early=early,
            staged_above=staged_above,
            forecasts=forecasts,
        )
    except SagaproofError as error:
        return failed_campaign(subject.name, settings, error)
    Collector(campaign).note(*subject.warnings)
    for text in user_check_errors(subject.checks):
        Collector(campaign).error(text)
    is_whole = selection.script is None and campaign.settings.level == settings.level
    if is_whole and not campaign.errors and not campaign.incomplete:
        # Only now are all wrapped functions known: a test may wrap a compensation when it needs it.
        try:
            Collector(campaign).note(*check_patterns(subject.patterns, world.state.operations))
        except UsageError as error:
            Collector(campaign).error(f"{error.slug}: {error}")
    _require_injections(campaign)
    return campaign


def _parse_beside(text: str, subject: Subject, script: Script, world: WorldHandle) -> tuple[Script, Plan]:
    name, has_script, faults = text.rpartition("::")
    plan = _parse_plan(faults, world)
    _require_recovery(plan, restarts=subject.driver.restarts)
    return (_find_script(subject, name) if has_script else script), plan


def failed_campaign(name: str, settings: Settings, error: SagaproofError) -> Campaign:
    """Return a campaign that an error prevented from starting."""
    return Campaign(name, settings, (), notices=[harness_error(error)])


def _require_injections(campaign: Campaign) -> None:
    """Mark a campaign incomplete if faults were requested but none was injected."""
    faults, made = campaign.settings.faults, sum(level.run for level in campaign.levels if level.k > 0)
    if faults and not made and not campaign.errors and not campaign.incomplete:
        text = "no fault was injected: every fault at every call is excluded or does not apply"
        Collector(campaign).add(Notice("idle", "", text, fails=True))


def _find_script(subject: Subject, name: str) -> Script:
    known = {script.name: script for script in subject.all_scripts()}
    if name not in known:
        known = {printable(one): script for one, script in known.items()}  # as printed in a replay command
    if name not in known:
        raise UsageError(f"{subject.name} has no script {name!r}", advice=suggest(name, known))
    return known[name]


def _parse_plan(text: str, world: WorldHandle) -> Plan:
    """Parse a plan, allowing operations that exist only once the body runs."""
    text = respelled(text, " ".join(world.state.operations))
    return Plan.parse(
        text, deferred_operations(Plan.parse(text), world.state.systems) | world.state.operations.keys()
    )


def explore_directly(exploration: Exploration, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """Explore a test that is called as a plain function. Raises `CampaignFailed` unless it is clean."""
    campaign = campaign_of_call(exploration, args, kwargs)
    if campaign.status.exit_code and (part := build_scenario(Outcome(campaign))).exit_code:
        raise CampaignFailed(failure_text(part), campaign)


def campaign_of_call(
    exploration: Exploration, args: tuple[Any, ...], kwargs: dict[str, Any], plan: str | None = None
) -> Campaign:
    """Explore a test, or replay one plan of it, with arguments that all runs share."""
    signature = signature_of(exploration.body)
    arguments = dict(signature.bind_partial(*args, **kwargs).arguments)
    world = arguments.pop("world", None)
    options = ProjectOptions()
    settings = exploration.settings()
    try:
        if not isinstance(world, WorldHandle):
            world = WorldHandle(systems_of_test(exploration, options))
        runs = _direct_call(exploration, arguments, world)
        subject = subject_of_test(exploration, exploration.name, arguments, world, options, runs=runs)
    except SagaproofError as error:
        return failed_campaign(exploration.name, settings, error)
    campaign = run_campaign(
        subject, settings, Selection(plan), world=world, staged_above=exploration.staged_above(settings)
    )
    Collector(campaign).add(*skipped_checks(exploration.skip_checks))
    world.close()
    return campaign


def _direct_call(
    exploration: Exploration, arguments: dict[str, Any], world: WorldHandle
) -> DirectCall | None:
    """Return how to call a test with `saga=` outside pytest, or None for any other test."""
    if exploration.saga is None:
        return None
    takes_world = "world" in signature_of(exploration.body).parameters
    return DirectCall({**arguments, "world": world} if takes_world else arguments)


def replay(
    what: Callable[..., object] | Scenario | str,
    plan: str = "",
    script: Script = OPAQUE,
    *,
    saga_level: str | None = None,
    **arguments: Any,
) -> None:
    """Run one script under one plan, as an ordinary test. `sagaproof keep` writes calls of this function.

    If the code no longer makes the calls that the plan names, each single fault is tried instead.

    Args:
        what: A test decorated with `@explore`, a scenario, or the name of a registered scenario.
        plan: The faults, as printed with a finding. Empty means no fault.
        script: The tool calls of the agent. By default the body of the test runs.
        saga_level: The level at which to judge the run. By default that of the test or scenario.
        **arguments: The values of the test's fixtures, other than `world`.

    Raises:
        AssertionError: If a check is violated. The message is the report. Also if a tool is gone.
    """
    level = validate({"level": saga_level}, "the arguments of replay")

    subject_anew = partial(_kept_subject, what, arguments, level)

    def under(faults: Plan | str) -> Campaign:
        with subject_anew() as (subject, settings, world):
            scripted = replace(subject, scripts=(script,))
            return run_campaign(scripted, settings, Selection(str(faults), script.name), world=world)

    def history_under(faults: Plan) -> History | None:
        tried = under(faults)
        if tried.errors and not plan_did_not_apply(tried):
            _require_clean(tried)  # without this run, a part of the kept test would go unchecked
        return tried.replayed

    with subject_anew() as (subject, settings, world):
        scripted = replace(subject, scripts=(script,))
        campaign = run_campaign(scripted, settings, Selection(plan, script.name), world=world)
        is_unknown = [one.subject for one in campaign.notices if one.kind == "error"] == [PlanError.slug]
        is_outdated = bool(plan) and (
            names_own_calls(Plan.parse(plan), world.state.systems, world.state.operations)
            if is_unknown
            else plan_did_not_apply(campaign)
        )
        if is_outdated:
            campaign = run_campaign(scripted, settings, Selection("", script.name), world=world)
        if campaign.baseline is not None:
            listed = [call.tool for own in subject.scripts for call in own.every_call()]
            require_tools(subject, listed, campaign.baseline, fits=not is_outdated)
    _require_clean(campaign)
    former = former_meaning(Plan.parse(plan), None if is_outdated else campaign.replayed, history_under)
    if former is not None:
        with explaining(plan, former):
            _require_clean(under(former))
    elif is_outdated:
        with subject_anew() as (subject, settings, world), in_place_of(plan):
            _require_clean_singles(
                replace(subject, scripts=(replace(script, is_cut=False),)), settings, world
            )


def _require_clean(campaign: Campaign) -> None:
    if campaign.status.exit_code and (part := build_scenario(Outcome(campaign))).exit_code:
        plan = "" if campaign.replayed is None else str(campaign.replayed.plan)
        raise CampaignFailed(failure_text(part, replayed=plan), campaign)


def _require_clean_singles(subject: Subject, settings: Settings, world: WorldHandle) -> None:
    """Try each single fault. What those cannot reach is no gap, as in the replay of one plan."""
    settings = replace(settings, faults=1, runs_max=Settings().runs_max, seconds_max=None, coverage=False)
    campaign = explore(subject, settings, world)
    if campaign.was_interrupted:
        raise KeyboardInterrupt
    part = build_scenario(Outcome(campaign))
    if campaign.errors or new_findings(part):
        raise CampaignFailed(failure_text(part), campaign)
    require_faults(campaign.levels[1].run)


def plan_did_not_apply(campaign: Campaign) -> bool:
    """Return whether a replay failed only because the calls that its plan names were not made."""
    return {notice.subject for notice in campaign.notices if notice.kind == "error"} == {NotInjected.slug}


@contextmanager
def _kept_subject(
    what: Callable[..., object] | Scenario | str, arguments: dict[str, Any], level: Options
) -> Iterator[tuple[Subject, Settings, WorldHandle]]:
    """Yield what a kept test runs, with its settings and a new world."""
    if isinstance(what, str):
        what = scenario(what)
    if isinstance(what, Scenario):
        subject = subject_of_scenario(what)
        settings = override(merge_settings([level], base=what.settings), what.settings)
        yield subject, settings, WorldHandle(subject.systems)
        return
    exploration = exploration_of(what)
    if exploration is None:
        raise UsageError(f"{what!r} is neither a test with @explore nor a scenario", advice="Give one.")
    options = read_project_options(Path.cwd())
    with closing(WorldHandle(systems_of_test(exploration, options))) as world:
        runs = _direct_call(exploration, arguments, world)
        subject = subject_of_test(exploration, exploration.name, arguments, world, options, runs=runs)
        yield subject, exploration.settings(below=[options], above=[level]), world


_JOURNAL: Final = "journal.append"


def deferred_operations(plan: Plan, systems: Mapping[str, System]) -> set[str]:
    """Return the operations of a plan that exist only once the body runs.

    These are the functions that `world.tool` wraps, the stores of `world.durable`, and the points of choices
    and of an agent's model. Of `systems`, only a REST fake has such operations.
    Raises `UsageError` for a fault that does not
    apply to a write to a store.
    """
    found = set()
    for injection in plan:
        operation = injection.point.operation
        owner = operation.partition(".")[0]
        is_discovered = owner == "tools" or isinstance(systems.get(owner), RestFake)
        if is_discovered or operation in RELAYS or FAULTS[injection.fault].is_choice:
            found.add(operation)
        elif owner not in systems and (_is_crash(injection) or operation == _JOURNAL):
            _require_applicable(injection, plan)
            found.add(operation)
    return found


def has_crash(plan: Plan) -> bool:
    """Return whether the plan kills the process."""
    return any(map(_is_crash, plan))


def _require_recovery(plan: Plan, *, restarts: bool) -> None:
    """Raise `UsageError` if the plan kills the process and there is no recovery function."""
    if has_crash(plan) and not restarts:
        raise no_recovery()


def _is_crash(injection: Injection) -> bool:
    return FAULTS[injection.fault].may_kill


def _require_applicable(injection: Injection, plan: Plan) -> None:
    store, _, function = injection.point.operation.partition(".")
    write = durable_write(store, function, STORE_HOOKS)
    if applicable(FAULTS[injection.fault], write, Phase.JOURNAL):
        return
    fitting = (name for name, fault in FAULTS.items() if applicable(fault, write, Phase.JOURNAL))
    raise UsageError(
        f"{injection} puts {injection.fault!r} on a write to the saga's own store",
        where=f"plan {plan}",
        advice=f"Use a crash or a storage fault there: {', '.join(fitting)}.",
    )
