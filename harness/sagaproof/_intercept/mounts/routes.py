"""Keep a named route for each operation of a fake on a respx router."""

from collections.abc import Iterator
from functools import partial
from typing import Any

import httpx
import respx
from respx.models import RouteList
from respx.patterns import Match, Pattern

from sagaproof._rest.fake import RestFake
from sagaproof._rest.operations import READ
from sagaproof._sandbox.patching import require
from sagaproof._world.system import System
from sagaproof.errors import UsageError


class Operation(Pattern):
    """The pattern of an operation's route.

    It matches no request, because only the dialect can tell: at Stripe, a parameter in the body decides
    whether `POST /v1/payment_intents` charges or authorizes.
    """

    def match(self, request: httpx.Request) -> Match:  # noqa: ARG002
        """Return no match."""
        return Match(False)  # noqa: FBT003


class OperationRoute(respx.Route):
    """The route of an operation. Unless it is overridden, the fake responds."""

    def __init__(self, name: str, mount: Mount) -> None:
        super().__init__(Operation(name))
        self.mount = mount

    @property
    def is_overridden(self) -> bool:
        """Whether the test has given it a response or a side effect."""
        return not self.is_pass_through and (self.return_value is not None or self.side_effect is not None)


class Mount:
    """One fake on one router. With `has_faults`, the run may never reach a route that is overridden."""

    def __init__(self, router: respx.Router, fake: System, *, has_faults: bool) -> None:
        self.router = router
        self.fake = fake
        self.has_faults = has_faults
        self._is_open_ended = isinstance(fake, RestFake)
        """Whether the fake learns its operations from requests, so that any name may be one."""
        self._names = [READ] if self._is_open_ended else list(fake.operations())
        self._routes: list[OperationRoute] = []

    def require_free_names(self) -> None:
        """Raise `UsageError` if a route of the test has the name of an operation."""
        for route in self.own_routes():
            system, _, operation = (route.name or "").partition(".")
            if system == self.fake.name and self.accepts(operation):
                raise UsageError(
                    f"the router already has a route named {route.name!r}, like an operation of {system}",
                    advice=f"Give your route another name. To override the operation, mount the fake first "
                    f"and write router[{route.name!r}].respond(...).",
                )

    def accepts(self, operation: str) -> bool:
        """Return whether the fake has an operation, or may come to have it."""
        return operation.isidentifier() if self._is_open_ended else operation in self._names

    def install(self) -> None:
        """Add the routes, in place of those that an earlier test or run has left on a shared router."""
        for route in _operation_routes(self.router.routes):
            if route.mount.fake.name == self.fake.name:
                self.router.pop(str(route.name))
        for name in self._names:
            self.route(name)
        vars(self.router)["assert_all_called"] = partial(_assert_all_called, self.router)
        if self._is_open_ended:
            # The list itself has to change, because `respx.routes` is another name for it.
            self.router.routes.__class__ = _GrowingRoutes

    def uninstall(self) -> None:
        """Remove the unused routes. The router may be torn down later, and checks the others then."""
        for route in self._present():
            if not route.called and not route.is_overridden:
                self.router.pop(str(route.name))

    @property
    def is_installed(self) -> bool:
        """Whether the routes are still there. A router drops them at the end of its `with` block."""
        return any(self._present())

    def _present(self) -> Iterator[OperationRoute]:
        by_name = require(self.router.routes, "_names")
        return (route for route in self._routes if by_name.get(route.name) is route)

    def route(self, operation: str) -> respx.Route:
        """Return the route of an operation, which is added if the router lacks it."""
        name, routes = f"{self.fake.name}.{operation}", self.router.routes
        if name not in routes:
            self._routes.append(OperationRoute(name, self))
            routes.add(self._routes[-1], name=name)  # `router.add` would apply the router's base_url
        return routes[name]

    def own_routes(self) -> list[respx.Route]:
        """Return the routes of the test, without a catch-all such as `router.route()`."""
        return [one for one in self.router.routes if one.pattern and not isinstance(one, OperationRoute)]

    def overridden(self) -> list[str]:
        """Return the names of the routes that the test has overridden."""
        return [str(route.name) for route in self._routes if route.is_overridden]


class _GrowingRoutes(RouteList):
    """Adds the route of an operation when the test asks for it before the first request."""

    def __getitem__(self, key: Any) -> respx.Route:
        if isinstance(key, str) and key not in self:
            system, _, operation = key.partition(".")
            for route in _operation_routes(self):
                if route.mount.fake.name == system and route.mount.accepts(operation):
                    return route.mount.route(operation)
        return super().__getitem__(key)


def _operation_routes(routes: RouteList) -> list[OperationRoute]:
    return [route for route in routes if isinstance(route, OperationRoute)]


def _assert_all_called(router: respx.Router) -> None:
    """Apply respx's assertion to the routes of the test and to its overrides, but not to other operations."""
    expected = respx.Router()
    for route in router.routes:
        if not isinstance(route, OperationRoute) or (route.is_overridden and not route.mount.has_faults):
            expected.routes.add(route)
    expected.assert_all_called()
