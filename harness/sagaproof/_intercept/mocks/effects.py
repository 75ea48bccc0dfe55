"""Guess whether a call to a mock stands for a call to another system, and whether that one writes."""

import dis
import inspect
import logging
import re
import sys
import time
from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import lru_cache
from itertools import pairwise
from pathlib import PurePath
from types import CodeType, FrameType, FunctionType
from typing import Any, Final

from sagaproof._intercept.mocks.origins import (
    CALL,
    Origin,
    is_installed,
    is_property,
    origin_in_function,
    real_attribute,
    unwrapped,
)
from sagaproof._intercept.mocks.patches import replacements
from sagaproof._intercept.mocks.source_calls import SourceCall, call_at, calls_in
from sagaproof._intercept.mocks.transports import (
    HTTP_WRITES,
    LOCAL_PACKAGES,
    PATH,
    has_no_transport,
    hashable,
    is_transport,
    module_name,
    package_of,
    reaches_transport,
)
from sagaproof._wire.messages import Effect
from sagaproof._words import (
    configures_client,
    effect_of,
    gets_client,
    is_client,
    is_connection,
    is_message,
    is_monitor,
    is_noun,
    is_sending,
    is_view,
    verb_of,
    words_of,
)

_VALUE_TYPES: Final = (
    str,
    bytes,
    dict,
    list,
    set,
    datetime,
    timedelta,
    re.Match,
    re.Pattern,
    PurePath,
    logging.Logger,
)
_VALUE_NAMES: Final = frozenset(name for kind in (*_VALUE_TYPES, time) for name in dir(kind))
"""The methods of plain data, clocks and loggers."""

_READING: Final = re.compile(r"(get|head)$|\s*select\s.*\sfrom\s", re.IGNORECASE | re.DOTALL)
"""A first argument that makes a call a read: an HTTP method or a query."""

_SCHEDULERS: Final = frozenset({"anyio", "asgiref", "asyncio", "functools", "starlette", "threading"})
"""Packages that call the functions that they are given."""

_HOLDERS: Final = frozenset({"_contextvars", "_thread", "builtins", "importlib", "types", "typing"})
"""Like a lazy proxy, the objects of these modules may hold or return anything."""

_ITEM_CHANGES: Final = frozenset({"DELETE_SUBSCR", "STORE_SUBSCR"})

_FUNCTIONS_MAX: Final = 200


def effect_of_call(origin: Origin, caller: FrameType | None = None) -> Effect:
    """Return what a call of the mock with this origin would do in production.

    An undeclared `WRITE` fails a test and a `READ` is numbered in its plans, so both need a known verb on a
    known client. Whatever else may write is `UNKNOWN`.
    """
    if inspect.isclass(origin.real) or is_property(origin.real) or _name_of(origin).startswith("__"):
        return Effect.LOCAL
    effect = effect_of(origin.path)
    if effect is not Effect.UNKNOWN and not is_accessor(origin) and _is_remote(origin):
        # A read keeps its number in plans.
        if effect is Effect.WRITE and is_local_method(origin):
            return Effect.LOCAL
        # `create_client` may only build one, or create a customer.
        is_builder = effect is Effect.WRITE and is_connection(origin.path)
        return Effect.LOCAL if is_builder and not _may_write(origin, SourceCall()) else effect
    call = (
        SourceCall() if caller is None else call_at(caller.f_code.co_filename, caller.f_code, caller.f_lasti)
    )
    return Effect.UNKNOWN if _may_write(origin, call) else Effect.LOCAL


def _name_of(origin: Origin) -> str:
    return origin.steps[-1] if origin.steps else origin.service


def _may_write(origin: Origin, call: SourceCall) -> bool:
    evidence = _evidence(origin, call)
    return evidence if isinstance(evidence, bool) else _body_may_write(*evidence)


def _evidence(origin: Origin, call: SourceCall) -> bool | tuple[FunctionType, type | None]:
    """Return whether a call may write, or the function whose body decides that, with its class."""
    name, real, known = _name_of(origin), unwrapped(origin.real), unwrapped(origin.nearest)
    is_fetch = effect_of(name) is Effect.READ or is_view(name) or _is_made_by_factory(origin)
    if inspect.isclass(real) or _READING.match(call.text) or (is_fetch and not call.is_discarded):
        return False
    is_library = known is not None and is_installed(module_name(known))
    owner = origin.owner if inspect.isclass(origin.owner) else type(origin.owner)
    body = (real, owner) if isinstance(real, FunctionType) and not is_stub(real.__code__) else None
    if body and not is_library:
        return body
    if name in HTTP_WRITES and (PATH.match(call.text) or (real is None and name != "delete")):
        return True
    if is_library and _stays_local(known, name, is_exact=real is not None):
        return real is None and (name == CALL or is_message(name))
    if (real is None and call.is_on_stream) or is_monitoring(origin) or not _looks_like_action(origin, call):
        return False
    # An SDK often names a read after what it returns.
    return body if body and not (call.is_discarded or verb_of(name) or is_sending(name)) else True


def _is_made_by_factory(origin: Origin) -> bool:
    return _name_of(origin).endswith("factory") or origin.steps[-2:] == ("factory", "create")


def _looks_like_action(origin: Origin, call: SourceCall) -> bool:
    """Judge a call whose code is not known by its name, and by what the caller does with the result."""
    name = _name_of(origin)
    if _configures(origin) or is_view(name) or (name in {"copy", "replace"} and not call.is_discarded):
        return False
    if verb_of(name):
        return effect_of(name) is Effect.WRITE
    # In `messages().send(...).execute()`, the call with the verb stands for the request.
    if name in _VALUE_NAMES or (
        is_sending(name) and not call.passed and not call.text and is_on_result(origin.steps)
    ):
        return False
    if call.is_discarded or is_sending(name):
        return True
    is_handle = call.then and not (call.then in _VALUE_NAMES or is_sending(call.then) or is_view(call.then))
    return not (is_handle or is_connection(name) or call.is_getter or is_noun(name))


@lru_cache(maxsize=1024)
def _body_may_write(start: FunctionType, owner: type | None) -> bool:
    """Whether a function, or one that it calls, makes a call that may write."""
    functions = [(start, owner)]
    for function, cls in functions:
        for origin, call in _callees(function, cls):
            evidence = _evidence(origin, call)
            if evidence is True or len(functions) > _FUNCTIONS_MAX:
                return True
            if evidence is not False and evidence not in functions:
                functions.append(evidence)  # a queue
    return False


def is_local_method(origin: Origin) -> bool:
    """Whether the source of a method shows that it makes no use of the connection that its object may have.

    In a class that is named like a client, such a method may be a placeholder for one that does.
    """
    real = unwrapped(origin.real)
    owner: Any = origin.owner
    if (
        not isinstance(real, FunctionType)
        or not inspect.isclass(origin.owner)
        or is_installed(module_name(real))
    ):
        return False
    return not _is_named_like_client(origin) and _is_self_contained(real, owner)


@lru_cache(maxsize=1024)
def _is_self_contained(start: FunctionType, owner: type) -> bool:
    """Whether a function, and each that it calls, only works on plain data."""
    functions: list[tuple[FunctionType, type | None]] = [(start, owner)]
    for function, cls in functions:
        # `self.cache[key] = value` may be a request.
        has_item = any(step.opname in _ITEM_CHANGES for step in dis.get_instructions(function))
        if has_item or is_stub(function.__code__) or len(functions) > _FUNCTIONS_MAX:
            return False
        for origin, _ in _callees(function, cls):
            real, name = unwrapped(origin.real), _name_of(origin)
            if real is None:
                if name not in _VALUE_NAMES or verb_of(name):  # `fields.items()`, but not `api.get(path)`
                    return False
            elif isinstance(real, FunctionType) and not is_installed(module_name(real)):
                callee = (real, origin.owner if inspect.isclass(origin.owner) else None)
                functions += [] if callee in functions else [callee]  # a queue
            elif package_of(real) not in sys.stdlib_module_names or not has_no_transport(real):
                return False
    return True


def _callees(function: FunctionType, cls: type | None) -> Iterator[tuple[Origin, SourceCall]]:
    """Yield what a function calls, and the functions that it passes on, as to a thread."""
    code = function.__code__
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    for call in calls_in(code):
        if call.is_on_container and (len(call.steps) > 2 or call.steps[0] not in parameters):
            continue
        callee = origin_in_function(function, cls, call.steps)
        # What a test has patched in says nothing about production.
        yield next((known.origin for known in replacements if known.function is callee.real), callee), call
        for steps in call.passed:
            passed = origin_in_function(function, cls, steps)
            if isinstance(passed.real, FunctionType) or (
                len(steps) > 1 and package_of(callee.real) in _SCHEDULERS
            ):
                yield passed, SourceCall()


@lru_cache(maxsize=1024)
def is_stub(code: CodeType) -> bool:
    """Whether a function leaves its work to a subclass or a decorator."""
    steps = dis.get_instructions(code)
    is_empty = all(step.argval is None for step in steps if step.opname.startswith(("LOAD", "RETURN")))
    return is_empty or "NotImplementedError" in code.co_names


def _stays_local(known: object, name: str, *, is_exact: bool) -> bool:
    """Whether a call of a library's object, or of something that was got from it, reaches no other system."""
    package = package_of(known) or "builtins"
    if not is_exact and (package in _HOLDERS or real_attribute(type(known), "__getattr__")):
        return False
    # Another package may be given its transport, or have it in compiled code.
    is_sent = effect_of(name) is Effect.WRITE or is_sending(name)
    return (package in LOCAL_PACKAGES or not is_sent) and has_no_transport(known)


def is_monitoring(origin: Origin) -> bool:
    """Whether a mock stands for a logger, metrics or the like."""
    return any(is_monitor(name) for name in (origin.service, *origin.steps[:-1]))


def is_accessor(origin: Origin) -> bool:
    """Whether a call only gets, configures or closes a client, or is one like `response.json()`."""
    name = origin.steps[-1] if origin.steps else ""
    if not name.isidentifier() or name.startswith("__") or gets_client(name) or _configures(origin):
        return True
    is_local = effect_of(name) is not Effect.WRITE or name in {"copy", "model_copy"}
    return is_local and is_on_result(origin.steps)


def _configures(origin: Origin) -> bool:
    name = _name_of(origin)
    if verb_of(name) in {"register", "unregister"} and origin.steps[-2:-1] in {("events",), ("hooks",)}:
        return True
    return configures_client(name)


def is_on_result(steps: tuple[str, ...]) -> bool:
    """Whether the steps pass through the result of a read or a write."""
    calls = (name for name, following in pairwise(steps) if following == CALL)
    calls = (name for name in calls if not name.startswith("__") and not gets_client(name))
    return any(verb_of(name) or is_sending(name) for name in calls)


def _is_remote(origin: Origin) -> bool:
    """Whether a mock is known to stand for a client. A factory may make anything."""
    known, names = origin.nearest, [origin.service, *origin.steps[:-1]]
    if is_monitoring(origin) or any("factory" in words_of(name) for name in names):
        return False
    if known is not None and is_transport(module_name(known)):
        return True
    if package_of(known) in LOCAL_PACKAGES:
        return False
    if _is_named_like_client(origin):
        return True
    if known is None:
        return is_message(origin.path)
    owner: Any = origin.owner if inspect.isclass(origin.owner) else None
    return reaches_transport(hashable(known), owner)


def _is_named_like_client(origin: Origin) -> bool:
    owners = [origin.owner.__name__] if inspect.isclass(origin.owner) else []
    return any(map(is_client, (origin.service, *origin.steps[:-1], *owners)))
