"""Threads that poll for work of an engine. They count as blocked, which their stacks do not show."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import get_ident
from typing import Final

__all__ = ["is_polling", "polling"]

_threads: Final[list[int]] = []


@contextmanager
def polling() -> Iterator[None]:
    """Mark the calling thread as waiting, so that the engine's event loop may advance the clock."""
    _threads.append(get_ident())
    try:
        yield
    finally:
        _threads.remove(get_ident())


def is_polling(ident: int) -> bool:
    """Whether the thread with this ident is inside `polling`."""
    return ident in _threads
