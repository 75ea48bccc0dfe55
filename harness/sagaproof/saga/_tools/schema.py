"""Validate a tool's arguments with a pydantic model, by default derived from its signature."""

import inspect
from annotationlib import Format
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cached_property
from types import SimpleNamespace
from typing import Any, Final, get_type_hints

from pydantic import BaseModel, ConfigDict, Field, ValidationError, create_model
from pydantic_core import PydanticUndefined, to_json

from sagaproof.saga._tools.key_parameter import KEY
from sagaproof.saga._tools.serialization import (
    holds_secret,
    is_plain,
    is_same,
    is_same_but_for_order,
    unjournalled_field,
    with_sorted_sets,
)
from sagaproof.saga.errors import ToolMistake

_PREFIX: Final = "arg_"  # no parameter can clash with an attribute of BaseModel


class BadArguments(ValueError):
    """The arguments do not match the tool's schema. The message is meant for the agent."""


class Schema:
    """Validates arguments, and converts them for the function and for the journal."""

    def __init__(self, model: type[BaseModel], fields: Mapping[str, str]) -> None:
        self.model = model
        self._fields = tuple(fields.items())  # (parameter, field)
        self._validate = model.__pydantic_validator__.validate_python
        self._dump = model.__pydantic_serializer__.to_python

    @classmethod
    def of(cls, function: Callable[..., Any], name: str, model: type[BaseModel] | None) -> Schema:
        """Build the schema of a function. Raise `ToolMistake` if its signature is unusable."""
        if model is not None:
            if not hasattr(model, "model_fields"):
                raise ToolMistake(
                    f"tool {name!r}: schema={model!r} is not a pydantic 2 model. Pass a BaseModel class, "
                    "or omit it to use the signature of the function"
                )
            return cls(model, {field: field for field in model.model_fields})
        parameters = _parameters(function, name)
        hints = _hints(function, name, parameters)
        fields: dict[str, Any] = {
            _PREFIX + p.name: (
                hints.get(p.name, Any),
                Field(default=... if p.default is p.empty else p.default, alias=p.name),
            )
            for p in parameters
        }
        config = ConfigDict(extra="forbid", title=name, arbitrary_types_allowed=True)
        made = create_model(name, __config__=config, **fields)
        return cls(made, {p.name: _PREFIX + p.name for p in parameters})

    def check(
        self, args: Mapping[str, Any], *, journalled: bool = True
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the arguments as keyword arguments and as JSON. Raise `BadArguments` if they are invalid.

        If they are to be `journalled`, the JSON must read back as the values that the function receives.
        """
        try:
            model = self._validate(args)
            plain = self._as_json(model)
            to_json(plain)  # rejects lone surrogates, which truncated model output can contain
            changed = self._changed(model, plain) if journalled else []
        except ValidationError as error:
            raise BadArguments(_describe_validation_error(error)) from None
        except (ValueError, RecursionError) as error:
            raise BadArguments(f"an argument is not JSON: {error}") from None
        if changed:
            raise BadArguments(
                f"{', '.join(changed)}: the value would change when read back from the journal. Pass plain "
                "JSON, or annotate the parameter with the exact type of the value"
            )
        return self._kwargs(model), plain

    def restore(self, plain: dict[str, Any]) -> dict[str, Any]:
        """Rebuild keyword arguments from their journalled form. Raise `BadArguments` if that fails."""
        model = self._read_back(plain)
        # A validator that converts its input, such as dollars to cents, would convert it a second time.
        if model is None or not is_same_but_for_order(self._as_json(model), plain):
            raise BadArguments("its journalled arguments do not validate to the same values again")
        return self._kwargs(model)

    def is_same_call(self, journalled: dict[str, Any], plain: dict[str, Any]) -> bool:
        """Return whether two sets of arguments are equal. Release 0.1.0 journalled sets unsorted."""
        if journalled == plain or not is_same_but_for_order(journalled, plain):
            return journalled == plain
        model = self._read_back(journalled)
        return model is not None and self._as_json(model) == plain

    def _kwargs(self, model: BaseModel) -> dict[str, Any]:
        return {parameter: model.__dict__[field] for parameter, field in self._fields}

    def _as_json(self, model: BaseModel) -> dict[str, Any]:
        plain: dict[str, Any] = self._dump(model, mode="json", by_alias=True, warnings=False)
        if not is_plain(model.__dict__):
            with suppress(TypeError):  # a set of models has no Python form
                plain = with_sorted_sets(plain, self._dump(model, by_alias=True, warnings=False))
        return plain

    def _read_back(self, plain: dict[str, Any]) -> BaseModel | None:
        # Defaults are not validated, so `note: str = None` is read back only if it is left out.
        given = {name: value for name, value in plain.items() if not self._is_default(name, value)}
        with suppress(ValueError, TypeError):
            model: BaseModel = self._validate(given)
            return model
        with suppress(ValueError, TypeError):  # a strict field takes a date or a Decimal from JSON text only
            return self.model.model_validate_json(to_json(given))
        return None

    def _is_default(self, name: str, value: object) -> bool:
        return name in self._defaults and self._defaults[name] == to_json(value)

    @cached_property
    def _defaults(self) -> dict[str, bytes]:
        found = {}
        for name, field in self.model.model_fields.items():
            if field.default is not PydanticUndefined:
                with suppress(ValueError):
                    found[field.alias or name] = to_json(field.default)
        return found

    def _changed(self, model: BaseModel, plain: dict[str, Any]) -> list[str]:
        """Return the parameters whose JSON would be read back as a different value."""
        kwargs = self._kwargs(model)
        if is_plain(kwargs) and kwargs == plain:
            return []
        again = self._read_back(plain)
        if again is None or self._as_json(again) != plain:  # converted by a validator; see `restore`
            return [name for name, value in kwargs.items() if holds_secret(value)]
        return [
            parameter
            for parameter, field in self._fields
            if field in model.model_fields_set and not is_same(kwargs[parameter], again.__dict__[field])
        ]

    def unjournalled_field(self) -> str | None:
        """Name a field of which no value can be journalled, and say what to do."""
        return unjournalled_field(self.model)

    def json(self) -> dict[str, Any]:
        """Return the JSON schema of the arguments."""
        return self.model.model_json_schema()


def _parameters(function: Callable[..., Any], name: str) -> list[inspect.Parameter]:
    try:
        signature = inspect.signature(function, annotation_format=Format.FORWARDREF)
    except (TypeError, ValueError) as error:
        raise ToolMistake(f"tool {name!r}: its signature cannot be read. Pass schema=Model") from error
    found = [p for p in signature.parameters.values() if p.name != KEY or p.kind is not p.KEYWORD_ONLY]
    for p in found:
        if p.name == KEY:
            raise ToolMistake(
                f"tool {name!r}: the agent would have to supply the parameter {KEY!r}. Make it keyword-only "
                f"(`*, {KEY}: str`) to receive the idempotency key, or rename it"
            )
        if p.kind not in {p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY}:
            raise ToolMistake(
                f"tool {name!r}: parameter {p} cannot be given by name. "
                "Name each parameter, or pass schema=Model"
            )
    return found


def _hints(function: Callable[..., Any], name: str, parameters: list[inspect.Parameter]) -> dict[str, Any]:
    """Return the types of `parameters`. Others, such as the result's, may exist only for type checkers."""
    target = function if inspect.isroutine(function) else getattr(function, "func", type(function).__call__)
    try:
        hints = get_type_hints(target, include_extras=True, format=Format.FORWARDREF)
        needed = {p.name: hints[p.name] for p in parameters if p.name in hints}
        return get_type_hints(SimpleNamespace(__annotations__=needed), include_extras=True)
    except (NameError, TypeError) as error:
        raise ToolMistake(
            f"tool {name!r}: its annotations cannot be resolved ({error}). "
            "Define the types at module level, or pass schema=Model"
        ) from error


def _describe_validation_error(error: ValidationError) -> str:
    return "; ".join(
        f"{'.'.join(str(part) for part in item['loc']) or 'arguments'}: {item['msg']}"
        for item in error.errors(include_url=False, include_context=False, include_input=False)
    )
