"""The names and JSON that workflows, activities and clients exchange.

All of it is stored in the histories of open workflows. See CONTRIBUTING.md before changing any of it.
"""

import json
from dataclasses import replace
from typing import Any, Final

from temporalio import exceptions

from sagaproof.saga._cases.case import Case
from sagaproof.saga._text import encodable
from sagaproof.saga._tools.classify import Classified, Verdict
from sagaproof.saga._tools.reference_paths import reference_path, with_value_at
from sagaproof.saga._tools.serialization import SerializedResponse, holds_secret, serialize_response
from sagaproof.saga._tools.traffic import is_incomplete
from sagaproof.saga.errors import NotApplied, NothingToUndo, PartialEffect
from sagaproof.saga.tool import EffectClass, Found, Tool, Unseen

DECIDE: Final = "sagaproof.decide"
STATE: Final = "sagaproof.state"
REFUSED: Final = "DecisionRefused"
_FAILED: Final = "sagaproof.Failed"

PAYLOAD_MAX: Final = 1_500_000
"""Temporal rejects a payload above 2 MB, and may terminate the workflow that sent it."""

KEPT_MAX: Final = 250_000
"""The limit for the arguments, `before` value and response of a write, which travel again to its undo."""

_TEXT_MAX: Final = 4000


def tool_activity(runtime: str, tool: Tool, hook: str) -> str:
    """Return the activity type of a tool's function ("call") or of one of its hooks."""
    return f"{runtime}.{tool.name}.{hook}"


def size_of(value: object) -> int:
    """Return the bytes that a JSON value takes in a payload."""
    return len(json.dumps(value))


def size_problem(value: object, limit: int) -> str | None:
    """Describe a JSON value that exceeds `limit` bytes; None if it fits."""
    size = size_of(value)
    return f"{size} bytes of JSON, and the limit on Temporal is {limit}" if size > limit else None


def without_data(case: Case) -> Case:
    """Shorten a case that would not fit into a payload. Its references, keys and instructions remain."""
    steps = tuple(replace(step, args={}, before=None, answer=None) for step in case.steps)
    note = "The arguments and responses are too large for a case. They are in the workflow's history."
    return replace(case, steps=steps, notes=(*case.notes, note))


def encode_result(tool: Tool, hook: str, result: object) -> dict[str, Any]:
    """Convert what a tool or hook returned. Raise `NotApplied` if a read has no JSON form."""
    if hook == "undo":
        return {"value": None}
    if hook == "before" or (hook == "call" and tool.cls is EffectClass.READ):
        return {"value": _whole(result, KEPT_MAX if hook == "before" else PAYLOAD_MAX)}
    if hook == "call":
        return {"answer": _encode_response(result, tool.ref)}
    if isinstance(result, Found):
        return {"found": _encode_response(result.answer, tool.ref)}
    if isinstance(result, Unseen):
        return {"unseen": result.value}
    # The engine rejects anything else, and only quotes it.
    return {"value": result if isinstance(result, bool | None) else f"a {type(result).__name__}"}


def decode_result(result: dict[str, Any]) -> Any:
    """Rebuild what `encode_result` converted."""
    if "answer" in result:
        return SerializedResponse(*result["answer"])
    if "found" in result:
        return Found(SerializedResponse(*result["found"]))
    if "unseen" in result:
        return Unseen(result["unseen"])
    return result["value"]


def _whole(result: object, limit: int) -> Any:
    value, _, lost = serialize_response(result)
    problem = "it holds a secret type" if holds_secret(result) else lost or size_problem(value, limit)
    if problem:
        raise NotApplied(f"its result cannot reach the workflow ({problem}). Return only the JSON it needs")
    return value


def _encode_response(response: object, ref: str | None) -> list[Any]:
    """Convert the response of a write. It has been applied, so whatever is lost, the reference is kept."""
    value, found, note = serialize_response(response, ref)
    if problem := size_problem(value, KEPT_MAX):
        value = None if ref is None else with_value_at(None, reference_path(value, ref), found)
        note = f"the response was omitted: it has {problem}"
    return [value, found, note]


def encode_error(
    error: Exception, *, text: str, verdict: Verdict, retry_after: float | None, ref: str | None
) -> exceptions.ApplicationError:
    """Return the failure of an activity. The text is a detail, because codecs do not encrypt the message."""
    name = type(error).__name__
    details: dict[str, Any] = {
        "name": name,
        "text": encodable(text[:_TEXT_MAX]),
        "verdict": verdict.value,
        "retry_after": retry_after,
    }
    if isinstance(error, PartialEffect):
        details["partial"] = _encode_response(error.answer, ref)
    elif isinstance(error, NothingToUndo):
        details["nothing_to_undo"] = True
    elif is_incomplete(error):
        details["incomplete"] = True
    return exceptions.ApplicationError(f"{name} ({verdict})", details, type=_FAILED, non_retryable=True)


def decode_error(failure: exceptions.ActivityError) -> Classified:
    """Return the error that the engine is to see. Without a verdict, the attempt may still be running."""
    cause = failure.cause
    if isinstance(cause, exceptions.ApplicationError) and cause.type == _FAILED:
        return _rebuild(cause.details[0])
    if isinstance(cause, exceptions.TimeoutError):
        if cause.type is exceptions.TimeoutType.SCHEDULE_TO_START:
            return key_expired()
        return classified("ActivityTimeout", "its worker has died or is still running it", Verdict.AMBIGUOUS)
    if isinstance(cause, exceptions.ApplicationError) and _is_unregistered(cause, failure.activity_type):
        text = f"the worker has no {failure.activity_type}. Pass it activities=runtime.activities"
        return classified("ActivityError", text, Verdict.TRANSIENT)
    return classified("ActivityError", str(cause or failure), Verdict.AMBIGUOUS)


def key_expired() -> Classified:
    """Return the error of an activity that was not started in time."""
    text = "no worker started it before its idempotency key expired"
    return classified("ActivityTimeout", text, Verdict.DEFINITE)


def classified(name: str, text: str, verdict: Verdict, *bases: type[Exception]) -> Classified:
    """Return an error with a verdict. Its class is called `name`, which results and cases quote."""
    error: Classified = type(name, (Classified, *bases), {})()
    error.args = (text,)
    error.verdict = verdict
    return error


def _rebuild(details: dict[str, Any]) -> Classified:
    kinds = {"partial": PartialEffect, "nothing_to_undo": NothingToUndo}
    bases = [kind for field, kind in kinds.items() if field in details]
    error = classified(details["name"], details["text"], Verdict(details["verdict"]), *bases)
    error.retry_after, error.is_incomplete = details["retry_after"], "incomplete" in details
    if isinstance(error, PartialEffect):
        error.answer = SerializedResponse(*details["partial"])
    return error


def _is_unregistered(cause: exceptions.ApplicationError, activity: str) -> bool:
    return cause.type == "NotFoundError" and cause.message.startswith(f"Activity function {activity} ")
