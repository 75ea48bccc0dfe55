"""Return or raise what a client does for the outcome of a call."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import Library
from sagaproof._intercept.tagging import tagged
from sagaproof._model.claim import CALL_HEADER
from sagaproof._wire.declarations import Errors
from sagaproof._wire.messages import Failure, Outcome, Response, Target, header


@dataclass(frozen=True, slots=True)
class Client:
    """The real client behind a mock or an observed object.

    `library` is its row of the table; without one, `error` is a guess unless it `is_known`. `own_methods` are
    those that a subclass adds to the library's class. They wrap it, so they raise where it would return an
    error response.
    """

    name: str
    error: Callable[[FailedCall], Exception]
    library: Library | None = None
    own_methods: frozenset[str] = frozenset()
    errors: Errors | None = None
    is_known: bool = False

    def with_errors(self, errors: Errors | None) -> Client:
        """Return this client with the exceptions that the user has declared, which take precedence."""
        return self if errors is None else replace(self, errors=errors)

    @property
    def assumed(self) -> str:
        """A sentence that says which exceptions are a guess; empty if none is."""
        if self.library is not None or self.is_known:
            return ""
        samples: dict[str, Outcome] = {
            "an error status": Response(503),
            "a timeout": Failure.TIMEOUT,
            "a refused connection": Failure.REFUSED,
        }
        guesses = []
        for occasion, outcome in samples.items():
            failed = FailedCall(outcome, Target.call(self.name, "call"))
            if self._declared(failed) is None:
                guesses.append(f"{type(self.error(failed)).__name__} for {occasion}")
        if not guesses:
            return ""
        return (
            f"{self.name} is assumed to raise {', '.join(guesses)}; to change that, pass "
            'errors={"status": ..., "timeout": ..., "connection": ...} to observed()'
        )

    def fail(
        self, outcome: Outcome, target: Target, call: int | None, params: Mapping[str, Any] | None = None
    ) -> Any:
        """Return or raise what the client does for a failure. `params` are the arguments of the call."""
        if isinstance(outcome, Response) and call is not None and not header(outcome.headers, CALL_HEADER):
            outcome = replace(outcome, headers=[*outcome.headers, (CALL_HEADER, str(call))])
        failed = FailedCall(outcome, target)
        declared = self._declared(failed)
        if declared is not None:
            raise tagged(_built(declared, failed, is_function=declared is self.errors), call)
        library = self.library
        if library is not None and library.name == "smtplib" and (params or {}).get("fail_silently"):
            return 0  # Django's count of the messages that were sent
        is_returned = failed.status < 400 or (library is not None and library.returns_errors)
        if isinstance(outcome, Response) and is_returned and self._has_responses(target):
            return self.succeed(outcome, target)
        raise tagged(self.error(failed), call)

    def succeed(self, response: Response, target: Target) -> Any:
        """Return what the client does for a response: its own response object, or else the decoded body."""
        if self.library is None or self.library.response is None or not self._has_responses(target):
            return response.decoded()
        return self.library.response(response, target)

    def _has_responses(self, target: Target) -> bool:
        if self.library is None or self.library.response is None:
            return False
        return bool(target.method) or target.path.rpartition(".")[2] not in self.own_methods

    def _declared(self, failed: FailedCall) -> Callable[..., Exception] | None:
        if not isinstance(self.errors, Mapping):
            return self.errors if failed.failure is None else None
        if failed.failure is None:
            return self.errors.get("status")
        return self.errors.get("timeout" if failed.failure is Failure.TIMEOUT else "connection")


def _built(declared: Callable[..., Exception], failed: FailedCall, *, is_function: bool) -> Exception:
    """Build a declared exception. A function gets the status if there is one, a class what it needs."""
    if isinstance(declared, type) and not is_function:
        return construct(declared, failed)
    return declared(failed.status) if failed.failure is None else declared()
