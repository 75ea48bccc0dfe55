"""Address the values inside a tool's result.

A path has its parts separated by dots: a key, an index, or `#N` for the Nth id in a text, counted from 0. An
id is a word with a digit in it. A final `int` converts such an id to a number.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, Final, NamedTuple

_ID: Final = re.compile(r"(?<![\w-])(?=[\w-]*\d)\w(?:[\w-]*\w)?")
_LABEL_WORD: Final = re.compile(r"[A-Za-z_]{2,}")
_ITEMS_MAX: Final = 20
_DEPTH_MAX: Final = 5


class Scalar(NamedTuple):
    """A text or a number in a result.

    Attributes:
        path: Where it is. It is empty if the value is the whole result.
        value: The value.
        name: Its key, or "id" for an id in a text.
        context: The keys around it, or the words before an id in a text.
    """

    path: str
    value: str | int | float
    name: str
    context: str


def value_at(result: Any, path: str) -> Any:
    """Return the value at a path. Raises `LookupError` if there is none."""
    try:
        return result[path]
    except LookupError, TypeError:
        pass
    value = result
    try:
        for part in path.split("."):
            value = _part_of(value, part)
    except (TypeError, ValueError, AttributeError) as error:
        raise LookupError(path) from error
    return value


def _part_of(value: Any, part: str) -> Any:
    if isinstance(value, str):
        if part == "int":
            return int(value)
        if not part.startswith("#"):
            raise LookupError(part)
        return _ID.findall(value)[int(part[1:])]
    return value[int(part)] if isinstance(value, list | tuple) else value[part]


def scalars_of(result: Any) -> Iterator[Scalar]:
    """Yield the values in a result, in order. Long lists and deep nesting are cut off."""
    return _scalars(result, (), ())


def _scalars(value: Any, path: tuple[str, ...], keys: tuple[str, ...]) -> Iterator[Scalar]:
    if len(path) > _DEPTH_MAX:
        return
    if isinstance(value, Mapping):
        for key, item in value.items():
            if isinstance(key, str) and "." not in key:
                yield from _scalars(item, (*path, key), (*keys, key))
    elif isinstance(value, list | tuple):
        for index, item in enumerate(value[:_ITEMS_MAX]):
            yield from _scalars(item, (*path, str(index)), keys)
    elif isinstance(value, str | int | float) and not isinstance(value, bool):
        yield Scalar(".".join(path), value, keys[-1] if keys else "", " ".join(keys[:-1]))
        if isinstance(value, str) and (not path or " " in value):
            yield from _ids_in(value, path)


def _ids_in(text: str, path: tuple[str, ...]) -> Iterator[Scalar]:
    for index, found in enumerate(islice(_ID.finditer(text), _ITEMS_MAX)):
        before = _ID.sub("", text[max(0, found.start() - 40) : found.start()])
        label = " ".join(_LABEL_WORD.findall(before)[-3:])
        place = ".".join((*path, f"#{index}"))
        yield Scalar(place, found[0], "id", label)
        if found[0].isdecimal():
            yield Scalar(f"{place}.int", int(found[0]), "id", label)
