"""Intercept aiohttp at its connector, below middlewares and its own retry."""

import asyncio
import errno
import os
from collections.abc import Callable
from contextlib import ExitStack, suppress
from types import ModuleType
from typing import Any, Final

import aiohttp
from aiohttp.client_proto import ResponseHandler
from aiohttp.connector import Connection

from sagaproof._intercept.cassettes import played
from sagaproof._intercept.forwarding import require_local, send_over_socket, serialized
from sagaproof._intercept.interceptors import PATCHES, Result, handler_for
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.asyncio_compat import has_ready_callbacks
from sagaproof._sandbox.greenlet_bridge import is_bridged, wait
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import Failure, Request, Response, Target, Truncated

_BEFORE_DEADLINE: Final = 0.98
"""A fault lasts this share of the total timeout, so that aiohttp's own timer does not fire as well."""

_ITERATIONS_MAX: Final = 100
"""How many iterations of the loop other tasks get. One that polls with `sleep(0)` never starts to wait."""


def install(_library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every connector."""
    require(aiohttp.BaseConnector, "connect", "req", "traces", "timeout")
    require(Connection, "__init__", "connector", "key", "protocol", "loop")
    PATCHES.wrap(aiohttp.BaseConnector, "connect", _connect)
    PATCHES.wrap(aiohttp.ClientSession, "_request", _on_running_loop)


def _on_running_loop(original: Callable[..., Any], session: Any, *args: Any, **kwargs: Any) -> Any:
    """Move a session that an earlier run has opened to the loop of this run. In production there is one."""
    with suppress(RuntimeError):  # no loop is running, and aiohttp says so itself
        for owner in (session, session.connector):
            if owner is not None and require(owner, "_loop").is_closed():
                owner._loop = asyncio.get_running_loop()  # noqa: SLF001
    return original(session, *args, **kwargs)


async def _connect(original: Callable[..., Any], connector: Any, req: Any, traces: Any, timeout: Any) -> Any:  # noqa: ASYNC109
    """Handle the whole request here, and return a connection that replays its outcome."""
    url = req.url
    target = Target.http(req.method, url.scheme, url.raw_host or "", url.port, url.raw_path)
    handler = None if "upgrade" in req.headers else handler_for(target)
    if handler is None:
        require_local(target)
        return await original(connector, req, traces, timeout)
    body = req.body if isinstance(req.body, bytes) else bytes(await req.body.as_bytes())
    total_s = timeout.total * _BEFORE_DEADLINE if timeout.total else None
    timeout_s = min(filter(None, (timeout.sock_read, total_s)), default=None)
    request = Request(target, _send, url.raw_query_string, list(req.headers.items()), body, timeout_s)
    result = await handler.handle_async(request)
    if result.outcome is Failure.REFUSED:
        refused = OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
        raise tagged(aiohttp.ClientConnectorError(req.connection_key, refused), result.call)
    loop = asyncio.get_running_loop()
    protocol = _Replay(loop, result, is_total=timeout_s != timeout.sock_read)
    protocol.connection_made(_Discard())
    return Connection(connector, req.connection_key, protocol, loop)


def _send(request: Request) -> Response | Failure:
    """Forward from a thread, because the server may run on this event loop."""
    if (recorded := played(request)) is not None:  # a cassette may belong to this thread
        return recorded
    if not is_bridged():
        return send_over_socket(request)
    outcome = wait(asyncio.to_thread(send_over_socket, request))
    wait(_until_others_wait())
    return outcome


async def _until_others_wait() -> None:
    """Let the other tasks get as far as they would with a slow server, however quick the thread was."""
    loop = asyncio.get_running_loop()
    for _ in range(_ITERATIONS_MAX):
        if not has_ready_callbacks(loop):
            return
        await asyncio.sleep(0)


class _Replay(ResponseHandler):
    """Feeds an outcome to aiohttp's own parser when the response is first read."""

    def __init__(self, loop: asyncio.AbstractEventLoop, result: Result, *, is_total: bool) -> None:
        super().__init__(loop)
        self._result: Result | None = result
        self._is_total = is_total

    async def read(self) -> Any:
        if self._result is not None:
            (outcome, call), self._result = self._result, None
            await asyncio.sleep(0)  # the task that writes the request body finishes first
            if outcome is Failure.TIMEOUT:
                text = "Timeout on reading data from socket"
                raise tagged(TimeoutError() if self._is_total else aiohttp.SocketTimeoutError(text), call)
            if isinstance(outcome, Failure):
                raise tagged(aiohttp.ClientOSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET)), call)
            self.data_received(serialized(outcome))
            self.force_close()  # whatever the headers say, this connection is not for the pool
            if isinstance(outcome, Truncated) or outcome.native is not None:  # its length may not be given
                self.connection_lost(None)
        return await super().read()


class _Discard(asyncio.Transport):
    """A transport that drops what is written to it."""

    def write(self, data: object) -> None:
        pass

    def is_closing(self) -> bool:
        return False

    def close(self) -> None:
        pass

    def abort(self) -> None:
        pass
