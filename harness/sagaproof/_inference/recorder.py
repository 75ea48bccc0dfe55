"""Choose the runs that show how an action of an ordinary test handles failures."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

from sagaproof._inference.actions import Action
from sagaproof._inference.recorded_runs import ATTEMPTS, RecordedRuns
from sagaproof._inference.recording import (
    APPLIED_ERROR,
    ERROR_PAGE,
    LOST,
    OUTAGE,
    REFUSED,
    REJECTION,
    Call,
    Recording,
    Run,
)
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._inference.write_watcher import SeenWrite
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._sandbox import real_time
from sagaproof.errors import SagaproofError, UsageError

T = TypeVar("T")

_VARIANTS: Final = {OUTAGE: ERROR_PAGE, LOST: REFUSED, "timeout": REFUSED}
"""For a fault, the one that only a handler of it can tell apart."""


class OutOfTime(UsageError):
    """The recording did not finish before its deadline."""


class OnlyReads(UsageError):
    """The bodies of an action's requests show that they change nothing."""


class TestsFailure(UsageError):
    """The action or one of its writes fails without any fault."""


class Recorder:
    """Records one action, until `deadline` on the monotonic clock. Its methods raise `UsageError`."""

    def __init__(
        self,
        test: RepeatedTest,
        action: Action,
        deadline: float = float("inf"),
        *,
        happy_path_only: bool = False,
    ) -> None:
        self._test = test
        self._action = action
        self._deadline = deadline
        self._happy_path_only = happy_path_only

    def record(self) -> Recording:
        """Fail each call of the action in turn, in each way."""
        return self._record(self._record_faults)

    def reject(self, writes: Sequence[SeenWrite]) -> Recording:
        """Give each of these writes one fault."""

        def inject(recording: Recording, runs: RecordedRuns) -> None:
            calls = [call for call in recording.fault_free.calls if call.is_write]
            for write in writes:
                call = next((call for call in calls if call.repeats(write)), None)
                if call is not None and real_time.monotonic() < self._deadline:
                    recording.faulted.extend(runs.attempt(Injection(call.point, REJECTION, ATTEMPTS)))

        return self._record(inject)

    def replay(self, plan: Plan) -> Recording:
        """Make the run of one plan."""
        return self._record(lambda recording, runs: recording.faulted.append(runs.run(plan)))

    def _record(self, inject: Callable[[Recording, RecordedRuns], None]) -> Recording:
        if not self._action.may_commit:
            return self._record_with(inject, with_database=False)
        try:
            return self._record_with(inject, with_database=True)
        except (OutOfTime, OnlyReads, TestsFailure):
            raise
        except SagaproofError as error:
            return self._record_with(inject, with_database=False)._replace(database_error=error.what)

    def _record_with(
        self, inject: Callable[[Recording, RecordedRuns], None], *, with_database: bool
    ) -> Recording:
        if real_time.monotonic() > self._deadline:
            raise OutOfTime("its time ran out", advice="Raise --saga-seconds, or choose a faster test.")
        name, advice = self._action.name, "Choose another test."
        runs = RecordedRuns(self._test, self._action)
        with runs.started(with_database=with_database):
            fault_free = runs.run(EMPTY)
            if fault_free.history.ending.how == "hung":
                raise UsageError(
                    f"without any fault, {name} {fault_free.history.ending.where}", advice=advice
                )
            calls = fault_free.calls
            writes = [call for call in calls if call.is_write]
            if not writes and any(call.repeats(self._action.writes[0]) for call in calls):
                raise OnlyReads(f"{name} only reads", advice=advice)
            if not writes:
                raise UsageError(f"{name} makes no writes when the test is run again", advice=advice)
            recording = Recording(self._action, runs.host.entry, fault_free, [], [], runs.errors)
            if self._happy_path_only and (failures := recording.failures_of_test()):
                raise TestsFailure(f"it tests a failure: {failures[0]}", advice=advice)
            # If its first write is its last call, it has no table.
            runs.repeat_actions(is_on=writes[0] is not calls[-1] or bool(fault_free.commits))
            inject(recording, runs)
            return recording

    def _record_faults(self, recording: Recording, runs: RecordedRuns) -> None:
        """Add a run for each fault, until half of the time is left for the exploration."""
        end = (real_time.monotonic() + self._deadline) / 2

        def has_time() -> bool:
            return not recording.faulted or real_time.monotonic() < end

        def attempt(injection: Injection) -> None:
            if has_time():
                recording.faulted.extend(runs.attempt(injection))
            else:
                recording.skipped.append(injection)

        for injection in _faults_for(recording.fault_free):
            attempt(injection)
        for run in list(recording.faulted):
            if has_time() and _may_compensate(run):
                recording.faulted.extend(runs.attempt(run.history.plan[0], fails_the_rest=True))
        for run in list(recording.faulted):
            call, variant = run.failed_call, _VARIANTS.get(run.fault)
            if call is None or variant is None or not run.meets_handler:
                continue
            if variant != ERROR_PAGE or call.request.target.method:
                attempt(Injection(call.point, variant, ATTEMPTS))


def _faults_for(run: Run) -> Iterator[Injection]:
    """Yield the faults of commits, and of each call to a service that is written to or read before that.

    Those that show the most come first, in case the time runs out.
    """
    calls = run.calls
    last_write = max(index for index, call in enumerate(calls) if call.is_write)
    services = {call.address for call in calls[: last_write + 1]}
    by_site: dict[object, list[int]] = {}
    for index, call in enumerate(calls):
        if call.address in services:
            by_site.setdefault((call.endpoint, call.callers), []).append(index)
    ranks = [
        (not calls[index].is_write, index != same[0], index)
        for same in by_site.values()
        for index in _first_and_last(same)
    ]
    chosen: list[Call] = [calls[index] for *_, index in sorted(ranks)]
    yield from (Injection(call.point, REJECTION, ATTEMPTS) for call in chosen)
    yield from (Injection(commit.point, "commit-fails") for commit in _first_and_last(run.commits))
    yield from (Injection(call.point, OUTAGE, ATTEMPTS) for call in chosen)
    yield from (Injection(call.point, LOST if call.is_write else "timeout", ATTEMPTS) for call in chosen)
    yield from (Injection(call.point, APPLIED_ERROR, ATTEMPTS) for call in chosen if call.is_write)


def _first_and_last(items: Sequence[T]) -> list[T]:
    """Of the repeated calls of a loop, the first two and the last are enough."""
    return [*items[:2], *items[2:][-1:]]


def _may_compensate(run: Run) -> bool:
    """Whether a call is rejected after a write, and is not the last call."""
    failed = run.failed_index
    if failed is None or run.fault != REJECTION:
        return False
    return any(call.is_write for call in run.calls[:failed]) and failed < len(run.calls) - 1
