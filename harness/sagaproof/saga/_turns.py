"""Distinguish a replayed call from a new one with the same id. Some providers reuse ids in each turn."""

import hashlib
import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from sagaproof.saga._engine.core import Core
from sagaproof.saga._journal.state import StepState
from sagaproof.saga._tools.result import OK_PREFIX
from sagaproof.saga._tools.schema import BadArguments
from sagaproof.saga.tool import EffectClass, Tool

type _Origin = dict[str, Any]


@dataclass(slots=True)
class Request:
    """A tool call in a conversation. `message` identifies the model's response, if the framework can."""

    id: str | None
    tool: str
    args: object
    message: str | None = None
    result: object = None
    prompts: Sequence[object] | None = None  # those before the result, if equal calls may have been merged


@dataclass(frozen=True, slots=True)
class Turn:
    """A framework's view of the turn in which a call was requested.

    Attributes:
        request: The call as the model made it.
        tools: The tool names of all calls of the turn; None if the framework does not list them.
        earlier: The calls of earlier turns. The application may have trimmed them.
        prompts: The user's messages so far.
        step: A number that grows with each turn of a run.
    """

    request: Request
    tools: Collection[str] | None = None
    earlier: Sequence[Request] = ()
    prompts: Sequence[object] = ()
    step: int = 0


def add_result(
    requests: Sequence[Request], call_id: str, result: object, prompts: Sequence[object] | None = None
) -> None:
    """Give a result to the latest request with its id."""
    for request in reversed(requests):
        if request.id == call_id:
            request.result, request.prompts = result, prompts
            return


def saga_call_id(core: Core, tool: Tool, args: Mapping[str, Any], call_id: str, turn: Turn) -> str:
    """Return the id under which the saga knows a call: the model's own, or "ID#2" and so on if it recurs."""
    seen = {request.message for request in turn.earlier} - {None}
    origin: _Origin = {
        "id": call_id,
        "call": _call_digest(turn.request),
        "message": None if turn.request.message in seen else turn.request.message,
        "repeats": _repeats(turn.request, turn.earlier),
        "prompts": _digest(turn.prompts),
        "step": turn.step,
    }
    with core.lock:
        origins = core.state.origins | core.origins
        step = core.state.step(call_id)
        if tool.cls is EffectClass.READ:  # not journalled: it only needs a key of its own
            return f"{call_id}#read{origin['repeats'] + 1}" if step or origin["repeats"] else call_id
        _note_reported(core, origins, turn.earlier)
        if (replayed := _replayed_id(origins, origin, seen)) is not None:
            return replayed
        # An earlier release journalled no origin, and made only the first call under each id.
        is_first = call_id not in origins and not origin["repeats"]
        if not (is_first and step is not None and _is_same_call(step, tool, args)):
            call_id = _unused_id(core, call_id)
        core.origins[call_id] = origin
        return call_id


def _replayed_id(origins: Mapping[str, _Origin], new: _Origin, seen: Collection[str | None]) -> str | None:
    """Return the id of the call that this one replays; None if it comes from a later turn."""
    candidates: list[str] = []
    uses = [call_id for call_id, old in origins.items() if old["id"] == new["id"]]
    # In the order of their numbers: `origins` lists those that are not journalled last.
    for call_id in sorted(uses, key=lambda use: (len(use), use)):
        old = origins[call_id]
        if new["message"] is not None and old["message"] == new["message"]:
            return call_id
        if old["message"] in seen:
            candidates.clear()  # that turn is over, and so are those before it
        elif _is_same_place(old, new):
            candidates.append(call_id)
    return candidates[0] if candidates else None


def _is_same_place(old: _Origin, new: _Origin) -> bool:
    """Recognize a response that was rebuilt or generated again after a crash.

    A resumed run may count its steps from zero, so only a higher step shows a later turn.
    """
    return (
        all(old[name] == new[name] for name in ("call", "repeats", "prompts")) and new["step"] <= old["step"]
    )


def _note_reported(core: Core, origins: Mapping[str, _Origin], earlier: Sequence[Request]) -> None:
    """Note the successes that the model has seen. After a restart, the last one counts as lost."""
    for call_id in (*core.unreported, *core.state.same_as):
        step = core.state.step(call_id)
        if step is None or step.call_id not in core.unreported:
            continue
        request = _request_of(step, call_id, origins.get(call_id), earlier)
        if request is not None and isinstance(request.result, str) and request.result.startswith(OK_PREFIX):
            core.unreported.discard(step.call_id)


def _request_of(
    step: StepState, call_id: str, origin: _Origin | None, earlier: Sequence[Request]
) -> Request | None:
    """Find a journalled call in the conversation."""
    if origin is None:
        return next(
            (previous for previous in earlier if previous.id == call_id and previous.tool == step.tool), None
        )
    equal = [
        previous
        for previous in earlier
        if previous.id == origin["id"] and _call_digest(previous) == origin["call"]
    ]
    for request in equal:
        if request.message is not None and request.message == origin["message"]:
            return request
        if request.prompts is not None and _digest(request.prompts) == origin["prompts"]:
            return request
    position: int = origin["repeats"]
    return equal[position] if position < len(equal) else None


def _unused_id(core: Core, call_id: str) -> str:
    held_back = {question.call_id for question in core.state.questions}
    candidate, number = call_id, 1
    while candidate in core.origins or candidate in held_back or core.state.step(candidate) is not None:
        number += 1
        candidate = f"{call_id}#{number}"
    return candidate


def _is_same_call(step: StepState, tool: Tool, args: Mapping[str, Any]) -> bool:
    try:
        _, checked = tool.schema.check(args)
    except BadArguments:
        return False
    return step.tool == tool.name and tool.schema.is_same_call(step.args, checked)


def _repeats(request: Request, earlier: Sequence[Request]) -> int:
    return sum(
        (previous.id, previous.tool, previous.args) == (request.id, request.tool, request.args)
        for previous in earlier
    )


def _call_digest(request: Request) -> str:
    return _digest([request.tool, request.args])


def _digest(value: object) -> str:
    """Digest JSON. Other objects, such as images, are left out: their text may differ between processes."""
    text = json.dumps(value, sort_keys=True, default=lambda _: None)
    return hashlib.sha256(text.encode()).hexdigest()[:16]
