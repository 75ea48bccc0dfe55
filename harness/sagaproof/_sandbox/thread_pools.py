"""Work that a run submits to a `ThreadPoolExecutor` belongs to the run, whenever the pool was started.

The jobs of one pool take turns in the order of submission, so that they make their calls in the same order in
every run. A job passes its turn on when it ends, sleeps, blocks or takes long, so jobs can still wait for
each other. Whoever looks at the result of a job goes on only after the others have had their turns. In
`lockstep`, the thread or event loop that submits a job also waits for it.
"""

import asyncio
import itertools
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, _base
from concurrent.futures.thread import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from contextvars import copy_context
from functools import wraps
from importlib import import_module
from typing import Any, Final
from weakref import WeakKeyDictionary, ref

from sagaproof._sandbox import real_time
from sagaproof._sandbox.active_run import ActiveRun, run_of_thread
from sagaproof._sandbox.asyncio_compat import outside_loop
from sagaproof._sandbox.call_sites import stacks
from sagaproof._sandbox.cpu_time import PollingClock, cpu_times
from sagaproof._sandbox.idle_threads import is_blocked, is_idle
from sagaproof._sandbox.patching import require
from sagaproof._sandbox.strands import Strand, fork, thread_in

_STALLED_S: Final = 0.1
"""A job that hardly uses a processor for this long loses its turn: it is waiting on a lock or a socket."""

_STALLED_SHARE: Final = 0.2

_TURN_S: Final = 2.0
"""The real time after which any job loses its turn: it may be spinning until another one acts."""

_POLL_S: Final = 0.001

_LOCKSTEP_POLL_S: Final = 0.005

_BLOCKED_POLLS: Final = 5
"""In lockstep, a job that is found stuck this often in a row may be waiting for its submitter."""

_TURNS_MAX: Final = 10
"""A job that has given way this often may be polling, and nobody waits for it to end."""

used_workers: Final[set[threading.Thread]] = set()
"""The workers that have run a job. `ThreadsOfRun` clears it for each run."""

_pending: Final[list[Job]] = []
"""The jobs that are queued or running, in the order of their turns."""

_unjoined: Final[WeakKeyDictionary[ThreadPoolExecutor, set[Strand]]] = WeakKeyDictionary()
"""The jobs of each pool whose results nobody has looked at."""

_clock: Final = PollingClock(interval_max=2 * _LOCKSTEP_POLL_S)
_changed: Final = threading.Condition()
_numbers: Final = itertools.count()
_local: Final = threading.local()
_lockstep: Final[list[None]] = []


class Job:
    """One submitted call. `loop` is the event loop that awaits it, `thread` the worker once it started."""

    def __init__(self, run: ActiveRun, pool: ThreadPoolExecutor, loop: object) -> None:
        self.run = run
        self.pool: ThreadPoolExecutor | None = pool
        """None once the job has ended. The workers of a pool end only when nothing refers to it."""
        self.loop = loop
        self.thread: threading.Thread | None = None
        self.strand = fork()
        self.submitted_to = ref(pool)
        self.rank = run.jobs_submitted = run.jobs_submitted + 1
        """Its number among the jobs of its run."""
        self._number = next(_numbers)
        self._turns = 1
        self._takes_turns = True
        self._turn_began: float | None = None
        self._last_poll = (0.0, 0.0)
        self._is_submitting = False
        self.is_held = False
        """Whether its submitter or loop waits for it in lockstep."""
        self.is_abandoned = False
        """Whether the task that awaited it was cancelled."""

    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call the function in its turn, with the worker thread as part of the run."""
        self.thread = threading.current_thread()
        used_workers.add(self.thread)
        adopted = self.run.adopt()
        _local.job = self
        try:
            self._wait_for_turn()
            with thread_in(self.strand):
                return function(*args, **kwargs)
        finally:
            _local.job = None
            if adopted:
                self.run.release()

    def give_way(self) -> None:
        """Let the other jobs of the pool have a turn, then continue."""
        with _changed:
            if self in _pending:
                _pending.remove(self)
                _pending.append(self)
            self._takes_turns, self._turn_began = True, None
            self._turns += 1
            _changed.notify_all()
        self._wait_for_turn()

    def leave_turn(self) -> None:
        """Let the other jobs of the pool run alongside this one."""
        with _changed:
            self._takes_turns = False
            _changed.notify_all()

    def end(self, _: object = None) -> None:
        """Forget a job that is done or cancelled."""
        with _changed:
            if self in _pending:
                _pending.remove(self)
            self.pool = None
            _changed.notify_all()

    def hold(self, start: Callable[[], object]) -> None:
        """Start or wake the job, and wait until it has ended, is released or needs another thread to act."""
        parent = current_job()
        if parent is not None and parent.pool is self.pool:
            parent.leave_turn()
        self.is_held = True
        with nullcontext() if parent is None else parent.submitting():
            start()
            if self._wait_for_end():
                self._wait_for_idle_worker()
        self.is_held = False

    def release(self) -> None:
        """Let whoever holds the job continue."""
        with _changed:
            self.is_held = False
            _changed.notify_all()

    def _wait_for_end(self) -> bool:
        began, polls = _clock.now(), 0
        self._last_poll = (0.0, 0.0)
        with _changed:
            while self in _pending and self.is_held:
                if _changed.wait(_LOCKSTEP_POLL_S):
                    continue
                if self._is_submitting:
                    began, polls = _clock.now(), 0
                    continue
                is_queued = self.thread is None and not _has_free_worker(self.pool)
                polls = polls + 1 if is_queued or self._is_blocked() else 0
                if polls >= _BLOCKED_POLLS or self._is_stalled() or _clock.now() - began > _TURN_S:
                    break
            return self not in _pending

    def _wait_for_idle_worker(self) -> None:
        """Otherwise chance decides when the result arrives, and whether the next job gets a new worker."""
        ident, deadline = self.thread and self.thread.ident, _clock.now() + _TURN_S
        while (frame := stacks().get(ident or 0)) and not is_idle(frame) and _clock.now() < deadline:
            real_time.sleep(_POLL_S / 10)

    @contextmanager
    def submitting(self) -> Iterator[None]:
        """Enclose this job's wait for one of its own, during which it does not count as stuck."""
        self._is_submitting = True
        try:
            yield
        finally:
            self._turn_began = _clock.now()
            self._last_poll = (self._turn_began, 0.0)
            self._is_submitting = False

    def _wait_for_turn(self) -> None:
        with _changed:
            self._wait_behind(self._job_ahead)
            self._turn_began = _clock.now()
            self._last_poll = (self._turn_began, 0.0)

    def let_siblings_finish(self) -> None:
        """Wait until the jobs of its pool have ended or need another thread to act.

        Otherwise the speed of the threads decides which of them are over when a rollback begins.
        """
        pool = self.submitted_to()
        if _lockstep or pool is None or run_of_thread() is not self.run:
            return
        if threading.current_thread() not in pool._threads:  # noqa: SLF001
            with _changed:
                self._wait_behind(lambda: self._job_at_work(pool))

    @staticmethod
    def _wait_behind(job_ahead: Callable[[], Job | None]) -> None:
        ahead, since = None, 0.0
        while (first := job_ahead()) is not None:
            if first is not ahead:
                ahead, since = first, _clock.now()
            if first._is_stuck() or _clock.now() - since > _TURN_S:  # noqa: SLF001
                first.leave_turn()
            else:
                _changed.wait(_POLL_S)

    def _job_at_work(self, pool: ThreadPoolExecutor) -> Job | None:
        can_start = _has_free_worker(pool)
        ready = (job for job in pending_jobs(self.run) if job.pool is pool and (job.thread or can_start))
        return next((job for job in ready if job._takes_turns and job._turns <= _TURNS_MAX), None)  # noqa: SLF001

    def _job_ahead(self) -> Job | None:
        if not self._takes_turns or self not in _pending:
            return None
        jobs = [job for job in pending_jobs(self.run) if job.pool is self.pool]
        can_start = _has_free_worker(self.pool)
        # The queue is first in, first out: a job that was submitted before this one has a worker already.
        ready = (job for job in jobs if job.thread or can_start or job._number < self._number)  # noqa: SLF001
        first = next(job for job in ready if job._takes_turns)  # noqa: SLF001
        return None if first is self else first

    def _is_stuck(self) -> bool:
        """Whether this job has its turn and may be waiting for one of the jobs behind it."""
        return self._is_blocked() or self._is_stalled()

    def _is_blocked(self) -> bool:
        ident = self.thread and self.thread.ident
        if not ident or self._turn_began is None:
            return False
        frame = stacks().get(ident)
        return frame is None or is_blocked(frame)

    def _is_stalled(self) -> bool:
        ident = self.thread and self.thread.ident
        if not ident or self._turn_began is None:
            return False
        now, (then, used_then) = _clock.now(), self._last_poll
        if now - then < _STALLED_S / 2:
            return False
        used = sum(cpu_times(ident))
        self._last_poll = (now, used)
        return then > self._turn_began and used - used_then < _STALLED_SHARE * (now - then)


class _JobFuture(Future[Any]):
    """The future of a job. It notices who looks at its outcome."""

    job: Job

    def __hash__(self) -> int:
        # `as_completed` yields the finished futures from the end of a set, whose order must not vary.
        return 2**30 - self.job.rank

    def result(self, timeout: float | None = None) -> Any:
        __tracebackhide__ = True
        try:
            return super().result(timeout)
        finally:
            self.done()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        try:
            return super().exception(timeout)
        finally:
            self.done()

    def _get_snapshot(self) -> Any:
        """Here asyncio reads the outcome. It calls neither `result` nor `exception`."""
        self.done()
        return vars(Future)["_get_snapshot"](self)

    def add_done_callback(self, fn: Callable[[Future[Any]], object]) -> None:
        """Make a task that awaits the job suspend, even if the job has ended already.

        Recent releases of asyncio pass the result on at once if they find their loop running. The speed of a
        thread would then decide the order of the tasks.
        """
        with nullcontext() if self.job.loop is None else outside_loop():
            super().add_done_callback(fn)

    def cancel(self) -> bool:
        self.job.is_abandoned = self.job.loop is not None
        return super().cancel()

    def done(self) -> bool:
        self.job.let_siblings_finish()
        if not super().done():
            return False
        self.job.strand.join()
        if (pool := self.job.submitted_to()) is not None:
            _unjoined.get(pool, set()).discard(self.job.strand)
        return True


def current_job() -> Job | None:
    """The job that the calling thread is running, if any."""
    return getattr(_local, "job", None)


def pending_jobs(run: ActiveRun | None = None) -> list[Job]:
    """The jobs of a run, or of all runs, that are queued or running."""
    return [job for job in _pending.copy() if run is None or job.run is run]


def jobs_about_to_start(run: ActiveRun | None) -> bool:
    """Whether a queued job has a free worker that has not picked it up yet."""
    jobs = pending_jobs(run)
    return any(_has_free_worker(pool) for pool in {job.pool for job in jobs if job.thread is None})


def _has_free_worker(pool: ThreadPoolExecutor | None) -> bool:
    """A pool may leave work queued although it has fewer than `max_workers` threads, so count the threads."""
    running = sum(job.pool is pool and job.thread is not None for job in pending_jobs())
    return pool is not None and running < len(pool._threads)  # noqa: SLF001


@contextmanager
def pools_follow_runs() -> Iterator[None]:
    """Patch `ThreadPoolExecutor.submit`. Work submitted from outside a run is left alone."""
    original: Callable[..., Future[Any]] = vars(ThreadPoolExecutor)["submit"]

    @wraps(original)
    def submit(pool: ThreadPoolExecutor, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        run = run_of_thread()
        if run is None or type(pool).__name__ == "InterpreterPoolExecutor":  # that one pickles its work
            return original(pool, fn, *args, **kwargs)
        caller = sys._getframe(1)  # noqa: SLF001
        is_awaited = caller.f_code.co_name == "run_in_executor" and "self" in caller.f_locals
        job = Job(run, pool, caller.f_locals["self"] if is_awaited else None)
        if not _lockstep:
            return start(job, pool, fn, *args, **kwargs)
        started: list[Future[Any]] = []
        job.hold(lambda: started.append(start(job, pool, fn, *args, **kwargs)))
        return started[0]

    def start(
        job: Job, pool: ThreadPoolExecutor, fn: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> Future[Any]:
        with _changed:
            _pending.append(job)
            _unjoined.setdefault(pool, set()).add(job.strand)
        try:
            future = original(pool, job.call, fn, *args, **kwargs)
        except BaseException:
            job.end()
            raise
        vars(future)["job"], future.__class__ = job, _JobFuture
        future.add_done_callback(job.end)
        return future

    ThreadPoolExecutor.submit = submit  # type: ignore[method-assign,assignment]
    try:
        with _waits_join_jobs():
            yield
    finally:
        ThreadPoolExecutor.submit = original  # type: ignore[method-assign]
        with _changed:
            _pending.clear()
            _unjoined.clear()
        used_workers.clear()


@contextmanager
def _waits_join_jobs() -> Iterator[None]:
    """Patch the waits that do not ask a future: `shutdown`, `wait` and `as_completed`."""
    pools: Any = ThreadPoolExecutor
    locks = require(_base, "_AcquireFutures")  # both functions begin with it, however they were imported
    shut_down, acquire = vars(pools)["shutdown"], vars(locks)["__enter__"]

    @wraps(shut_down)
    def shutdown(pool: ThreadPoolExecutor, wait: bool = True, **kwargs: Any) -> None:  # noqa: FBT001, FBT002
        shut_down(pool, wait, **kwargs)
        for strand in list(_unjoined.pop(pool, ())) if wait else ():
            strand.join()

    def enter(held: Any) -> None:
        futures = [future for future in held.futures if isinstance(future, _JobFuture)]
        for future in futures:
            future.done()
        acquire(held)

    pools.shutdown, locks.__enter__ = shutdown, enter
    try:
        yield
    finally:
        pools.shutdown, locks.__enter__ = shut_down, acquire


@contextmanager
def lockstep() -> Iterator[None]:
    """Make whoever submits a job to a pool or to anyio's workers wait until it ends or blocks.

    Agent frameworks run tools in threads while they continue to schedule and cancel others. Without this, the
    order of the calls would depend on the speed of the threads.
    """
    backend = require(import_module("anyio._backends._asyncio"), "AsyncIOBackend")
    original = vars(backend)["run_sync_in_worker_thread"]
    backend.run_sync_in_worker_thread = classmethod(_run_in_pool)
    _lockstep.append(None)
    try:
        yield
    finally:
        _lockstep.pop()
        backend.run_sync_in_worker_thread = original


async def _run_in_pool(backend: Any, function: Callable[..., Any], args: Any, *_: Any, **__: Any) -> Any:
    """Run a function for `anyio.to_thread` in the loop's own pool, where `anyio.from_thread` still works."""
    module = sys.modules[backend.__module__]
    loop, context = asyncio.get_running_loop(), copy_context()
    if hasattr(module, "set_current_async_library"):
        context.run(module.set_current_async_library, None)

    def work() -> Any:
        with require(module, "claim_worker_thread")(backend, loop):
            module.threadlocals.current_cancel_scope = scope
            try:
                return context.run(function, *args)
            finally:
                del module.threadlocals.current_cancel_scope

    await backend.checkpoint()
    with backend.create_cancel_scope(shield=True) as scope:
        return await loop.run_in_executor(None, work)
