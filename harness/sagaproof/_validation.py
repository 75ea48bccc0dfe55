"""The base classes of the harness's pydantic models, and the description of their errors."""

from typing import Any, NamedTuple

from pydantic import BaseModel, ConfigDict, ValidationError


class Model(BaseModel):
    """An immutable model that rejects unknown fields. Its validator is built on first use."""

    model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True, defer_build=True)


class TrimmedModel(Model):
    """A model of handwritten input, whose strings lose their surrounding white space."""

    model_config = ConfigDict(str_strip_whitespace=True)


class Invalid(NamedTuple):
    """The reason why a model rejects its input: the dotted `key` of the `value`, and pydantic's `message`."""

    key: str
    value: Any
    message: str
    is_unknown_key: bool


def first_error(error: ValidationError) -> Invalid:
    """Describe the first mistake in a model's input."""
    first = error.errors()[0]
    key = ".".join(map(str, first["loc"]))
    message = first["msg"][:1].upper() + first["msg"][1:]
    return Invalid(key, first["input"], message, first["type"] == "extra_forbidden")
