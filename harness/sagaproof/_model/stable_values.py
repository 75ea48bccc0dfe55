"""Make the arguments and results of the user's tools comparable between runs."""

import re
from collections.abc import Mapping
from typing import Any, Final

_ADDRESS: Final = re.compile(r" at 0x[0-9A-Fa-f]+")


class Shown:
    """Wraps a value that equals none in another run, so that it is compared by its description.

    `given` is the value. Its attributes are those of the value.
    """

    __slots__ = ("given",)

    def __init__(self, given: Any) -> None:
        self.given = given

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Shown) and _text(self.given) == _text(other.given)

    def __hash__(self) -> int:
        return hash(_text(self.given))

    def __repr__(self) -> str:
        return _text(self.given)

    def __getattr__(self, name: str) -> Any:
        if name == "given" or name.startswith("__"):
            raise AttributeError(name)
        return getattr(self.given, name)


def alike(one: object, other: object) -> bool:
    """Whether two values of two runs are the same, as far as they can be compared.

    A NaN equals not even itself, and an object without `__eq__` (a generator, a response object) only itself:
    of these what they look like counts, but not where they lie in memory.
    """
    return one == other or _text(one) == _text(other)


def steady(value: Any) -> Any:
    """The value itself if one of another run can be equal to it, else one that is `Shown` in its place."""
    return value if _compares(value) else Shown(value)


def _compares(value: Any) -> bool:
    if isinstance(value, Mapping):
        return all(_compares(inner) for inner in value.values())
    if isinstance(value, list | tuple):
        return all(map(_compares, value))
    if value is None:
        return True
    return value.__class__.__eq__ is not object.__eq__ and bool(value == value)  # noqa: PLR0124  # a NaN is not


def _text(value: object) -> str:
    return _ADDRESS.sub("", repr(value))
