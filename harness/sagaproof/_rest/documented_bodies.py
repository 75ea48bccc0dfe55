"""The bodies of responses with a document: where they have their objects, and which fields."""

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple

from sagaproof._model.effect import Record
from sagaproof._rest.objects import IdForm
from sagaproof._rest.routes import Words, collection_of, own_words
from sagaproof._rest.schemas import Schema, Schemas, accepts
from sagaproof._rest.values import Values
from sagaproof._words import words_of

_ENVELOPES_MAX: Final = 2
_DEPTH_MAX: Final = 10
_USUAL_IDS: Final = (("id",), ("sid",), ("uuid",))


class _Place(NamedTuple):
    """The keys under which a response has an object or a list of them, and the node with its schema."""

    names: tuple[str, ...]
    node: object
    is_array: bool


class BodyForm:
    """The response of one endpoint for the objects of one collection.

    `addresses` are the `own_words` of the path parameters that may name such an object, such as `("gid",)`.
    """

    def __init__(
        self, schemas: Schemas, values: Values, node: object, collection: str, addresses: Sequence[Words]
    ) -> None:
        self._schemas, self._values = schemas, values
        self._node = node
        self._collection = collection
        self._ids = tuple(dict.fromkeys([*addresses, *_USUAL_IDS]))
        self._place_of = {is_list: self._place(is_list=is_list) for is_list in (False, True)}
        self._layouts: dict[int, tuple[dict[str, Schema], dict[str, str], list[str]]] = {}

    def id_form(self) -> IdForm:
        """Return how the object in the response spells the id under which it is addressed."""
        schema = self._schemas.flat(self._place_of[False].node)
        names = self._id_names(schema)
        return self._values.id_form(self._schemas.flat(schema["properties"][names[0]])) if names else IdForm()

    def body(self, found: Record | list[Record]) -> Any:
        """Return the body of a response with an object or a list of them."""
        objects = found if isinstance(found, list) else [found]
        place = self._place_of[isinstance(found, list)]
        if place.is_array:
            content = [self._object(place.node, one, is_stored=True) for one in objects]
        else:
            content = self._object(place.node, objects[0] if objects else {}, is_stored=True)
        return self._enveloped(self._schemas.flat(self._node), place.names, content)

    # The place of the objects

    def _place(self, *, is_list: bool) -> _Place:
        def has_id(place: _Place) -> bool:
            return bool(self._id_names(self._schemas.flat(place.node)))

        places = list(self._places(self._node, (), is_array=False))
        if is_list:
            places = [place for place in places if place.is_array]
            places.sort(key=lambda place: (not has_id(place), not self._is_named(place)))
        else:
            # A single object is the outermost one with an id. An envelope may have lists of errors or links.
            places = [place for place in places if has_id(place) or self._is_named(place)]
            places.sort(key=lambda place: (not has_id(place), len(place.names), not self._is_named(place)))
        whole = self._schemas.flat(self._node)
        if whole.get("type") == "array":
            places.append(_Place((), whole.get("items"), is_array=True))
        return places[0] if places else _Place((), self._node, is_array=False)

    def _places(self, node: object, names: tuple[str, ...], *, is_array: bool) -> Iterator[_Place]:
        schema = self._schemas.flat(node)
        if schema.get("type") == "array":
            if not is_array:
                yield from self._places(schema.get("items"), names, is_array=True)
        elif schema["properties"] or schema.get("type") == "object":
            yield _Place(names, node, is_array)
            if len(names) < _ENVELOPES_MAX and not is_array:
                for name, inner in schema["properties"].items():
                    yield from self._places(inner, (*names, name), is_array=False)

    def _is_named(self, place: _Place) -> bool:
        last = place.names[-1] if place.names else ""
        return last == "data" or (bool(last) and collection_of(last) == self._collection)

    def _id_names(self, schema: Schema) -> list[str]:
        """Return the properties with the id of an object, such as `InvoiceID`. Its address is the first."""
        names = [name for name in schema["properties"] if own_words(name, self._collection) in self._ids]
        return sorted(names, key=lambda name: (self._ids.index(own_words(name, self._collection)), len(name)))

    def _enveloped(self, schema: Schema, names: Sequence[str], content: Any) -> Any:
        if not names:
            return content
        inner = self._schemas.flat(schema["properties"][names[0]])
        envelope = self._values.emptiest(schema)
        content = self._enveloped(inner, names[1:], content)
        return {**envelope, names[0]: content} if isinstance(envelope, dict) else {names[0]: content}

    # Their fields

    def _object(self, node: object, found: Record, depth: int = 0, *, is_stored: bool = False) -> Any:
        """Return the fields of an object that fit a schema, and values for the others that it needs."""
        schema = self._schemas.best_option(node, found)
        empty = self._values.emptiest(schema)
        if not isinstance(empty, dict):
            return empty
        if not schema["properties"]:
            return {**empty, **self._other_fields(schema, found, depth)}
        fields, by_words, id_names = self._layout(schema)
        body = dict(empty)
        for given, value in found.items():
            # Twilio takes `FriendlyName`, and returns `friendly_name`.
            name = given if given in fields else by_words.get(_spelling(given))
            if name is not None and (given == name or name not in found):
                fitted = self._fitted(schema["properties"][name], value, depth + 1)
                if fitted is not None:
                    body[name] = fitted
        for name in id_names if is_stored and "id" in found else ():
            if name == "id" or name not in found:
                object_id = self._values.id_in(fields[name], found["id"])
                body.update({name: object_id} if accepts(fields[name], object_id) else {})
        return body

    def _layout(self, schema: Schema) -> tuple[dict[str, Schema], dict[str, str], list[str]]:
        """Return the schemas of the fields that a response shows, their names by spelling, and its ids."""
        if id(schema) not in self._layouts:
            fields = {name: self._schemas.flat(inner) for name, inner in schema["properties"].items()}
            fields = {name: field for name, field in fields.items() if not field.get("writeOnly")}
            id_names = [name for name in self._id_names(schema) if name in fields]
            self._layouts[id(schema)] = (fields, {_spelling(name): name for name in fields}, id_names)
        return self._layouts[id(schema)]

    def _other_fields(self, schema: Schema, found: Record, depth: int) -> Record:
        """Return the fields that an object without `properties` allows."""
        node = schema.get("additionalProperties", True)
        if not isinstance(node, dict):
            return found if node else {}
        fitted = {name: self._fitted(node, value, depth + 1) for name, value in found.items()}
        return {name: value for name, value in fitted.items() if value is not None}

    def _fitted(self, node: object, value: Any, depth: int) -> Any:
        """Return a value as a schema wants it, or None if it does not fit."""
        if value is None or depth > _DEPTH_MAX:
            return None
        first = self._schemas.flat(node)
        if type(value) in {str, int} and accepts(first, value):  # most values, so this saves time
            return value
        if isinstance(value, dict):
            is_object = accepts(self._schemas.best_option(node, value), value)
            return self._object(node, value, depth) if is_object else None
        for option in range(first["options"] or 1):
            schema = self._schemas.flat(node, option)
            if isinstance(value, list) and accepts(schema, value):
                return self._list(schema, value, depth)
            if accepts(schema, value):
                return value
        is_number = isinstance(value, str) and value.isdecimal()  # another object's id, or from a form
        converted = self._values.id_in(first, value) if is_number else None
        return converted if accepts(first, converted) else None

    def _list(self, schema: Schema, values: list[Any], depth: int) -> list[Any] | None:
        items = (self._fitted(schema.get("items"), one, depth + 1) for one in values)
        fitted = [item for item in items if item is not None]
        least = self._values.emptiest(schema)
        return None if isinstance(least, list) and len(fitted) < len(least) else fitted


@lru_cache(maxsize=4096)
def _spelling(name: str) -> str:
    return " ".join(words_of(name))
