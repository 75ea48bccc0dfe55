"""Translate between HTTP and a REST fake."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from sagaproof._inject.reply import Reply
from sagaproof._model.effect import Effect
from sagaproof._model.operation import GUESSED
from sagaproof._rest.bodies import discovery_body, list_body, object_body, token_body
from sagaproof._rest.declaration import RestRequest, RestService
from sagaproof._rest.fake import OWN_FIELDS, RestFake
from sagaproof._rest.guesses import Guesses
from sagaproof._rest.keys import Keys
from sagaproof._rest.meaning import Meanings
from sagaproof._rest.objects import IdForm, seed_id_of, seeds
from sagaproof._rest.openapi import Match, document_at
from sagaproof._rest.orders import Act, Order
from sagaproof._rest.routes import Kind, Route, collection_of
from sagaproof._rest.shaping import Shaping
from sagaproof._rest.undos import Undos
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Request, Response, Target
from sagaproof._wire.normalize import plain
from sagaproof._words import is_plural, is_sign_in
from sagaproof._world.delivery import Delivery, Undone
from sagaproof._world.system import System, dialect_of
from sagaproof._world.world import World


class Decoded(NamedTuple):
    """A request on its way to the fake. If the document forbids it, `refusal` has a status, code and text."""

    order: Order
    request: RestRequest
    refusal: tuple[int, str, str] | None
    known_elsewhere: frozenset[str]


class RestDialect:
    """The dialect of a `RestFake`. The dispatcher sets `world`."""

    def __init__(self, service: RestService, fake: RestFake) -> None:
        self.fake = fake
        self.service = service
        self.world: Callable[[], World]
        self.effects_of_run: Callable[[], Sequence[Effect]] = tuple
        self.shaping = Shaping(service, lambda: self.world())  # noqa: PLW0108  # `world` is set later
        self._document = None if service.openapi is None else document_at(service.openapi)
        self._prefixes = tuple(dict.fromkeys(address.prefix for address in service.addresses))
        self._guesses = Guesses(service.name, self._document)
        self.assumptions = self._guesses.notes
        self._keys = Keys(service.routes.key, self._document, self._guesses)
        self._meanings = Meanings(service, fake, self._document)
        self._undos = Undos(fake, lambda: self.effects_of_run())  # noqa: PLW0108  # it is replaced later
        operations = self._meanings.operations
        self._writes = {operations[one.route].name: one for one in service.routes.writes}
        for operation in operations.values():
            fake.declare(operation)

    def declared_writes(self) -> list[str]:
        """Return the full names of the declared writes, except alerts."""
        return [f"{self.fake.name}.{name}" for name, write in self._writes.items() if not write.alert]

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
        self._guesses.note_conventions()
        paths = (*(path.removeprefix(prefix) for prefix in self._prefixes), path)
        declared, parameters = self._meanings.declaration(method, paths)
        if declared is None and "/.well-known/openid" in path:
            return self.shaping.response(given, f"{method} {path}", 200, discovery_body(origin))
        if declared is None and ("grant_type" in given.fields or (method == "POST" and is_sign_in(path))):
            return self.shaping.response(given, f"{method} {path}", 200, token_body(origin))
        match = self._match(given)
        route = self._meanings.route(method, path, match, declared)
        fields = self._with_own_ids(_unwrapped(given.fields, route))
        fields = {name: value for name, value in fields.items() if name not in OWN_FIELDS}
        key = self._keys.take(fields, request, route, match, declared)
        elsewhere = self._ids_elsewhere()
        order = self._with_lessons(self._meanings.order(route, fields, match, declared))
        self.fake.adopt(order.route, elsewhere)
        operation = order.operations[0]
        if self.fake.declare(*order.operations) or operation.full not in self.world().operations:
            self.world().declare(self.fake.operations().values())
        args = _arguments(order, fields, f"{method} {path}")
        if declared is None:
            order = self._undos.by_convention(order)
            if match is None:
                self._guesses.note_undocumented(order)
            if GUESSED in operation.traits:
                self._guesses.note_action(order, args, self.effects_of_run())
        elif operation.writes:
            parameters = self._with_own_ids(parameters)
            order = self._undos.as_declared(order, declared, {**args, **parameters}, self._writes)
            # `id` is the reference of the call's own object, which in `/orders/{id}/holds` it is not.
            args = {name: value for name, value in parameters.items() if name != "id"} | args
        refusal = _refusal(order, given, match, has_body=bool(request.body), is_declared=declared is not None)
        undoes = None if order.step is None else Undone(None, effect=order.step.id)
        formerly = order.former_name and f"{self.fake.name}.{order.former_name}"
        decoded = Decoded(order, given, refusal, elsewhere)
        return Delivery(operation.name, args, key, request=decoded, undoes=undoes, formerly=formerly)

    def _with_lessons(self, order: Order) -> Order:
        """Let the state agree with what a machine has learned about the responses."""
        if not self.shaping.lessons:
            return order
        route = order.route
        row = self.fake.row(route.collection, route.id) if order.act is Act.UPDATE else None
        if row is not None and (shown := self.shaping.as_read(route.collection, row, order.fields)):
            self.fake.assume(row, shown)
        return order._replace(id_form=IdForm(is_uuid=True)) if self.shaping.has_uuids(route.text) else order

    def _match(self, request: RestRequest) -> Match | None:
        if self._document is None:
            return None
        return self._document.match(request.method, request.path, self._prefixes)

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

    # Responses

    def encode(self, reply: Reply) -> Response:
        """Translate a result or an error into a response."""
        status, body = reply.status or 200, reply.body
        # A truncated success is not `ok` either, but has the body of a success.
        if not reply.ok and isinstance(error := body.get("error"), Mapping):
            # Clients look for the message in one of these two places.
            return json_response(status, {**body, "message": error.get("message")})
        decoded: Decoded = reply.wire
        route, match = decoded.order.route, self._match(decoded.request)
        if reply.replayed:
            self._keys.note_replay(route)
        found = body["data"] if route.kind is Kind.LIST else body
        status = 201 if route.kind is Kind.CREATE and is_plural(route.segment) else 200
        form = None
        if match is not None and match.endpoint is not None:
            status, form = match.endpoint.status, match.endpoint.form(decoded.order.shown_collection)
        if form is not None:
            body = form.body(found)
        else:
            body = list_body(route, found) if route.kind is Kind.LIST else object_body(route, found)
        return self.shaping.response(
            decoded.request, route.text, status, body, is_documented=form is not None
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
    seeds()  # imports Faker, which must not happen in a run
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


def _arguments(order: Order, fields: Mapping[str, Any], request_line: str) -> dict[str, Any]:
    """Return the arguments of a call in the history."""
    if order.act is Act.READ:
        return {**fields, "request": request_line}
    args = {f"{collection}_id": parent for collection, parent in order.route.parents} | dict(fields)
    return {**args, "id": order.route.id} if order.route.id else args


def _refusal(
    order: Order, request: RestRequest, match: Match | None, *, has_body: bool, is_declared: bool
) -> tuple[int, str, str] | None:
    """Return the error for a request that its document does not allow."""
    if match is None:
        return None
    if match.endpoint is not None:
        missing = match.endpoint.missing(request.fields, has_body=has_body)
        return (400, "missing_field", f"{order.route.text} needs {missing!r}") if missing else None
    if is_declared or order.act is Act.READ:
        return None
    offered = ", ".join(match.offered)
    return 405, "method_not_allowed", f"the OpenAPI document has no {order.route.text}, only {offered}"
