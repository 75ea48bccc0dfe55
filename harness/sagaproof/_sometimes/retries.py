"""Properties of faults that a retry overcomes: outages, rate limits and expired credentials."""

from collections.abc import Iterator
from itertools import pairwise

from sagaproof._checks.analysis.crash import CRASHES
from sagaproof._checks.analysis.retries import due
from sagaproof._checks.protocol import Facts
from sagaproof._model.claim import Claim
from sagaproof._model.history import Arrival, History
from sagaproof._sometimes.fault_kinds import AUTH, RATE_LIMITS, has_met
from sagaproof._sometimes.protocol import Sometimes


def _failed(history: History) -> bool:
    return bool(history.plan) and (not history.smooth or history.restarted)


def _completed(history: History) -> bool:
    return history.claim is Claim.COMPLETED


def _is_as_without(history: History) -> bool:
    return history.is_like_twin or history.net == (history.twin or history).net


def _can_get_over_it(facts: Facts) -> bool:
    return Claim.COMPLETED in facts.claims and (facts.retried or not CRASHES.isdisjoint(facts.faults))


COMPLETING = (
    Sometimes(
        "completed-through-a-fault",
        (
            ("a call failed, or the process crashed", _failed),
            ("the saga still completed", _completed),
            ("with the same final state as without faults", _is_as_without),
        ),
        _can_get_over_it,
    ),
)


_ROUNDING_S = 0.001
_UNAUTHORIZED = 401


def _was_limited(history: History) -> bool:
    return has_met(history, RATE_LIMITS)


def _repeated(history: History) -> Iterator[tuple[float, Arrival]]:
    """Yield each attempt that follows a rate limit in the same process, with the time it had to wait for."""
    for call in history.calls:
        for before, after in pairwise(call.arrivals):
            earliest = due(call, before)
            if earliest is not None and before.called.point.restart == after.called.point.restart:
                yield earliest, after


def _came_again(history: History) -> bool:
    return any(True for _ in _repeated(history))


def _waited(history: History) -> bool:
    return any(after.called.at >= earliest - _ROUNDING_S for earliest, after in _repeated(history))


def _was_unknown(history: History) -> bool:
    return has_met(history, AUTH)


def _was_unknown_undoing(history: History) -> bool:
    return any(True for _ in _unauthorized(history))


def _signed_in_again(history: History) -> bool:
    return any(succeeded_at > rejected_at for rejected_at, succeeded_at in _unauthorized(history))


def _unauthorized(history: History) -> Iterator[tuple[int, int]]:
    """For each undo that received 401: the positions of that and of its success, -1 if there was none."""
    for call in history.undo_calls:
        for arrival in call.arrivals:
            if arrival.told is not None and arrival.told.status == _UNAUTHORIZED:
                yield arrival.told_position, call.answered


def _is_limited(facts: Facts) -> bool:
    """The header does not get through to the caller of a wrapped tool."""
    calls_services = any(not name.startswith("tools.") for name in facts.called)
    return calls_services and facts.retried and not RATE_LIMITS.isdisjoint(facts.faults)


def _is_signed_out(facts: Facts) -> bool:
    return bool(facts.undos) and not AUTH.isdisjoint(facts.faults)


THROTTLING = (
    Sometimes(
        "rate-limit-honoured",
        (
            ("a call was rate limited", _was_limited),
            ("it was retried", _came_again),
            ("and not too early", _waited),
        ),
        _is_limited,
    ),
    Sometimes(
        "signed-in-again-mid-unwind",
        (
            ("a call received 401", _was_unknown),
            ("it was an undo", _was_unknown_undoing),
            ("and it succeeded after that", _signed_in_again),
        ),
        _is_signed_out,
        faults_needed=2,
    ),
)
