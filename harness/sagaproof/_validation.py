"""The harness's only import of pydantic. It offers a part of the API of version 2, on version 1.10 too.

A project that runs on pydantic 1 can then install sagaproof without an upgrade of its production code.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import pydantic
from pydantic import VERSION, BaseModel, Field, ValidationError, create_model

__all__ = [
    "VERSION",
    "Field",
    "Invalid",
    "JsonValue",
    "Model",
    "TrimmedModel",
    "ValidationError",
    "create_model",
    "first_error",
]

_IS_VERSION_1: Final = VERSION.startswith("1.")

if TYPE_CHECKING or hasattr(pydantic, "JsonValue"):  # since 2.5
    from pydantic import JsonValue
else:
    JsonValue = Any

if TYPE_CHECKING or not _IS_VERSION_1:
    from pydantic import ConfigDict

    class Model(BaseModel):
        """An immutable model that rejects unknown fields. Its validator is built on first use."""

        model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True, defer_build=True)

    class TrimmedModel(Model):
        """A model of handwritten input, whose strings lose their surrounding white space."""

        model_config = ConfigDict(str_strip_whitespace=True)

else:
    from sagaproof._pydantic_1 import Model, TrimmedModel


class Invalid(NamedTuple):
    """The reason why a model rejects its input: the dotted `key` of the `value`, and pydantic's `message`."""

    key: str
    value: Any
    message: str
    is_unknown_key: bool


def first_error(error: ValidationError, given: object) -> Invalid:
    """Describe the first mistake in the input `given`."""
    first: Mapping[str, Any] = error.errors()[0]
    path = [part for part in first["loc"] if part != "__root__"]
    value = first["input"] if "input" in first else _value_at(given, path)
    message = first["msg"][:1].upper() + first["msg"][1:]
    is_unknown_key = first["type"] in {"extra_forbidden", "value_error.extra"}
    return Invalid(".".join(map(str, path)), value, message, is_unknown_key)


def _value_at(value: Any, path: list[str | int]) -> Any:
    """Follow a path as far as it leads. Version 1 does not report the value that it rejects."""
    for part in path:
        try:
            value = value[part]
        except LookupError, TypeError:
            break
    return value
