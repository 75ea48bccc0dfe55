"""Compare what a tool call has changed with what the annotations of its MCP tool promise."""

from collections.abc import Iterator
from itertools import pairwise
from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import ToolStep, steps_of
from sagaproof._checks.analysis.net_changes import NetChange, net_changes
from sagaproof._checks.analysis.repeated_state import RepeatedState, Span
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.protocol import Verdict, violated
from sagaproof._model.event import Hint, ToolRequested
from sagaproof._model.history import Call, History
from sagaproof._model.shown_state import is_guessed
from sagaproof._words import is_deletion

_CLAIMS: Final[dict[Hint, str]] = {
    "readOnlyHint": "{} has readOnlyHint, but it writes",
    "idempotentHint": "{} has idempotentHint, but the same call has a further effect",
    "destructiveHint": "{} has destructiveHint: false, but it deletes",
}


class Contradiction(NamedTuple):
    """A call by which a tool does what one of its hints rules out."""

    tool: str
    hint: Hint
    call: Call


def broken_hint(history: History) -> Verdict | None:
    """Return the violation if a tool breaks one of its hints."""
    for tool, hint, call in contradictions(history):
        # If only a convention says what a request does, the author of the tool knows better.
        if not call.operation.is_guess:
            done = f"applied {effect_text(call.effects[-1])}" if call.effects else "succeeded"
            return violated(_CLAIMS[hint].format(tool), because=f"{call_at(call)} {done}", calls=[call.index])
    return None


def contradictions(history: History) -> Iterator[Contradiction]:
    """Yield all that speaks against a hint, even if it rests on a guess."""
    hints = {request.tool: request.hints for request in history.of(ToolRequested) if request.hints}
    if not hints:
        return
    steps = steps_of(history)
    for step in steps:
        if "readOnlyHint" in hints.get(step.tool, ()):
            yield from (Contradiction(step.tool, "readOnlyHint", call) for call in _writes(history, step))
    if history.plan:
        return  # after a fault, a tool may clean up, and a second call may have work left to do
    alone = [step for step in steps if _is_alone(step, steps)]
    for step in alone:
        for hint in hints.get(step.tool, ()):
            deletions = () if hint == "idempotentHint" else _deletions(_span(history, step))
            yield from (Contradiction(step.tool, hint, call) for call in deletions)
    for first, again in pairwise(steps):
        is_repeat = (first.tool, first.args) == (again.tool, again.args) and first in alone and again in alone
        if is_repeat and first.requests[-1].outcome == "ok" and "idempotentHint" in hints.get(again.tool, ()):
            once, second = _span(history, first), _span(history, again)
            for surplus in RepeatedState(once._replace(until=second.until), once, second.since).surplus:
                yield Contradiction(again.tool, "idempotentHint", history.calls[surplus.effect.call])


def _writes(history: History, step: ToolStep) -> Iterator[Call]:
    effects = [effect for call in step.calls for effect in call.effects]
    return (history.calls[row.author.call] for row in net_changes(history, effects) if row.changed)


def _deletions(span: Span) -> Iterator[Call]:
    """Yield the calls that delete an object which is older than their tool call."""
    history = span.history
    for row in net_changes(history, span.effects):
        call = history.calls[row.author.call]
        if row.kind == "removed" and _is_deleted(row, call):
            yield call
    # A mock has no row for an object that the run has not created.
    for call in (history.calls[attempt.call] for attempt in span.attempts):
        is_of_older = call.operation.undoes and (call.undoes is None or call.undoes.call is None)
        if is_guessed(call.operation) and is_of_older and call.ok and is_deletion(call.operation.name):
            yield call


def _is_deleted(row: NetChange, call: Call) -> bool:
    """Return False for a row that only ceases to count, as a charge does when a refund is added."""
    if call.operation.is_commit:
        return not row.after and row.table.role == "business"
    return is_deletion(call.operation.name)


def _span(history: History, step: ToolStep) -> Span:
    return Span(history, step.requests[0].since, step.requests[0].until)


def _is_alone(step: ToolStep, steps: list[ToolStep]) -> bool:
    own = step.requests[0]
    others = (request for other in steps for request in other.requests if request is not own)
    return not any(other.since < own.until and own.since < other.until for other in others)
