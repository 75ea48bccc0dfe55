"""Report the first problem of a campaign before it ends, starting with the plans that failed last time."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from sagaproof._checks.mistakes import is_specific
from sagaproof._checks.protocol import RunName
from sagaproof._drivers.protocol import engine_of
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import Script
from sagaproof._problems.cause import Cause
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.conclusion import Conclusion
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.parallel.executor import Worker
from sagaproof._search.results import ResultStore, RunResult
from sagaproof.errors import SagaproofError


class EarlyReport(NamedTuple):
    """A caller's interest in the first problem.

    Attributes:
        show: Receives a campaign that consists of one failing run. It returns whether that has a new problem,
            rather than an accepted one. After that it is not called again.
        suspects: The runs to try before all others.
    """

    show: Callable[[Campaign], bool]
    suspects: Sequence[RunName] = ()


def _next_steps(result: RunResult, history: History) -> Sequence[Injection]:
    """Return the faults and choices that extend a plan, in trace order."""
    if not result.choices:
        return result.extensions
    order = {getattr(event, "point", None): at for at, event in reversed(list(enumerate(history.events)))}
    return sorted((*result.extensions, *result.choices), key=lambda one: order[one.point])


class FirstProblem:
    """Looks for the first new problem. `found` is true once there is one.

    Its runs are outside the budget. A harness error in one is ignored, and left for the search to meet.
    """

    def __init__(self, worker: Worker, early: EarlyReport | None) -> None:
        self._worker = worker
        # Real crashes fork, which is unsafe while the threads of an executor run.
        self._early = None if worker.settings.executor and worker.settings.crash == "real" else early
        self._offered: set[Cause] = set()
        self._shown_suspect: tuple[ResultStore, RunResult] | None = None
        self.found = False

    def offer(self, script: Script, result: RunResult) -> None:
        """Consider a run of the campaign."""
        accepts = self._worker.settings.accepts
        new = (cause for cause in result.causes if cause not in self._offered)
        if self.found or not any(is_specific(one.mistake) and not accepts(one) for one in new):
            return
        self._offered.update(result.causes)
        with suppress(SagaproofError):
            self.found = self._early is None or self._show(self._alone(script, result.plan))

    def try_suspects(self, stores: Mapping[str, ResultStore]) -> Campaign | None:
        """Run the suspects, and return the campaign of the first one that shows a new problem."""
        for name, plan in () if self._early is None or self.found else self._early.suspects:
            with suppress(SagaproofError):
                failing = self._failing_part(name, plan) if name in stores else None
                if failing is not None and any(is_specific(cause.mistake) for cause in failing.causes):
                    campaign = self._alone(stores[name].script, failing.plan)
                    self.found = self._show(campaign)
                    if self.found:
                        self._shown_suspect = (stores[name], failing)
                        Collector(campaign).detail("fail-fast stopped at a plan that also failed last time")
                        return campaign
        return None

    def keep_shown_suspect(self, collector: Collector) -> None:
        """Add the suspect that was shown to a campaign that ended before it reached that plan."""
        if self._shown_suspect is None:
            return
        store, result = self._shown_suspect
        try:
            store.lookup(result.plan)
        except KeyError:
            store.add(result)
            collector.record(result, store)

    def _show(self, campaign: Campaign) -> bool:
        return self._early is not None and bool(campaign.findings) and self._early.show(campaign)

    def _failing_part(self, script: str, suspect: Plan) -> RunResult | None:
        """Add the faults of a plan one by one, as the search would, until a run fails.

        The result is None if none does, or if the code or the settings have changed so that the search would
        not reach the plan.
        """
        worker, plan = self._worker, EMPTY
        evaluator = Evaluator(worker.subject, worker.settings)
        history = worker.baselines[script]
        result = evaluator.evaluate(history)
        while (
            added := next((one for one in _next_steps(result, history) if one in suspect), None)
        ) is not None:
            plan = plan.plus(added)
            history = worker.history(script, plan)
            result = evaluator.evaluate(history)
            if result.violations:
                return result
        return None

    def _alone(self, script: Script, plan: Plan) -> Campaign:
        """Run a plan as a campaign of its own."""
        worker = self._worker
        engine = engine_of(worker.subject.driver)
        collector = Collector(Campaign(worker.subject.name, worker.settings, (script.name,), engine=engine))
        collector.begin(worker.subject.checks)
        collector.set_baseline(worker.baselines[script.name])
        evaluator, store = Evaluator(worker.subject, worker.settings, collector.error), ResultStore(script)
        history = worker.history(script.name, plan)
        result = evaluator.evaluate(history)
        store.add(result)
        collector.record(result, store)
        collector.count_replay(plan, history)
        Conclusion(worker, evaluator, collector, {script.name: store}).conclude_replay(plan, compared=True)
        return collector.campaign
