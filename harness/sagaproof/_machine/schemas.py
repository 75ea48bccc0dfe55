"""Read the JSON schema of a tool's argument, and generate values from it."""

import re
from collections.abc import Mapping
from typing import Any, Final

from hypothesis.errors import NoSuchExample, Unsatisfiable
from hypothesis.strategies import SearchStrategy, uuids
lazy from hypothesis_jsonschema import from_schema
lazy from jsonschema import Draft202012Validator as Validator
lazy from jsonschema.exceptions import UnknownType
lazy from referencing import Registry
lazy from referencing.exceptions import Unresolvable

from sagaproof._simple_values import simplest
from sagaproof.errors import UsageError

_ANNOTATIONS: Final = frozenset({"title", "description", "default", "examples", "example", "deprecated"})
_SCALARS: Final = ("string", "integer", "number", "boolean")
_DEFINITIONS: Final = ("$defs", "definitions")
_FORMATS: Final = {"uuid": uuids().map(str)}
_QUOTED: Final = re.compile(r"""(?<!\w)(["'`])([^"'`\n]{1,40})\1(?!\w)""")
_LISTED: Final = re.compile(
    r"\b(?:e\.g\.|for example|examples?:|such as|one of|options:)[,:]?\s*(.+?)(?:\.\s|\.$|[);\n]|$)",
    re.IGNORECASE,
)
_SEPARATOR: Final = re.compile(r",\s*(?:or\s+)?|\s+or\s+|\s*\|\s*")


class CannotGenerate(UsageError):
    """No value can be generated from the schema of an argument."""


def schema_of(tool: Any) -> Mapping[str, Any]:
    """Return the schema of the arguments of a declared tool. It is empty if there is none."""
    json_schema = getattr(tool, "json_schema", None)
    return json_schema() if callable(json_schema) else {}


class ArgumentSchema:
    """The schema of one argument. `type` and `enum` look through references and nullable types."""

    def __init__(self, schema: Any, tool_schema: Mapping[str, Any]) -> None:
        own = dict(schema) if isinstance(schema, Mapping) else {}
        self._whole = {**{key: tool_schema[key] for key in _DEFINITIONS if key in tool_schema}, **own}
        inner = _unwrapped(own, tool_schema)
        self._inner, self._tool_schema = inner, tool_schema
        self.type: Any = _type_of(inner)
        self.enum: tuple[Any, ...] = tuple(inner.get("enum", [inner["const"]] if "const" in inner else ()))
        annotations = {**inner, **own}
        self.description = str(annotations.get("description") or "")
        examples = annotations.get("examples")
        given = [
            *(examples if isinstance(examples, list) else ()),
            *map(annotations.get, ("example", "default")),
        ]
        self.examples = [value for value in given if value not in (None, "", [], {})]
        """Its examples and its default."""
        self.has_properties = bool(inner.get("properties"))
        self.format: str = inner.get("format", "")
        self.is_plain = bool(self.enum) or (
            inner.keys() - _ANNOTATIONS <= {"type"} and self.type in (None, *_SCALARS)
        )
        """Whether it is an enumeration or an unconstrained scalar, which needs no generator."""

    def hints(self) -> list[Any]:
        """Return its `examples`, and the values that its description quotes or lists."""
        texts = [text for _, text in _QUOTED.findall(self.description)]
        for listed in () if texts else _LISTED.findall(self.description):
            texts += filter(None, map(str.strip, _SEPARATOR.split(listed)))
        if self.type in ("integer", "number"):
            return [*self.examples, *(int(text) for text in texts if text.isdecimal())]
        return [*self.examples, *texts]

    def items(self) -> ArgumentSchema:
        """Return the schema of the items of a list."""
        return ArgumentSchema(self._inner.get("items"), self._tool_schema)

    def fields(self) -> dict[str, ArgumentSchema]:
        """Return the schemas of the required fields of an object."""
        properties = self._inner.get("properties", {})
        required = self._inner.get("required", ())
        return {name: ArgumentSchema(properties.get(name), self._tool_schema) for name in required}

    def properties(self) -> dict[str, ArgumentSchema]:
        """Return the schemas of all fields of an object, also the optional ones."""
        properties = self._inner.get("properties", {})
        return {name: ArgumentSchema(schema, self._tool_schema) for name, schema in properties.items()}

    def accepts(self, value: Any) -> bool:
        """Return whether a value is valid. Remote references are never fetched."""
        validator = Validator(self._whole, registry=Registry(), format_checker=Validator.FORMAT_CHECKER)
        try:
            return bool(validator.is_valid(value))
        except Unresolvable, UnknownType, re.error:  # `generator` reports such a schema
            return False

    def generator(self, tool: str, argument: str) -> tuple[SearchStrategy[Any], Any]:
        """Return a strategy for valid values, and a simple one. Raises `CannotGenerate` if there is none."""
        try:
            # For a codec, Hypothesis first tries every character, which takes seconds.
            schema, codec = (
                _for_generator(self._whole),
                None if self.type in ("integer", "number") else "utf-8",
            )
            strategy = from_schema(schema, custom_formats=_FORMATS, allow_x00=False, codec=codec)
            strategy = strategy.filter(self.accepts)
            try:
                return strategy, simplest(strategy, bool)
            except NoSuchExample:  # all valid values are empty
                return strategy, simplest(strategy, lambda _: True)
        except Exception as error:
            is_empty = isinstance(error, NoSuchExample | Unsatisfiable)
            why = "no valid value was found" if is_empty else str(error).partition("\n")[0][:200]
            raise CannotGenerate(
                f"cannot generate the argument {argument!r} of the tool {tool!r} from its schema: {why}",
                advice="Recursive and remote references are not supported. List values on the machine: "
                f"tools = {{{tool!r}: {{{argument!r}: [...]}}, ...}}.",
            ) from error


def _unwrapped(schema: Mapping[str, Any], tool_schema: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the schema behind `X | None` and behind a local reference."""
    options = [one for one in schema.get("anyOf", ()) if one != {"type": "null"}]
    if len(options) == 1 and isinstance(options[0], Mapping):
        schema = options[0]
    root, _, name = str(schema.get("$ref", "")).removeprefix("#/").partition("/")
    found = tool_schema.get(root, {}).get(name) if root in _DEFINITIONS else None
    return found if isinstance(found, Mapping) else schema


def _type_of(schema: Mapping[str, Any]) -> Any:
    """Return the type of a schema, looking through `["string", "null"]`."""
    given = schema.get("type")
    if not isinstance(given, list):
        return given
    types = [name for name in given if name != "null"]
    return types[0] if len(types) == 1 else given


def _for_generator(schema: Any) -> Any:
    """Rewrite the tuples of draft 2020-12 for the generator, and keep it from inventing properties."""
    if isinstance(schema, list):
        return [_for_generator(one) for one in schema]
    if not isinstance(schema, Mapping):
        return schema
    result = {key: _for_generator(value) for key, value in schema.items()}
    if isinstance(result.get("prefixItems"), list):
        result["additionalItems"] = result.get("items", True)
        result["items"] = result.pop("prefixItems")
    if result.get("type") == "object" and "properties" in result:
        result.setdefault("additionalProperties", False)
    return result
