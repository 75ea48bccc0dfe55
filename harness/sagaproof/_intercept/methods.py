"""Intercept the methods of an observed object, class or module."""

import inspect
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from types import FunctionType
from typing import Any, Final, Protocol
from unittest import mock

from sagaproof._inject.reply import Reply
from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.failures import Client
from sagaproof._intercept.forwarding import is_exempt
from sagaproof._intercept.function_calls import FunctionCall, calling_frame, is_awaitable
from sagaproof._intercept.mocks.calls import observers
from sagaproof._intercept.mocks.effects import effect_of_call, is_accessor
from sagaproof._intercept.mocks.origins import CALL, Origin, ancestry, known_origin
from sagaproof._intercept.mocks.patches import on_change, real_behind
from sagaproof._intercept.object_names import TestScope, Variables, is_users_object
from sagaproof._intercept.secret_arguments import with_secret_arguments
from sagaproof._intercept.unobserved import Pointer, UnobservedCalls
from sagaproof._model.field_paths import read_path
from sagaproof._sandbox.call_sites import caller_site, frames_of, is_foreign, is_of_user
from sagaproof._sandbox.patching import Around, hooked
from sagaproof._sandbox.stdlib_patches import without_switch
from sagaproof._wire.dialect import outcome_of
from sagaproof._wire.messages import Effect, Request, Response, Returned, Target
from sagaproof._wire.normalize import is_mock
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.suggestions import quoted
from sagaproof._words import is_view, only_looks
from sagaproof.errors import UsageError, suggest

_STATE_DEPTH: Final = 6


class _Dispatcher(Protocol):
    scope: TestScope
    unobserved: UnobservedCalls

    def call(self, system: ObservedSystem, request: Request) -> Reply: ...

    async def call_async(self, system: ObservedSystem, request: Request) -> Reply: ...

    def undeclared(self, what: str, advice: str) -> None: ...

    def note_unknown_call(self, system: ObservedSystem, name: str) -> None: ...

    def client_for(self, system: ObservedSystem, client: Client) -> Client: ...


@contextmanager
def intercepting_methods(system: ObservedSystem, dispatcher: _Dispatcher) -> Iterator[None]:
    """Send calls of the declared methods through the gate, and watch the others for changes of state."""
    with ExitStack() as stack:
        service = _Service(system, dispatcher, stack.enter_context(ExitStack()))
        service.bind(is_first=True)
        observers.append(service)
        stack.callback(observers.remove, service)
        if system.spec.is_named_object:  # without `saga=`, the test patches it during the run
            on_change.append(service.bind)
            stack.callback(on_change.remove, service.bind)
        yield


class _Service:
    """The calls of one run to one observed object, and to the objects that those calls return."""

    def __init__(self, system: ObservedSystem, dispatcher: _Dispatcher, hooks: ExitStack) -> None:
        self._system = system
        self._dispatcher = dispatcher
        self._hooks = hooks
        self._declared_calls = 0
        self._routes = dict.fromkeys(route.path for route in system.spec.own_routes)
        self._owner: Any = None
        self._is_binding = False
        self._places: list[tuple[str, object, str]] = []
        """Each declared method, with the object that holds it and its name there."""
        self._results: dict[int, tuple[object, tuple[str, ...]]] = {}
        """The objects that its calls have returned, by identity, with the steps that lead to each."""

    # What belongs to the service

    def bind(self, *, is_first: bool = False) -> None:
        """Hook the object that the target stands for now, unless it is hooked already."""
        if self._is_binding:
            return  # a hook may be a patch itself
        owner = self._find_owner(may_import=is_first)
        if self._system.spec.is_named_object and (owner is None or owner is self._owner):
            return
        self._is_binding = True
        try:
            self._hooks.close()
            self._owner, self._places, self._results = owner, [], {}
            self._hook_owner(owner)
        finally:
            self._is_binding = False

    def _find_owner(self, *, may_import: bool) -> object:
        spec = self._system.spec
        if not spec.is_named_object:
            return spec.target if spec.fixture is None else self._system.fixture_value(spec.fixture)
        name = str(spec.target)
        place = self._dispatcher.scope.resolve(name, may_import=may_import)
        if place is None:
            return None
        self._system.has_target = True
        # `observed("shop.charge", writes=[write("charge", undo="refund")])` declares functions of `shop`.
        last = name.rpartition(".")[2]
        if callable(place.value) and last in self._routes:
            is_same = type(self._owner) is Variables and vars(self._owner).get(last) is place.value
            return self._owner if is_same else place.holder
        return place.value

    def _hook_owner(self, owner: object) -> None:
        if isinstance(owner, FunctionType):  # such as `lambda: fake`, in place of a class
            self._hooks.enter_context(hooked(owner, self._call_factory))
            return
        for name in self._routes:
            if not self._hook(owner, name, name, self.call) and not self._may_be_on_result(name):
                self._require_undo(name)
        if not self._is_application(owner):
            for name in _own_methods(owner):
                if name not in self._routes:
                    self._hook(owner, name, name, self.watch)
        if is_mock(owner):  # the test may have called a patched class before the saga
            self._adopt(vars(owner).get("_mock_return_value"), (CALL,))

    def _is_application(self, owner: object) -> bool:
        """Whether the test has only patched some functions of an object, whose others may well change it."""
        if not self._system.spec.is_named_object:
            return False
        members = (getattr(holder, attribute) for _, holder, attribute in self._places)
        is_namespace = inspect.ismodule(owner) or type(owner) is Variables
        return is_namespace or any(is_mock(one) or real_behind(one) for one in members)

    def _may_be_on_result(self, route: str) -> bool:
        """Whether a route such as `create_server.add_disk` goes through a method of the object."""
        first, dot, _ = route.partition(".")
        return is_mock(self._owner) or (bool(dot) and callable(getattr(self._owner, first, None)))

    def _call_factory(self, original: FunctionType, /, *args: Any, **kwargs: Any) -> Any:
        is_async = inspect.iscoroutinefunction(original)
        return self._pass_on((), FunctionCall(original, args, kwargs, None, None, is_async, original))

    def _adopt(self, result: Any, steps: tuple[str, ...]) -> Any:
        """Make what a call has returned a part of the service, and return it."""
        if id(result) in self._results or result is self._owner:
            return result
        is_handwritten = is_users_object(result)
        if is_handwritten or is_mock(result):
            self._results[id(result)] = (result, steps)
        if is_handwritten:
            prefix = Origin("", steps[:-1]).path + "." if steps[:-1] else ""
            for route in self._routes:
                if prefix and route.startswith(prefix):
                    self._hook(result, route.removeprefix(prefix), route, self.call)
                elif self._is_for_results(route) and self._hook(result, route, route, self.call):
                    self._system.disproved.add(self._missing_undo(route))
        return result

    def _is_for_results(self, route: str) -> bool:
        """If a fake has `release`, the method of that name on a reservation is another one."""
        owner = self._owner
        return is_mock(owner) or (member := read_path(owner, route)) is None or is_mock(member)

    def _hook(
        self, owner: object, path: str, name: str, on_call: Callable[[str, object, FunctionCall], Any]
    ) -> bool:
        """Route the calls of a method to `on_call`, with its name and instance. Return whether it exists."""
        inner, _, attribute = path.rpartition(".")
        holder = read_path(owner, inner) if inner else owner
        member: Any = getattr(holder, attribute, None)
        if not callable(member):
            return False
        if name in self._routes:
            self._places.append((name, holder, attribute))
        if is_mock(member) or is_mock(getattr(member, "__dict__", {}).get("mock")):
            return True  # `handler_of` gets its calls

        @guarded
        def handle(instance: object, method: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
            __tracebackhide__ = True
            if is_exempt():
                return method(*args, **kwargs)
            is_async = inspect.iscoroutinefunction(member)
            real = _real_client(function, holder)
            return on_call(
                name, instance, FunctionCall(method, args, kwargs, calling_frame(), real, is_async, method)
            )

        function = getattr(member, "__func__", member)
        if isinstance(function, FunctionType):
            self._hooks.enter_context(hooked(function, _for_calls_on(holder, attribute, handle)))
        else:
            self._hooks.enter_context(mock.patch.object(holder, attribute, partial(handle, holder, member)))
        return True

    def _require_undo(self, name: str) -> None:
        """Accept a missing method if it is only an undo. A fake has none if the code never calls it."""
        spec = self._system.spec
        if name in {route.path for route in (*spec.reads, *(write.route for write in spec.writes))}:
            raise UsageError(
                f"the observed service {spec.name!r} has no method {name!r}", advice=self._similar(name)
            )
        self._system.notes.setdefault(self._missing_undo(name))

    def _missing_undo(self, name: str) -> str:
        return f"the undo {name!r} is no method of {self._system.name}. {self._similar(name)}".strip()

    def _similar(self, name: str) -> str:
        path, _, attribute = name.rpartition(".")
        holder = read_path(self._owner, path) if path else self._owner
        return suggest(attribute, [other for other in dir(holder) if not other.startswith("_")])

    # Calls of Mocks

    def handler_of(self, called: object) -> Callable[[FunctionCall], Any] | None:
        """Return what handles a call of a Mock that is a declared method, or else None."""
        if self._system.spec.is_named_object:
            self.bind()
        for name, holder, attribute in self._places:
            # The test may patch the method while the saga runs, so it is looked up now.
            find = getattr if is_mock(holder) else inspect.getattr_static
            member = without_switch(find(holder, attribute, None))
            if isinstance(member, FunctionType):
                member = vars(member).get("mock")  # `autospec` has made a function that calls a Mock
            if member is called or _is_on_instance(called, holder, attribute):
                return partial(self._call_mock, name, holder)
        steps = self._steps_to(called)
        route = None if steps is None else next(filter(self._routes.__contains__, _routes_of(steps)), None)
        return None if route is None else partial(self._call_mock, route, self._owner)

    def handler_of_undeclared(self, called: object) -> Callable[[FunctionCall], Any] | None:
        """Return what handles a call of any other Mock that belongs to the object, or else None."""
        steps = self._steps_to(called)
        return None if steps is None else partial(self._call_undeclared, steps)

    def _steps_to(self, called: object) -> tuple[str, ...] | None:
        owner = self._owner
        for parent, steps in ancestry(called):
            if parent is owner or (inspect.isclass(owner) and isinstance(parent, owner)):
                return steps
            if id(parent) in self._results:
                return (*self._results[id(parent)][1], *steps)
        return None

    def _call_undeclared(self, steps: tuple[str, ...], call: FunctionCall) -> Any:
        __tracebackhide__ = True
        origin = Origin(self._system.name, steps)
        is_read = only_looks(origin.path)
        if is_accessor(origin):
            effect = effect_of_call(origin, call.caller)
        elif is_read:
            return self._call_mock(origin.path, self._owner, call)
        else:
            effect = Effect.UNKNOWN
            self._dispatcher.note_unknown_call(self._system, origin.path)
        self._keep_unobserved(origin.path, effect, call)
        return self._pass_on(steps, call)

    def _keep_unobserved(self, route: str, effect: Effect, call: FunctionCall) -> None:
        pointer = Pointer("", route, self._system.name)
        self._dispatcher.unobserved.add(pointer, lambda: pointer, effect, call.named_arguments)

    def _pass_on(self, steps: tuple[str, ...], call: FunctionCall) -> Any:
        __tracebackhide__ = True
        if not call.is_async:
            return self._adopt(call.make(), (*steps, CALL))

        async def adopt_when_awaited(awaitable: Any) -> Any:
            return self._adopt(await awaitable, (*steps, CALL))

        return adopt_when_awaited(call.make())

    def _call_mock(self, name: str, holder: object, call: FunctionCall) -> Any:
        __tracebackhide__ = True
        if call.real is None and not is_mock(holder):
            call = call._replace(real=holder)
        return self.call(name, holder, call)

    def call(self, name: str, instance: object, call: FunctionCall) -> Any:
        """Make a declared call."""
        __tracebackhide__ = True
        self._system.replaced_steps.attributes = partial(_attributes, instance)
        self._declared_calls += 1
        request = Request(Target.call(self._system.name, name), call.send, params=call.named_arguments())
        request = with_secret_arguments(request, call)._replace(handles=call.handles())
        if call.is_awaited or name in self._system.awaited_methods:
            return self._call_async(request, call)

        def send(_: Request) -> Response:
            result = call.make()
            if is_awaitable(result):  # as for `gather`; from now on the call is made when it is awaited
                self._system.awaited_methods.add(name)
                return Response(200, returned=Returned(result))
            return call.describe(result)

        return self._result(self._dispatcher.call(self._system, request._replace(send=send)), request, call)

    @guarded
    async def _call_async(self, request: Request, call: FunctionCall) -> Any:
        return self._result(await self._dispatcher.call_async(self._system, request), request, call)

    def _result(self, reply: Reply, request: Request, call: FunctionCall) -> Any:
        __tracebackhide__ = True
        adjust = partial(self._dispatcher.client_for, self._system)
        result = call.result(outcome_of(reply, self._system), request.target, reply.tag, adjust)
        return self._adopt(result, (*request.target.path.split("."), CALL))

    def watch(self, name: str, instance: object, call: FunctionCall) -> Any:
        """Make an undeclared call."""
        if call.is_async:
            return self._watch_async(name, instance, call)
        with self._unchanged(name, instance, call):
            return self._adopt(call.make(), (name, CALL))

    async def _watch_async(self, name: str, instance: object, call: FunctionCall) -> Any:
        with self._unchanged(name, instance, call):
            return self._adopt(await call.make(), (name, CALL))

    @contextmanager
    def _unchanged(self, name: str, instance: object, call: FunctionCall) -> Iterator[None]:
        """Report a method that changes the object by itself, and not by calling a declared one."""
        calls, before = self._declared_calls, _state(getattr(instance, "__dict__", {}))
        yield
        if calls != self._declared_calls:
            return
        has_changed = before != _state(getattr(instance, "__dict__", {}))
        guess = Effect.READ if only_looks(name) else Effect.LOCAL if is_view(name) else Effect.UNKNOWN
        self._keep_unobserved(name, Effect.WRITE if has_changed else guess, call)
        if has_changed:
            self._dispatcher.undeclared(
                f"{self._system.name}.{name} at {caller_site()}",
                f"add write({quoted(name)}) to the writes of {self._system.name!r}, "
                f"or reads=[{quoted(name)}] if the change does not matter",
            )


def _routes_of(steps: tuple[str, ...]) -> Iterator[str]:
    """Yield the routes that may name `client().servers.create`: the whole path, and `servers.create`."""
    yield Origin("", steps).path
    for index, step in enumerate(steps[:-1]):
        if step == CALL:
            yield Origin("", steps[index + 1 :]).path


def _is_on_instance(called: object, cls: object, attribute: str) -> bool:
    """Whether a Mock replaces a method on an instance of a class."""
    if not inspect.isclass(cls):
        return False
    origin = known_origin(called)
    if inspect.isclass(origin.owner):
        return cls in origin.owner.__mro__ and origin.steps[-1:] == (attribute,)
    # The caller has it under another name, as after `getattr(client, action)`.
    frames = filter(is_of_user, frames_of(calling_frame()))
    instances = (value for frame in frames for value in frame.f_locals.values() if cls in type(value).__mro__)
    return any(inspect.getattr_static(instance, attribute, None) is called for instance in instances)


def _for_calls_on(holder: Any, attribute: str, handle: Callable[..., Any]) -> Around:
    """Return a hook for a method that passes only the calls on `holder` to `handle`."""
    member = getattr(holder, attribute)
    function = getattr(member, "__func__", member)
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

    return around


def _real_client(function: object, holder: object) -> object:
    """Return the object that says which errors a method raises in production, if any does."""
    real = real_behind(function)
    if real is not None:
        return real
    # What the module of a fake imports says nothing about the client that the fake stands for.
    kinds = (
        [holder]
        if inspect.ismodule(holder)
        else inspect.getmro(holder if inspect.isclass(holder) else type(holder))
    )
    modules = (inspect.getmodule(kind) for kind in kinds if kind is not object)
    is_installed = any(is_foreign(getattr(module, "__file__", None) or "") for module in modules)
    return holder if is_installed else None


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


def _attributes(instance: object) -> object:
    """Return the data of a handwritten fake. A Mock only has a record of its calls."""
    return (
        [] if is_mock(instance) or inspect.ismodule(instance) else _state(getattr(instance, "__dict__", {}))
    )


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
