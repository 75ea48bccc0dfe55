"""Intercept Django's in-memory mail backend, and fail as its SMTP backend would in production."""

import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from inspect import getattr_static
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
    outcome, call = handler.handle(mail_request(deliver, recipients, fields, _timeout(backend)))
    if isinstance(outcome, Response) and outcome.status < 400:
        return 1
    if _fails_silently(backend):
        return 0
    raise tagged(smtplib_error(FailedCall(outcome, MAIL_SEND)), call)


# From Django 6.1 on, reading `settings.EMAIL_TIMEOUT` or `backend.fail_silently` gives a deprecation warning.
# Under `-W error`, the user's code would get that exception in place of the injected one.
def _timeout(backend: Any) -> object:
    """Return the timeout that the backend has in production."""
    alias = getattr(backend, "alias", None)
    mailers = _mailers_before_tests()
    if alias in mailers:
        return mailers[alias].get("OPTIONS", {}).get("timeout")
    settings = sys.modules["django.conf"].settings
    return getattr(vars(settings).get("_wrapped"), "EMAIL_TIMEOUT", None)


def _mailers_before_tests() -> dict[Any, Any]:
    """Return the setting `MAILERS` with its options, which Django's test runner removes."""
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    return getattr(getattr(state, "saved_data", None), "mailers", {})


def _fails_silently(backend: Any) -> bool:
    return bool(getattr_static(backend, "fail_silently", getattr(backend, "_fail_silently", False)))
