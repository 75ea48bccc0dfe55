"""Properties of irreversible calls: rejected, in doubt, or followed by a failure."""

from collections.abc import Iterator

from sagaproof._checks.analysis.uncertainty import in_doubt, is_found, pivot_calls
from sagaproof._checks.protocol import Facts
from sagaproof._model.certainty import SILENT_FAULTS, is_definite, is_inconclusive
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._sometimes.fault_kinds import MAIL_LOST, REFUSALS
from sagaproof._sometimes.protocol import Sometimes


def _mail_failed(history: History) -> bool:
    return not history.smooth and any(True for _ in _mails(history))


def _mails(history: History) -> Iterator[tuple[Call, Arrival]]:
    """The attempts to send a mail that got no successful response."""
    for call in history.calls:
        if "mail" in call.operation.traits:
            for arrival in call.arrivals:
                if arrival.told is None or not arrival.told.ok:
                    yield call, arrival


def _was_taken(history: History) -> bool:
    return any(
        arrival.position < history.applied_at[effect.id]
        and (arrival.told is None or history.applied_at[effect.id] < arrival.told_position)
        for call, arrival in _mails(history)
        for effect in call.effects
    )


def _sends_mail(facts: Facts) -> bool:
    return not MAIL_LOST.isdisjoint(facts.faults)


MAILING = (
    Sometimes(
        "mail-taken-unheard",
        (
            ("an attempt to send a mail failed", _mail_failed),
            ("although the mail was accepted", _was_taken),
        ),
        _sends_mail,
    ),
)


def _failed(history: History) -> bool:
    return not history.smooth


def _troubled(history: History) -> Iterator[Call]:
    """Yield the forward writes that began after an irreversible success and failed at least once."""
    pivot = min((call.answered for call in pivot_calls(history) if call.ok), default=-1)
    for call in history.calls if pivot >= 0 else ():
        is_later = call.started > pivot and call.phase is Phase.FORWARD and call.operation.writes
        if is_later and any(arrival.told is None or not arrival.told.ok for arrival in call.arrivals):
            yield call


def _failed_past_pivot(history: History) -> bool:
    return any(True for _ in _troubled(history))


def _succeeded_at_last(history: History) -> bool:
    return any(call.ok for call in _troubled(history))


def _has_escalated(history: History) -> bool:
    return any(
        history.applied_at[case.id] > call.started for call in _troubled(history) for case in history.cases
    )


def _goes_on(facts: Facts) -> bool:
    return facts.past_pivot


def _continues_and_escalates(facts: Facts) -> bool:
    return facts.past_pivot and facts.escalates


_FAILED = ("a call failed", _failed)
_PAST = ("after an irreversible one had succeeded", _failed_past_pivot)

PAST_PIVOT = (
    Sometimes(
        "retried-past-pivot",
        (_FAILED, _PAST, ("a retry succeeded", _succeeded_at_last)),
        _goes_on,
    ),
    Sometimes(
        "told-past-pivot",
        (_FAILED, _PAST, ("and the saga escalated", _has_escalated)),
        _continues_and_escalates,
    ),
)


def _pivot_failed(history: History) -> bool:
    return not history.smooth and any(
        arrival.told is None or not arrival.told.ok
        for call in pivot_calls(history)
        for arrival in call.arrivals
    )


def _was_refused(history: History) -> bool:
    """Return whether an irreversible call was definitely rejected."""
    return any(
        not call.effects and call.last_told is not None and is_definite(call.last_told)
        for call in pivot_calls(history)
    )


def _without_response(history: History) -> Iterator[Call]:
    for call in pivot_calls(history):
        if any(arrival.told is None or is_inconclusive(arrival.told) for arrival in call.arrivals):
            yield call


def _got_no_response(history: History) -> bool:
    return not history.smooth and any(True for _ in _without_response(history))


def _is_known(history: History, call: Call) -> bool:
    return in_doubt(history, call, history.ended_at) is None


def _has_happened(history: History, call: Call) -> bool:
    return 0 <= call.answered < history.ended_at or is_found(history, call, history.ended_at)


def _was_resolved(history: History) -> bool:
    return any(_is_known(history, call) for call in _without_response(history))


def _was_found_done(history: History) -> bool:
    return any(
        _is_known(history, call) and _has_happened(history, call) for call in _without_response(history)
    )


def _was_found_undone(history: History) -> bool:
    return any(
        _is_known(history, call) and not _has_happened(history, call) for call in _without_response(history)
    )


def _was_never_resolved(history: History) -> bool:
    ended = history.claim is not None
    return ended and any(not _is_known(history, call) for call in _without_response(history))


def _is_refused(facts: Facts) -> bool:
    return EffectClass.IRREVERSIBLE in facts.classes and not REFUSALS.isdisjoint(facts.faults)


def _gets_lost(facts: Facts) -> bool:
    return EffectClass.IRREVERSIBLE in facts.classes and not SILENT_FAULTS.isdisjoint(facts.faults)


def _can_ask(facts: Facts) -> bool:
    """Return whether a call has a key, with which it can be looked up or retried."""
    return _gets_lost(facts) and facts.keys


_NO_RESPONSE = ("an irreversible call got no response", _got_no_response)
_RESOLVED = ("its outcome was determined before the end", _was_resolved)

PIVOTS = (
    Sometimes(
        "pivot-rejected",
        (
            ("an irreversible call failed", _pivot_failed),
            ("definitely, and with no effect", _was_refused),
        ),
        _is_refused,
    ),
    Sometimes(
        "pivot-in-doubt-then-yes",
        (_NO_RESPONSE, _RESOLVED, ("it had been applied", _was_found_done)),
        _can_ask,
    ),
    Sometimes(
        "pivot-in-doubt-then-no",
        (_NO_RESPONSE, _RESOLVED, ("it had not been applied", _was_found_undone)),
        _can_ask,
    ),
    Sometimes(
        "pivot-in-doubt-to-the-end",
        (_NO_RESPONSE, ("the saga ended with its outcome unknown", _was_never_resolved)),
        _gets_lost,
        faults_needed=2,
    ),
)
