"""Find the names under which modules imported functions of `time`, and rebind them."""

import sys
import weakref
from collections.abc import Callable, Mapping
from functools import lru_cache
from types import FunctionType, ModuleType
from typing import Any, Final, TypeGuard

from sagaproof._sandbox.call_sites import is_foreign

Function = Callable[..., Any]

_RETRYING: Final = frozenset({"backoff", "retry", "retrying", "sagaproof_scenarios", "stamina", "tenacity"})
"""Installed packages that are searched like the user's own modules."""

_REAL_WAITERS: Final = frozenset(
    {
        "concurrent.futures._base",
        "multiprocessing.connection",
        "multiprocessing.managers",
        "multiprocessing.pool",
        "multiprocessing.queues",
        "multiprocessing.synchronize",
        "subprocess",
    }
)
"""Modules that measure a real wait with `time.monotonic`, or poll the system with `time.sleep`."""

_clean: Final[dict[str, tuple[weakref.ref[ModuleType], int]]] = {}
"""The modules that held none of the functions. They are searched again when one of their names changes."""

_installed: Final[dict[str, ModuleType]] = {}
"""The modules of libraries that a first scan leaves alone. Each campaign would look at thousands again."""


def modules_to_examine() -> dict[str, ModuleType]:
    """Return the loaded modules by name, without those that are known to belong to a library."""
    return {name: one for name, one in sys.modules.copy().items() if _installed.get(name) is not one}


class Rebinding:
    """Rebinds imports (`from time import sleep`) and defaults (`sleep=time.sleep`) to the replacements.

    It searches the attributes of the user's modules and classes, and the defaults of their functions, but not
    closures, instances or containers. Other modules keep the real functions, even if they are imported later.
    Modules that wait for the operating system get `real` in place of the `time` module.
    """

    def __init__(self, stand_ins: Mapping[Function, Function], real: ModuleType) -> None:
        self._forth = {id(function): stand_in for function, stand_in in stand_ins.items()}
        self._back = {id(stand_in): function for function, stand_in in stand_ins.items()}
        self._real = real
        self._waiters: list[tuple[dict[str, Any], object]] = []
        self._seen: dict[str, object] = {}
        self._loaded = 0
        self._touched: list[tuple[str, ModuleType]] = []

    def scan(self) -> None:
        """Rebind the modules that were imported since the last scan."""
        if len(sys.modules) == self._loaded:
            return
        first = not self._loaded
        modules = modules_to_examine()
        for name, module in modules.items():
            if self._seen.get(name) is not module and name != "time":  # `id` would be an audit event
                self._meet(name, module, first=first)
        self._seen.update(modules)
        self._loaded = len(sys.modules)

    def _meet(self, name: str, module: object, *, first: bool) -> None:
        if not is_module(module):
            return
        held = held_by(module)
        file = held.get("__file__")
        searched = _is_searched(name, file if isinstance(file, str) else None)
        if name in _REAL_WAITERS and isinstance(held.get("time"), ModuleType):
            self._waiters.append((held, held["time"]))
            held["time"] = self._real
        if searched or not first:
            self._touched.append((name, module))
            if first and _is_known_clean(name, module):
                return
            found = _swap(name, held, self._forth if searched else self._back)
            if first and not found:
                _clean[name] = (weakref.ref(module), _fingerprint(held))
            else:
                _clean.pop(name, None)
        elif isinstance(file, str) and name not in _REAL_WAITERS:
            _installed[name] = module

    def restore(self) -> None:
        """Restore the real functions, including in modules that were imported meanwhile."""
        self.scan()
        for name, module in self._touched:
            if not _is_known_clean(name, module):
                _swap(name, held_by(module), self._back)
        for held, before in self._waiters:
            held["time"] = before
        self._touched.clear()
        self._waiters.clear()


def is_module(value: object) -> TypeGuard[ModuleType]:
    """Whether an entry of `sys.modules` is a module. `isinstance` would also accept cffi's `lib` objects."""
    return issubclass(type(value), ModuleType)


def held_by(module: ModuleType) -> dict[str, Any]:
    """Return a module's namespace. `vars(module)` would trigger a lazy import."""
    held: dict[str, Any] = ModuleType.__getattribute__(module, "__dict__")
    return held


@lru_cache(maxsize=16384)
def _is_searched(name: str, file: str | None) -> bool:
    if name == "freezegun.api":  # it restores the functions that it holds when a freeze ends
        return True
    if name == "__main__" or name.partition(".")[0] in _RETRYING:
        return True
    return file is not None and not is_foreign(file)


def _fingerprint(held: dict[str, Any]) -> int:
    # The hash of each identity. `id` would be an audit event for each value.
    return hash(tuple(map(object.__hash__, held.values())))


def _is_known_clean(name: str, module: ModuleType) -> bool:
    known = _clean.get(name)
    return known is not None and known[0]() is module and known[1] == _fingerprint(held_by(module))


def _swap(name: str, held: dict[str, Any], to: Mapping[int, Function]) -> bool:
    """Replace the functions that a module holds, and return whether it held any."""
    found = False
    for key, value in list(held.items()):
        if id(value) in to:
            held[key], found = to[id(value)], True
        elif type(value) is FunctionType:
            found |= _swap_defaults(value, to)
        elif issubclass(type(value), type) and value.__module__ == name:
            found |= _swap_in_class(value, to)
    return found


def _swap_in_class(owner: type, to: Mapping[int, Function]) -> bool:
    found = False
    for key, value in list(vars(owner).items()):
        inner = value.__func__ if isinstance(value, (staticmethod, classmethod)) else value
        if id(inner) in to:
            setattr(owner, key, staticmethod(to[id(inner)]) if inner is not value else to[id(inner)])
            found = True
        elif isinstance(inner, FunctionType):
            found |= _swap_defaults(inner, to)
    return found


def _swap_defaults(function: FunctionType, to: Mapping[int, Function]) -> bool:
    defaults, by_name = function.__defaults__ or (), function.__kwdefaults__ or {}
    if to.keys().isdisjoint(map(id, (*defaults, *by_name.values()))):
        return False
    function.__defaults__ = tuple(to.get(id(value), value) for value in defaults) or None
    function.__kwdefaults__ = {name: to.get(id(value), value) for name, value in by_name.items()} or None
    return True
