"""Mail as an observed service: one call, `smtp.send`, for each message, whichever client sends it."""

from collections.abc import Callable, Iterable
from email.utils import parseaddr
from typing import Any, Final

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.interceptors import Result, handler_for
from sagaproof._intercept.tagging import tagged
from sagaproof._wire.dialect import json_response
from sagaproof._wire.mail_messages import fields_of_message
from sagaproof._wire.messages import MAIL_CONNECT, MAIL_SEND, Failure, Request, Response
from sagaproof._wire.smtp import SmtpSession

_GREETING: Final = json_response(220, {"code": 220, "text": "ready"})
_ACCEPTED: Final = json_response(250, {"code": 250, "text": "2.0.0 OK"})


def is_mail_observed() -> bool:
    """Whether a message that is sent now would be handled. Asking does not count as a write."""
    return handler_for(MAIL_CONNECT) is not None


def accept_stages(session: SmtpSession) -> None:
    """Be the server of a session whose messages go nowhere."""
    for stage in session.stages():
        session.resolve(stage, _GREETING if stage.target.path == "CONNECT" else _ACCEPTED, None)


def raw_fields(message: str | bytes) -> dict[str, Any]:
    """Return the subject and the content of a message as it is passed to `sendmail`."""
    return fields_of_message(message.encode("utf-8", "replace") if isinstance(message, str) else message)


def mail_request(
    deliver: Callable[[], Any], recipients: str | Iterable[str], fields: dict[str, Any], timeout: object
) -> Request:
    """Return the call for a message. The `value` of its response is what `deliver` returns."""
    addresses = [recipients] if isinstance(recipients, str) else recipients
    params = {"to": [parseaddr(str(address))[1] for address in addresses], **fields}
    timeout_s = timeout if isinstance(timeout, int | float) else None
    return Request(MAIL_SEND, lambda _: Response(200, value=deliver()), timeout_s=timeout_s, params=params)


def error_on_open_connection(result: Result, error_of: Callable[[FailedCall], Exception]) -> Exception | None:
    """Return the exception for a failed message. A server that goes down now closes the connection."""
    outcome, call = result
    if isinstance(outcome, Response) and outcome.status < 400:
        return None
    failed = FailedCall(Failure.RESET if outcome is Failure.REFUSED else outcome, MAIL_SEND)
    return tagged(error_of(failed), call)
