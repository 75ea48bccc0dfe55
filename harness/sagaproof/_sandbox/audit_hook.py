"""One audit hook for all listeners. CPython cannot remove a hook, so it is installed once and then idles."""

import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, Final

type Listener = Callable[[str, tuple[Any, ...]], None]

_listeners: Final[dict[str, tuple[Listener, ...]]] = {}


def listen(events: Collection[str], listener: Listener) -> None:
    """Add a listener of these audit events, unless it is one already."""
    _install()
    for event in events:
        _listeners[event] = (*_others(event, listener), listener)


@contextmanager
def listening(events: Collection[str], listener: Listener) -> Iterator[None]:
    """The same, for the duration of the block."""
    listen(events, listener)
    try:
        yield
    finally:
        for event in events:
            if others := _others(event, listener):
                _listeners[event] = others
            else:
                _listeners.pop(event, None)


def _others(event: str, listener: Listener) -> tuple[Listener, ...]:
    return tuple(other for other in _listeners.get(event, ()) if other != listener)


@cache
def _install() -> None:
    sys.addaudithook(_hook)


def _hook(event: str, args: tuple[Any, ...]) -> None:
    if event in _listeners:
        for listener in _listeners.get(event, ()):
            listener(event, args)
