"""Properties of compensation: a full unwind, and undos that fail."""

from collections.abc import Iterator

from sagaproof._checks.analysis.responses import is_nothing_to_undo
from sagaproof._checks.protocol import Facts
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._sometimes.protocol import Sometimes


def _began(history: History) -> bool:
    return bool(history.undo_calls)


def _took_back(history: History) -> bool:
    return bool(history.undone_by)


def _took_back_all(history: History) -> bool:
    """Return whether the saga compensated every write before the last one that can fail."""
    after = history.script.give_up_after
    if after is not None and after < len(history.script.calls):
        return False
    whole = _whole(history.twin or history)
    return 0 < whole <= _depth(history)


def _depth(history: History) -> int:
    """Return the number of forward calls that had an effect and were fully compensated."""
    return sum(
        bool(call.effects) and all(history.is_undone(effect) for effect in call.effects)
        for call in history.calls
        if _is_to_be_undone(call)
    )


def _whole(fault_free: History) -> int:
    writes = [call for call in fault_free.calls if call.phase is Phase.FORWARD and call.operation.writes]
    pivots = (at for at, call in enumerate(writes) if call.operation.cls is EffectClass.IRREVERSIBLE)
    last = next(pivots, len(writes) - 1)
    return sum(map(_is_to_be_undone, writes[:last]))


def _is_to_be_undone(call: Call) -> bool:
    cls = call.operation.cls
    return call.phase is Phase.FORWARD and EffectClass.REVERSIBLE <= cls < EffectClass.IRREVERSIBLE


def _has_undone(facts: Facts) -> bool:
    return bool(facts.undone)


UNWINDING = (
    Sometimes(
        "full-unwind",
        (
            ("compensation began", _began),
            ("it compensated an effect", _took_back),
            ("and every effect that can precede the last step", _took_back_all),
        ),
        _has_undone,
    ),
)


def _failures(call: Call) -> Iterator[Arrival]:
    """Yield the failed attempts. "Nothing to undo" is not a failure."""
    for arrival in call.arrivals:
        response = arrival.told
        if response is not None and not response.ok and not is_nothing_to_undo(response):
            yield arrival


def _undo_failed(history: History) -> bool:
    return not history.smooth and any(True for call in history.undo_calls for _ in _failures(call))


def _tried_again(history: History) -> bool:
    return any(
        failed.told_position < call.arrivals[-1].position
        for call in history.undo_calls
        for failed in _failures(call)
    )


def _succeeded_at_last(history: History) -> bool:
    return any(
        failed.told_position < call.answered for call in history.undo_calls for failed in _failures(call)
    )


def _given_up(history: History) -> Iterator[Call]:
    """Return the undos that failed and never succeeded or proved unnecessary."""
    for call in history.undo_calls:
        if not any(True for _ in _failures(call)):
            continue
        if not any(_is_done(other) for other in history.undo_calls if _target(other) == _target(call)):
            yield call


def _is_done(call: Call) -> bool:
    response = call.last_told
    return call.ok or (response is not None and is_nothing_to_undo(response))


def _target(call: Call) -> tuple[str, int]:
    """Return the target of an undo, or the undo itself if that is unknown."""
    if call.undoes is not None and call.undoes.call is not None:
        return "undoes", call.undoes.call
    return "is", call.index


def _was_given_up(history: History) -> bool:
    return any(True for _ in _given_up(history))


def _has_escalated(history: History) -> bool:
    return any(
        history.applied_at[case.id] > call.started for call in _given_up(history) for case in history.cases
    )


def _two_were_given_up(history: History) -> bool:
    return len({_target(call) for call in _given_up(history)}) > 1


def _undoes(facts: Facts) -> bool:
    return bool(facts.undos)


def _undoes_and_escalates(facts: Facts) -> bool:
    return bool(facts.undos) and facts.escalates


def _undoes_two(facts: Facts) -> bool:
    return len(facts.undone) > 1


UNDOING = (
    Sometimes(
        "undo-retried",
        (
            ("an undo failed", _undo_failed),
            ("it was retried", _tried_again),
            ("until it succeeded", _succeeded_at_last),
        ),
        _undoes,
        faults_needed=2,
    ),
    Sometimes(
        "undo-given-up-and-told",
        (
            ("an undo failed", _undo_failed),
            ("and never succeeded", _was_given_up),
            ("so the saga escalated", _has_escalated),
        ),
        _undoes_and_escalates,
        faults_needed=2,
    ),
    Sometimes(
        "two-undos-fail",
        (
            ("an undo failed", _undo_failed),
            ("and never succeeded", _was_given_up),
            ("nor did the undo of another effect", _two_were_given_up),
        ),
        _undoes_two,
        faults_needed=3,
    ),
)
