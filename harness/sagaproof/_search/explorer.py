"""Explore a saga breadth-first: all plans with no fault, then one, two and so on, within a budget.

For each level, the `Pruner` selects extensions, the `Scheduler` passes them as jobs to a `PlanExecutor`, the
`Evaluator` turns each history into a `RunResult`, and the `Collector` records it.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator
from contextlib import ExitStack, closing
from functools import cache, partial
from itertools import takewhile
from typing import Final

from sagaproof._intercept.handle import WorldHandle
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._sandbox.nondeterminism import NondeterminismDetector
from sagaproof._search.baseline import not_green, raised, require_same
from sagaproof._search.campaign import Campaign, Level
from sagaproof._search.collector import Collector
from sagaproof._search.conclusion import Conclusion
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.parallel.executor import executor_for
from sagaproof._search.pruning.pruner import Pruner
from sagaproof._search.results import Job, Record
from sagaproof._search.scheduler import Progress, Scheduler
from sagaproof._search.settings import Settings
from sagaproof._search.store import ResultStore
from sagaproof._search.subject import Subject, code_of, runner_of
from sagaproof.errors import SagaproofError

__all__ = ["Explorer", "explore", "replay"]

_DONE: Final = object()


class Explorer:
    """Explores one subject with a runner that is already set up. An instance is used once."""

    def __init__(
        self,
        subject: Subject,
        settings: Settings,
        runner: Runner,
        *,
        on_progress: Callable[[Progress], None] | None = None,
        enough: frozenset[str] = frozenset(),
    ) -> None:
        self._subject = subject
        self._settings = settings
        self._runner = runner
        self.campaign = Campaign(subject.name, settings, tuple(s.name for s in subject.all_scripts()))
        beyond = Level(settings.faults + 1, bound="lower", attempted=False)
        self.campaign.levels = [*(Level(k) for k in range(settings.faults + 1)), beyond]
        self._collector = Collector(subject.checks, self.campaign, subject.sometimes)
        self._evaluator = Evaluator(subject, settings, self._collector.judge)
        self._k = 0
        self._stores: dict[str, ResultStore] = {}
        self._baselines: dict[str, History] = {}
        self._executor = executor_for(
            subject, settings, runner, self._evaluator, self._baselines, self.campaign.notes
        )
        self._scheduler = Scheduler(
            self.campaign,
            self._collector,
            self._evaluator,
            runner,
            self._executor,
            self._baselines,
            on_progress,
            enough,
        )
        self._pruner = Pruner(
            subject, settings, self._collector, self._scheduler, self._executor, self.campaign.notes.append
        )

    def explore(self) -> Campaign:
        """Run the campaign. After an interrupt or an error, return the results so far."""
        began = time.perf_counter()
        self._scheduler.begin(began)
        try:
            for script in self._subject.all_scripts():
                self._open(script)
            for k in range(1, self._settings.faults + 1):
                self._k = k
                self._explore_all_scripts(k)
        except KeyboardInterrupt:
            self.campaign.incomplete.append("interrupted")
            self._mark_lower_bounds()
        except SagaproofError as error:
            self.campaign.raised(error)
            self._mark_lower_bounds()
        finally:
            self._executor.close()
        self._end().conclude()
        self.campaign.notes += self._runner.notes()
        self.campaign.unchecked += self._runner.gaps().keys()
        self.campaign.seconds = time.perf_counter() - began
        return self.campaign

    def replay(self, script: Script, plan: Plan, beside: tuple[Script, Plan] | None = None) -> Campaign:
        """Run one plan and report its violations. With a second run, `beside`, also apply campaign checks."""
        try:
            store = self._stores[script.name] = ResultStore()
            self._fault_free(script, store)
            other = None if beside is None else self._compared(*beside)
            with self._runner.show_output():
                history = self._runner.run(script, plan, self._baselines[script.name])
            if plan:
                self._scheduler.take(
                    self._evaluator.evaluate(history, Job(plan)), script, store, Level(len(plan))
                )
            self.campaign.replayed = history
            if beside is not None and other is not None:
                self._stores.setdefault(beside[0].name, ResultStore()).add(other)
                self._collector.conclude(self._stores, {one.name: one for one in (script, beside[0])})
        except SagaproofError as error:
            self.campaign.errors.append(f"{error.slug}: {error}")
        self._end().conclude_replay(plan, compared=beside is not None)
        self.campaign.notes += self._runner.gaps().values()
        self.campaign.unchecked += self._runner.gaps().keys()
        return self.campaign

    def _compared(self, script: Script, plan: Plan) -> Record:
        """Run a plan for the campaign checks only, without reporting its own violations."""
        if script.name not in self._baselines:
            baseline = self._baselines[script.name] = self._runner.run(script, EMPTY)
            record = self._evaluator.evaluate(baseline, Job(EMPTY)).record
        else:
            record = self._stores[script.name].by_plan[EMPTY]
        if not plan:
            return record
        return self._evaluator.evaluate(
            self._runner.run(script, plan, self._baselines[script.name]), Job(plan)
        ).record

    def _end(self) -> Conclusion:
        return Conclusion(
            self._subject,
            self._collector,
            self._evaluator,
            self.campaign,
            self._runner,
            self._stores,
            self._baselines,
        )

    def _explore_all_scripts(self, k: int) -> None:
        """Run the k-fault plans of every script, interleaving the scripts if the budget is short."""
        scripts = [*self._subject.all_scripts()]
        self._scheduler.limit(len(scripts), sum(self._stores[script.name].to_extend(k) for script in scripts))
        with ExitStack() as stack:
            going = deque(stack.enter_context(closing(self._explore_level(script, k))) for script in scripts)
            while going:
                if next(going[0], _DONE) is not _DONE:
                    going.append(going[0])
                going.popleft()

    # One script -----------------------------------------------------------------------------------------

    def _open(self, script: Script) -> None:
        """Make a script's fault-free run, or reuse that of a script that is identical until a crash."""
        first = self._first_like(script)
        like = self._stores.get(first)
        store = self._stores[script.name] = ResultStore(like)
        if like is None:
            store.parents = [[self._fault_free(script, store)]]
        else:
            self._baselines[script.name] = self._baselines[first]
            store.parents = [[]]

    def _first_like(self, script: Script) -> str:
        """Return the first earlier script that is identical until a crash, or an empty string."""
        before = takewhile(lambda other: other.name != script.name, self._subject.all_scripts())
        return next((s.name for s in before if s.until_a_crash == script.until_a_crash), "")

    def _fault_free(self, script: Script, store: ResultStore) -> Record:
        """Run the empty plan twice. A difference is a setup error, not a finding."""
        with NondeterminismDetector() as unsteady:
            first = self._runner.run(script, EMPTY)
        with self._runner.watching_bypasses():
            history = self._runner.run(script, EMPTY)
        require_same(first, history)
        self.campaign.notes += [said for said in unsteady.notes() if said not in self.campaign.notes]
        if raised(history):
            self.campaign.incomplete.append(raised(history))
        elif not history.calls:
            self.campaign.incomplete.append(
                f"script {script.name!r} made no call that any tap saw: nothing was tested. "
                "Point the clients of the saga at the hosts of the world, or wrap its tools with world.tool"
            )
        elif not_green(history):
            self.campaign.notes.append(not_green(history))
        if self.campaign.baseline is None:
            self.campaign.baseline = history
        self._baselines[script.name] = history
        result, counts = self._evaluator.evaluate(history, Job(EMPTY)), self._owner(script)(EMPTY)
        return self._scheduler.take(result, script, store, self.campaign.levels[0], counts=counts)

    def _explore_level(self, script: Script, k: int) -> Generator[None, None, None]:
        """Run a script's k-fault plans, except those that another script already covers."""
        store = self._stores[script.name]
        parents = store.parents[k - 1]
        if store.like is not None:
            store.learn()
            parents = [*parents, *(p.until_a_crash() for p in store.like.parents[k - 1] if p.lives)]
        level = self.campaign.levels[k]
        if self.campaign.levels[k - 1].bound != "exact" and level.bound != "lower":
            level.bound = self.campaign.levels[k - 1].bound
        store.parents.append(
            (yield from self._pruner.extend(script, parents, store, level, self._owner(script)))
        )

    def _owner(self, script: Script) -> Callable[[Plan], bool]:
        """Return a predicate that tells whether this shard counts the extensions of a plan."""
        shard = self._settings.shard
        return cache(partial(shard.owns, script.name)) if shard is not None else lambda _: True

    def _mark_lower_bounds(self) -> None:
        """Mark the counts of unfinished levels as lower bounds."""
        scripts = sum(1 for _ in self._subject.all_scripts())
        first = self._k if len(self._stores) == scripts else 0
        for level in self.campaign.levels[first:]:
            level.bound = "lower"


def explore(
    subject: Subject,
    settings: Settings,
    world: WorldHandle | None = None,
    on_progress: Callable[[Progress], None] | None = None,
    *,
    enough: frozenset[str] = frozenset(),
) -> Campaign:
    """Explore a subject. `world` defaults to one built from its systems.

    Stop at the first violation of a check named in `enough`, and count the remaining plans as skipped.
    """
    with runner_of(subject, settings, world) as runner:
        campaign = Explorer(subject, settings, runner, on_progress=on_progress, enough=enough).explore()
        campaign.code = code_of(runner)
        return campaign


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
