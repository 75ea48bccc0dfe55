"""Intercept Django's in-memory mail backend, and fail as its SMTP backend would in production."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from types import ModuleType
from typing import Any

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import smtplib_error
from sagaproof._intercept.interceptors import PATCHES, handler_for
from sagaproof._intercept.mail import mail_request
from sagaproof._intercept.tagging import tagged
from sagaproof._wire.messages import MAIL_SEND, Response


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every instance of the backend."""
    PATCHES.wrap(library.EmailBackend, "send_messages", _send_messages)


def _send_messages(original: Callable[..., Any], backend: Any, messages: Any) -> int:
    return sum(_send(partial(original, backend, [message]), backend, message) for message in messages)


def _send(deliver: Callable[[], int], backend: Any, message: Any) -> int:
    """Return the number of messages that were sent, as far as the caller knows."""
    recipients = message.recipients()
    handler = handler_for(MAIL_SEND) if recipients else None  # the SMTP backend skips such a message
    if handler is None:
        return deliver()
    fields = {"subject": str(message.subject), "body": str(message.body)}
    timeout = getattr(sys.modules["django.conf"].settings, "EMAIL_TIMEOUT", None)
    outcome, call = handler.handle(mail_request(deliver, recipients, fields, timeout))
    if isinstance(outcome, Response) and outcome.status < 400:
        return 1
    if getattr(backend, "fail_silently", False):
        return 0
    raise tagged(smtplib_error(FailedCall(outcome, MAIL_SEND)), call)
