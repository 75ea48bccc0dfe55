"""The engine's port and journal, in a form that is deterministic inside a workflow."""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final

from temporalio import workflow

from sagaproof.saga._engine.ports import Latch, raise_most_severe
from sagaproof.saga._engine.telemetry import Attempt, logged
from sagaproof.saga.journal import Record, as_json

_LOG: Final = workflow.LoggerAdapter(logging.getLogger("sagaproof.saga.calls"), None)
"""Adds the workflow to each record, and is silent during a replay."""
_LOG.workflow_info_on_message = False


class WorkflowJournal:
    """The records of one saga, as workflow state. Temporal rebuilds them by replaying the history."""

    def __init__(self) -> None:
        self._records: list[Record] = []

    def append(self, saga: str, number: int, record: Record) -> None:  # noqa: ARG002
        """Append a record. Raise `NotJson` like any journal."""
        assert number == len(self._records) + 1
        self._records.append(Record(record.kind, as_json(record.body)))

    def read(self, saga: str) -> list[Record]:  # noqa: ARG002
        """Return the records in order."""
        return list(self._records)

    def open_sagas(self) -> list[str]:
        """Return no saga, since recovery is Temporal's job."""
        return []


class WorkflowPort:
    """Uses the workflow's timers and random numbers, and no threads."""

    @property
    def is_replaying(self) -> bool:
        """Whether this work has been done and logged before."""
        return workflow.unsafe.is_replaying()

    def patched(self, change: str) -> bool:
        """Return whether a change to the engine applies, and mark that in the history."""
        return workflow.patched(change)

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function that schedules an activity."""
        return await function(*args, **kwargs)

    async def sleep(self, seconds: float) -> None:
        """Wait on a durable timer."""
        if seconds > 0:
            await asyncio.sleep(seconds)

    def random(self) -> float:
        """Return a number from 0 to 1 that is the same in a replay."""
        return workflow.random().random()

    @contextmanager
    def observe(self, attempt: Attempt) -> Iterator[None]:
        """Log an attempt. Temporal's tracing interceptor makes the spans, which a replay must not repeat."""
        yield
        # Not after an exception: that is an eviction or a worker's shutdown, and the attempt goes on.
        with logged(attempt, _LOG):
            pass

    async def gather[T](self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run each coroutine as a task, and wait for all."""
        if len(work) < 2:
            return [await coroutine for coroutine in work]
        tasks = [start_task(coroutine) for coroutine in work]
        await workflow.wait_condition(lambda: all(task.done() for task in tasks))
        raise_most_severe(task.exception() for task in tasks)
        return [task.result() for task in tasks]

    def latch(self) -> Latch:
        """Return a new, closed latch."""
        return _Latch()


class _Latch:
    _is_open = False

    def open(self) -> None:
        self._is_open = True

    async def wait(self) -> None:
        await workflow.wait_condition(lambda: self._is_open)


async def uninterrupted[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to completion, deferring a cancellation until it is done.

    An eviction from the worker's cache arrives as a cancellation too, and must not be deferred. From then on
    Temporal's functions, such as `wait_condition`, raise a `BaseException`, which ends the loop.
    """
    task = start_task(work)
    cancelled: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await workflow.wait_condition(task.done)
        except asyncio.CancelledError as error:
            cancelled = error
    result = task.result()
    if cancelled is not None:
        raise cancelled
    return result


async def until(condition: Callable[[], bool]) -> None:
    """Wait for a condition, ignoring cancellations. An eviction ends the wait, as in `uninterrupted`."""
    while not condition():
        with suppress(asyncio.CancelledError):
            await workflow.wait_condition(condition)


def start_task[T](work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Start a task that an eviction ends quietly."""
    try:
        workflow.random()  # raises during an eviction; so would create_task, but after scheduling the task
    except BaseException:
        work.close()
        raise
    task = asyncio.create_task(work)
    # After an eviction nobody reads the exception, and asyncio would log it.
    task.add_done_callback(lambda done: done.cancelled() or done.exception())
    return task
