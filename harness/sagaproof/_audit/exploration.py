"""Explore one action of an ordinary test: record its failures, and judge them with inferred declarations."""

import linecache
import shlex
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from types import FunctionType
from typing import NamedTuple

import pytest

from sagaproof._api.campaigns import run_campaign
from sagaproof._api.explored_test import Exploration, parse_arguments
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._audit.call_sites import site_of
from sagaproof._audit.results import ActionResult, SiteState, furthest, no_result
from sagaproof._checks.fate.policy import Suspicion
from sagaproof._drivers.celery_task import CeleryTask
from sagaproof._drivers.existing_test import HostedSaga, described
from sagaproof._inference.actions import Action, find_actions, select_action
from sagaproof._inference.comparison import Comparison
from sagaproof._inference.inference import Inference
from sagaproof._inference.reactions import Place
from sagaproof._inference.recorded_rows import SECOND_ATTEMPT
from sagaproof._inference.recorded_runs import Recorded
from sagaproof._inference.recorder import OnlyReads, Recorder, TestsFailure
from sagaproof._inference.recording import Recording
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.notice import incomplete
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import OPAQUE
from sagaproof._plugin.scan import relative_nodeid
from sagaproof._plugin.session import PytestSession
from sagaproof._report.build.finding import name_of_action, replay_line
from sagaproof._report.failure_table import failure_part, merge_rows
from sagaproof._report.formatting import PathShortener, one_line
from sagaproof._report.json_file import as_json
from sagaproof._report.problems import new_problems
from sagaproof._report.redactor import Redactor
from sagaproof._report.schema import FailurePart, ProblemPart, Report, ScenarioPart
from sagaproof._report.text.messages import effect_warnings, gap_names, notice_messages
from sagaproof._report.text.trace import replay_lines
from sagaproof._run.environment import STOPPED_RUNS
from sagaproof._sandbox import real_time
from sagaproof._sandbox.containment import Containment
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.fault_free import describe_exception
from sagaproof._search.settings import Settings
from sagaproof.errors import SagaproofError


class Context(NamedTuple):
    """`loaded` are the modules of the collection, and `helpers` the lines that write for several others."""

    session: PytestSession
    containment: Containment
    loaded: frozenset[str]
    helpers: Collection[Place] = ()


@contextmanager
def _repeating(item: pytest.Function, context: Context, result: ActionResult) -> Iterator[RepeatedTest]:
    """Enclose runs of a test, and count them. Any error but an interrupt becomes the `reason`."""
    test = RepeatedTest(item, context.containment)
    try:
        with test.contained():
            yield test
    except KeyboardInterrupt:
        raise
    except SagaproofError as error:
        result["reason"] = error.what
    except BaseException as error:  # noqa: BLE001  # one test must not stop the audit, whatever it raises
        result["reason"] = described(error)
    finally:
        if test.error is not None:  # whatever else went wrong is its consequence
            result["reason"] = test.error.what
        result["runs"] += test.count
        result["stopped"] = list(dict.fromkeys([*result["stopped"], *test.attempts]))


def actions_of(
    item: pytest.Function, context: Context, expected: frozenset[FunctionType]
) -> tuple[list[Action], ActionResult]:
    """Return the actions of a test, and a result with the runs that this took, or the reason for none."""
    actions, result = [], no_result(relative_nodeid(item.config, item.nodeid))
    with _repeating(item, context, result) as test:
        actions = find_actions(test, context.loaded, expected)
    return actions, result


def replay_plan(item: pytest.Function, context: Context, plan: Plan) -> ActionResult:
    """Replay a problem, or a row of the failure table."""
    result = no_result(relative_nodeid(item.config, item.nodeid))
    action = None
    with _repeating(item, context, result) as test:
        action = select_action(find_actions(test, context.loaded), context.session.options.action)
    if action is None:
        return result
    audited = AuditedAction(item, action, context)
    if SECOND_ATTEMPT in plan:
        audited.replay_row(plan)
    else:
        audited.explore(float("inf"), plan)
    return audited.result


class AuditedAction:
    """The exploration of one action. It keeps no run, since an audit has many that wait for their turn.

    `states` says how far it has got with each site, by key. If it `waits_for_others`, it ends before its
    first fault should the action turn out to test a failure, and then `is_postponed`.
    """

    def __init__(self, item: pytest.Function, action: Action, context: Context) -> None:
        self._item, self._action, self._context = item, action, context
        self._nodeid = relative_nodeid(item.config, item.nodeid)
        self._scenario = name_of_action(item.nodeid, action.label)
        self._writes = {site_of(write).key: write for write in reversed(action.writes)}
        self.result = no_result(name_of_action(self._nodeid, action.label))
        self.states: dict[str, SiteState] = {}
        self.waits_for_others = self.is_postponed = False
        self.is_suspect = False
        """Whether a fault has met a handler or left something behind."""
        self.has_finding = False
        """Whether the runs so far show a problem, which further ones may still explain."""
        self.cost = float("inf")
        """The seconds that one fault at each call would take, for each site that only this action reaches."""

    def reject(self, keys: Collection[str], deadline: float) -> None:
        """Give some sites their first fault, before a time on the monotonic clock."""
        writes = [write for key, write in reversed(self._writes.items()) if key in keys]
        began = real_time.monotonic()
        with self._recorder(deadline) as (test, recorder):
            recording = recorder.reject(writes)
            self._note(recording, self._compare(recording))
            seconds_of_run = (real_time.monotonic() - began) / test.count
            self.cost = seconds_of_run * len(recording.fault_free.calls) / len(keys)

    def explore(self, deadline: float, plan: Plan | None = None) -> None:
        """Record all faults and judge them. With a plan, only its run is reported."""
        with self._recorder(deadline) as (test, recorder):
            recording = recorder.record(
                lambda one: self._compare(one).examples(), plan or EMPTY, self._is_checked
            )
            inference = Inference(self._action, recording)
            comparison = Comparison(recording, inference.declared, self._settings(), plan)
            self._note(recording, comparison, is_whole=True)
            self._leave_database_out(recording.database_error)
            campaign, lacks_checks = None, False
            if inference.needs_checks or _asks_for_more(self._settings()) or not comparison.has_runs:
                campaign = self._check(test, comparison, inference, deadline)
                # The checks take the fault-free run for a success, so they need not fit a test of a failure.
                lacks_checks = campaign is None and (_is_past(deadline) or not recording.failures_of_test())
            if campaign is None and comparison.has_runs and test.error is None:
                campaign = comparison.campaign(self._scenario)
                if self.result["reason"]:
                    Collector(campaign).incomplete(self.result["reason"])
            if campaign is not None:
                self._conclude(test, campaign, comparison, inference)
            # The rules say nothing about the order or the pivot, so their verdict alone is not the whole.
            if campaign is not None and not lacks_checks:
                self._note_explored(recording)
        for key, state in self.states.items():
            if state is SiteState.FAULTED and not _is_past(deadline):
                self.states[key] = SiteState.UNJUDGED

    def replay_row(self, plan: Plan) -> None:
        """Make the run of a row again. Like the row, it is not judged."""
        with self._recorder(float("inf")) as (_, recorder):
            recording = recorder.replay(plan.faults)
            [run] = recording.faulted
            if run.history.is_aborted:
                self.result["reason"] = "the run was stopped"
                return
            self._note(recording, self._compare(recording))
            campaign = Campaign(
                self.result["name"], self._settings(), (), replayed=(run.again or run).history
            )
            replayed = self._context.session.report_of(campaign).scenarios[0].replayed
            assert replayed is not None
            self.result["trace"] = replay_lines(replayed)

    def publish_unjudged(self) -> None:
        """Add the table to the reports if no verdict has done so."""
        if self.result["rows"] and not self.result["is_explored"]:
            gap = incomplete(
                f"its faults were not judged: {self.result['reason'] or 'the audit ended first'}"
            )
            campaign = Campaign(self._scenario, self._settings(), (), notices=[gap])
            self._publish(self._context.session.report_of(campaign), runs=self.result["runs"])

    def _settings(self) -> Settings:
        exploration = Exploration(body=self._item.function, saga=self._action.entry)
        return self._context.session.options.settings_for(exploration)

    @contextmanager
    def _recorder(self, deadline: float) -> Iterator[tuple[RepeatedTest, Recorder]]:
        rest = SiteState.ERROR
        self.result["reason"], self.is_postponed = "", False
        with _repeating(self._item, self._context, self.result) as test:
            try:
                yield (
                    test,
                    Recorder(
                        Recorded.of(test, self._action), deadline, happy_path_only=self.waits_for_others
                    ),
                )
            except TestsFailure:
                self.is_postponed = True
            except OnlyReads:
                rest = SiteState.READ
        self.waits_for_others = False
        if not self.is_postponed:
            for key in self.result["sites"]:
                self.states.setdefault(key, SiteState.TIME if _is_past(deadline) else rest)

    def _reach(self, key: str, state: SiteState) -> None:
        self.states[key] = furthest(self.states.get(key, state), state)

    def _note(self, recording: Recording, comparison: Comparison, *, is_whole: bool = False) -> None:
        """Keep the rows of a recording, and which sites it has given a fault."""
        for key, write in self._writes.items():
            calls = [call for call in recording.fault_free.calls if call.repeats(write)]
            if not calls:
                self._reach(key, SiteState.NO_ACTION)
            elif not any(call.is_write for call in calls):
                self._reach(key, SiteState.READ)
            for run in recording.runs_that_fail(write):
                self._reach(key, SiteState.STOPPED if run.history.is_aborted else SiteState.FAULTED)
        name, sites = self.result["name"], PathShortener(stable=self._context.session.options.stable)
        rows = [
            failure_part(row, sites, replay_line(name, row.plan, OPAQUE), action=self._action.name)
            for row in comparison.rows(with_warnings=is_whole)
        ]
        if rows:
            redactor = Redactor(self._settings().redact, [recording.fault_free.history], name)
            merged = merge_rows([*map(redactor.scenario, merge_rows(rows)), *self._rows()])
            self.result["rows"] = [row.model_dump_json() for row in merged]
        meets_handler = any(run.meets_handler for run in recording.faulted)
        self.has_finding = bool(comparison.problems)
        self.is_suspect = meets_handler or any(row.has_leftovers for row in rows)
        self.result["reason"] = next(iter(recording.errors), "")

    def _rows(self) -> tuple[FailurePart, ...]:
        return tuple(map(FailurePart.model_validate_json, self.result["rows"]))

    def _compare(self, recording: Recording) -> Comparison:
        return Comparison(recording, Inference(self._action, recording).declared, self._settings())

    def _is_checked(self, recording: Recording) -> bool:
        return Inference(self._action, recording).needs_checks or _asks_for_more(self._settings())

    def _note_explored(self, recording: Recording) -> None:
        for key, write in self._writes.items():
            if any(not run.history.is_aborted for run in recording.runs_that_fail(write)):
                self.states[key] = SiteState.EXPLORED

    def _leave_database_out(self, reason: str) -> None:
        if reason:
            self.result["messages"].insert(0, f"gap: its database is left out, because {reason}")
            self.result["gaps"].append("database writes")

    def _check(
        self, test: RepeatedTest, comparison: Comparison, inference: Inference, deadline: float
    ) -> Campaign | None:
        """Explore the action with its inferred declarations. Return None if that gives no verdict."""
        try:
            campaign = self._run_campaign(test, comparison, inference, deadline)
        except SagaproofError as error:
            reason = error.what
        else:
            if campaign.was_interrupted:
                raise KeyboardInterrupt
            reason, has_verdict = _shortfall(campaign, self._context.session.report_of(campaign).scenarios[0])
            if has_verdict:
                self.result["reason"] = reason
                return campaign
        if inference.tables is not None and not _is_past(deadline):
            self._leave_database_out(reason)
            inference = Inference(self._action, comparison.recording, with_database=False)
            return self._check(test, comparison, inference, deadline)
        self.result["reason"] = (
            f"only the rules were applied, and no checks: {reason}" if comparison.has_runs else reason
        )
        return None

    def _conclude(
        self, test: RepeatedTest, campaign: Campaign, comparison: Comparison, inference: Inference
    ) -> None:
        result, recording = self.result, comparison.recording
        comparison.add_to(campaign)
        report = self._context.session.report_of(campaign)
        part, result["is_explored"] = report.scenarios[0], True
        if recording.skipped:
            untried = f"its time ran out, so {len(recording.skipped)} of its faults were not tried"
            result["reason"] = "; ".join(filter(None, [untried, result["reason"]]))
        keep = f"sagaproof init --from-test {shlex.quote(self._nodeid)}"
        if self._action.label:
            keep += f" --action {shlex.quote(self._action.label)}"
        problems = [
            _with_guesses(problem, campaign, inference, comparison, keep) for problem in part.problems
        ]
        problems = [_at_callers(problem, inference, self._context.helpers) for problem in problems]
        part = self._publish(report, problems=tuple(problems), runs=result["runs"] + test.count)
        self._summarize(part, inference)
        result["warnings"] += [caveat.text for caveat in campaign.warnings if isinstance(caveat, Suspicion)]

    def _run_campaign(
        self, test: RepeatedTest, comparison: Comparison, inference: Inference, deadline: float
    ) -> Campaign:
        options = self._context.session.options
        name = self._scenario
        arguments = parse_arguments(inference.arguments(), inference.options(), name)
        exploration = Exploration(body=test.body, **arguments)
        settings = options.settings_for(exploration)
        if deadline != float("inf"):
            settings = replace(settings, seconds_max=max(deadline - real_time.monotonic(), 1.0))
        # The runs need the fixtures of this process.
        settings = replace(settings, executor="", workers=1)
        world = WorldHandle(systems_of_test(exploration, options.project))
        try:
            # Only loopback may be reached, whatever the project allows its explored tests.
            project = options.project.model_copy(update={"allow_hosts": (), "hosts": {}})
            subject = subject_of_test(exploration, name, {}, world, project, runs=test)
            assert isinstance(subject.host, HostedSaga)
            subject.host.reuse(comparison.recording.entry)
            is_task = isinstance(exploration.saga, CeleryTask)
            subject = replace(subject, ruled=comparison.ruled(is_task=is_task, is_guessed=True))
            # The recorded rows are shown instead. They have second attempts, and rest on no declaration.
            return replace(run_campaign(subject, settings, options.selection, world=world), rows=[])
        finally:
            world.close()

    def _summarize(self, part: ScenarioPart, inference: Inference) -> None:
        result, new = self.result, new_problems(part)
        result["problems"] = [problem.model_dump_json() for problem in new]
        result["known"] = len(part.problems) - len(new)
        result["messages"] += map(str, [*notice_messages(part, verbose=True), *effect_warnings(part)])
        result["gaps"] += [name for name in gap_names(part) if name != STOPPED_RUNS]  # each is named
        result["warnings"] += inference.warnings
        result["messages"] += [f"warning: {text}" for text in inference.warnings]
        for notice in part.notices:
            if notice.kind == "note" and notice.subject in inference.names.values():
                result["assumed"].append(notice.subject)
            elif notice.kind == "note":
                result["warnings"].append(notice.text)
        result["trace"] = [] if part.replayed is None or new else replay_lines(part.replayed)

    def _publish(self, report: Report, **fields: object) -> ScenarioPart:
        session = self._context.session
        part = report.scenarios[0].model_copy(update={**fields, "failures": self._rows()})
        report = report.model_copy(update={"scenarios": (part,)})
        for listener in session.listeners:
            listener(report)
        self.result["whole"] = as_json(report) if session.session_report.publisher.wants_report() else ""
        return part


def _asks_for_more(settings: Settings) -> bool:
    """Whether the settings have other faults or checks than the recorded runs."""
    default = Settings(level="basic")
    asked = (settings.level, settings.kinds(), settings.durations, settings.coverage)
    return asked != (default.level, default.kinds(), default.durations, False)


def _is_past(deadline: float) -> bool:
    return real_time.monotonic() > deadline


def _shortfall(campaign: Campaign, part: ScenarioPart) -> tuple[str, bool]:
    """Return what has gone wrong in a campaign, if anything, and whether it has a verdict all the same."""
    if wrong := next((finding for finding in part.findings if not finding.plan), None):
        # The test passes, so the guesses are more likely to be wrong than the code.
        return f"the inferred declarations do not fit its fault-free run: {wrong.says}", False
    # The first gap would ask to fix the exception that a test of a failure expects.
    is_expected = campaign.baseline is not None and describe_exception(campaign.baseline)
    gaps = part.incomplete[1:] if is_expected else part.incomplete
    reason = next(iter((*part.errors, *gaps)), "").partition("\n")[0]
    if campaign.replayed is None:
        return reason, any(cell.runs for cell in campaign.cells.values())
    if campaign.replayed.is_aborted:
        return "the run was stopped", False
    return reason, not part.errors


def _with_guesses(
    problem: ProblemPart, campaign: Campaign, inference: Inference, comparison: Comparison, keep: str
) -> ProblemPart:
    failed = {injection.point.operation.partition(".")[0] for injection in Plan.parse(problem.plan)}
    assumed = [notice.guess for notice in campaign.notices if notice.guess and notice.subject in failed]
    guesses = [*inference.guesses_behind(problem), *comparison.guesses_behind(problem.id)]
    guesses += assumed[:1]
    return problem.model_copy(update={"guesses": tuple(dict.fromkeys(guesses)), "keep": keep})


def _at_callers(problem: ProblemPart, inference: Inference, helpers: Collection[Place]) -> ProblemPart:
    """Locate a problem at the caller of a helper. One test alone cannot show that a function is a helper."""
    locations = []
    for location in problem.locations:
        callers = set()
        for write in inference.saga.writes:
            for depth, (file, line) in enumerate(write.places):
                if file.endswith(location.file) and line == location.line and (file, line) in helpers:
                    outer = write.places[:depth]
                    callers.update([place for place in outer if place not in helpers][-1:])
        update = {}
        if len(callers) == 1:
            file, line = callers.pop()
            source = one_line(linecache.getline(file, line).strip())
            update = {"file": PathShortener(stable=False).short(file), "line": line, "source": source}
        locations.append(location.model_copy(update=update))
    return problem.model_copy(update={"locations": tuple(locations)})
