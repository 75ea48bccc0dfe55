"""Intercept `smtplib`: sessions with the mail fake at the socket, and observed messages at `sendmail`.

TLS is negotiated with a simulated server, but nothing is encrypted.
"""

import errno
import os
import smtplib
import socket
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from contextvars import ContextVar
from types import ModuleType
from typing import Any

from sagaproof._intercept.failures.libraries import smtplib_error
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
from sagaproof._wire.messages import MAIL_SEND, Failure, Response
from sagaproof._wire.smtp import SmtpSession, smtp_target

_is_offered: ContextVar[bool] = ContextVar("sagaproof_mail_is_offered", default=False)
"""Whether `sendmail` has already offered the message that is being sent."""


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept `SMTP` and `SMTP_SSL`."""
    PATCHES.wrap(library.SMTP, "_get_socket", _get_socket)
    PATCHES.wrap(library.SMTP_SSL, "_get_socket", _get_socket)
    PATCHES.wrap(library.SMTP, "starttls", _starttls)
    PATCHES.wrap(library.SMTP, "__init__", _linking_errors)
    PATCHES.wrap(library.SMTP, "sendmail", _sendmail)
    PATCHES.wrap(library.SMTP, "data", _data)


class _Socket:
    """The socket of a session and the file that its replies are read from.

    Without a `handler`, the server accepts everything.
    """

    def __init__(self, handler: Handler | None, session: SmtpSession) -> None:
        self._handler = handler
        self.session = session

    def run(self) -> None:
        if self._handler is None:
            accept_stages(self.session)
            return
        for stage in self.session.stages():
            self.session.resolve(stage, *self._handler.handle(stage))

    def sendall(self, data: bytes) -> None:
        self.session.receive(data)

    def readline(self, _size: int = -1) -> bytes:
        self.run()
        output = self.session.output
        line = bytes(output[: output.find(b"\n") + 1])
        del output[: len(line)]
        if not line and self.session.failure in {Failure.TIMEOUT, None}:
            raise tagged(TimeoutError("timed out"), self.session.call)
        return line

    def makefile(self, _mode: str) -> _Socket:
        return self

    def wrap_socket(self, *_args: Any, **_options: Any) -> _Socket:
        """Stand in for the SSL context of STARTTLS."""
        return self

    def settimeout(self, _seconds: float | None) -> None:
        """Keep the timeout that the session began with."""

    def close(self) -> None:
        """Do nothing, since nothing is open."""


def _get_socket(original: Callable[..., Any], client: Any, host: str, port: int, timeout: Any) -> Any:
    target = smtp_target(host, int(port))
    handler = handler_for(target)
    client.sagaproof_has_fake = handler is not None
    if handler is None:
        if not is_mail_observed():
            return original(client, host, port, timeout)
        if is_loopback(target.host):
            with suppress(ConnectionRefusedError):
                return original(client, host, port, timeout)
    timeout_s = timeout if isinstance(timeout, int | float) else socket.getdefaulttimeout()
    session = SmtpSession(target, timeout_s, is_encrypted=hasattr(client, "context"))
    client.sagaproof_session = session
    connection = _Socket(handler, session)
    connection.run()
    if session.failure is Failure.REFUSED:
        raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))
    return connection


def _starttls(original: Callable[..., Any], client: Any, *args: Any, **options: Any) -> Any:
    if isinstance(client.sock, _Socket):
        return original(client, context=client.sock)
    return original(client, *args, **options)


def _sendmail(
    original: Callable[..., Any],
    client: Any,
    from_addr: Any,
    to_addrs: Any,
    msg: Any,
    *args: Any,
    **options: Any,
) -> Any:
    is_observable = getattr(client, "sock", None) and not getattr(client, "sagaproof_has_fake", False)
    handler = handler_for(MAIL_SEND) if is_observable else None
    if handler is None:
        with _is_offered.set(True):
            return _linking_errors(original, client, from_addr, to_addrs, msg, *args, **options)
    is_served = not isinstance(client.sock, _Socket)
    address = client.sock.getpeername() if is_served else None

    def deliver() -> Any:
        if not isinstance(address, tuple) or not is_loopback(address[0]):
            return {}
        if client.sock is not None:
            return original(client, from_addr, to_addrs, msg, *args, **options)
        # A late message arrives after its client has given up.
        with closing(smtplib.SMTP(address[0], address[1], client.local_hostname)) as late_client:
            return original(late_client, from_addr, to_addrs, msg, *args, **options)

    result = handler.handle(mail_request(deliver, to_addrs, raw_fields(msg), client.timeout))
    error = error_on_open_connection(result, smtplib_error)
    if error is None:
        assert isinstance(result.outcome, Response)
        return result.outcome.value or {}
    if isinstance(error, smtplib.SMTPServerDisconnected):
        client.close()
    raise error


def _data(original: Callable[..., Any], client: Any, msg: Any) -> Any:
    """Intercept the message of a client that sends the commands itself, as the `emails` package does."""
    is_observable = getattr(client, "sock", None) and not getattr(client, "sagaproof_has_fake", False)
    handler = handler_for(MAIL_SEND) if is_observable and not _is_offered.get() else None
    if handler is None:
        return original(client, msg)
    # The server takes one message for the recipients that it was given, so a duplicate is only recorded.
    replies: list[Any] = []

    def deliver() -> None:
        if not replies and client.sock is not None:
            replies.append(original(client, msg))

    result = handler.handle(mail_request(deliver, (), raw_fields(msg), client.timeout))
    error = error_on_open_connection(result, smtplib_error)
    if error is None:
        return replies[0] if replies else (250, b"OK")
    if isinstance(error, smtplib.SMTPResponseException):
        return error.smtp_code, error.smtp_error  # `data` leaves the last reply to its caller
    if isinstance(error, smtplib.SMTPServerDisconnected):
        client.close()
    raise error


def _linking_errors(original: Callable[..., Any], client: Any, *args: Any, **options: Any) -> Any:
    """Link an error of smtplib, which is an `OSError`, to the stage that failed."""
    try:
        return original(client, *args, **options)
    except OSError as error:
        if (session := getattr(client, "sagaproof_session", None)) is not None:
            tagged(error, session.call)
        raise
