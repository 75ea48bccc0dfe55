"""Transfer the state of a run from one operating system process to another.

Event handlers, tasks, threads and wrapped callables belong to their process and are not transferred.
"""

import io
import pickle
import sys
from collections.abc import Hashable
from functools import cache
from types import BuiltinFunctionType, FunctionType, MappingProxyType
from typing import Any, NoReturn, cast

from sagaproof._inject.gate import Gate
from sagaproof._run.environment import Environment
from sagaproof._world.system import System
from sagaproof._world.world import World
from sagaproof.errors import InternalError


def dump_state(gate: Gate, environment: Environment, *, logged: int) -> bytes:
    """Pickle the run. The receiver already has the first `logged` events."""
    file = io.BytesIO()
    StatePickler(file, gate.world).dump((gate.export(), gate.world.export(logged), environment.export()))
    return file.getvalue()


def load_state(gate: Gate, environment: Environment, data: bytes) -> None:
    """Continue from the result of `dump_state`."""
    gate_state, world_state, environment_state = StateUnpickler(io.BytesIO(data), gate.world).load()
    gate.restore(gate_state)
    gate.world.restore(world_state)
    environment.restore(environment_state)


class Placeholder:
    """Replaces an object that cannot be pickled. Placeholders with the same `repr` are equal."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        return self.text

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Placeholder) and other.text == self.text

    def __hash__(self) -> int:
        return hash(self.text)

    def __call__(self, *_args: object, **_kwargs: object) -> Placeholder:
        """Replace the result of a class or function that could not be pickled."""
        return self

    def __reduce__(self) -> tuple[object, ...]:
        return Placeholder, (self.text,)

    def __setstate__(self, _state: object) -> None:
        """Ignore the state of the replaced object."""


class StatePickler(pickle.Pickler):
    """Pickles the world and its systems by name, and unpicklable objects as placeholders.

    It uses `reducer_override`, because `persistent_id` is called for every number and is much slower.
    """

    def __init__(self, file: io.BytesIO, world: World) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL)
        self._world = world

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, System | World) and (name := self._name(obj)) is not None:
            return _by_name, (name,)
        if isinstance(obj, MappingProxyType):
            return _mapping_proxy, (dict(obj),)
        is_global = isinstance(obj, type | FunctionType | BuiltinFunctionType)
        if not _is_importable(obj if is_global else cast("Hashable", type(obj))):
            return Placeholder, (repr(obj),)
        if is_global or isinstance(obj, tuple):
            return NotImplemented
        try:
            return obj.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
        except Exception:  # noqa: BLE001  # a user's object may raise anything
            return Placeholder, (repr(obj),)

    def _name(self, obj: System | World) -> str | None:
        """Return a system's name, an empty string for the world, or None for an object of another world."""
        if obj is self._world:
            return ""
        return obj.name if isinstance(obj, System) and self._world.systems.get(obj.name) is obj else None


class StateUnpickler(pickle.Unpickler):
    """Reads the output of a `StatePickler`, with the world and the systems of this process."""

    def __init__(self, file: io.BytesIO, world: World) -> None:
        super().__init__(file)
        self._world = world

    def find_class(self, module: str, name: str) -> Any:
        found = getattr(sys.modules.get(module), name, None)  # skips the import system and its audit hooks
        if found is None:
            found = super().find_class(module, name)
        if found is _by_name:
            return self._look_up
        _is_importable(found)  # fill the cache here, so that forks inherit it
        return found

    def _look_up(self, name: str) -> World | System:
        return self._world.systems[name] if name else self._world


def _mapping_proxy(mapping: dict[Any, Any]) -> MappingProxyType[Any, Any]:
    """Create a `MappingProxyType`, which pickle cannot import by its name."""
    return MappingProxyType(mapping)


def _by_name(name: str) -> NoReturn:
    """Mark the world or a system in a pickle. `StateUnpickler` replaces this function."""
    raise InternalError(f"{name or 'a world'} is unpacked without a world")


@cache
def _is_importable(named: Any) -> bool:
    """Return whether a class or function can be found in its module by its name."""
    found: Any = sys.modules.get(getattr(named, "__module__", None) or "")
    for part in getattr(named, "__qualname__", "").split("."):
        found = getattr(found, part, None)
    return found is named
