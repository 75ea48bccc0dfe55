"""The real functions of `time`, whatever virtual time, freezegun or time-machine have patched."""

from __future__ import annotations

from collections.abc import Callable
from importlib.machinery import BuiltinImporter, ModuleSpec
from importlib.util import module_from_spec
from typing import Final

__all__ = [
    "NAMES",
    "monotonic",
    "monotonic_ns",
    "perf_counter",
    "perf_counter_ns",
    "sleep",
    "time",
    "time_ns",
]

NAMES: Final = ("sleep", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns")
"""The attributes of `time` that `VirtualTime` replaces. The wall clock is patched by `WallClock`."""

# A second instance of the module has its own function objects. freezegun, which replaces the usual ones in
# every loaded module, does not recognise these.
_time = module_from_spec(ModuleSpec("time", BuiltinImporter))  # type: ignore[arg-type]
BuiltinImporter.exec_module(_time)

sleep: Callable[[float], None] = _time.sleep
monotonic: Callable[[], float] = _time.monotonic
monotonic_ns: Callable[[], int] = _time.monotonic_ns
perf_counter: Callable[[], float] = _time.perf_counter
perf_counter_ns: Callable[[], int] = _time.perf_counter_ns


def time_ns() -> int:
    """Nanoseconds since the epoch."""
    import time_machine  # noqa: PLC0415  # not needed to start the command line

    if time_machine.escape_hatch.is_travelling():
        return time_machine.escape_hatch.time.time_ns()
    return int(_time.time_ns())


def time() -> float:
    """Seconds since the epoch."""
    return time_ns() / 1e9
