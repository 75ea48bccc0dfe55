"""Read an OpenAPI 3 document, and give responses the form that it describes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, TypeAlias
from urllib.parse import urlsplit

from sagaproof._model.effect import Record
from sagaproof._rest.objects import CREATED_AT, as_uuid
from sagaproof._rest.openapi_file import load, unreadable
from sagaproof._rest.routes import Route, collection_of, segments_of
from sagaproof._words import STATUS_FIELDS, is_objection, words_of

Schema: TypeAlias = Mapping[str, Any]

_DEPTH_MAX: Final = 6
"""Schemas may contain themselves."""

_ENVELOPES_MAX: Final = 2
_TYPES: Final[dict[object, Any]] = {
    "array": list,
    "boolean": bool,
    "integer": int,
    "number": int | float,
    "object": dict,
    "string": str,
}
_FORMATS: Final = {
    "date": CREATED_AT[:10],
    "date-time": CREATED_AT,
    "email": "kim@example.test",
    "uri": "https://example.test/",
    "uuid": as_uuid("0"),
}


def document_at(path: Path) -> Document:
    """Return the document in a file, which is read once while it is unchanged. Raises `UsageError`."""
    try:
        status = path.stat()
    except OSError as error:
        raise unreadable(path, error) from error
    return _document(path, status.st_mtime_ns, status.st_size)


@lru_cache(maxsize=16)
def _document(path: Path, _modified: int, _size: int) -> Document:
    return Document(*load(path))


class Document:
    """The endpoints of a document. Only those that are requested are interpreted.

    Vendors' documents are often invalid somewhere, so a part of the wrong type counts as absent.
    """

    def __init__(self, content: Schema, look_up: Any) -> None:
        self._look_up = look_up
        self._flat: dict[int, tuple[object, Schema]] = {}
        urls = (str(_mapping(server).get("url", "")) for server in _sequence(content.get("servers")))
        # A variable may stand for the host, which `urlsplit` need not understand.
        self._prefixes = [urlsplit(url.replace("[", "")).path if "//" in url else url for url in urls]
        self._paths = [(segments_of(str(path)), item) for path, item in content["paths"].items()]
        self._paths.sort(key=lambda pair: sum(map(_is_parameter, pair[0])))
        self._endpoints: dict[tuple[str, tuple[str, ...], int], Endpoint] = {}
        self.endpoint = lru_cache(maxsize=4096)(self._endpoint)
        """Returns the endpoint for a method and a path below one of some prefixes, or None."""

    def _endpoint(self, method: str, path: str, prefixes: tuple[str, ...]) -> Endpoint | None:
        segments = segments_of(path)
        for prefix in map(segments_of, dict.fromkeys([*self._prefixes, *prefixes, ""])):
            rest = segments[len(prefix) :]
            for template, item in self._paths if _fits(prefix, segments[: len(prefix)]) else ():
                if _fits(template, rest) and (operation := self.resolved(item).get(method.lower())):
                    are_ids = (*[False] * len(prefix), *map(_is_parameter, template))
                    key = (method, tuple(template), len(prefix))
                    if key not in self._endpoints:
                        self._endpoints[key] = Endpoint(self, _mapping(operation), are_ids)
                    return self._endpoints[key]
        return None

    def resolved(self, node: object) -> Schema:
        """Return what a node refers to. A reference to another file or to nothing gives an empty schema."""
        for _ in range(_DEPTH_MAX):
            reference = _mapping(node).get("$ref")
            if not isinstance(reference, str):
                return _mapping(node)
            node = self._look_up(reference)
        return {}

    def flat(self, node: object, depth: int = 0) -> Schema:
        """Return a schema with all parts of `allOf`, and with the first of its alternatives."""
        if id(node) not in self._flat:
            schema = dict(self.resolved(node))
            options = _sequence(schema.get("oneOf") or schema.get("anyOf"))
            kinds = _sequence(schema.get("type"))
            if {"type": "null"} in options or "null" in kinds:
                schema["nullable"] = True
            if isinstance(schema.get("type"), list | dict):
                schema["type"] = next((str(kind) for kind in kinds if kind != "null"), None)
            parts = [
                *_sequence(schema.get("allOf")),
                *[one for one in options if one != {"type": "null"}][:1],
            ]
            properties, required = (
                dict(_mapping(schema.get("properties"))),
                [*_sequence(schema.get("required"))],
            )
            for part in (self.flat(one, depth + 1) for one in parts if depth < _DEPTH_MAX):
                properties = {**part["properties"], **properties}
                required += part["required"]
                schema = {**part, **schema}
            names = list(dict.fromkeys(map(str, required)))
            properties = {str(name): inner for name, inner in properties.items()}
            self._flat[id(node)] = (node, {**schema, "properties": properties, "required": names})
        return self._flat[id(node)][1]

    def content_of(self, node: object) -> Schema | None:
        """Return the schema of a request body or a response, if it has one."""
        for media_type, content in _mapping(self.resolved(node).get("content")).items():
            schema = _mapping(content).get("schema")
            if schema and any(word in str(media_type) for word in ("json", "form", "*/*")):
                return self.flat(schema) if self.resolved(schema) else None
        return None


class Endpoint:
    """One operation of a document.

    Attributes:
        are_ids: For each segment of the request's path, whether it is a parameter.
        required: The fields that the body of a request must have.
        status: The status of a success.
        schema: The schema of its body, if the document has one.
    """

    def __init__(self, document: Document, operation: Schema, are_ids: tuple[bool, ...]) -> None:
        self._document = document
        self.are_ids = are_ids
        body = document.content_of(operation.get("requestBody")) or document.flat(None)
        # Of several alternatives, the client may have chosen another than the first.
        names = [] if body.get("oneOf") or body.get("anyOf") else body["required"]
        self.required = [
            name for name in names if not document.flat(body["properties"].get(name)).get("readOnly")
        ]
        responses = {str(status): one for status, one in _mapping(operation.get("responses")).items()}
        status = min((status for status in responses if status.startswith("2")), default="default")
        self.status = int(status) if status.isdecimal() else 200
        self.schema = document.content_of(responses[status]) if status.startswith("2") else None

    def has_uuids(self, route: Route) -> bool:
        """Return whether the object in the response has a UUID."""
        if self.schema is None:
            return False
        _, schema = self._place(self.schema, route, is_list=False) or ((), self.schema)
        name = _id_name(schema, route)
        return name is not None and self._document.flat(schema["properties"][name]).get("format") == "uuid"

    def body(self, route: Route, found: Record | list[Record]) -> Any:
        """Return the body of a response with an object or a list of them."""
        assert self.schema is not None
        objects = found if isinstance(found, list) else [found]
        place = self._place(self.schema, route, is_list=isinstance(found, list))
        if place is None and self.schema.get("type") != "array":
            return self._object(self.schema, route, objects[0] if objects else {})
        names = () if place is None else place[0]
        return self._enveloped(self.schema, names, route, objects)

    def _place(self, schema: Schema, route: Route, *, is_list: bool) -> tuple[tuple[str, ...], Schema] | None:
        """Return the keys under which a response has its objects, and the schema of one."""
        places = [
            (
                is_array is not is_list,
                _id_name(inner, route) is None,
                not _is_named(names, route),
                names,
                inner,
            )
            for names, inner, is_array in self._places(schema, (), is_array=False)
            if is_array or not is_list
            if _id_name(inner, route) is not None or _is_named(names, route) or is_list
        ]
        # A single object is the outermost one with an id. An envelope may have lists of errors or links.
        best = min(
            places, key=lambda one: one[:3] if is_list else (one[1], len(one[3]), one[2]), default=None
        )
        return None if best is None else best[3:]

    def _places(
        self, schema: Schema, names: tuple[str, ...], *, is_array: bool
    ) -> Iterator[tuple[tuple[str, ...], Schema, bool]]:
        if schema.get("type") == "array":
            if not is_array:
                yield from self._places(self._document.flat(schema.get("items")), names, is_array=True)
        elif schema["properties"] or schema.get("type") == "object":
            yield names, schema, is_array
            for name, inner in (
                schema["properties"].items() if len(names) < _ENVELOPES_MAX and not is_array else ()
            ):
                yield from self._places(self._document.flat(inner), (*names, name), is_array=False)

    def _enveloped(self, schema: Schema, names: Sequence[str], route: Route, objects: list[Record]) -> Any:
        if names:
            inner = self._document.flat(schema["properties"][names[0]])
            return self._default(schema) | {names[0]: self._enveloped(inner, names[1:], route, objects)}
        if schema.get("type") == "array":
            return [self._object(self._document.flat(schema.get("items")), route, one) for one in objects]
        return self._object(schema, route, objects[0])

    def _object(self, schema: Schema, route: Route, found: Record, depth: int = 0) -> Any:
        """Return the fields of an object that fit a schema, and defaults for its other required ones."""
        properties, body = schema["properties"], self._default(schema, depth)
        if not properties or not isinstance(body, dict):
            return dict(found) if isinstance(body, dict) else body
        given, id_name = dict(found), _id_name(schema, route)
        if id_name is not None and "id" in found:
            given[id_name] = found["id"]
        for name in filter(given.__contains__, properties):
            value = self._fitted(self._document.flat(properties[name]), route, given[name], depth + 1)
            if value is not None:
                body[name] = value
        return body

    def _fitted(self, schema: Schema, route: Route, value: Any, depth: int) -> Any:
        kind = schema.get("type")
        if isinstance(value, str) and value.isdecimal():  # an id, or a number from a form
            value = int(value) if kind in {"integer", "number"} else value
            value = as_uuid(value) if schema.get("format") == "uuid" and isinstance(value, str) else value
        is_known = value in _sequence(schema["enum"]) if "enum" in schema else True
        if not is_known or not isinstance(value, _TYPES.get(kind, dict if schema["properties"] else object)):
            return None
        if isinstance(value, dict) and depth < _DEPTH_MAX:
            return self._object(schema, route, value, depth)
        if isinstance(value, list) and depth < _DEPTH_MAX:
            items = (
                self._fitted(self._document.flat(schema.get("items")), route, one, depth + 1) for one in value
            )
            return [item for item in items if item is not None]
        return value

    def _default(self, schema: Schema, depth: int = 0, name: str = "") -> Any:
        """Return the emptiest value of a schema, so that a client finds no next page and no error."""
        kind = schema.get("type")
        if depth > _DEPTH_MAX or (schema.get("nullable") and name):
            return None
        if values := _sequence(schema.get("enum")) or ([schema["const"]] if "const" in schema else []):
            return values[0]
        if kind == "boolean":
            return name in STATUS_FIELDS and not is_objection(name)
        if kind == "string":
            return _FORMATS.get(str(schema.get("format")), "")
        if kind in {"array", "integer", "number"}:
            return [] if kind == "array" else 0
        inner = ((one, self._document.flat(schema["properties"].get(one))) for one in schema["required"])
        return {one: self._default(field, depth + 1, one) for one, field in inner}


def _id_name(schema: Schema, route: Route) -> str | None:
    """Return the property with the id of an object: `id`, or one such as `InvoiceID`."""
    by_words = {tuple(words_of(name)): name for name in schema["properties"]}
    own = (*route.collection.split("_"), "id")
    return next((by_words[words] for words in (("id",), own, ("sid",), ("uuid",)) if words in by_words), None)


def _is_named(names: Sequence[str], route: Route) -> bool:
    return bool(names) and (names[-1] == "data" or collection_of(names[-1]) == route.collection)


def _is_parameter(segment: str) -> bool:
    return segment.startswith("{")


def _fits(template: Sequence[str], segments: Sequence[str]) -> bool:
    if len(template) != len(segments):
        return False
    for wanted, given in zip(template, segments, strict=True):
        # A parameter may be followed by a verb or a format, as in `{name}:cancel` and `{sid}.json`.
        if not (given.endswith(wanted.rpartition("}")[2]) if _is_parameter(wanted) else given == wanted):
            return False
    return True


def _mapping(value: object) -> Schema:
    return value if isinstance(value, Mapping) else {}


def _sequence(value: object) -> Sequence[Any]:
    return value if isinstance(value, list) else []
