"""One campaign, from a subject to what it came to: explored whole, in one script, or replayed in one plan."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from sagaproof._api.deferred_operations import late_names, require_recovery
from sagaproof._api.explored_test import Exploration
from sagaproof._api.failure import CampaignFailed
from sagaproof._api.failure_text import verdict
from sagaproof._api.options import FileOptions
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._api.user_checks import breakages
from sagaproof._drivers.existing_test import DirectCall
from sagaproof._intercept.handle import WorldHandle
from sagaproof._model.plan import Plan
from sagaproof._model.script import Script
from sagaproof._printable import printable
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.campaign import Campaign, Gap
from sagaproof._search.collector import Collector
from sagaproof._search.expected import Outcome
from sagaproof._search.explorer import Progress, explore, replay
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import SagaproofError, UsageError, suggest

__all__ = ["Wanted", "broken", "campaign_of_call", "explore_directly", "run"]


@dataclass(frozen=True, slots=True)
class Wanted:
    """What is wanted of a subject: one plan (a replay), one script, or with neither all there is.

    `beside` is a second run of a replay, as `PLAN` or `SCRIPT::PLAN`, for the checks that compare runs.
    """

    plan: str | None = None
    script: str | None = None
    beside: str | None = None


def run(
    subject: Subject,
    settings: Settings,
    wanted: Wanted = Wanted(),
    *,
    world: WorldHandle | None = None,
    on_progress: Callable[[Progress], None] | None = None,
) -> Campaign:
    """Explore or replay. What goes wrong in it is an error of the campaign that is returned.

    Outcomes of pytest (a skip in the body) get through, as does Ctrl-C outside of the exploration itself.
    """
    try:
        world = WorldHandle(subject.systems) if world is None else world
        scripts = subject.scripts if wanted.script is None else (_script(subject, wanted.script),)
        if wanted.plan is not None:
            plan = _plan(wanted.plan, world)
            require_recovery(plan, restarts=subject.driver.restarts)
            beside = None if wanted.beside is None else _beside(wanted.beside, subject, scripts[0], world)
            return replay(subject, settings, plan, scripts[0], world, beside=beside)
        campaign = explore(replace(subject, scripts=scripts), settings, world, on_progress)
    except SagaproofError as error:
        return broken(subject.name, settings, error)
    for text in breakages(subject.checks):
        Collector(campaign).error(text)
    _refuse_idleness(campaign)
    return campaign


def _beside(text: str, subject: Subject, script: Script, world: WorldHandle) -> tuple[Script, Plan]:
    name, has_script, faults = text.rpartition("::")
    plan = _plan(faults, world)
    require_recovery(plan, restarts=subject.driver.restarts)
    return (_script(subject, name) if has_script else script), plan


def broken(name: str, settings: Settings, error: SagaproofError) -> Campaign:
    """The campaign that an error kept from beginning."""
    return Campaign(name, settings, (), errors=[f"{error.slug}: {error}"])


def _refuse_idleness(campaign: Campaign) -> None:
    """Faults were asked for and none was ever injected: that proves nothing."""
    wanted, made = campaign.settings.faults, sum(level.run for level in campaign.levels if level.k > 0)
    if wanted and not made and not campaign.errors and not campaign.incomplete:
        text = "no fault was injected: every fault at every call is excluded or does not apply"
        Collector(campaign).gap(Gap("idle", "", text, spoils=True))


def _script(subject: Subject, name: str) -> Script:
    known = {script.name: script for script in subject.all_scripts()}
    if name not in known:
        known = {printable(one): script for one, script in known.items()}  # as a replay line shows them
    if name not in known:
        raise UsageError(f"{subject.name} has no script {name!r}", advice=suggest(name, known))
    return known[name]


def _plan(text: str, world: WorldHandle) -> Plan:
    """The plan; what is wrapped while the body runs is not known before it has."""
    return Plan.parse(text, late_names(Plan.parse(text), world.state.systems) | world.state.operations.keys())


def explore_directly(exploration: Exploration, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """Explore an explored test that is called like a function. Raises `CampaignFailed` unless it is clean."""
    campaign = campaign_of_call(exploration, args, kwargs)
    if campaign.status.exit_code:
        raise CampaignFailed(verdict(build_scenario(Outcome(campaign))), campaign)


def campaign_of_call(
    exploration: Exploration, args: tuple[Any, ...], kwargs: dict[str, Any], plan: str | None = None
) -> Campaign:
    """Explore a test with these arguments, which all runs share, or replay one plan."""
    signature = inspect.signature(exploration.body)
    arguments = dict(signature.bind_partial(*args, **kwargs).arguments)
    world = arguments.pop("world", None)
    options = FileOptions()
    settings = exploration.settings()
    try:
        if not isinstance(world, WorldHandle):
            world = WorldHandle(systems_of_test(exploration, options))
        given = {**arguments, "world": world} if "world" in signature.parameters else arguments
        runs = None if exploration.saga is None else DirectCall(given)
        subject = subject_of_test(exploration, exploration.name, arguments, world, options, runs=runs)
    except SagaproofError as error:
        return broken(exploration.name, settings, error)
    campaign = run(subject, settings, Wanted(plan), world=world)
    Collector(campaign).note(*exploration.notes)
    world.close()
    return campaign
