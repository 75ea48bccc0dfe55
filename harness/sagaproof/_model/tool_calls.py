"""Interpret the calls of tools: which one made a call to a system, and whether it has a key."""

from collections.abc import Container, Iterable, Mapping, Sequence
from itertools import takewhile
from typing import Any, Protocol

from sagaproof._model.event import (
    Applied,
    Called,
    Died,
    Event,
    Relayed,
    Responded,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.history_index import Arrival, Call
from sagaproof._model.mentions import mentions, words_of
from sagaproof._words import is_key_name


class _Request(Protocol):
    @property
    def tool(self) -> str: ...

    @property
    def call_id(self) -> str: ...


def has_key(args: Mapping[str, Any]) -> bool:
    """Return whether an argument, or a field of one, is named like an idempotency key and has a value."""
    return any(
        has_key(value) if isinstance(value, Mapping) else bool(is_key_name(str(name)) and value)
        for name, value in args.items()
    )


def possible_makers[R: _Request](pending: Sequence[R], key: str | None, tool: str) -> Sequence[R]:
    """Narrow the pending tool calls down to those that may have made an attempt, by its key or `tool`."""
    if len(pending) < 2:
        return pending
    words = words_of(key)
    by_key = [request for request in pending if mentions(words, request.call_id)]
    by_function = [request for request in pending if request.tool == tool]
    return by_key or by_function or pending


def closest_in_arguments(requests: Sequence[ToolRequested], attempt: Called) -> Sequence[ToolRequested]:
    """Of several calls of one tool, keep those with the most arguments that an attempt passes on.

    For example, a request with `status="solved"` was made by `set_status("solved")`, and not by
    `set_status("pending")` in the same turn.
    """
    if len(requests) < 2:
        return requests
    sent = list(attempt.args.values())
    shared = [sum(value in sent for value in request.args.values()) for request in requests]
    most: dict[str, int] = {}
    for request, count in zip(requests, shared, strict=True):
        most[request.tool] = max(count, most.get(request.tool, 0))
    return [request for request, count in zip(requests, shared, strict=True) if count == most[request.tool]]


def requests_behind(events: Sequence[Event], call: Call) -> dict[int, ToolRequested]:
    """Return the tool calls that may have made a call, by position."""
    return _requests_at(events, call.started, call.first)


def may_be_of_two_requests(events: Sequence[Event], before: Arrival, after: Arrival) -> bool:
    """Return whether two attempts may have been made by different tool calls.

    Through a model's API, only the start and the end of a turn are seen. So in a turn with `credit` and
    `reply`, no event lies between the last attempt of the one and the first attempt of the other.
    """
    makers: set[int] = set()
    for arrival in (before, after):
        pending = _requests_at(events, arrival.position, arrival.called)
        closest = closest_in_arguments(list(pending.values()), arrival.called)
        makers.update(at for at, request in pending.items() if request in closest)
    return len(makers) > 1


def _requests_at(events: Sequence[Event], position: int, attempt: Called) -> dict[int, ToolRequested]:
    pending: dict[int, tuple[int, ToolRequested]] = {}
    for at, event in enumerate(events[:position]):
        if isinstance(event, ToolRequested):
            pending[event.step] = (at, event)
        elif isinstance(event, ToolReturned):
            pending.pop(event.step, None)
        elif isinstance(event, Died):
            pending.clear()
    makers = possible_makers([request for _, request in pending.values()], attempt.key, attempt.tool)
    return {at: request for at, request in pending.values() if request in makers}


def has_failed(events: Sequence[Event], began: int, until: int) -> bool:
    """Return whether an attempt failed that the tool call at `began` may have made."""
    own_calls = set()
    for at, event in enumerate(events[began:until], start=began):
        if isinstance(event, Called) and began in _requests_at(events, at, event):
            own_calls.add(event.call)
        elif isinstance(event, Responded) and not event.ok and event.call in own_calls:
            return True
    return False


def untroubled_maker(events: Sequence[Event], position: int) -> int | None:
    """Return the step that alone can have made the attempt at a position, unless it has met a failure."""
    attempt = events[position]
    assert isinstance(attempt, Called)
    makers = _requests_at(events, position, attempt)
    if len(makers) != 1:
        return None
    ((began, request),) = makers.items()
    return None if has_failed(events, began, position) else request.step


def is_requested_undo(events: Sequence[Event], undo: Call, target: Call, refused: Container[int]) -> bool:
    """Return whether an undo is an ordinary step that the model chose, such as deleting its own comment.

    It is a compensation if the agent has a rollback, or if it is the reaction of a tool to its own failure.
    The steps that are `refused` fail without any fault, perhaps before they make a request.
    """
    requests = requests_behind(events, undo)
    if not requests or any(request.can_roll_back for request in requests.values()):
        return False
    if len(requests) == 1:
        (began,) = requests
        if target.started > began or has_failed(events, began, undo.started):
            return False
    has_failure = any(
        isinstance(one, Responded) and not one.ok for one in events[min(requests) : undo.started]
    )
    if has_failure or any(request.step in refused for request in requests.values()):
        # In a turn with a failure, the model has asked for it only if one of its calls names the object.
        names = words_of([request.args for request in requests.values()])
        if not any(mentions(names, effect.ref) for effect in target.effects):
            return False
    return not undo.ok or _is_purpose_of(events, undo, requests.values())


def before_rollback(turn: Sequence[Event]) -> list[Event]:
    """Cut a turn at the first undo of something that its tool call does not name: that is a rollback."""
    named = words_of([event.args for event in turn if isinstance(event, ToolRequested)])

    def is_of_tool(event: Event) -> bool:
        if not isinstance(event, Called) or event.undoes is None:
            return True
        return any(mentions(named, str(value)) for value in event.args.values())

    return list(takewhile(is_of_tool, turn))


def is_requested_removal(events: Sequence[Event], call: Call) -> bool:
    """Return whether the removal of an older object is the work of a tool call, and no reaction to a failure.

    A failed look-up that the tool gets over changes nothing about that, if the model has named the object.
    """
    requests = requests_behind(events, call)
    for began, request in requests.items():
        names = words_of(request.args)
        is_named = any(mentions(names, effect.ref) for effect in call.effects)
        is_first_write = not any(isinstance(event, Applied) for event in events[began : call.started])
        if has_failed(events, began, call.started) and not (is_named and is_first_write):
            return False
    return bool(requests)


def _is_purpose_of(events: Sequence[Event], undo: Call, requests: Iterable[ToolRequested]) -> bool:
    """Return False if the tool calls fail although their undo has succeeded: they had another purpose."""
    steps = {request.step for request in requests}
    for at, event in enumerate(events[undo.started :], start=undo.started):
        if isinstance(event, Relayed) and event.fault:
            return True  # its result was lost, and a repetition may fail because the object is gone
        if isinstance(event, ToolReturned) and event.step in steps:
            if event.outcome == "ok":
                return True
            steps.remove(event.step)
            if not steps:
                return at < undo.answered  # it succeeded only when the model retried it
    return False
