"""Measure how long threads and child processes ran and waited for a CPU, from kernel statistics."""

import os
import sys
import threading
import time
from io import FileIO
from typing import Final, NamedTuple

from sagaproof._sandbox import real_time

_THREAD_CPU_CLOCK: Final = 6
"""The low bits of the id of a thread's CPU clock on Linux: `CPUCLOCK_PERTHREAD_MASK | CPUCLOCK_SCHED`."""

_PROCESS_CPU_CLOCK: Final = 2
"""The same for a process: `CPUCLOCK_SCHED`."""

_LOAD_MAX: Final = 20
"""How many times longer a limit can become. A hang beside threads that never get a CPU must end too."""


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
        for native in filter(None, (thread.native_id for thread in threading.enumerate())):
            waited = (_statistics("self", native) or CpuTimes()).waited_for
            kept_off = max(kept_off, waited - self._waits.setdefault(native, waited))
        self._kept_off = max(self._kept_off, kept_off)
        return real_time.monotonic() - self._begun - self._kept_off


class _Reading(NamedTuple):
    clock: float | None
    times: CpuTimes
    children: list[int]


class CpuLedger:
    """Adds up the CPU statistics of all threads of this process and its descendants, from the first `update`.

    A thread that has ended stays in the sums, with its last reading. `own_waits` excludes other processes.
    """

    def __init__(self) -> None:
        self.total = CpuTimes()
        self.own_waits = 0.0
        self._readings: dict[int, _Reading] = {}

    def update(self) -> CpuTimes:
        """Return the new `total`. Only the threads that have run since the last time are read again."""
        had, waited_for = self.total
        readings: dict[int, _Reading] = {}
        processes = ["self"]
        while processes:
            process = processes.pop()
            for native in _threads_of(process):
                last = self._readings.get(native)
                if native in readings or (reading := _read(process, native, last)) is None:
                    continue
                readings[native] = reading
                processes += map(str, reading.children)
                if self._readings and reading is not last:
                    before = CpuTimes() if last is None else last.times
                    waited = max(reading.times.waited_for - before.waited_for, 0.0)
                    had += max(reading.times.had - before.had, 0.0)
                    waited_for += waited
                    self.own_waits += waited if process == "self" else 0.0
        self._readings, self.total = readings, CpuTimes(had, waited_for)
        return self.total


def _read(process: str, native: int, last: _Reading | None) -> _Reading | None:
    clock = _clock_of(process, native)
    if last is not None and clock is not None and clock == last.clock:
        return last
    times = _statistics(process, native)
    if times is None:
        return None
    return _Reading(clock, times, _numbers_in(f"/proc/{process}/task/{native}/children"))


def lost_to_load(before: CpuTimes, after: CpuTimes, seconds: float) -> float:
    """Estimate how many of the `seconds` between two totals of a `CpuLedger` went to waiting for a CPU.

    Waits that follow each other add up. Those of parallel threads overlap: if four threads each ran for one
    second and waited for three, three seconds were lost and not twelve.
    """
    had, waited_for = after.had - before.had, after.waited_for - before.waited_for
    if waited_for <= 0:
        return 0.0
    share = min(waited_for / (had + waited_for), 1 - 1 / _LOAD_MAX)
    return min(waited_for, share * seconds)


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
    return _statistics("self", native) or CpuTimes(_processor_time(thread, native))


def _statistics(process: str, native: int) -> CpuTimes | None:
    """Return None if the kernel has no such statistics, or the thread has just ended."""
    fields = _numbers_in(f"/proc/{process}/task/{native}/schedstat")
    return CpuTimes(fields[0] / 1e9, fields[1] / 1e9) if fields else None


def _numbers_in(path: str) -> list[int]:
    try:
        with FileIO(path) as file:
            return [int(word) for word in file.readall().split()]
    except OSError, ValueError:
        return []


def _threads_of(process: str) -> list[int]:
    try:
        return [int(name) for name in os.listdir(f"/proc/{process}/task")]  # noqa: PTH208  # faster
    except OSError:
        return []


def _clock_of(process: str, native: int) -> float | None:
    """Return a CPU time that grows whenever this thread runs. Another process has only one for all."""
    is_own = process == "self"
    clock = ~native << 3 | _THREAD_CPU_CLOCK if is_own else ~int(process) << 3 | _PROCESS_CPU_CLOCK
    try:
        return real_time.MODULE.clock_gettime(clock)  # type: ignore[no-any-return]
    except OSError:
        return None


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
