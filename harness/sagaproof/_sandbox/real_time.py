"""The real functions of `time`, whatever virtual time, freezegun or time-machine have patched."""

import sys
from collections.abc import Callable
from importlib.machinery import BuiltinImporter, ModuleSpec
from importlib.util import module_from_spec
from typing import Final

NAMES: Final = ("sleep", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns")
"""The attributes of `time` that `VirtualTime` replaces. The wall clock is patched by `WallClock`."""

# A second instance of the module has its own function objects. freezegun, which replaces the usual ones in
# every loaded module, does not recognise these.
MODULE: Final = module_from_spec(ModuleSpec("time", BuiltinImporter))  # type: ignore[arg-type]
BuiltinImporter.exec_module(MODULE)

sleep: Callable[[float], None] = MODULE.sleep
monotonic: Callable[[], float] = MODULE.monotonic
monotonic_ns: Callable[[], int] = MODULE.monotonic_ns
perf_counter: Callable[[], float] = MODULE.perf_counter
perf_counter_ns: Callable[[], int] = MODULE.perf_counter_ns


def time_ns() -> int:
    """Nanoseconds since the epoch."""
    time_machine = sys.modules.get("time_machine")
    if time_machine is not None and time_machine.escape_hatch.is_travelling():
        return int(time_machine.escape_hatch.time.time_ns())
    return int(MODULE.time_ns())


def time() -> float:
    """Seconds since the epoch."""
    return time_ns() / 1e9
