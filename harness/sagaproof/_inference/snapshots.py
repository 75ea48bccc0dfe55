"""Copy the plain data out of a result or an argument, to compare runs. None of the user's code is run."""

import inspect
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from itertools import islice
from types import MemberDescriptorType, ModuleType, SimpleNamespace
from typing import Any, Final
from uuid import UUID

from sagaproof._intercept.mocks.origins import is_installed
from sagaproof._wire.normalize import is_mock

type Snapshot = Mapping[str, str]
"""The text of each value, by its dotted path."""

_VALUES_MAX: Final = 1000
_DEPTH_MAX: Final = 5
_TEXT_MAX: Final = 5000


def snapshot(values: Mapping[str, object]) -> dict[str, str]:
    """Return the data in some values. If there is too much, that near the top is kept."""
    found: dict[str, str] = {}
    pending = deque((name, value, 0) for name, value in values.items())
    while pending:
        path, value, depth = pending.popleft()
        found[path] = _text_of(value)
        room = _VALUES_MAX - len(found) - len(pending)
        if depth < _DEPTH_MAX and room > 0 and type(value) not in {str, int, bool}:
            for name, part in list(islice(_parts_of(value, is_top=not depth), room)):
                pending.append((f"{path}.{_text_of(name)}", part, depth + 1))
    return found


def text_of(values: Mapping[str, object]) -> str:
    """Return the data in some values as one text, in which ids can be searched for."""
    return "\n".join(snapshot(values).values())


def changes(own: Snapshot, usual: Sequence[Snapshot]) -> dict[str, str]:
    """Return the values that differ from those of the fault-free runs, unless these differ there too."""
    changed = {}
    for path in own.keys() | usual[-1].keys():
        before = {sample.get(path) for sample in usual}
        # A value that varies, such as a new id, must still be there.
        is_gone = own.get(path) in {None, "None", ""}
        if own.get(path) not in before and (len(before) == 1 or is_gone):
            changed[path] = own.get(path, "")
    return changed


def _text_of(value: Any) -> str:
    kind = type(value)
    if issubclass(kind, Enum):
        return _text_of(value.value) if issubclass(kind, int | str) else str(value.name)
    if issubclass(kind, str):
        return str.__str__(value)[:_TEXT_MAX]
    if kind is bytes:
        return str(value[:_TEXT_MAX], errors="replace")
    if value is None or kind in {bool, int, float, UUID}:
        return str(value)
    # The name of a Mock, such as `create_order().id`, stands for the id that the test has not made up.
    return str(value._extract_mock_name()) if is_mock(value) else f"<{kind.__name__}>"  # noqa: SLF001


def _parts_of(value: Any, *, is_top: bool) -> Iterable[tuple[object, object]]:
    kind = type(value)
    if issubclass(kind, dict):
        return dict.items(value)
    for container in (list, tuple, set, frozenset, deque):
        if issubclass(kind, container):
            return enumerate(container.__iter__(value))
    if is_mock(value):
        return [
            (name, part) for name, part in vars(value).items() if name[0] != "_" and name != "method_calls"
        ]
    # The inside of a library's object, such as a connection pool, changes with any failure.
    is_data = is_top or kind is SimpleNamespace or not is_installed(kind.__module__)
    if not is_data or issubclass(kind, type | ModuleType | Enum):
        return ()
    return _attributes_of(value).items()


def _attributes_of(value: object) -> dict[str, object]:
    attributes: dict[str, object] = {}
    with suppress(AttributeError, TypeError):
        attributes.update(object.__getattribute__(value, "__dict__"))
    for name in vars(type(value)).get("__slots__", ()):
        slot = inspect.getattr_static(type(value), name, None)
        if isinstance(slot, MemberDescriptorType):
            with suppress(AttributeError):
                attributes[name] = slot.__get__(value)
    return attributes
