"""Guess whether a call to a mock stands for a call to another system, and whether that one writes."""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

from sagaproof._intercept.failures import is_client
from sagaproof._intercept.mocks.origins import CALL, Origin, real_attribute
from sagaproof._wire.messages import Effect
from sagaproof._wire.normalize import is_mock
from sagaproof._wire.verbs import effect_of, is_message, verb_of, words_of

_TRANSPORTS: Final = frozenset(
    """
    aio_pika aiohttp aiokafka aiosmtplib celery confluent_kafka django.core.mail dramatiq ftplib grpc
    http.client httplib2 kafka kombu paramiko pika pycurl rq smtplib urllib.request urllib3 xmlrpc.client
    """.split()  # noqa: SIM905
)
"""Modules that talk to other systems, besides the clients whose failures are known."""

_CLIENT_WORDS: Final = frozenset(
    """
    api billing bot broker bucket client conn gateway mailer notifier payments producer publisher sdk smtp
    """.split()  # noqa: SIM905
)
"""An object that has one of these words in its name is taken for a client."""

_FACTORY_WORDS: Final = frozenset(
    {"api", "client", "connection", "instance", "resource", "service", "session"}
)
_LOCAL_WORDS: Final = frozenset(
    {"factory", "log", "logger", "logging", "metrics", "span", "statsd", "tracer"}
)
_SETTINGS_WORDS: Final = frozenset(
    """
    argument callback credentials debuglevel handler header headers hook level listener option options proxy
    timeout token
    """.split()  # noqa: SIM905
)
"""A method whose name ends with one of these configures a client, as `set_timeout` does."""

_HTTP_WRITES: Final = frozenset({"delete", "patch", "post", "put"})
_PATH: Final = re.compile(r"/\w|https?://")
_CONNECTION_NAMES: Final = frozenset({"aclose", "close", "set_missing_host_key_policy"})
_SENDING_NAMES: Final = frozenset({"call", "execute", "invoke", "request", "urlopen"})
_FRAMEWORKS: Final = frozenset({"ddtrace", "django", "flask", "opentelemetry", "sentry_sdk", "sqlalchemy"})
_LOCAL_PACKAGES: Final = sys.stdlib_module_names | _FRAMEWORKS
"""The standard library, frameworks and monitoring, whose `save` and `capture` are no external writes."""

_OBJECTS_MAX: Final = 400
_DEPTH_MAX: Final = 5


def effect_of_call(origin: Origin) -> Effect:
    """Return what a call of the mock with this origin would do in production."""
    if is_accessor(origin) or inspect.isclass(origin.real) or is_monitoring(origin):
        return Effect.LOCAL
    effect = effect_of(origin.path)
    if _is_remote(origin):
        return effect
    is_doubtful = effect is Effect.WRITE and _package_of(origin.nearest) not in _LOCAL_PACKAGES
    return Effect.UNKNOWN if is_doubtful else Effect.LOCAL


def is_monitoring(origin: Origin) -> bool:
    """Whether a mock stands for a logger, metrics or the like."""
    return any(_LOCAL_WORDS.intersection(words_of(name)) for name in (origin.service, *origin.steps[:-1]))


def is_accessor(origin: Origin) -> bool:
    """Whether a call only gets, configures or closes a client, or is one like `response.json()`."""
    name = origin.steps[-1] if origin.steps else ""
    if not name.isidentifier() or name.startswith("__") or _is_factory(name) or name in _CONNECTION_NAMES:
        return True
    if verb_of(name) in {"register", "unregister"} and origin.steps[-2:-1] in {("events",), ("hooks",)}:
        return True
    if verb_of(name) in {"add", "get", "register", "set"} and words_of(name)[-1] in _SETTINGS_WORDS:
        return True
    is_local = effect_of(name) is not Effect.WRITE or name in {"copy", "model_copy"}
    return is_local and _is_on_result(origin.steps)


def _is_factory(name: str) -> bool:
    words = words_of(name)
    return bool(words) and words[-1] in _FACTORY_WORDS and verb_of(name) in {"", "get", "load"}


def _is_on_result(steps: tuple[str, ...]) -> bool:
    """Whether the steps pass through the result of a read or a write."""
    calls = (name for name, following in pairwise(steps) if following == CALL)
    calls = (name for name in calls if not name.startswith("__") and not _is_factory(name))
    return any(verb_of(name) or name in _SENDING_NAMES for name in calls)


def _is_remote(origin: Origin) -> bool:
    known = origin.nearest
    if known is not None and _is_transport(_module_name(known)):
        return True
    if _package_of(known) in _LOCAL_PACKAGES:
        return False
    names = [origin.service, *origin.steps[:-1]]
    if inspect.isclass(origin.owner):
        names.append(origin.owner.__name__)
    if any(_CLIENT_WORDS.intersection(words_of(name)) for name in names):
        return True
    if known is None:
        return is_message(origin.path)
    owner: Any = origin.owner if inspect.isclass(origin.owner) else None
    return _reaches_transport(_hashable(known), owner)


def _hashable(known: object) -> object:
    known = getattr(known, "__func__", known) if inspect.ismethod(known) else known
    return known if isinstance(known, FunctionType | ModuleType | type) else type(known)


def _module_name(value: object) -> str:
    if isinstance(value, ModuleType):
        return value.__name__
    is_named = inspect.isclass(value) or inspect.isroutine(value)
    return str(getattr(value if is_named else type(value), "__module__", ""))


def _package_of(value: object) -> str:
    return "" if value is None else _module_name(value).partition(".")[0]


def _is_transport(module: str) -> bool:
    parts = module.split(".")
    if parts[0] == "urllib":  # most of it only parses
        return parts[:2] == ["urllib", "request"]
    return is_client(parts[0]) or any(".".join(parts[:end]) in _TRANSPORTS for end in (1, 2, 3))


@lru_cache(maxsize=1024)
def _reaches_transport(start: object, owner: type | None) -> bool:
    """Whether the code of a function, or of what it refers to, uses a library that talks to other systems."""
    if _sends_requests(start):
        return True
    level, seen = [(start, owner)], {id(start)}
    for _ in range(_DEPTH_MAX):
        following = []
        for value, cls in level:
            for used, used_in in _uses(value, cls):
                if id(used) in seen or is_mock(used):
                    continue
                seen.add(id(used))
                if _is_transport(_module_name(used)) or _sends_requests(used):
                    return True
                if _package_of(used) not in _LOCAL_PACKAGES:
                    following.append((used, used_in))
        level = following[:_OBJECTS_MAX]
    return False


def _sends_requests(value: object) -> bool:
    """Whether a function has a call such as `api.post("/orders")`, on a client that it may be given."""
    if not isinstance(value, FunctionType) or _HTTP_WRITES.isdisjoint(value.__code__.co_names):
        return False
    texts = (constant for constant in value.__code__.co_consts if isinstance(constant, str))
    return any(_PATH.match(text) for text in texts)


def _uses(value: object, cls: type | None) -> Iterator[tuple[object, type | None]]:
    """Yield what an object refers to, each with the class of which it is a method."""
    if isinstance(value, FunctionType):
        yield from _uses_of_function(value, cls)
    elif isinstance(value, ModuleType):
        yield from ((member, None) for member in list(vars(value).values()) if _is_code(member))
    elif inspect.isclass(value):
        yield from ((base, None) for base in value.__bases__)
        methods = (real_attribute(value, name) for name in vars(value))
        yield from ((method, value) for method in methods if isinstance(method, FunctionType))
    else:
        yield type(value), None


def _uses_of_function(function: FunctionType, cls: type | None) -> Iterator[tuple[object, type | None]]:
    names = sorted(set(_names_in(function.__code__)))
    if (wrapped := vars(function).get("__wrapped__")) is not None:
        yield wrapped, cls
    for name in names:
        used = function.__globals__.get(name, sys.modules.get(name) if _is_transport(name) else None)
        if isinstance(used, ModuleType) and not _is_transport(used.__name__):
            # Only the members that the function names, since the rest of the module may do anything.
            members = (vars(used).get(member) for member in names)
            yield from ((member, None) for member in members if _is_code(member))
        elif used is not None:
            yield used, None
    # A method usually gets its connection from the constructor.
    for name in (*names, "__init__") if cls is not None else ():
        member = inspect.getattr_static(cls, name, None)
        member = getattr(member, "fget", None) if isinstance(member, property) else real_attribute(cls, name)
        if isinstance(member, FunctionType):
            yield member, cls


def _is_code(value: object) -> bool:
    return type(value) in {FunctionType, ModuleType} or issubclass(type(value), type)


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)
