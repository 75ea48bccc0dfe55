"""Take one request to a mounted fake through the routes of its router, whichever client has sent it."""

import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import httpx
import respx
from respx.models import SideEffectError

from sagaproof._intercept.interceptors import Result
from sagaproof._intercept.mounts.routes import Mount, OperationRoute
from sagaproof._intercept.mounts.stand_in import stand_in_for
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._wire.hosts import Found
from sagaproof._wire.messages import Failure, Request, Response, Truncated
from sagaproof._world.delivery import Delivery
from sagaproof.errors import UsageError


class Exchange:
    """A request, and the outcome that a route has given it in place of the fake, if any."""

    def __init__(self, mount: Mount, fake: Found, request: Request) -> None:
        self.override: Response | Failure | None = None
        self.result: Result | None = None
        """The result for the client, after any fault."""
        self._mount = mount
        self._fake = fake
        self._sent = request
        self._request = _httpx_request(request)
        self._route: respx.Route | None = None
        self._error: Exception | None = None
        self._operation = ""

    def ask_own_routes(self) -> Result | None:
        """Offer the request to the test's own routes. Return the result if one responds and it is no call."""
        self._route = next((route for route in self._mount.own_routes() if self._ask(route.match)), None)
        if self.override is None:
            return None
        with suppress(UsageError):  # a dialect does not model the request, which is why it has a route
            if isinstance(self._fake.dialect.decode(self._sent, self._fake.path), Delivery):
                return None
        return Result(self.override)

    def ask_operation(self, operation: str) -> Found:
        """Offer the request to the route of its operation. Return the fake, or what stands in for it."""
        self._operation = operation
        if self.override is None:
            if self._route is not None:  # a route of the test has passed the request through
                self._route.calls.record(self._request, None)
            route = self._route = self._mount.route(operation)
            if isinstance(route, OperationRoute) and route.is_overridden:
                self._ask(route.resolve)
        return self._fake if self.override is None else stand_in_for(self._fake, self.override)

    def describe_override(self) -> str:
        """Return the text of the gap."""
        fake, site = self._fake.system.name, caller_site().partition(" < ")[0]
        what = f"{fake}.{self._operation}" if self._operation else f"a request to {fake}"
        return (
            f"a respx route responds to {what} at {site} in place of the fake, so the effect of that call is "
            "not checked. Remove the override, or move it to a test without @explore"
        )

    def _ask(self, resolve: Callable[[httpx.Request], Any]) -> bool:
        """Return whether a route takes the request. If it passes it through, the fake still responds."""
        try:
            answer = resolve(self._request)
        except StopIteration:  # its list of side effects is used up
            return False
        except SideEffectError as wrapper:
            answer = wrapper.origin
        if inspect.isawaitable(answer):
            try:
                answer = wait(answer)
            except Exception as error:  # noqa: BLE001  # the client gets it, as from a synchronous side effect
                answer = error
        if isinstance(answer, Exception):
            self.override, self._error = _failure_of(answer), answer
        elif isinstance(answer, httpx.Response):
            body = answer.read() if isinstance(answer.stream, httpx.SyncByteStream) else wait(answer.aread())
            self.override = Response.of_backend(answer.status_code, answer.headers.multi_items(), body)
        return answer is not None

    @contextmanager
    def recorded(self) -> Iterator[None]:
        """Enclose the call, which sets `result`. Record it, and raise the exception of a side effect."""
        router = self._mount.router
        try:
            yield
        except BaseException:  # such as a crash or a cancellation
            router.record(self._request, route=self._route)
            raise
        assert self.result is not None
        outcome, call = self.result
        # For an error of the network, another client raises an exception of its own.
        is_for_client = self._request is self._sent.native or not isinstance(
            self._error, httpx.TransportError
        )
        if self._error is not None and self._route is not None and outcome is self.override and is_for_client:
            with router.resolver(self._request):  # which records the call, and raises the origin
                raise SideEffectError(self._route, origin=tagged(self._error, call))
        router.record(self._request, response=self._httpx_response(outcome), route=self._route)

    def _httpx_response(self, outcome: Response | Truncated | Failure) -> httpx.Response | None:
        if not isinstance(outcome, Response):
            return None
        headers = list(outcome.headers)
        return httpx.Response(outcome.status, headers=headers, content=outcome.body, request=self._request)


def _httpx_request(request: Request) -> httpx.Request:
    if isinstance(request.native, httpx.Request):
        return request.native
    headers = [(name.encode(), value.encode()) for name, value in request.headers]  # text must be ASCII
    return httpx.Request(request.target.method, request.url, headers=headers, content=request.body)


def _failure_of(error: Exception) -> Failure:
    """Return what an exception tells the client about its request."""
    if isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.PoolTimeout):
        return Failure.REFUSED
    return Failure.TIMEOUT if isinstance(error, httpx.TimeoutException) else Failure.RESET
