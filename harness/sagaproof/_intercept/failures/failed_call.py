"""A failure, in the terms from which each library's exception is built."""

import errno
import os
from collections.abc import Mapping
from typing import NamedTuple

from sagaproof._model.field_paths import read_path
from sagaproof._wire.messages import Failure, Outcome, Response, Target, Truncated


class FailedCall(NamedTuple):
    """A call, and the error response or connection failure that it ends with."""

    outcome: Outcome
    target: Target

    @property
    def failure(self) -> Failure | None:
        """How the connection failed; None if a whole response arrived."""
        if isinstance(self.outcome, Truncated):
            return Failure.RESET
        return self.outcome if isinstance(self.outcome, Failure) else None

    @property
    def response(self) -> Response:
        """The response. Without one, that of a gateway, for exceptions that cannot be built without it."""
        if isinstance(self.outcome, Response):
            return self.outcome
        return Response(504 if self.outcome is Failure.TIMEOUT else 502)

    @property
    def status(self) -> int:
        """The status of `response`."""
        return self.response.status

    @property
    def headers(self) -> dict[str, str]:
        """The headers of `response`."""
        return dict(self.response.headers)

    @property
    def code(self) -> str:
        """The error code in the body."""
        return self._detail("code") or "error"

    @property
    def message(self) -> str:
        """The error message."""
        if self.failure is not None:
            return str(self.socket_error())
        return self._detail("message") or self.response.reason

    @property
    def method_name(self) -> str:
        """The name of the method that was called, without the attributes that lead to it."""
        return self.target.path.rpartition(".")[2]

    @property
    def url(self) -> str:
        """The URL of the call."""
        return url_of(self.target)

    def socket_error(self) -> OSError:
        """Return what a socket raises for `failure`."""
        if self.failure is Failure.TIMEOUT:
            return TimeoutError("timed out")
        number = errno.ECONNREFUSED if self.failure is Failure.REFUSED else errno.ECONNRESET
        return OSError(number, os.strerror(number))

    def _detail(self, name: str) -> str:
        body = self.response.decoded()
        return str(read_path(body, f"error.{name}") or "") if isinstance(body, Mapping) else ""


def url_of(target: Target) -> str:
    """Return the URL of a request. A method call has none, and gets one that names it and never resolves."""
    return f"{target.origin}{target.path}" if target.method else f"https://service.invalid/{target.path}"
