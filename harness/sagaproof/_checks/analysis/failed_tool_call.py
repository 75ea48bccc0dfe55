"""Find the tool call in which the only fault of a run has kept a call from taking effect."""

from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import can_roll_back
from sagaproof._model.event import ToolRequested, ToolReturned
from sagaproof._model.fault import Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.point import Point
from sagaproof._words import nouns

_FAULTS: Final = frozenset({"422", "503", "503-html", "refused", "timeout"})


class FailedToolCall(NamedTuple):
    """The first attempt at a tool call that succeeds without the fault.

    Attributes:
        before: Its calls before the failed one.
        failed: The call that has no effect, and that the tool does not repeat with success.
        unusual: Its later writes with an operation that it does not use without the fault.
        ended_at: The position of its result.
        is_ok: Whether the model is told that it has succeeded.
    """

    before: list[Call]
    failed: Call
    unusual: list[Call]
    ended_at: int
    is_ok: bool


def failed_tool_call(history: History) -> FailedToolCall | None:
    """Return the last tool call of the fault-free run, if it runs alone and one of its calls fails for good.

    An agent with a rollback may still repair what that tool call has done, so its runs have none.
    """
    usual = history.twin
    if usual is None or not usual.asked_at or len(history.plan) != 1 or can_roll_back(history):
        return None
    injection, began = history.plan[0], usual.asked_at[-1]
    if injection.fault not in _FAULTS or FAULTS[injection.fault].applied is not Application.NO:
        return None
    if not _is_alone(history, usual, began) or not _result(usual, began)[1]:
        return None
    ended_at, is_ok = _result(history, began)
    calls = [call for call in history.calls if began < call.started < ended_at]
    failed = next((call for call in calls if _reaches(call, injection.point, ended_at)), None)
    if failed is None or 0 <= failed.answered < ended_at:
        return None
    usual_operations = {call.operation.full for call in usual.calls if call.started > began}
    later_writes = [call for call in calls if call.index > failed.index and call.operation.writes]
    return FailedToolCall(
        before=[call for call in calls if call.index < failed.index],
        failed=failed,
        unusual=[call for call in later_writes if call.operation.full not in usual_operations],
        ended_at=ended_at,
        is_ok=is_ok,
    )


def _is_alone(history: History, usual: History, began: int) -> bool:
    """Return whether both runs make the same tool call at a position, and no other in its turn."""
    if began not in history.asked_at or began + 1 in history.asked_at or began - 1 in usual.asked_at:
        return False
    request, usual_request = history.events[began], usual.events[began]
    assert isinstance(request, ToolRequested)
    assert isinstance(usual_request, ToolRequested)
    return (request.tool, request.args) == (usual_request.tool, usual_request.args)


def _result(history: History, began: int) -> tuple[int, bool]:
    """Return the position at which a tool call ends, and whether it reports success."""
    for at, event in enumerate(history.events[began:], start=began):
        if isinstance(event, ToolReturned):
            return at, event.outcome == "ok"
    return history.ended_at, False


def _reaches(call: Call, point: Point, until: int) -> bool:
    return any(arrival.called.point == point and arrival.position < until for arrival in call.arrivals)


def is_taken_back(history: History, call: Call, at: int) -> bool:
    """Return whether a call has only effects that undo a step, or that are undone before a position."""
    return bool(call.effects) and all(
        effect.undoes is not None or history.is_undone_before(effect, at) for effect in call.effects
    )


def subject_of(call: Call) -> frozenset[str]:
    """Return the nouns that say what a call is about, such as `card` for `delete_card`."""
    # All reads of a service may be one operation, and then only the path says what one is about.
    path = call.first.args.get("request") or call.first.args.get("path")
    if path and not call.operation.writes:
        return frozenset(nouns(str(path)))
    return frozenset(nouns(call.operation.name)[1:])
