"""Explore a saga breadth-first: all plans with no fault, then one, two and so on, within a budget.

At each level, the `Pruner` selects the results to extend and the `Frontier` yields their extensions as jobs.
A `PlanExecutor` runs them, the `Evaluator` turns each history into a `RunResult`, and the `Collector` writes
that into the `Campaign`.
"""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import replace
from itertools import islice
from typing import Final, NamedTuple

from sagaproof._checks.mistakes import is_specific
from sagaproof._drivers.protocol import engine_of
from sagaproof._intercept.dispatcher import MOCK_GAP
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Together
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, harness_error
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._problems.cause import Cause
from sagaproof._run.runner import Runner
from sagaproof._sandbox.nondeterminism import NondeterminismDetector
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.conclusion import Conclusion
from sagaproof._search.estimate import estimate_plans
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.fault_free import (
    describe_exception,
    describe_idle,
    describe_unplayed,
    describe_unsuccessful,
    require_deterministic,
)
from sagaproof._search.first_problem import EarlyReport, FirstProblem
from sagaproof._search.frontier import Frontier, Job, Turn
from sagaproof._search.no_leftovers import NoLeftovers
from sagaproof._search.parallel.executor import LocalExecutor, Worker
from sagaproof._search.parallel.selection import executor_for
from sagaproof._search.pruning import Pruner
from sagaproof._search.results import ResultStore, RunResult
from sagaproof._search.settings import Settings
from sagaproof._search.stages import stages_of, stopped_note
from sagaproof._search.subject import Subject, code_of, runner_of
from sagaproof._search.survey import Seen, completed_declarations
from sagaproof.errors import SagaproofError, UsageError

_PROGRESS_RUNS: Final = 50


class Progress(NamedTuple):
    """The current level, runs made, known runs left at this level, and findings so far.

    `expected` estimates the runs left at all levels of the campaign that has these `settings`.
    """

    k: int
    runs: int
    left: int
    findings: int
    expected: int = 0
    settings: Settings | None = None


class Explorer:
    """Explores one subject with a runner that is already set up. An instance is used once.

    The search stops at the first violation of a check named in `enough`, or with `fail_fast` at the first new
    problem. If it expects more than `staged_above` plans, it first searches `basic` and `standard`, and
    returns the campaign of the first that fails. If the caller `forecasts` the time, the plans are estimated
    in any case.
    """

    def __init__(
        self,
        subject: Subject,
        settings: Settings,
        runner: Runner,
        *,
        on_progress: Callable[[Progress], None] | None = None,
        enough: frozenset[str] = frozenset(),
        early: EarlyReport | None = None,
        staged_above: int | None = None,
        forecasts: bool = False,
    ) -> None:
        self._given = (subject, settings)
        subject = replace(subject, checks=settings.profile.select(subject.checks))
        settings = settings.with_families(*subject.implied_families())
        self._scripts = tuple(subject.all_scripts())
        self._settings = settings
        self._runner = runner
        self._on_progress = on_progress
        self._enough = enough
        self._early = early
        self._staged_above = staged_above
        self._forecasts = forecasts
        self._estimate = 0
        self._has_enough = False
        self._deadline = float("inf")
        self._runs = 0
        self._depth = 0
        """The number of faults in the plans of the current level."""
        self._stores: dict[str, ResultStore] = {}
        self._baselines: dict[str, History] = {}
        self._idle: list[tuple[Script, bool]] = []
        """The scripts whose fault-free run made no call, and whether it read a database."""
        names = tuple(script.name for script in self._scripts)
        self._collector = Collector(Campaign(subject.name, settings, names, engine=engine_of(subject.driver)))
        self._collector.begin(subject.checks)
        self._evaluator = Evaluator(subject, settings, self._collector.error)
        self._frontier = Frontier(settings, self._baselines, lambda: self._evaluator.facts.facts().undos)
        self._pruner = Pruner(subject, self._collector, self._stores)
        self._worker = worker = Worker(subject, settings, runner, self._baselines)
        self._executor = executor_for(worker, self._evaluator, self._collector.note)
        self._conclusion = Conclusion(worker, self._evaluator, self._collector, self._stores)
        self._first_problem = FirstProblem(worker, early)

    def explore(self) -> Campaign:
        """Run the campaign. After an interrupt or an error, return the results so far."""
        collector, began = self._collector, time.perf_counter()
        if self._settings.seconds_max is not None:
            self._deadline = began + self._settings.seconds_max
        try:
            for script in self._scripts:
                self._start_script(script)
            self._report_idle_scripts()
            # Plans that failed last time go first, so that an unfixed problem is shown at once.
            rerun = self._first_problem.try_suspects(self._stores)
            if rerun is not None and self._settings.fail_fast:
                return rerun
            self._estimate = self._estimate_plans()
            if (lower := self._failing_stage()) is not None:
                Collector(lower).set_measurements(time.perf_counter() - began, None)
                return lower
            # Only a run shows whether the database is shared, so this cannot be decided earlier.
            self._require_own_databases()
            # Variants, such as other schedules, add no fault. They belong to the level of their parent.
            self._run_all(self._frontier.variant_turns())
            self._note_schedules()
            while self._depth < self._settings.faults:
                self._depth += 1
                self._queue_level()
                self._depth = self._frontier.lowest_level(
                    self._depth
                )  # a failed audit reopens earlier levels
                self._run_all(self._frontier.turns(self._depth, self._settings.runs_max - self._runs))
                self._run_all(self._frontier.variant_turns())
            self._run_required()
        except KeyboardInterrupt:
            collector.add(Notice("interrupted", "", "interrupted", fails=True))
            collector.mark_unfinished(self._depth)
        except SagaproofError as error:
            collector.exception(error)
            collector.mark_unfinished(self._depth)
        finally:
            self._executor.close()
        self._pruner.report()
        # Whatever ended the search, the plans that were run, pruned and skipped must add up.
        for k, plans in self._frontier.remaining.items():
            collector.count_skipped(k, plans)
        if collector.campaign.errors or any(self._frontier.remaining.values()):
            self._first_problem.keep_shown_suspect(collector)
        self._conclusion.conclude()
        collector.add(*self._runner.env.notices())
        collector.set_measurements(time.perf_counter() - began, code_of(self._runner))
        return collector.campaign

    @property
    def called(self) -> frozenset[str]:
        """The operations that the runs so far have called."""
        return self._evaluator.facts.facts().called

    def _run_required(self) -> None:
        """Run the plans of `no_leftovers=`, in the first script. The search may have left them out."""
        check = next((one for one in self._worker.subject.checks if isinstance(one, NoLeftovers)), None)
        if check is None:
            return
        evaluator = Evaluator(replace(self._worker.subject, checks=[check]), self._settings)
        store = self._stores[self._scripts[0].name]
        for plan in check.forbidden:
            try:
                store.lookup(plan)
            except KeyError:
                result = evaluator.evaluate(self._worker.history(store.script.name, plan))
                store.add(result)
                self._collector.record_required(result, store)

    def _require_own_databases(self) -> None:
        """Make the runs in this process if workers would write to the same database."""
        if self._runner.env.databases.is_shared and not isinstance(self._executor, LocalExecutor):
            self._executor.close()
            self._executor = LocalExecutor(self._worker, self._evaluator)
            self._collector.note(
                "all runs share one database, so they were made without workers. To use workers, create the "
                "database in a function-scoped fixture"
            )

    def _note_schedules(self) -> None:
        for name, baseline in self._baselines.items():
            for event in baseline.of(Together):
                bound = "" if event.preemptions is None else f", with preemptions={event.preemptions}"
                self._collector.detail(
                    f"{len(self._stores[name].by_plan)} schedules of {event.sagas} sagas{bound}"
                )

    def _should_stop(self) -> bool:
        """Return whether to skip all remaining plans."""
        return (
            self._has_enough
            or (self._settings.fail_fast and self._first_problem.found)
            or self._runs >= self._settings.runs_max
            or time.perf_counter() > self._deadline
        )

    def _queue_level(self) -> None:
        """Choose which results of the previous level to extend, and add them to the frontier."""
        for store in self._stores.values():
            store.inherit()
        results = {script: list(self._extendable(store)) for script, store in self._stores.items()}
        for script, result in self._pruner.select(results):
            self._frontier.add(script, result)
        # The audit runs a sample of what was pruned, and returns the results that were pruned wrongly.
        for script, result in self._pruner.audit(self._executor.compare, self._should_stop):
            self._frontier.add(script, result)

    def _extendable(self, store: ResultStore) -> Iterator[RunResult]:
        """Yield the new results, except those that fail below level strict.

        The empty plan is always extended. With a baseline all are, or an accepted problem would hide others.
        """
        skips_failing = self._settings.profile.is_lenient and not self._settings.has_baseline
        for result in store.take_new(self._depth - 1):
            if result.plan.faults and result.plan.has_choices:
                continue  # `candidates.py` offers no further fault for such a plan
            fails = any(not self._settings.accepts(cause) for cause in result.causes)
            is_skipped = skips_failing and fails and bool(result.plan)
            if not is_skipped:
                yield result
            elif self._settings.owns(store.script.name, result.plan):
                self._collector.count_after_failure(result)

    def _run_all(self, turns: Iterable[Turn]) -> None:
        for turn in turns:
            if self._should_stop():
                break
            self._run(turn)

    def _run(self, turn: Turn) -> None:
        """Run the jobs of a turn, checking the budget between batches."""
        count = min(turn.size, self._settings.runs_max - self._runs)
        if not count:
            return
        # An executor takes plans ahead of its results, but keeps their order. So a queue pairs each result
        # with its job.
        submitted: deque[Job] = deque()

        def plans() -> Iterator[Plan]:
            for job in islice(turn.jobs, count):
                submitted.append(job)
                yield job.plan

        with closing(self._executor.run(turn.script, plans(), count)) as batches:
            # Not a `for` loop: taking a batch is what runs it, so the budget has to be checked before.
            while not self._should_stop():
                batch = next(batches, None)
                if batch is None:
                    break
                for result in batch.results:
                    self._finish(submitted.popleft(), result, self._stores[turn.script])
                if batch.statistics is not None:
                    self._evaluator.merge(batch.statistics, self._baselines[turn.script])
                if batch.notes is not None:
                    self._runner.env.merge_notes(batch.notes)
                if batch.error is not None:  # last, so that the results before the error are reported
                    raise batch.error

    def _finish(self, job: Job, result: RunResult, store: ResultStore) -> None:
        """Store and record the result of a job."""
        if self._on_progress is not None and self._runs % _PROGRESS_RUNS == 0:
            left, findings = self._frontier.remaining[self._depth], len(self._collector.findings())
            is_last = self._depth >= self._settings.faults
            expected = left if is_last else max(left, self._estimate - self._runs)
            expected = min(expected, self._settings.runs_max - self._runs)
            self._on_progress(Progress(self._depth, self._runs, left, findings, expected, self._settings))
        # Store it first, so that a finding has its run even after Ctrl-C.
        if job.position is not None:
            store.add_child(job.parent, job.position, result)
        # The last level has most of the plans, and they are not extended. To save memory, only the summary
        # from `add_child` is stored for them, unless variants are involved.
        may_be_extended = self._depth < self._settings.faults
        involves_variants = job.position is None or job.parent.choices or result.choices
        if may_be_extended or involves_variants:
            store.add(result, job.parent.plan)
        self._frontier.done(job)
        self._record(result, store, job.number, owned=job.owned)

    def _record(self, result: RunResult, store: ResultStore, number: int, *, owned: bool) -> None:
        """Charge a run to the budget, and count it unless another shard does."""
        self._runs += 1
        if result.choices or result.longer:
            self._frontier.add_variants(store.script.name, result, number, owned=owned)
        if not self._enough.isdisjoint(result.violations):
            self._has_enough = True
        if owned:
            self._collector.count_run(result)
            self._evaluator.judge.sometimes.count(result.stages, (store.script.name, result.plan), number)
            self._collector.record(result, store)
            self._first_problem.offer(store.script, result)

    # Long campaigns -------------------------------------------------------------------------------------

    def _estimate_plans(self) -> int:
        """Return the expected number of plans, or 0 if it is not needed or extra runs would do harm."""
        settings = self._settings
        has_budget = settings.seconds_max is not None or settings.runs_max < Settings().runs_max
        # Extra runs would exceed a budget or count in the coverage, and shards must end at the same level.
        if has_budget or settings.coverage or settings.shard is not None or self._should_stop():
            return 0
        forecasts = self._forecasts and not (settings.fail_fast or settings.profile.is_lenient)
        if self._staged_above is None and not forecasts:
            return 0
        return estimate_plans(self._worker, self._stores)

    def _failing_stage(self) -> Campaign | None:
        """If this campaign is long, return that of the lowest level below it that fails, if any."""
        if self._staged_above is None or self._estimate <= self._staged_above:
            return None
        stages = stages_of(self._given[1])
        for stage in stages[:-1]:
            campaign = self._explore_stage(stage)
            if campaign.was_interrupted:
                return campaign
            if campaign.errors:
                break  # the test's own level decides whether it is an error
            if self._confirms(campaign):
                levels = [one.level for one in stages]
                Collector(campaign).note(stopped_note(levels, stage.level, self._estimate))
                return campaign
        return None

    def _explore_stage(self, stage: Settings) -> Campaign:
        # Replay commands must name the level, and the required states may need the faults of a higher one.
        stage = replace(stage, overrides_level=True, require_sometimes=())
        if stage.executor:  # closing the search would shut down an executor that is needed again
            stage = replace(stage, executor="", workers=1)
        early = None if self._first_problem.found else self._early
        explorer = Explorer(self._given[0], stage, self._runner, on_progress=self._on_progress, early=early)
        self._runner.env.error_log.keeps_errors = stage.profile.is_lenient
        try:
            return explorer.explore()
        finally:
            self._runner.env.error_log.keeps_errors = self._settings.profile.is_lenient

    def _confirms(self, lower: Campaign) -> bool:
        """Return whether the run of a new problem of a lower level has a new problem at this level too.

        Levels may diagnose a run differently, and `accept` names the problems of the test's own.
        """

        def is_new(cause: Cause) -> bool:
            return is_specific(cause.mistake) and not self._settings.accepts(cause)

        evaluator = Evaluator(self._worker.subject, self._settings)
        for example in (one.example for one in lower.occurrences if is_new(one.cause)):
            with suppress(SagaproofError):
                history = self._worker.history(example.script.name, example.plan)
                if any(map(is_new, evaluator.evaluate(history).causes)):
                    return True
        return False

    # Fault-free runs ------------------------------------------------------------------------------------

    def _start_script(self, script: Script) -> None:
        """Make a script's fault-free run, or reuse that of an earlier one that is identical until a crash."""
        for base in self._stores.values():
            if base.script.until_a_crash == script.until_a_crash:
                self._stores[script.name] = ResultStore(script, base)
                self._baselines[script.name] = self._baselines[base.script.name]
                return
        store = self._stores[script.name] = ResultStore(script)
        result = self._evaluator.evaluate(self._run_fault_free(script))
        store.add(result)
        # Every shard needs this run to find its plans, but only one of them counts it.
        owned = self._settings.owns(script.name, EMPTY)
        self._record(result, store, self._frontier.reserve_numbers(1), owned=owned)

    def _run_fault_free(self, script: Script) -> History:
        """Run the empty plan twice. A difference is a setup error, not a finding."""
        with NondeterminismDetector() as detector:
            first = self._runner.run(script, EMPTY)
        with self._runner.watching_bypasses():
            history = self._runner.run(script, EMPTY)
        require_deterministic(first, history)
        collector = self._collector
        collector.note(*(text for text in detector.notes() if text not in collector.campaign.notes))
        if problem := describe_exception(history):
            collector.incomplete(problem)
        elif not history.calls:
            self._idle.append((script, self._runner.env.databases.is_used))
        elif problem := describe_unsuccessful(history):
            collector.note(problem)
        if unplayed := describe_unplayed(history):
            self._runner.note(unplayed, "unplayed calls")
        collector.set_baseline(history)
        self._baselines[script.name] = history
        return history

    def _report_idle_scripts(self) -> None:
        """Report the scripts that made no call. Reading is harmless if another script is tested."""
        tested = [history.script for history in self._baselines.values() if history.calls]
        for script, has_read in self._idle:
            # A variant that gives up early is covered by the whole script, or by what is said about that.
            if any(script in history.script.endings()[1:] for history in self._baselines.values()):
                continue
            if script.calls and any(longer.calls[: len(script.calls)] == script.calls for longer in tested):
                continue
            has_mocks = self._runner.has_observed_services or bool(
                self._runner.env.dispatcher.unobserved.found()
            )
            text = describe_idle(script, has_read=has_read, has_mocks=has_mocks)
            if has_read and tested:
                self._runner.note(text, "read-only scripts")
            else:
                self._collector.incomplete(text)

    # Replay ---------------------------------------------------------------------------------------------

    def replay(self, script: Script, plan: Plan, beside: tuple[Script, Plan] | None = None) -> Campaign:
        """Run one plan and report its violations. With a second run, `beside`, also apply campaign checks."""
        collector, history = self._collector, None
        try:
            self._start_script(script)
            self._report_idle_scripts()
            comparison = None
            if beside is not None:
                comparison = self._run_for_comparison(*beside)
            if len(plan) > 1:  # it may need a control run, whose output must not be shown with its own
                self._runner.run(script, plan, self._baselines[script.name])
            with self._runner.show_output():
                history = self._runner.run(script, plan, self._baselines[script.name])
            self._runner.keep_output()  # a finding is confirmed by another run, whose output is discarded
            if plan:  # `_start_script` has recorded the empty plan
                result = self._evaluator.evaluate(history)
                self._stores[script.name].add(result)
                collector.record(result, self._stores[script.name])
            if beside is not None and comparison is not None:
                self._stores.setdefault(beside[0].name, ResultStore(beside[0])).add(comparison)
                self._conclusion.conclude_campaign_checks()
        except SagaproofError as error:
            collector.add(harness_error(error))
        collector.count_replay(plan, history)
        self._conclusion.conclude_replay(plan, compared=beside is not None)
        collector.add(*self._runner.env.notices())
        return collector.campaign

    def _run_for_comparison(self, script: Script, plan: Plan) -> RunResult:
        """Run a plan for the campaign checks only, without reporting its own violations."""
        if script.name in self._baselines:
            result = self._stores[script.name].by_plan[EMPTY]
        else:
            self._baselines[script.name] = self._runner.run(script, EMPTY)
            result = self._evaluator.evaluate(self._baselines[script.name])
        if plan:
            result = self._evaluator.evaluate(self._runner.run(script, plan, self._baselines[script.name]))
        return result


def explore(
    subject: Subject,
    settings: Settings,
    world: WorldHandle | None = None,
    on_progress: Callable[[Progress], None] | None = None,
    *,
    enough: frozenset[str] = frozenset(),
    early: EarlyReport | None = None,
    staged_above: int | None = None,
    forecasts: bool = False,
) -> Campaign:
    """Explore a subject. `world` defaults to one built from its systems.

    Stop at the first violation of a check named in `enough`, and count the remaining plans as skipped.
    """
    with runner_of(subject, settings, world) as runner:
        explorer = Explorer(
            subject,
            settings,
            runner,
            on_progress=on_progress,
            enough=enough,
            early=early,
            staged_above=staged_above,
            forecasts=forecasts,
        )
        campaign = explorer.explore()
        unobserved = runner.env.dispatcher.unobserved
        seen = Seen(explorer.called, unobserved.found(), unobserved.fakes or [])
    if _may_lack_declarations(subject, campaign):
        has_problems = bool(campaign.findings)
        with suppress(UsageError):  # a call that cannot be declared must not cost the results
            _suggest(campaign, completed_declarations(subject, settings, seen, has_problems=has_problems))
    return campaign


def _suggest(campaign: Campaign, declarations: str) -> None:
    """Add the completed declarations. They say more than the gaps for single calls, which lose their text."""
    if declarations:
        notices = campaign.notices
        notices[:] = [one._replace(text="") if one.subject == MOCK_GAP else one for one in notices]
        Collector(campaign).note(
            f"some calls are not declared. Check this, and pass it to @explore:\n{declarations}"
        )


def _may_lack_declarations(subject: Subject, campaign: Campaign) -> bool:
    """Return whether a test with `saga=` has not passed."""
    if subject.host is None or not subject.host.is_strict:
        return False
    return bool(campaign.status.exit_code) and not campaign.was_interrupted


def replay(
    subject: Subject,
    settings: Settings,
    plan: Plan,
    script: Script,
    world: WorldHandle | None = None,
    *,
    beside: tuple[Script, Plan] | None = None,
) -> Campaign:
    """Run and judge one plan, preceded by the fault-free run."""
    with runner_of(subject, settings, world) as runner:
        return Explorer(subject, settings, runner).replay(script, plan, beside)
