"""Find the saga of an ordinary test, and choose the runs that show how it handles failures."""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, TypeVar

import pytest

from sagaproof._drivers.existing_test import complete, described, failure_of
from sagaproof._inference.recorded_runs import ATTEMPTS, RecordedRuns
from sagaproof._inference.recording import LOST, OUTAGE, REJECTION, Recording, Run
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._inference.saga_choice import Saga, choose_saga
from sagaproof._inference.write_watcher import COMMIT, WriteWatcher
from sagaproof._intercept.databases.discovery import watching_commits
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._sandbox import real_time
from sagaproof.errors import SagaproofError, UsageError

T = TypeVar("T")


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
        saga = choose_saga(writes, self._loaded_modules)
        record = partial(self._record, saga, happy_path_only=happy_path_only)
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

    def _record(self, saga: Saga, *, happy_path_only: bool, with_database: bool) -> Recording:
        self._require_time()
        runs = RecordedRuns(self._test, saga, self._watcher)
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
            return recording

    def _record_faults(self, recording: Recording, runs: RecordedRuns) -> None:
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
    yield from (Injection(call.point, REJECTION, ATTEMPTS) for call in chosen)
    yield from (Injection(commit.point, "commit-fails") for commit in _first_and_last(run.commits))
    yield from (Injection(call.point, OUTAGE, ATTEMPTS) for call in chosen)
    for call in chosen:
        yield Injection(call.point, LOST if call.is_write else "timeout", ATTEMPTS)


def _first_and_last(items: Sequence[T]) -> list[T]:
    """Of the repeated calls of a loop, the first two and the last are enough."""
    return [*items[:2], *items[2:][-1:]]


def _may_compensate(run: Run) -> bool:
    """Whether a call is rejected after a write, and is not the last call."""
    failed = run.failed_index
    if failed is None or run.fault != REJECTION:
        return False
    return any(call.is_write for call in run.calls[:failed]) and failed < len(run.calls) - 1
