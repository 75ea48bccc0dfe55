"""Find the call that `saga=` names while a test body runs: a function, or a request of a test client."""

import copy
import inspect
import io
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from itertools import count
from types import FrameType, FunctionType
from typing import Any, Final, Protocol
from unittest import mock

from sagaproof._drivers.steps import finish_sync
from sagaproof._drivers.with_block import WithBlock, method_of
from sagaproof._sandbox.call_sites import frames_of, is_foreign
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.patching import Patches, hooked, require
from sagaproof._signatures import signature_of
from sagaproof._wire.declarations import Route
from sagaproof.errors import UsageError

_TEST_CLIENTS: Final = (
    ("httpx", "Client", "send"),  # also Starlette's and FastAPI's TestClient
    ("httpx", "AsyncClient", "send"),
    ("httpx2", "Client", "send"),
    ("httpx2", "AsyncClient", "send"),
    ("werkzeug.test", "Client", "open"),
    ("django.test.client", "Client", "request"),
    ("django.test.client", "AsyncClient", "request"),
)
WRAPPED_AS: Final = ("__func__", "__wrapped__", "func", "callback")
"""The attributes in which a method, a decorator, a partial or a click command keeps its function."""

_DJANGO_BODIES: Final = ("wsgi.input", "_body_file")
_FRAMEWORKS: Final = frozenset(
    {"anyio", "asgiref", "django", "fastapi", "flask", "rest_framework", "starlette"}
)

Settle = Callable[[], Coroutine[Any, Any, None]]


class _Runs(Protocol):
    """Runs the saga when the test reaches it, and returns its result to the test."""

    def enter(self, call: Callable[[], Any]) -> Any: ...

    async def enter_async(self, call: Callable[[], Awaitable[Any]]) -> Any: ...

    def adopt_thread(self) -> None: ...


def saga_of(saga: object) -> FunctionType | Route:
    """Return the function or the route that `saga=` names. Raises `UsageError`."""
    if isinstance(saga, str):
        if " /" not in saga:
            raise UsageError(
                f"saga={saga!r} is neither a function nor a route",
                advice='Pass the function itself, or a route such as "POST /checkout".',
            )
        return Route.parse(saga)
    found: Any = saga
    while not isinstance(found, FunctionType) or _hides_coroutine(found):
        inner = (getattr(found, name, None) for name in WRAPPED_AS)
        call = None if inspect.isclass(found) else getattr(type(found), "__call__", None)  # noqa: B004
        found = next(filter(callable, inner), call if isinstance(call, FunctionType) else None)
        if found is None:
            raise UsageError(
                f"saga={saga!r} is not a Python function",
                advice='Pass a function, a method such as Checkout.run, or a route such as "POST /checkout".',
            )
    if inspect.isgeneratorfunction(found) or inspect.isasyncgenfunction(found):
        raise UsageError(
            f"saga={found.__qualname__} is a generator", advice="Pass the function that consumes it."
        )
    return found


def _hides_coroutine(function: FunctionType) -> bool:
    """Whether a synchronous decorator returns the coroutine of the function that it wraps."""
    return not inspect.iscoroutinefunction(function) and inspect.iscoroutinefunction(inspect.unwrap(function))


def is_recursive(original: Callable[..., Any]) -> bool:
    """Whether a hooked function is running already. Such a call is part of the outer one."""
    return any(frame.f_code is original.__code__ for frame in frames_of(inspect.currentframe()))


class EntryPoint:
    """One call of the saga in a test body. `number` says which, counted from 1.

    A handler's outcome is the response, and its work may go on after it returns. For a handler, the saga is
    therefore the whole request of the test client. `discovering` finds out which request that is.

    For an `__enter__`, or a function whose result the test uses in `with`, the saga is the whole block.
    """

    def __init__(self, saga: FunctionType | Route, *, may_be_handler: bool = True) -> None:
        self.name = str(saga) if isinstance(saga, Route) else saga.__qualname__
        self.is_async = inspect.iscoroutinefunction(saga)
        self.number = 1
        self.calls = 0
        self.address: tuple[str, int] | None = None
        self.status: int | None = None
        self.arguments: dict[str, Any] = {}
        """The arguments of the current call of a function, by name."""
        self.seen_requests: list[str] = []
        self.saga = saga
        self._may_be_handler = may_be_handler
        self._request: int | None = None
        self.is_block = False

    @property
    def is_request(self) -> bool:
        """Whether the saga is a request of a test client."""
        return self._request is not None

    @contextmanager
    def discovering(self, settle: Settle | None = None) -> Iterator[None]:
        """Watch a plain run of the test body. `settle` does what a run does when the saga returns."""
        saga, requests = self.saga, _Requests()

        def found(*, as_request: bool) -> None:
            self.calls += 1
            if self.calls == self.number and as_request and self._may_be_handler:
                self._request, self.is_async, self.address = (
                    requests.index,
                    requests.is_async,
                    requests.address,
                )

        def on_response(response: Any) -> None:
            if isinstance(saga, Route):
                self.seen_requests.append(" ".join(request_line(response)))
                if saga.match(*request_line(response)) is not None:
                    found(as_request=True)

        def on_call(original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
            assert isinstance(saga, FunctionType)
            caller = sys._getframe(1)  # noqa: SLF001  # documented
            if is_recursive(original):
                return original(*args, **kwargs)
            found(as_request=requests.is_open and called_by_framework(caller, saga))
            result = original(*args, **kwargs)
            if self.calls == self.number and not self.is_request:
                self._watch_for_block(stack, self._manager_of(args, result))
                return _then(result, settle, is_async=self.is_async)
            return result

        requests.on_response = on_response
        requests.settle_after = lambda index: settle if index == self._request else None
        with ExitStack() as stack:
            stack.enter_context(watching_test_clients(requests.send, requests.send_async))
            if isinstance(saga, FunctionType):
                stack.enter_context(hooked(saga, on_call))
            yield

    def _manager_of(self, args: tuple[Any, ...], result: object) -> object:
        """Return what may be the context manager of a block that begins with a call of the saga."""
        return args[0] if self.name.endswith(".__enter__") and args else result

    def _watch_for_block(self, stack: ExitStack, manager: object) -> None:
        def on_exit(original: Callable[..., Any], left: object, *exc_info: object) -> Any:
            self.is_block |= left is manager
            return original(left, *exc_info)

        if (method := method_of(manager, "__exit__")) is not None and method is not self.saga:
            stack.enter_context(hooked(method, on_exit))

    @contextmanager
    def entering(self, runs: _Runs) -> Iterator[None]:
        """Hand the call of the saga to `runs`."""
        numbers = count(1)

        def on_call(original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
            if self.is_request:
                runs.adopt_thread()
            elif not is_recursive(original) and next(numbers) == self.number:
                call = partial(original, *args, **kwargs)
                with suppress(TypeError, ValueError):  # the call itself reports wrong arguments
                    bound = signature_of(original).bind(*args, **kwargs)
                    bound.apply_defaults()
                    self.arguments = bound.arguments
                if self.is_block:
                    return WithBlock(stack, partial(self._manager_of, args)).begin(runs.enter, call)
                return (runs.enter_async if self.is_async else runs.enter)(call)
            return original(*args, **kwargs)

        def on_request(index: int, client: Any, send: partial[Any]) -> Any:
            if index != self._request:
                return send()
            self.address, self.status = requests.address, None
            return (self._request_async if self.is_async else self._request_sync)(runs, client, send)

        requests = _Requests(on_request)
        with ExitStack() as stack:
            if self.is_request:
                stack.enter_context(watching_test_clients(requests.send, requests.send_async))
            if isinstance(self.saga, FunctionType):
                stack.enter_context(hooked(self.saga, on_call))
            yield

    def _request_sync(self, runs: _Runs, client: Any, send: partial[Any]) -> Any:
        repeat, portal = _repeatable(send), getattr(client, "portal", None)

        def saga() -> Any:
            if portal is None:
                return repeat()
            # Starlette's client runs the application in a thread that a fixture may have started.
            portal.call(runs.adopt_thread)
            with _sparing_portal(client):
                return repeat()

        with self._noting_status(client):
            return runs.enter(saga)

    async def _request_async(self, runs: _Runs, client: Any, send: partial[Any]) -> Any:
        request = send.args[1] if len(send.args) > 1 else send.keywords.get("request")
        if request is not None:
            await request.aread()  # httpx then keeps the body; its synchronous transports do so themselves
        with self._noting_status(client):
            return await runs.enter_async(_repeatable(send))

    @contextmanager
    def _noting_status(self, client: Any) -> Iterator[None]:
        """Keep the status that an ASGI application sends, in case a background task raises after it."""
        transport = getattr(client, "_transport", None)
        app = getattr(transport, "app", None)
        if app is None or "WSGI" in type(transport).__name__:
            yield
            return

        async def noting(scope: Any, receive: Any, send: Callable[[Any], Awaitable[None]]) -> None:
            async def send_message(message: Any) -> None:
                if message["type"] == "http.response.start":
                    self.status = message["status"]
                await send(message)

            await app(scope, receive, send_message)

        with mock.patch.object(transport, "app", noting):
            yield


def _then(result: Any, settle: Settle | None, *, is_async: bool) -> Any:
    """Return a result after `settle`. For an async saga, the result has yet to be awaited."""
    if settle is None:
        return result
    if not is_async:
        finish_sync(settle())
        return result

    async def awaited() -> Any:
        value = await result
        await settle()
        return value

    return awaited()


class _Requests:
    """Numbers the requests that a test body makes, without those made while one is being handled."""

    def __init__(self, on_request: Callable[[int, Any, partial[Any]], Any] | None = None) -> None:
        self.index = -1
        self.is_open = self.is_async = False
        self.address: tuple[str, int] | None = None
        self.on_response: Callable[[Any], None] = lambda _: None
        self.settle_after: Callable[[int], Settle | None] = lambda _: None
        self._on_request = on_request or (lambda _index, _client, send: send())

    def send(self, original: Callable[..., Any], client: Any, /, *args: Any, **kwargs: Any) -> Any:
        send = partial(original, client, *args, **kwargs)
        if self.is_open:
            return send()
        with self._open(args, is_async=False):
            response = self._on_request(self.index, client, send)
        self.on_response(response)
        return _then(response, self.settle_after(self.index), is_async=False)

    async def send_async(
        self, original: Callable[..., Any], client: Any, /, *args: Any, **kwargs: Any
    ) -> Any:
        send = partial(original, client, *args, **kwargs)
        if self.is_open:
            return await send()
        with self._open(args, is_async=True):
            response = await self._on_request(self.index, client, send)
        self.on_response(response)
        if settle := self.settle_after(self.index):
            await settle()
        return response

    @contextmanager
    def _open(self, args: tuple[Any, ...], *, is_async: bool) -> Iterator[None]:
        self.address = address_of(args)
        self.index, self.is_open, self.is_async = self.index + 1, True, is_async
        try:
            yield
        finally:
            self.is_open = False


@contextmanager
def _sparing_portal(client: Any) -> Iterator[None]:
    """Raise a crash in the caller only. In the thread of Starlette's client it would close the client."""
    transport, stops = require(client, "_transport"), list[BaseException]()
    app = transport.app

    async def sparing(*args: Any) -> None:
        try:
            await app(*args)
        except BaseException as error:
            if BaseExceptionGroup("", [error]).subgroup(SagaStopped) is None:
                raise
            stops.append(error)
            raise RuntimeError("the application was stopped") from None

    try:
        with mock.patch.object(transport, "app", sparing):
            yield
    finally:
        if stops:
            raise stops[0]


def _repeatable(send: partial[Any]) -> Callable[[], Any]:
    """Return a function that sends a request any number of times, although its body may be a stream."""
    werkzeug = sys.modules.get("werkzeug.test")
    if werkzeug is not None and isinstance(send.args[0], werkzeug.Client):
        return _repeatable_wsgi(send, werkzeug)

    def send_copy() -> Any:
        streams = (name for name in _DJANGO_BODIES if name in send.keywords)
        return send(**{name: copy.deepcopy(send.keywords[name]) for name in streams})

    return send_copy


def _repeatable_wsgi(send: partial[Any], werkzeug: Any) -> Callable[[], Any]:
    """Build the request of a Werkzeug or Flask client once, and send copies of it."""
    (client, *args), fields = send.args, dict(send.keywords)
    options = {name: fields.pop(name) for name in ("buffered", "follow_redirects") if name in fields}
    given = args[0] if len(args) == 1 and not fields else None
    if isinstance(given, werkzeug.Request):
        request = given
    elif isinstance(given, werkzeug.EnvironBuilder):
        request = given.get_request()
    elif isinstance(given, dict):
        request = werkzeug.EnvironBuilder.from_environ(given).get_request()
    else:
        with closing(werkzeug.EnvironBuilder(*args, **fields)) as builder:
            request = builder.get_request()
    stream = request.environ["wsgi.input"]
    body = stream.read()
    if not isinstance(stream, io.BytesIO) and "multipart" in request.environ.get("CONTENT_TYPE", ""):
        stream.close()  # the temporary file of a large upload

    def send_copy() -> Any:
        return send.func(
            client, type(request)({**request.environ, "wsgi.input": io.BytesIO(body)}), **options
        )

    return send_copy


@contextmanager
def watching_test_clients(around: Callable[..., Any], around_async: Callable[..., Any]) -> Iterator[None]:
    """Wrap the method that sends a request in each test client that is loaded."""
    patches = Patches()
    try:
        for module, name, method in _TEST_CLIENTS:
            if module in sys.modules:
                patches.wrap(
                    getattr(sys.modules[module], name), method, around_async if "Async" in name else around
                )
        yield
    finally:
        patches.restore()


def address_of(args: tuple[Any, ...]) -> tuple[str, int] | None:
    """Return the host and port in the arguments of an httpx client's `send`; None for other clients."""
    url = getattr(args[0], "url", None) if args else None
    if url is None or not hasattr(url, "host"):
        return None
    return url.host, url.port or (443 if url.scheme == "https" else 80)


def request_line(response: Any) -> tuple[str, str]:
    """Return the method and the path of the request that led to a test client's response."""
    request = (getattr(response, "history", None) or [response])[0].request
    if isinstance(request, dict):  # Django's WSGI environment or ASGI scope
        return request.get("REQUEST_METHOD") or request["method"], request.get("PATH_INFO") or request["path"]
    return request.method, request.path if hasattr(request, "path") else request.url.path


def called_by_framework(frame: FrameType | None, function: FunctionType) -> bool:
    """Whether a web framework called a function, directly or through its decorators."""
    inner = {id(function)}
    while frame is not None:
        if str(frame.f_globals.get("__name__")).partition(".")[0] in _FRAMEWORKS:
            return True
        if not is_foreign(frame.f_code.co_filename):
            # A decorator holds the function that it wraps in its closure.
            closure = (frame.f_locals.get(name) for name in frame.f_code.co_freevars)
            if not any(id(_innermost(value, inner)) in inner for value in closure):
                return False
        frame = frame.f_back
    return False


def _innermost(value: object, known: set[int]) -> object:
    return (
        inspect.unwrap(value, stop=lambda one: id(one) in known) if isinstance(value, FunctionType) else value
    )
