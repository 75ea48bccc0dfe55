"""The base class of dialects that translate a vendor's API into the state of a fake."""

import inspect
import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from sagaproof._inject.reply import Reply
from sagaproof._model.effect import Effect, Record
from sagaproof._sandbox.call_sites import caller_site, frames_of
from sagaproof._wire.dialect import json_response
from sagaproof._wire.forms import as_declared, parse_form
from sagaproof._wire.messages import Request, Response, header
from sagaproof._wire.suggestions import quoted, route_for
from sagaproof._wire.vendor_operations import api_of, parameter_name
from sagaproof._wire.vendor_spelling import BODY, QUERY, spellings_of
from sagaproof._world.delivery import Delivery
from sagaproof._world.keys import LIFETIME_S, KeyMemory
from sagaproof._world.operation import Declared
from sagaproof._world.system import System, dialect_of
from sagaproof.errors import UsageError, suggest

_GUIDE: Final = "docs/guides/extending.md"
_UNTRACKED: Final = "untracked"
_REPLACED: Final = ("_dialect", "_declared", "hosts", "sends", "key_length_max", "key_lifetime_s")

HTTP_FAULTS: Final = frozenset(
    {
        *("500", "502", "503", "504", "422", "401", "403", "auth-expired", "revoked", "429-bare"),
        *("refused", "outage", "outage-30s", "timeout", "slow", "lost", "500-applied", "503-html", "torn"),
        *("late", "late-undo", "late-end", "duplicate", "again", "in-flight", "key-expired"),
        *("dropped", "dropped-after", "meddled", "consumed", "bounced"),
    }
)


class NotModelled(UsageError):
    """A request needs a route, parameter or value that its dialect does not model."""


class VendorDialect[F: System]:
    """The API of a vendor, translated into the state of a fake. Declare its routes with `@operation`.

    The operations of a dialect replace those of its fake. Each takes the parameters of the path, query and
    body by their names in snake case, changes the tables of `self.fake`, and returns the vendor's response.
    An operation with the trait "untracked", such as a request for a token, is no call of the run.

    Attributes:
        vendor: The name of the vendor in messages.
        speaks_for: The class of the fakes that it can translate.
        hosts: Globs of the vendor's hosts.
        faults: The names of the faults that the vendor can have. Crashes and cancellations always apply.
        rejection: The status with which the vendor rejects an invalid request.
        key_header: The header of the idempotency key, or None if the vendor has no keys.
        key_lifetime_s: How long the vendor remembers a key.
        key_length_max: The length of the longest key, or None.
        key_scope: The parameter, such as an account, for each of whose values the keys are separate.
        replay_header: The header that is "true" in a response that was stored under a key, or None.
        stored: By route, the parameters that are accepted although they cause nothing. An operation with
            `**details` receives them, except those under "*", which stands for every route. The entries of a
            subclass are added to those of its bases.
        header_parameters: The request headers that change what the vendor does. Each is treated as a
            parameter, so it is a usage error on a route that does not take it.
        wire_names: By glob of routes, the parameters as the vendor spells them: "name" in the body, "?name"
            in the query, and "*" or "?*" for all others in snake case. Another spelling or place is a usage
            error, except for parameters that a subclass adds. With None, all are accepted.
        reserved: Words that are part of a route although an id could stand in their place, such as "search".
        derived: The arguments that `choose` adds.
        extra_undos: For an inherited operation, further operations that compensate it, as in a `System`.
        undo_parts: For an operation whose compensation takes several calls, their operations.
        sends: The types of the events that it may `emit`.
    """

    vendor: ClassVar[str] = ""
    speaks_for: ClassVar[type[System]] = System
    hosts: ClassVar[tuple[str, ...]] = ()
    faults: ClassVar[frozenset[str]] = HTTP_FAULTS
    rejection: ClassVar[int] = 400
    key_header: ClassVar[str | None] = None
    key_lifetime_s: ClassVar[float] = LIFETIME_S
    key_length_max: ClassVar[int | None] = 255
    key_scope: ClassVar[str] = ""
    replay_header: ClassVar[str | None] = None
    stored: ClassVar[Mapping[str, Collection[str]]] = {}
    header_parameters: ClassVar[tuple[str, ...]] = ()
    wire_names: ClassVar[Mapping[str, Collection[str]] | None] = None
    reserved: ClassVar[frozenset[str]] = frozenset()
    derived: ClassVar[frozenset[str]] = frozenset()
    extra_undos: ClassVar[Mapping[str, str | Sequence[str]]] = {}
    undo_parts: ClassVar[Mapping[str, tuple[str, ...]]] = {}
    sends: ClassVar[tuple[str, ...]] = ()
    is_smtp: ClassVar[bool] = False

    def __init__(self, fake: F) -> None:
        self.fake = fake
        self.effects_of_run: Callable[[], Sequence[Effect]] = tuple
        """Returns the effects that the current run has had on the fake."""
        self.is_expected = False
        """Whether the test itself has asked for the dialect, and not only its project."""
        self.assumptions: list[str] = []
        """What it has guessed about the user's account at the vendor. Each is a note in the report."""
        self._api = api_of(type(self), fake.name)  # type: ignore[arg-type]  # classes are hashable

    # For operations

    def emit(self, type: str, data: Record, *, now: bool = False) -> None:  # noqa: A002  # as in System.emit
        """Send an event whose type is listed in `sends`: `now`, or once the operation has succeeded."""
        self.fake._emit(type, data, now=now)  # noqa: SLF001

    def not_modelled(self, what: str, advice: str = "") -> UsageError:
        """Return the error to raise for something that the dialect does not model."""
        frames = list(frames_of(inspect.currentframe()))
        ours = [
            at for at, frame in enumerate(frames) if isinstance(frame.f_locals.get("self"), VendorDialect)
        ]
        names = [frames[at].f_code.co_name for at in ours]
        method = next((name for name in reversed(names) if name in self._api.methods), "its operation")
        return NotModelled(
            f"the {self.vendor} dialect does not model {what}",
            where=caller_site(ours[-1] + 1),
            advice=f"{advice or self._how_to_add(f'override {method}')}. See {_GUIDE}.",
        )

    def _how_to_add(self, change: str) -> str:
        kind = type(self)
        return f"To add it, pass a subclass of {kind.__module__}.{kind.__name__} in dialects=, and {change}"

    # To override

    def choose(self, name: str, args: dict[str, Any]) -> str:  # noqa: ARG002
        """Return the operation for a request whose route has variants. It may add `derived` arguments."""
        return name

    def call(self, method: Callable[..., Any], args: dict[str, Any]) -> Any:
        """Run an operation. Override this for parameters that every route has."""
        return method(self, **args)

    def catch_up(self) -> None:
        """Do what the vendor does by itself as time passes. Called before each call, and after each wait."""

    def next_id(self, prefix: str) -> str:
        """Return an id for a row that a bundled fake creates, as its set-up methods do."""
        return self.fake.ids.next(prefix)

    def status(self, status: int, code: str) -> int:  # noqa: ARG002
        """Return the vendor's status for a `Refusal` of an operation, the fake or its idempotency keys."""
        return status

    def error(self, status: int, code: str, message: str, name: str) -> Any:  # noqa: ARG002
        """Return the body of an error response of the operation `name`.

        `code` and `message` are those of a `Refusal`. The code of an injected fault starts with "injected_".
        """
        return {"error": {"code": code, "message": message}}

    def headers(self, status: int, *, replayed: bool) -> Iterable[tuple[str, str]]:  # noqa: ARG002
        """Return the headers that the vendor adds to a response."""
        return [(self.replay_header, "true")] if replayed and self.replay_header else []

    def stores_error(self, status: int, code: str) -> bool:  # noqa: ARG002
        """Return whether an error is stored under the idempotency key, and replayed."""
        return False

    def webhook(self, event: dict[str, Any]) -> dict[str, Any]:
        """Return an event, which has `id`, `type` and `data`, as a handler receives it."""
        return event

    @classmethod
    def failures(cls, name: str) -> tuple[frozenset[str], int, str]:  # noqa: ARG003
        """Return the faults of an operation, its status of rejection, and the operation that it prepares."""
        return cls.faults, cls.rejection, ""

    # The wire

    def decode(self, request: Request, path: str) -> Delivery | Response:
        """Translate a request into a call, or respond to one that is malformed or untracked."""
        known, path_args = self._operation_at(request.target.method, path)
        name = known.operation.name
        try:
            args = self._arguments(request, known, path_args)
        except (ValueError, RecursionError) as error:
            return json_response(400, self.error(400, "malformed", f"The request is invalid: {error}", name))
        if _UNTRACKED in known.operation.traits:
            return json_response(known.status, known.fn(self.fake, **args))
        key = header(request.headers, self.key_header) if self.key_header and known.operation.keyed else None
        if key is not None and self.key_scope:
            key = self._scoped(key, args.get(self.key_scope))
        entry = None if key is None else self.fake.keys.get(key, self.fake.clock.now())
        if entry is not None and self._api.operations[entry.operation].route == known.route:
            # The state that the first request was translated in has changed since.
            derived = {one: value for one, value in entry.args.items() if one in self.derived}
            return Delivery(entry.operation, {**derived, **args}, key)
        return Delivery(self.choose(name, args), args, key)

    def encode(self, reply: Reply) -> Response:
        """Translate a result or an error into the vendor's response."""
        status, body = reply.status or 200, reply.body
        headers = [*(reply.wire or ()), *self.headers(status, replayed=reply.replayed)]
        if isinstance(body, Mapping) and isinstance(error := body.get("error"), Mapping) and not reply.ok:
            name = reply.point.operation.partition(".")[2]
            body = self.error(status, error["code"], error["message"], name)
        return Response(status, headers) if body is None else json_response(status, body, headers)

    def _scoped(self, key: str, scope: object) -> str:
        """Return the key to store a request under. The first scope to use a key keeps it as it was sent."""
        keys, now = self.fake.keys, self.fake.clock.now()
        qualified = f"{key} ({scope or 'default'})"
        first = keys.get(key, now)
        is_taken = first is not None and first.args.get(self.key_scope) != scope
        return qualified if is_taken or keys.get(qualified, now) is not None else key

    def _match(self, method: str, path: str) -> tuple[Declared, dict[str, str]] | None:
        for route, known in self._api.routes.get(method, ()):
            found = route.match(method, path)
            if found is not None and self.reserved.isdisjoint(found.values()):
                return known, found
        return None

    def _operation_at(self, method: str, path: str) -> tuple[Declared, dict[str, str]]:
        if (matched := self._match(method, path)) is not None:
            return matched
        if path.startswith("//"):
            raise self.not_modelled(f"{method} {path[2:]}", "It is outside the path that hosts= gives")
        raise self.not_modelled(
            f"{method} {path}",
            self._how_to_add(f"give it an @operation(effect=..., route={quoted(route_for(method, path))})"),
        )

    def _arguments(self, request: Request, known: Declared, path_args: Mapping[str, str]) -> dict[str, Any]:
        form, typed = parse_form(request.query), dict(request.params or {})
        self._check_spelling(form, QUERY, known)
        if "x-www-form-urlencoded" in (header(request.headers, "content-type") or ""):
            body = parse_form(request.body.decode())
            self._check_spelling(body, BODY, known)
            form |= body
        elif request.body:
            body = json.loads(request.body)
            self._check_spelling(body if isinstance(body, dict) else (), BODY, known)
            typed = body if isinstance(body, dict) else {"items": body} if body is not None else {}
        for name in self.header_parameters:
            if value := header(request.headers, name):
                form[name] = value
        args: dict[str, Any] = {}
        for is_text, fields in ((True, form), (False, typed), (True, path_args)):
            for given, value in fields.items():
                name = parameter_name(given)
                if name not in known.types:
                    raise self._unknown_parameter(given, known)
                args[name] = as_declared(value, known.types[name]) if is_text else value
        return args

    def _spellings(self, known: Declared) -> Mapping[str, list[tuple[str, str]]]:
        return spellings_of(type(self), self.fake.name, known.route)  # type: ignore[arg-type]  # as above

    def _check_spelling(self, names: Iterable[str], place: str, known: Declared) -> None:
        spellings = self._spellings(known)
        for given in names:
            valid = spellings.get(parameter_name(given))
            if valid is not None and (given, place) not in valid:
                ways = " or ".join(f"{name!r} in the {part}" for name, part in valid)
                raise self.not_modelled(
                    f"the parameter {given!r} in the {place} of {known.route}",
                    f"{self.vendor} does not read it in this form. Send {ways}"
                    if valid
                    else f"{self.vendor} has no such parameter",
                )

    def _unknown_parameter(self, given: str, known: Declared) -> UsageError:
        sent = {name: valid[0][0] for name, valid in self._spellings(known).items() if valid}
        near = suggest(given, {sent.get(name, name) for name in known.types.keys() - self.derived})
        method = getattr(type(self), known.operation.name).__name__
        how = self._how_to_add(
            f"override {method}; or, if the parameter changes nothing "
            f"that your saga depends on, set stored = {{{quoted(known.route)}: [{quoted(given)}]}}"
        )
        return self.not_modelled(
            f"the parameter {given!r} of {known.route}", f"{near} {how}" if near.endswith("?") else how
        )


type DialectSpec = "str | type[VendorDialect[Any]]"
"""A registered name, a `module:Class`, a class, or "native" for the fake's own API."""


def lacks_route(dialect: object, method: str, path: str) -> bool:
    """Return whether a dialect is that of a vendor, and has no operation for a request."""
    return isinstance(dialect, VendorDialect) and dialect._match(method, path) is None  # noqa: SLF001


def set_dialect(system: System, kind: type[VendorDialect[Any]] | None, *, is_expected: bool = False) -> None:
    """Make a system speak a dialect, or with None its own API again."""
    if dialect_of(system) is not None:
        for name in _REPLACED:
            del vars(system)[name]
        system.keys = KeyMemory(system.key_lifetime_s)
    if kind is None:
        return
    if not isinstance(system, kind.speaks_for):
        raise UsageError(
            f"the {kind.vendor} dialect cannot translate the system {system.name!r}",
            advice=f"It needs the fake {kind.speaks_for.__name__} or a subclass, and this is "
            f"{type(system).__name__}.",
        )
    dialect = kind(system)
    dialect.is_expected = is_expected
    operations = dialect._api.operations  # noqa: SLF001
    tracked = {name: one for name, one in operations.items() if _UNTRACKED not in one.operation.traits}
    values = (dialect, tracked, kind.hosts, kind.sends, kind.key_length_max, kind.key_lifetime_s)
    vars(system).update(zip(_REPLACED, values, strict=True))
    system.keys = KeyMemory(kind.key_lifetime_s)
