"""Connect intercepted requests to the systems of a world, through the gate."""

import asyncio
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Final, NamedTuple, Self

from sagaproof._inject.gate import Gate
from sagaproof._inject.reply import Reply
from sagaproof._intercept.boundary import guarded, stopping_at_own_errors
from sagaproof._intercept.failures import Client
from sagaproof._intercept.forwarding import forward, send_to_app
from sagaproof._intercept.function_calls import FunctionCall
from sagaproof._intercept.interceptors import RUN_STATE, Result, intercepting
from sagaproof._intercept.methods import intercepting_methods
from sagaproof._intercept.mocks.calls import on_unobserved
from sagaproof._intercept.mocks.origins import Origin
from sagaproof._intercept.model_endpoint import ModelEndpoint, model_at
from sagaproof._intercept.mounts.registry import OVERRIDE_GAP, Mounts
from sagaproof._intercept.object_names import TestScope
from sagaproof._intercept.turns import Turns
from sagaproof._intercept.unobserved import (
    UnobservedCalls,
    pointer_to,
    pointer_to_request,
)
from sagaproof._model.fault import REDIRECTS, Observed
from sagaproof._rest.lookup import rest_dialect_of
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.greenlet_bridge import bridged, wait
from sagaproof._wire.arguments import InvalidRequest
from sagaproof._wire.declarations import path_through
from sagaproof._wire.dialect import json_response, outcome_of
from sagaproof._wire.hosts import Found, Hosts
from sagaproof._wire.messages import MAIL_SEND, SMTP, Effect, Failure, Request, Response, Target
from sagaproof._wire.normalize import Normalizer
from sagaproof._wire.observed import BackendFailed, NotMocked, ObservedSystem
from sagaproof._wire.redirect import result_page, see_other
from sagaproof._wire.suggestions import advice_for_service, advice_for_write, quoted
from sagaproof._wire.vendor import lacks_route
from sagaproof._world.delivery import Delivery
from sagaproof._world.system import System
from sagaproof.errors import UsageError

if TYPE_CHECKING:
    from sagaproof._intercept.mounts.exchange import Exchange

_NOTES_MAX: Final = 100
MOCK_GAP: Final = "calls to mocks"


class UndeclaredWrites(UsageError):
    """A run made writes that no declaration covers."""


class Decoded(NamedTuple):
    """A request that has been decoded."""

    found: Found
    delivery: Delivery
    timeout_s: float | None
    target: Target


class Dispatcher:
    """While entered, requests to the hosts of `systems` are calls through `gate()`.

    `hosts` gives systems other addresses, by name. Observed services are intercepted only inside `observing`;
    outside, their requests reach the user's mocks directly.

    For reports it keeps `would_hang`, the places where a client without a read timeout got no response;
    `unrouted`, the requests that no operation handles; and `passed`, the other hosts that were contacted.
    `on_passed_write` is called with the host and the user's line for each write to one of those in a run,
    and `on_passed_mail` with that line for each message if mail is not declared.
    """

    def __init__(
        self,
        systems: Mapping[str, System],
        gate: Callable[[], Gate],
        hosts: Mapping[str, Iterable[str]] | None = None,
        allow_hosts: Iterable[str] = (),
    ) -> None:
        self.would_hang: list[str] = []
        self.unrouted: list[str] = []
        self.passed: dict[str, str] = {}
        self.on_passed_write: Callable[[str, str], None] = lambda _host, _site: None
        self.on_passed_mail: Callable[[str], None] = lambda _site: None
        self.note: Callable[[str, str], None] = lambda _text, _gap: None
        self.adopt_thread: Callable[[], None] | None = None
        self.mounts: Mounts | None = None
        self.observed = [system for system in systems.values() if isinstance(system, ObservedSystem)]
        self.normalizer = Normalizer()
        self.scope = TestScope()
        self.unobserved = UnobservedCalls(self.observed, gate)
        hosts = dict(hosts or {})
        for system in self.observed:
            system.normalizer = self.normalizer
            if system.name in hosts:
                raise UsageError(
                    f"hosts= names the observed service {system.name!r}", advice="Pass its URL to observed()."
                )
        self._rest = [one for one in map(rest_dialect_of, systems.values()) if one is not None]
        for dialect in self._rest:
            dialect.world = lambda: gate().world
            if dialect.fake.name in hosts:
                raise UsageError(
                    f"hosts= names the service {dialect.fake.name!r}", advice="Pass its URL to rest()."
                )
        self._gate = gate
        self._hosts = Hosts(systems, hosts)
        self._allowed = tuple(allow_hosts)
        self._stack = ExitStack()
        self._is_observing = self._is_strict = False
        self._entry: tuple[str, int] | None = None
        self._own_hosts: set[str] = set()
        """The hosts of test clients, which call an application in this process."""
        self._undeclared: dict[str, str] = {}
        self._ports: dict[tuple[str, int], ObservedSystem] = {}
        self._turns: dict[asyncio.AbstractEventLoop, Turns] = {}

    def __enter__(self) -> Self:
        # What a run may need is imported before it.
        if any(system.spec.app is not None for system in self.observed):
            import_module("httpx")
        if "respx" in sys.modules:
            import_module(f"{__package__}.mounts.exchange")
        mocks = tuple(system.spec.target for system in self.observed if system.spec.is_mock)
        self._stack.enter_context(intercepting(self, smtp=self._hosts.has_smtp, mocks=mocks))
        return self

    def __exit__(self, *exc: object) -> None:
        self._stack.close()

    @property
    def faked(self) -> frozenset[str]:
        """The hosts of the bundled fakes and custom systems."""
        return self._hosts.names | {one.host for dialect in self._rest for one in dialect.service.addresses}

    @contextmanager
    def observing(self, *, strict: bool = False, entry: tuple[str, int] | None = None) -> Iterator[None]:
        """Intercept the observed services for one run, and raise its usage errors at the end.

        With `strict`, a write to any other host is an error too, except to `entry`, the host and port of the
        application under test.
        """
        self._is_observing, self._is_strict, self._entry = True, strict, entry
        self._undeclared, self._ports, self._turns = {}, {}, {}
        RUN_STATE.clear()
        try:
            with stopping_at_own_errors(self._gate()), ExitStack() as stack:
                for system in self.observed:
                    system.gate = self._gate()
                    system.address()  # an error in it must not reach code that might catch it
                    if system.spec.is_object:
                        stack.enter_context(intercepting_methods(system, self))
                if strict and self.unobserved.fakes is None:
                    self.unobserved.fakes = self.scope.handwritten_fakes()
                on_unobserved.append(self._passed_by_mock)
                stack.callback(on_unobserved.clear)
                yield
        except UsageError:
            if not self._undeclared:  # which explains it better
                raise
        finally:
            self._is_observing = self._is_strict = False
        if self._undeclared:
            lines = "".join(f"\n  {what}\n    {advice}" for advice, what in self._undeclared.items())
            raise UndeclaredWrites(
                "the saga made writes that are not declared", advice=f"Declare them:{lines}"
            )
        for system in self.observed:
            if system.errors:
                raise system.errors[0]

    def undeclared(self, what: str, advice: str) -> None:
        """Report a write that no declaration covers when the run ends."""
        self._undeclared.setdefault(advice, what)

    def note_unknown_call(self, system: ObservedSystem, name: str) -> None:
        """Name a call to a mock of an observed service that may write, and that no declaration covers."""
        self.note(
            f"the saga calls {system.name}.{name} at {caller_site().partition(' < ')[0]}, which is not "
            f"declared and gets no faults. Add write({quoted(name)}) or reads=[{quoted(name)}]",
            MOCK_GAP,
        )

    def _passed_by_mock(
        self, target: Target, origin: Origin, called: object, call: FunctionCall
    ) -> ExitStack:
        """Return a context for a call that gets no faults, and keep that call unless it is a wrapper."""
        found, calls = self._find_observed(target), self._gate().actor.calls.all
        if found is None and target.is_mock:
            find_pointer = partial(pointer_to, called, origin, self.scope)
        else:
            find_pointer = partial(pointer_to_request, target, found)
        effect = Effect(target.scheme) if target.is_mock else Effect.READ if target.is_read else Effect.WRITE
        pointer = self.unobserved.add(target, find_pointer, effect, call.named_arguments)
        calls_before, is_gap = len(calls), found is None and effect in {Effect.WRITE, Effect.UNKNOWN}

        def when_made() -> None:
            if len(calls) > calls_before:  # as after `lambda name, *args: getattr(api, name)(*args)`
                self.unobserved.wrappers.add(pointer)
            elif is_gap and self._is_strict and pointer not in self.unobserved.wrappers:
                advice = advice_for_service(pointer.target, pointer.route)
                self.note(
                    f"the saga calls a mock of {target} at {caller_site().partition(' < ')[0]}, which gets "
                    f"no faults. If it writes to another system, {advice}",
                    MOCK_GAP,
                )

        stack = ExitStack()
        stack.callback(when_made)
        return stack

    def failing(self, target: Target, client: Client) -> Client:
        """Return the client with the errors that its service declares."""
        found = self._find(target)
        if isinstance(found, Found) and isinstance(found.system, ObservedSystem):
            return self.client_for(found.system, client)
        return client

    def client_for(self, system: ObservedSystem, client: Client) -> Client:
        """Return a client with the errors that a service declares, and note those that are assumed."""
        client = client.with_errors(system.spec.errors)
        if assumed := replace(client, name=system.name).assumed:
            errors = 'errors={"status": ..., "timeout": ..., "connection": ...}'
            system.assumptions[assumed] = f"to change that, pass {errors} to observed()"
        return client

    # Routing --------------------------------------------------------------------------------------------

    def wants(
        self, target: Target, endpoint: str = "", *, is_own_app: bool = False, is_mock: bool = False
    ) -> bool:
        """Whether a request goes to a system, or is a write that should have been declared."""
        if is_mock:
            return self._wants_call_to_mock(target)
        return self._wants_request(target, endpoint, is_own_app=is_own_app)

    def _wants_request(self, target: Target, endpoint: str, *, is_own_app: bool) -> bool:
        if (target.host, target.port) == self._entry or (endpoint and endpoint in self.faked):
            return False
        if result_page(target) is not None or self._model_for(target) is not None:
            return True
        found = self._find(target)
        if isinstance(found, Found) and isinstance(found.system, ObservedSystem):
            return self._is_observing or found.system.spec.is_served
        if found is None and target == MAIL_SEND and self._is_observing:
            self.on_passed_mail(caller_site())
        if found is not None or target.scheme == SMTP or target.is_mail:
            return found is not None
        is_allowed = any(fnmatchcase(endpoint or target.host, pattern) for pattern in self._allowed)
        if is_own_app:
            self._own_hosts.add(target.host)
        is_webhook = is_own_app and self._gate().actor.events.is_handling
        if self._is_strict and not target.is_read and not is_allowed and not is_webhook:
            return True
        site = self.passed[target.host] = caller_site()
        if self._is_observing and not target.is_read and not is_own_app:
            self.on_passed_write(endpoint or target.host, site)
        return False

    def _wants_call_to_mock(self, target: Target) -> bool:
        """Only an observed service takes a call to a mock. A fake would replace what the test has set up."""
        if not self._is_observing:
            return False
        found = self._find_observed(target)
        if found is None:
            return False
        assert isinstance(found.system, ObservedSystem)
        if found.system.declares(target.method, found.path):
            return True
        if target.scheme == Effect.UNKNOWN:
            self.note_unknown_call(found.system, target.path)
        return target.scheme not in {Effect.UNKNOWN, Effect.LOCAL}

    def clock_hook(self) -> Callable[[], None] | None:
        """Return `adopt_thread`, unless the saga is a request, whose entry point sees to its threads."""
        is_entry = (
            self._is_observing and self._entry is not None and not self._gate().actor.events.is_handling
        )
        return None if is_entry else self.adopt_thread

    def _model_for(self, target: Target) -> ModelEndpoint | None:
        """Return the model of the agent that is running, unless a system has the route of this request."""
        model = model_at(target)
        found = None if model is None else self._find(target)
        if isinstance(found, Found) and isinstance(found.system, ObservedSystem):
            return None if found.system.declares(target.method, found.path) else model
        return model if found is None else None

    def _find(self, target: Target) -> Found | InvalidRequest | None:
        found = self._find_observed(target) or (None if target.is_mail else self._hosts.find(target))
        if not self._rest or target.scheme not in {"http", "https"}:
            return found
        if isinstance(found, Found) and not lacks_route(found.dialect, target.method, found.path):
            return found
        takers = ((dialect.prefix_of(target), dialect) for dialect in self._rest)
        by_length = {len(prefix): dialect for prefix, dialect in takers if prefix is not None}
        if not by_length:
            return found
        dialect = by_length[max(by_length)]
        return Found(dialect.fake, dialect, target.path)

    def _find_observed(self, target: Target) -> Found | None:
        """Find the service of a request. Services that share an address are told apart by their routes."""
        if not self.observed:
            return None
        candidates = [
            (system, path)
            for system in self.observed
            if (self._is_observing or system.spec.is_served)
            and target.scheme != SMTP
            and target.is_mail == system.spec.is_mail
            and (address := system.address()) is not None
            and (path := address.relative(target.host, target.port, target.path)) is not None
        ]
        if not candidates:
            return None
        place = (target.host, target.port)
        system, path = max(
            candidates,
            key=lambda one: (
                one[0].declares(target.method, one[1]),
                -len(one[1]),
                one[0] is self._ports.get(place),
            ),
        )
        self._ports[place] = system
        return Found(system, system, path)

    def _decode(self, request: Request) -> Decoded | Request | Result:
        """Return the call that a request is, a request to forward outside the gate, or an error response."""
        if (page := result_page(request.target)) is not None:
            self._gate().count_unrouted()
            return Result(*page)
        model = self._model_for(request.target)
        if model is not None and (response := model.handle(request)) is not None:
            return Result(response)
        found = self._find(request.target)
        if found is None and model is not None:
            return self._beside_model(request, model)
        return self._decode_for(found, request)

    def _decode_for(
        self, found: Found | InvalidRequest | None, request: Request
    ) -> Decoded | Request | Result:
        if found is None:
            return self._undeclared_write(request, None)
        if isinstance(found, Found) and isinstance(system := found.system, ObservedSystem):
            app = (
                system.fixture_value(system.spec.app) if isinstance(system.spec.app, str) else system.spec.app
            )
            if app is not None:
                request = request._replace(send=partial(send_to_app, app))
            if not self._is_observing:
                return request
            if not request.target.is_read and not system.declares(request.target.method, found.path):
                return self._undeclared_write(request, found)
            request = request._replace(send=partial(forward, request.send))
            system, path = self._owner_of_call(system, request.target.method, found.path)
            found = Found(system, system, path)
        decoded = found if isinstance(found, InvalidRequest) else self._translated(request, found)
        if not isinstance(decoded, Delivery):
            self._gate().count_unrouted()
        if isinstance(decoded, InvalidRequest):
            _note(self.unrouted, f"{decoded.status} {request.target.method} {request.url} ({caller_site()})")
            allow = [("allow", decoded.allow)] if decoded.allow else []
            decoded = json_response(decoded.status, decoded.body, allow)
        if isinstance(decoded, Response):
            return Result(decoded)
        assert isinstance(found, Found)
        delivery = decoded._replace(
            over_http=bool(request.target.method), has_default_retries=request.has_default_retries
        )
        return Decoded(found, delivery, request.timeout_s, request.target)

    def _beside_model(self, request: Request, model: ModelEndpoint) -> Request:
        """Leave a request that only looked like one for the model to the user's mock."""
        site = self.passed[request.target.host] = caller_site()
        if not request.target.is_read:
            self.on_passed_write(request.target.host, site)

        def send(unchanged: Request) -> Response | Failure:
            try:
                return forward(request.send, unchanged)
            except NotMocked:
                return model.refuse(request, "sagaproof does not know this route, and no mock responds to it")

        return request._replace(send=send)

    def _translated(self, request: Request, found: Found) -> Delivery | InvalidRequest | Response:
        """Decode a request. The world keeps a usage error, which an SDK may wrap or the saga catch."""
        try:
            return found.dialect.decode(request, found.path)
        except UsageError as error:
            gate = self._gate()
            gate.world.error = gate.world.error or error
            gate.count_unrouted()
            raise
        except Exception as error:
            self._blame_dialect(found, error)
            raise

    def _blame_dialect(self, found: Found, error: Exception) -> None:
        """Raise the harness error for a dialect's exception. An observed service passes on a mock's."""
        if not isinstance(found.system, ObservedSystem):
            raise self._gate().world.keep_error(found.dialect, f"the dialect of {found.system.name}", error)

    def _undeclared_write(self, request: Request, found: Found | None) -> Request:
        """Note the write and let it through, so that one error lists all that are missing."""
        gate = self._gate()
        gate.count_unrouted()
        pointer = pointer_to_request(request.target, found)
        self.unobserved.add(request.target, lambda: pointer, Effect.WRITE, partial(_values_in, request))
        if found is None:
            advice = advice_for_service(pointer.target, pointer.route)
            if request.target.host in self._own_hosts:
                advice += (
                    f"; if it is the application under test, pass allow_hosts=[{quoted(request.target.host)}]"
                )
        else:
            assert isinstance(found.system, ObservedSystem)
            advice = advice_for_write(request, found.path, found.system, after_fault=bool(gate.plan))
        self.undeclared(f"{request.target} at {caller_site()}", advice)
        return request

    # Calls ----------------------------------------------------------------------------------------------

    @guarded
    def handle(self, request: Request) -> Result:
        """Handle the request of a synchronous client."""
        if (exchange := self._exchange(request)) is None:
            return self._serve(self._decode(request))
        with exchange.recorded():
            exchange.result = self._serve(self._routed(exchange, request))
        return exchange.result

    @guarded
    async def handle_async(self, request: Request) -> Result:
        """Handle the request of an asynchronous client."""
        if (exchange := self._exchange(request)) is None:
            return await self._serve_async(self._decode(request))
        with exchange.recorded():
            exchange.result = await self._serve_async(await bridged(partial(self._routed, exchange, request)))
        return exchange.result

    def _exchange(self, request: Request) -> Exchange | None:
        if self.mounts is None or not self.mounts.by_name:
            return None
        return self.mounts.exchange(self._find(request.target), request)

    def _routed(self, exchange: Exchange, request: Request) -> Decoded | Request | Result:
        """Decode a request to a mounted fake, whose routes may respond in its place."""
        call = exchange.ask_own_routes()
        if call is not None:
            self._gate().count_unrouted()
        decoded = call or self._decode(request)
        if isinstance(decoded, Decoded):
            decoded = decoded._replace(found=exchange.ask_operation(decoded.delivery.operation))
        if exchange.override is not None and self._is_observing:
            self.note(exchange.describe_override(), OVERRIDE_GAP)
        return decoded

    def _serve(self, call: Decoded | Request | Result) -> Result:
        if not isinstance(call, Decoded):
            return call if isinstance(call, Result) else _forwarded(call)
        try:
            return self._result(call, self._reply(call.found.system, call.delivery, call.timeout_s))
        except BackendFailed as error:
            return Result(error.failure)

    async def _serve_async(self, call: Decoded | Request | Result) -> Result:
        if not isinstance(call, Decoded):
            return call if isinstance(call, Result) else await bridged(partial(_forwarded, call))
        try:
            return self._result(
                call, await self._reply_async(call.found.system, call.delivery, call.timeout_s)
            )
        except BackendFailed as error:
            return Result(error.failure)

    def call(self, system: ObservedSystem, request: Request) -> Reply:
        """Call a method of an observed object."""
        return self._reply(*self._method_call(system, request), None)

    async def call_async(self, system: ObservedSystem, request: Request) -> Reply:
        """Call an async method of an observed object."""
        return await self._reply_async(*self._method_call(system, request), None)

    def _method_call(self, server: ObservedSystem, request: Request) -> tuple[ObservedSystem, Delivery]:
        system, path = self._owner_of_call(server, "", request.target.path)
        return system, system.decode(request._replace(send=partial(forward, request.send)), path)

    def _owner_of_call(self, server: ObservedSystem, method: str, path: str) -> tuple[ObservedSystem, str]:
        """Return the system that records a call, and its path there. An undo goes to that of its step."""
        name = server.borrower_of(method, path)
        if not name:
            return server, path
        return next(one for one in self.observed if one.name == name), path_through(server.name, path)

    def _result(self, call: Decoded, reply: Reply) -> Result:
        if reply.learnt is Observed.TIMEOUT and call.timeout_s is None and not call.target.is_mock:
            # A server that is installed as a package has no line of the user on its stack.
            _note(self.would_hang, caller_site() or call.target.host)
        if reply.learnt in REDIRECTS:
            return Result(see_other(call.target, reply), reply.tag)
        try:
            return Result(outcome_of(reply, call.found.dialect), reply.tag)
        except Exception as error:
            self._blame_dialect(call.found, error)
            raise

    def _reply(self, system: System, delivery: Delivery, timeout_s: float | None) -> Reply:
        gate = self._gate()
        if not isinstance(system, ObservedSystem):
            return gate.call(system, delivery, timeout_s, blocks=True)
        admission = gate.admit(system, delivery, timeout_s)
        return gate.reply(admission, gate.resolve(admission, user_code=True), blocks=True)

    async def _reply_async(self, system: System, delivery: Delivery, timeout_s: float | None) -> Reply:
        gate = self._gate()
        await gate.step_async()
        if not self.observed:
            admission = gate.admit(system, delivery, timeout_s, awaits=True)
            return await gate.reply_async(admission, gate.resolve(admission))
        # Any step may deliver a late call to an async backend.
        return await bridged(lambda: wait(self._reply_in_turn(gate, system, delivery, timeout_s)))

    async def _reply_in_turn(
        self, gate: Gate, system: System, delivery: Delivery, timeout_s: float | None
    ) -> Reply:
        turns = self._turns.setdefault(asyncio.get_running_loop(), Turns())
        async with turns.take(system.name, delivery.key):
            admission = gate.admit(system, delivery, timeout_s, awaits=True)
            reply = gate.resolve(admission, user_code=True)
        await turns.let_others_go()
        return await gate.reply_async(admission, reply)


def _values_in(request: Request) -> object:
    """Return the arguments of a request, with the segments of its path under an empty name."""
    return {**request.fields(), "": request.target.path.split("/") if request.target.method else []}


def _forwarded(request: Request) -> Result:
    try:
        return Result(forward(request.send, request))
    except NotMocked as error:
        raise UsageError(f"no mock responds to {request.target}") from error


def _note(notes: list[str], text: str) -> None:
    if text not in notes and len(notes) < _NOTES_MAX:
        notes.append(text)
