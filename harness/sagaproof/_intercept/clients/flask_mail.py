"""Intercept the messages that Flask-Mail suppresses in tests, and fail as smtplib would in production."""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from types import ModuleType
from typing import Any

from sagaproof._intercept.failures.libraries import smtplib_error
from sagaproof._intercept.interceptors import PATCHES, handler_for
from sagaproof._intercept.mail import error_on_open_connection, mail_request
from sagaproof._wire.messages import MAIL_SEND


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every connection."""
    PATCHES.wrap(library.Connection, "send", _send)


def _send(original: Callable[..., Any], connection: Any, /, message: Any, *args: Any, **kwargs: Any) -> None:
    deliver = partial(original, connection, message, *args, **kwargs)
    # A connection with a host sends through smtplib, which is intercepted itself.
    handler = handler_for(MAIL_SEND) if connection.host is None and message.send_to else None
    if handler is None:
        deliver()
        return
    fields = {"subject": str(message.subject), "body": str(message.body)}
    result = handler.handle(mail_request(deliver, sorted(map(str, message.send_to)), fields, None))
    if (error := error_on_open_connection(result, smtplib_error)) is not None:
        raise error
