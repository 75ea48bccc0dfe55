"""Cooperation with freezegun, which may start and stop before, during or after virtual time.

freezegun decides what the wall clock says. It also freezes the monotonic clocks; in a run these still advance
by the virtual time that has passed, so a retry loop with a deadline ends. freezegun is never imported here.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import ExitStack
from datetime import timedelta
from typing import Any, Final

from sagaproof._sandbox import real_time
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.patching import require
from sagaproof._world.clock import START

__all__ = ["is_frozen", "patch_freezegun", "unfrozen"]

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
    seconds, nanoseconds = require(api, "_get_fake_monotonic"), require(api, "_get_fake_monotonic_ns")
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

    for owner, name, replacement in (
        (api, "_get_fake_monotonic", lambda: seconds() + elapsed()),
        (api, "_get_fake_monotonic_ns", lambda: nanoseconds() + round(elapsed() * 1e9)),
        (api.TickingDateTimeFactory, "__call__", virtual_tick),
    ):
        patches.callback(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, replacement)
    return True
