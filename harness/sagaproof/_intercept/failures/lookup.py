"""Find the client that a function, method, class, instance or module belongs to."""

from __future__ import annotations

import sys
from functools import lru_cache, partial
from types import BuiltinFunctionType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from sagaproof._intercept.failures.assumed import Assumption
from sagaproof._intercept.failures.client import Client
from sagaproof._intercept.failures.libraries import library_of
from sagaproof._intercept.failures.source import Handled, handled_around

_Subject = type | ModuleType | FunctionType | BuiltinFunctionType | None


def client_of(real: object, caller: FrameType | None = None) -> Client:
    """Return the client of `real`, which is None if it is unknown. `caller` is the frame that calls it."""
    subject = _subject(real)
    return _known(subject) or _unknown(subject, handled_around(caller))


def _subject(real: Any) -> _Subject:
    """Return the class, module or function that says how `real` fails. A method stands for its class."""
    # `isinstance` would believe the `__class__` of a mock with a spec.
    kind = type(real)
    if real is None or issubclass(kind, type | ModuleType | BuiltinFunctionType):
        return real  # type: ignore[no-any-return]
    if kind is partial:
        return _subject(real.func)
    if kind is MethodType:
        return _subject(real.__self__)
    if kind in {staticmethod, classmethod}:
        return _subject(real.__func__)
    if kind is not FunctionType:
        return real.__class__  # type: ignore[no-any-return]
    owner: object = sys.modules.get(real.__module__)
    for name in real.__qualname__.split(".")[:-1]:
        owner = getattr(owner, "__dict__", {}).get(name)
    return owner if isinstance(owner, type) else real


def _modules(subject: _Subject) -> tuple[str, ...]:
    """Return the modules with the code of a subject, including those of its base classes."""
    if isinstance(subject, ModuleType):
        return (subject.__name__,)
    owners = subject.__mro__ if isinstance(subject, type) else [subject]
    names = [getattr(owner, "__module__", None) for owner in owners]
    ignored = {"builtins", "abc", "typing", "unittest.mock"}
    return tuple(dict.fromkeys(name for name in names if isinstance(name, str) and name not in ignored))


@lru_cache(maxsize=1024)
def _known(subject: _Subject) -> Client | None:
    library = next(filter(None, map(library_of, _modules(subject))), None)
    if library is None:
        return None
    own: set[str] = set()
    inherited: set[str] = set()
    for base in subject.__mro__ if isinstance(subject, type) else ():
        (own if library_of(base.__module__) is None else inherited).update(vars(base))
    return Client(library.name, library.error, library, frozenset(own - inherited))


@lru_cache(maxsize=1024)
def _unknown(subject: _Subject, handled: Handled) -> Client:
    modules = _modules(subject)
    name = subject.__name__ if subject is not None and modules else "the client"
    return Client(name, Assumption(modules, handled).error)
