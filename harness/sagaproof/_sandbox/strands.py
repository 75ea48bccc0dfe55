"""Track which tasks and jobs of a run go on side by side, whatever order they happen to have.

Behind a semaphore or in a thread pool, one call may be over before its sibling begins. Only the way in which
they were started shows that the program gives them no order.
"""

import asyncio
import itertools
import math
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary, ref

from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.asyncio_compat import is_waited_for, running_task
from sagaproof._sandbox.call_sites import frames_of

_ticks: Final = itertools.count()
_local: Final = threading.local()


class Strand:
    """A task, a job of a thread pool, or the main thread. What it does itself is in sequence."""

    __slots__ = ("born", "depth", "joined", "parent", "task", "was_cancelled")

    def __init__(self, parent: Strand | None) -> None:
        self.parent = parent
        self.depth: int = 0 if parent is None else parent.depth + 1
        self.born = next(_ticks)
        self.joined: float = math.inf
        """When someone learned that it had ended."""
        self.task: ref[asyncio.Task[Any]] | None = None
        self.was_cancelled = False
        """This outlasts a task that has ended."""

    def is_cancelled(self) -> bool:
        """Return whether its task, or one above it, was told to stop. That takes a few turns to arrive."""
        strand: Strand | None = self
        while strand is not None:
            task = None if strand.task is None else strand.task()
            if strand.was_cancelled or (task is not None and task.cancelling()):
                return True
            strand = strand.parent
        return False

    def join(self) -> None:
        """Note that someone has seen it end."""
        self.joined = min(self.joined, next(_ticks))


_MAIN: Final = Strand(None)
_of_tasks: Final[WeakKeyDictionary[asyncio.Future[Any], Strand]] = WeakKeyDictionary()


class Moment(NamedTuple):
    """A place in a strand."""

    strand: Strand
    tick: int

    def precedes(self, later: Moment) -> bool:
        """Whether the program puts this moment before one that came later in this run."""
        own, other = self.strand, later.strand
        known_at: float = self.tick
        needed_at = later.tick
        # Move both up to the strand from which they descend: this one by its end, the other by its start.
        while own is not other:
            if own.depth >= other.depth:
                own, known_at = own.parent or _MAIN, max(known_at, own.joined)
            else:
                other, needed_at = other.parent or _MAIN, other.born
        return known_at < needed_at


def _current() -> Strand | None:
    task = running_task()
    strand: Strand | None = (task and _of_tasks.get(task)) or getattr(_local, "strand", None)
    if strand is not None:
        return strand
    run = run_of_thread()
    return _MAIN if run is not None and threading.get_ident() in run.foreground else None


def now() -> Moment | None:
    """Return the moment of the caller, or None in a thread of which nothing says who waits for it."""
    strand = _current()
    return None if strand is None else Moment(strand, next(_ticks))


def fork() -> Strand:
    """Return the strand of a task or job that the caller is starting."""
    return Strand(_current() or _MAIN)


@contextmanager
def thread_in(strand: Strand) -> Iterator[None]:
    """Attribute the work of the calling thread to a strand."""
    _local.strand = strand
    try:
        yield
    finally:
        _local.strand = None


@contextmanager
def tasks_are_strands() -> Iterator[None]:
    """Patch `create_task`. Tasks that are created outside a run, or by the harness, are left alone."""
    base: Any = asyncio.BaseEventLoop
    original = vars(base)["create_task"]

    @wraps(original)
    def create_task(loop: Any, *args: Any, **kwargs: Any) -> Any:
        task = original(loop, *args, **kwargs)
        # An eager task may have run to its end already, as part of its creator.
        if run_of_thread() is not None and not task.done() and not _is_started_by_harness():
            strand = _of_tasks[task] = fork()
            strand.task = ref(task)
            task.add_done_callback(_end)
        return task

    base.create_task = create_task
    try:
        yield
    finally:
        base.create_task = original


def _is_started_by_harness() -> bool:
    modules = (str(frame.f_globals.get("__name__")) for frame in frames_of(sys._getframe(2)))  # noqa: SLF001
    return next((name for name in modules if not name.startswith("asyncio.")), "").startswith("sagaproof._")


def _end(task: asyncio.Task[Any]) -> None:
    _of_tasks[task].was_cancelled = task.cancelling() > 0
    # After `task = create_task(a()); await b(); await c()`, it is by chance that `a` has ended before `c`.
    if is_waited_for(task):
        _of_tasks[task].join()
