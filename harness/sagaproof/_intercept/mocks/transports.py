"""Find out whether real code uses a library that talks to other systems, without running it."""

import inspect
import re
import sys
from collections.abc import Iterator
from functools import lru_cache
from types import FunctionType, ModuleType
from typing import Final

from sagaproof._intercept.failures import is_client
from sagaproof._intercept.mocks.origins import original_of, real_attribute
from sagaproof._sandbox.call_sites import names_in
from sagaproof._sandbox.stdlib_patches import is_plain_module
from sagaproof._wire.normalize import is_mock

_TRANSPORTS: Final = frozenset(
    """
    aio_pika aiohttp aiokafka aiosmtplib celery confluent_kafka django.core.mail dramatiq ftplib grpc
    http.client httplib2 kafka kombu paramiko pika pycurl rq smtplib urllib.request urllib3 xmlrpc.client
    """.split()  # noqa: SIM905
)
"""Modules that talk to other systems, besides the clients whose failures are known."""

_SYSTEM_MODULES: Final = frozenset({"_socket", "imaplib", "socket", "subprocess"})
"""Modules that may reach another system, or stay on this machine."""

HTTP_WRITES: Final = frozenset({"delete", "patch", "post", "put"})
PATH: Final = re.compile(r"/\w|https?://")
_FRAMEWORKS: Final = frozenset({"ddtrace", "django", "flask", "opentelemetry", "sentry_sdk", "sqlalchemy"})
LOCAL_PACKAGES: Final = sys.stdlib_module_names | _FRAMEWORKS
"""The standard library, frameworks and monitoring, whose `save` and `capture` are no external writes."""

_OBJECTS_MAX: Final = 400
_DEPTH_MAX: Final = 5


def has_no_transport(known: object) -> bool:
    """Whether an object belongs to a library that evidently talks to no other system."""
    module, package = module_name(known), package_of(known)
    if is_transport(module) or module.rpartition(".")[2] in _SYSTEM_MODULES:
        return False
    return package in LOCAL_PACKAGES or not (
        _imports_transport(package) or reaches_transport(hashable(known), None)
    )


@lru_cache(maxsize=256)
def _imports_transport(package: str) -> bool:
    """Whether a loaded module of a package has imported a transport, or something from one."""
    modules = [module for name, module in sys.modules.copy().items() if name.partition(".")[0] == package]
    members = (
        original_of(one) for module in modules for one in list(getattr(module, "__dict__", {}).values())
    )
    names = {module_name(member) for member in members if _is_code(member)}
    return "socket" in names or any(map(is_transport, names))


def hashable(known: object) -> object:
    """Return the function, module or class that has the code of an object."""
    known = getattr(known, "__func__", known) if inspect.ismethod(known) else known
    return known if isinstance(known, FunctionType | ModuleType | type) else type(known)


def module_name(value: object) -> str:
    """Return the name of the module that defines an object, or its class."""
    if isinstance(value, ModuleType) and not is_mock(value):  # the name of a Mock may be another Mock
        return value.__name__
    is_named = inspect.isclass(value) or inspect.isroutine(value)
    return str(getattr(value if is_named else type(value), "__module__", ""))


def package_of(value: object) -> str:
    """Return the top-level package of an object; an empty string for None."""
    return "" if value is None else module_name(value).partition(".")[0]


def is_transport(module: str) -> bool:
    """Whether a module is known to talk to other systems."""
    parts = module.split(".")
    if parts[0] == "urllib":  # most of it only parses
        return parts[:2] == ["urllib", "request"]
    return is_client(parts[0]) or any(".".join(parts[:end]) in _TRANSPORTS for end in (1, 2, 3))


@lru_cache(maxsize=1024)
def reaches_transport(start: object, owner: type | None) -> bool:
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
                if is_transport(module_name(used)) or _sends_requests(used):
                    return True
                if package_of(used) not in LOCAL_PACKAGES:
                    following.append((used, used_in))
        level = following[:_OBJECTS_MAX]
    return False


def _sends_requests(value: object) -> bool:
    """Whether a function has a call such as `api.post("/orders")`, on a client that it may be given."""
    if not isinstance(value, FunctionType) or HTTP_WRITES.isdisjoint(value.__code__.co_names):
        return False
    texts = (constant for constant in value.__code__.co_consts if isinstance(constant, str))
    return any(PATH.match(text) for text in texts)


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
    names = sorted(set(names_in(function.__code__)))
    if (wrapped := vars(function).get("__wrapped__")) is not None:
        yield wrapped, cls
    for name in names:
        used = function.__globals__.get(name, sys.modules.get(name) if is_transport(name) else None)
        if issubclass(type(used), ModuleType) and not is_transport(module_name(used)):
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
    return type(value) is FunctionType or is_plain_module(value) or issubclass(type(value), type)
