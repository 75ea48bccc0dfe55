"""Offer each call of a mock to the handler of intercepted requests."""

import inspect
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from functools import partial
from types import FunctionType
from typing import Any, Final, Protocol

from sagaproof._intercept.boundary import guarded
from sagaproof._intercept.forwarding import is_exempt
from sagaproof._intercept.function_calls import FunctionCall, calling_frame
from sagaproof._intercept.interceptors import PATCHES, Handler, handler_for, is_active
from sagaproof._intercept.mocks import patches
from sagaproof._intercept.mocks.client_settings import settings_of
from sagaproof._intercept.mocks.effects import effect_of_call
from sagaproof._intercept.mocks.http import as_http, response_of
from sagaproof._intercept.mocks.origins import Origin, origin_of
from sagaproof._intercept.mocks.transports import package_of
from sagaproof._intercept.secret_arguments import with_secret_arguments
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.patching import hooked, require
from sagaproof._wire.messages import MOCK, Effect, Request, Target
from sagaproof._wire.normalize import is_mock


class Observer(Protocol):
    """An observed object, which takes the calls of the Mocks that are its members."""

    def handler_of(self, mock: object) -> Callable[[FunctionCall], Any] | None:
        """Return what handles a call of this Mock, or None if it is no declared method of the object."""

    def handler_of_undeclared(self, mock: object) -> Callable[[FunctionCall], Any] | None:
        """Return what handles a call that no object declares, or None if it does not belong to this one."""


observers: Final[list[Observer]] = []

on_unobserved: Final[list[Callable[[Target, Origin, object, FunctionCall], ExitStack]]] = []
"""During a saga, what encloses each call of a Mock or of a `Replacement` that no service takes."""


@contextmanager
def intercepting_mocks(declared: Collection[object] = ()) -> Iterator[None]:
    """Intercept every Mock, and the functions that tests patch in before or during this block.

    `declared` are the targets of the observed mocks, such as `mock:stripe`.
    """
    hooks: dict[FunctionType, ExitStack] = {}

    def update_hooks() -> None:
        wanted = {known.function for known in patches.replacements if _may_matter(known.origin, declared)}
        for function in hooks.keys() - wanted:
            hooks.pop(function).close()
        for function in wanted - hooks.keys():
            hooks[function] = ExitStack()
            hooks[function].enter_context(hooked(function, partial(_call_function, function)))

    for library in patches.mock_libraries():
        PATCHES.wrap(require(library, "CallableMixin"), "__call__", _call_mock)
    with patches.watching_patches():
        patches.on_change.append(update_hooks)
        try:
            update_hooks()
            yield
        finally:
            patches.on_change.remove(update_hooks)
            for hook in hooks.values():
                hook.close()


def _may_matter(origin: Origin, declared: Collection[object]) -> bool:
    """Whether a patched-in function is worth a hook. Most replace a clock, a setting or a helper."""
    # A declared write need not be named like one.
    return f"{MOCK}{origin.service}" in declared or effect_of_call(origin) is not Effect.LOCAL


def _call_mock(original: Callable[..., Any], mock: Any, /, *args: Any, **kwargs: Any) -> Any:
    __tracebackhide__ = True
    caller = calling_frame() if is_active() and not is_exempt() else None
    if caller is None:
        return original(mock, *args, **kwargs)
    is_async = inspect.iscoroutinefunction(require(type(mock), "_execute_mock_call"))
    origin = origin_of(mock, caller)
    call = FunctionCall(partial(original, mock), args, kwargs, caller, origin.nearest, is_async, origin.real)
    for observer in observers:
        if (handle := observer.handler_of(mock)) is not None:
            return handle(call)
    for observer in observers:
        if (handle := observer.handler_of_undeclared(mock)) is not None:
            return handle(call)
    return _offer(origin, call, mock)


@guarded
def _call_function(function: FunctionType, original: FunctionType, /, *args: Any, **kwargs: Any) -> Any:
    __tracebackhide__ = True
    caller = calling_frame() if is_active() and not is_exempt() else None
    uses = [known for known in patches.replacements if known.function is function and known.is_in_place]
    if caller is None or not uses:
        return original(*args, **kwargs)
    # One function may replace several. The caller names the one that it calls.
    use = max(uses, key=lambda known: known.attribute in caller.f_code.co_names)
    is_async = inspect.iscoroutinefunction(original)
    call = FunctionCall(original, args, kwargs, caller, use.origin.nearest, is_async, original)
    return _offer(use.origin, call, use)


def _offer(origin: Origin, call: FunctionCall, called: object) -> Any:
    """Make a call of a Mock or of a `Replacement` through the handler if that wants it, and else directly."""
    __tracebackhide__ = True
    mock = called if is_mock(called) else None
    http = as_http(origin, call.args, call.kwargs, call.caller, mock)
    target = (
        http.target if http else Target.mock(origin.service, origin.path, effect_of_call(origin, call.caller))
    )
    handler = handler_for(target, is_mock=True)
    if handler is None:
        with on_unobserved[0](target, origin, called, call) if on_unobserved else nullcontext():
            return call.make()
    call = call._replace(origin=origin, http=http)
    if http is not None or package_of(origin.nearest) == "aiohttp":
        call = call._replace(settings=settings_of(mock, origin.owner, call.args, call.caller))
    if http is None:
        request = Request(target, call.send, params=call.named_arguments())
        request = with_secret_arguments(request, call)._replace(handles=call.handles())
    else:
        call = call if http.is_wrapper else call._replace(real=http.real, describe=response_of)
        request = Request(target, call.send, http.query, http.headers, http.body, http.timeout_s)
    if call.is_awaited:
        return _handle_async(handler, request, call)
    outcome, number = handler.handle(request)
    return call.result(outcome, target, number, partial(handler.failing, target))


@guarded
async def _handle_async(handler: Handler, request: Request, call: FunctionCall) -> Any:
    outcome, number = await handler.handle_async(request)
    result = partial(call.result, outcome, request.target, number, partial(handler.failing, request.target))
    # Hooks and streams may have to be awaited.
    return await bridged(result) if call.http or call.settings else result()
