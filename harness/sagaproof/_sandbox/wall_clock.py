"""The wall clock of a run: `time.time`, `datetime.now` and every other way to read the date.

time-machine patches these functions in C, so references taken earlier (`default_factory=datetime.now`) are
covered and the datetime classes stay as they are.
"""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from weakref import WeakKeyDictionary

from sagaproof._sandbox import real_time
from sagaproof._sandbox.patching import require

__all__ = ["wall_clock"]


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
            restore.callback(setattr, module, name, getattr(module, name))
            setattr(module, name, original)
        yield


with _unpatched():
    import time_machine


@contextmanager
def wall_clock(read_ns: Callable[[], int | None]) -> Iterator[None]:
    """Answer wall-clock reads with `read_ns()`, or with real time where that returns None.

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
