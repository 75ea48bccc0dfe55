"""Intercept the methods of an observed object, class or module."""

from __future__ import annotations

import inspect
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from types import FunctionType
from typing import Any, Final, Protocol
from unittest import mock

from sagaproof._inject.reply import Reply
from sagaproof._intercept.direct import result_or_raise
from sagaproof._intercept.forwarding import is_forwarding
from sagaproof._model.field_paths import read_path
from sagaproof._sandbox.call_sites import caller_site, is_foreign
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.patching import hooked
from sagaproof._wire.messages import Request, Response, Target
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.suggestions import quoted
from sagaproof.errors import UsageError, suggest

__all__ = ["intercepting_methods"]

_STATE_DEPTH: Final = 6


class _Dispatcher(Protocol):
    def call(self, system: ObservedSystem, request: Request) -> Reply: ...

    async def call_async(self, system: ObservedSystem, request: Request) -> Reply: ...

    def undeclared(self, what: str, advice: str) -> None: ...


@contextmanager
def intercepting_methods(system: ObservedSystem, dispatcher: _Dispatcher) -> Iterator[None]:
    """Send calls of the declared methods through the gate, and watch the others for changes of state."""
    spec = system.spec
    owner = spec.target if spec.fixture is None else system.fixture_value(spec.fixture)
    service = _Service(system, owner, dispatcher)
    declared = [route.path for route in spec.routes]
    with ExitStack() as stack:
        for name in declared:
            service.hook(stack, name, service.call, service.call_async)
        for name in _own_methods(owner):
            if name not in declared:
                service.hook(stack, name, service.watch, service.watch_async)
        yield


class _Service:
    """The calls of one run to one observed object."""

    def __init__(self, system: ObservedSystem, owner: Any, dispatcher: _Dispatcher) -> None:
        self._system = system
        self._owner = owner
        self._dispatcher = dispatcher
        self._declared_calls = 0

    def hook(
        self, stack: ExitStack, name: str, on_call: Callable[..., Any], on_await: Callable[..., Any]
    ) -> None:
        """Route the calls of a method to `on_call`, or to `on_await` if it is async."""
        path, _, attribute = name.rpartition(".")
        holder = read_path(self._owner, path) if path else self._owner
        member: Any = getattr(holder, attribute, None)
        if not callable(member):
            raise UsageError(
                f"the observed service {self._system.name!r} has no method {name!r}",
                advice=suggest(attribute, [one for one in dir(holder) if not one.startswith("_")]),
            )
        handle = partial(on_await if _is_async(member) else on_call, name)
        function = getattr(member, "__func__", member)
        if not isinstance(function, FunctionType):
            stack.enter_context(mock.patch.object(holder, attribute, partial(handle, holder, member)))
            return
        is_unbound = inspect.isclass(holder) and inspect.getattr_static(holder, attribute) is function

        def around(original: FunctionType, /, *args: Any, **kwargs: Any) -> Any:
            if member is function and not is_unbound:
                return handle(holder, original, *args, **kwargs)
            # The function is shared with other instances and with subclasses.
            if args and (isinstance(args[0], holder) if is_unbound else args[0] is member.__self__):
                return handle(args[0], partial(original, args[0]), *args[1:], **kwargs)
            # A test may have put a plain function in place of a class method. It gets no instance.
            if is_unbound and attribute in vars(holder):
                return handle(holder, original, *args, **kwargs)
            return original(*args, **kwargs)

        stack.enter_context(hooked(function, around))

    def call(self, name: str, _: object, method: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Make a declared call."""
        if is_forwarding():
            return method(*args, **kwargs)
        return self._result(self._dispatcher.call(self._system, self._request(name, method, args, kwargs)))

    async def call_async(
        self, name: str, _: object, method: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> Any:
        """Make a declared call of an async method."""
        if is_forwarding():
            return await method(*args, **kwargs)
        request = self._request(name, method, args, kwargs)
        return self._result(await self._dispatcher.call_async(self._system, request))

    def _request(self, name: str, method: Callable[..., Any], args: Any, kwargs: dict[str, Any]) -> Request:
        def send(_: Request) -> Response:
            result = method(*args, **kwargs)
            return Response(200, value=wait(result) if inspect.isawaitable(result) else result)

        self._declared_calls += 1
        return Request(Target.call(self._system.name, name), send, params=_named(method, args, kwargs))

    def _result(self, reply: Reply) -> Any:
        return reply.wire.value if reply.ok else result_or_raise(reply, self._system.spec.errors)

    def watch(
        self, name: str, instance: object, method: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> Any:
        """Make an undeclared call."""
        with self._unchanged(name, instance):
            return method(*args, **kwargs)

    async def watch_async(
        self, name: str, instance: object, method: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> Any:
        """Make an undeclared call of an async method."""
        with self._unchanged(name, instance):
            return await method(*args, **kwargs)

    @contextmanager
    def _unchanged(self, name: str, instance: object) -> Iterator[None]:
        """Report a method that changes the object by itself, and not by calling a declared one."""
        if is_forwarding():
            yield
            return
        calls, before = self._declared_calls, _state(getattr(instance, "__dict__", {}))
        yield
        if calls == self._declared_calls and before != _state(getattr(instance, "__dict__", {})):
            self._dispatcher.undeclared(
                f"{self._system.name}.{name} at {caller_site()}",
                f"add write({quoted(name)}) to the writes of {self._system.name!r}, "
                f"or reads=[{quoted(name)}] if the change does not matter",
            )


def _own_methods(owner: object) -> Iterator[str]:
    """Yield the public methods that are the user's code. An installed client's writes are seen over HTTP."""
    for name in dir(owner):
        member = inspect.getattr_static(owner, name, None)
        function = (
            getattr(member, "__func__", None) if isinstance(member, staticmethod | classmethod) else member
        )
        if name.startswith("_") or not isinstance(function, FunctionType):
            continue
        is_imported = inspect.ismodule(owner) and function.__module__ != owner.__name__
        is_generator = inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
        if not (is_imported or is_generator or is_foreign(function.__code__.co_filename)):
            yield name


def _is_async(member: object) -> bool:
    return inspect.iscoroutinefunction(member) or isinstance(member, mock.AsyncMock)


def _named(method: Callable[..., Any], args: Any, kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call by parameter name; unnamed ones are `args.0`, `args.1` and so on."""
    try:
        bound = inspect.signature(method).bind(*args, **kwargs)
    except (TypeError, ValueError):
        return {"args": args, **kwargs}
    named: dict[str, Any] = {}
    for name, value in bound.arguments.items():
        is_keywords = bound.signature.parameters[name].kind is inspect.Parameter.VAR_KEYWORD
        named |= value if is_keywords else {name: value}
    return named


def _state(value: Any, depth: int = _STATE_DEPTH) -> object:
    """Return a copy of the data that an object holds, to compare later. Library objects count by identity."""
    if isinstance(value, str | bytes | int | float | None):
        return repr(value)
    if not depth:
        return None
    if isinstance(value, Mapping):
        return [
            (repr(name), _state(inner, depth - 1)) for name, inner in value.items() if name != "__builtins__"
        ]
    if isinstance(value, list | tuple | set | frozenset | deque):
        return [_state(inner, depth - 1) for inner in value]
    source = getattr(inspect.getmodule(type(value)), "__file__", None)
    if source is not None and not is_foreign(source) and hasattr(value, "__dict__"):
        return _state(vars(value), depth - 1)
    return id(value)
