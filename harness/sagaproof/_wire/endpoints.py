"""Compile the declarations of an observed service into operations, and read the references of its writes."""

import re
from collections import Counter
from collections.abc import Container, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._model.fault import BATCH, FORWARDED, NO_HTTP
from sagaproof._model.field_paths import read_path
from sagaproof._model.operation import COUNTER, UPDATE, EffectClass, Operation
from sagaproof._model.redacted_names import redacted_name
from sagaproof._wire.aws import AwsOperation, aws_operation
from sagaproof._wire.declarations import ObservedService, Route, Write
from sagaproof._wire.messages import Response, header
from sagaproof._wire.normalize import is_mock, leaves, plain, prints_itself
from sagaproof._wire.personal_details import details_in
from sagaproof._wire.request_terms import LIKE_AN_ID, Terms
from sagaproof._wire.url_credentials import path_tokens
from sagaproof._words import adds_amount, is_id_of_result
from sagaproof._world.keys import LIFETIME_S

READ: Final = "read"
"""The operation of all reads that are not declared."""

REF: Final = "<ref>"
"""The field that holds a reference; no request has a field of this name."""


class Endpoint(NamedTuple):
    """A declared route: the write that it is, if any, and the writes that it compensates.

    `key` and `is_upsert` are as declared, or else as HTTP or the model of the `aws` operation says.
    """

    route: Route
    operation: Operation
    write: Write | None
    undoes: tuple[Write, ...]
    key: str | None
    is_upsert: bool
    aws: AwsOperation


def endpoints_of(spec: ObservedService, counters: Container[Route] = ()) -> Iterator[Endpoint]:
    """Yield an endpoint for each route. A write that is its own undo has a second one, after the first.

    Such a write is an update, unless it is one of the `counters`.
    """
    writes = {one.route: one for one in spec.writes}
    names = _operation_names(spec.routes, writes)
    for route, name in names.items():
        write = writes.get(route)
        undoes = {names[forward.route]: forward for forward in spec.writes if route in forward.undos}
        if name in undoes:
            step = _endpoint(spec, route, name, write, {})
            added = {UPDATE} if step.is_upsert else set()
            if route in counters:
                step, added = step._replace(is_upsert=False), {COUNTER}
            for endpoint in (step, _endpoint(spec, route, f"undo_{name}", None, undoes)):
                traits = endpoint.operation.traits | added
                alias_of = step.operation.full if step.is_upsert and endpoint is not step else ""
                yield endpoint._replace(
                    operation=replace(endpoint.operation, traits=traits, alias_of=alias_of)
                )
            continue
        endpoint = _endpoint(spec, route, name, write, undoes)
        inside = tuple((names[inner.route], at) for inner in spec.writes if (at := _inside(inner, route)))
        parts = () if write is None or len(write.undos) < 2 else tuple(names[undo] for undo in write.undos)
        yield endpoint._replace(operation=replace(endpoint.operation, deletes=inside, undo_parts=parts))


def _inside(write: Write, route: Route) -> str | None:
    """If `route` deletes a resource that `write` writes into, return the write's parameter that names it.

    Over HTTP the paths tell, and a write whose undo is no deletion, such as a payment with its refund,
    outlasts the resource. A method has no path, so a write must name it as its only undo, and the parameter
    as its `ref`.
    """
    if not route.method:
        return write.ref if write.undos == (route,) and isinstance(write.ref, str) else None
    if route.method != "DELETE" or not route.parameters or not write.is_undoable:
        return None

    def is_below(other: Route) -> bool:
        return _shape(other).startswith(_shape(route))

    for undo in write.undos:
        if not (is_below(undo) and (undo.method == "DELETE" or undo == write.route)):
            return None
    is_inside = write.route != route and is_below(write.route)
    return write.route.parameters[len(route.parameters) - 1] if is_inside else None


def _shape(route: Route) -> str:
    """Return the path of a route without the names of its parameters."""
    return re.sub(r"\{.*?\}", "{}", route.path).rstrip("/") + "/"


def _endpoint(
    spec: ObservedService, route: Route, name: str, write: Write | None, undoes: Mapping[str, Write]
) -> Endpoint:
    if write is not None:
        cls = write.effect
    elif undoes:
        cls = EffectClass.COMPENSABLE
    else:
        cls = EffectClass.READ
    own_key = None if write is None else write.key
    server = spec.server_of(route)
    aws = aws_operation(route.path) if server.is_aws else AwsOperation()
    key = own_key if isinstance(own_key, str) else server.key or aws.token
    if own_key is False or cls is EffectClass.READ:
        key = None
    operation = Operation(
        spec.name,
        name,
        cls,
        ref=next(filter(None, (link_of(forward, route) for forward in undoes.values())), REF),
        undoes=tuple(undoes),
        escalates=write is not None and write.alert,
        keyed=key is not None,
        traits=_traits(server),
        key_lifetime_s=LIFETIME_S,
    )
    hidden = [*path_tokens(route.path), *details_in(route.path)]
    if route.method and (shown_name := redacted_name(name, hidden)) != name:
        operation = replace(operation, shown_name=shown_name)
    is_upsert = write is not None and _is_upsert(write, aws)
    if aws.batch is not None and key is None:  # with a key, a retry gets the stored response
        batch = aws.batch.batch._replace(is_repeatable=is_upsert)
        operation = replace(operation, batch=batch, traits=operation.traits | {BATCH})
    return Endpoint(route, operation, write, tuple(undoes.values()), key, is_upsert, aws)


def _is_upsert(write: Write, aws: AwsOperation) -> bool:
    if write.upsert is not None:
        return write.upsert
    return write.route.method in {"PUT", "DELETE"} or write.route in write.undos or aws.is_idempotent


def is_counter(endpoint: Endpoint, fields: Mapping[str, Any]) -> bool:
    """Whether a request to a write that is its own undo adds an amount, as `debit(account, 300)` does."""
    write, route = endpoint.write, endpoint.route
    if write is None or write.upsert is not None or route.method not in {"", "POST"}:
        return False
    return not endpoint.aws.is_idempotent and adds_amount(route.name, Terms.of(fields).amounts)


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


def reference_of(write: Write, response: Response, fields: Mapping[str, Any], *, is_aws: bool) -> object:
    """Return the reference of the object that a write created, or None. `fields` are those of the request."""
    return next(filter(_is_id, _candidates(write, response, fields, is_aws=is_aws)), None)


def _candidates(
    write: Write, response: Response, fields: Mapping[str, Any], *, is_aws: bool
) -> Iterator[object]:
    """Yield the values that may be the reference, the most likely first."""
    result = response.decoded()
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
        link = first_link(write)
        if link and not _names_other_kind(write, link):
            yield read_path(fields, link)
        for name in filter(None, (link, "id")):
            yield read_path(result, name)
            yield read_path(result, f"data.{name}")
        new = _new_ids(result, fields)
        if is_aws:
            yield from _aws_ids(write, result, fields, new)
        if len(new) == 1:
            yield from new
        if link:
            yield read_path(fields, link)
        if write.undos or (isinstance(result, str) and LIKE_AN_ID.fullmatch(result)):
            yield result


def _names_other_kind(write: Write, link: str) -> bool:
    """Return whether `{id}` is of another collection in the undo: `/holds/{id}/settle`, `/debits/{id}`."""
    marker = f"/{{{link}}}"
    paths = [route.path for route in (write.route, *write.undos) if marker in route.path]
    collections = {path.partition(marker)[0].rpartition("/")[2] for path in paths}
    return marker in write.route.path and len(collections) > 1


def _new_ids(result: Any, fields: Mapping[str, Any]) -> set[str]:
    """Return the ids in a result that were not sent."""
    sent = {value for _, value in leaves(plain(fields))}
    return {value for path, value in leaves(plain(result)) if is_id_of_result(path) and value not in sent}


def _aws_ids(write: Write, result: Any, fields: Mapping[str, Any], new: set[str]) -> Iterator[object]:
    """Yield the new ids that an undo requires, the key of an S3 object or DynamoDB item, or what is changed.

    That is the one parameter that both the write and its undo require, such as the instances to stop.
    """
    for undo in write.undos:
        for name in aws_operation(undo.path).required:
            value = read_path(result, name)
            if isinstance(value, str) and value in new:
                yield value
    if write.route.path.startswith(("s3.", "dynamodb.")):
        yield from (value for _, value in leaves(plain(fields.get("Key") or fields.get("Item"))))
    for undo in write.undos:
        shared = set(aws_operation(undo.path).required) & set(aws_operation(write.route.path).required)
        if len(shared) == 1:
            yield from (value for _, value in leaves(plain(fields.get(shared.pop()))))


def _is_id(value: object) -> bool:
    """Whether a value can name an object: a string, a number, or something that prints as one (a UUID)."""
    if isinstance(value, str | int) and not is_mock(value):
        return not isinstance(value, bool) and value != ""
    return prints_itself(value) and isinstance(plain(value), str | int)


def link_of(write: Write, undo: Route) -> str | None:
    """Return the field of an undo that names the object, if the declaration says which."""
    if len(write.undos) > 1 and undo.parameters and write.by not in undo.parameters:
        return undo.parameters[-1]  # `by` is meant for another call of this compensation
    return write.by or (undo.parameters[-1] if undo.parameters else None)


def first_link(write: Write) -> str | None:
    """Return the first field by which an undo of this write names the object, if any."""
    return next(filter(None, (link_of(write, undo) for undo in write.undos)), None)
