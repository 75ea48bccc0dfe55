"""The saga under test, and the construction of its runner."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple

from sagaproof._checks.campaign_check import Check
from sagaproof._coverage.results import CodeFound
from sagaproof._drivers.existing_test import HostedTest
from sagaproof._drivers.protocol import Driver, engine_of
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.fault import ACTIVITY
from sagaproof._model.script import OPAQUE, Script
from sagaproof._run.named_arguments import Fixtures, no_fixtures
from sagaproof._run.runner import Runner
from sagaproof._search.settings import Settings
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._world.system import System
lazy from sagaproof._coverage.runner import MeasuredRunner


class Pattern(NamedTuple):
    """A glob of operations, the setting that has it, and the test that declares it.

    Matching nothing is an error if it `must_match`, and otherwise a warning.
    """

    setting: str
    glob: str
    where: str
    must_match: bool


@dataclass(frozen=True, slots=True)
class Subject:
    """A saga with its driver, systems and checks.

    `hosts` gives a system additional host names. Each of `patterns` should match an operation. `warnings`
    are about settings without an effect.
    """

    name: str
    driver: Driver
    systems: Mapping[str, System]
    checks: Sequence[Check]
    scripts: tuple[Script, ...] = (OPAQUE,)
    claim: Callable[[Any], object] | None = None
    invariants: tuple[Callable[..., object], ...] = ()
    hosts: Mapping[str, tuple[str, ...]] | None = None
    allow_hosts: tuple[str, ...] = ()
    sometimes: Sequence[Sometimes] = ()
    host: HostedTest | None = None
    patterns: tuple[Pattern, ...] = ()
    warnings: tuple[str, ...] = ()
    state: Callable[..., object] | None = None
    fixtures: Fixtures = no_fixtures
    turn_invariants: tuple[Callable[..., object], ...] = ()

    def all_scripts(self) -> Iterator[Script]:
        """Each script, followed by its variants that are abandoned after each call."""
        for script in self.scripts:
            yield from script.endings()

    def implied_families(self) -> Iterator[str]:
        """The fault families that a test asks for by declaring a database, redelivery or a workflow."""
        if any(one.is_commit for system in self.systems.values() for one in system.operations().values()):
            yield "early event"
        if getattr(self.driver, "redeliver", None) is not None:
            yield "crash"
        if engine_of(self.driver):
            yield ACTIVITY


@contextmanager
def runner_of(subject: Subject, settings: Settings, world: WorldHandle | None = None) -> Iterator[Runner]:
    """Set up a runner for a subject. `world` defaults to one built from its systems and is closed on exit."""
    world = WorldHandle(subject.systems) if world is None else world
    kind = MeasuredRunner if settings.coverage else Runner  # only the former imports coverage.py
    try:
        with kind(
            world,
            subject.driver,
            claim=subject.claim,
            invariants=subject.invariants,
            turn_invariants=subject.turn_invariants,
            state=subject.state,
            fixtures=subject.fixtures,
            limits=settings.limits,
            hosts=subject.hosts,
            allow_hosts=subject.allow_hosts,
            real=settings.crash == "real",
            host=subject.host,
        ) as runner:
            runner.env.watch_logs(keep_errors=settings.profile.is_lenient)
            runner.failed_items.may_inject = settings.may_fail_saga
            yield runner
    finally:
        world.close()


def code_of(runner: Runner) -> CodeFound | None:
    """Return the runner's coverage of compensation code, or None if it measures none."""
    found: Callable[[], CodeFound] | None = getattr(runner, "found", None)
    return None if found is None else found()
