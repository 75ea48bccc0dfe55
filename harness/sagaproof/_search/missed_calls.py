"""Decide whether a test has missed its subject, because calls that it is about went unobserved."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from sagaproof._intercept.unobserved import UnobservedCall
from sagaproof._model.notice import Notice, incomplete
from sagaproof._wire.declarations import ObservedService, Route
from sagaproof._wire.endpoints import endpoints_of
from sagaproof._words import Effect, nouns_of, only_looks, words_of

_SAME_BUT_FOR_A_TYPO: Final = 0.92
"""`delete_servr` and `delete_server` have a ratio of 0.96, `create_post` and `create_port` of 0.91."""


class Miss(NamedTuple):
    """A declared route of a service that no run called, and a like call that went unobserved."""

    service: str
    route: Route
    call: UnobservedCall


def misses(
    services: Iterable[ObservedService], called: Collection[str], unobserved: Sequence[UnobservedCall]
) -> Iterator[Miss]:
    """Yield the writes and undos that were probably declared under the wrong name."""
    for spec in services:
        endpoints = [one for one in endpoints_of(spec) if one.operation.writes]
        used = {one.route for one in endpoints if one.operation.full in called}
        for route in dict.fromkeys(one.route for one in endpoints if one.route not in used):
            like = next((call for call in unobserved if _is_like(route, call)), None)
            if like is not None:
                yield Miss(spec.name, route, like)


def _is_like(declared: Route, call: UnobservedCall) -> bool:
    made = Route.parse(call.pointer.route)
    if declared.method and made.method:  # the same request, to another host or below a prefix
        own, other = (_segments(route) for route in (declared, made))
        return declared.method == made.method and (other[-len(own) :] == own or own[-len(other) :] == other)
    if declared.method or made.method:  # `POST /charges`, and the mocked function `create_charge`
        request, function = (declared, made) if declared.method else (made, declared)
        resource = {word.removesuffix("s") for word in words_of(request.name.partition("_")[2])}
        words = {word.removesuffix("s") for word in words_of(function.path)}
        return call.may_write and bool(resource) and resource <= words
    own, other = declared.path.split("."), made.path.split(".")
    if SequenceMatcher(None, own[-1].lower(), other[-1].lower()).ratio() < _SAME_BUT_FOR_A_TYPO:
        return False
    # `customers.create` is not like `logs.create`, but `create` is like both.
    is_bare = len(own) == 1 or len(other) == 1
    return is_bare or bool(nouns_of(own[-1])) or nouns_of(own[-2]) == nouns_of(other[-2])


def _segments(route: Route) -> list[str]:
    return ["{}" if "{" in segment else segment for segment in route.path.strip("/").split("/")]


def may_fail_saga(call: UnobservedCall) -> bool:
    """Whether a call after a step probably reaches another system, so that its failure needs a rollback."""
    is_read = call.effect is Effect.READ or only_looks(call.pointer.route)
    return call.follows_step and (call.may_write or (is_read and call.is_of_client))


def missed_subject(
    found: Iterable[Miss], unobserved: Sequence[UnobservedCall], *, has_no_rollback: bool
) -> Iterator[Notice]:
    """Yield the reasons why a test is incomplete. It `has_no_rollback` if no fault has led to an undo."""
    reasons = [
        f"no run called {miss.route} of {miss.service}, but the saga calls {miss.call.pointer} at "
        f"{miss.call.site}, which got no faults"
        for miss in found
    ]
    later = next(filter(may_fail_saga, unobserved), None)
    if not reasons and has_no_rollback and later is not None:
        reasons.append(
            f"no run reached an undo. The saga goes on with {later.pointer} at {later.site}, which got no "
            "faults"
        )
    return map(incomplete, reasons)
