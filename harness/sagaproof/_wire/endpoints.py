"""Compile the declarations of an observed service into operations, and read the references of its writes."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._model.fault import FORWARDED, NO_HTTP
from sagaproof._model.field_paths import read_path
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._wire.declarations import ObservedService, Route, Write
from sagaproof._wire.messages import Response, header
from sagaproof._wire.normalize import leaves, plain, prints_itself
from sagaproof._world.keys import LIFETIME_S

__all__ = ["READ", "REF", "Endpoint", "endpoints_of", "link_of", "read_operation", "reference_of"]

READ: Final = "read"
"""The operation of all reads that are not declared."""

REF: Final = "<ref>"
"""The field that holds a reference; no request has a field of this name."""

_DELETING: Final = re.compile(r"(\w+_)?(delete|remove|drop|discard)")
_ID_FIELD: Final = re.compile(r"(data\.)?\w+(_id|Id|Arn)")


class Endpoint(NamedTuple):
    """A declared route: the write that it is, if any, and the writes that it compensates."""

    route: Route
    operation: Operation
    write: Write | None
    undoes: tuple[Write, ...]
    key: str | None


def endpoints_of(spec: ObservedService) -> Iterator[Endpoint]:
    """Yield an endpoint for each route. A write that is its own undo has a second one, after the first."""
    writes = {one.route: one for one in spec.writes}
    names = _operation_names(spec.routes, writes)
    for route, name in names.items():
        write = writes.get(route)
        undoes = {names[one.route]: one for one in spec.writes if one.undo == route}
        if name in undoes:
            yield _endpoint(spec, route, name, write, {})
            yield _endpoint(spec, route, f"undo_{name}", None, undoes)
        else:
            endpoint = _endpoint(spec, route, name, write, undoes)
            inside = tuple((names[one.route], at) for one in spec.writes if (at := _inside(one, route)))
            yield endpoint._replace(operation=replace(endpoint.operation, deletes=inside))


def _inside(write: Write, route: Route) -> str | None:
    """If `route` deletes a resource that `write` writes into, return the write's parameter that names it.

    A write whose undo is no deletion, such as a payment with its refund, outlasts the resource. A method has
    no path, so a write must name it as its undo, and the parameter as its `ref`.
    """
    if route.method != "DELETE" and write.undo == route and isinstance(write.ref, str):
        return write.ref if _DELETING.match(route.name) else None
    if route.method != "DELETE" or not route.parameters or write.irreversible or write.alert:
        return None

    def is_below(other: Route) -> bool:
        return _shape(other).startswith(_shape(route))

    undo = write.undo
    if undo is not None and not (is_below(undo) and (undo.method == "DELETE" or undo == write.route)):
        return None
    is_inside = write.route != route and is_below(write.route)
    return write.route.parameters[len(route.parameters) - 1] if is_inside else None


def _shape(route: Route) -> str:
    """Return the path of a route without the names of its parameters."""
    return re.sub(r"\{.*?\}", "{}", route.path).rstrip("/") + "/"


def _endpoint(
    spec: ObservedService, route: Route, name: str, write: Write | None, undoes: Mapping[str, Write]
) -> Endpoint:
    cls = EffectClass.COMPENSABLE if write or undoes else EffectClass.READ
    if write is not None and (write.alert or write.irreversible):
        cls = EffectClass.CONVERGENT if write.alert else EffectClass.IRREVERSIBLE
    own_key = None if write is None else write.key
    key = own_key if isinstance(own_key, str) else spec.key
    if own_key is False or cls is EffectClass.READ:
        key = None
    operation = Operation(
        spec.name,
        name,
        cls,
        ref=next(filter(None, map(link_of, undoes.values())), REF),
        undoes=tuple(undoes),
        escalates=write is not None and write.alert,
        keyed=key is not None,
        traits=_traits(spec),
        key_lifetime_s=LIFETIME_S,
    )
    return Endpoint(route, operation, write, tuple(undoes.values()), key)


def read_operation(spec: ObservedService) -> Operation:
    """Return the operation of the reads that are not declared."""
    return Operation(spec.name, READ, EffectClass.READ, keyed=False, traits=_traits(spec))


def _traits(spec: ObservedService) -> frozenset[str]:
    return frozenset({FORWARDED} if spec.is_http else {FORWARDED, NO_HTTP})


def _operation_names(routes: list[Route], writes: Mapping[Route, Write]) -> dict[Route, str]:
    """Name each route; routes that would share a name are numbered."""
    seen = Counter({READ: 1})
    names = {}
    for route in routes:
        name = (writes[route].name if route in writes else None) or route.name
        seen[name] += 1
        names[route] = name if seen[name] == 1 else f"{name}_{seen[name]}"
    return names


def reference_of(write: Write, response: Response, fields: Mapping[str, Any]) -> object:
    """Return the reference of the object that a write created, or None. `fields` are those of the request."""
    return next(filter(_is_id, _candidates(write, response, response.decoded(), fields)), None)


def _candidates(write: Write, response: Response, result: Any, fields: Mapping[str, Any]) -> Iterator[object]:
    """Yield the values that may be the reference, the most likely first."""
    if callable(write.ref):
        yield write.ref(result)
    elif write.ref == ".":
        yield result
    elif write.ref is not None:
        yield read_path(result, write.ref)
        yield read_path(fields, write.ref)
        value = header(response.headers, write.ref)
        yield value.rstrip("/").rpartition("/")[2] if value and write.ref.lower() == "location" else value
    else:
        link = link_of(write)
        if link:
            yield read_path(fields, link)
        for name in filter(None, (link, "id")):
            yield read_path(result, name)
            yield read_path(result, f"data.{name}")
        yield from _likely_ids(write, result, fields)
        if write.undo is not None:
            yield result


def _likely_ids(write: Write, result: Any, fields: Mapping[str, Any]) -> Iterator[object]:
    """Yield the key of an S3 object or a DynamoDB item, or the only id in a result that was not sent."""
    if write.route.path.startswith(("s3.", "dynamodb.")):
        yield from (value for _, value in leaves(plain(fields.get("Key") or fields.get("Item"))))
    sent = {value for _, value in leaves(plain(fields))}
    new = {value for path, value in leaves(plain(result)) if _ID_FIELD.fullmatch(path) and value not in sent}
    if len(new) == 1:
        yield from new


def _is_id(value: object) -> bool:
    """Whether a value can name an object: a string, a number, or something that prints as one (a UUID)."""
    if isinstance(value, str | int):
        return not isinstance(value, bool) and value != ""
    return prints_itself(value) and isinstance(plain(value), str | int)


def link_of(write: Write) -> str | None:
    """Return the field of the undo that names the object, if the declaration says which."""
    parameters = [] if write.undo is None else write.undo.parameters
    return write.by or (parameters[-1] if parameters else None)
