"""A call of a mock or of an observed method, and its conversion to a request and back."""

import dis
import inspect
import sys
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from types import FrameType
from typing import Any, Final, NamedTuple

from sagaproof._intercept.failures import Client, client_of
from sagaproof._intercept.failures.assumed import error_of_class, likely_classes
from sagaproof._intercept.failures.class_choices import CLASS_CHOICES
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.handlers import dependence_on, supply_mocked_classes
from sagaproof._intercept.failures.hooks import after_hooks
from sagaproof._intercept.failures.libraries import library_of
from sagaproof._intercept.failures.streams import consume
from sagaproof._intercept.failures.wrapper import Form
from sagaproof._intercept.interceptors import RUN_STATE
from sagaproof._intercept.mocks.http import HttpCall
from sagaproof._intercept.mocks.origins import Origin, ancestry
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._signatures import signature_of
from sagaproof._wire.messages import Failure, Outcome, Request, Response, Returned, Target
from sagaproof._wire.normalize import is_mock

_PLAIN_DATA: Final = (str, bytes, int, float, list, tuple, dict, type(None))
_PASSING_MODULES: Final = ("sagaproof._", "unittest.mock", "mock.mock")
_PASSING_FILES: Final = frozenset({"<sagaproof>", "<string>"})
"""The code of a hook, and of a function that `autospec` has made."""


def calling_frame() -> FrameType | None:
    """Return the frame that called the mock or the method which is being intercepted."""
    frame: FrameType | None = sys._getframe(1)  # noqa: SLF001  # documented
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if not module.startswith(_PASSING_MODULES) and frame.f_code.co_filename not in _PASSING_FILES:
            break
        frame = frame.f_back
    return frame


def _as_value(result: object) -> Response:
    return Response(200, value=result, returned=Returned(result))


class FunctionCall(NamedTuple):
    """`function` is about to be called from `caller`, in place of `real` if that is known.

    `signature_of` is the function whose parameters name the arguments. `describe` turns a result into a
    response. `origin` is that of a mock, and `http` the request that its call stands for.
    """

    function: Callable[..., Any]
    args: tuple[Any, ...]
    kwargs: Mapping[str, Any]
    caller: FrameType | None
    real: object
    is_async: bool
    signature_of: object
    describe: Callable[[object], Response] = _as_value
    origin: Origin | None = None
    http: HttpCall | None = None
    settings: Mapping[str, Any] = {}
    """The hooks of its HTTP client."""

    def make(self) -> Any:
        """Make the call as if nothing had intercepted it."""
        __tracebackhide__ = True
        return self.function(*self.args, **self.kwargs)

    @property
    def is_awaited(self) -> bool:
        """Whether the caller expects an awaitable. Some plain functions return one, as in redis.asyncio."""
        if self.is_async or inspect.iscoroutinefunction(self.real):
            return True
        if self.caller is None or not self.caller.f_code.co_flags & inspect.CO_COROUTINE:
            return False
        following = (
            step for step in dis.get_instructions(self.caller.f_code) if step.offset > self.caller.f_lasti
        )
        return next((step.opname for step in following), "") == "GET_AWAITABLE"

    def send(self, _request: Request) -> Response:
        """Make the call for a request. Its caller waits for the response, also if it awaits it."""
        result = self.make()
        return self.describe(wait(result) if is_awaitable(result) else result)

    def named_arguments(self) -> dict[str, Any]:
        """Return the arguments by parameter name; unnamed ones are `args.0`, `args.1` and so on."""
        function: Any = self.signature_of
        if not callable(function) or is_mock(function):
            return {"args": self.args, **self.kwargs}
        try:
            signature = signature_of(function)
        except TypeError, ValueError:
            return {"args": self.args, **self.kwargs}
        # A mock of a method gets the instance only if it was made with `autospec`.
        takes_self = next(iter(signature.parameters), "") in {"self", "cls"}
        for args in ((None, *self.args), self.args) if takes_self else (self.args,):
            try:
                bound = signature.bind(*args, **self.kwargs)
            except TypeError:
                continue
            named: dict[str, Any] = {}
            for name, value in list(bound.arguments.items())[takes_self:]:
                is_keywords = signature.parameters[name].kind is inspect.Parameter.VAR_KEYWORD
                named |= value if is_keywords else {name: value}
            return named
        return {"args": self.args, **self.kwargs}

    def handles(self) -> tuple[object, ...]:
        """Return the objects that it is given or called on. `server.id` of a Mock stands for `server` too."""
        values = [*self.args, *self.kwargs.values()]
        values += [inner for value in values if type(value) in {list, tuple} for inner in value]
        if type(self.function) is partial:  # of a method and its instance, or of a Mock
            values += self.function.args
        objects = [value for value in values if not issubclass(type(value), _PLAIN_DATA)]
        return (*objects, *(parent for value in objects for parent, _ in ancestry(value)))

    def result(
        self, outcome: Outcome, target: Target, number: int | None, adjust: Callable[[Client], Client]
    ) -> Any:
        """Return what the function returned, or return or raise what its real client does for an outcome."""
        __tracebackhide__ = True
        if isinstance(outcome, Response) and outcome.returned is not None:
            return outcome.returned.value
        client = self.client
        if isinstance(outcome, Response) and outcome.status < 400:
            return client.succeed(outcome, target)
        supply_mocked_classes(self.caller)
        library = client.library
        is_http = library is not None and library.response is not None
        if library is not None and is_http:
            options = self.kwargs if self.http is None else self.http.options
            consume(library.name, options, has_connected=outcome is not Failure.REFUSED)
        value = adjust(client).fail(outcome, target, number, self.kwargs, partial(self._revised, number))
        return after_hooks(client.name, value, self.settings, self.kwargs) if is_http else value

    @property
    def client(self) -> Client:
        """The real client that is being replaced."""
        client = client_of(self.real, self.caller, self.origin, self.function)
        return replace(client, is_known=False) if self.http is not None and self.http.is_guess else client

    def _revised(self, number: int | None, form: Form, failed: FailedCall) -> Form:
        """Return the form of a failure in this run, and note if the rest of the run depends on a guess."""
        if form.basis == "partial":
            doubts()[number] = "the real function handles a failure in a way that its mock cannot show"
            CLASS_CHOICES.is_exhaustive = False
        if form.basis in {"known", "partial"} or form.error is None:
            return form
        occasion = (failed.target.host, failed.failure or failed.status)
        guess = dependence_on(form.error, self.caller)
        kinds = likely_classes(guess.passed, failed)
        CLASS_CHOICES.offered |= dict.fromkeys((occasion, kind) for kind in kinds)
        error, own = form.error, guess
        if (kind := CLASS_CHOICES.chosen.get(occasion)) is not None:
            error = error_of_class(kind, failed) or error
            own = dependence_on(error, self.caller)
        # A library's exception is built as the library builds it, so a handler may read all of it.
        is_faithful = kind is not None and library_of(kind.__module__) is not None
        CLASS_CHOICES.is_exhaustive &= own.is_by_class or is_faithful
        if place := guess.place or own.place:
            doubts()[number] = f"the handler at {place} depends on the class of an assumed exception"
        return form._replace(error=error)


def doubts() -> dict[int | None, str]:
    """Return why the current run may differ from production, by the number of the call that failed."""
    return RUN_STATE.setdefault(__name__, {})  # type: ignore[no-any-return]


def is_awaitable(value: object) -> bool:
    """Whether a value can be awaited. A Mock with a spec claims the class of that, so its own is used."""
    return hasattr(type(value), "__await__")
