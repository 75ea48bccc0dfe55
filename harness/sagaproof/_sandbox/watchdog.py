"""Stop a run that takes too long in real time, and record its real waits."""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import get_ident
from time import process_time
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple, Self

from sagaproof._sandbox import real_time
from sagaproof._sandbox.call_sites import frames_of, is_of_user, site_of_frame, stacks
from sagaproof._sandbox.cpu_time import CpuLedger, CpuTimes, lost_to_load
from sagaproof._sandbox.idle_threads import parked
from sagaproof._sandbox.interrupts import Insistence, SagaStopped, raise_in, stop_because

Tick = Callable[[FrameType | None], None]
"""Receives the interrupted frame, if that belongs to the calling thread."""


class SignalAlarm:
    """Calls `tick` in the main thread every `every_s` seconds, interrupting blocking calls."""

    def __init__(self, tick: Tick, every_s: float) -> None:
        self._tick = tick
        self._every_s = every_s
        self._before: Any = None
        self._is_ticking = False

    @staticmethod
    def is_free() -> bool:
        """Whether this is the main thread and nobody uses SIGALRM or its timer (pytest-timeout does)."""
        return (
            hasattr(signal, "setitimer")  # not on Windows
            and threading.current_thread() is threading.main_thread()
            and signal.getsignal(signal.SIGALRM) is signal.SIG_DFL
            and signal.getitimer(signal.ITIMER_REAL) == (0.0, 0.0)
        )

    def start(self) -> None:
        """Take over SIGALRM and its timer."""
        self._before = signal.signal(signal.SIGALRM, self._on_alarm)
        signal.setitimer(signal.ITIMER_REAL, self._every_s, self._every_s)

    def again(self) -> None:
        """Restart the timer after a fork, which inherits signal handlers but not timers."""
        signal.setitimer(signal.ITIMER_REAL, self._every_s, self._every_s)

    def stop(self) -> None:
        """Restore the handler and the timer, unless other code has replaced them."""
        if signal.getsignal(signal.SIGALRM) == self._on_alarm:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, self._before)

    def is_lost(self) -> bool:
        """Whether other code has stopped or replaced the timer, as a decorator for timeouts does."""
        return signal.getitimer(signal.ITIMER_REAL)[1] == 0

    def _on_alarm(self, _number: int, frame: FrameType | None) -> None:
        if self._is_ticking:  # on a busy machine, the next signal arrives during the handler of the last one
            return
        try:
            self._is_ticking = True
            self._tick(frame)
        finally:
            self._is_ticking = False


class ThreadAlarm:
    """Calls `tick` every `every_s` seconds from its own thread. It cannot interrupt a blocking call."""

    NAME: Final = "sagaproof-watchdog"

    def __init__(self, tick: Tick, every_s: float) -> None:
        self._tick = tick
        self._every_s = every_s
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, name=self.NAME, daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread and join it."""
        self._ended.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._ended.wait(self._every_s):
            self._tick(None)


_ASLEEP: Final = 0.2
"""A thread that was runnable for less than this share of the time between two samples was waiting."""

_OWN_WAITS: Final = ("sagaproof._drivers.engines", "sagaproof._inject.scheduler")
"""The modules whose waits are ignored."""


class RealWait(NamedTuple):
    """A wait in real time: the user's `file:line`, and the function called there if it is known."""

    site: str
    call: str

    def __str__(self) -> str:
        return f"{self.call} at {self.site}" if self.call else self.site


class _Sample(NamedTuple):
    run: int
    frame: int
    instruction: int
    at: float
    used: float


class WaitSampler:
    """Records a wait once it has twice found a thread idle at the same instruction between two samples.

    Once is not enough: when the whole process or its virtual machine is paused, any instruction looks idle.
    """

    def __init__(self) -> None:
        self.found: dict[RealWait, None] = {}
        self._last = _Sample(0, 0, 0, 0.0, 0.0)
        self._suspected: set[tuple[CodeType, int]] = set()

    def sample(
        self,
        run: int,
        thread: int,
        frame: FrameType,
        until: FrameType | None,
        at: float,
        *,
        waited_for_cpu: float = 0.0,
    ) -> None:
        """Sample a live thread, up to the frame `until`. `waited_for_cpu` is the sum over all threads."""
        # Waiting for a worker thread or a loopback server that is at work is no idle wait.
        # The time of the process includes the threads of C libraries, such as those of a password hash.
        used = process_time() + waited_for_cpu
        # The id, not the frame itself: to hold it would keep the user's objects alive.
        sample = _Sample(run, id(frame), frame.f_lasti, at, used)
        last, self._last = self._last, sample
        is_asleep = sample[:3] == last[:3] and 0 <= sample.used - last.used < _ASLEEP * (sample.at - last.at)
        if is_asleep and thread not in parked and not _is_own_wait(frame, until):
            instruction = (frame.f_code, frame.f_lasti)
            if instruction in self._suspected:
                # The user's line is beyond `until` if a test calls a library directly, as with a test client.
                self.found.setdefault(RealWait(site_of_frame(frame), _called_by_user(frame)))
            self._suspected.add(instruction)


def _is_own_wait(frame: FrameType, until: FrameType | None) -> bool:
    """Return whether sagaproof itself is waiting, for the threads of an engine or of other sagas."""
    for inner in frames_of(frame, until):
        if is_of_user(inner):
            return False
        if str(inner.f_globals.get("__name__")).startswith(_OWN_WAITS):
            return True
    return False


def _called_by_user(frame: FrameType) -> str:
    call = ""
    for inner in frames_of(frame):
        if is_of_user(inner):
            return call
        call = inner.f_code.co_qualname
        if call.endswith(".run_forever"):
            return "event loop"
    return ""


_TICK_S: Final = 0.05
_AGAIN_S: Final = 1.0
_SHORT_LIMIT_S: Final = 1.0
_SLOWDOWN_MAX: Final = 2
_PROFILER_SLOWDOWN: Final = 10
"""How much longer code computes under a profile function, such as the one that watches a first run."""


class Watchdog:
    """Raises `SagaStopped` in a run that exceeds `limit_s`, not counting time spent waiting for a CPU.

    That includes the waits of other threads and of child processes, since the run may be waiting for them.

    In the main thread it uses SIGALRM, which also interrupts blocking calls. If the signal is taken (by
    pytest-timeout) or the run is in another thread, a thread raises the stop once no call blocks. A swallowed
    stop is raised again after a second and then on every tick; with the signal, also inside the block that
    swallows it.

    The stop may come out of any code between `begin` and `end`. `hung_at` is the `file:line` where the last
    run was first stopped. The watchdog is not reentrant.
    """

    def __init__(self, limit_s: float = 10.0) -> None:
        self.limit_s = limit_s
        self.hung_at = ""
        self._alarm: SignalAlarm | ThreadAlarm | None = None
        self._lock = threading.Lock()
        self._waits = WaitSampler()
        self._insistence = Insistence()
        self._runs = 0
        self._running = False
        self._strikes = 0
        self._due = self._begun = 0.0
        self._looked_at = 0
        self._cpu = CpuLedger()
        self._cpu_before = CpuTimes()
        """The total of `_cpu` at the first check of the run."""
        self._profiled_since: float | None = None
        """The CPU time of the process at the start of the run, if that is under a profile function."""
        self._thread = 0
        self._base: FrameType | None = None
        self._hung_sites: set[str] = set()
        self._longest_s = 0.0
        """The duration of the longest run that has ended by itself."""

    def __enter__(self) -> Self:
        self._start_alarm(with_signal=SignalAlarm.is_free())
        return self

    def _start_alarm(self, *, with_signal: bool) -> None:
        every_s = min(_TICK_S, self.limit_s / 4)
        if with_signal:
            self._alarm = SignalAlarm(self._tick, every_s)
        else:
            self._alarm = ThreadAlarm(self._tick_from_outside, every_s)
        self._alarm.start()

    def __exit__(self, *_: object) -> None:
        self.end()
        if self._alarm is not None:
            self._alarm.stop()

    def begin_in_fork(self) -> None:
        """Restart the timer or thread, which a fork does not inherit."""
        self._lock, self._cpu, self._looked_at = threading.Lock(), CpuLedger(), 0
        if isinstance(self._alarm, SignalAlarm):
            self._alarm.again()
        elif self._alarm is not None:
            self._start_alarm(with_signal=False)

    def replace_lost_alarm(self) -> None:
        """Go on with a thread if an earlier run has taken the timer for itself."""
        if isinstance(self._alarm, SignalAlarm) and self._alarm.is_lost():
            self._alarm.stop()
            self._start_alarm(with_signal=False)

    @property
    def real_waits(self) -> tuple[RealWait, ...]:
        """The sites that waited in real time in any run. Waits shorter than 50 ms are not seen."""
        return tuple(self._waits.found)

    def note_waits(self, waits: tuple[RealWait, ...]) -> None:
        """Add the real waits of another process."""
        self._waits.found.update(dict.fromkeys(waits))

    def begin(self, above: int = 0) -> None:
        """Watch everything that the caller, or the frame this many `above` it, calls from now on."""
        self._base = sys._getframe(1 + above)  # noqa: SLF001  # documented, in spite of its name
        self._thread = get_ident()
        self.hung_at = ""
        self._strikes = 0
        self._runs += 1
        self._begun = real_time.monotonic()
        self._profiled_since = None if sys.getprofile() is None else process_time()
        self._due = self._begun + self.limit_s
        self._running = True

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Stop the clock of the current run inside."""
        was_running, self._running, since = self._running, False, real_time.monotonic()
        try:
            yield
        finally:
            seconds = real_time.monotonic() - since
            self._begun, self._due = self._begun + seconds, self._due + seconds
            self._runs += 1  # samples from before do not show a wait
            self._running = was_running

    def stop_soon(self) -> None:
        """Give the current run a second to clean up, as if it had just been stopped."""
        self._strikes += 1
        self._due = real_time.monotonic() + _AGAIN_S

    def end(self) -> None:
        """Stop watching. A second call does nothing."""
        while True:
            try:
                self._end()
            except SagaStopped:  # sent while the run was already leaving
                continue
            return

    def _end(self) -> None:
        was_running, self._running = self._running, False
        with self._lock:  # waits for a check in another thread to finish
            pass
        if self.hung_at:
            self._hung_sites.add(self.hung_at)
        elif was_running:
            self._longest_s = max(self._longest_s, real_time.monotonic() - self._begun)
        if self._strikes and self._thread == get_ident():
            # A pending stop arrives here at the latest.
            for _ in range(2):
                pass
            self._insistence.disarm()
        self._base = None

    # Checks

    def _tick(self, frame: FrameType | None) -> None:
        """Check the run from a signal handler in the main thread."""
        if not self._running:
            return
        if self._thread != get_ident():
            self._tick_from_outside()
        elif frame is not None:
            why, base = self._judge(frame), self._base
            if why and base is not None:
                raise SagaStopped(why) if self._strikes == 1 else self._insistence.arm(frame, base, why)

    def _tick_from_outside(self, _: FrameType | None = None) -> None:
        """Check the run from another thread, unless it is just ending."""
        if not self._lock.acquire(blocking=False):
            return
        try:
            frame = stacks().get(self._thread) if self._running else None
            why = "" if frame is None else self._judge(frame)
            if why:
                raise_in(self._thread, stop_because(why))
        finally:
            self._lock.release()

    def _judge(self, frame: FrameType) -> str:
        """Return the reason to stop the run now, or an empty string."""
        now, base = real_time.monotonic(), self._base
        limit_s = self._limit_at(frame, now)
        total = self._cpu.update()
        if now < self._due and (self._strikes or limit_s == self.limit_s):
            self._waits.sample(self._runs, self._thread, frame, base, now, waited_for_cpu=self._cpu.own_waits)
            if self._looked_at != self._runs:
                self._looked_at, self._cpu_before = self._runs, total
            return ""
        if base is None or not _is_inside(frame, base) or (self._strikes and not _is_of_saga(frame, base)):
            return ""
        if not self._strikes and self._is_early(now, limit_s):
            return ""
        site = site_of_frame(frame, base)
        self._strikes += 1
        if self._strikes == 1:
            self.hung_at = site
            self._due = now + _AGAIN_S
        return f"hung at {site} (the limit is {self.limit_s:g} s of real time)"

    def _limit_at(self, frame: FrameType, now: float) -> float:
        """Return the limit of a run that is now at this frame.

        A saga that hangs does so under many plans, so the limit is shorter at a line where a run has hung. A
        run that is slow at any other line may still end.
        """
        if not self._hung_sites:
            return self.limit_s
        short_s = max(_SHORT_LIMIT_S, round(_SLOWDOWN_MAX * self._longest_s, 1))
        is_slow = short_s <= now - self._begun
        if is_slow and site_of_frame(frame, self._base) in self._hung_sites:
            return min(short_s, self.limit_s)
        return self.limit_s

    def _is_early(self, now: float, limit_s: float) -> bool:
        """Extend the deadline by the time that was not the saga's own, and return whether time is left."""
        if self._looked_at != self._runs:
            return False
        passed = now - self._begun
        spent = passed - lost_to_load(self._cpu_before, self._cpu.total, passed)
        left = limit_s - (spent - self._profiler_overhead(spent))
        self._due = max(self._due, now + left)
        return left > 0

    def _profiler_overhead(self, spent: float) -> float:
        """Estimate how many of the seconds that the run has `spent` went to a profile function."""
        if self._profiled_since is None:
            return 0.0
        # The CPU time starts again in a fork, and several threads can use more of it than has passed.
        computed = min(max(process_time() - self._profiled_since, 0.0), spent)
        return computed - computed / _PROFILER_SLOWDOWN


def _is_inside(frame: FrameType, base: FrameType) -> bool:
    """Return whether a stack is below `base`, and not inside the watchdog."""
    if frame is base or frame.f_code is Watchdog.end.__code__:
        return False
    root = _root(frame, base)
    # A greenlet's stack does not end in the same frame as that of the base.
    return root.f_back is base or root is not _root(base)


def _root(frame: FrameType, until: FrameType | None = None) -> FrameType:
    for root in frames_of(frame, until):
        frame = root
    return frame


def _is_of_saga(frame: FrameType, base: FrameType) -> bool:
    """Return whether any code but sagaproof's is running. sagaproof is about to end the run anyway."""
    return not _is_ours(frame) or any(
        is_of_user(inner) or ("-packages" in inner.f_code.co_filename and not _is_ours(inner))
        for inner in frames_of(frame, base)
    )


def _is_ours(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("sagaproof.")
