"""Run and judge generated scripts, collect them into a campaign, and turn a problem into an exception."""

import re
from collections.abc import Callable, Container, Hashable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from copy import copy
from dataclasses import dataclass
from functools import cache, cached_property
from itertools import groupby
from typing import ClassVar, Final, NamedTuple

from sagaproof._checks.mistakes import impact_order, is_specific
from sagaproof._checks.protocol import Verdict
from sagaproof._model.event import AtPoint
from sagaproof._model.fault import Fault, Observed, applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point, PointClass
from sagaproof._model.script import Script
from sagaproof._problems.cause import Cause
from sagaproof._run.runner import Runner
from sagaproof._search.campaign import Campaign, Reach, SometimesCount
from sagaproof._search.candidates import point_class
from sagaproof._search.judge import Verdicts
from sagaproof._search.retries import can_prolong
from sagaproof._search.sampling import JudgedRun, Sampler
from sagaproof._search.settings import DURATIONS, Settings
from sagaproof._search.subject import Subject, code_of
from sagaproof.errors import InternalError, NotInjected

_PLAIN_FAILURES: Final = ("422", "503", "timeout", "lost", "commit-fails", "cancel")


class Place(NamedTuple):
    """A point that a run reached, and the faults that apply there."""

    point: Point
    fitting: Sequence[Injection]

    @property
    def plain_failures(self) -> list[Injection]:
        """The ways to fail that error handlers tell apart: rejected, down, timed out, lost and cancelled."""
        return [
            injection
            for name in _PLAIN_FAILURES
            for injection in self.fitting
            if name in {injection.fault, FAULTS[injection.fault].representative}
        ]


@dataclass(slots=True)
class ScriptRun:
    """A judged run of a script under a plan.

    Attributes:
        script: The tool calls of the agent.
        plan: The injected faults.
        history: The run.
        verdicts: The results of the checks.
        causes: The cause of each violation, in the same order.
        problems: The slug and the cause of each kind of problem that is not accepted, the most
            harmful first.
    """

    script: Script
    plan: Plan
    history: History
    verdicts: Verdicts
    causes: tuple[Cause, ...]
    problems: dict[Kind, tuple[str, Cause]]

    @classmethod
    def unjudged(cls, history: History) -> ScriptRun:
        """Return a run without verdicts."""
        return cls(history.script, history.plan, history, Verdicts({}, frozenset()), (), {})

    def rank(self, kind: Kind) -> tuple[bool, bool, int, int, int]:
        """Return a sort key for examples of a kind: without a worse problem, then the smallest."""
        attempts = sum(len(call.arrivals) for call in self.history.calls)
        return (
            kind_of(self) != kind,
            self.blames_model(kind),
            len(self.plan),
            len(self.history.calls),
            attempts,
        )

    def blames_model(self, kind: Kind) -> bool:
        """Return whether it shows the lack of a rollback without a tool that fails, which would say more."""
        return not is_specific(kind.problem) and not self.history.failed_steps

    @property
    def violated(self) -> dict[str, Verdict]:
        """The violations by slug, in the order of the checks."""
        return self.verdicts.violations


class ScriptRuns:
    """The runs of one machine at one level. `conclude` sets `campaign` and `sometimes`."""

    def __init__(self, subject: Subject, settings: Settings, runner: Runner) -> None:
        self.subject = subject
        self.settings = settings
        self.runner = runner
        self.campaign: Campaign | None = None
        self.sometimes: dict[str, SometimesCount] = {}
        self.before_probe: Callable[[], None] = lambda: None
        """Is called before each run of discovery, and may raise to end it."""
        self._watched: set[str] = set()
        self._sampler = Sampler(subject, settings, runner)
        self._judge = self._sampler.evaluator.judge
        self.candidates = self._sampler.evaluator.candidates

    @property
    def runs(self) -> int:
        """The number of runs so far, including those made only for comparison."""
        return self.runner.runs

    def fault_free(self, script: Script) -> History:
        """Run a script without faults. The first run of each tool is watched for calls that bypass us."""
        with nullcontext() if self.has_watched(script) else self.runner.watching_bypasses():
            history = self.run(script, EMPTY, None)
        self._watched.update(call.tool for call in script.every_call())
        history.twin = history
        return history

    def has_watched(self, script: Script) -> bool:
        """Return whether `fault_free` has watched each tool of a script."""
        return self._watched.issuperset(call.tool for call in script.every_call())

    def run(self, script: Script, plan: Plan, fault_free: History | None) -> History:
        """Run a script under a plan. Raises `NotInjected` if the point of a fault is never reached.

        A read may be missing because an earlier run has filled a cache. That is a gap, and aborts the run.
        """
        try:
            return self.runner.run(script, plan, fault_free)
        except NotInjected:
            state = self.runner.world.state
            reached = {event.point for event in state.log if isinstance(event, AtPoint)}
            missed = [state.operations.get(one.point.operation) for one in plan if one.point not in reached]
            reads = [one.full for one in missed if one is not None and one.cls is EffectClass.READ]
            if fault_free is None or not reads or len(reads) < len(missed):
                raise
        self.runner.note(
            f"some faults at {reads[0]} were not injected, because a later run skipped that read. If a cache "
            "outlives a run, clear it in set_up",
            "skipped reads",
        )
        aborted = copy(fault_free)
        aborted.is_aborted = True
        return aborted

    def judged(self, history: History) -> ScriptRun:
        """Apply the checks to a run and diagnose its violations. Raises `InternalError` if a check raises."""
        if not can_be_judged(history):
            return ScriptRun.unjudged(history)
        verdicts = self._judge.judge(history)
        if self._judge.errors:
            raise InternalError(self._judge.errors[0].text)
        causes = self._judge.diagnose(history, verdicts.violations)
        problems: dict[Kind, tuple[str, Cause]] = {}
        firsts = zip(verdicts.violations, causes, strict=True)
        for slug, cause in sorted(
            ((slug, cause.alone) for slug, first in firsts for cause in self.settings.to_report(first)),
            key=lambda pair: impact_order(pair[1].mistake, pair[1].severity(history.operations)),
        ):
            is_known = any(known.covers(cause.symptoms) for known in self.settings.accepted)
            if not is_known and not self.settings.accepts(cause):
                problems.setdefault(Kind(str(cause.mistake)), (slug, cause))
        return ScriptRun(history.script, history.plan, history, verdicts, causes, problems)

    def kept(self, trial: ScriptRun) -> None:
        """Count a generated example in the campaign."""
        self._sampler.add(*_sampled(trial))

    def of(self, script: Script, plan: Plan) -> ScriptRun:
        """Run and judge a script under a plan."""
        fault_free = self.fault_free(script)
        return self.judged(self.runner.run(script, plan, fault_free) if plan else fault_free)

    def conclude(self, found: Mapping[Kind, ScriptRun], omitted: Container[str], reach: Reach) -> None:
        """Finish the campaign, with a shrunk trial as the example of each problem but the `omitted` ones."""
        shrunk = [(*_sampled(trial), kind.problem) for kind, trial in found.items()]
        self.campaign = self._sampler.conclude(shrunk, omitted, reach, code_of(self.runner))
        self.sometimes = self.campaign.sometimes

    def campaign_of(self, trial: ScriptRun) -> Campaign:
        """Return a campaign that consists of one trial."""
        return Sampler(self.subject, self.settings, self.runner).conclude([(*_sampled(trial), None)])

    def places(self, history: History) -> list[Place]:
        """Return the points after the last fault of a run, in trace order."""
        return _by_point(self.candidates.of(history))

    def open_places(self, history: History) -> list[Place]:
        """Return the `places` at which the plan of a run may get a further fault."""
        if len(history.plan) < self.settings.faults:
            return self.places(history)
        return _by_point(self.candidates.beyond_limit(history))

    def allows(self, injection: Injection, place: Place) -> bool:
        """Return whether this level has a fault at a place, perhaps only by prolonging it."""
        if injection in place.fitting:
            return True
        return can_prolong(injection.fault, self.settings) and injection._replace(times=1) in place.fitting

    def lasting(self, injection: Injection, place: Place) -> Injection:
        """Return a fault for all attempts, if this level has that. Hardly any code retries a rejection."""
        lasting, is_rejection = injection._replace(times=ALL), FAULTS[injection.fault].family == "rejection"
        return lasting if not is_rejection and self.allows(lasting, place) else injection

    @cached_property
    def kinds(self) -> tuple[tuple[str, int], ...]:
        """Every fault with each of its durations, simplest first."""
        durations = tuple(DURATIONS[name] for name in self.settings.durations)
        return tuple(
            (fault.name, times)
            for fault in self.settings.kinds()
            if self._is_injectable(fault)
            for times in (durations if fault.spans else (1,))
        )

    @property
    def is_orderly(self) -> bool:
        """Whether the parallel calls of a turn have a fixed order, which threads do not guarantee."""
        driver = self.subject.driver
        return driver.asynchronous or not getattr(driver, "has_threads", False)

    def kills(self, fault: str) -> bool:
        """Return whether a fault kills the process."""
        return FAULTS[fault].learnt is Observed.DEATH

    def _is_injectable(self, fault: Fault) -> bool:
        driver = self.subject.driver
        if Phase.MODEL in fault.phases:
            return any(applicable(fault, relay, Phase.MODEL) for relay in getattr(driver, "relays", ()))
        if fault.learnt is Observed.DEATH:
            return driver.restarts
        return driver.asynchronous or fault.family != "cancel"

    @cached_property
    def core_kinds(self) -> tuple[tuple[str, int], ...]:
        """The simplest fault for each combination of effect, crash and duration."""
        alike: dict[Hashable, tuple[str, int]] = {}
        for name, times in self.plain_kinds:
            alike.setdefault(_core_class(name, times), (name, times))
        return tuple(alike.values())

    @cached_property
    def plain_kinds(self) -> tuple[tuple[str, int], ...]:
        """The simplest fault for each combination of effect, response and duration."""
        alike: dict[Hashable, tuple[str, int]] = {}
        for name, times in self.kinds:
            fault = FAULTS[name]
            alike.setdefault((fault.applied, fault.learnt, fault.lands, fault.scope, times), (name, times))
        return tuple(alike.values())


def can_be_judged(history: History) -> bool:
    """Return whether a run and the one to compare it with made only requests that are modelled."""
    return not history.is_aborted and not (history.twin is not None and history.twin.is_aborted)


def _core_class(name: str, times: int) -> Hashable:
    return (FAULTS[name].applied, FAULTS[name].learnt is Observed.DEATH, times)


def _sampled(trial: ScriptRun) -> tuple[JudgedRun, Iterable[PointClass]]:
    return JudgedRun(trial.history, trial.verdicts, trial.causes), classes_by_point(trial.history).values()


def classes_by_point(history: History) -> dict[Point, PointClass]:
    """Return the class of each point that a run reached, in trace order."""
    classes: dict[Point, PointClass] = {}
    pivoted = False
    for event in history.events:
        if isinstance(event, AtPoint):
            operation = history.operations[event.point.operation]
            classes.setdefault(event.point, point_class(event, operation, after_pivot=pivoted))
            pivoted = pivoted or operation.cls is EffectClass.IRREVERSIBLE
    return classes


class Kind(NamedTuple):
    """A kind of failure: the id of a problem, which is a `Mistake` or the slug of a custom check."""

    problem: str

    def error(self, text: str) -> Found:
        """Return an exception of this kind's class."""
        return _class(self)(text)


class Found(AssertionError):
    """A problem that a machine found. The message is its report."""

    kind: ClassVar[Kind]


def kind_of(trial: ScriptRun) -> Kind | None:
    """Return the most harmful problem of a trial, if it has one that is not accepted."""
    return next(iter(trial.problems), None)


@cache
def _class(kind: Kind) -> type[Found]:
    name = "".join(word.capitalize() for word in re.split(r"[^a-zA-Z0-9]+", kind.problem))
    return type(name, (Found,), {"__module__": "sagaproof", "kind": kind})


def _by_point(injections: Iterable[Injection]) -> list[Place]:
    by_point = groupby(injections, key=lambda injection: injection.point)
    return [Place(point, tuple(fitting)) for point, fitting in by_point]
