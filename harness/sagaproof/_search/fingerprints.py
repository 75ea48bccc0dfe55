"""Reduce a history to hashable values that the pruning rules compare."""

from collections import Counter
from collections.abc import Hashable, Mapping
from decimal import Decimal
from itertools import pairwise
from typing import Any, NamedTuple

from sagaproof._checks.analysis.escalation_cause import failed_before
from sagaproof._checks.analysis.responses import POOR
from sagaproof._model.certainty import SILENT_FAULTS, says_not_applied
from sagaproof._model.event import (
    Applied,
    Called,
    ConcurrentWrite,
    Ended,
    Event,
    HandlerReturned,
    InvariantFailed,
    Landed,
    Notified,
    Paused,
    RecordDamaged,
    Relayed,
    Responded,
    Restarted,
    Sent,
    StateChanged,
    StoreWrite,
    ToolReturned,
    Woke,
)
from sagaproof._model.fault import Fault, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.masking import mask
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase, Point

_NO_FIELDS: frozenset[str] = frozenset()
_SCALARS = frozenset({str, int, bool, type(None)})


class Fingerprint(NamedTuple):
    """The observable behavior of a run.

    Attributes:
        trace: The signature, plus those properties of the faults that a saga is expected to remember.
        full_trace: The signature with the responses to faulted calls.
        cause: The errors whose text matters if the saga copies it into an escalation.
        escalated: Whether the saga escalated.
        reads_date: Whether the saga may have read the wall clock.
        reads_time: Whether the saga may have read any clock.
    """

    trace: Hashable
    full_trace: Hashable
    cause: Hashable
    escalated: bool
    reads_date: bool
    reads_time: bool


def fingerprint_of(history: History) -> Fingerprint:
    """Return the fingerprint of a run."""
    return Fingerprint(
        (signature(history), _successful_responses(history), _certainties(history)),
        signature(history, full=True),
        (_cause(history), _errors_of_unnamed_effects(history)),
        bool(history.cases),
        history.dated,
        history.timed or history.dated,
    )


def signature(history: History, *, faulted_in: History | None = None, full: bool = False) -> Hashable:
    """Return the calls, unfaulted responses, effects and ending of a run as one hashable value.

    Omits the kind of fault, the response to the faulted call, the classes and messages of errors (also in
    escalations) and all times. `faulted_in` also omits the responses at another history's faulted points, so
    that the two can be compared. `full` keeps the faulted responses, so that runs with equal signatures
    differ only in timing.
    """
    seen: list[Hashable] = []
    faulted = set() if faulted_in is None else _faulted(faulted_in)
    for event in history.events:
        if isinstance(event, Called):
            request = _request_fingerprint(event)
            seen.append((event.call, event.point, event.phase, request, event.key, event.retried_by))
            if event.fault is not None and not full:
                faulted.add((event.call, event.point))
        elif isinstance(event, Responded):
            if (event.call, event.point) not in faulted:
                seen.append((event.call, *_response_fingerprint(event, history)))
        elif isinstance(event, StateChanged):
            seen.append((event.call, event.is_foreign, _amounts(event)))
        else:
            part = _event_fingerprint(event)
            if part is not None:
                seen.append(part)
    return (tuple(seen), _overlap_durations(history))


def _overlap_durations(history: History) -> Hashable:
    """Return the duration of each process with overlapping calls, where waits decide the order."""
    durations: list[float] = []
    in_flight, began, overlap = 0, 0.0, False
    for event in history.events:
        if isinstance(event, Called):
            in_flight += 1
            overlap = overlap or in_flight > 1
        elif isinstance(event, Responded):
            in_flight -= 1
        elif isinstance(event, Restarted):
            if event.at_rest:
                break
            if overlap:
                durations.append(round(event.at - began, 1))
            in_flight, began, overlap = 0, event.at, False  # a crashed process gets no response
    if overlap:
        durations.append(round(history.events[min(history.ended_at, len(history.events) - 1)].at - began, 1))
    return tuple(durations)


def _certainties(history: History) -> Hashable:
    """Return what the faults leave the caller unsure of, which may change its behavior much later.

    This covers whether a write was applied, how it was refused (retry after a 429, once after a 401, never
    after a 422), and whether an irreversible call got no response, which forbids compensation. Timeouts
    between other calls count too: an outage that begins at one is over by the next.
    """
    return _timeouts_between(history), tuple(
        (one.point, _certainty(FAULTS[one.fault], history.operations[one.point.operation]))
        for one in history.plan.faults
    )


def _timeouts_between(history: History) -> int:
    """Count the retries that timed out after another call was made since the previous attempt."""
    return sum(
        later.fault is not None and FAULTS[later.fault].learnt is Observed.TIMEOUT
        for earlier, later in pairwise(history.of(Called))
        if later.point.attempt > 1 and later.call != earlier.call
    )


def _certainty(fault: Fault, operation: Operation) -> Hashable:
    applied = operation.writes and (says_not_applied(fault), fault.learnt in POOR)
    in_doubt = operation.cls is EffectClass.IRREVERSIBLE and fault.name in SILENT_FAULTS
    return (applied, _refusal(fault), in_doubt)


def _cause(history: History) -> Hashable:
    """Return the responses that triggered compensation. Checks search escalations for their text."""
    failed = failed_before(history, history.unwind_began) if history.undo_calls else ()
    return frozenset(
        (response.learnt, response.status) for call in failed if (response := call.last_told) is not None
    )


def _errors_of_unnamed_effects(history: History) -> Hashable:
    """Return the calls without a key that were applied and got an error status.

    An escalation can name their effects only by the operation. Whether the text of an error does that
    depends on whether it is about a status or about the connection.
    """
    return frozenset(
        response.call
        for response in history.of(Responded)
        if response.learnt == Observed.STATUS
        and any(effect.key is None for effect in history.calls[response.call].effects)
    )


def _refusal(fault: Fault) -> int | None:
    """Return the status with which a fault refuses a call, if any."""
    status = fault.status
    return status if fault.learnt is Observed.STATUS and status is not None and status < 500 else None


def _successful_responses(history: History) -> tuple[Hashable, ...]:
    """Return the successful responses to faulted calls, with None for the failed ones.

    The saga may use them much later, for example as the reference for a compensation.
    """
    faulted = _faulted(history)
    return tuple(
        _response_fingerprint(event, history) if event.ok else None
        for event in history.of(Responded)
        if (event.call, event.point) in faulted
    )


def _request_fingerprint(called: Called) -> Hashable:
    return None if called.phase is Phase.ESCALATE else mask(called.args, _NO_FIELDS)


def _response_fingerprint(response: Responded, history: History) -> tuple[Hashable, ...]:
    """Fingerprint a response. For an escalation, only the status counts."""
    if history.operations[response.point.operation].escalates:
        return (response.learnt, response.status)
    return (response.learnt, response.status, _without_timestamps(response.body, history.moments))


def _without_timestamps(value: Any, moments: frozenset[str]) -> Hashable:
    """Remove timestamps from a response."""
    if isinstance(value, (dict, Mapping)):
        return frozenset(
            [
                (name, inner if inner.__class__ in _SCALARS else _without_timestamps(inner, moments))
                for name, inner in value.items()
                if name not in moments or not isinstance(inner, str)
            ]
        )
    return (
        tuple(_without_timestamps(one, moments) for one in value)
        if isinstance(value, list)
        else mask(value, _NO_FIELDS)
    )


def _event_fingerprint(event: Event) -> Hashable:
    """Fingerprint an event other than a call or response, or return None if it is irrelevant."""
    part: Hashable = None
    match event:
        case Applied(effect=effect):
            part = (effect.call, effect.ref, effect.amount, effect.undoes, event.late, event.again)
        case Landed():
            part = (event.call, event.outcome)
        case ConcurrentWrite():
            part = (event.call, event.kind)
        case StoreWrite() | RecordDamaged():
            part = (event.point, event.kept if isinstance(event, StoreWrite) else event.harm)
        case Sent() | Notified() | HandlerReturned():
            part = _message_fingerprint(event)
        case Restarted() | Paused() | Woke() | Relayed():
            part = event[1:]
        case ToolReturned():
            part = (event.step, event.outcome)
        case InvariantFailed():
            part = (event.system, event.invariant)
        case Ended(ending=ending):
            part = (ending.how, ending.claim, tuple(link.call for link in ending.errors))
        case _:
            pass
    return part


def _amounts(event: StateChanged) -> Hashable:
    """Count the changes of the state by what they add. Paths and other values may have ids or times."""
    amounts: Counter[Hashable] = Counter()
    for _, _, before, after in event.shifts:
        if isinstance(before, int | Decimal) and isinstance(after, int | Decimal):
            amounts[after - before] += 1
        else:
            amounts[before is None, after is None] += 1
    return frozenset(amounts.items())


def _message_fingerprint(event: Sent | Notified | HandlerReturned) -> tuple[Hashable, ...]:
    """Fingerprint the sending, delivery or handling of a system's event."""
    if isinstance(event, HandlerReturned):
        return (event.point, event.claim, event.error.partition(":")[0])
    late = event.late if isinstance(event, Notified) else None
    return (event.__class__.__name__, event.point, event.type, late)


def _faulted(history: History) -> set[tuple[int, Point]]:
    return {(e.call, e.point) for e in history.events if isinstance(e, Called) and e.fault is not None}
