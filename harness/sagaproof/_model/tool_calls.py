"""Interpret the calls of tools: which one made a call to a system, and whether it has a key."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, Protocol, TypeVar

from sagaproof._model.event import Died, Event, Responded, ToolRequested, ToolReturned
from sagaproof._model.history_index import Call
from sagaproof._model.mentions import mentions, words_of

_KEY_NAME: Final = re.compile(
    r"key|.*(idempoten|dedup).*|(request|operation)[_-]?(id|key|token)|client[_-]?token", re.IGNORECASE
)


class _Request(Protocol):
    @property
    def tool(self) -> str: ...

    @property
    def call_id(self) -> str: ...


R = TypeVar("R", bound=_Request)


def has_key(args: Mapping[str, Any]) -> bool:
    """Return whether an argument, or a field of one, is named like an idempotency key and has a value."""
    return any(
        has_key(value) if isinstance(value, Mapping) else bool(_KEY_NAME.fullmatch(str(name)) and value)
        for name, value in args.items()
    )


def possible_makers(pending: Sequence[R], key: str | None, tool: str) -> Sequence[R]:
    """Narrow the pending tool calls down to those that may have made an attempt, by its key or `tool`."""
    if len(pending) < 2:
        return pending
    words = words_of(key)
    by_key = [request for request in pending if mentions(words, request.call_id)]
    by_function = [request for request in pending if request.tool == tool]
    return by_key or by_function or pending


def requests_behind(events: Sequence[Event], call: Call) -> dict[int, ToolRequested]:
    """Return the tool calls that may have made a call, by position."""
    pending: dict[int, tuple[int, ToolRequested]] = {}
    for at, event in enumerate(events[: call.started]):
        if isinstance(event, ToolRequested):
            pending[event.step] = (at, event)
        elif isinstance(event, ToolReturned):
            pending.pop(event.step, None)
        elif isinstance(event, Died):
            pending.clear()
    makers = possible_makers([request for _, request in pending.values()], call.first.key, call.first.tool)
    return {at: request for at, request in pending.values() if request in makers}


def is_requested_undo(events: Sequence[Event], undo: Call, target: Call) -> bool:
    """Return whether an undo is an ordinary step that the model chose, such as deleting its own comment.

    It is a compensation if the agent has a rollback, or if it is the reaction of a tool to its own failure.
    """
    requests = requests_behind(events, undo)
    if not requests or any(request.can_roll_back for request in requests.values()):
        return False
    if len(requests) == 1:
        (began,) = requests
        has_failed = any(isinstance(one, Responded) and not one.ok for one in events[began : undo.started])
        if has_failed or target.started > began:
            return False
    if not undo.ok:
        return True
    # A tool that fails although its undo has succeeded had another purpose. A success that comes only after
    # the tool has returned belongs to the model's retry.
    steps = {request.step for request in requests.values()}
    for at, event in enumerate(events[undo.started :], start=undo.started):
        if isinstance(event, ToolReturned) and event.step in steps:
            steps.remove(event.step)
            if event.outcome == "ok" or (not steps and at < undo.answered):
                return True
    return False
