"""Copy the value that `state=` returns, and list the differences between two such copies.

A snapshot is a tree of dicts, so that Python itself compares the parts that have not changed.
"""

import dataclasses
import json
from collections import Counter, defaultdict, deque
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence, ValuesView
from collections.abc import Set as AbstractSet
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from math import isfinite
from pathlib import PurePath
from types import SimpleNamespace
from typing import Any, Final, NamedTuple
from uuid import UUID

from sagaproof._model.event import Shift, Shown

_PLAIN: Final[frozenset[type]] = frozenset(
    {str, int, float, bool, bytes, type(None), Decimal, UUID, date, datetime}
)
_IMMUTABLE: Final[tuple[type, ...]] = (*_PLAIN, Enum, time, timedelta, Fraction, PurePath)
_DEPTH_MAX: Final = 60
_ABSENT: Final = sentinel("_ABSENT")


class Incomparable(Exception):
    """A part of the state cannot be compared. `path` leads to it from the root."""

    def __init__(self, what: str) -> None:
        super().__init__(what)
        self.what = what
        self.path = ""


class _Fields(dict[Any, Any]):
    """The attributes of an object, by name."""


class _Items(dict[Any, Any]):
    """The items of a list or a set: each record under its `_Id`, and for any other item its count."""


class _Id(NamedTuple):
    value: Hashable


class _Frozen(NamedTuple):
    """The snapshot of a container, as a key."""

    kind: type
    entries: frozenset[tuple[Hashable, Hashable]]


def snapshot(value: object) -> object:
    """Return a copy that later changes of the value do not reach. Raises `Incomparable`."""
    return _copy(value, [])


def _copy(value: Any, parents: list[int]) -> Any:
    kind = type(value)
    if kind in _PLAIN or (kind is not dict and issubclass(kind, _IMMUTABLE)):
        return value
    if id(value) in parents:
        raise Incomparable("a container that contains itself")
    if len(parents) >= _DEPTH_MAX:
        raise Incomparable(f"nested more than {_DEPTH_MAX} levels deep")
    parents.append(id(value))
    copied = _copy_mapping(value, parents) if kind is dict else _copy_container(value, parents)
    parents.pop()
    return copied


def _copy_container(value: Any, parents: list[int]) -> dict[Any, Any]:
    kind = type(value)  # a Mock with a spec claims another `__class__`
    if issubclass(kind, Counter | defaultdict):  # these add a zero when they are read
        return _copy_mapping({key: count for key, count in value.items() if count != 0}, parents)
    if issubclass(kind, Mapping):
        return _copy_mapping(value, parents)
    fields = _fields_of(value)
    if fields is not None:
        return _copy_values(_Fields(fields), parents)
    if issubclass(kind, tuple):
        return _copy_values(dict(enumerate(value)), parents)
    if issubclass(kind, Sequence | AbstractSet | ValuesView | deque):
        return _copy_items(value, parents)
    raise Incomparable(_description(kind))


def _fields_of(value: Any) -> Iterable[tuple[str, object]] | None:
    """Return the fields of a dataclass, an attrs class, a named tuple, a namespace or a pydantic model."""
    kind = type(value)
    if dataclasses.is_dataclass(kind):
        return [(one.name, getattr(value, one.name)) for one in dataclasses.fields(kind) if one.compare]
    if hasattr(kind, "__attrs_attrs__"):
        return [(one.name, getattr(value, one.name)) for one in kind.__attrs_attrs__ if one.eq]
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return zip(value._fields, value, strict=True)
    if kind is SimpleNamespace:
        return list(vars(value).items())
    if hasattr(kind, "__pydantic_fields_set__") or hasattr(kind, "__fields_set__"):
        return list(value)
    return None


def _description(kind: type) -> str:
    if kind.__module__.endswith("mock"):
        return f"a {kind.__name__}"
    if issubclass(kind, Iterator):
        return f"an iterator ({kind.__name__}), which can be read only once"
    return f"an object of the class {kind.__name__}"


def _copy_mapping(mapping: Mapping[Any, Any], parents: list[int]) -> dict[Any, Any]:
    if not _PLAIN.issuperset(map(type, mapping)):
        for key in mapping:
            _copy(key, parents)  # only to refuse one that cannot be compared
    return _copy_values(dict(mapping), parents)


def _copy_values(node: dict[Any, Any], parents: list[int]) -> dict[Any, Any]:
    """Replace the values of a new node with their snapshots."""
    if _PLAIN.issuperset(map(type, node.values())):
        return node
    for key, value in node.items():
        if type(value) not in _PLAIN:
            try:
                node[key] = _copy(value, parents)
            except Incomparable as error:
                error.path = _step(node, key) + error.path
                raise
    return node


def _copy_items(items: Any, parents: list[int]) -> _Items:
    """Copy a collection without its order, so that removing one item changes no other."""
    if _PLAIN.issuperset(map(type, items)):
        return _Items(Counter(items))
    node = _Items()
    for index, item in enumerate(items):
        try:
            copied = _copy(item, parents)
        except Incomparable as error:
            error.path = f"[{index}]{error.path}"
            raise
        name = copied.get("id") if isinstance(copied, dict) and not isinstance(copied, _Items) else None
        if isinstance(name, str | int | UUID) and (key := _Id(name)) not in node:
            node[key] = copied
        else:
            content = _frozen(copied)
            node[content] = node.get(content, 0) + 1
    return node


def _frozen(node: Any) -> Hashable:
    if not isinstance(node, dict):
        return node  # type: ignore[no-any-return]
    if _PLAIN.issuperset(map(type, node.values())):
        return _Frozen(type(node), frozenset(node.items()))
    return _Frozen(type(node), frozenset((key, _frozen(value)) for key, value in node.items()))


def shifts(root: str, before: object, after: object) -> tuple[Shift, ...]:
    """Return the differences between two snapshots, sorted by their paths, which start with `root`."""
    found = list(_shifts(root, before, after)) if before != after else []
    return tuple(sorted(found, key=lambda shift: (shift.path, shift.item)))


def _shifts(path: str, before: object, after: object) -> Iterator[Shift]:
    old, new = (node if isinstance(node, dict) else {} for node in (before, after))
    was, now = (None if isinstance(node, dict) else _shown(node) for node in (before, after))
    if was != now:
        yield Shift(path, "", was, now)
    changed = [(new, key) for key, value in new.items() if old.get(key, _ABSENT) != value]
    changed += [(old, key) for key in old.keys() - new.keys()]
    for node, key in changed:
        if isinstance(node, _Items) and not isinstance(key, _Id):
            yield Shift(path, _text(key), old.get(key, 0), new.get(key, 0))
        else:
            yield from _shifts(path + _step(node, key), old.get(key, _ABSENT), new.get(key, _ABSENT))


def _step(node: dict[Any, Any], key: object) -> str:
    if isinstance(node, _Fields):
        return f".{key}"
    return f"[id={_text(key.value)}]" if isinstance(key, _Id) else f"[{_text(key)}]"


def _shown(leaf: Any) -> Shown:
    """Return a finite number as it is, and anything else as text, which any process can compare."""
    if leaf is _ABSENT:
        return None
    kind = type(leaf)
    if kind is int or (kind is float and isfinite(leaf)) or (kind is Decimal and leaf.is_finite()):
        return leaf  # type: ignore[no-any-return]
    return _text(leaf)


def _text(value: Any) -> str:
    """Format a value as in source code. Equal numbers get the same text."""
    if isinstance(value, _Frozen):
        return _container_text(value)
    if isinstance(value, Enum):
        return f"{type(value).__name__}.{value.name}"
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, Decimal):
        return f"{value.normalize():f}"
    if isinstance(value, float):
        return repr(value).removesuffix(".0")
    return str(value) if isinstance(value, _IMMUTABLE) and not isinstance(value, bytes) else repr(value)


def _container_text(frozen: _Frozen) -> str:
    entries: dict[Any, Any] = dict(frozen.entries)
    if frozen.kind is _Items:
        items = ([value] if isinstance(key, _Id) else [key] * value for key, value in entries.items())
        return f"[{', '.join(sorted(_text(item) for copies in items for item in copies))}]"
    if entries and entries.keys() == set(range(len(entries))):
        return f"({', '.join(_text(entries[index]) for index in range(len(entries)))})"
    return f"{{{', '.join(sorted(f'{_text(key)}: {_text(value)}' for key, value in entries.items()))}}}"
