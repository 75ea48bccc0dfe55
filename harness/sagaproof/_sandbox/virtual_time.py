"""Virtual time for the threads of a run: sleeps, clocks, event loops and thread pools.

Waits other than `time.sleep` and those of an event loop (`Event.wait(timeout)`, sockets, subprocesses) stay
real; the watchdog reports them.
"""

import math
import operator
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from threading import get_ident
from types import ModuleType
from typing import Final, Self, SupportsIndex

from sagaproof._sandbox import real_time
from sagaproof._sandbox.active_run import (
    MONOTONIC_START,
    SECONDS_MAX,
    ActiveRun,
    OnIdle,
    OnSleep,
    run_of_thread,
)
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.idle_threads import loop_thread_of
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.ordered_sets import ordered_task_sets
from sagaproof._sandbox.stdlib_patches import is_patched
from sagaproof._sandbox.strands import tasks_are_strands
from sagaproof._sandbox.thread_pools import current_job, pending_jobs, pools_follow_runs
from sagaproof._sandbox.time_imports import Rebinding
from sagaproof._sandbox.user_loops import loops_follow_runs, switch_loops
from sagaproof._sandbox.wall_clock import is_frozen, patch_freezegun, unfrozen, wall_clock
from sagaproof._world.clock import START, Clock
from sagaproof.errors import UsageError

__all__ = ["MONOTONIC_START", "SECONDS_MAX", "OnSleep", "VirtualTime"]

_GIVEN_WAY_S: Final = 0.001
_TOO_LONG_S: Final = 9_223_372_036
_TIMES_EVERY_REQUEST: Final = frozenset({"httpx._client", "httpx2._client"})
_NS: Final = 1_000_000_000


class VirtualTime:
    """Puts virtual time in place for a whole campaign; real outside of runs, and for all other threads.

    While a run is active, its thread and the threads started since `begin` see the run's clock, and
    `time.sleep` moves it instead of waiting. Threads that were alive at `begin` keep real time. Names that
    user modules imported early are bound too, see `Rebinding`, and all is put back at the end.
    """

    _installed: VirtualTime | None = None

    def __init__(self, *, seconds_max: float = SECONDS_MAX) -> None:
        self._seconds_max = seconds_max
        self._setup: tuple[Clock, dict[int, threading.Thread]] | None = None
        self._patches = ExitStack()
        self._freezegun_patched = False
        self._rebinding: Rebinding | None = None

    def __enter__(self) -> Self:
        if VirtualTime._installed is not None:
            raise UsageError(
                "virtual time is already active",
                advice="Explorations cannot be nested. Do not start one inside an explored test.",
            )
        with ExitStack() as patches:
            patches.enter_context(wall_clock(self._wall_ns))
            patches.enter_context(loops_follow_runs())
            patches.enter_context(pools_follow_runs())
            patches.enter_context(tasks_are_strands())
            patches.enter_context(ordered_task_sets())
            self._replace_functions(patches)
            self._freezegun_patched = patch_freezegun(patches, self._wall_ns)
            self._patches = patches.pop_all()
        VirtualTime._installed = self
        return self

    def __exit__(self, *_: object) -> None:
        self.pause()
        VirtualTime._installed = None
        self._patches.close()

    def _replace_functions(self, patches: ExitStack) -> None:
        # A clock that the test has patched stays. A patched `sleep` only saves time, as virtual time does.
        names = [name for name in real_time.NAMES if name == "sleep" or not is_patched(time, name)]
        before = {name: unfrozen(name, getattr(time, name)) for name in names}
        stand_ins = {name: getattr(_FUNCTIONS, name) for name in names}
        real = ModuleType("time", time.__doc__)
        vars(real).update(vars(time), **before)
        self._rebinding = Rebinding({before[name]: stand_ins[name] for name in before}, real)
        patches.callback(self._rebinding.restore)
        patches.callback(_set_in_time, before)
        _set_in_time(stand_ins)
        self._rebinding.scan()

    def scan_imports(self) -> None:
        """Bind the names in modules that were imported since the last scan."""
        if self._rebinding is not None:
            self._rebinding.scan()
        if VirtualTime._installed is self and not self._freezegun_patched:
            self._freezegun_patched = patch_freezegun(self._patches, self._wall_ns)

    def prepare(self, clock: Clock) -> None:
        """Start a set-up phase, which lasts until `begin` or `pause`. A run in progress ends.

        Wall-clock reads in the calling thread give the time of `clock` without setting `clock.asked`.
        Sleeps, monotonic clocks and event loops stay real.
        """
        self.pause()
        self._setup = (clock, {get_ident(): threading.current_thread()})

    def begin(self, clock: Clock, on_sleep: OnSleep, on_idle: OnIdle | None = None) -> None:
        """Start a run in the calling thread, which may be any thread and may be running an event loop."""
        self.scan_imports()
        self._setup = None
        ActiveRun.current = ActiveRun(clock, on_sleep, self._seconds_max)
        ActiveRun.current.on_idle = on_idle
        switch_loops()

    def adopt(self) -> None:
        """Add the calling thread to the current run or set-up phase, until that ends."""
        run, setup = ActiveRun.current, self._setup
        if run is not None:
            run.adopt()
            run.foreground.add(get_ident())
            switch_loops()
        elif setup is not None:
            setup[1][get_ident()] = threading.current_thread()

    def pause(self) -> None:
        """End the run or set-up phase: all threads have real time again."""
        self._setup = ActiveRun.current = None
        switch_loops()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Give the calling thread real time inside. The run's other threads keep its time."""
        run = run_of_thread()
        if run is None:
            yield
            return
        has_adopted = run.has_adopted
        run.release()
        try:
            yield
        finally:
            run.adopt()
            run.has_adopted = has_adopted

    def _wall_ns(self) -> int | None:
        """The virtual wall clock of the calling thread, if it has one."""
        run, setup = run_of_thread(), self._setup
        if run is not None:
            clock = run.clock
            clock.asked = True
        elif setup is not None and _is_among(setup[1]):
            clock = setup[0]
        else:
            return None
        return int(START) * _NS + round((clock.elapsed + clock.skew) * _NS)


def _is_among(threads: Mapping[int, threading.Thread]) -> bool:
    """Whether the calling thread is one of these, or an anyio worker of one. An ident may be in use again."""
    ident = get_ident()
    for thread in threading.enumerate():  # `current_thread` would register a thread that C code has started
        if thread.ident == ident:
            return threads.get(ident) is thread or loop_thread_of(thread) in threads
    return False


def _set_in_time(functions: Mapping[str, object]) -> None:
    """Set attributes of `time`, except those that freezegun holds now: it restores them itself."""
    for name, function in functions.items():
        if not is_frozen(getattr(time, name)):
            setattr(time, name, function)


class _Functions:
    """The stand-ins, as bound methods: unlike functions they stay what they are in the body of a class."""

    def _timed(self) -> Clock | None:
        """Return the clock of the current run, noting that the saga may have a deadline."""
        run = run_of_thread()
        if run is None:
            return None
        run.clock.timed = True
        return run.clock

    def _timed_unless_httpx(self) -> Clock | None:
        """Like `_timed`, but ignore httpx, which reads `perf_counter` on every request."""
        caller = sys._getframe(1).f_back  # noqa: SLF001  # none if called from C in a new thread
        if caller is None or caller.f_globals.get("__name__") not in _TIMES_EVERY_REQUEST:
            return self._timed()
        run = run_of_thread()
        return None if run is None else run.clock

    def sleep(self, seconds: SupportsIndex | float, /) -> None:
        """Move virtual time on by `seconds`. Raises `SagaStopped` past the budget of the run."""
        length = _length(seconds)
        run = run_of_thread()
        if run is None:
            real_time.sleep(length)
            return
        if is_finalizing():
            return
        clock = run.clock
        has_threads = get_ident() != run.owner or threading.active_count() > run.thread_count
        if has_threads or run.has_adopted or pending_jobs(run):
            # Somebody may be waiting for another thread of the run: let it have its turn.
            real_time.sleep(min(length, _GIVEN_WAY_S))
        if job := current_job():
            job.give_way()
        clock.sleep(length)
        run.on_sleep(length)
        if clock.spent > run.seconds_max:
            raise SagaStopped(
                f"took more than {run.seconds_max / 86400:g} days of virtual time, possibly in an endless "
                f"backoff. It last slept {length:g} s at {caller_site()}"
            )

    def monotonic(self) -> float:
        """Seconds of a clock that never goes back."""
        clock = self._timed()
        return MONOTONIC_START + clock.elapsed if clock is not None else real_time.monotonic()

    def monotonic_ns(self) -> int:
        """Nanoseconds of the same clock."""
        clock = self._timed()
        return _ns(clock) if clock is not None else real_time.monotonic_ns()

    def perf_counter(self) -> float:
        """Seconds of a clock for measuring; in virtual time the same as `monotonic`."""
        clock = self._timed_unless_httpx()
        return MONOTONIC_START + clock.elapsed if clock is not None else real_time.perf_counter()

    def perf_counter_ns(self) -> int:
        """Nanoseconds of the same clock."""
        clock = self._timed_unless_httpx()
        return _ns(clock) if clock is not None else real_time.perf_counter_ns()


_FUNCTIONS: Final = _Functions()


def _ns(clock: Clock) -> int:
    return round((MONOTONIC_START + clock.elapsed) * _NS)


def _length(seconds: SupportsIndex | float) -> float:
    """What `time.sleep` would make of its argument, with its errors."""
    length = seconds if isinstance(seconds, float) else operator.index(seconds)
    if math.isnan(length):
        msg = "Invalid value NaN (not a number)"
        raise ValueError(msg)
    if length < 0:
        msg = "sleep length must be non-negative"
        raise ValueError(msg)
    if length > _TOO_LONG_S:
        msg = "timestamp too large to convert to C _PyTime_t"
        raise OverflowError(msg)
    return float(length)
