"""Convert what a tool returned to JSON for the journal. A part without a JSON form costs only that part."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from sagaproof.saga.client_errors import attribute, is_a
from sagaproof.saga.record import to_text

__all__ = ["Kept", "holds_secret", "kept_answer"]

_DEPTH_MAX: Final = 100
_SECRETS: Final = ("pydantic.SecretStr", "pydantic.SecretBytes", "pydantic.Secret")
_CONTAINERS: Final = (list, tuple, set, frozenset)


class Kept(NamedTuple):
    """An answer as JSON, its reference, and a note on what was left out."""

    value: Any
    ref: Any
    note: str | None


def kept_answer(answer: object, ref: str | None = None) -> Kept:
    """Convert an answer, and read the field or attribute `ref`. Never raises."""
    lost: dict[tuple[str, ...], str] = {}
    value = _convert(answer, (), (), lost)
    found = None
    if ref is not None:
        found = value.get(ref) if isinstance(value, dict) and (ref,) not in lost else None
        original = _field(answer, ref)
        if holds_secret(original):
            found = None
        elif found is None and original is not None and (found := _as_reference(original)) is not None:
            lost.pop((ref,), None)
            value = {**value, ref: found} if isinstance(value, dict) else {ref: found}
    parts = ", ".join(f"{'.'.join(path) or 'the object'} ({kind})" for path, kind in list(lost.items())[:5])
    return Kept(value, found, f"left out, since it cannot be kept as JSON: {parts}" if lost else None)


def holds_secret(value: object, depth: int = _DEPTH_MAX, seen: set[int] | None = None) -> bool:
    """Whether a value contains one of pydantic's secret types, whose JSON form is a row of asterisks."""
    seen = set() if seen is None else seen
    if value is None or isinstance(value, str | int) or not depth or id(value) in seen:
        return False
    seen.add(id(value))
    fields = _fields(value)
    inner = fields.values() if fields is not None else value if isinstance(value, _CONTAINERS) else ()
    return is_a(value, *_SECRETS) or any(holds_secret(one, depth - 1, seen) for one in inner)


def _convert(
    value: Any, path: tuple[str, ...], above: tuple[int, ...], lost: dict[tuple[str, ...], str]
) -> Any:
    if value is None or type(value) in {str, bool} or (type(value) is int and value.bit_length() <= 64):
        return value
    if len(path) < _DEPTH_MAX and id(value) not in above:
        above = (*above, id(value))
        with suppress(Exception):  # a caller's object; the effect of the call is there all the same
            if isinstance(value, _CONTAINERS):
                return [_convert(one, (*path, str(at)), above, lost) for at, one in enumerate(value)]
            # pydantic would drain a stream.
            if not isinstance(value, Mapping) and not callable(attribute(value, "read")):
                with suppress(Exception):
                    to_text(plain := to_jsonable_python(value))
                    return plain
            if is_a(value, "httpx.Response", "requests.Response"):
                return _convert(value.json(), path, above, lost)
            if (fields := _fields(value)) is not None:
                named = {_name(name): inner for name, inner in fields.items()}
                return {name: _convert(inner, (*path, name), above, lost) for name, inner in named.items()}
    lost[path] = type(value).__name__
    return None


def _fields(value: Any) -> Mapping[Any, Any] | None:
    """Return the fields of a mapping, a model, a dataclass or an SDK object with `to_dict()`."""
    if isinstance(value, Mapping):
        return value
    with suppress(Exception):  # a caller's object
        if isinstance(value, BaseModel):
            declared = type(value).model_fields
            return {name: one for name, one in value if name not in declared or not declared[name].exclude}
        if dataclasses.is_dataclass(value):
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(found := value.to_dict(), Mapping):
            return found
    return None


def _name(key: object) -> str:
    return key if type(key) is str else next(iter(to_jsonable_python({key: None}, fallback=str)))


def _field(answer: Any, name: str) -> Any:
    if isinstance(answer, Mapping):
        with suppress(Exception):  # a caller's mapping
            return answer.get(name)
    found = attribute(answer, name)
    return None if callable(found) else found


def _as_reference(value: object) -> Any:
    """Return the JSON form of a reference, or the text of an id class that defines one, such as ObjectId."""
    plain, _, note = kept_answer(value)
    if note is None:
        return plain
    if any("__str__" in vars(kind) for kind in type(value).__mro__[:-1]):
        with suppress(Exception):  # a caller's object
            return str(value)
    return None
