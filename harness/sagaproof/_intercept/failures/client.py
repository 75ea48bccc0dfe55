"""Return or raise what a client does for the outcome of a call."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, Final

from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import Library
from sagaproof._intercept.failures.wrapper import Form, Wrapper
from sagaproof._intercept.tagging import tagged
from sagaproof._model.claim import CALL_HEADER, CallTag
from sagaproof._wire.declarations import Errors
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Failure, Outcome, Response, Target, header

_CALL: Final = Target.call("service", "call")
_SAMPLES: Final = {
    "an error status": FailedCall(json_response(503, {"message": "unavailable"}), _CALL),
    "a timeout": FailedCall(Failure.TIMEOUT, _CALL),
    "a refused connection": FailedCall(Failure.REFUSED, _CALL),
}


@dataclass(frozen=True, slots=True)
class Client:
    """The real client behind a mock or an observed object.

    `error` builds its exceptions, which are a guess unless it `is_known`, and `library` is its row of the
    table. Any other client is a `wrapper`, which fails as the evidence says. `own_methods` are those that a
    subclass adds to the library's class. They wrap it, so they raise where it would return an error response.
    """

    name: str
    error: Callable[[FailedCall], Exception] | None = None
    library: Library | None = None
    own_methods: frozenset[str] = frozenset()
    wrapper: Wrapper | None = None
    errors: Errors | None = None
    is_known: bool = False

    def with_errors(self, errors: Errors | None) -> Client:
        """Return this client with the failures that the user has declared, which take precedence."""
        wrapper = self.wrapper
        if wrapper is not None and isinstance(errors, Mapping) and wrapper.name in errors:
            wrapper = wrapper._replace(lines=tuple(errors[wrapper.name]))
        return self if errors is None else replace(self, errors=errors, wrapper=wrapper)

    @property
    def assumed(self) -> str:
        """A sentence that says for which exceptions there is no evidence; empty if there is for all."""
        if self.is_known:
            return ""
        guesses = [
            f"{kind} for {occasion}"
            for occasion, failed in _SAMPLES.items()
            if self._declared(failed) is None and (kind := _assumed_on(occasion, replace(self, errors=None)))
        ]
        if not guesses:
            return ""
        return f"{self.name} is assumed to raise {', '.join(guesses)}"

    def fail(
        self,
        outcome: Outcome,
        target: Target,
        call: int | None,
        params: Mapping[str, Any] | None = None,
        revise: Callable[[Form, FailedCall], Form] = lambda form, _failed: form,
    ) -> Any:
        """Return or raise what the client does for a failure. `params` are the arguments of the call."""
        if isinstance(outcome, Response) and call is not None and not header(outcome.headers, CALL_HEADER):
            outcome = replace(outcome, headers=[*outcome.headers, (CALL_HEADER, CallTag.of(call).text)])
        failed = FailedCall(outcome, target)
        form = revise(self.form(failed, params or {}), failed)
        if form.error is not None:
            raise tagged(form.error, call)
        return form.value

    def form(self, failed: FailedCall, params: Mapping[str, Any]) -> Form:
        """Return how the client reports a failure."""
        declared, library = self._declared(failed), self.library
        if declared is not None:
            return Form("known", _built(declared, failed, is_function=declared is self.errors))
        if self.error is None:
            assert self.wrapper is not None
            return self.wrapper.form(failed)
        if library is not None and library.name == "smtplib" and params.get("fail_silently"):
            return Form("known", value=0)  # Django's count of the messages that were sent
        is_returned = failed.status < 400 or (library is not None and library.returns_errors)
        if failed.failure is None and is_returned and self._has_responses(failed.target):
            return Form("known", value=self.succeed(failed.response, failed.target))
        return Form("known" if self.is_known else "assumed", self.error(failed))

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


@lru_cache(maxsize=256)
def _assumed_on(occasion: str, client: Client) -> str:
    form = client.form(_SAMPLES[occasion], {})
    return (
        type(form.error).__name__ if form.error is not None and form.basis in {"assumed", "partial"} else ""
    )


def _built(declared: Callable[..., Exception], failed: FailedCall, *, is_function: bool) -> Exception:
    """Build a declared exception. A function gets the status if there is one, a class what it needs."""
    if isinstance(declared, type) and not is_function:
        return construct(declared, failed)
    return declared(failed.status) if failed.failure is None else declared()
