"""Make up values that the schemas of a document allow."""

import math
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any, Final, NamedTuple

from sagaproof._rest.objects import CREATED_AT, NUMBER_WIDTH, IdForm, as_uuid, number_of
from sagaproof._rest.schemas import Limits, Schema, Schemas, accepts, as_mapping, as_sequence, is_within
from sagaproof._simple_values import simplest_text
from sagaproof._words import STATUS_FIELDS, is_objection, may_hold_id, mentions_trouble, withdraws

_DEPTH_MAX: Final = 10
_SIZE_MAX: Final = 1000
"""The most values in a made-up object, and the most characters in a text. A schema may require itself."""

_PATTERNS_MAX: Final = 200
_FORMATS: Final = {
    "date": CREATED_AT[:10],
    "date-time": CREATED_AT,
    "duration": "P1D",
    "email": "kim@example.test",
    "hostname": "example.test",
    "ipv4": "192.0.2.1",
    "ipv6": "2001:db8::1",
    "time": CREATED_AT[11:],
    "uri": "https://example.test/",
    "uuid": as_uuid("0"),
}


class _Made(NamedTuple):
    """A value, and the number of values in it."""

    value: Any
    size: int = 1


class Values:
    """The values for the schemas of one document. They are shared, so nobody may change them."""

    def __init__(self, schemas: Schemas, content: Schema) -> None:
        self._schemas = schemas
        self._made: dict[tuple[int, str, int], _Made] = {}
        self._id_forms: dict[Limits, IdForm] = {}
        # Hypothesis reads clocks and seeds `random`, so it must not start in the middle of a run.
        self._texts = {limits: simplest_text(dict(limits)) for limits in self._patterns_in(content)}
        is_within((), "")  # imports jsonschema, which must not happen in a run either

    def _patterns_in(self, content: Schema) -> list[Limits]:
        """Return the limits of the required fields and the ids for which only a generator has a value."""
        nodes = list(_containers_in(content))
        # One part of an `allOf` may require a field of another.
        required = {str(name) for node in nodes for name in as_sequence(node.get("required"))}
        needed = [node.get("items") for node in nodes if node.get("minItems")]
        for node in nodes:
            fields = as_mapping(node.get("properties")).items()
            needed += [inner for name, inner in fields if name in required or may_hold_id(str(name))]
        found: dict[Limits, None] = {}
        for schema in map(self._schemas.flat, needed):
            if "pattern" in schema and not any(accepts(schema, one) for one in _stated(schema)):
                found[schema["limits"]] = None
        return list(islice(found, _PATTERNS_MAX))

    def emptiest(self, schema: Schema) -> Any:
        """Return the emptiest value of a schema, so that a client finds no next page and no error."""
        for depth in range(_DEPTH_MAX, 1, -1):
            made = self._make(schema, "", depth)
            if made.size <= _SIZE_MAX:
                return made.value
        return self._make(schema, "", 1).value

    def _make(self, schema: Schema, name: str, depth: int) -> _Made:
        """Return the value for the field `name`, with at most `depth` levels of objects and lists."""
        key = (id(schema), name, depth)
        if key not in self._made:
            self._made[key] = self._new(schema, name, depth)
        return self._made[key]

    def _new(self, schema: Schema, name: str, depth: int) -> _Made:
        kind = schema.get("type")
        if _has_default(schema):
            return _Made(schema["default"])
        if kind == "null" or (schema["nullable"] and name):
            return _Made(None)
        if kind in {"boolean", "integer", "number", "string"} or "enum" in schema or "const" in schema:
            return _Made(self._scalar(schema, name))
        if depth == 0:
            return _Made([] if kind == "array" else {})
        if kind == "array":
            count = min(_count(schema, "minItems"), _SIZE_MAX)
            item = self._make(self._schemas.flat(schema.get("items")), "", depth - 1)
            return _Made([item.value] * count, 1 + item.size * count)
        fields = {}
        for inner in dict.fromkeys([*schema["required"], *schema["properties"]]):
            field = self._schemas.flat(schema["properties"].get(inner))
            if (inner in schema["required"] or _has_default(field)) and not field.get("writeOnly"):
                fields[inner] = self._make(field, inner, depth - 1)
        size = 1 + sum(made.size for made in fields.values())
        return _Made({inner: made.value for inner, made in fields.items()}, size)

    def _scalar(self, schema: Schema, name: str) -> Any:
        candidates = list(self._candidates(schema, name))
        return next((one for one in candidates if accepts(schema, one)), candidates[0])

    def _candidates(self, schema: Schema, name: str) -> Iterator[Any]:
        if "const" in schema:
            yield schema["const"]
        # The first value of a status is often `failed` or `cancelled`, because the list is sorted.
        yield from sorted(as_sequence(schema.get("enum")), key=_is_bad_news)
        kind, limits = schema.get("type"), dict(schema["limits"])
        if kind == "boolean":
            yield name in STATUS_FIELDS and not is_objection(name)
        elif kind in {"integer", "number"}:
            yield 0
            yield from _numbers_near(limits)
        else:
            yield _FORMATS.get(limits.get("format", ""), "")
        yield from _stated(schema)
        if text := self._texts.get(schema["limits"]):
            yield text
        yield "x" * min(_count(schema, "minLength"), _SIZE_MAX)

    def id_form(self, schema: Schema) -> IdForm:
        """Return how the ids in a field are spelt."""
        limits = schema["limits"] if schema.get("type") == "string" else ()
        if limits not in self._id_forms:
            forms = [IdForm(), IdForm(is_uuid=True)]
            if limits:
                sample = str(self._scalar(schema, ""))
                forms += [IdForm(sample[:-NUMBER_WIDTH]), IdForm(sample)]
            valid = (form for form in forms if is_within(limits, form.spell(101)))
            self._id_forms[limits] = next(valid, forms[0])
        return self._id_forms[limits]

    def id_in(self, schema: Schema, object_id: str) -> str | int:
        """Return the id of an object as a field has it."""
        if schema.get("type") in {"integer", "number"}:
            return number_of(object_id)
        return object_id if accepts(schema, object_id) else self.id_form(schema).spell(number_of(object_id))


def _containers_in(content: Schema) -> Iterator[Schema]:
    """Yield the schemas of the objects and lists in a document. YAML may refer to one many times."""
    pending: list[Any] = [content]
    seen: set[int] = set()
    while pending:
        node = pending.pop()
        if id(node) not in seen:
            seen.add(id(node))
            children = node.values() if isinstance(node, dict) else node
            pending += [child for child in children if child and isinstance(child, dict | list)]
            if isinstance(node, dict) and not node.keys().isdisjoint(("properties", "required", "items")):
                yield node


def _has_default(schema: Schema) -> bool:
    return isinstance(schema.get("default"), str | int | float) and accepts(schema, schema["default"])


def _stated(schema: Schema) -> list[Any]:
    """Return the examples of a text or a number."""
    examples = [schema.get("example"), *as_sequence(schema.get("examples"))]
    return [one for one in examples if isinstance(one, str | int | float)]


def _is_bad_news(value: object) -> bool:
    return value is None or mentions_trouble(str(value)) or withdraws(str(value))


def _count(schema: Schema, keyword: str) -> int:
    value = schema.get(keyword)
    return max(value, 0) if type(value) is int else 0


def _numbers_near(limits: Schema) -> Iterator[float]:
    """Yield numbers at and beside the bounds of a range, whole ones first."""
    names = ("minimum", "exclusiveMinimum", "maximum", "exclusiveMaximum")
    bounds = [limits[name] for name in names if name in limits]
    step = limits.get("multipleOf") or 1
    with suppress(OverflowError, ValueError):  # a bound may be infinite
        for bound in bounds:
            nearest = math.ceil(bound / step)
            yield from (step * (nearest + offset) for offset in (0, 1, -1))
    if len(bounds) > 1:
        yield (bounds[0] + bounds[-1]) / 2
