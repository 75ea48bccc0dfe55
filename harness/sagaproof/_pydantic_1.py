# mypy: ignore-errors
"""The models of `_validation` for pydantic 1.10. The type checker only knows version 2."""

import json
from collections.abc import Mapping
from typing import Any, Self

from pydantic import BaseModel, validator
from pydantic.fields import SHAPE_SINGLETON, ModelField


class Model(BaseModel):
    """An immutable model that rejects unknown fields, with the method names of version 2."""

    class Config:
        """The closest match to the behaviour of version 2."""

        frozen = True
        extra = "forbid"
        allow_population_by_field_name = True
        copy_on_model_validation = "none"
        smart_union = True

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.model_fields = cls.__fields__

    @classmethod
    def model_validate(cls, values: object) -> Self:
        """Build a model from a mapping."""
        return cls.parse_obj(values)

    @classmethod
    def model_validate_json(cls, text: str) -> Self:
        """Build a model from JSON."""
        return cls.parse_raw(text)

    def model_copy(self, *, update: Mapping[str, Any] | None = None) -> Self:
        """Copy the model with some fields changed. Nothing is validated."""
        return self.copy(update=update)

    def model_dump(self, *, mode: str = "python", **options: Any) -> dict[str, Any]:
        """Return the fields as a dict; for the mode "json", with JSON types only."""
        return json.loads(self.json(**options)) if mode == "json" else self.dict(**options)

    def model_dump_json(self) -> str:
        """Return the model as compact JSON."""
        return self.json(separators=(",", ":"), ensure_ascii=False)


class TrimmedModel(Model):
    """A model of handwritten input, whose strings lose their surrounding white space."""

    class Config:
        """Adds to that of `Model`."""

        anystr_strip_whitespace = True

    @validator("*", pre=True, each_item=True, check_fields=False, allow_reuse=True)
    def _reject_lossy(cls, value: object, field: ModelField) -> object:  # noqa: N805  # a class method
        """Version 1 would turn a number into a string, and `1.5`, `"1"` or `True` into the integer 1."""
        kind = field.type_
        if field.shape != SHAPE_SINGLETON or not isinstance(kind, type) or kind is bool:
            return value
        if issubclass(kind, str) and not isinstance(value, str):
            raise TypeError("Input should be a valid string")
        if issubclass(kind, int) and type(value) is not int:
            raise TypeError("Input should be a valid integer")
        return value
