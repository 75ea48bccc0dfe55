"""Decide whether a test has missed its subject, because calls that it is about went unobserved."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from sagaproof._intercept.unobserved import UnobservedCall
from sagaproof._model.notice import Notice, incomplete
from sagaproof._wire.declarations import ObservedService, Route, Write
from sagaproof._wire.endpoints import endpoints_of
from sagaproof._words import Effect, is_message, is_undo, last_nouns, nouns_of, only_looks, opposes, words_of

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


class Likeness(NamedTuple):
    """How much speaks for a call being the undo of a step. The first field alone is evidence enough."""

    is_named_as_its_undo: bool = False
    is_opposite: bool = False
    shared_nouns: int = 0
    has_its_id: bool = False


def steps_without_undo(services: Iterable[ObservedService]) -> Iterator[tuple[str, Write]]:
    """Yield the writes that could have an undo and declare none, with their services."""
    for spec in services:
        for one in spec.writes:
            if one.is_undoable and not one.undos and not is_undo(str(one.route).rpartition(".")[2]):
                yield spec.name, one


def likeness_as_undo(call: UnobservedCall, service: str, write: Write) -> Likeness:
    """Compare a call with a step that it may undo."""
    route, step = call.pointer.route, str(write.route)
    name = route.rpartition(".")[2]
    has_its_id = call.names_step == (service, step) or route.startswith(f"{step}.")
    shared, is_opposite = len(_subject_of(step) & _subject_of(route)), opposes(step, route)
    is_named = is_opposite or (is_undo(name) and (has_its_id or bool(shared)))
    # `drop_table` after a failure is probably meant for `create_table`, and `send_table` is not.
    if is_named or (shared and not call.is_usual and not is_message(name)):
        return Likeness(is_named, is_opposite, shared, has_its_id)
    return Likeness()


def _subject_of(route: str) -> set[str]:
    """Return what a route is about: `container` for both `api.create_container` and `containers.create`."""
    return last_nouns(route.split(".")[-2:])


def may_fail_saga(call: UnobservedCall) -> bool:
    """Whether a call after a step probably reaches another system, so that its failure needs a rollback."""
    is_read = call.effect is Effect.READ or only_looks(call.pointer.route)
    return call.follows_step and (call.may_write or (is_read and call.is_of_client))


def missed_subject(
    services: Sequence[ObservedService],
    called: Collection[str],
    unobserved: Sequence[UnobservedCall],
    *,
    has_no_rollback: bool,
) -> Iterator[Notice]:
    """Yield the reasons why a test is incomplete. It `has_no_rollback` if no fault has led to an undo."""
    reasons = [
        f"no run called {miss.route} of {miss.service}, but the saga calls {_described(miss.call)}"
        for miss in misses(services, called, unobserved)
    ]
    for call in (call for call in unobserved if call.may_write and not call.is_usual):
        for service, write in steps_without_undo(services):
            if f"{service}.{write.name or write.route.name}" not in called:
                continue
            if likeness_as_undo(call, service, write).is_named_as_its_undo:
                reasons.append(
                    f"{write.route} has no undo=, but after a failure the saga calls {_described(call)}"
                )
    later = next(filter(may_fail_saga, unobserved), None)
    if not reasons and has_no_rollback and later is not None:
        reasons.append(f"no run reached an undo. The saga goes on with {_described(later)}")
    return map(incomplete, reasons)


def _described(call: UnobservedCall) -> str:
    return f"{call.pointer} at {call.site}, which got no faults"
