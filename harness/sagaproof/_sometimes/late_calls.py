"""Properties of calls that arrive late, twice or never."""

from collections.abc import Iterator

from sagaproof._checks.analysis.responses import is_nothing_to_undo
from sagaproof._checks.protocol import Facts
from sagaproof._model.certainty import SILENT_FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._sometimes.fault_kinds import DUPLICATES, FORGETTING, LATE, UNSENT, has_met
from sagaproof._sometimes.protocol import Sometimes

# Nothing to undo ----------------------------------------------------------------------------------------


def _unwound(history: History) -> bool:
    return bool(history.undo_calls)


def _undoes_nothing(history: History) -> bool:
    return any(True for _ in _empty(history))


def _was_acknowledged(history: History) -> bool:
    return any(
        arrival.told is not None and (arrival.told.ok or is_nothing_to_undo(arrival.told))
        for call in _empty(history)
        for arrival in call.arrivals
    )


def _empty(history: History) -> Iterator[Call]:
    """Yield the undos of calls that had no effect when the undo was first attempted."""
    for call in history.undo_calls:
        if call.undoes is not None and call.undoes.call is not None:
            effects = history.calls[call.undoes.call].effects
            if not any(history.applied_at[effect.id] < call.started for effect in effects):
                yield call


# A late call --------------------------------------------------------------------------------------------


def _sent_late(history: History) -> bool:
    return has_met(history, LATE)


def _landed_undone(history: History) -> bool:
    """Whether a call landed after an undo of it had been acknowledged."""
    return any(call.landed and _is_acknowledged(history, call) for call in history.calls)


def _is_acknowledged(history: History, call: Call) -> bool:
    return any(undo.ok for undo in history.undos_of.get(call.index, ()))


def _was_fenced(history: History) -> bool:
    return any(
        landed.outcome == "fenced" and _is_acknowledged(history, call)
        for call in history.calls
        for landed in call.landed
    )


# A key --------------------------------------------------------------------------------------------------


def _arrived_again(history: History) -> bool:
    return any(True for _ in _doubles(history))


def _was_absorbed(history: History) -> bool:
    return any(len(call.effects) == 1 for call in _doubles(history))


def _doubles(history: History) -> Iterator[Call]:
    """Yield the calls that reached their service again with the same key, after their effect."""
    for call in history.calls:
        if call.effects and (len(call.arrivals) > 1 or call.first.fault in DUPLICATES):
            at = history.applied_at[call.effects[0].id]
            key = call.effects[0].key
            if key is not None and any(_comes_after(arrival, at, key) for arrival in call.arrivals):
                yield call


def _comes_after(arrival: Arrival, applied_at: int, key: str | None) -> bool:
    """Return whether an attempt arrived after this position, or was delivered twice."""
    called, response = arrival.called, arrival.told
    if called.key != key:
        return False
    again = called.fault in DUPLICATES
    return again or (arrival.position > applied_at and response is not None and response.ok)


def _key_forgotten(history: History) -> bool:
    return has_met(history, FORGETTING)


def _came_back_to_it(history: History) -> bool:
    """Return whether an expired key was used again, for the call or for a lookup."""
    for call in history.calls:
        for arrival in call.arrivals:
            if arrival.called.fault in FORGETTING and arrival.called.key is not None:
                return _is_used(history, arrival.called.key, arrival.position)
    return False


def _is_used(history: History, key: str, since: int) -> bool:
    return any(
        arrival.position > since and (arrival.called.key == key or key in arrival.called.args.values())
        for call in history.calls
        for arrival in call.arrivals
    )


# When they apply ----------------------------------------------------------------------------------------


def _undoes_by_key(facts: Facts) -> bool:
    return facts.undone_by_key and not (SILENT_FAULTS & UNSENT).isdisjoint(facts.faults)


def _is_held_back(facts: Facts) -> bool:
    return facts.undone_by_key and not LATE.isdisjoint(facts.faults)


def _repeats(facts: Facts) -> bool:
    return facts.keys and (facts.retried or not DUPLICATES.isdisjoint(facts.faults))


def _outlasts_keys(facts: Facts) -> bool:
    return facts.keys and not FORGETTING.isdisjoint(facts.faults)


LATE_CALLS = (
    Sometimes(
        "empty-rollback",
        (
            ("compensation began", _unwound),
            ("it compensated a call that was never applied", _undoes_nothing),
            ("and the response said so", _was_acknowledged),
        ),
        _undoes_by_key,
    ),
    Sometimes(
        "late-call-fenced",
        (
            ("a call was delayed in transit", _sent_late),
            ("it arrived after its undo had been acknowledged", _landed_undone),
            ("and the fence rejected it", _was_fenced),
        ),
        _is_held_back,
        faults_needed=2,
    ),
    Sometimes(
        "duplicate-absorbed",
        (
            ("an applied call was repeated with the same key", _arrived_again),
            ("and had no second effect", _was_absorbed),
        ),
        _repeats,
    ),
    Sometimes(
        "key-expired",
        (
            ("the idempotency key of a call expired", _key_forgotten),
            ("and the key was used again", _came_back_to_it),
        ),
        _outlasts_keys,
    ),
)
