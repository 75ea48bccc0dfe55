"""Keep the calls of a saga that no declaration covers, under the names that would declare them."""

import inspect
from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from typing import NamedTuple

from sagaproof._inject.gate import Gate
from sagaproof._intercept.mocks.effects import is_on_result
from sagaproof._intercept.mocks.origins import CALL, Origin, ancestry
from sagaproof._intercept.mocks.patches import Replacement, patched_at
from sagaproof._intercept.object_names import TestScope
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._wire.declarations import ObjectName, Route
from sagaproof._wire.hosts import Found
from sagaproof._wire.messages import MOCK, Effect, Target
from sagaproof._wire.normalize import is_mock, leaves, plain
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.suggestions import address_for, route_for
from sagaproof._words import only_looks
from sagaproof.errors import UsageError


class Pointer(NamedTuple):
    """How to declare a call: the target of `observed`, and a route. `service` is set if that is declared."""

    target: str
    route: str
    service: str = ""

    def __str__(self) -> str:
        if " " in self.route:
            return f"{self.route} at {self.service or self.target}"
        return f"{self.service or self.target.removeprefix(MOCK)}.{self.route}"


class UnobservedCall(NamedTuple):
    """The first call with some pointer that got no faults.

    It `is_usual` if the fault-free run makes it, and then `follows_step` if a step that has an undo came
    before. If it has the id of a step, `names_step` is that one's service and route.
    """

    pointer: Pointer
    effect: Effect
    site: str
    is_usual: bool
    follows_step: bool
    names_step: tuple[str, str] | None = None

    @property
    def is_of_client(self) -> bool:
        """Whether it is made on a declared service, or on something that is known to stand for one."""
        return bool(self.pointer.service) or self.effect is not Effect.LOCAL

    @property
    def may_write(self) -> bool:
        """Whether it writes, as far as its name and its source say."""
        return self.effect is Effect.WRITE or (
            self.effect is Effect.UNKNOWN and not only_looks(self.pointer.route)
        )


def pointer_to(called: object, origin: Origin, scope: TestScope) -> Pointer:
    """Return how a test would declare a call of a Mock, or of the function of a `Replacement`."""
    found = _by_patch_of_function(called) or _by_variable(called, scope) or _by_patch(called, origin)
    return found or Pointer(f"{MOCK}{origin.service}", origin.path)


def pointer_to_request(target: Target, found: Found | None) -> Pointer:
    """Return how a test would declare a request, which may be to a service that it has declared."""
    if found is not None:
        return Pointer("", route_for(target.method, found.path), found.system.name)
    address, prefix = address_for(target, is_loopback=is_loopback(target.host))
    return Pointer(address, route_for(target.method, target.path.removeprefix(prefix)))


def _by_patch_of_function(called: object) -> Pointer | None:
    """The functions that are patched in one module are one service, so that one can undo another."""
    if isinstance(called, Replacement) and called.value is called.function:
        holder, attribute = called.holder, called.attribute
    elif (patched := patched_at(called)) is not None:
        holder, attribute = patched
    else:
        return None
    target = _dotted_name(holder)
    return Pointer(target, attribute) if target else None


def _by_variable(called: object, scope: TestScope) -> Pointer | None:
    names = scope.names_of(called) if is_mock(called) else []
    if not names:
        return None
    holder, _, method = scope.attribute_with(called).rpartition(".")
    if holder and len(names) == 1:  # `patch.object(manager, "_create")`
        return Pointer(holder, method)
    # With the variables `cloud` and `server`, the result of `cloud.create_server()` belongs to `cloud`.
    on_result = [one for one in names if is_on_result(one[1])]
    name, steps = (on_result or [one for one in names if one[1]] or names)[0]
    return Pointer(ObjectName(name), Origin(name, steps).path if steps else name.rpartition(".")[2])


def _by_patch(called: object, origin: Origin) -> Pointer | None:
    if isinstance(called, Replacement):
        places = [((called.holder, called.attribute), origin.steps[-1:])]
    else:
        places = [(patched, steps) for parent, steps in ancestry(called) if (patched := patched_at(parent))]
    for (holder, attribute), steps in places:
        if (target := _dotted_name(holder)) and steps[-1:] != (CALL,):
            return Pointer(f"{target}.{attribute}", Origin(attribute, steps).path)
    return None


def _dotted_name(holder: object) -> str:
    if inspect.ismodule(holder):
        return holder.__name__
    if inspect.isclass(holder) and "<" not in holder.__qualname__:
        return f"{holder.__module__}.{holder.__qualname__}"
    return ""


class UnobservedCalls:
    """The calls of a campaign that none of its `services` has taken, in the order of their first use."""

    def __init__(self, services: Sequence[ObservedSystem], gate: Callable[[], Gate]) -> None:
        self._calls: dict[Pointer, UnobservedCall] = {}
        self.fakes: list[str] | None = None
        """The test's names for objects of its own classes. Their calls are seen only if it declares them."""
        self.wrappers: set[Pointer] = set()
        """The calls inside which an observed call was made. Declaring one would hide that call."""
        self._services = services
        self._gate = gate
        self._pointers: dict[Hashable, Pointer] = {}

    def add(
        self, key: Hashable, find_pointer: Callable[[], Pointer], effect: Effect, fields: Callable[[], object]
    ) -> Pointer:
        """Keep a call, and return its pointer. That takes a search of the test, so `key` identifies it."""
        is_usual = not self._gate().plan
        follows_step = is_usual and any(service.has_step_to_undo for service in self._services)
        occasion = (key, effect, is_usual, follows_step)
        if occasion not in self._pointers:
            pointer = self._pointers[occasion] = find_pointer()
            step = self._step_named_in(fields()) if effect in {Effect.WRITE, Effect.UNKNOWN} else None
            site = caller_site().partition(" < ")[0]
            with suppress(UsageError):  # no route can declare it, as with `client["key"]()`
                Route.parse(pointer.route)
                self.merge([UnobservedCall(pointer, effect, site, is_usual, follows_step, step)])
        return self._pointers[occasion]

    def found(self) -> list[UnobservedCall]:
        """Return the calls so far."""
        return [call for pointer, call in self._calls.items() if pointer not in self.wrappers]

    def _step_named_in(self, fields: object) -> tuple[str, str] | None:
        for _, text in leaves(plain(fields)) if self._services else ():
            for service in self._services:
                if (write := service.created_by(text)) is not None:
                    return service.name, str(write.route)
        return None

    def merge(self, calls: list[UnobservedCall]) -> None:
        """Add calls, which may come from another process."""
        for call in calls:
            known = self._calls.setdefault(call.pointer, call)
            self._calls[call.pointer] = known._replace(
                effect=call.effect if call.may_write and not known.may_write else known.effect,
                is_usual=known.is_usual or call.is_usual,
                names_step=known.names_step or call.names_step,
                follows_step=known.follows_step or call.follows_step,
            )
