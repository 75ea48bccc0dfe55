"""Measure how long a thread ran and how long it waited for a CPU, from kernel statistics."""

from __future__ import annotations

import sys
import threading
import time
from pathlib import Path
from typing import Final, NamedTuple

from sagaproof._sandbox import real_time

_THREAD_CPU_CLOCK: Final = 6
"""The low bits of the id of a thread's CPU clock on Linux: `CPUCLOCK_PERTHREAD_MASK | CPUCLOCK_SCHED`."""


class CpuTimes(NamedTuple):
    """Seconds since a thread started. A value that is unavailable is 0."""

    had: float = 0.0
    waited_for: float = 0.0


class CpuAwareStopwatch:
    """A stopwatch that excludes the time a thread waited for a CPU.

    A limit measured with it allows as much work on a busy machine as on an idle one.
    """

    def __init__(self) -> None:
        self._begun = real_time.monotonic()
        self._waits: dict[int, float] = {}
        self._kept_off = 0.0

    def elapsed(self) -> float:
        """Return the seconds since it was made, less the longest wait of a thread since the first reading."""
        kept_off = 0.0
        for ident in filter(None, (thread.ident for thread in threading.enumerate())):
            waited = cpu_times(ident).waited_for
            kept_off = max(kept_off, waited - self._waits.setdefault(ident, waited))
        self._kept_off = max(self._kept_off, kept_off)
        return real_time.monotonic() - self._begun - self._kept_off


class PollingClock:
    """The real time for threads that read it in short intervals, without the pauses of the interpreter.

    A longer interval than `interval_max` means that no other thread could run either, as during a garbage
    collection, so it says nothing about the thread that is being watched.
    """

    def __init__(self, interval_max: float) -> None:
        self._interval_max = interval_max
        self._last = (real_time.monotonic(), real_time.monotonic())

    def now(self) -> float:
        """Return seconds since an arbitrary moment."""
        read_at, value = self._last
        real = real_time.monotonic()
        value += min(real - read_at, self._interval_max)
        self._last = (real, value)
        return value


def cpu_times(thread: int) -> CpuTimes:
    """Return the CPU statistics of the thread with this ident, or zeros if it has ended."""
    native = threading.get_native_id()
    if thread != threading.get_ident():
        native = next((one.native_id or 0 for one in threading.enumerate() if one.ident == thread), 0)
    if not native:
        return CpuTimes()
    try:
        had, waited_for, _ = Path(f"/proc/self/task/{native}/schedstat").read_bytes().split()
        return CpuTimes(int(had) / 1e9, int(waited_for) / 1e9)
    except (OSError, ValueError):  # the kernel has no such statistics, or the thread has just ended
        return CpuTimes(_processor_time(thread, native))


def _processor_time(thread: int, native: int) -> float:
    """The CPU time of a thread that may end at any moment, or else that of the whole process."""
    try:
        if sys.platform == "linux":
            # Not `pthread_getcpuclockid`: for a thread that has ended, it reads freed memory there.
            return time.clock_gettime(~native << 3 | _THREAD_CPU_CLOCK)
        return time.clock_gettime(time.pthread_getcpuclockid(thread))
    except AttributeError:
        # macOS and Windows have no such clock. With 0, a thread that computes would count as stalled.
        return time.process_time()
    except OSError:
        return 0.0
