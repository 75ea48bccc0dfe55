"""`errors-classified`: permanent errors are not retried, and retries respect Retry-After."""

from itertools import pairwise
from typing import Final

from sagaproof._checks.analysis.responses import is_nothing_to_undo, response_text
from sagaproof._checks.analysis.retries import due, too_soon
from sagaproof._checks.analysis.wording import call_at, call_text, times_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.certainty import is_definite
from sagaproof._model.event import (
    HandlerReturned,
    Notified,
    Responded,
    StoreWrite,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.fault import Observed
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._model.tool_calls import may_be_of_two_requests

_MAY_PASS: Final = frozenset({412, 421, 423, 425, 428, 429, 477})
"""Definite 4xx after which the same request may succeed: a precondition, a lock, too early, too often."""

_CREDENTIALS: Final = frozenset({401, 403, 407})
"""4xx that new credentials may fix once (RFC 9110, 15.5.2, 15.5.4, 15.5.8)."""

_UNPAUSED_MAX: Final = 10
"""Attempts without any wait; a few are common, and right where a connection was reset."""

_AT_ONCE_S: Final = 0.05
"""Attempts no further apart than this, from arrival to arrival, have nothing between them but the call."""


class ErrorsClassified(Builtin):
    """Permanent and transient errors are handled differently.

    A call that was permanently rejected (any 4xx except 408, 409, 412, 421, 423, 425, 428 and 429) is not
    repeated unchanged, unless a write in between may have fixed the cause. Credentials may be renewed once
    (401, 403, 407). A read or an undo may be repeated after 404. A rejection that follows another kind of
    failure is not treated as final. After a 429 with Retry-After, in seconds or as a date, the next attempt
    waits at least that long. No call is made more than ten times in a row without a wait. Reached when a call
    was permanently rejected, or retried after a Retry-After.
    """

    slug = "errors-classified"
    traits = Traits(
        "strict",
        Mistake.BLIND_RETRY,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=22,
        best_effort="exempt",
        illustrates=Mistake.BLIND_RETRY,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run has a permanently rejected call."""
        return bool(facts.faults & {"422", "403"})

    def judge(self, history: History) -> Verdict:
        """Check each call that did not succeed at once."""
        if history.smooth:
            return NOT_REACHED
        reached = False
        for call in history.calls:
            if call.ok and len(call.arrivals) == 1:
                continue
            verdict = None
            if len(call.arrivals) > 1:
                verdict = _again_refused(history, call) or too_soon(history, call) or _unpaused(call)
            if verdict is not None and not history.is_usual_twice(call):
                return verdict
            reached = reached or any(_is_reached(call, arrival) for arrival in call.arrivals)
        return HELD if reached else NOT_REACHED


def _is_reached(call: Call, arrival: Arrival) -> bool:
    response = arrival.told
    waited = arrival is not call.arrivals[-1] and due(call, arrival) is not None
    return response is not None and (_is_for_good(call, response) or waited)


def _is_for_good(call: Call, response: Responded) -> bool:
    """Whether a call was rejected in a way that no retry can change."""
    if response.learnt != Observed.STATUS or not is_definite(response):
        return False
    if (call.phase is Phase.UNDO or call.operation.undoes) and is_nothing_to_undo(response):
        return False  # a delayed request may have arrived by the next attempt
    return response.status not in _MAY_PASS and not (
        response.status == 404 and call.operation.cls is EffectClass.READ
    )


def _again_refused(history: History, call: Call) -> Verdict | None:
    renewed = False
    for before, after in pairwise(call.arrivals):
        response = before.told
        if response is None or response.learnt != Observed.STATUS or not is_definite(response):
            return None  # it may have been applied, or the failure is of another kind
        if _is_new_intent(history, before, after):
            renewed = False  # a new request, such as from another process, may renew them too
            continue
        if not _is_for_good(call, response):
            continue
        if response.status in _CREDENTIALS and not renewed:
            renewed = True
            continue
        return violated(
            f"{call_text(call)} was retried after a permanent rejection",
            because=f"{call_at(call)} got {response_text(response)}, and the same request was sent again",
            calls=[call.index],
        )
    return None


def _is_new_intent(history: History, before: Arrival, after: Arrival) -> bool:
    """Whether a restart, a new key, a step's start or end, an event or a write is between two attempts."""
    one, other = before.called, after.called
    if (one.point.restart, one.key, one.activity) != (other.point.restart, other.key, other.activity):
        return True
    if after.position < before.told_position:
        return True  # concurrent: sent before the rejection arrived
    between = history.events[before.told_position : after.position]
    causes = ToolRequested | ToolReturned | StoreWrite | Notified | HandlerReturned
    if any(isinstance(event, causes) for event in between):
        return True
    if may_be_of_two_requests(history.events, before, after):
        return True
    if any(before.told_position < at < after.position for at in history.applied_at):
        return True
    # For all that the saga knows, a write that got a timeout or a 5xx was applied too.
    return any(
        isinstance(event, Responded)
        and history.operations[event.point.operation].writes
        and not event.ok
        and not is_definite(event)
        for event in between
    )


def _unpaused(call: Call) -> Verdict | None:
    """Report a long run of retries without a wait. Shorter runs do not count as reaching the check."""
    if len(call.arrivals) <= _UNPAUSED_MAX:
        return None
    row = 1
    for before, after in pairwise(call.arrivals):
        response = before.told
        apart = after.called.at - before.called.at > _AT_ONCE_S
        row = 1 if apart or response is None or response.ok else row + 1
        if row > _UNPAUSED_MAX:
            return violated(
                f"made {times_text(row)} at {call_text(call)} with no backoff",
                because=f"{call_at(call)} got {response_text(response)} on the previous attempt",
                calls=[call.index],
            )
    return None
