"""The wall clock of a run: `time.time`, `datetime.now` and every other way to read the date.

time-machine patches these functions in C, so references taken earlier (`default_factory=datetime.now`) are
covered and the datetime classes stay as they are.

freezegun may start and stop before, during or after virtual time, and is never imported here. While active,
it decides what the wall clock says. It also freezes the monotonic clocks; in a run these still advance with
virtual time, so a retry loop with a deadline ends.
"""

import datetime as dt
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from typing import Any, Final
from weakref import WeakKeyDictionary

from sagaproof._sandbox import real_time
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.patching import require
from sagaproof._world.clock import START

_API: Final = "freezegun.api"


def is_frozen(function: object) -> bool:
    """Whether a function of `time` is one of freezegun's replacements."""
    return getattr(function, "__module__", None) == _API


def unfrozen(name: str, function: Callable[..., Any]) -> Callable[..., Any]:
    """The function that freezegun will restore as `time.<name>`, or `function` if that is not frozen."""
    return getattr(sys.modules[_API], f"real_{name}") if is_frozen(function) else function


def patch_freezegun(patches: ExitStack, wall_ns: Callable[[], int | None]) -> bool:
    """Make freezegun's clocks advance with virtual time until `patches` closes. False if it is not loaded."""
    api: Any = sys.modules.get(_API)
    if not hasattr(api, "freeze_time"):  # it may be half imported
        return False
    tick = api.TickingDateTimeFactory.__call__

    def elapsed() -> float:
        run = run_of_thread()
        if run is None:
            return 0.0
        run.clock.timed = True
        return 0.0 if any(api.tick_flags[-1:]) else run.clock.elapsed

    def virtual_tick(factory: Any) -> Any:
        """A ticking freeze may have been started on one clock and be read on the other."""
        now, started = wall_ns(), api.real_datetime.timestamp(factory.start)
        started_virtual = abs(started - START) < abs(started - real_time.time())
        if started_virtual is (now is not None):
            return tick(factory)
        return factory.time_to_freeze + timedelta(seconds=0 if now is None else now / 1e9 - START)

    attributes_of = require(api, "_get_module_attributes")

    def without_imports(module: Any) -> Any:
        """A freeze reads each name of each module, which would resolve our lazy imports in a run."""
        is_ours = str(getattr(module, "__name__", "")).startswith("sagaproof")
        return list(vars(module).items()) if is_ours else attributes_of(module)

    seconds, nanoseconds = require(api, "_get_fake_monotonic"), require(api, "_get_fake_monotonic_ns")
    replacements: list[tuple[Any, str, Any]] = [
        (api.TickingDateTimeFactory, "__call__", virtual_tick),
        (api, "_get_module_attributes", without_imports),
        (api, "_get_fake_monotonic", lambda: seconds() + elapsed()),
        (api, "_get_fake_monotonic_ns", lambda: nanoseconds() + round(elapsed() * 1e9)),
    ]
    for owner, name, replacement in replacements:
        patches.callback(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, replacement)
    return True


@contextmanager
def _unpatched() -> Iterator[None]:
    """Put the built-in clock functions and classes back for a moment, in case freezegun or a mock is active.

    time-machine takes what it finds at import for C functions, and refuses to start under freezegun.
    """
    functions = ("time", "time_ns", "gmtime", "localtime", "strftime")
    originals = [(time, name, getattr(real_time.MODULE, name)) for name in functions]
    for name in ("date", "datetime"):
        bases = getattr(getattr(dt, name), "__mro__", ())
        originals += [
            (dt, name, cls) for cls in bases if (cls.__module__, cls.__name__) == ("datetime", name)
        ]
    with ExitStack() as restore:
        for module, name, original in originals:
            names = vars(module)  # `getattr` would hide a test's mock from sagaproof, so it would be lost
            restore.callback(names.__setitem__, name, names[name])
            names[name] = original
        yield


with _unpatched():
    import time_machine


@contextmanager
def wall_clock(read_ns: Callable[[], int | None]) -> Iterator[None]:
    """Serve wall-clock reads with `read_ns()`, or with real time where that returns None.

    time-machine asks the last traveller on its stack. Ours stays at the bottom, so the user's own
    `travel` wins, in whichever order the two start and stop.
    """
    real_ns = time_machine.escape_hatch.time.time_ns
    stack = require(time_machine, "traveller_stack")
    require(require(time_machine, "Traveller"), "time_ns")

    def time_ns() -> int:
        virtual = read_ns()
        return real_ns() if virtual is None else virtual

    travel = time_machine.travel(0, tick=False)
    with _unpatched():
        traveller = travel.start()
    traveller.time_ns = time_ns  # type: ignore[method-assign]
    stack.insert(0, stack.pop())
    try:
        for name in ("_tick", "_requested", "_destination_timestamp_ns"):
            require(traveller, name)
        with _virtual_ticks(read_ns):
            yield
    finally:
        stack[:] = [*(other for other in stack if other is not traveller), traveller]
        travel.stop()


@contextmanager
def _virtual_ticks(read_ns: Callable[[], int | None]) -> Iterator[None]:
    """Make the user's `travel(tick=True)` advance with virtual time, so that every run reads the same."""
    original = time_machine.Traveller.time_ns
    first_read: WeakKeyDictionary[time_machine.Traveller, int] = WeakKeyDictionary()

    def time_ns(traveller: time_machine.Traveller) -> int:
        now = read_ns() if traveller._tick else None  # noqa: SLF001
        if now is None:
            return original(traveller)
        if traveller not in first_read or not traveller._requested:  # noqa: SLF001  # `move_to` resets it
            original(traveller)
            first_read[traveller] = now
        return traveller._destination_timestamp_ns + now - first_read[traveller]  # noqa: SLF001

    time_machine.Traveller.time_ns = time_ns  # type: ignore[method-assign,assignment]
    try:
        yield
    finally:
        time_machine.Traveller.time_ns = original  # type: ignore[method-assign]
