"""The system behind `observed(...)`: it forwards each call to the user's backend and records the effects."""

import os
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sagaproof._inject.gate import Gate
from sagaproof._inject.reply import Reply
from sagaproof._model.effect import Change, Record
from sagaproof._model.field_paths import read_path
from sagaproof._model.operation import COUNTER, EffectClass, Operation, TableInfo
from sagaproof._wire.aws_batches import ACCEPTED_HEADER
from sagaproof._wire.declarations import ACTIVITY_KEY, Address, ObservedService, Route, Write
from sagaproof._wire.dialect import json_response
from sagaproof._wire.endpoints import (
    READ,
    REF,
    Endpoint,
    endpoints_of,
    first_link,
    is_counter,
    link_of,
    read_operation,
    reference_of,
)
from sagaproof._wire.messages import MOCK, Failure, Request, Response, Target, header
from sagaproof._wire.normalize import Normalizer, leaves, plain
from sagaproof._wire.observed_fields import OBJECTS, KnownFields
from sagaproof._wire.observed_step import ObservedStep
from sagaproof._wire.observed_updates import UpdateGuess, UpdateRequest
from sagaproof._wire.replaced_steps import Earlier, ReplacedSteps
from sagaproof._wire.request_terms import LIKE_AN_ID, Terms
from sagaproof._wire.undo_matching import (
    AMOUNT_LEFT,
    NOTHING_LEFT,
    PARTS_DONE,
    Reference,
    StepMatch,
    UndoMatcher,
    claimed_row,
)
from sagaproof._wire.url_credentials import path_tokens
from sagaproof._words import ArgumentRole, role_of_argument
from sagaproof._world.delivery import Delivery, Handled, Undone
from sagaproof._world.operation import Declared
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError

_NOT_APPLIED: Final = frozenset({307, 308})

_LARGE_BODY: Final = 10_000

_OBJECTS_NAMED: Final = "objects named"

CANNED: Final = json_response(200, {"id": "canned", "ok": True, "status": "succeeded", "data": {}})
"""The response to an undo or an alert that has no mock."""


class NotMocked(Exception):
    """A forwarded request matched no mock, or was about to leave this machine."""


class BackendFailed(Exception):
    """The backend itself gave no response."""

    def __init__(self, failure: Failure) -> None:
        self.failure = failure
        super().__init__(f"connection {failure.value}")


class _Forwarded(NamedTuple):
    """A request on its way to the backend, with its arguments as they were sent.

    `reference` is that of its object, if it is a compensation.
    """

    request: Request
    fields: Mapping[str, Any]
    reference: Reference | None = None


class ObservedSystem(System):
    """A system and its dialect, compiled from a declaration.

    `effects` has a row for each write that succeeded and was not compensated. `errors` keeps the usage errors
    of the current run, because the code under test may catch them.
    """

    key_length_max = None  # the backend decides
    effects = Table(volatile=(REF,))
    _wraps_user_code = True

    def __init__(self, spec: ObservedService) -> None:
        self.name = spec.name  # type: ignore[misc]  # each instance is a system of its own
        super().__init__()
        self.normalizer = Normalizer()
        self.fixture_value: Callable[[str], Any] = _no_fixtures
        self.errors: list[UsageError] = []
        self.notes: dict[str, None] = {}
        self.disproved: set[str] = set()
        """The notes that some run has shown to be needless, whether it came before or after them."""
        self.details: dict[str, None] = {}
        """The notices that only restate a declaration."""
        self.assumptions: dict[str, str] = {}  # each with the way to change it
        """The notes that say which exceptions its client is assumed to raise."""
        self.awaited_methods: set[str] = set()
        """The plain methods of an object that have returned an awaitable."""
        self.has_target = not spec.is_named_object
        """Whether any run has found the object that the declaration names."""
        self.gate: Gate | None = None
        """The gate of the run whose saga is observed."""
        self._guess = UpdateGuess()
        self._is_counter: dict[Route, bool] = {}
        """For each write that is its own undo, whether its first request has added an amount."""
        self.declare(spec)
        self._references: dict[str, list[Write]] = {}
        """The writes that have each reference, such as the creation of an object and its updates."""
        self._recorded: set[str] = set()
        """The writes that any run has applied. The fault-free run comes first."""
        self._last_responses: dict[tuple[str, str], Response] = {}
        self._undo_results: dict[tuple[str, object], str | None] = {}
        self._matcher = UndoMatcher(is_activities=spec.is_activities)
        self._undone: Undone | None = None
        """What the call that is being applied has taken back."""
        self._usual_steps: set[str] = set()
        """The steps of fault-free runs whose operations are also undos."""
        self._steps: list[tuple[Mapping[str, Any], Response]] = []
        """The fields and the response of each call that succeeded and is no compensation."""
        self._response = Response(200)
        self._known_fields = KnownFields(self.name)
        self.replaced_steps = ReplacedSteps()
        self._applied: list[Earlier] = []
        """The steps of this run that have an undo and are no updates."""

    def declare(self, spec: ObservedService) -> None:
        """Compile a declaration. It may extend the previous one, also during a run."""
        self.spec = spec
        counters = [route for route, adds in self._is_counter.items() if adds]
        self._endpoints = {endpoint.operation.name: endpoint for endpoint in endpoints_of(spec, counters)}
        operations = [endpoint.operation for endpoint in self._endpoints.values()]
        operations.append(read_operation(spec))
        self._declared = {
            one.name: Declared(one, dict, "", 200, {}, frozenset(), takes_if_match=False)
            for one in operations
        }
        self._by_specificity = sorted(self._endpoints.values(), key=lambda one: len(one.route.parameters))

    def reset(self) -> None:
        """Forget the previous run."""
        super().reset()
        self.normalizer.reset()
        self.errors = []
        self._references = {}
        self._last_responses = {}
        self._undo_results = {}
        self._matcher = UndoMatcher(is_activities=self.spec.is_activities)
        self._steps = []
        self._guess.reset()
        self._known_fields = KnownFields(self.name)
        self.replaced_steps, self._applied = ReplacedSteps(), []
        self.gate = None

    def table_infos(self) -> tuple[TableInfo, ...]:
        """Return the rules for `effects`, and for the objects of the mock that the saga updates."""
        return (*super().table_infos(), TableInfo(self.name, OBJECTS))

    # Matching requests ----------------------------------------------------------------------------------

    def address(self) -> Address | None:
        """Return where the service is in this run; None for an object, or while its variable is unset."""
        spec = self.spec
        if spec.is_activities:
            return Address(f"{MOCK}{spec.target}", None, "")
        if spec.is_mock:
            return Address(str(spec.target), None, "")
        if not spec.is_http:
            return None if spec.is_object else Address(str(spec.target), None, "")
        if spec.fixture is not None:
            return Address.parse(str(self.fixture_value(spec.fixture)))
        if spec.variable is None:
            return Address.parse(str(spec.target))
        variable, path = spec.variable
        return Address.parse(os.environ[variable].rstrip("/") + path) if os.environ.get(variable) else None

    def declares(self, method: str, path: str) -> bool:
        """Whether a request matches a declared route."""
        return self._match(method, path) is not None or bool(self.borrower_of(method, path))

    def borrower_of(self, method: str, path: str) -> str:
        """Return the name of the other service whose step a request undoes, if there is one."""
        return next((name for route, name in self.spec.lent if route.match(method, path) is not None), "")

    def created_by(self, value: str) -> Write | None:
        """Return the last write that had this reference in the current run."""
        writes = self._references.get(self.normalizer.known_as(value))
        return writes[-1] if writes else None

    def _can_compensate(self, undo: Endpoint, ref: str | None) -> bool:
        """Whether one of the writes that an undo compensates had this reference in the current run."""
        return any(write in undo.undoes for write in self._references.get(ref or "", ()))

    @property
    def has_step_to_undo(self) -> bool:
        """Whether this run has applied a write that has an undo."""
        return self._matcher.has_applied_step

    def declared_writes(self) -> list[str]:
        """Return the full names of the declared writes, except alerts."""
        return [
            endpoint.operation.full
            for endpoint in self._endpoints.values()
            if endpoint.write is not None and not endpoint.write.alert
        ]

    def _match(self, method: str, path: str) -> tuple[Endpoint, dict[str, str]] | None:
        for endpoint in self._by_specificity:
            parameters = endpoint.route.match(method, path)
            if parameters is not None:
                return endpoint, parameters
        return None

    # The dialect ----------------------------------------------------------------------------------------

    def decode(self, request: Request, path: str) -> Delivery:
        """Translate a request into a call. A request that matches no route is a read."""
        matched = self._match(request.target.method, path)
        fields, credentials = request.fields(), request.credentials()
        source = None
        if len(request.body) > _LARGE_BODY and request.params is None:
            source = (path, request.query, header(request.headers, "content-type"), request.body)
        if matched is None:
            args = self.normalizer.arguments(
                f"{self.name}.{READ}", {"path": path, **fields}, forward=True, source=source
            )
            return Delivery(READ, args, request=_Forwarded(request, fields), credentials=credentials)
        endpoint, parameters = matched
        fields = {**fields, **parameters}
        endpoint = self._classified(endpoint, fields)
        operation = endpoint.operation
        for token in path_tokens(request.target.path):
            credentials += tuple(name for name, value in parameters.items() if token in value)
        unkeyed = {name: value for name, value in fields.items() if name != endpoint.key}
        key = self._key(endpoint, request, fields)
        forward = not (endpoint.undoes or operation.escalates)
        args = self.normalizer.arguments(operation.full, unkeyed, forward=forward, source=source)
        sets = self._known_fields.requested(endpoint, request, args, self.normalizer)
        endpoint = self._addressed(endpoint, fields, args)
        operation = endpoint.operation
        reverts = reference = match = None
        if endpoint.undoes:
            reference = self._with_handles(endpoint, self._reference_in(endpoint, fields, args), request)
            args[str(operation.ref)] = reference.value
            restored = None if self.gate is None else self._guess.restored_call(operation, args)
            reverts = restored if operation.is_update else None
        if COUNTER in operation.traits:
            reference, match = self._step_of_counter(endpoint, fields, reference)
        elif reference is not None and not operation.is_update:
            match = self._step_of(endpoint, fields, reference)
            if self._is_own_step(endpoint, match, args):
                reference = match = None
        if reference is None:
            self._matcher.requested(self._as_step(endpoint), fields, args)
        objects = self.normalizer.references_in(fields) if source is None else frozenset()
        # `a.delete()` is no retry of `b.delete()`.
        objects |= {step.keys[-1] for step in (reference.steps if reference else ())}
        return Delivery(
            operation.name,
            args,
            key,
            request=_Forwarded(request, fields, reference),
            reverts=reverts,
            credentials=credentials,
            undoes=None
            if match is None
            else self._expected(match, self._listed_steps(endpoint, fields, match)),
            objects=objects,
            sets=sets,
        )

    def _with_handles(self, undo: Endpoint, reference: Reference, request: Request) -> Reference:
        """Return the reference of an undo, which without a known id may have the object of its step."""
        has_id = reference.is_named and self._can_compensate(undo, reference.value)
        return reference if has_id else self._matcher.by_handle(undo, request.handles, reference)

    def _classified(self, endpoint: Endpoint, fields: Mapping[str, Any]) -> Endpoint:
        """Return the endpoint of a request. The first one to an update may show that it is a counter."""
        if not endpoint.operation.is_update or endpoint.route in self._is_counter or self.gate is None:
            return endpoint
        self._is_counter[endpoint.route] = is_counter(endpoint, fields)
        if self._is_counter[endpoint.route]:
            self.declare(self.spec)
            self.gate.world.declare(one for one in self.operations().values() if COUNTER in one.traits)
        return self._endpoints[endpoint.operation.name]

    def _as_step(self, endpoint: Endpoint) -> Endpoint:
        """Return the endpoint that records a step. Either address of a counter may be one."""
        is_other = COUNTER in endpoint.operation.traits and endpoint.write is None
        return self._endpoints[endpoint.operation.name.removeprefix("undo_")] if is_other else endpoint

    def _as_undo(self, endpoint: Endpoint) -> Endpoint:
        """Return the endpoint that takes a step back. Either address of a counter may do so."""
        is_other = COUNTER in endpoint.operation.traits and endpoint.write is not None
        return self._endpoints[f"undo_{endpoint.operation.name}"] if is_other else endpoint

    def _step_of_counter(
        self, endpoint: Endpoint, fields: Mapping[str, Any], reference: Reference | None
    ) -> tuple[Reference | None, StepMatch | None]:
        """Return the reference and the step of a call to a counter, unless it is a step itself."""
        is_usual, reference = reference is None, reference or Reference(None, is_named=False)
        match = self._step_of(self._as_undo(endpoint), fields, reference)
        # Without a failure, `add(300); add(-120)` are two steps, and `add(1); add(-1)` is a release.
        is_release = match is not None and match.is_exact and Terms.of(fields).negates(match.step.terms)
        return (None, None) if match is None or (is_usual and not is_release) else (reference, match)

    def _addressed(self, endpoint: Endpoint, fields: Mapping[str, Any], args: Record) -> Endpoint:
        """Return the endpoint that gives a call its address. A write that is its own undo has two."""
        if self.gate is None or endpoint.write is None or endpoint.route not in endpoint.write.undos:
            return endpoint
        undo = self._endpoints[f"undo_{endpoint.operation.name}"]
        request = UpdateRequest(
            endpoint.operation, undo.operation, args, lambda: self._reference_in(undo, fields, args).value
        )
        return undo if self._guess.writes_back(self.gate, request, self._references) else endpoint

    def _step_of(self, undo: Endpoint, fields: Mapping[str, Any], reference: Reference) -> StepMatch | None:
        return self._matcher.match(undo, fields, reference, self.effects.rows, self._is_in_doubt)

    def _listed_steps(
        self, undo: Endpoint, fields: Mapping[str, Any], match: StepMatch
    ) -> list[ObservedStep]:
        """Return the further steps in place that an undo lists with its own, or removes with its object."""
        matcher, rows = self._matcher, self.effects.rows
        listed = matcher.listed_with(match, undo, fields, rows, self.normalizer.known_as)
        return listed or matcher.parts_of(match, fields, rows)

    def _expected(self, match: StepMatch, listed: list[ObservedStep]) -> Undone | None:
        """Return the step of an undo, with the calls of those that it may be meant for instead."""
        undone = match.preview()
        if undone is None or undone.row is None or self.gate is None:
            return undone
        others: set[int] = set()
        for step in (*self._matcher.with_parts(match.alternatives), *listed):
            operation = self._endpoints[step.operation].operation
            others.update(self.gate.actor.calls.with_arguments(operation, step.args))
        return undone._replace(others=tuple(sorted(others)))

    def _is_in_doubt(self, step: ObservedStep) -> bool:
        operation = self._endpoints[step.operation].operation
        return self.gate is not None and self.gate.actor.calls.is_open(operation, step.args)

    def _is_own_step(self, endpoint: Endpoint, match: StepMatch | None, args: Record) -> bool:
        """Whether a call to a write that is also the undo of another one is a step this time."""
        if endpoint.write is None:
            return False
        if match is None:
            return True
        if match.is_exact or self.gate is None:
            return False
        if match.measure is None:
            # `start(db); start(db)` after `stop(db)` is a new step, unless `start` is idempotent.
            return match.step.ref is None and not (endpoint.is_upsert and match.step.keys)
        # `award(m, 300); spend(m, 500)` are two steps while nothing has failed.
        name, gate = endpoint.operation.name, self.gate
        request = repr((name, args))
        if gate.actor.calls.is_failing(gate.world.log):
            return request in self._usual_steps or self._matcher.was_requested(name, args)
        if not gate.plan:
            self._usual_steps.add(request)
        return True

    def encode(self, reply: Reply) -> Response:
        """Return the backend's own response, or an injected error as JSON."""
        if isinstance(reply.wire, Response):
            return reply.wire
        # The real format is unknown. Clients look for the message in one of these two places.
        message = read_path(reply.body, "error.message")
        body = reply.body if message is None else {**reply.body, "message": message}
        return json_response(reply.status or 200, body)

    def _key(self, endpoint: Endpoint, request: Request, fields: Mapping[str, Any]) -> str | None:
        operation = endpoint.operation
        if endpoint.key is None:
            if self.spec.key is None and operation.writes and header(request.headers, "idempotency-key"):
                self._note(
                    f"calls to {self.name} carry an Idempotency-Key, which is ignored; "
                    'pass key="Idempotency-Key" if the real service honours it'
                )
            return None
        value = header(request.headers, endpoint.key) or read_path(fields, endpoint.key)
        if not value:
            return None
        if self.spec.is_activities and endpoint.key == ACTIVITY_KEY:
            self.assumptions.setdefault(
                "the declared activities are assumed to be idempotent, as Temporal requires",
                "pass key=False to write() for one that is not",
            )
        elif endpoint.key != endpoint.aws.token:
            self.details.setdefault(
                f"{self.name} is assumed to honour the idempotency key in {endpoint.key}, as declared"
            )
        key = self.normalizer.identifier(operation.full, "key", value)
        # Many services scope keys by endpoint, so one key may serve several operations.
        entry = self.keys.get(key, self.clock.now())
        return key if entry is None or entry.operation == operation.name else f"{key} for {operation.name}"

    def _reference_in(self, endpoint: Endpoint, fields: Mapping[str, Any], args: Record) -> Reference:
        """Read the reference in an undo: from the field that `by` names, else from any with a known id."""
        links = [link for write in endpoint.undoes if (link := link_of(write, endpoint.route))]
        if any(link in fields or read_path(fields, link) is not None for link in links):
            value = next((found for link in links if (found := read_path(fields, link)) is not None), None)
            if isinstance(value, list | tuple):
                known = (
                    one for one in value if self._can_compensate(endpoint, self.normalizer.known_as(one))
                )
                value = next(known, value)
            return Reference(None if value is None else self.normalizer.known_as(value), is_named=True)
        # If a compensation takes several calls, `by` may be meant for another one.
        if links and not any(len(write.undos) > 1 for write in endpoint.undoes):
            raise self._error(
                f"by={links[0]!r} is not a field of {endpoint.route}",
                f"Name the field that holds the reference; the call has {_listed(fields)}.",
            )
        for name, text in leaves(plain(fields)):
            ref = self.normalizer.known_as(text)
            if self._can_compensate(endpoint, ref) and not self._matcher.is_amount(name):
                return Reference(ref, is_named=True)
        return self._matcher.reference(endpoint, fields, args, self.effects.rows, self._steps)

    # Forwarding -----------------------------------------------------------------------------------------

    def _execute(self, known: Declared, delivery: Delivery) -> Handled:
        endpoint, replaced = self._endpoints.get(known.operation.name), self.replaced_steps
        if endpoint is None or not self._applied:
            return self._forward_and_record(known, delivery)
        in_place = [one for one in self._applied if any(key in self.effects for key in one.step.keys)]
        is_step = delivery.request.reference is None
        candidate = replaced.candidate(endpoint, delivery.request.fields, in_place) if is_step else None
        handled = self._forward_and_record(known, delivery)
        if candidate is not None and endpoint.write is not None and handled.changes:
            rows = replaced.replaced_by(endpoint.write, handled.changes[-1].key, candidate)
            self._note_assumed_replacements()
            return handled._replace(replaces=rows)
        for earlier in in_place:
            if earlier.step.keys and not any(key in self.effects for key in earlier.step.keys):
                return handled._replace(replaces=replaced.brought_back(earlier.write, earlier.step.keys[-1]))
        return handled

    def _note_assumed_replacements(self) -> None:
        for write, earlier in self.replaced_steps.assumed:
            self.assumptions.setdefault(
                f"{write.route} is assumed to replace {earlier.route}, which then needs no undo",
                "pass replaces= to its write(), with that route or False",
            )

    def _forward_and_record(self, known: Declared, delivery: Delivery) -> Handled:
        if delivery.accepted is None:
            response = self._forward(known.operation, delivery.request.request)
        else:
            response = self._forward_part(known.operation, delivery.request.request, delivery.accepted)
        if response.status >= 400:
            code = str(read_path(response.decoded(), "error.code") or "refused")
            return Handled(response.status, {"error": {"code": code}}, code=code, wire=response)
        if delivery.accepted == 0:
            return Handled(response.status, None, wire=response)
        self._response = response
        if not known.operation.undoes:
            self._steps.append((delivery.request.fields, response))
        self._undone = None
        handled = super()._execute(known, delivery)
        handled = handled._replace(status=response.status, wire=response, undone=self._undone)
        if known.operation.is_update and response.status not in _NOT_APPLIED:
            return handled._replace(changes=self._changes_of_update(handled, delivery))
        request, fields, _ = delivery.request
        self._known_fields.note_response(request, fields, response, is_write=known.operation.writes)
        return handled

    def _changes_of_update(self, handled: Handled, delivery: Delivery) -> tuple[Change, ...]:
        """Return the fields that an update has changed. Its own row in `effects` follows the gate's guess."""
        others = tuple(change for change in handled.changes if not self._is_row_of_update(change))
        if others:  # it is also the declared undo of a creation
            return others
        change = self._known_fields.apply(delivery.sets)
        return () if change is None else (change,)

    def _is_row_of_update(self, change: Change) -> bool:
        row = change.after or change.before or {}
        return self._endpoints[row["operation"]].operation.is_update

    def _forward(self, operation: Operation, request: Request) -> Response:
        endpoint = (request.target.method, request.target.path)
        try:
            outcome = request.send(request)
        except NotMocked:
            # Some mocks respond only once; a retry or a duplicate gets the same response.
            if endpoint in self._last_responses:
                return self._last_responses[endpoint]
            return self._without_mock(operation, request.target)
        if isinstance(outcome, Failure):
            raise BackendFailed(outcome)
        self._last_responses[endpoint] = outcome
        return outcome

    def _forward_part(self, operation: Operation, request: Request, accepted: int) -> Response:
        """Forward the first entries of a batch. The interceptor adds the others to the output as refused."""
        aws_batch = self._endpoints[operation.name].aws.batch
        assert aws_batch is not None
        if accepted < aws_batch.least_accepted:
            return json_response(503, {"error": {"code": "nothing_done", "message": "no entry was applied"}})
        response = Response(200)
        if accepted:
            params = aws_batch.batch.sliced(request.fields(), slice(accepted))
            response = self._forward(operation, request._replace(params=params))
        return replace(response, headers=[*response.headers, (ACCEPTED_HEADER, str(accepted))])

    def _without_mock(self, operation: Operation, target: Target) -> Response:
        """Return the response to a request that no mock has taken, or raise `UsageError`."""
        endpoint = self._endpoints.get(operation.name)
        is_canned = self.spec.canned or (endpoint is not None and self.spec.server_of(endpoint.route).canned)
        may_follow_failure = (
            operation.undoes or operation.escalates or operation.cls is EffectClass.CONVERGENT
        )
        if is_canned and may_follow_failure:
            return CANNED
        advice = "Calls to observed services go to mocks and loopback servers only. Mock this one"
        if operation.undoes or operation.escalates:
            advice += ", or pass canned=True to observed()"
        raise self._error(
            f"no mock responds to {target}",
            f"{advice}. If the mock is set up in the test body, pass saga= so that late calls reach it.",
        )

    # Effects --------------------------------------------------------------------------------------------

    def _answer(self, known: Declared, delivery: Delivery) -> Any:
        endpoint = self._endpoints.get(known.operation.name)
        if endpoint is None or not known.operation.writes or self._response.status in _NOT_APPLIED:
            return None
        if endpoint.undoes and not endpoint.operation.is_update:
            self._matcher.claim(endpoint, delivery.args, self._undo_parts)
            self._guess.restore(endpoint.operation, delivery.args)  # it also addresses a counter's calls
        if delivery.request.reference is not None and self._compensate(self._as_undo(endpoint), delivery):
            return None
        endpoint = self._as_step(endpoint)
        return None if endpoint.write is None else self._record(endpoint, endpoint.write, delivery)

    def _undo_parts(self, operation: str) -> tuple[str, ...]:
        return self._endpoints[operation].operation.undo_parts

    def _record(self, endpoint: Endpoint, write: Write, delivery: Delivery) -> dict[str, str | None]:
        operation = endpoint.operation
        value = None if write.alert else self._reference(write, delivery.request.fields)
        ref = None if value is None else self.normalizer.identifier(operation.full, "ref", value)
        self._recorded.add(operation.name)
        if ref is not None:
            self._references.setdefault(ref, []).append(write)
        # With a row for each entry of a batch, the state does not depend on how they were grouped.
        entries = [] if operation.batch is None else list(operation.batch.split(delivery.args))
        keys = []
        for arguments in entries or [delivery.args]:
            row: dict[str, Any] = {"operation": operation.name, REF: ref, "arguments": arguments}
            if objects := delivery.objects - {ref}:  # masked arguments would make two upserts one
                row[_OBJECTS_NAMED] = sorted(objects)
            keys.append(self._put_row(endpoint, write, row, value, delivery))
        if write.undos and self._writes:
            step = ObservedStep.of(endpoint, delivery.request.fields, delivery.args)
            step = replace(step, response=self._response, ref=ref, keys=[*dict.fromkeys(keys)])
            step.handles = delivery.request.request.handles
            if len(write.undos) == 1 and write.route not in write.undos:
                undo = next(one for one in self._endpoints.values() if one.route == write.undos[0])
                step.part_of = self._matcher.whole_of(step, undo, self.effects.rows)
            self._matcher.applied(step)
            if not operation.is_update:
                self._applied.append(Earlier(step, write, None if value is None else str(value)))
        return {REF: ref}

    def _put_row(
        self, endpoint: Endpoint, write: Write, row: dict[str, Any], value: object, delivery: Delivery
    ) -> str:
        """Store a row and return its key. `value` is its reference as the backend knows it."""
        operation, ref = endpoint.operation, row[REF]
        key = None
        if not endpoint.is_upsert and ref is not None and _is_holder(value, delivery.request.fields):
            key = self.ids.next(operation.name)  # a key counts as a new id, and the account is older
        elif endpoint.is_upsert:
            # A mock may return a new id for the same object. An id that the caller chose does name it, and so
            # does one from AWS: some of its operations are idempotent only if they get an optional name.
            is_chosen = any(sent == str(value) for _, sent in leaves(plain(delivery.request.fields)))
            is_identity = is_chosen or (self.spec.is_aws and write.upsert is None)
            key = self._row_to_replace(write, row, is_ref_identity=is_identity)
        if key is None:
            key = self.ids.next(operation.name) if ref is None or ref in self.effects else ref
        if self.effects.get(key) != row:  # a repeated upsert is no effect
            self.effects.put(key, row)
            self._matcher.note_row(key, row)
            is_counted = COUNTER in operation.traits and delivery.operation == operation.name
            if (operation.is_update or is_counted) and ref is not None and self.gate is not None:
                call = self.gate.actor.calls.latest(operation)
                responses = [plain(response.decoded()) for _, response in self._steps]
                undo = self._endpoints[f"undo_{operation.name}"].operation
                self._guess.add(undo, call, key, row, responses, sent=(value, plain(delivery.request.fields)))
        return key

    def _row_to_replace(self, write: Write, row: Mapping[str, Any], *, is_ref_identity: bool) -> str | None:
        """Return the key of the row that an upsert repeats or updates, if there is one."""
        ref = row[REF]
        for key, other in self.effects.rows.items():
            if other["operation"] != row["operation"]:
                continue
            if ref is not None and other[REF] == ref and write.undos:
                return key
            is_new_object = is_ref_identity and other[REF] != ref
            is_new_object = is_new_object or other.get(_OBJECTS_NAMED) != row.get(_OBJECTS_NAMED)
            if other["arguments"] == row["arguments"] and not is_new_object:
                return key
        return None

    def _compensate(self, endpoint: Endpoint, delivery: Delivery) -> bool:
        """Apply an undo to the rows of its step; return whether it named an object of this run."""
        operation, reference = endpoint.operation, delivery.request.reference
        if operation.is_update:
            return reference.value != NOTHING_LEFT and self._undo_update(endpoint, delivery)
        match = self._step_of(endpoint, delivery.request.fields, reference)
        if match is None:
            if not self._can_compensate(endpoint, reference.value):
                self._note_unmatched(endpoint)
            return False
        if match.has_shared_result:
            self._note(
                f"{self.name}.{match.step.operation} returned the same id for different calls, so nothing "
                "verified which of them each undo is for; let the mock return a new id for each call"
            )
        listed = self._listed_steps(endpoint, delivery.request.fields, match)
        if listed and not match.is_open:  # it repeats an id, and goes on to others
            match, listed = match._replace(step=listed[0], is_open=True), listed[1:]
        if match.is_open or self._has_effect_again(endpoint, match, reference):
            undone, changed = match.give_back()
            self._undone = undone._replace(further_rows=tuple(step.keys[-1] for step in listed))
            changed += listed
            for step in changed:
                if step.left:
                    self.effects.patch(step.keys[-1], **{AMOUNT_LEFT: str(step.left)})
                else:
                    self._take_back_row(endpoint, step.keys[-1], reference.value)
            if not self._writes:
                row = {"operation": operation.name, REF: reference.value, "arguments": delivery.args}
                self.effects.put(self.ids.next(operation.name), row)
        return True

    def _undo_update(self, endpoint: Endpoint, delivery: Delivery) -> bool:
        """Apply the undo of a write that is its own undo; return whether it named an object of this run."""
        operation, ref = endpoint.operation, delivery.request.reference.value
        if (earlier := self._guess.restore(operation, delivery.args)) is not None:
            key, row = earlier
            if self.effects.get(key) != row:
                self.effects.put(key, row)
        elif (claimed := claimed_row(operation, delivery.args, self.effects.rows)) is not None:
            self._take_back_row(endpoint, claimed, ref)
        elif not self._can_compensate(endpoint, ref):
            self._note_unmatched(endpoint)
            return False
        elif self._has_new_id(operation, ref):
            row = {"operation": operation.name, REF: ref, "arguments": delivery.args}
            self.effects.put(self.ids.next(operation.name), row)
        return True

    def _take_back_row(self, endpoint: Endpoint, key: str, ref: str | None) -> None:
        """Drop the rows of a step, unless its compensation takes further calls."""
        # The declaration works. Calls that match nothing name older objects, or ids that a model made up.
        self.disproved.add(_mismatch(endpoint))
        name, row = endpoint.operation.name, self.effects[key]
        done = [*row.get(PARTS_DONE, ()), name]
        if set(done).issuperset(self._undo_parts(row["operation"])):
            for other in self._matcher.rows_with(key):
                if other in self.effects:
                    self.effects.drop(other)
        else:
            self.effects.patch(key, **{PARTS_DONE: done})
        self._undo_results[name, ref] = self._new_id(ref)

    def _has_effect_again(self, endpoint: Endpoint, match: StepMatch, reference: Reference) -> bool:
        """Whether an undo changes something although nothing is left of its step."""
        if match.pays_again(reference):
            return True
        # A second refund pays twice. Deleting or cancelling an object that the path names does not.
        is_new_entry = _is_entry(endpoint) or self._has_new_id(endpoint.operation, reference.value)
        return reference.is_named and reference.value is not None and is_new_entry

    def _has_new_id(self, undo: Operation, ref: str | None) -> bool:
        """Whether a method returns another id than when it compensated the same object before."""
        first, again = self._undo_results.get((undo.name, ref)), self._new_id(ref)
        return not (self.spec.is_http or self.spec.is_aws) and None not in {first, again} and first != again

    def _note_unmatched(self, endpoint: Endpoint) -> None:
        """Warn of an undo that names no object of this run."""
        undoes = endpoint.operation.undoes
        if endpoint.write is None and any(self.effects.where(operation=name) for name in undoes):
            self._note(_mismatch(endpoint))
        elif endpoint.write is None and _is_entry(endpoint) and not self._recorded.intersection(undoes):
            self._note(
                f"{endpoint.route} was called with nothing to compensate, and is not checked; "
                f'if it is a step of its own, also declare write("{endpoint.route}")'
            )

    def _new_id(self, ref: object) -> str | None:
        """Return the id in the result of an undo, unless it is that of the compensated object."""
        result = self._response.decoded()
        found = result if isinstance(result, str | int) else read_path(result, "id")
        is_new = found is not None and not isinstance(found, bool) and self.normalizer.known_as(found) != ref
        return str(found) if is_new and any(map(str.isdigit, str(found))) else None

    def _reference(self, write: Write, fields: Mapping[str, Any]) -> object:
        """Read the reference of the object that a write created."""
        response = self._response
        try:
            found = reference_of(write, response, fields, is_aws=self.spec.is_aws)
        except Exception as error:
            if write.ref is None and not write.undos:
                return None  # nothing needs it, and the `id` of a model may raise until it is loaded
            problem = f"ref= of {write.route} raised {type(error).__name__}: {error}"
            raise self._error(problem, "It receives the decoded response.") from error
        if found is None and (write.ref is not None or first_link(write)):
            given = "no reference was found" if write.ref is None else f"ref={write.ref!r} matches nothing"
            raise self._error(
                f"{given} in the response to {write.route}",
                f"Set ref= to the id of the new object; the response has {_listed(response.decoded())}, "
                f"and the request has {_listed(fields)}.",
            )
        is_guess = write.ref is None and not first_link(write)
        if self.spec.is_activities and is_guess and not LIKE_AN_ID.fullmatch(str(found)):
            return None  # mocks of activities return words and sentences, such as "ok" or "Booked car 7"
        return found

    def _error(self, what: str, advice: str) -> UsageError:
        self.errors.append(UsageError(what, where=f"observed service {self.name!r}", advice=advice))
        return self.errors[-1]

    def _note(self, text: str) -> None:
        self.notes.setdefault(text)


def _is_entry(undo: Endpoint) -> bool:
    """Whether an undo adds an entry, as `POST /refunds` does, and does not change an object in its path."""
    return undo.route.method == "POST" and not undo.route.parameters and not undo.operation.is_update


def _is_holder(value: object, fields: Mapping[str, Any]) -> bool:
    """Whether the reference of a write is only the account in `POST /accounts/7/debit {"amount": 5}`."""
    terms = Terms.of(fields)
    paths = (path for path, text in terms.names.items() if text == str(value))
    return bool(terms.amounts) and any(role_of_argument(path) is ArgumentRole.HOLDER for path in paths)


def _mismatch(undo: Endpoint) -> str:
    return f"{undo.route} named an object that no declared write returned; check ref= and by="


def _listed(value: object) -> str:
    paths = [path for path, _ in leaves(plain(value)) if path and not path.startswith("ResponseMetadata")]
    return ", ".join(paths[:12]) or "no fields"


def _no_fixtures(name: str) -> Any:
    raise UsageError(f"fixture={name!r} needs pytest", advice="Run the test with pytest.")
