"""Watch what tests patch in with `mock.patch`, `mocker` and `monkeypatch`."""

import inspect
import pkgutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FunctionType, ModuleType
from typing import Any, Final, NamedTuple
from unittest import mock
from weakref import WeakKeyDictionary

from sagaproof._intercept.mocks.origins import (
    CALL,
    Origin,
    known_origin,
    origin_of_attribute,
    remember,
    static_attribute,
)
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.lazy_imports import resolved
from sagaproof._sandbox.patching import Patches, require
from sagaproof._sandbox.stdlib_patches import shield, without_switch
from sagaproof._wire.normalize import is_mock


class Replacement(NamedTuple):
    """A function of the tests that stands for something else while `holder.attribute` is `value`."""

    function: Any
    origin: Origin
    holder: object
    attribute: str
    value: object

    @property
    def is_in_place(self) -> bool:
        """Whether the patch has not been undone yet."""
        return static_attribute(self.holder, self.attribute) is self.value


replacements: Final[list[Replacement]] = []
"""The plain functions that are patched in. A Mock needs no entry, because all of them share `__call__`."""

on_change: Final[list[Callable[[], None]]] = []

_watchers: Final[list[Patches]] = []

_places: Final[WeakKeyDictionary[type, tuple[object, str]]] = WeakKeyDictionary()
"""The module or class, and the attribute, at which each Mock was patched in. The key is its own class."""


def patched_at(value: object) -> tuple[object, str] | None:
    """Return the module or class and the attribute at which a Mock was patched in, if it was."""
    return _places.get(type(value))


def real_behind(function: object) -> object:
    """Return what a patched-in function replaces, or None."""
    if isinstance(function, FunctionType) and is_mock(mock_of_autospec := vars(function).get("mock")):
        return known_origin(mock_of_autospec).nearest
    return next((known.origin.nearest for known in replacements if known.function is function), None)


def mock_libraries() -> list[ModuleType]:
    """Return `unittest.mock`, and its backport if that is loaded."""
    backport = sys.modules.get("mock.mock")
    return [mock] if backport is None else [mock, backport]


@contextmanager
def watching_patches() -> Iterator[None]:
    """Record the origin of each patch. Fixtures patch before a test runs, so this may enclose a session."""
    patches = _watchers[0] if _watchers else Patches()
    _watchers.append(patches)
    try:
        for library in mock_libraries():
            patches.wrap(require(library, "_patch"), "__enter__", _enter_patch)
            if len(_watchers) == 1:
                _shield_started_patches(library)
        if (pytest := sys.modules.get("pytest")) is not None:
            patches.wrap(pytest.MonkeyPatch, "setattr", _set_attribute)
        yield
    finally:
        _watchers.pop()
        if not _watchers:
            patches.restore()
            replacements.clear()


def _shield_started_patches(library: ModuleType) -> None:
    """Shield what was patched before the watch began, as by a `patch(...).start()` in a conftest file."""
    for patcher in getattr(library._patch, "_active_patches", ()):  # noqa: SLF001
        if hasattr(patcher, "temp_original"):  # `patch.dict` has none
            shield(patcher.target, patcher.attribute, patcher.temp_original)


def _enter_patch(original: Callable[..., Any], patcher: Any) -> Any:
    result = original(patcher)
    if _watchers:
        real = patcher.temp_original
        _record(patcher.target, patcher.attribute, None if real is mock.DEFAULT else real)
    return result


def _set_attribute(original: Callable[..., Any], patcher: Any, /, *args: Any, **kwargs: Any) -> None:
    __tracebackhide__ = True
    target = args[0] if args else kwargs.get("target")
    attribute = args[1] if len(args) > 1 else kwargs.get("name")
    holder, real = target, None
    # pytest reports a wrong target itself.
    with suppress(ImportError, AttributeError, TypeError, ValueError):
        if isinstance(target, str):
            path, _, attribute = target.rpartition(".")
            holder = pkgutil.resolve_name(path)
        real = inspect.getattr_static(holder, str(attribute))
    original(patcher, *args, **kwargs)
    if _watchers:
        _record(holder, str(attribute), real)


def _record(holder: object, attribute: str, real: object) -> None:
    replacements[:] = [known for known in replacements if known.is_in_place]
    holder, real = _behind_proxy(holder, attribute), resolved(real)
    value = static_attribute(holder, attribute)
    shield(holder, attribute, real)
    real = without_switch(real)
    new = value.__func__ if type(value) in {staticmethod, classmethod} else value
    if isinstance(new, FunctionType) and is_mock(vars(new).get("mock")):
        new = vars(new)["mock"]  # the function that `autospec` makes passes its calls on to a Mock
    # An attribute of a Mock, or a patch on top of a patch, keeps the origin that it has.
    if not is_mock(holder) and not is_mock(real):
        origin = origin_of_attribute(holder, attribute, real)
        if is_mock(new):
            remember(new, origin)
            if inspect.ismodule(holder) or inspect.isclass(holder):
                _places[type(new)] = (holder, attribute)
        else:
            for function, its_origin in _functions_of(new, origin):
                if function is not its_origin.real:  # as in a real client with other settings
                    replacements.append(Replacement(function, its_origin, holder, attribute, value))
    for callback in on_change:
        callback()


def _behind_proxy(holder: object, attribute: str) -> object:
    """Return the object that got an attribute which was set on a proxy, such as a Celery task."""
    if inspect.getattr_static(holder, attribute, None) is None and not is_mock(holder):
        name = "_get_current_object"  # a method in Celery, and a slot with a function in Werkzeug
        return getattr(holder, name)() if hasattr(type(holder), name) else holder
    return holder


def _functions_of(new: object, origin: Origin) -> Iterator[tuple[FunctionType, Origin]]:
    """Yield a patched-in function, or the public methods of a patched-in class or object, of the tests."""
    if inspect.ismethod(new):
        new = new.__func__
    if isinstance(new, FunctionType):
        if _is_plain(new):
            yield new, origin
        return
    if inspect.isclass(new):
        origin = origin.follow(CALL)
    for cls in (new if inspect.isclass(new) else type(new)).__mro__:
        for name, member in vars(cls).items():
            function = member.__func__ if type(member) in {staticmethod, classmethod} else member
            if not name.startswith("_") and type(function) is FunctionType and _is_plain(function):
                yield function, origin.follow(name)


def _is_plain(function: FunctionType) -> bool:
    """Whether a function is the user's, and does its work when it is called."""
    if is_foreign(str(function.__globals__.get("__file__"))):
        return False
    return not (inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function))
