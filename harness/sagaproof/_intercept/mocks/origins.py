"""Find out what a mock stands for: its name, and the real object if there is one."""

import builtins
import inspect
import sys
from collections.abc import Iterator, Sequence
from functools import partial
from types import FrameType, FunctionType, MethodType, ModuleType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.stdlib_patches import without_switch
from sagaproof._wire.declarations import identifier_for
from sagaproof._wire.normalize import is_mock

CALL: Final = "()"
"""The step from a mock to its return value."""

_SEARCH_DEPTH: Final = 3
_WRAPPERS_MAX: Final = 10
_UNNAMED: Final = "mock"


class Origin(NamedTuple):
    """The name of a mock, and the real object that it replaces.

    `steps` lead from the service to it. `real` is the object that it replaces, and `owner` the nearest real
    object on the way there, such as the class of a method. Either may be unknown.
    """

    service: str
    steps: tuple[str, ...] = ()
    real: object = None
    owner: object = None

    @property
    def path(self) -> str:
        """The route of a call, such as `Refund.create`."""
        names = [step for step in self.steps if step.isidentifier() and not step.startswith("__")]
        last = self.steps[-1] if self.steps else CALL
        if last == CALL or last.startswith("__"):  # `str(result)` is no further call of the method
            names.append("__call__" if last == CALL else last)
        return ".".join(names)

    @property
    def nearest(self) -> object:
        """The real object that says most about the mock, if any."""
        return self.owner if self.real is None else self.real

    def follow(self, step: str) -> Origin:
        """Return the origin of an attribute, or with `CALL` of the return value."""
        real, owner, steps = self.real, self.nearest, (*self.steps, step)
        if step in {"__enter__", "__aenter__"}:
            return self._replace(steps=steps)  # a client usually returns itself
        if step == CALL:
            # A class stands for its instances. What a function returns is not known.
            return Origin(self.service, steps, real if inspect.isclass(real) else None, owner)
        return Origin(self.service, steps, real_attribute(real, step), owner)


# Each Mock has a class of its own. Using the Mock as a key would call its `__hash__`, which may be a mock.
_known: Final[WeakKeyDictionary[type, Origin]] = WeakKeyDictionary()


def static_attribute(owner: object, name: str) -> Any:
    """Return an attribute as the test has left it, without running a property; None if it is missing."""
    return without_switch(inspect.getattr_static(owner, name, None))


def real_attribute(owner: object, name: str) -> object:
    """Return an attribute without running a property; None if it is missing or is itself a mock."""
    found: Any = None if owner is None else static_attribute(owner, name)
    if issubclass(type(found), staticmethod | classmethod):
        found = found.__func__
    return None if is_mock(found) or issubclass(type(found), property) else found


def remember(mock: object, origin: Origin) -> None:
    """Note what a Mock was patched in for."""
    _known[type(mock)] = origin


def known_origin(mock: object) -> Origin:
    """Return what a Mock was patched in for; an empty origin if it was not."""
    return _known.get(type(mock), Origin(_UNNAMED))


def original_of(value: object) -> object:
    """Return a value, or for a Mock what it replaces."""
    return known_origin(value).real if is_mock(value) else value


def is_property(value: object) -> bool:
    """Whether a member of a class is a property. Many libraries have a cached one of their own."""
    return any(kind.__name__.lower().endswith("property") for kind in type(value).__mro__)


def unwrapped(value: Any) -> object:
    """Return the function behind decorators, a bound method or a partial. A property may hold anything."""
    for _ in range(_WRAPPERS_MAX):
        if type(value) in {MethodType, partial}:
            value = value.func if type(value) is partial else value.__func__
        elif callable(inner := real_attribute(value, "__wrapped__")):
            value = inner
        else:
            break
    return None if is_property(value) else value


def origin_in_function(function: FunctionType, cls: type | None, steps: Sequence[str]) -> Origin:
    """Return what an expression in the source of a function stands for, as far as its globals say."""
    code, name = function.__code__, steps[0]
    if name in {*code.co_varnames, *code.co_cellvars, *code.co_freevars}:
        value: object = cls if name in {"self", "cls"} else None
    else:
        value = function.__globals__.get(name, getattr(builtins, name, None))
    origin = Origin(name, (), _unless_lazy(original_of(value)))
    for step in steps[1:]:
        member = static_attribute(origin.real, step)
        origin = origin.follow(step)
        origin = origin._replace(real=_unless_lazy(original_of(member) if is_mock(member) else origin.real))
    return origin


def _unless_lazy(value: object) -> object:
    """Return None for a lazy object. Even `isinstance` would make it build what it stands for."""
    return None if any("__class__" in vars(kind) for kind in type(value).__mro__[:-1]) else value


def origin_of_attribute(holder: object, attribute: str, real: object) -> Origin:
    """Return the origin of a replacement for `holder.attribute`, which was `real`."""
    if isinstance(real, staticmethod | classmethod):
        real = real.__func__
    if not isinstance(holder, ModuleType):
        owner = holder if inspect.isclass(holder) else type(holder)
        return _origin_of_class(owner)._replace(real=None).follow(attribute)._replace(real=real, owner=owner)
    # A module attribute is often an import, so the real object says more than the module that holds it.
    if isinstance(real, ModuleType):
        return Origin(_service_of(real.__name__), (), real)
    if inspect.isclass(real):
        return _origin_of_class(real)
    if inspect.isroutine(real):
        home = sys.modules.get(getattr(real, "__module__", None) or "", holder)
        return Origin(_service_of(home.__name__), (attribute,), real, home)
    return Origin(identifier_for(attribute), (), real)


def _origin_of_class(real: type) -> Origin:
    """An installed SDK is one service. Each class of the application is a service of its own."""
    if is_installed(real.__module__):
        return Origin(_service_of(real.__module__), (real.__name__,), real)
    return Origin(identifier_for(real.__name__), (), real)


def _service_of(module: str) -> str:
    parts = module.split(".")
    return identifier_for(parts[0] if is_installed(module) else parts[-1])


def is_installed(module: str) -> bool:
    """Whether a module is that of a library, and not of the project."""
    return is_foreign(getattr(sys.modules.get(module), "__file__", None) or "<built-in>")


def ancestry(mock: Any) -> Iterator[tuple[Any, tuple[str, ...]]]:
    """Yield a Mock and each of its parents, with the steps that lead from there to the Mock."""
    steps: tuple[str, ...] = ()
    seen = set()
    while is_mock(mock) and id(mock) not in seen:
        yield mock, steps
        seen.add(id(mock))
        state = vars(mock)
        steps = (state.get("_mock_new_name") or CALL, *steps)
        mock = state.get("_mock_new_parent")


def origin_of(mock: object, caller: FrameType) -> Origin:
    """Return the origin of a Mock that `caller` calls."""
    chain = list(ancestry(mock))
    for parent, steps in chain:
        if (known := _known.get(type(parent))) is not None:
            return _followed(known, steps)
    for parent, steps in chain:
        spec = vars(parent).get("_spec_class")
        if inspect.isclass(spec) and spec.__module__ != "builtins":  # not that of a function or a module
            return _followed(_origin_of_class(spec), steps)
    # Nothing says what it replaces, so it is named as the code that uses it names it.
    root, steps = chain[-1]
    origin = _known[type(root)] = _origin_in_frame(root, caller)
    return _followed(origin, steps)


def _followed(origin: Origin, steps: Sequence[str]) -> Origin:
    for step in steps:
        origin = origin.follow(step)
    return origin


def _origin_in_frame(root: object, caller: FrameType) -> Origin:
    """Search the variables of a frame, and the attributes that its code names, for a Mock."""
    names = caller.f_code.co_names
    variables = {name: caller.f_globals[name] for name in names if name in caller.f_globals} | dict(
        caller.f_locals
    )
    found: list[tuple[object, str, object]] = [(None, name, value) for name, value in variables.items()]
    for _ in range(_SEARCH_DEPTH):
        for holder, name, value in found:
            if is_mock(value) and any(parent is root for parent, _ in ancestry(value)):
                return _origin_of_variable(holder, name)
        found = [
            (value, name, attribute)
            for _, _, value in found
            for name in names
            if (attribute := inspect.getattr_static(value, name, None)) is not None and not is_mock(value)
        ]
    return Origin(identifier_for(vars(root).get("_mock_name") or _UNNAMED))


def _origin_of_variable(holder: object, name: str) -> Origin:
    method = real_attribute(type(holder), name)
    if isinstance(method, FunctionType):  # the test has assigned a Mock to a method of an instance
        return origin_of_attribute(holder, name, method)
    return Origin(identifier_for(name))
