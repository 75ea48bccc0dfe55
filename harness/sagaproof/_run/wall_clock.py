"""The wall clock of a run: `time.time`, `datetime.now` and every other way to read the date.

time-machine patches these functions in C, so references taken earlier (`default_factory=datetime.now`) are
covered and the datetime classes stay as they are.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import time_machine

__all__ = ["wall_clock"]

_DATETIME: Final = next(cls for cls in dt.datetime.__mro__ if cls.__module__ == "datetime")


@contextmanager
def wall_clock(read_ns: Callable[[], int | None]) -> Iterator[None]:
    """Answer wall-clock reads with `read_ns()`, or with real time where that returns None.

    time-machine asks the last traveller on its stack. Ours stays at the bottom, so the user's own
    `travel` wins, in whichever order the two start and stop.
    """
    real_ns = time_machine.escape_hatch.time.time_ns
    stack = time_machine.traveller_stack

    def time_ns() -> int:
        virtual = read_ns()
        return real_ns() if virtual is None else virtual

    travel = time_machine.travel(0, tick=False)
    traveller = _start(travel)
    traveller.time_ns = time_ns  # type: ignore[method-assign]
    stack.insert(0, stack.pop())
    try:
        yield
    finally:
        stack[:] = [*(other for other in stack if other is not traveller), traveller]
        travel.stop()


def _start(travel: time_machine.travel) -> time_machine.Traveller:
    """Start travelling, also under freezegun: it replaces the class in `datetime`, and so takes priority."""
    current = dt.datetime
    dt.datetime = _DATETIME  # type: ignore[misc,assignment]
    try:
        return travel.start()
    finally:
        dt.datetime = current  # type: ignore[misc]
