"""Work out why an effect is still in place. The first explanation that fits counts."""

from typing import NamedTuple

from sagaproof._checks.analysis import cancellation
from sagaproof._checks.analysis.agent_steps import is_after_the_end
from sagaproof._checks.analysis.committed_rows import is_only_notifying
from sagaproof._checks.analysis.compensations import (
    all_undos,
    decisive_undo,
    failed_share,
    has_compensation,
    undos_for,
)
from sagaproof._checks.analysis.crash import crash_after, deaths
from sagaproof._checks.analysis.fallbacks import Fallback, fallbacks_of
from sagaproof._checks.analysis.other_writers import overwrites
from sagaproof._checks.analysis.responses import is_nothing_to_undo
from sagaproof._checks.analysis.uncertainty import failed_at, found_at, in_doubt, may_have_passed, pivot_calls
from sagaproof._checks.fate.fields import harmless_value, is_overtaken, outcome_of_reactions
from sagaproof._checks.fate.ineffective_undos import (
    is_always_rejected,
    is_invalid_request,
    misdirected_undo,
    undo_of_earlier_state,
)
from sagaproof._checks.fate.interruptions import interrupted_at, is_unknown_to_model
from sagaproof._checks.fate.record import Reason
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import GaveUp
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.overlap import is_cancelled_too_late
from sagaproof._model.point import Phase


class Why(NamedTuple):
    """A reason, the call that it refers to, and the position after which a report can be about it."""

    reason: Reason
    cause: Call
    since: int


def why_step_remains(history: History, effect: Effect, *, is_temporary: bool, has_row: bool) -> Why:
    """Explain an effect in a service.

    It `is_temporary` if the fault-free run undoes it, and it `has_row` if a committed row identifies it.
    """
    call = history.calls[effect.call]
    if call.sets_fields and (write := harmless_value(history, effect)):
        return Why(Reason.HARMLESS_VALUE, write, write.started)
    # The effect's own calls are the most specific evidence, whatever happened to the rest of the saga.
    if (
        why := _own_reaction(history, effect)
        or _own_compensation(history, effect)
        or _own_call(history, effect)
    ):
        return why
    # From here on, the saga knew of the effect and did not compensate it. Each case is an excuse for that.
    # A step that is reverted after a success has to be reverted after a failure too, pivot or not.
    if not is_temporary and (why := _no_way_back(history, effect)):
        return why
    return _why_not_compensated(history, effect, has_row=has_row)


def why_abandoned_step_remains(history: History, effect: Effect, fallback: Fallback) -> Why:
    """Explain the effect of an attempt that a completed saga gave up. No later pivot is an excuse for it."""
    call, failure = history.calls[effect.call], fallback.failure
    why = _own_compensation(history, effect)
    if why is not None and effect.cls is not EffectClass.IRREVERSIBLE:
        return why
    is_unknown = in_doubt(history, failure, fallback.step.started) is not None
    if failure.operation.writes and is_unknown and (call is failure or failure in pivot_calls(history)):
        return _unknown_outcome(failure)._replace(reason=Reason.FELL_BACK)
    if not has_compensation(history, effect):
        return Why(Reason.NO_WAY_BACK, failure, failed_at(failure))
    return _own_call(history, effect) or _why_not_compensated(history, effect, has_row=False)


def _why_not_compensated(history: History, effect: Effect, *, has_row: bool) -> Why:
    """Explain an effect that the saga knew of, and should have compensated."""
    call = history.calls[effect.call]
    reacted = _failed_look_up(history, effect) or _reacted(history, effect)
    if reacted is not None and reacted.reason is Reason.UNDO_FAILED:
        return reacted
    # If the saga has written to the field after a failed compensation, that failure has not stopped it.
    for undo in (*all_undos(history), *_marks(history)):
        if not undo.ok and (reacted is None or undo.started > reacted.since):
            return Why(Reason.ROLLBACK_STOPPED, undo, failed_at(undo))
    if death := crash_after(history, call.started):
        return Why(Reason.LOST_IN_CRASH, call, death)
    # A failed commit is an excuse only if an earlier row lets someone resume the work.
    if has_row and (why := _unrecorded(history, call)):
        return why
    return _unresolved_write(history) or reacted or _never_tried(history, call)


def _reacted(history: History, effect: Effect) -> Why | None:
    """Explain an update by the writes to its fields after the failure."""
    outcome = outcome_of_reactions(history, effect) if history.calls[effect.call].sets_fields else None
    if outcome is None:
        return None
    reason, write = outcome
    return Why(reason, write, failed_at(write) if reason is Reason.UNDO_FAILED else write.started)


def _failed_look_up(history: History, effect: Effect) -> Why | None:
    """Return the failed read with which a compensation begins, such as one to check the current status."""
    # A failure that a fallback has dealt with starts no rollback.
    calls = [call for call in history.calls if call.index not in fallbacks_of(history).abandoned]
    failures = [(one, call) for call in calls for one in call.arrivals if one.told and not one.told.ok]
    gave_up_at = [at for at, event in enumerate(history.events) if isinstance(event, GaveUp)]
    for attempt, read in failures:
        if read.operation.writes or read.operation.system != effect.system:
            continue
        # A read that has failed as a step is sent again by a retry loop, or by other code for the rollback.
        place = (attempt.called.site, attempt.called.callers)
        earlier = [
            one.position
            for one, call in failures
            if not call.ok and (call is not read or (one.called.site, one.called.callers) != place)
        ]
        is_in_rollback = any(at < attempt.position for at in (*earlier, *gave_up_at))
        is_later = attempt.position > history.applied_at[effect.id]
        is_about_effect = is_in_rollback and is_later and mentions(words_of(read.first.args), effect.ref)
        if is_about_effect and not _begins_step_again(history, effect, attempt):
            return Why(Reason.UNDO_FAILED, read, attempt.told_position)
    return None


def _begins_step_again(history: History, effect: Effect, read: Arrival) -> bool:
    """Return whether a read is the step's own, in a new attempt that goes on to repeat the step.

    A rollback may come before such an attempt too, but it sends its read from another place.
    """
    step = history.calls[effect.call]
    places = {(call.first.site, call.first.callers) for call in history.calls[: step.index]}
    if (read.called.site, read.called.callers) not in places:
        return False
    later = (call for call in history.calls if call.started > read.position)
    return any(call.phase is Phase.FORWARD and history.same_request(call, step) for call in later)


def _marks(history: History) -> list[Call]:
    return [call for call in history.calls if call.is_mark and not call.operation.is_commit]


def why_rows_remain(history: History, commit: Effect) -> Why:
    """Explain the rows of a commit. They describe the steps, so they may stay for as long as a step may."""
    call = history.calls[commit.call]
    if why := _failed_call(history):
        return why
    interruption = interrupted_at(history)
    if interruption is not None and _has_lasting_step(history):
        return Why(Reason.INTERRUPTED, call, interruption)
    if death := next(iter(deaths(history)), None):
        return Why(Reason.LOST_IN_CRASH, call, death)
    if history.residue:
        first_step = history.calls[history.residue[0].call]
        if why := _unrecorded(history, first_step):
            return why
    if any(pivot.ok for pivot in pivot_calls(history)) and (why := _no_way_back(history, commit)):
        return why
    return _reacted(history, commit) or _never_tried(history, call)


def _failed_call(history: History) -> Why | None:
    """Return the failed call after which the saga could not remove its rows, or must not."""
    failed = [call for call in _failed_calls(history) if call.operation.writes]
    # A compensation follows another failure, which would otherwise be taken for the reason.
    for write in reversed(failed):
        if write.phase is Phase.UNDO:
            return Why(Reason.UNDO_FAILED, write, failed_at(write))
    for write in failed:
        is_rolled_back = write.operation.is_commit and not write.effects
        if not is_rolled_back and may_have_passed(history, write):
            return _unknown_outcome(write)
    if failed and is_only_notifying(history, failed[-1]):
        return Why(Reason.NO_WAY_BACK, failed[-1], failed_at(failed[-1]))
    # After a payout, the debit has to stay even if only a read fails.
    failed = failed or _failed_calls(history)
    if failed and _has_lasting_step(history):
        return Why(Reason.NO_WAY_BACK, failed[-1], failed_at(failed[-1]))
    return None


def _never_tried(history: History, call: Call) -> Why:
    interruption = interrupted_at(history)
    if interruption is not None and is_unknown_to_model(history, call):
        return Why(Reason.INTERRUPTED, call, interruption)
    return Why(Reason.NEVER_TRIED, call, call.started)


def _own_reaction(history: History, effect: Effect) -> Why | None:
    """Explain an effect that is itself a compensation or a mark."""
    call = history.calls[effect.call]
    if not call.sets_fields:
        is_side_effect = effect.undoes is not None
        return Why(Reason.UNDO_INCOMPLETE, call, call.started) if is_side_effect else None
    if call.phase is not Phase.UNDO:
        return None
    # The restore of `solved` to `pending` times out, that to `open` succeeds, and then the first arrives.
    if history.is_late(effect) and is_overtaken(history, effect):
        return _unknown_outcome(call)._replace(reason=Reason.UNDO_FAILED)
    if effect.undoes is None and any(one.by.id == effect.id for one in overwrites(history)):
        return Why(Reason.OVERWROTE, call, call.started)
    return None if effect.undoes is None else Why(Reason.UNDO_INCOMPLETE, call, call.started)


def _own_compensation(history: History, effect: Effect) -> Why | None:  # noqa: PLR0911  # a list of cases
    """Explain an effect whose compensation was called."""
    call = history.calls[effect.call]
    undos = undos_for(history, effect)
    if not undos:
        stray = misdirected_undo(history, effect) or undo_of_earlier_state(history, effect)
        return None if stray is None else Why(Reason.UNDO_INEFFECTIVE, stray, stray.started)
    undo = decisive_undo(history, effect, undos)
    if is_always_rejected(history, undo, effect):
        return Why(Reason.UNDO_INEFFECTIVE, undo, undo.started)
    if undo.ok and (share := failed_share(undos)):
        return Why(Reason.UNDO_FAILED, *share)
    response = undo.last_told
    # To the saga, "there is nothing to undo" is as good as a success.
    is_acknowledged = undo.ok or (response is not None and is_nothing_to_undo(response))
    if not is_acknowledged:
        # The lower levels accept a failed compensation that is reported, but not an invalid one.
        if is_invalid_request(history, undo, effect):
            return Why(Reason.UNDO_INCOMPLETE, undo, undo.started)
        return Why(Reason.UNDO_FAILED, undo, failed_at(undo))
    if effect.cls is EffectClass.IRREVERSIBLE:
        return None  # no compensation could have removed it
    if history.applied_at[effect.id] > undo.started:
        return _unknown_outcome(call)._replace(reason=Reason.ARRIVED_LATE)
    # What a restore has left depends on the later writes to its field.
    return None if undo.sets_fields else Why(Reason.UNDO_INCOMPLETE, undo, undo.started)


def _own_call(history: History, effect: Effect) -> Why | None:
    """Explain an effect by the call that made it."""
    call = history.calls[effect.call]
    sent_at = max(one.position for one in call.arrivals if one.position < history.applied_at[effect.id])
    # This comes first: a call that should not have been made is not excused by a lost response.
    if _failed_since(history) <= sent_at < history.ended_at:
        return Why(Reason.AFTER_THE_END, call, call.started)
    if history.known_since(call) < 0 and found_at(history, call) < 0:
        if has_compensation(history, effect) and is_cancelled_too_late(history, call):
            return Why(Reason.NEVER_TRIED, call, call.started)  # the saga only had to wait for the response
        return _unknown_outcome(call)
    return None


def _failed_since(history: History) -> int:
    """Return the position at which the saga ended without success. Tasks or tool calls may follow."""
    if history.claim is Claim.COMPLETED:
        return history.ended_at
    returned_at = history.ending.background
    if returned_at is None:
        return history.script_ended_at
    # A job that leaves its work to a task has not failed when it returns, even if that task fails later.
    if history.ending.is_implied and all(failed_at(call) >= returned_at for call in _failed_calls(history)):
        return history.script_ended_at
    return min(returned_at, history.script_ended_at)


def _no_way_back(history: History, effect: Effect) -> Why | None:
    """Explain a known effect that the saga must not compensate, or cannot."""
    failed, pivots = _failed_calls(history), list(pivot_calls(history))
    # While a pivot or a commit may have been applied, compensating could undo half of a finished saga.
    for pivot in pivots:
        if not pivot.ok and may_have_passed(history, pivot) and not is_after_the_end(history, pivot):
            return _unknown_outcome(pivot)
    for commit in failed:
        if commit.operation.is_commit and commit.effects:
            return _unknown_outcome(commit)
    call = history.calls[effect.call]
    passed_pivot = next((pivot for pivot in pivots if pivot.ok), None)
    if passed_pivot is None and has_compensation(history, effect):
        return None
    # The effect has to stay. What is left to explain is why the saga did not complete.
    # An agent may give up after the pivot. Failures that the saga had got over are not why it escalated.
    has_escalated = history.claim is Claim.ESCALATED and not history.restarted
    if (
        has_escalated
        and passed_pivot is not None
        and all(failed_at(failure) < passed_pivot.started for failure in failed)
    ):
        return Why(Reason.HANDED_OVER, passed_pivot, passed_pivot.answered)
    if failed:
        # A loop may go on after a failure, so one that came before the effect explains it as well.
        cause = next((failure for failure in failed if failed_at(failure) > call.started), failed[-1])
        return Why(Reason.NO_WAY_BACK, cause, failed_at(cause))
    return _without_failed_step(history, call, passed_pivot or call)


def _without_failed_step(history: History, call: Call, cause: Call) -> Why | None:
    """Explain why a saga in which no step has failed did not complete after a call."""
    if (interruption := interrupted_at(history)) is not None:
        return Why(Reason.INTERRUPTED, cause, interruption)
    # A failed alert is no reason to fail, but a saga that is cancelled while it awaits one has no choice.
    last = history.calls[-1]
    if not last.ok and [error.type for error in history.ending.errors[:1]] == [cancellation.ERROR]:
        return Why(Reason.NO_WAY_BACK, last, last.started)
    if crash_after(history, call.started) is not None:
        return None  # `why_step_remains` attributes it to the crash
    return Why(Reason.NOTHING_FAILED, cause, call.started)


def _unrecorded(history: History, step: Call) -> Why | None:
    """Return the failed commit that ended the saga after a step, if nothing was compensated."""
    failed = _failed_calls(history)
    if not failed or history.undo_calls:
        return None
    commit = failed[-1]
    if commit.operation.is_commit and commit.phase is Phase.FORWARD and step.started < commit.started:
        return Why(Reason.UNRECORDED, commit, failed_at(commit))
    return None


def _unresolved_write(history: History) -> Why | None:
    """Return a write with an unknown outcome at which the saga stopped: it escalated, or could not ask."""
    failed = _failed_calls(history)
    for index, write in enumerate(failed):
        if not write.operation.writes or not may_have_passed(history, write):
            continue
        if history.claim is Claim.ESCALATED and in_doubt(history, write, history.ended_at):
            return _unknown_outcome(write)
        # A failed read from the same service counts as an attempt to find out what happened.
        for later in failed[index + 1 :]:
            if not later.operation.writes and later.operation.system == write.operation.system:
                return _unknown_outcome(write)
    return None


def _has_lasting_step(history: History) -> bool:
    """Return whether a step succeeded that cannot be compensated."""
    for effect in history.standing:
        if effect.cls < EffectClass.COMPENSABLE or effect.environment:
            continue
        if history.calls[effect.call].ok and not has_compensation(history, effect):
            return True
    return False


def _failed_calls(history: History) -> list[Call]:
    failed = (call for call in history.calls if not call.ok and not call.operation.escalates)
    # A call after the end came too late to be the reason for anything that the saga has left.
    return [call for call in failed if not is_after_the_end(history, call)]


def _unknown_outcome(call: Call) -> Why:
    # The doubt begins with the first response, or with the call if there was none (position -1).
    return Why(Reason.OUTCOME_UNKNOWN, call, max(call.started, call.arrivals[0].told_position))
