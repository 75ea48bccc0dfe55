"""Record the saga of an ordinary test with the runner, without faults and with each of its calls failing."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, TypeVar

import pytest

from sagaproof._drivers.existing_test import HostedSaga, complete, described, failure_of, not_repeatable
from sagaproof._inference.reactions import Reactions, states_of
from sagaproof._inference.recording import LOST, OUTAGE, REJECTION, Recording, Run
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._inference.saga_choice import Saga, choose_saga
from sagaproof._inference.undeclared import UndeclaredServices
from sagaproof._inference.write_watcher import COMMIT, WriteWatcher
from sagaproof._intercept.databases.declaration import database
from sagaproof._intercept.databases.discovery import watching_commits
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import Operation
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._sandbox import real_time
from sagaproof._sandbox.asyncio_compat import require_asyncio_loop, running_loop
from sagaproof.errors import SagaproofError, UsageError

T = TypeVar("T")

_ATTEMPTS: Final = 25
"""A fault ends after this many attempts, so that code which retries forever still returns."""


class OutOfTime(UsageError):
    """The recording did not finish before its deadline."""


class Recorder:
    """Records one test, until `deadline` on the monotonic clock."""

    def __init__(
        self, test: RepeatedTest, loaded_modules: frozenset[str], deadline: float = float("inf")
    ) -> None:
        self._test = test
        self._loaded_modules = loaded_modules
        self._deadline = deadline
        self._watcher = WriteWatcher(test.item, keep_frames=True)

    def record(self, *, happy_path_only: bool = False) -> Recording:
        """Find the saga, record it, and fail each of its calls in turn. Raises `UsageError`.

        With `happy_path_only`, a test of a failure gets no faults.
        """
        self._watch()
        writes = self._watcher.external_writes
        if not writes:
            raise UsageError(
                "the code under test makes no external writes in this test",
                advice="List the tests that do with `pytest --saga-scan`. If the test replaces a client "
                "with a fake object, declare that object with observed() by hand.",
            )
        record = partial(self._record, choose_saga(writes, self._loaded_modules), happy_path_only)
        if not self._watcher.has_committed:
            return record(with_database=False)
        try:
            return record(with_database=True)
        except OutOfTime:
            raise
        except SagaproofError as error:
            return record(with_database=False)._replace(database_error=error.what)

    def _watch(self) -> None:
        """Run the test as it is, with the frames of its writes."""

        def call(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
            __tracebackhide__ = True
            with self._watcher.watching(), watching_commits(partial(self._watcher.note, COMMIT)):
                result = self._test.body(*args, **kwargs)
                if inspect.isawaitable(result):
                    complete(result, self._test.loop())

        self._require_time()
        with LeakGuard(discards_mail=True) as guard:
            failure = failure_of(partial(self._test.run, call))
        for leak in guard.leaks:
            raise UsageError(
                f"the test tried to connect to {leak.host}, which was blocked",
                where=leak.site,
                advice="Mock that service, or serve it on loopback.",
            )
        if isinstance(failure, SagaproofError):
            raise failure
        if isinstance(failure, pytest.skip.Exception):
            raise UsageError(f"the test is skipped ({failure})", advice="Choose a test that passes.")
        if failure is not None:
            raise UsageError(
                f"the test fails with {described(failure)}", advice="Fix it, or choose a test that passes."
            )

    def _record(self, saga: Saga, happy_path_only: bool, *, with_database: bool) -> Recording:  # noqa: FBT001
        self._require_time()
        runs = _Runs(self._test, saga, self._watcher)
        with runs.started(with_database=with_database):
            fault_free = runs.run(EMPTY)
            if fault_free.history.ending.how == "hung":
                where = fault_free.history.ending.where
                raise UsageError(f"without any fault, {saga.name} {where}", advice="Choose another test.")
            if not any(call.is_write for call in fault_free.calls):
                raise UsageError(
                    f"the first call of {saga.name} in the test makes no writes, and only that one is "
                    "explored",
                    advice="Choose a test that calls it once, or move the earlier calls into a fixture.",
                )
            recording = Recording(saga, runs.host.is_request, fault_free, [], [])
            if not (happy_path_only and recording.failures_of_test()):
                self._record_faults(recording, runs)
            return recording._replace(has_blocked=runs.has_blocked)

    def _record_faults(self, recording: Recording, runs: _Runs) -> None:
        """Add a run for each fault, until half of the time is left for the exploration."""
        end = (real_time.monotonic() + self._deadline) / 2

        def has_time() -> bool:
            return not recording.faulted or real_time.monotonic() < end

        for injection in _faults_for(recording.fault_free):
            if has_time():
                recording.faulted.extend(runs.attempt(injection))
            else:
                recording.skipped.append(injection)
        for run in list(recording.faulted):
            if has_time() and _may_compensate(run):
                recording.faulted.extend(runs.attempt(run.history.plan[0], fails_the_rest=True))

    def _require_time(self) -> None:
        if real_time.monotonic() > self._deadline:
            raise OutOfTime("its time ran out", advice="Raise --saga-seconds, or choose a faster test.")


def _faults_for(run: Run) -> Iterator[Injection]:
    """Yield the faults of commits, and of each call to a service that is written to or read before that.

    Those that show the most come first, in case the time runs out.
    """
    calls = run.calls
    last_write = max(index for index, call in enumerate(calls) if call.is_write)
    services = {call.address for call in calls[: last_write + 1]}
    by_endpoint: dict[tuple[str, str], list[int]] = {}
    for index, call in enumerate(calls):
        if call.address in services:
            by_endpoint.setdefault(call.endpoint, []).append(index)
    indices = [index for same in by_endpoint.values() for index in _first_and_last(same)]
    indices.sort(key=lambda index: (not calls[index].is_write, index))
    chosen = [calls[index] for index in indices]
    yield from (Injection(call.point, REJECTION, _ATTEMPTS) for call in chosen)
    yield from (Injection(commit.point, "commit-fails") for commit in _first_and_last(run.commits))
    yield from (Injection(call.point, OUTAGE, _ATTEMPTS) for call in chosen)
    for call in chosen:
        yield Injection(call.point, "timeout" if call.request.target.is_read else LOST, _ATTEMPTS)


def _first_and_last(items: Sequence[T]) -> list[T]:
    """Of the repeated calls of a loop, the first two and the last are enough."""
    return [*items[:2], *items[2:][-1:]]


def _may_compensate(run: Run) -> bool:
    """Whether a call is rejected after a write, and is not the last call."""
    failed = run.failed_index
    if failed is None or run.fault != REJECTION:
        return False
    return any(call.is_write for call in run.calls[:failed]) and failed < len(run.calls) - 1


class _Runs:
    """The runner of a saga without declarations, and the observer of its runs."""

    def __init__(self, test: RepeatedTest, saga: Saga, watcher: WriteWatcher) -> None:
        self._watcher = watcher
        self._reactions = Reactions(watcher.is_application)
        self.host = _Host(test, saga, self._keep_result, self._reactions)
        self._results: list[Any] = []
        self._earlier_states: frozenset[str] = frozenset()
        self._states: frozenset[str] = frozenset()

    @contextmanager
    def started(self, *, with_database: bool) -> Iterator[None]:
        """Set the runner up, which runs the test once."""
        self._world = WorldHandle({"db": Database(database())} if with_database else {})
        self._runner = Runner(
            self._world,
            self.host.driver,
            claim=self.host.claim,
            host=self.host,
            observer=self,
            dispatcher=self._dispatcher,
        )
        try:
            with LeakGuard(is_outer=True, discards_mail=True), self._runner:
                self._runner.watch_logs(keep_errors=True)
                yield
        finally:
            self._world.close()

    @property
    def has_blocked(self) -> bool:
        """Whether a run has used up its real time."""
        return self._runner.has_blocked

    def _dispatcher(self, *arguments: Any) -> Dispatcher:
        self._services = UndeclaredServices(self._watcher, self._reactions, self._around_saga, *arguments)
        return self._services

    def run(self, plan: Plan) -> Run:
        """Make a run."""
        return self._recorded(self._runner.run(OPAQUE, plan))

    def attempt(self, injection: Injection, *, fails_the_rest: bool = False) -> Iterator[Run]:
        """Yield the run with a fault, unless it ends in an error. The exploration then meets that too."""
        plan = Plan.of(injection)
        try:
            if fails_the_rest:
                history = self._runner.run_live(_RejectsAfterFault(self._world), plan)
            else:
                history = self._runner.run(OPAQUE, plan)
        except SagaproofError:
            self._runner.forget_leaks()
        else:
            yield self._recorded(history)

    def _recorded(self, history: History) -> Run:
        reactions = self._reactions
        reactions.note_passed(self._results, "the caller")
        if not history.plan:
            reactions.usual = frozenset(reactions.seen)
        calls = self._services.calls_of(history)
        return Run(
            history,
            calls,
            self._results,
            reactions.found,
            reactions.passed_to,
            self._states,
            self._earlier_states,
        )

    @contextmanager
    def _around_saga(self) -> Iterator[None]:
        if (loop := running_loop()) is not None:
            require_asyncio_loop(loop)
        self._results, self._earlier_states = [], states_of(self.host.arguments)
        with self._reactions.watching():
            yield
        self._states = states_of(self.host.arguments)

    def _keep_result(self, result: object) -> bool:
        """Stand in for `claim=`, which is guessed from these results afterwards."""
        self._results.append(result)
        return True

    def on_call(self, _plan: Plan, _phase: Phase, operation: Operation) -> None:
        """Note a call that has just been logged."""
        called = self._world.state.log[-1]
        assert isinstance(called, Called)
        if called.fault is not None:
            self._reactions.begin_failure(FAULTS[called.fault])
            self._earlier_states = states_of(self.host.arguments)
        elif not operation.is_commit:
            self._reactions.keep()

    def begin_in_fork(self) -> None:
        """Do nothing, since a recording has no real crashes."""

    def export(self) -> None:
        """Return nothing, for the same reason."""

    def restore(self, state: Any) -> None:
        """Do nothing, for the same reason."""


class _Host(HostedSaga):
    """The test around a saga that is recorded."""

    def __init__(
        self, test: RepeatedTest, saga: Saga, claim: Callable[[Any], object], reactions: Reactions
    ) -> None:
        super().__init__(test.body, test, saga.entry, claim, None)
        self._reactions = reactions

    @property
    def is_request(self) -> bool:
        return self._entry.is_request

    @property
    def arguments(self) -> dict[str, Any]:
        return self._entry.arguments

    def prepare(self, adopt_thread: Callable[[], None]) -> None:
        def adopt() -> None:
            adopt_thread()
            self._reactions.adopt_thread()

        failure = failure_of(partial(super().prepare, adopt))
        if isinstance(failure, SagaproofError):
            raise failure
        if failure is not None:
            raise not_repeatable(f"failed with {described(failure)}") from failure


class _RejectsAfterFault:
    """Rejects every request that follows the planned fault, to show what failed compensations lead to."""

    script = OPAQUE

    def __init__(self, world: WorldHandle) -> None:
        self._world = world

    def injection_at(self, point: Point, called: Called | None) -> Injection | None:
        gate = self._world.gate
        if called is None or gate.world.operations[point.operation].is_commit:
            return None
        # Code that goes on for ever, with a new request each time, gets its way in the end.
        is_failing = any(gate.injected.values()) and len(gate.plan) < _ATTEMPTS and point.attempt == 1
        return Injection(point, REJECTION, _ATTEMPTS) if is_failing else None

    def extend(self, progress: object) -> None:
        """Do nothing, since there is no agent."""

    def note_offer(self, tools: frozenset[str]) -> None:
        """Do nothing, since there is no agent."""
