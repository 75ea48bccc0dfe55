"""One audit hook for all listeners. CPython cannot remove a hook, so it is installed once and then idles."""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, Final, TypeAlias

Listener: TypeAlias = Callable[[str, tuple[Any, ...]], None]

_listeners: Final[dict[str, Listener]] = {}


def listen(events: Collection[str], listener: Listener) -> None:
    """Make `listener` the only listener of these audit events."""
    _install()
    _listeners.update(dict.fromkeys(events, listener))


@contextmanager
def listening(events: Collection[str], listener: Listener) -> Iterator[None]:
    """The same, for the duration of the block."""
    listen(events, listener)
    try:
        yield
    finally:
        for event in events:
            _listeners.pop(event, None)


@cache
def _install() -> None:
    sys.addaudithook(_hook)


def _hook(event: str, args: tuple[Any, ...]) -> None:
    if event in _listeners and (listener := _listeners.get(event)):
        listener(event, args)
