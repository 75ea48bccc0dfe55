"""Tell whether code runs in a finalizer that the garbage collector has called.

The collector starts at any allocation, also inside one of our hooks. What a finalizer then does belongs to no
run: its moment differs between runs, and the object may be left from an earlier one. A hook that handled it
would also be entered twice.
"""

import gc
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

_MIDDLE_PER_FULL: Final = 100
"""The collections of the middle generation between two full ones. Python's default is 10."""


class _Latest:
    """The collector's latest report. `start` and `stop` are two names for one slot."""

    __slots__ = ("start",)


_Latest.stop = _Latest.start  # type: ignore[attr-defined]

_latest: Final[Any] = _Latest()
_latest.stop = None
_of_thread: Final = threading.local()

# The collector calls each with "start" or "stop" and a new report. They are not written in Python, where a
# signal handler could run: the collector would swallow its exception, such as Ctrl-C or the watchdog's stop.
_CALLBACKS: Final = (partial(setattr, _latest), partial(setattr, _of_thread))


@contextmanager
def watching_finalizers() -> Iterator[None]:
    """Make `is_finalizing` work inside."""
    gc.callbacks.extend(_CALLBACKS)
    try:
        yield
    finally:
        for callback in _CALLBACKS:
            gc.callbacks.remove(callback)
        _latest.stop = None  # another thread may be collecting, and its stop will not be reported


@contextmanager
def fewer_full_collections() -> Iterator[None]:
    """Walk the whole heap less often inside. What survives a run is mostly a history that is kept."""
    young, middle, old = gc.get_threshold()
    gc.set_threshold(young, middle, max(old, _MIDDLE_PER_FULL))
    try:
        yield
    finally:
        gc.set_threshold(young, middle, old)


def is_finalizing() -> bool:
    """Whether the calling thread is inside a garbage collection. Other threads go on meanwhile."""
    return getattr(_of_thread, "start", False) is _latest.start
