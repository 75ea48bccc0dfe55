"""Collect the runs of a machine into a campaign. They cover the cells of a grid, and not every plan."""

import time
from collections.abc import Container, Iterable
from dataclasses import replace
from typing import NamedTuple

from sagaproof._checks.base import without_fates
from sagaproof._checks.protocol import RunName
from sagaproof._coverage.results import CodeFound
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY
from sagaproof._model.point import PointClass
from sagaproof._problems.cause import Cause
from sagaproof._run.runner import Runner
from sagaproof._search.campaign import Campaign, Reach, Sample
from sagaproof._search.candidates import cells_of
from sagaproof._search.collector import Collector, plan_size
from sagaproof._search.conclusion import Conclusion
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.judge import Verdicts
from sagaproof._search.parallel.executor import Worker
from sagaproof._search.results import ResultStore, RunResult
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject


class JudgedRun(NamedTuple):
    """A run with its verdicts and the cause of each violation."""

    history: History
    verdicts: Verdicts
    causes: tuple[Cause, ...]


class _Example(NamedTuple):
    name: str
    history: History
    result: RunResult

    @property
    def size(self) -> tuple[object, ...]:
        return (len(self.result.plan), len(self.history.calls), plan_size(self.result.plan))


class Sampler:
    """Counts generated runs. It retains only the smallest run of each cause, so its memory is bounded."""

    def __init__(self, subject: Subject, settings: Settings, runner: Runner) -> None:
        subject = replace(subject, checks=settings.profile.select(subject.checks))
        self._began = time.perf_counter()
        self._sample = Sample()
        self._worker = Worker(subject, settings, runner, {})
        self._collector = Collector(Campaign(subject.name, settings, (), sample=self._sample))
        self._collector.begin(subject.checks)
        self._smallest: dict[Cause, _Example] = {}
        self.evaluator = Evaluator(subject, settings)

    def add(self, run: JudgedRun, reached: Iterable[PointClass]) -> None:
        """Count a generated run, which met these classes of points."""
        self._sample.examples += 1
        example = self._count(f"example {self._sample.examples}", run, reached)
        for cause in self._causes_of(example.result):
            if cause not in self._smallest or example.size < self._smallest[cause].size:
                self._smallest[cause] = example

    def _causes_of(self, result: RunResult) -> list[Cause]:
        return [cause.alone for cause in self._worker.settings.to_report(*result.causes)]

    def _count(self, name: str, run: JudgedRun, reached: Iterable[PointClass]) -> _Example:
        history, (violations, passed, caveats), causes = run
        sometimes = self.evaluator.judge.sometimes
        result = RunResult(
            history.plan,
            history.claim,
            without_fates(violations),
            passed,
            cells_of(history),
            sometimes.stages(history),
            inert=False,
            extension_count=0,
            caveats=caveats,
            causes=causes,
        )
        self.evaluator.facts.add(history)
        sometimes.count(result.stages, (name, history.plan), self._sample.examples)
        self._collector.count_sampled(name, result, {at: history.operations[at.operation] for at in reached})
        return _Example(name, history, result)

    def conclude(
        self,
        shrunk: Iterable[tuple[JudgedRun, Iterable[PointClass], str | None]],
        omitted: Container[str] = (),
        reach: Reach | None = None,
        code: CodeFound | None = None,
    ) -> Campaign:
        """Return the campaign, with the findings of the `shrunk` runs and of each cause that they lack.

        A shrunk run is the example of the mistake that comes with it, or with None of all that it shows. The
        `omitted` mistakes get no findings.
        """
        shows: dict[str, set[Cause]] = {}
        examples: dict[str, _Example] = {}
        for number, (run, reached, mistake) in enumerate(shrunk, start=1):
            name = f"shrunk example {number}"
            examples[name] = self._count(name, run, reached)
            shows[name] = {
                one for one in self._causes_of(examples[name].result) if mistake in {None, one.mistake}
            }
        self._sample.reach = reach or Reach()
        self._sample.shrunk = tuple(examples)
        shown = {cause for causes in shows.values() for cause in causes}
        for cause, example in self._smallest.items():
            if cause not in shown and cause.mistake not in omitted:
                examples[example.name] = example
                shows.setdefault(example.name, set()).add(cause)
        stores: dict[str, ResultStore] = {}
        histories: dict[RunName, History] = {}
        for name, history, result in examples.values():
            store = stores[name] = ResultStore(replace(history.script, name=name))
            store.add(result)
            histories[name, result.plan] = history
            self._collector.add_findings(result, store, without={*self._causes_of(result)} - shows[name])
            if result.plan and history.twin is not None:  # it may be the nearest passing run
                store.add(self._fault_free_result(history.twin))
                histories[name, EMPTY] = history.twin
        Conclusion(self._worker, self.evaluator, self._collector, stores).conclude_sample(histories)
        self._collector.add(*self._worker.runner.env.notices())
        self._collector.set_measurements(time.perf_counter() - self._began, code)
        return self._collector.campaign

    def _fault_free_result(self, history: History) -> RunResult:
        violations, passed, _ = self.evaluator.judge.judge(history)
        violations = without_fates(violations)
        return RunResult(EMPTY, history.claim, violations, passed, (), (), inert=False, extension_count=0)
