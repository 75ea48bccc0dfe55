"""The run in progress, and which threads belong to it."""

import threading
from collections.abc import Callable
from threading import get_ident
from typing import ClassVar, Final

from sagaproof._sandbox.call_sites import stacks
from sagaproof._sandbox.idle_threads import busy_threads, loop_thread_of
from sagaproof._world.clock import Clock

OnSleep = Callable[[float], None]
"""Called with the seconds by which time has just advanced, in the thread that slept."""

OnIdle = Callable[[object, bool], bool]
"""Called with an idle event loop and whether it has a timer. Returns whether it gave the loop work."""

SECONDS_MAX: Final = 31 * 86400.0
"""How much virtual time a run may take: a wait of 30 days, and whatever else takes time in the same run."""

MONOTONIC_START: Final = 1024.0
"""The value of `time.monotonic` at the start of a run; not 0, which is false."""


class ActiveRun:
    """One run: its clock and its threads.

    The thread that creates it belongs to it, and so does every thread started later. A thread that is
    already alive belongs to it once adopted. An anyio worker belongs to it if its event loop does.
    """

    current: ClassVar[ActiveRun | None] = None

    def __init__(self, clock: Clock, on_sleep: OnSleep, seconds_max: float) -> None:
        self.clock = clock
        self.on_sleep = on_sleep
        self.seconds_max = seconds_max
        self.on_idle: OnIdle | None = None
        self.has_adopted = False
        self.jobs_submitted = 0
        self.owner = get_ident()
        self.foreground = {self.owner}
        """The owner, and the threads that were handed the saga with `VirtualTime.adopt`."""
        self.thread_count = threading.active_count()
        others = stacks().keys() - {self.owner}
        known = {thread.ident: thread for thread in threading.enumerate()} if others else {}
        self._outside = {ident: known.get(ident) for ident in others}
        self._busy_before = busy_threads() if others else frozenset()

    def includes(self, ident: int) -> bool:
        """Whether the thread with this ident belongs to the run."""
        if ident not in self._outside:
            return True
        thread = self._outside.get(ident)
        if thread is None:
            return False
        if thread not in threading.enumerate():  # it has ended, and its ident may be in use again
            return True
        owner = loop_thread_of(thread)
        return owner is not None and self.includes(owner)

    def adopt(self) -> bool:
        """Add the calling thread to the run. Returns whether it was outside before."""
        was_outside = get_ident() in self._outside
        self._outside.pop(get_ident(), None)
        self.has_adopted |= was_outside
        return was_outside

    def release(self) -> None:
        """Take the calling thread out of the run again."""
        self._outside[get_ident()] = threading.current_thread()

    def unrelated_threads(self) -> frozenset[int]:
        """The threads that were already busy with something else when the run began."""
        return frozenset(ident for ident in self._busy_before if not self.includes(ident))


def run_of_thread(ident: int | None = None) -> ActiveRun | None:
    """The run that a thread belongs to, if any. The default is the calling thread."""
    run = ActiveRun.current
    return run if run is not None and run.includes(ident or get_ident()) else None
