"""An event loop in virtual time, and the functions that run a saga in one."""

import asyncio
import inspect
import re
import threading
from collections.abc import Awaitable, Callable
from concurrent import futures
from concurrent.futures.thread import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from types import CoroutineType
from typing import Any, Final, NamedTuple

from sagaproof._sandbox.active_run import MONOTONIC_START, SECONDS_MAX, OnSleep
from sagaproof._sandbox.asyncio_compat import Events, running_loop, set_running_loop
from sagaproof._sandbox.call_sites import is_foreign, site_of_task, sites_of_loop
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.idle_threads import busy_threads
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._sandbox.loop_waiter import LoopWaiter, too_long
from sagaproof._world.clock import Clock
from sagaproof.errors import UsageError


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop that advances a virtual clock.

    When idle it jumps to its next timer, calls `on_sleep` with the seconds, and raises `SagaStopped` after
    `seconds_max`. While an executor has work, it waits in real time instead. Sockets and busy threads get
    `GRACE_S` real seconds before each jump. With nothing to wait for, it raises `SagaStopped` with the
    waiting site.
    """

    def __init__(self, clock: Clock, on_sleep: OnSleep, *, seconds_max: float = SECONDS_MAX) -> None:
        self.seconds_max = seconds_max
        self.main: asyncio.Future[Any] | None = None
        self.stopped: SagaStopped | None = None
        self._clock = clock
        self._pool: ThreadPoolExecutor | None = None
        self._pending_work: set[futures.Future[Any]] = set()
        super().__init__()
        # The waiter installs itself in the loop's selector, which keeps it alive.
        _Waiter(self, clock, on_sleep, self._pending_work)
        self.set_exception_handler(_handle_exception)

    def time(self) -> float:
        """Return the virtual time, as `time.monotonic` does in a run."""
        return MONOTONIC_START + self._clock.elapsed

    def waiting_at(self) -> str:
        """Return the `file:line` of each waiting task, joined by commas, with the main task first."""
        return sites_of_loop(self, self.main)

    def set_default_executor(self, executor: ThreadPoolExecutor) -> None:  # type: ignore[override]
        """Use this pool for work without an executor of its own."""
        super().set_default_executor(executor)
        self._pool = executor

    def run_in_executor[T, *Ts](
        self, executor: futures.Executor | None, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Submit work. The clock does not jump until it is done, even if nobody awaits it."""
        if self.is_closed():
            msg = "Event loop is closed"
            raise RuntimeError(msg)
        if executor is None:
            # The base class would create the pool too, but does not expose the futures of its work.
            if self._pool is None:
                self.set_default_executor(ThreadPoolExecutor(thread_name_prefix="asyncio"))
            executor = self._pool
            assert executor is not None
        work = executor.submit(func, *args)
        self._pending_work.add(work)
        result = asyncio.wrap_future(work, loop=self)
        # In this order: when the loop forgets the work, its result is already under way.
        work.add_done_callback(self._forget)
        return result

    def _forget(self, work: futures.Future[Any]) -> None:
        if not self.is_closed():
            self.call_soon_threadsafe(self._pending_work.discard, work)

    async def finish_work(self) -> None:
        """Wait for all submitted work, then shut the default executor down."""
        while self._pending_work:
            await asyncio.gather(*map(asyncio.wrap_future, self._pending_work), return_exceptions=True)
            await asyncio.sleep(0)  # let the callbacks of `_forget` run
        if self._pool is not None:
            self._pool.shutdown()

    def close(self) -> None:
        """Close the loop. Queued work is dropped, and running work is not awaited."""
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)
        super().close()


class _Waiter(LoopWaiter):
    """The waiter of a `VirtualLoop`, which is always in virtual time."""

    def __init__(
        self,
        loop: VirtualLoop,
        clock: Clock,
        on_sleep: OnSleep,
        pending_work: set[futures.Future[Any]],
    ) -> None:
        super().__init__(loop)
        self._own_clock = clock
        self._on_sleep = on_sleep
        self._pending_work = pending_work
        self._threads_before = busy_threads()
        self._known_before = [one for one in threading.enumerate() if one.ident in self._threads_before]

    def _clock(self) -> Clock:
        return self._own_clock

    def _unrelated_threads(self) -> frozenset[int]:
        # A new thread may get the ident of one that has ended.
        alive = threading.enumerate()
        return self._threads_before - {one.ident for one in self._known_before if one not in alive}

    def _executor_jobs(self) -> int:
        return len(self._pending_work)

    def _advance(self, clock: Clock, seconds: float) -> float:
        clock.sleep(seconds)
        return seconds

    def _after_jump(self, seconds: float) -> None:
        self._on_sleep(seconds)
        if self._own_clock.spent > self._loop.seconds_max:
            raise too_long(self._loop.seconds_max, self._loop.waiting_at())

    def _without_timer(self) -> Events:
        raise SagaStopped(f"waits forever at {self._loop.waiting_at()}")


def _handle_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Stop the loop if a callback was stopped; asyncio would only log that."""
    error = _stop_in(context.get("exception"))
    if (loop.is_closed() and error is None) or isinstance(error, ProcessDied):
        return  # a dead process can neither call nor wait, so its loop ends by itself
    if isinstance(loop, VirtualLoop) and isinstance(error, SagaStopped):
        loop.stopped = loop.stopped or error
        loop.stop()
    else:
        loop.default_exception_handler(context)


def _stop_in(error: BaseException | None) -> BaseException | None:
    """Return the stop inside an exception group, or else the error itself."""
    if isinstance(error, BaseExceptionGroup):
        stops = error.subgroup(SagaStopped)
        if stops is not None:
            return _stop_in(stops.exceptions[0])
    return error


_SHUTDOWN_S: Final = 60.0
"""The virtual time that leftover tasks get to finish after they are cancelled."""

_CLOSE_TIMES: Final = 3
"""A coroutine survives `close` if it awaits in a `finally` block, and such blocks may be nested."""

_DEFAULT_NAME: Final = re.compile(r"Task-\d+")


class LeftTask(NamedTuple):
    """A task that was still pending when its run ended; `site` is the `file:line` where it waited."""

    name: str
    site: str


@dataclass(slots=True)
class LoopReport:
    """The tasks that a run `left` pending, sorted by site. The `stuck` ones ignored cancellation."""

    left: list[LeftTask] = field(default_factory=list)
    stuck: list[LeftTask] = field(default_factory=list)


def run_async[T](
    main: Awaitable[T] | Callable[[], Awaitable[T]],
    clock: Clock,
    on_sleep: OnSleep,
    *,
    seconds_max: float = SECONDS_MAX,
    report: LoopReport | None = None,
    on_stop: Callable[[SagaStopped], None] | None = None,
) -> T:
    """Run an awaitable, or the result of a factory, in a new loop in virtual time.

    Leftover tasks are added to `report` and cancelled. Raises `SagaStopped` if `main` would never finish;
    `on_stop` is called before anything is cancelled, so that it can close the gate to `finally` blocks.
    Raises `UsageError` inside a running loop.
    """
    _refuse_running_loop(main)
    if report is None:
        report = LoopReport()
    loop = VirtualLoop(clock, on_sleep, seconds_max=seconds_max)
    try:
        try:
            result = _run(loop, main)
        except SagaStopped as stop:
            if on_stop is not None:
                on_stop(stop)
            _shut_down(loop, clock, report, stopped=True)
            raise
        except BaseException:
            _shut_down(loop, clock, report)
            raise
        _shut_down(loop, clock, report)
        return result
    finally:
        loop.close()


def run_on_current_loop[T](main: Awaitable[T], report: LoopReport) -> T:
    """Run an awaitable as a task of the running loop, from below `bridged`.

    The loop belongs to the test, so the tasks that the saga leaves behind are only reported.
    """
    before = asyncio.all_tasks()
    result = wait(asyncio.ensure_future(_as_coroutine(main)))
    caller = asyncio.current_task()
    if caller is not None and caller.cancelling():
        raise SagaStopped("waited until its event loop was stopped")
    report.left.extend(_described({task for task in asyncio.all_tasks() - before if _is_of_user(task)}))
    return result


def _is_of_user(task: asyncio.Task[Any]) -> bool:
    code = getattr(task.get_coro(), "cr_code", None)
    return code is not None and not is_foreign(code.co_filename)


def _run[T](loop: VirtualLoop, main: Awaitable[T] | Callable[[], Awaitable[T]]) -> T:
    if not inspect.isawaitable(main):
        main = main()
    loop.main = loop.create_task(_as_coroutine(main))
    try:
        return loop.run_until_complete(loop.main)  # type: ignore[no-any-return]
    except RuntimeError as error:
        # asyncio's message for a loop that was stopped from inside.
        if loop.stopped is not None and not loop.main.done():
            raise loop.stopped from error
        raise


async def _as_coroutine[T](main: Awaitable[T]) -> T:
    return await main


def _refuse_running_loop(main: object) -> None:
    if running_loop() is None:
        return
    if inspect.iscoroutine(main):
        main.close()  # or Python adds a warning that it was never awaited
    raise UsageError(
        "an exploration was started inside a running event loop",
        advice="Use @explore alone on the `async def` test, without a mark or fixture that starts an event "
        "loop (pytest-asyncio, anyio). sagaproof creates a loop for each run.",
    )


def _shut_down(loop: VirtualLoop, clock: Clock, report: LoopReport, *, stopped: bool = False) -> None:
    """Cancel the leftover tasks and wait for them, as `asyncio.run` does."""
    # The run may have been stopped for using up its time, so the shutdown gets a limit of its own.
    loop.seconds_max = clock.spent + _SHUTDOWN_S
    loop.stopped = None
    tasks = asyncio.all_tasks(loop)
    report.left.extend(_described(tasks - {loop.main}))
    try:
        if tasks:
            for task in tasks:
                task.cancel()
            loop.run_until_complete(_wait_for_all(tasks))
        loop.run_until_complete(loop.shutdown_asyncgens())
        if not stopped:  # the work of a stopped run may be what never ends
            loop.run_until_complete(loop.finish_work())
    except SagaStopped:
        stuck = {task for task in tasks if not task.done()}
        report.stuck.extend(_described(stuck - {loop.main}))
        _close_unfinished(loop)  # not after this block: as soon as a stop is swallowed, it may come again
        if not stopped:  # otherwise the caller raises the first stop, which has the cause
            raise
    else:
        _close_unfinished(loop)


async def _wait_for_all(tasks: set[asyncio.Task[Any]]) -> None:
    # This also retrieves their exceptions, which nobody else would.
    await asyncio.gather(*tasks, return_exceptions=True)


def _close_unfinished(loop: VirtualLoop) -> None:
    """Close the tasks that a loop will not run any more, and those that their clean-up starts."""
    closed: set[asyncio.Task[Any]] = set()
    awaited: list[Any] = []
    set_running_loop(loop)  # without one, `create_task` raises and its coroutine is never awaited
    try:
        while tasks := asyncio.all_tasks(loop) - closed:
            closed |= tasks
            for task in tasks:
                awaited += _awaited_by(task)
                _close(task.get_coro())
    finally:
        set_running_loop(None)
    # One that swallows `GeneratorExit` has awaited again, and outlives its caller. Without a loop it cannot.
    for coroutine in awaited:
        _close(coroutine)


def _awaited_by(task: asyncio.Task[Any]) -> list[Any]:
    """Return the coroutine of a task, and those that it is suspended in."""
    chain = []
    coroutine: Any = task.get_coro()
    while isinstance(coroutine, CoroutineType):
        chain.append(coroutine)
        coroutine = coroutine.cr_await
    return chain


def _close(coroutine: Any) -> None:
    """Close a coroutine now, under the watchdog, and not during garbage collection."""
    for _ in range(_CLOSE_TIMES):
        with suppress(Exception, SagaStopped):  # the saga may raise anything here
            coroutine.close()
            return


def _described(tasks: set[Any]) -> list[LeftTask]:
    described = [LeftTask(_name(task), site_of_task(task)) for task in tasks]
    # The order of a set of tasks depends on their addresses, and a run must be reproducible.
    return sorted(described, key=lambda task: (task.site, task.name))


def _name(task: asyncio.Task[Any]) -> str:
    """Return a task's explicit name, or else its coroutine's. Default names differ between runs."""
    name = task.get_name()
    if not _DEFAULT_NAME.fullmatch(name):
        return name
    return getattr(task.get_coro(), "__qualname__", name)
