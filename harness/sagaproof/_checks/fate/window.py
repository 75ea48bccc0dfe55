"""Recognize a failure between a call and the record that tells a later delivery of that call.

Without an idempotency key the two cannot be made atomic. A saga that records after the call repeats it after
such a failure (at least once), and one that records before the call loses it (at most once).
"""

from collections.abc import Iterable

from sagaproof._checks.fate.markers import marker_of
from sagaproof._model.certainty import is_inconclusive
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Event, Redelivered, Restarted, StoreWrite
from sagaproof._model.history import Arrival, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import Operation


def takes_key(operation: Operation) -> bool:
    """Return whether the service can recognize a repeated request."""
    return operation.keyed or "idempotent" in operation.traits


def is_in_window(history: History, effect: Effect, attempt: Arrival) -> bool:
    """Return whether the delivery that made this attempt ended before it could record the call."""
    fault_free = history.twin or history
    # This delivery may have ended early, so only the fault-free run shows whether a record follows the call.
    meaning = history.meaning(effect)
    usual = next((wanted for wanted in fault_free.effects if fault_free.meaning(wanted) == meaning), None)
    if usual is None:
        return False
    has_failed = attempt.told is None or not attempt.told.ok
    record = _first_write(fault_free, fault_free.events[fault_free.applied_at[usual.id] :])
    if record is None or not _is_record(fault_free, record, usual):
        # A marker that is released after each failure amounts to a record of each success.
        return has_failed and _is_marker(fault_free, _write_before(fault_free, usual))
    if has_failed:
        return True  # whatever it did next, it had no success to record
    for event in history.events[attempt.position + 1 :]:
        if isinstance(event, Restarted | Redelivered):
            return True
        is_stored = isinstance(event, StoreWrite) and event.kept
        is_next_effect = isinstance(event, Applied) and event.effect.call != attempt.called.call
        if is_stored or is_next_effect:
            return False  # the record was written, and was not used; or the saga went on without it
    return False


def is_lost_in_window(history: History, wanted: Effect) -> bool:
    """Return whether an effect of the fault-free run was recorded in advance, and then may have been sent."""
    fault_free = history.twin or history
    if not history.restarted or takes_key(fault_free.operations[wanted.full]):
        return False
    record = _write_before(fault_free, wanted)
    if record is None or not (_is_record(fault_free, record, wanted) or _is_marker(fault_free, record)):
        return False
    # After an error that proves that nothing was sent, the saga could have removed the record.
    for call in history.calls:
        response = call.last_told
        if not call.ok and response is not None and not is_inconclusive(response):
            return False
    return True


def _write_before(history: History, effect: Effect) -> Called | StoreWrite | None:
    return _first_write(history, reversed(history.events[: history.calls[effect.call].started]))


def _is_marker(history: History, write: Called | StoreWrite | None) -> bool:
    return isinstance(write, Called) and any(map(marker_of, history.calls[write.call].effects))


def _first_write(history: History, events: Iterable[Event]) -> Called | StoreWrite | None:
    for event in events:
        if isinstance(event, StoreWrite):
            return event
        if isinstance(event, Called) and history.calls[event.call].operation.writes:
            return event
    return None


def _is_record(history: History, write: Called | StoreWrite, effect: Effect) -> bool:
    """Return whether a write goes to the saga's own store, or stores the effect's id in another service."""
    if isinstance(write, StoreWrite):
        return True
    operation = history.calls[write.call].operation
    if operation.is_commit:
        return True
    return operation.system != effect.system and mentions(words_of(write.args), effect.ref)
