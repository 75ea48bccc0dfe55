"""Find the threads that a run started and left running."""

import re
import threading
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from sagaproof._sandbox import real_time
from sagaproof._sandbox.call_sites import defined_at, site_of_frame, stacks
from sagaproof._sandbox.cpu_time import CpuAwareStopwatch
from sagaproof._sandbox.idle_threads import is_available_worker, is_idle
from sagaproof._sandbox.thread_pools import jobs_about_to_start, used_workers

JOIN_S: Final = 0.2
"""The total real time that a run's threads get to finish after it."""

_HANDOVER_S: Final = 0.002
"""The time that an apparently idle worker gets to pick up a job that was just submitted."""

_GIVEN_NAME: Final = re.compile(r"(Thread-\d+|Dummy-\d+)( \(.*\))?|ThreadPoolExecutor-\d+_\d+")


class Straggler(NamedTuple):
    """A thread that outlived its run: `target` is the `file:line` of what it runs, `site` where it is now."""

    name: str
    target: str
    site: str


class ThreadsOfRun:
    """Compares the threads before and after a run. `alive` holds those that the last run left behind.

    Only `threading` threads are seen. Idle pool workers are ignored, and an older worker counts as new if the
    run gave it work.
    """

    def __init__(self) -> None:
        self._before: frozenset[threading.Thread] = frozenset()
        self._available: set[threading.Thread] = set()  # anyio's workers, whose jobs we do not track
        self.alive: tuple[threading.Thread, ...] = ()

    def begin(self) -> None:
        """Record the threads that do not belong to the run."""
        self._before = frozenset(threading.enumerate())
        self._available = set(filter(is_available_worker, self._before))
        used_workers.clear()

    def end(self) -> tuple[Straggler, ...]:
        """Wait briefly for the run's threads, and return the remaining ones, sorted."""
        self.alive = ()
        patience = CpuAwareStopwatch()
        while jobs_about_to_start(None) and patience.elapsed() < JOIN_S:
            real_time.sleep(_HANDOVER_S)
        older = self._before - self._available
        started = [t for t in threading.enumerate() if t not in older or t in used_workers]
        for thread in started:
            if thread not in self._before:
                thread.join(_HANDOVER_S)
            while thread.is_alive() and not _is_idle(thread) and patience.elapsed() < JOIN_S:
                thread.join(_HANDOVER_S)
        self.alive = tuple(thread for thread in started if thread.is_alive() and not _is_idle(thread))
        return tuple(sorted(map(_described, self.alive)))


def _is_idle(thread: threading.Thread) -> bool:
    frame = stacks().get(thread.ident or 0)
    return frame is not None and is_idle(frame)


def _described(thread: threading.Thread) -> Straggler:
    target: Callable[..., Any] = getattr(thread, "_target", None) or type(thread).run
    name = thread.name
    if _GIVEN_NAME.fullmatch(name):  # default names differ between runs
        name = getattr(target, "__qualname__", type(thread).__qualname__)
    frame = stacks().get(thread.ident or 0)
    return Straggler(name, defined_at(target), "" if frame is None else site_of_frame(frame))
