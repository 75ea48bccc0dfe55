"""Intercept a saga without declarations. Each write is declared when it is first seen, with no undo."""

import getpass
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final
from urllib.parse import unquote

from sagaproof._inference.guesses import unique_name
from sagaproof._inference.reactions import Reactions
from sagaproof._inference.recording import Form, RecordedRequest
from sagaproof._inference.undos import returned_values
from sagaproof._inference.write_watcher import WriteWatcher, is_in_queued_task, is_plain_read, safe_route
from sagaproof._intercept.dispatcher import Decoded, Dispatcher
from sagaproof._intercept.failures import Client
from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.handlers import caught_classes
from sagaproof._intercept.failures.libraries import library_of
from sagaproof._intercept.function_calls import calling_frame, without_stack
from sagaproof._intercept.interceptors import Result
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._model.event import Called
from sagaproof._model.history import History
from sagaproof._model.operation import Operation
from sagaproof._wire.declarations import ObservedService, Write, observed, write
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import MAIL_SEND, SMTP, Effect, Request, Response, Target
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.observed import CANNED, NotMocked, ObservedSystem
from sagaproof._wire.suggestions import address_for
from sagaproof._words import is_monitor, names_object
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.operation import Declared
from sagaproof.errors import UsageError

_JSON_MEGABYTES_MAX: Final = 20
_JSON_VALUES_MAX: Final = 500_000
"""Every run decodes and compares a body again. Beyond these limits, that takes minutes and gigabytes."""

_JSON_START: Final = re.compile(rb"\s*[\[{]")
_JSON_STRING: Final = re.compile(rb'"(?:[^"\\]++|\\.)*+"')


class _Service(ObservedSystem):
    """A service that notes what its backend does with each call. A call without a mock succeeds."""

    def __init__(self, spec: ObservedService, calls: dict[int, RecordedRequest]) -> None:
        super().__init__(spec)
        self._calls = calls

    def decode(self, request: Request, path: str) -> Delivery:
        self._require_small(request.body, f"the request {request.target}")
        return super().decode(request, path)

    def _require_small(self, body: bytes, what: str) -> None:
        if not _JSON_START.match(body):
            return
        if len(body) > _JSON_MEGABYTES_MAX * 10**6:
            limit = f"{_JSON_MEGABYTES_MAX} MB"
        elif len(body) > _JSON_VALUES_MAX and _JSON_STRING.sub(b"", body).count(b",") > _JSON_VALUES_MAX:
            limit = f"{_JSON_VALUES_MAX:,} values"
        else:
            return
        raise self._error(f"{what} has over {limit} of JSON, too much to explore", "Test with less data.")

    def _execute(self, known: Declared, delivery: Delivery) -> Handled:
        call = self._calls[id(delivery.args)]
        request = delivery.request.request
        call.keeps_state = self.spec.is_aws and _is_moto_running()

        def send(sent: Request) -> Any:
            try:
                outcome = request.send(sent)
            except NotMocked:
                call.is_mocked = False
                raise
            except Exception as error:
                call.error = type(error).__name__
                raise
            if isinstance(outcome, Response):
                self._require_small(outcome.body, f"the response to {request.target}")
            call.response = outcome if isinstance(outcome, Response) else None
            return outcome

        noting = delivery.request._replace(request=request._replace(send=send))
        return super()._execute(known, delivery._replace(request=noting))

    def _row_to_replace(self, write: Write, row: Mapping[str, Any], *, is_ref_identity: bool) -> str | None:
        """An update that returns to an earlier value is an effect, unlike a repetition of the latest."""
        rows = [(key, one) for key, one in self.effects.rows.items() if one["operation"] == row["operation"]]
        key = super()._row_to_replace(write, row, is_ref_identity=is_ref_identity)
        if key is None or write.route.method != "PUT":
            return key
        return rows[-1][0] if rows[-1][1]["arguments"] == row["arguments"] else None

    def _without_mock(self, _operation: Operation, _target: Target) -> Response:
        return CANNED


class UndeclaredServices(Dispatcher):
    """Takes every request of a saga to the gate, and keeps what a history leaves out of it.

    A history has normalized arguments, but no headers, whole responses or callers. Guesses need those.
    `around_saga` encloses the saga of each run.
    """

    tries_named_classes = False  # the recorder chooses each `form` itself

    def __init__(
        self,
        watcher: WriteWatcher,
        reactions: Reactions,
        around_saga: Callable[[], AbstractContextManager[None]],
        *arguments: Any,
    ) -> None:
        super().__init__(*arguments)
        self.declared: Mapping[object, ObservedService] = {}
        """The services of an explored test, by address. Only their names and errors are used."""
        self.form: Form | None = None
        """The exception that a failing mock raises in this run, in place of the assumed one."""
        self.passed_by: dict[type[Exception], None] = {}
        """The classes that the handlers around the failed mock of this run name."""
        self._creating: set[tuple[str, str]] = set()
        self._known_ids: dict[Target, tuple[str, ...]] = {}
        self._watcher = watcher
        self._reactions = reactions
        self._around_saga = around_saga
        self._by_address: dict[str, _Service] = {}
        self._calls: dict[int, RecordedRequest] = {}
        """The calls of the latest run, by the identity of the arguments that their events share."""
        self._arguments: list[object] = []
        """Keeps those arguments alive, so that no identity is used twice."""
        self._previous: list[RecordedRequest] = []
        """The calls of the run before this one."""
        self._varying: dict[tuple[object, ...], set[int]] = {}
        """For each place that sends requests, the segments of their paths that fault-free runs differ in."""

    @property
    def has_observed(self) -> bool:
        """Always true, although the services are not known before the first run."""
        return True

    def calls_of(self, history: History) -> list[RecordedRequest]:
        """Return the requests of the latest run, each with its event. Commits are no requests."""
        events = (event for event in history.of(Called) if id(event.args) in self._calls)
        calls = [replace(self._calls[id(event.args)], event=event) for event in events]
        for call in calls:
            if call.request.target.method == "POST" and call.response and call.response.status == 201:
                self._creating.add(call.endpoint)
            call.creates = call.endpoint in self._creating
        return calls

    @contextmanager
    def observing(self, *, strict: bool = False, entry: tuple[str, int] | None = None) -> Iterator[None]:
        """Enclose the saga of one run."""
        self._previous = list(self._calls.values())
        self._calls.clear()
        self._arguments.clear()
        self.passed_by = {}
        with super().observing(strict=strict, entry=entry), self._around_saga():
            yield

    def wants(
        self, target: Target, endpoint: str = "", *, is_own_app: bool = False, is_mock: bool = False
    ) -> bool:
        """Declare the target of a request that the saga makes, and then decide as usual."""
        if target.scheme == Effect.LOCAL:
            return self._is_observing and self._reactions.fault is not None
        if self._is_observing and target.scheme != SMTP and (target.host, target.port) != self._entry:
            with suppress(UsageError):  # it has no valid route, and is reported as undeclared
                self._declare(MAIL_SEND if target.is_mail else target)
        return super().wants(target, endpoint, is_own_app=is_own_app, is_mock=is_mock)

    def failing(self, target: Target, client: Client) -> Client:
        """Return the client with the exception of this run."""
        if target.is_mock or not client.is_known:
            self.passed_by |= dict.fromkeys(caught_classes(calling_frame()))
        if self.form is None:
            return super().failing(target, client)
        return client.with_errors(partial(_error_of, self.form, target))

    def _declare(self, target: Target) -> None:
        address, path = _address_and_path(target)
        service = self._by_address.get(address)
        own, writes = self.declared.get(address), []
        if not is_plain_read(target):
            names = (
                one.name
                for one in (own.writes if own else ())
                if one.route.match(target.method, path) is not None
            )
            writes.append(
                write(safe_route(target.method, path, self._ids_in(target)), name=next(names, None))
            )
        # A route that only matches, as `/{id}` matches `/refunds`, is another operation.
        if service is not None and all(one.route in service.spec.routes for one in writes):
            return
        gate = self._gate()
        if service is None:
            name = unique_name(address, gate.world.systems) if own is None else own.name
            spec = observed(address, name=name, writes=writes, errors=None if own is None else own.errors)
            service = _Service(spec, self._calls)
            service.normalizer, service.gate = self.normalizer, gate
            self._by_address[address] = service
            self.observed.append(service)
        else:
            service.declare(replace(service.spec, writes=(*service.spec.writes, *writes)))
        gate.world.add(service)

    def _ids_in(self, target: Target) -> tuple[str, ...]:
        """Return the segments of a path that may differ in a replay, although they do not look like ids."""
        if not target.method:
            return ()
        segments, callers = target.path.split("/"), self._watcher.application_callers()
        varying = self._varying.setdefault((callers, target.method, len(segments)), set())
        number = len(self._calls)
        if not self._gate().plan and number < len(self._previous):
            previous = self._previous[number]
            earlier = previous.request.target.path.split("/")
            if previous.callers == callers and len(earlier) == len(segments):
                varying.update(index for index, segment in enumerate(segments) if segment != earlier[index])
        ids = [unquote(segments[index]) for index in varying]
        # Somebody else may run the replay command.
        with suppress(KeyError, OSError):  # the user has no name
            ids.append(getpass.getuser())
        return (*ids, *self._ids_of_earlier_calls(target))

    def _ids_of_earlier_calls(self, target: Target) -> tuple[str, ...]:
        """Return the segments that were ids in earlier calls. The first run decides, so that names last."""
        if target not in self._known_ids and not is_plain_read(target):
            segments, found = set(unquote(target.path).split("/")), []
            for call in self._calls.values():
                values = (*returned_values(call), *leaves(call.data))
                found += [value for name, value in values if value in segments and names_object(name)]
            self._known_ids[target] = tuple(found)
        return self._known_ids.get(target, ())

    def _decode(self, request: Request) -> Decoded | Request | Result:
        target = request.target
        if target.scheme in {Effect.LOCAL, Effect.UNKNOWN}:
            # A mock of a parser or a check responds to a failure as it does to a success.
            self._reactions.note_mock(str(target), request.params or {}, is_output=is_monitor(str(target)))
        if target.scheme == Effect.LOCAL:
            return request
        decoded = super()._decode(request)
        if isinstance(decoded, Decoded):
            address, path = _address_and_path(target)
            ids, callers = self._ids_in(target), self._watcher.application_callers()
            route = safe_route(target.method, path, ids)
            arguments = decoded.delivery.args
            self._arguments.append(arguments)
            is_queued = is_in_queued_task()
            is_deferred = is_queued and self._watcher.is_in_enqueued_task()
            kept = without_stack(request)
            self._calls[id(arguments)] = RecordedRequest(
                address, path, route, kept, plain(request.params), callers, is_queued, is_deferred, ids
            )
        return decoded


def _error_of(form: Form, target: Target, status: int) -> Exception:
    failed = FailedCall(json_response(status, {"error": {"code": form.code, "message": form.code}}), target)
    library = library_of(form.kind.__module__)
    error = None if library is None else library.error(failed)
    if not isinstance(error, form.kind):
        return construct(form.kind, failed, library)
    if form.code and isinstance(response := getattr(error, "response", None), dict):  # botocore's
        response["Error"]["Code"] = form.code
    return error


def _is_moto_running() -> bool:
    stubber = getattr(sys.modules.get("moto.core.models"), "botocore_stubber", None)
    return bool(getattr(stubber, "enabled", False))


def _address_and_path(target: Target) -> tuple[str, str]:
    address, prefix = address_for(target, is_loopback=is_loopback(target.host))
    return address, target.path.removeprefix(prefix)
