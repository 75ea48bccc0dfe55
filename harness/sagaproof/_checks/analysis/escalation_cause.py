"""Find out whether the escalations describe the failure that caused them."""

from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._checks.analysis.agent_steps import got_over, steps_of
from sagaproof._checks.analysis.crash import deaths, last_note
from sagaproof._checks.analysis.responses import error_code, is_poor
from sagaproof._checks.analysis.uncertainty import is_found
from sagaproof._model.event import Responded
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.mentions import words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

_UNREADABLE: Final = ("unreadable", "json", "decode", "html", "expecting value")
"""Words for an unreadable response. The last is from the standard library's `JSONDecodeError`."""

_NAMES_OF: Final[dict[str, tuple[str, ...]]] = {
    Observed.TIMEOUT: ("timeout", "timed out", "time-out", "no answer"),
    Observed.RESET: ("reset", "connection", "disconnect"),
    Observed.REFUSED: ("refused", "connect"),
    Observed.TORN: ("torn", "incomplete", "reset", "json", "protocol"),
    Observed.CANCELLED: ("cancel",),
    Observed.GARBAGE: _UNREADABLE,
    Observed.EMPTY: _UNREADABLE,
    Observed.ACCEPTED: ("accepted",),
    Observed.REDIRECT_DOWN: ("redirect", "refused", "connect", *_UNREADABLE),
    Observed.REDIRECT_FORBIDDEN: ("redirect", "403", "forbidden", *_UNREADABLE),
}


def failed_before(history: History, began: int) -> Iterator[Call]:
    """Return the calls that had failed when compensation began, ordered by their last results.

    A call does not count if a lookup showed that it was applied, if its response was only incomplete, or if
    the agent tolerated its failure. Neither does a failed read if the process crashed before its next durable
    write, if the saga was cancelled meanwhile, or if recovery continued without it.
    """
    over = got_over(history)
    failed = [
        (arrival.told_position, call.index)
        for call in history.calls
        if call.phase is Phase.FORWARD
        and not 0 <= call.answered < began
        and not is_found(history, call, began)
        and not any(one.told is not None and is_poor(one.told) for one in call.arrivals)
        for arrival in call.arrivals
        if arrival.told is not None and arrival.told_position < began and arrival.told_position not in over
        if call.operation.cls is not EffectClass.READ or not _is_moot(history, arrival, began)
    ]
    return (history.calls[index] for _, index in sorted(failed))


def _is_moot(history: History, read: Arrival, began: int) -> bool:
    """Return whether a failed read cannot be what made the saga give up."""
    return (
        _died_with(history, read.told_position, began)
        or _outlived_cancellation(history, read)
        or _recovered_without(history, read, began)
    )


def _recovered_without(history: History, read: Arrival, began: int) -> bool:
    """Return whether a read failed after a restart, as a lookup may, and a write succeeded afterwards."""
    if read.called.point.restart == 0:
        return False
    writes = (call for call in history.calls if call.phase is Phase.FORWARD and call.operation.writes)
    # Each attempt counts, since recovery may repeat a write that had already succeeded before the crash.
    return any(
        attempt.told is not None
        and attempt.told.ok
        and read.told_position < attempt.position < attempt.told_position < began
        for call in writes
        for attempt in call.arrivals
    )


def _outlived_cancellation(history: History, late: Arrival) -> bool:
    """Return whether a thread got this response after a cancellation, at the call or earlier in its step."""
    if late.told is None or late.told.learnt == Observed.CANCELLED:
        return False
    unknown = (one for step in steps_of(history) for one in step.requests if one.outcome == "unknown")
    since = min((r.since for r in unknown if r.since < late.position < r.until), default=late.position)
    faults = (
        FAULTS.get(arrival.called.fault or "")
        for call in history.calls
        for arrival in call.arrivals
        if since <= arrival.position <= late.position
    )
    return any(fault is not None and fault.family == "cancel" for fault in faults)


def _died_with(history: History, at: int, before: int) -> bool:
    """Return whether the process crashed between two positions, before it could record a failure at `at`.

    An agent reacts to a failure only when its whole turn has returned, so earlier writes do not count.
    """
    if not history.restarted:
        return False
    death = next((death for death in deaths(history) if at < death < before), None)
    if death is None:
        return False
    turn = (
        request
        for step in steps_of(history)
        for request in step.requests
        if request.since < at < request.until
    )
    return last_note(history, death) < max((request.until for request in turn), default=at)


def is_spoken_of(history: History, failed: Sequence[Call]) -> bool:
    """Return whether an escalation describes the failure of one of these calls.

    If only a crashed process saw the error, naming the call is enough. If only a thread that outlived a
    cancellation saw it, naming the cancellation is enough.
    """
    if any(map(history.is_tool_escalated, failed)):  # as good as the name of the operation
        return True
    text = " ".join(word.lower() for case in history.cases for word in words_of(case.args))
    return any(
        name and name.lower() in text
        for call in failed
        for arrival in call.arrivals
        if arrival.told is not None
        for name in (
            *_names(call, arrival.told),
            *(call.keys if history.restarted else ()),
            *(_NAMES_OF[Observed.CANCELLED] if _outlived_cancellation(history, arrival) else ()),
        )
    )


def names_timeout(text: str) -> bool:
    """Return whether a text says that a call has timed out."""
    return any(name in text.lower() for name in _NAMES_OF[Observed.TIMEOUT])


def _names(call: Call, request: Responded) -> tuple[str, ...]:
    """Return the words that could describe a failure: the operation, status, code or kind of error."""
    status = "" if request.status is None else str(request.status)
    return (
        call.operation.name,
        status,
        error_code(request),
        request.raised,
        *_NAMES_OF.get(request.learnt, ()),
    )
