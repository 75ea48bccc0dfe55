"""Derive what an update of a mock changes, from its request and from the responses before it."""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from sagaproof._model.changes import UNKNOWN, Field, FieldChange
from sagaproof._model.effect import Change, Record
from sagaproof._wire.declarations import Write
from sagaproof._wire.endpoints import REF, Endpoint, first_link
from sagaproof._wire.messages import Request, Response
from sagaproof._wire.normalize import Normalizer, is_masked, leaves, masked_times, plain
from sagaproof._words import is_identifying_field

OBJECTS: Final = "objects"
"""The table of an observed service whose rows are the objects that the saga updates."""


class _Exchange(NamedTuple):
    """A call that has succeeded, and is no update."""

    path: str
    fields: Mapping[str, Any]
    response: Response
    is_write: bool


class KnownFields:
    """The values that the fields of a mock's objects have in one run, as far as its calls show them."""

    def __init__(self, system: str) -> None:
        self._system = system
        self._exchanges: list[_Exchange] = []
        self._keys: dict[tuple[str, str], str] = {}
        """The key of each row, by the operation that updates it and the id of its object."""
        self._values: dict[Field, list[object]] = {}
        """All values that each field has had since its first update, oldest first."""
        self._options: set[Field] = set()
        """The arguments of updates that are taken to be no fields."""

    def note_response(
        self, request: Request, fields: Mapping[str, Any], response: Response, *, is_write: bool
    ) -> None:
        """Keep the response to a call that is no update. It is read only if an update follows."""
        path = request.target.path if request.target.method else ""
        self._exchanges.append(_Exchange(path, fields, response, is_write))

    def requested(
        self, endpoint: Endpoint, request: Request, args: Record, normalizer: Normalizer
    ) -> tuple[FieldChange, ...]:
        """Return the changes that a call with these normalized arguments asks for, if it is an update."""
        operation, write = endpoint.operation.name, endpoint.write
        if write is None or not endpoint.operation.is_update:
            return ()
        values = dict(_flat(args))
        values.pop(REF, None)
        name = _name_of_id(write, values)
        object_id = "" if name is None else str(values.pop(name))
        for parameter in write.route.parameters:
            values.pop(parameter, None)
        key = self._key(operation, object_id)
        path = request.target.path if request.target.method else ""
        # A request without a value, such as `POST /servers/7/toggle`, still changes something.
        wanted = {Field(self._system, OBJECTS, key, (name,)): one for name, one in values.items()}
        wanted = wanted or {Field(self._system, OBJECTS, key, (operation,)): True}
        new = [field for field in wanted if field not in self._values]
        for field in new:
            is_comparable = values and not is_masked({"": wanted[field]})
            self._values[field] = [
                self._shown(object_id, field.name, path, normalizer) if is_comparable else UNKNOWN
            ]
        changes = [
            FieldChange(field, self._values[field][-1], self._as_known(field, wanted[field]))
            for field in wanted
        ]
        # In `update(status="pending", reason="late")`, a response has shown the status and no reason.
        if any(one.before != one.after and self._values[one.field][0] != UNKNOWN for one in changes):
            self._options.update(field for field in new if self._values[field][0] == UNKNOWN)
        return tuple(change for change in changes if change.field not in self._options) or tuple(changes)

    def apply(self, requested: tuple[FieldChange, ...]) -> Change | None:
        """Apply an update, and return the change of its row. Other updates may have overtaken it."""
        key = requested[0].field.key
        before = {field.name: values[-1] for field, values in self._values.items() if field.key == key}
        after = before | {one.field.name: one.after for one in requested}
        if before == after:
            return None
        for change in requested:
            self._values[change.field].append(change.after)
        return Change(OBJECTS, key, before, after)

    def _key(self, operation: str, object_id: str) -> str:
        """Return the key of a row. A user and a ticket may have the same id."""
        if (operation, object_id) not in self._keys:
            is_free = object_id and object_id not in self._keys.values()
            self._keys[operation, object_id] = object_id if is_free else f"{operation} {object_id}".strip()
        return self._keys[operation, object_id]

    def _as_known(self, field: Field, value: object) -> object:
        """Return a value as the field has had it before. A form sends `true` for True."""
        return next((old for old in self._values[field] if str(old).lower() == str(value).lower()), value)

    def _shown(self, object_id: str, name: str, path: str, normalizer: Normalizer) -> object:
        """Return the value that the responses have shown for a field of an object, if they agree on it."""
        found: list[object] = []
        for exchange in self._exchanges:
            sent = [*(text for _, text in leaves(plain(exchange.fields))), *exchange.path.split("/")]
            is_named = object_id in map(normalizer.known_as, sent)
            if is_named and exchange.is_write:
                found.clear()  # `confirm(order)` may well change its status
            if _is_of_one_collection(exchange.path, path):
                result = plain(exchange.response.decoded())
                is_about_it = is_named or not object_id
                for shown in _objects(result, object_id, normalizer, is_about_it=is_about_it):
                    found += _values_named(shown, name)
        if not found or any(value != found[0] for value in found):
            return UNKNOWN
        return masked_times(normalizer.known_as(found[0])) if isinstance(found[0], str) else found[0]


def _name_of_id(write: Write, values: Mapping[str, object]) -> str | None:
    """Return the argument that names the object of an update."""
    declared = (first_link(write), write.ref, "id")
    candidates = [name for name in declared if isinstance(name, str) and name in values]
    if len(values) > 1:  # in `set_mode("manual")`, the only argument is the value
        candidates += [*filter(is_identifying_field, values), *values]
    return next(iter(candidates), None)


def _flat(value: object, path: str = "") -> Iterator[tuple[str, object]]:
    """Yield the values inside nested mappings, and the unnamed arguments of a Mock, by their dotted paths."""
    if path == "args" and isinstance(value, list):
        value = dict(enumerate(value))
    if not isinstance(value, dict):
        yield path, value
        return
    for name, inner in value.items():
        yield from _flat(inner, f"{path}.{name}" if path else str(name))


def _is_of_one_collection(shown_at: str, updated_at: str) -> bool:
    """Whether a response may show the object of an update. That to `/users/7` is not about `/tickets/7`."""
    shorter, longer = sorted((f"{path.rstrip('/')}/" for path in (shown_at, updated_at)), key=len)
    return longer.startswith(shorter)


def _objects(value: object, object_id: str, normalizer: Normalizer, *, is_about_it: bool) -> Iterator[Record]:
    """Yield the parts of a response that have the id of an object. One that was asked for needs no id."""
    if isinstance(value, list):
        for inner in value:
            yield from _objects(inner, object_id, normalizer, is_about_it=False)
    elif isinstance(value, dict):
        if "id" in value:
            if normalizer.known_as(value["id"]) == object_id:
                yield value
                return
        elif is_about_it and not any(isinstance(inner, dict) and "id" in inner for inner in value.values()):
            yield value
            return
        for inner in value.values():
            yield from _objects(inner, object_id, normalizer, is_about_it=False)


def _values_named(shown: Record, name: str) -> list[object]:
    """Return the value of a field, if any. A request may wrap it, as in `{"ticket": {"status": ...}}`."""
    values = dict(_flat(shown))
    parts = name.split(".")
    paths = (".".join(parts[start:]) for start in range(len(parts)))
    return [values[path] for path in paths if path in values][:1]
