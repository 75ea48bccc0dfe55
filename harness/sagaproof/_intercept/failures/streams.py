"""The streams in the arguments of an HTTP call, which a failed attempt uses up."""

import inspect
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._wire.normalize import is_mock


def with_contents(value: Any, *, rewinds: bool = False) -> Any:
    """Replace each stream in a body by what is left in it, without moving it. httpx `rewinds` its files."""
    if type(value) is dict:
        return {name: with_contents(inner, rewinds=rewinds) for name, inner in value.items()}
    if type(value) in {list, tuple}:
        return [with_contents(inner, rewinds=rewinds) for inner in value]
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        frame = value.gi_frame if inspect.isgenerator(value) else value.ag_frame
        return b"" if frame is None else value
    if _is_file(value):
        with suppress(OSError, ValueError, AttributeError):  # it is closed, or cannot seek
            position = value.tell()
            value.seek(0 if rewinds else position)
            try:
                content = value.read()
            finally:
                value.seek(position)
            return content.encode(errors="replace") if isinstance(content, str) else content
    return value


def consume(library: str, options: Mapping[str, Any], *, has_connected: bool) -> None:
    """Read what a client reads in one attempt. Only requests encodes its files before it connects."""
    if has_connected:
        _read([options.get(name) for name in ("files", "data", "content", "body")])
    elif library == "requests":
        _read(options.get("files"))


def _read(value: Any) -> None:
    if type(value) in {dict, list, tuple}:
        for inner in value.values() if type(value) is dict else value:
            _read(inner)
    elif _is_file(value):
        value.read()
    elif issubclass(type(value), Iterator) and not is_mock(value):
        deque(value, maxlen=0)
    elif inspect.isasyncgen(value):
        wait(_read_async(value))


async def _read_async(chunks: Any) -> None:
    async for _ in chunks:
        pass


def _is_file(value: Any) -> bool:
    read = None if is_mock(value) else getattr(value, "read", None)
    return callable(read) and not inspect.iscoroutinefunction(read)
