"""Keep the calls of a saga that no declaration covers, under the names that would declare them."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import NamedTuple

from sagaproof._intercept.mocks.effects import is_on_result
from sagaproof._intercept.mocks.origins import CALL, Origin, ancestry
from sagaproof._intercept.mocks.patches import Replacement, patched_at
from sagaproof._intercept.object_names import TestScope
from sagaproof._wire.messages import MOCK, Effect
from sagaproof._wire.normalize import is_mock
from sagaproof._words import only_looks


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
    # With the variables `cloud` and `server`, the result of `cloud.create_server()` belongs to `cloud`.
    on_result = [one for one in names if is_on_result(one[1])]
    name, steps = (on_result or [one for one in names if one[1]] or names)[0]
    return Pointer(name, Origin(name, steps).path if steps else name.rpartition(".")[2])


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
    """The calls of a campaign that got no faults, in the order in which they were first made."""

    def __init__(self) -> None:
        self.calls: dict[Pointer, UnobservedCall] = {}
        self.fakes: list[str] | None = None
        """The test's names for objects of its own classes. Their calls are seen only if it declares them."""
        self._pointers: dict[object, Pointer] = {}
        self._seen: set[object] = set()

    def add(self, key: object, occasion: object, describe: Callable[[], UnobservedCall]) -> None:
        """Keep a call, unless it was seen on a like occasion. Describing it takes a search of the test."""
        if (key, occasion) not in self._seen:
            self._seen.add((key, occasion))
            call = describe()
            self._pointers[key] = call.pointer
            self.merge([call])

    def pointer_of(self, key: object) -> Pointer:
        """Return the pointer of the call that was added with this key."""
        return self._pointers[key]

    def merge(self, calls: list[UnobservedCall]) -> None:
        """Add calls, which may come from another process."""
        for call in calls:
            known = self.calls.setdefault(call.pointer, call)
            self.calls[call.pointer] = known._replace(
                effect=call.effect if call.may_write and not known.may_write else known.effect,
                is_usual=known.is_usual or call.is_usual,
                names_step=known.names_step or call.names_step,
                follows_step=known.follows_step or call.follows_step,
            )
