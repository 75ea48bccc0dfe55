"""Intercept aiosmtplib: sessions with the mail fake at the connection, and observed messages at `sendmail`.

Nothing that is sent to a simulated server is encrypted.
"""

import asyncio
import errno
import os
import sys
from collections.abc import Callable
from contextlib import ExitStack
from types import ModuleType
from typing import Any

from sagaproof._intercept.failures.libraries import aiosmtplib_error
from sagaproof._intercept.interceptors import PATCHES, Handler, handler_for
from sagaproof._intercept.mail import (
    accept_stages,
    error_on_open_connection,
    is_mail_observed,
    mail_request,
    raw_fields,
)
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import MAIL_SEND, Failure, Response
from sagaproof._wire.smtp import SmtpSession, smtp_target


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every client that connects by host and port. Needs aiosmtplib 4 or later."""
    protocol = require(library.protocol, "SMTPProtocol")
    PATCHES.wrap(library.SMTP, "_create_connection", _create_connection)
    PATCHES.wrap(library.SMTP, "sendmail", _sendmail)
    PATCHES.wrap(protocol, "read_response", _read_response)


class _Transport(asyncio.Transport):
    """The connection of a session. The server works while the client waits for a reply, in its task.

    Without a `handler`, it accepts everything.
    """

    def __init__(self, handler: Handler | None, session: SmtpSession) -> None:
        super().__init__()
        self._handler = handler
        self._is_closed = False
        self.session = session
        self.protocol: Any = None

    async def run(self) -> None:
        if self._handler is None:
            accept_stages(self.session)
            return
        for stage in self.session.stages():
            self.session.resolve(stage, *await self._handler.handle_async(stage))

    def write(self, data: Any) -> None:
        self.session.receive(data)

    def is_closing(self) -> bool:
        return self._is_closed

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self.protocol.connection_lost(None)

    def abort(self) -> None:
        self.close()  # nothing is buffered

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return self if name == "sslcontext" and self.session.is_encrypted else default


class _Loop:
    """An event loop whose connections are a `_Transport`."""

    def __init__(self, loop: asyncio.AbstractEventLoop, transport: _Transport) -> None:
        self._loop = loop
        self._transport = transport

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)

    async def create_connection(self, make_protocol: Callable[[], Any], **_options: Any) -> tuple[Any, Any]:
        transport = self._transport
        if transport.session.failure is Failure.REFUSED:
            raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
        transport.protocol = make_protocol()
        transport.protocol.connection_made(transport)
        return transport, transport.protocol

    async def start_tls(self, transport: _Transport, *_args: Any, **_options: Any) -> _Transport:
        return transport


async def _create_connection(original: Callable[..., Any], client: Any, timeout: float | None) -> Any:  # noqa: ASYNC109
    target = smtp_target(client.hostname or "localhost", int(client.port or 25))
    has_own_socket = client.sock or client.socket_path
    handler = None if has_own_socket else handler_for(target)
    client.sagaproof_has_fake = handler is not None
    if handler is None:
        if has_own_socket or not is_mail_observed():
            return await original(client, timeout)
        if is_loopback(target.host):
            try:
                return await original(client, timeout)
            except sys.modules["aiosmtplib"].SMTPConnectError as error:
                if not isinstance(error.__cause__, OSError):  # else nothing listens there
                    raise
    session = client.sagaproof_session = SmtpSession(target, timeout, is_encrypted=client.use_tls)
    transport, loop = _Transport(handler, session), client.loop
    await transport.run()
    client.loop = _Loop(loop, transport)
    try:
        return await original(client, timeout)
    except Exception as error:
        tagged(error, session.call)
        raise
    finally:
        client.loop = loop


async def _sendmail(
    original: Callable[..., Any],
    client: Any,
    sender: Any,
    recipients: Any,
    message: Any,
    *args: Any,
    **options: Any,
) -> Any:
    is_observable = client.is_connected and not getattr(client, "sagaproof_has_fake", False)
    handler = handler_for(MAIL_SEND) if is_observable else None
    if handler is None:
        return await _linking_errors(original, client, sender, recipients, message, *args, **options)
    library = sys.modules["aiosmtplib"]
    address = client.transport.get_extra_info("peername")

    async def deliver() -> Any:
        if not isinstance(address, tuple) or not is_loopback(address[0]):
            return None
        if client.is_connected:
            return await original(client, sender, recipients, message, *args, **options)
        # A late message arrives after its client has given up.
        async with library.SMTP(hostname=address[0], port=address[1], start_tls=False) as late_client:
            return await original(late_client, sender, recipients, message, *args, **options)

    request = mail_request(lambda: wait(deliver()), recipients, raw_fields(message), client.timeout)
    result = await handler.handle_async(request)
    error = error_on_open_connection(result, aiosmtplib_error)
    if error is None:
        assert isinstance(result.outcome, Response)
        return result.outcome.value or ({}, "2.0.0 OK")
    if not isinstance(error, library.SMTPResponseException):
        client.close()
    raise error


async def _linking_errors(original: Callable[..., Any], client: Any, *args: Any, **options: Any) -> Any:
    try:
        return await original(client, *args, **options)
    except Exception as error:
        if (session := getattr(client, "sagaproof_session", None)) is not None:
            tagged(error, session.call)
        raise


async def _read_response(original: Callable[..., Any], protocol: Any, timeout: float | None = None) -> Any:  # noqa: ASYNC109
    transport = protocol.transport
    if isinstance(transport, _Transport):
        await transport.run()
        session = transport.session
        if session.output:
            protocol.data_received(bytes(session.output))
            session.output.clear()
        elif session.failure is Failure.RESET:
            transport.close()
        else:  # the client has waited for its timeout already
            raise sys.modules["aiosmtplib"].SMTPReadTimeoutError("Timed out waiting for server response")
    return await original(protocol, timeout)
