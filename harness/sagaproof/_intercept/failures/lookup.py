"""Find the client that a function, method, class, instance or module belongs to."""

import sys
from functools import lru_cache, partial
from types import BuiltinFunctionType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from sagaproof._intercept.failures.client import Client
from sagaproof._intercept.failures.libraries import library_of
from sagaproof._intercept.failures.wrapper import Wrapper
from sagaproof._intercept.mocks.origins import Origin

_Subject = type | ModuleType | FunctionType | BuiltinFunctionType | None


def client_of(
    real: object, caller: FrameType | None = None, origin: Origin | None = None, fake: object = None
) -> Client:
    """Return the client of `real`, which is None if it is unknown.

    `caller` is the frame that calls the mock with this `origin`, or the test's own function `fake`.
    """
    subject = _subject(real)
    if (known := _known(subject)) is not None:
        return known
    modules, function = _modules(subject), _function(real if origin is None else origin.real)
    if function is not None:
        name = f"{function.__module__}.{function.__qualname__}"
    else:
        # Only the code that uses it says which of the many mocks with this name it is.
        user = "" if caller is None else caller.f_globals.get("__name__")
        name = "" if origin is None else f"{modules[0] if modules else user}.{origin.service}.{origin.path}"
    holder = subject if origin is None else _subject(origin.owner)
    owner = holder if isinstance(holder, type) else None
    wrapper = Wrapper(name, modules, function, owner, _function(fake))
    return Client(subject.__name__ if subject is not None and modules else "the client", wrapper=wrapper)


def _function(value: Any) -> FunctionType | None:
    if type(value) in {partial, MethodType}:
        return _function(value.func if type(value) is partial else value.__func__)
    return value if type(value) is FunctionType else None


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
    return Client(library.name, library.error, library, frozenset(own - inherited), is_known=True)
