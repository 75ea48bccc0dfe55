"""Work out what follows when a fault keeps the result of a tool from the agent's model."""

from collections.abc import Iterator

from sagaproof._checks.analysis.agent_steps import can_roll_back, step_of, steps_of
from sagaproof._checks.analysis.committed_rows import rows_differ
from sagaproof._checks.fate.record import Repeat
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Called, ToolReturned
from sagaproof._model.fault_table import FAULTS, LAST_CALL_CUT
from sagaproof._model.history import Call, History
from sagaproof._model.operation import MCP_RESULT
from sagaproof._model.tool_calls import has_key


def repeats_between(history: History, first: int, again: int) -> Iterator[Repeat]:
    """Yield each reason for which the model requested its work again between two positions."""
    for at, relayed in history.failed_relays.items():
        if not first < at < again:
            continue
        if relayed.point.operation == MCP_RESULT.full:
            yield Repeat.LOST_RESULT
        elif any(at < rerun < again for rerun in history.reruns_at):
            yield Repeat.RESEND if relayed.caller_tried_again else Repeat.RERUN


def has_key_argument(history: History, call: Call) -> bool:
    """Return whether the tool call that made a call had an argument by which to recognize its repetition."""
    step = step_of(steps_of(history), call)
    return step is not None and has_key(step.args)


def repeated_commits(history: History) -> Iterator[list[Effect]]:
    """Yield the commits that were made a second time for one tool call, if that shows in the final rows."""
    if not history.failed_relays or history.claim is not Claim.COMPLETED or not rows_differ(history):
        return
    steps = steps_of(history)
    earlier: dict[tuple[int, str], Effect] = {}
    for commit in history.commits:
        call = history.calls[commit.call]
        step = step_of(steps, call)
        tables = (history.tables[commit.system, change.table] for change in commit.changes)
        if step is None or history.is_hollow(commit) or all(table.role != "business" for table in tables):
            continue
        # The rows of a repetition may have new ids, so a commit is identified by its step and its line of
        # code.
        first = earlier.setdefault((step.requests[0].since, call.first.site), commit)
        if any(repeats_between(history, history.applied_at[first.id], call.started)):
            yield [first, commit]


def interrupted_at(history: History) -> int | None:
    """Return the position at which a fault ended an agent's task, although its last tool call had run."""
    if not history.asked_at or not history.plan:
        return None
    last_request = history.asked_at[-1]
    for at, relayed in history.failed_relays.items():
        is_last = at > last_request or relayed.fault == LAST_CALL_CUT  # which the next turn precedes
        if is_last and relayed.point.operation != MCP_RESULT.full and not relayed.was_resent:
            return at
    # A client that is cancelled gets no result, while the tool of an MCP server may run to its end.
    turn = history.events[last_request:]
    has_no_result = any(isinstance(event, ToolReturned) and event.outcome != "ok" for event in turn)
    if not has_no_result or can_roll_back(history):
        return None
    for at, event in enumerate(turn, last_request):
        if isinstance(event, Called) and event.fault and FAULTS[event.fault].family == "cancel":
            return at
    return None


def is_unknown_to_model(history: History, call: Call) -> bool:
    """Return whether only the model keeps track of a call of an interrupted agent, and never learned of it.

    To the caller of such an agent, that is the same as a lost response from the service.
    """
    has_reacted = history.claim is not Claim.RAISED or bool(history.undo_calls)
    return call.started > history.asked_at[-1] and not has_reacted and not can_roll_back(history)
