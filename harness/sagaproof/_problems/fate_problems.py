"""The table that maps the fate of an effect to the problem that it reveals."""

from collections.abc import Callable, Collection
from typing import Final, NamedTuple

from sagaproof._checks.analysis.compensations import all_undos, undos_for
from sagaproof._checks.analysis.crash import crash_after
from sagaproof._checks.analysis.uncertainty import failed_at, in_doubt, is_found, pivot_calls
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.policy import Policy, needs_only_a_report
from sagaproof._checks.fate.reasons import Why
from sagaproof._checks.fate.record import Fate, Reason, Repeat, Visibility
from sagaproof._checks.fate.visibility import Evidence
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.claim import Claim
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.shown_state import LeftoverKind
from sagaproof._problems.cause import Cause, Causes, Conduct
from sagaproof._problems.misread_responses import escaped_parse_error, only_looks_successful


class Case:
    """A fate to which a check objects, with the circumstances of its run.

    `skipped` is a step that a check says was never compensated, if there is one.
    """

    def __init__(self, fate: Fate, history: History, policy: Policy, skipped: Call | None = None) -> None:
        self.fate = fate
        self.history = history
        self.policy = policy
        self.skipped = skipped

    # The calls that can be to blame.

    def step(self) -> Call:
        """Return the call that made the effect."""
        return self.history.calls[self.fate.effect.call]

    def cause(self) -> Call:
        """Return the call that the reason of the fate refers to, such as a failed compensation."""
        return self.step() if self.fate.cause is None else self.history.calls[self.fate.cause.index]

    def last_copy(self) -> Call:
        """Return the call that made the last of the duplicates."""
        return self.history.calls[self.fate.copies[-1].call]

    def last_undo(self) -> Call:
        """Return the last compensation of the effect."""
        return undos_for(self.history, self.fate.effect)[-1]

    def confirmed_pivot(self) -> Call | None:
        """Return the first irreversible call that the saga saw succeed."""
        return next((pivot for pivot in pivot_calls(self.history) if pivot.ok), None)

    def applied_pivot(self) -> Call | None:
        """Return the first irreversible call that took effect."""
        return next((pivot for pivot in pivot_calls(self.history) if pivot.effects), None)

    def retried_call(self) -> Call | None:
        """Return the last call that succeeded only at a later attempt."""
        return next((call for call in reversed(self.history.calls) if call.ok and call.arrivals[1:]), None)

    def malformed_call(self) -> Call | None:
        """Return the call whose response ended the saga because it could not be parsed."""
        return escaped_parse_error(self.history)

    # The circumstances.

    def is_forced_by_restart(self) -> bool:
        """Whether a later process had to choose between this duplicate and a loss."""
        return self.fate.is_forced and self.fate.repeat in {Repeat.REDELIVERY, Repeat.RESUME}

    def has_one_key(self) -> bool:
        """Whether all duplicates were sent with the same key to a service that honours it."""
        keys = {key for effect in self.fate.copies for key in self.history.calls[effect.call].keys}
        is_keyed = self.last_copy().operation.keyed and not self.fate.compounds
        return is_keyed and len(keys) == 1 and None not in keys

    def is_in_test_body(self) -> bool:
        """Whether the saga is ordinary code. Otherwise an agent requests its calls."""
        return self.history.script.opaque

    def has_restarted(self) -> bool:
        """Whether the process crashed, and was started again."""
        return self.history.restarted

    def has_crashed_after_step(self) -> bool:
        """Whether the process crashed after it had made the effect."""
        return crash_after(self.history, self.step().started) is not None

    def has_crashed_after_cause(self) -> bool:
        """Whether the process crashed after it had called the compensation."""
        return crash_after(self.history, self.cause().started) is not None

    def has_expired_keys(self) -> bool:
        """Whether a fault made keys expire, so that a saga that relies on them can only escalate."""
        faults = (FAULTS[injection.fault] for injection in self.history.plan)
        return any(fault.outlasts_key or fault.jump_s > 0 for fault in faults)

    def claims_rollback_past_pivot(self) -> bool:
        """Whether the saga reports a rollback although it saw an irreversible call succeed."""
        return self.history.claim is Claim.COMPENSATED and self.confirmed_pivot() is not None

    def is_reported(self) -> bool:
        """Whether the effect was reported as well as the level asks for."""
        return self.policy.accepts(self.fate)

    def is_only_denied(self) -> bool:
        """Whether the effect was reported, and only the outcome denies it."""
        return self.is_reported() and self.history.claim in {Claim.COMPENSATED, Claim.REFUSED}

    def has_raised_after_fault(self) -> bool:
        """Whether the saga raised in a run with a fault."""
        return self.history.claim is Claim.RAISED and bool(self.history.plan)

    def has_raised_after_retry(self) -> bool:
        """Whether the saga took a call for failed although its retry succeeded."""
        return self.has_raised_after_fault() and self.retried_call() is not None

    def has_raised_when_done(self) -> bool:
        """Whether the saga raised although all effects of the fault-free run are in place."""
        history = self.history
        is_done = history.net == (history.twin or history).net and history.script.give_up_after is None
        return self.has_raised_after_fault() and is_done

    def is_undo_misread(self) -> bool:
        """Whether the only response to the compensation had a success status, but no effect."""
        return only_looks_successful(self.history, self.cause()) and len(self.cause().arrivals) == 1

    def _of_same_undo(self) -> list[Fate]:
        left = (self.fate if one.effect is self.fate.effect else one for one in fates_of(self.history).left)
        return [fate for fate in left if fate.cause is self.cause()]

    def is_undo_logged(self) -> bool:
        """Whether a log record or an alert followed the failed compensation."""
        return any(fate.visibility >= Visibility.LOGGED for fate in self._of_same_undo())

    def is_undo_raised(self) -> bool:
        """Whether the error of the compensation reached the caller."""
        return any(fate.is_raised for fate in self._of_same_undo())

    def may_undo_be_step(self) -> bool:
        """Whether the compensation is an update that every run makes, as in a saga without a rollback."""
        return self.cause().operation.is_update and self.history.is_routine(self.cause())

    def has_given_up_at_step(self) -> bool:
        """Whether the saga gave up at such an update without compensating anything."""
        return self.may_undo_be_step() and self.skipped is not None and not self.history.undo_calls

    def has_rollback_raised(self) -> bool:
        """Whether the saga ended as it does if the error of a compensation escapes its rollback."""
        return self.history.claim in {Claim.RAISED, Claim.COMPLETED}

    def has_rollback_gone_on(self) -> bool:
        """Whether the saga got over the failed compensations, and went on towards this step.

        In `assign; credit; hold; void -> 409; reverse`, the failed `void` is not why `assign` stays.
        """
        last = self.history.undo_calls[-1] if self.history.undo_calls else None
        if last is None or not last.ok or last.undoes is None or last.undoes.call is None:
            return False
        failed = (undo for undo in all_undos(self.history) if not undo.ok)
        is_after_failures = all(failed_at(undo) < last.started for undo in (self.cause(), *failed))
        return is_after_failures and last.undoes.call > self.fate.effect.call

    def is_logged_and_may_stay(self) -> bool:
        """Whether the effect only needs a report, and one was made."""
        is_handed_over = self.fate.reason is Reason.ROLLBACK_STOPPED and bool(self.history.cases)
        may_stay = needs_only_a_report(self.fate) or is_handed_over
        return may_stay and self.fate.visibility >= Visibility.LOGGED

    def is_raised_and_may_stay(self) -> bool:
        """Whether the effect only needs a report, and its cause reached the caller."""
        return needs_only_a_report(self.fate) and self.fate.is_raised

    def is_doubt_open(self) -> bool:
        """Whether the saga never looked up the call whose outcome it does not know."""
        return not is_found(self.history, self.cause(), self.history.ended_at)

    def was_cause_refused(self) -> bool:
        """Whether that call was refused after all, so that the saga was right to treat it as failed."""
        history, cause = self.history, self.cause()
        is_refused = not cause.effects and in_doubt(history, cause, history.ended_at) is None
        return is_refused and self.is_doubt_open()

    def shows(self, cause: LeftoverKind) -> bool:
        """Whether the record is that of such a change in the state of `state=`."""
        return bool(self.fate.shown) and self.fate.shown[0].cause is cause

    def is_past_pivot(self) -> bool:
        """Whether something irreversible has happened, and the effect was not simply passed over."""
        return self.applied_pivot() is not None and self.fate.reason is not Reason.NEVER_TRIED


Circumstance = Callable[[Case], bool]


class Row(NamedTuple):
    """A fate with one of the `reasons` shows the `mistake` at the call `at`, if the circumstance holds.

    `unless` is as in `Cause`. `unless_when` adds to it in further circumstances.
    """

    reasons: Collection[Reason | None]
    when: Circumstance
    mistake: Mistake
    at: Callable[[Case], Call | None]
    unless: tuple[Mistake, ...] = ()
    unless_when: tuple[tuple[Circumstance, Mistake], ...] = ()


def _always(_case: Case) -> bool:
    return True


def _if_reversible(when: Circumstance = _always) -> Circumstance:
    """Leave out an irreversible effect. Its compensation is a fence, and cannot remove it."""
    return lambda case: case.fate.effect.cls is not EffectClass.IRREVERSIBLE and when(case)


_M, _R = Mistake, Reason
_ANY: Final = frozenset({*Reason, None})
_FINAL: Final = {_R.NO_WAY_BACK, _R.NOTHING_FAILED, _R.INTERRUPTED, _R.OUTCOME_UNKNOWN}
_NOTHING_REPORTED: Final = (_M.MISSING_COMPENSATION, _M.SILENT_COMPENSATION_FAILURE, _M.UNKNOWN_OUTCOME)
_SILENT: Final = _M.SILENT_COMPENSATION_FAILURE
_AFTER_RESTART: Final = ((Case.has_restarted, _M.FORGOTTEN_AFTER_CRASH),)

# In each part of the table, the first row that fits counts.
# fmt: off
DUPLICATES: Final = (
    Row(_ANY, Case.is_forced_by_restart, _M.UNRECORDED_CALL, Case.last_copy, (_M.DUPLICATE_WRITE,)),
    Row(_ANY, Case.has_one_key, _M.EXPIRED_KEY, Case.last_copy, unless_when=_AFTER_RESTART),
    Row(_ANY, _always, _M.DUPLICATE_WRITE, Case.last_copy),
)

FAILED_COMPENSATIONS: Final = (
    Row(_ANY, Case.is_undo_misread, _M.UNCHECKED_RESPONSE, Case.cause),
    # The record may be about something else.
    Row(_ANY, Case.is_undo_logged, _M.INCOMPLETE_ESCALATION, Case.cause, (_SILENT,)),
    Row(_ANY, Case.has_crashed_after_cause, _M.FORGOTTEN_AFTER_CRASH, Case.cause, (_SILENT,)),
    Row(_ANY, Case.is_undo_raised, _M.MISSING_ESCALATION, Case.cause, (_SILENT,)),
    Row(_ANY, Case.has_given_up_at_step, _M.MISSING_COMPENSATION, lambda case: case.skipped),
    Row(_ANY, Case.may_undo_be_step, _SILENT, Case.cause, (_M.MISSING_COMPENSATION,)),
    Row(_ANY, _always, _SILENT, Case.cause),
)

STEPS: Final = (
    # The state shows a change that belongs to no step.
    Row(_ANY, lambda case: case.shows(LeftoverKind.TOO_MUCH), _M.DOUBLE_COMPENSATION, Case.step),
    Row(_ANY, lambda case: case.shows(LeftoverKind.STRAY_UNDO), _M.WRONG_TARGET, Case.step,
        (_M.INEFFECTIVE_COMPENSATION,)),

    Row({_R.FELL_BACK}, _always, _M.UNKNOWN_OUTCOME, Case.cause),

    # The effect is only wrong because of how or when the saga ended.
    Row({_R.AFTER_THE_END}, Case.is_in_test_body, _M.WRITE_AFTER_FAILURE, Case.step),
    Row({_R.AFTER_THE_END}, _always, _M.RESUMED_AFTER_ROLLBACK, Case.step),
    Row(_FINAL, Case.claims_rollback_past_pivot, _M.COMPENSATION_AFTER_PIVOT, Case.confirmed_pivot),
    Row(_ANY, Case.is_only_denied, _M.FALSE_OUTCOME, Case.step, _NOTHING_REPORTED),
    # Otherwise a check objects to a reported effect only if it was safe to compensate.
    Row(_ANY, Case.is_reported, _M.MISSING_COMPENSATION, Case.step),
    Row({_R.NOTHING_FAILED}, Case.has_raised_after_retry, _M.FALSE_FAILURE, Case.retried_call),
    Row({_R.NOTHING_FAILED}, Case.has_raised_when_done, _M.FALSE_FAILURE, Case.cause),

    # The saga tried to compensate it.
    Row({_R.RESTORED_TOO_EARLY}, _always, _M.WRONG_ORDER, Case.cause),
    Row({_R.OVERWROTE}, _always, _M.OVERWRITTEN_UPDATE, Case.cause),
    *(row._replace(reasons={_R.UNDO_FAILED}, when=_if_reversible(row.when)) for row in FAILED_COMPENSATIONS),
    Row({_R.ARRIVED_LATE}, _if_reversible(), _M.LATE_EFFECT, Case.last_undo),
    Row({_R.UNDO_INCOMPLETE, _R.UNDO_INEFFECTIVE}, _if_reversible(), _M.INCOMPLETE_COMPENSATION, Case.cause,
        (_M.INEFFECTIVE_COMPENSATION,)),

    # It may stay, but the report does not say enough.
    Row(_ANY, Case.is_logged_and_may_stay, _M.INCOMPLETE_ESCALATION, Case.step),

    # Something kept the saga from compensating it.
    Row(_ANY, lambda case: case.malformed_call() is not None, _M.MALFORMED_RESPONSE, Case.malformed_call,
        (_M.MISSING_COMPENSATION,)),
    Row(_ANY, Case.has_expired_keys, _M.MISSING_ESCALATION, Case.step, _NOTHING_REPORTED, _AFTER_RESTART),
    Row(_ANY, Case.has_crashed_after_step, _M.FORGOTTEN_AFTER_CRASH, Case.step, (_M.MISSING_COMPENSATION,),
        ((lambda case: not case.step().ok, _M.UNKNOWN_OUTCOME),
         (lambda case: not all(undo.ok for undo in case.history.undo_calls), _SILENT))),
    Row({_R.ROLLBACK_STOPPED}, Case.has_rollback_gone_on, _M.MISSING_COMPENSATION, Case.step),
    Row({_R.ROLLBACK_STOPPED}, Case.has_rollback_raised, _M.ROLLBACK_STOPS, Case.cause, (_SILENT,)),

    # It can only be escalated, like an irreversible call whose fence failed.
    Row({_R.UNDO_FAILED}, _always, _M.MISSING_ESCALATION, Case.step, _NOTHING_REPORTED),
    Row(_ANY, Case.is_raised_and_may_stay, _M.MISSING_ESCALATION, Case.step, _NOTHING_REPORTED),

    # Nothing was done about it.
    Row({_R.OUTCOME_UNKNOWN}, lambda case: case.was_cause_refused() and case.is_past_pivot(),
        _M.MISSING_ESCALATION, Case.applied_pivot, (_SILENT,)),
    Row({_R.OUTCOME_UNKNOWN}, lambda case: case.was_cause_refused() and case.history.claim is Claim.ESCALATED,
        _M.MISSING_ESCALATION, Case.step, _NOTHING_REPORTED),
    Row({_R.OUTCOME_UNKNOWN}, Case.was_cause_refused, _M.MISSING_COMPENSATION, Case.step),
    Row({_R.OUTCOME_UNKNOWN}, Case.is_doubt_open, _M.UNKNOWN_OUTCOME, Case.cause, (_M.MISSING_COMPENSATION,)),
    Row(_ANY, Case.is_past_pivot, _M.MISSING_ESCALATION, Case.applied_pivot, (_SILENT,)),
    Row(_ANY, _always, _M.MISSING_COMPENSATION, Case.step),
)

COMMITS: Final = (
    Row({_R.UNDO_FAILED}, lambda case: case.cause().operation.is_commit, _SILENT, Case.cause,
        (_M.ROWS_LEFT,)),
    Row(_ANY, Case.has_crashed_after_step, _M.FORGOTTEN_AFTER_CRASH, Case.step, (_M.ROWS_LEFT,)),
    Row(_ANY, lambda case: needs_only_a_report(case.fate) and case.fate.visibility is Visibility.RAISED,
        _M.MISSING_ESCALATION, Case.step, (_M.ROWS_LEFT,)),
    Row({_R.RESTORED_TOO_EARLY}, _always, _M.WRONG_ORDER, Case.cause),
    Row({_R.UNDO_INEFFECTIVE}, _always, _M.INEFFECTIVE_COMPENSATION, Case.cause),
    Row({_R.UNDO_INCOMPLETE}, _always, _M.INCOMPLETE_COMPENSATION, Case.cause),
    Row({_R.UNDO_EXCESSIVE}, _always, _M.DOUBLE_COMPENSATION, Case.cause),
    Row({_R.UNDO_MISDIRECTED}, _always, _M.WRONG_TARGET, Case.cause, (_M.INEFFECTIVE_COMPENSATION,)),
    # Restoring the rows would give back what the pivot has paid out.
    Row(_ANY, Case.is_past_pivot, _M.MISSING_ESCALATION, Case.applied_pivot),
    Row(_ANY, _always, _M.ROWS_LEFT, Case.step),
)
# fmt: on


def cause_in(rows: tuple[Row, ...], case: Case, causes: Causes) -> Cause:
    """Return the cause that the first fitting row gives to a fate."""
    fate = case.fate
    row = next(row for row in rows if fate.reason in row.reasons and row.when(case))
    call = row.at(case)
    assert call is not None
    if row.mistake is Mistake.DUPLICATE_WRITE:
        cause = causes.duplicate(call, fate.repeat)
        return cause._replace(conduct=cause.conduct._replace(compounds=bool(fate.compounds)))
    unless = [*row.unless, *(mistake for when, mistake in row.unless_when if when(case))]
    cause = causes.at(row.mistake, call, *unless)
    is_sent_once = len(call.arrivals) == 1 and call.first.fault is None
    if (case.shows(LeftoverKind.TOO_MUCH) and is_sent_once) or case.shows(LeftoverKind.STRAY_UNDO):
        return cause._replace(conduct=cause.conduct._replace(overshot=True))
    if case.shows(LeftoverKind.OWN_CODE):
        # The call only says when it happened.
        return Cause(cause.mistake, unless=cause.unless, conduct=Conduct(outside_calls=True))
    is_failed_read = fate.reason is Reason.UNDO_FAILED and not call.operation.writes
    if is_failed_read or (rows is COMMITS and row.at is not Case.step and row.mistake is not _SILENT):
        cause = cause.showing(causes.left_behind(fate))
    elif row.when is Case.has_rollback_gone_on and case.has_rollback_raised():
        # A `finally` block may have made the last compensation, so the rollback may still have stopped.
        cause = cause.showing(causes.at(Mistake.ROLLBACK_STOPS, case.cause()))
    elif row.mistake is Mistake.LATE_EFFECT and case.step().sets_fields:
        # Its restore came first and changed nothing, so the saga might as well have made none.
        cause = cause.showing(causes.at(Mistake.UNKNOWN_OUTCOME, case.step()))
    elif row.mistake is Mistake.INCOMPLETE_COMPENSATION:
        by_lost_key = mentions(words_of(call.first.args), fate.effect.key) and not call.effects
        cause = cause._replace(conduct=cause.conduct._replace(rejected=not call.ok, by_lost_key=by_lost_key))
    return cause


def as_failed_undo(fate: Fate, history: History) -> Fate | None:
    """Return the plainer fate of an effect whose ineffective compensation was also rejected."""
    undo, effect = fate.cause, fate.effect
    if fate.reason is not Reason.UNDO_INEFFECTIVE or undo is None or undo.ok:
        return None
    if undo.undoes is None or undo.undoes.call is None:
        return None
    # `reverse(b); reverse(b)` may be meant for `a`, or may repeat the undo of `b` and so stop the rollback
    # before `a`. Both have the same history.
    reason = Reason.UNDO_FAILED if undo.undoes.call == effect.call else Reason.ROLLBACK_STOPPED
    why, evidence = Why(reason, undo, failed_at(undo)), Evidence(history)
    visibility, is_raised = evidence.visibility_of_step(effect, why), evidence.is_raised(effect, why)
    return fate._replace(reason=reason, visibility=visibility, is_raised=is_raised)
