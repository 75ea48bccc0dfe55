"""Translate between HTTP and a REST fake."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from sagaproof._inject.reply import Reply
from sagaproof._model.effect import Effect
from sagaproof._rest.bodies import discovery_body, list_body, object_body, token_body
from sagaproof._rest.declaration import RestRequest, RestService
from sagaproof._rest.fake import OWN_FIELDS, Order, RestFake
from sagaproof._rest.objects import seed_id_of
from sagaproof._rest.openapi import Endpoint, document_at
from sagaproof._rest.routes import Kind, Route, collection_of, route_of
from sagaproof._rest.shaping import Shaping
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Request, Response, Target
from sagaproof._wire.normalize import plain
from sagaproof._words import is_idempotency_key, is_plural, is_sign_in
from sagaproof._world.delivery import Delivery
from sagaproof._world.system import System, dialect_of
from sagaproof._world.world import World

_SELECT_FROM: Final = re.compile(r"^\s*select\s.*?\sfrom\s+(\w+)", re.IGNORECASE | re.DOTALL)


class Decoded(NamedTuple):
    """A request on its way to the fake. `missing` is a required field that it lacks."""

    order: Order
    request: RestRequest
    missing: str
    known_elsewhere: frozenset[str]


class RestDialect:
    """The dialect of a `RestFake`. The dispatcher sets `world`."""

    def __init__(self, service: RestService, fake: RestFake) -> None:
        self.fake = fake
        self.service = service
        self.world: Callable[[], World]
        self.effects_of_run: Callable[[], Sequence[Effect]] = tuple
        self.assumptions: list[str] = []
        self.shaping = Shaping(service, lambda: self.world())  # noqa: PLW0108  # `world` is set later
        fake.as_read = self.shaping.as_read
        self._document = None if service.openapi is None else document_at(service.openapi)

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the ties to the runs of this process. The dispatcher of a worker sets its own."""
        return {**vars(self), "world": None, "effects_of_run": tuple}

    def prefix_of(self, target: Target) -> str | None:
        """Return the path of the address to which a request goes, or None if it is for another service."""
        for address in self.service.addresses:
            if address.relative(target.host, target.port, target.path) is not None:
                return address.prefix
        return None

    # Requests

    def decode(self, request: Request, path: str) -> Delivery | Response:
        """Translate a request into a call. Signing in is no call, and gets its response at once."""
        method, origin = request.target.method, request.target.origin
        credentials = request.credentials()
        sent = {name: value for name, value in request.fields().items() if name not in credentials}
        given = RestRequest(method, path, plain(sent))
        self._note_conventions()
        if "/.well-known/openid" in path:
            return self.shaping.response(given, f"{method} {path}", 200, discovery_body(origin))
        if "grant_type" in given.fields or (method == "POST" and is_sign_in(path)):
            return self.shaping.response(given, f"{method} {path}", 200, token_body(origin))
        endpoint = self._endpoint(given)
        route = _with_seed_ids(route_of(method, path, endpoint.are_ids if endpoint else None))
        fields = self._with_own_ids(_unwrapped(given.fields, route))
        fields = {name: value for name, value in fields.items() if name not in OWN_FIELDS}
        key = _take_key(fields, request)
        elsewhere = self._ids_elsewhere()
        route = self.fake.interpreted(_queried(route, given), fields)
        self.fake.adopt(route, elsewhere)
        has_uuids = endpoint.has_uuids(route) if endpoint else False
        order = Order(route, fields, has_uuids=has_uuids or self.shaping.has_uuids(route.text))
        operation = self.fake.declare(order)
        if operation.full not in self.world().operations:
            self.world().declare(self.fake.operations().values())
        args = {f"{collection}_id": parent for collection, parent in route.parents} | fields
        if not operation.writes:
            args = {**fields, "request": f"{method} {path}"}
        elif route.id:
            args["id"] = route.id
        missing = next(
            (name for name in (endpoint.required if endpoint else ()) if name not in given.fields), ""
        )
        decoded = Decoded(order, given, missing, elsewhere)
        return Delivery(operation.name, args, key, request=decoded)

    def _endpoint(self, request: RestRequest) -> Endpoint | None:
        if self._document is None:
            return None
        prefixes = tuple(address.prefix for address in self.service.addresses)
        return self._document.endpoint(request.method, request.path, prefixes)

    def _with_own_ids(self, value: Any) -> Any:
        """Turn the ids of new objects back into texts, so that the checks recognize them in any run."""
        if isinstance(value, dict):
            return {name: self._with_own_ids(inner) for name, inner in value.items()}
        if isinstance(value, list):
            return list(map(self._with_own_ids, value))
        if type(value) is int and str(value) in self.fake.objects:
            return str(value)
        return seed_id_of(value) if isinstance(value, str) else value

    def _ids_elsewhere(self) -> frozenset[str]:
        """Return the ids of the objects of the vendors' dialects, one of which may have the same address."""
        others = (
            one for one in self.world().systems.values() if dialect_of(one) and not isinstance(one, RestFake)
        )
        return frozenset(key for system in others for table in system.tables for key in table)

    def _note_conventions(self) -> None:
        if not self.assumptions:
            source = (
                "REST conventions" if self._document is None else "REST conventions and its OpenAPI document"
            )
            self.assumptions.append(
                f"the fake of {self.service.name} follows {source}, not the vendor. Check a problem "
                "against the real service, which may refuse or ignore a request that the fake applies"
            )

    # Responses

    def encode(self, reply: Reply) -> Response:
        """Translate a result or an error into a response."""
        status, body = reply.status or 200, reply.body
        # A truncated success is not `ok` either, but has the body of a success.
        if not reply.ok and isinstance(error := body.get("error"), Mapping):
            # Clients look for the message in one of these two places.
            return json_response(status, {**body, "message": error.get("message")})
        decoded: Decoded = reply.wire
        route, endpoint = decoded.order.route, self._endpoint(decoded.request)
        found = body["data"] if route.kind is Kind.LIST else body
        status = 201 if route.kind is Kind.CREATE and is_plural(route.segment) else 200
        is_documented = endpoint is not None and endpoint.schema is not None
        if endpoint is not None and is_documented:
            body = endpoint.body(route, found)
        else:
            body = list_body(route, found) if route.kind is Kind.LIST else object_body(route, found)
        return self.shaping.response(
            decoded.request,
            route.text,
            endpoint.status if endpoint else status,
            body,
            is_documented=is_documented,
        )

    # The rest of a dialect's interface. The fake does nothing by itself, and sends no events.

    def catch_up(self) -> None:
        """Do nothing."""

    def next_id(self, prefix: str) -> str:
        """Return an id for a row."""
        return self.fake.ids.next(prefix)

    def status(self, status: int, _code: str, /) -> int:
        """Return the status of a refusal."""
        return status

    def stores_error(self, _status: int, _code: str, /) -> bool:
        """Return False: a key replays only a success."""
        return False

    def webhook(self, event: dict[str, Any]) -> dict[str, Any]:
        """Return an event as it is."""
        return event


def rest_system(service: RestService) -> System:
    """Return a new fake with its dialect. Raises `UsageError` if its document cannot be read."""
    fake = RestFake(service.name)
    fake._dialect = RestDialect(service, fake)  # noqa: SLF001  # as `set_dialect` does for a vendor
    return fake


def _unwrapped(fields: Mapping[str, Any], route: Route) -> dict[str, Any]:
    """Return the fields of an object that is sent inside an envelope, such as `{"ticket": {...}}`."""
    for name, value in fields.items():
        inner = value[0] if isinstance(value, list) and len(value) == 1 else value
        if isinstance(inner, dict) and (name == "data" or collection_of(name) == route.collection):
            return {**{other: fields[other] for other in fields if other != name}, **inner}
    return dict(fields)


def _take_key(fields: dict[str, Any], request: Request) -> str | None:
    """Return the idempotency key of a request, and remove it from its fields."""
    keys = [str(fields.pop(name)) for name in list(fields) if is_idempotency_key(name)]
    keys += [value for name, value in request.headers if is_idempotency_key(name)]
    return next(filter(None, keys), None)


def _with_seed_ids(route: Route) -> Route:
    parents = tuple((collection, seed_id_of(parent)) for collection, parent in route.parents)
    return route._replace(id=seed_id_of(route.id), parents=parents)


def _queried(route: Route, request: RestRequest) -> Route:
    """Return the route of a read with the collection that a query such as `SELECT * FROM Invoice` names."""
    for value in request.fields.values() if route.kind in {Kind.LIST, Kind.GET} else ():
        if isinstance(value, str) and (found := _SELECT_FROM.match(value)):
            return route._replace(kind=Kind.LIST, segment=found[1])
    return route
