"""Work out from a history which mistake caused each of its violations.

Most checks describe damage, such as an effect that is left over, and one mistake violates several of them.
All those are attributed to the first cause that the detectors find. The fate of an effect says why it is
left, so the detectors only name the mistake. A check of conduct shows a mistake of its own in any case.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

from sagaproof._checks.analysis.agent_steps import can_roll_back, failed_step_of, step_of, steps_of
from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.analysis.crash import crash_after
from sagaproof._checks.analysis.responses import POOR
from sagaproof._checks.analysis.retries import too_soon
from sagaproof._checks.analysis.tool_hints import broken_hint
from sagaproof._checks.analysis.uncertainty import in_doubt, is_confirmed, is_found, pivot_calls
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.duplicates import who_repeated
from sagaproof._checks.fate.policy import Policy, needs_only_a_report
from sagaproof._checks.fate.record import Fate, Reason, Repeat, Visibility
from sagaproof._checks.mistakes import Mistake
from sagaproof._checks.protocol import Verdict
from sagaproof._model.cached import cached
from sagaproof._model.claim import LOST_MESSAGE, PARSE_ERRORS, Claim
from sagaproof._model.event import HandlerReturned, Notified, Redelivered, Sent, ToolReturned, Woke
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.interleaving import DEADLOCK, is_preempted
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._problems.cause import Cause, Conduct, Order
from sagaproof._problems.event_order import disordered_event
from sagaproof._words import is_money_field

_LOOKS_SUCCESSFUL: Final = frozenset({Observed.SOFT, Observed.ACCEPTED})
_UNUSABLE: Final = frozenset({Observed.GARBAGE, Observed.EMPTY, *POOR, *_LOOKS_SUCCESSFUL})
_NEEDS_MEMORY: Final = frozenset({Mistake.INCOMPLETE_ESCALATION, Mistake.AGENT_MISINFORMED})
_NOTHING_REPORTED: Final = (
    Mistake.MISSING_COMPENSATION,
    Mistake.SILENT_COMPENSATION_FAILURE,
    Mistake.UNKNOWN_OUTCOME,
)
_ALSO_ABOUT_LEFTOVERS: Final = frozenset({Mistake.ROWS_LEFT, Mistake.UNHANDLED_CANCELLATION})

_DUPLICATE_BY: Final[dict[Repeat | None, Mistake]] = {
    Repeat.AGENT: Mistake.REPEATED_TOOL_CALL,
    Repeat.LOST_RESULT: Mistake.REPEATED_TOOL_CALL,
    Repeat.RESEND: Mistake.REDELIVERY,
}
"""A tool cannot keep these from repeating it, so the fix is another than for a retry of its own."""


def diagnose(history: History, violations: Mapping[str, Verdict], policy: Policy) -> tuple[Cause, ...]:
    """Return the cause of each violation of a run, in the same order."""
    diagnosis = _Diagnosis(history, violations, policy)
    return tuple(map(diagnosis.cause_of, violations))


def names_money(value: object) -> bool:
    """Return whether a request has a field that is named like a sum of money."""
    if isinstance(value, Mapping):
        return any(is_money_field(str(name)) or names_money(inner) for name, inner in value.items())
    return isinstance(value, list | tuple) and any(map(names_money, value))


def _key_counts(history: History) -> Counter[str]:
    """Count the distinct idempotency keys of each forward operation."""
    forward = (call for call in history.calls if call.phase is Phase.FORWARD)
    return Counter(name for name, _ in {(call.operation.full, key) for call in forward for key in call.keys})


def _was_cancelled(call: Call) -> bool:
    """Return whether a call ended without success, and not because its service failed."""
    last = call.arrivals[-1]
    is_cancellation = last.called.fault is not None and FAULTS[last.called.fault].family == "cancel"
    return not call.ok and (last.told is None or is_cancellation)


def _is_write_or_stage(call: Call) -> bool:
    return call.operation.writes or call.operation.step != call.operation.full


class _Diagnosis:
    def __init__(self, history: History, violations: Mapping[str, Verdict], policy: Policy) -> None:
        self._history = history
        self._violations = violations
        self._policy = policy
        self._fates = fates_of(history)

    def cause_of(self, slug: str) -> Cause:
        call = self._call_of(slug)
        if self._violations[slug] == self._broken_hint:
            return self._cause(Mistake.WRONG_TOOL_HINT, call)._replace(unless=())
        mistake = TRAITS[slug].mistake if slug in TRAITS else None
        return self._cause(slug, call) if mistake is None else self._built_in_cause(slug, mistake, call)

    def _built_in_cause(self, slug: str, mistake: Mistake, call: Call | None) -> Cause:
        is_about_leftovers = TRAITS[slug].shows == "leftover" or mistake in _ALSO_ABOUT_LEFTOVERS
        no_rollback = self._no_rollback(mistake) if is_about_leftovers else None
        if cause := no_rollback or self._disruption:
            return cause
        if TRAITS[slug].shows == "conduct":
            return self._conduct(mistake, call)
        if mistake is Mistake.ROWS_LEFT:
            return self._wrong_rows(call)
        if mistake is Mistake.SILENT_COMPENSATION_FAILURE and call is not None:
            return self._compensation_past_pivot() or self._failed_compensation(call)
        return self._damage or self._declared_cause(slug, mistake, call)

    @cached
    def _broken_hint(self) -> Verdict | None:
        return broken_hint(self._history)

    def _declared_cause(self, slug: str, mistake: Mistake, call: Call | None) -> Cause:
        """Return the mistake that a check declares, at the first of its calls that can be to blame."""
        if mistake is not Mistake.MISSING_COMPENSATION or call is None or call.effects:
            return self._cause(mistake, call)
        # A rejected call needs no compensation. The check names the steps that stay after it.
        step = self._call_of(slug, 1)
        return self._cause(Mistake.NEEDLESS_ESCALATION, call) if step is None else self._cause(mistake, step)

    def _no_rollback(self, mistake: Mistake) -> Cause | None:
        """Blame the lack of a rollback, if that explains all that a check of leftovers objects to.

        It explains no other check, so that a user who accepts it still learns of every other mistake.
        """
        steps, rows = (*self._fates.left, *self._fates.traces), self._fates.rows
        fates = rows if mistake is Mistake.ROWS_LEFT else steps or rows
        unwanted = self._policy.refused(fates) or fates
        if not unwanted or not all(fate.is_abandoned for fate in unwanted):
            return None
        cause = self._cause(Mistake.NO_ROLLBACK, self._history.calls[unwanted[0].effect.call])
        return cause._replace(unless=(), conduct=Conduct())

    def _conduct(self, mistake: Mistake, call: Call | None) -> Cause:
        if call is None:
            return self._cause(mistake, call)
        if mistake is Mistake.REUSED_KEY and len(set(call.keys)) > 1:
            if call.phase is Phase.UNDO:
                return self._cause(Mistake.DOUBLE_COMPENSATION, call)
            return self._duplicate_write(call, who_repeated(self._history, [call]))
        if mistake is Mistake.BLIND_RETRY and too_soon(self._history, call):
            return self._cause(Mistake.EARLY_RETRY, call)
        if mistake is Mistake.INCOMPLETE_ESCALATION:
            return self._incomplete_escalation(call)
        # The compensations of two steps look like one that is retried if both have the same wrong id.
        is_retried_undo = mistake is Mistake.BLIND_RETRY and call.operation.undoes
        unless = [Mistake.INEFFECTIVE_COMPENSATION] if is_retried_undo else []
        return self._cause(mistake, call, *unless)

    def _wrong_rows(self, call: Call | None) -> Cause:
        history = self._history
        if history.claim is Claim.COMPLETED:
            mistake = Mistake.FORGOTTEN_AFTER_CRASH if history.restarted else Mistake.FALSE_OUTCOME
            return self._damage or self._disordered_event() or self._lost_work() or self._cause(mistake, call)
        rows = self._fates.rows
        fate = next((fate for fate in rows if call and fate.effect.call == call.index), None)
        if fate is not None and fate.is_abandoned:  # the check names the first row, but another is to blame
            fate = next(other for other in self._policy.refused(rows) if not other.is_abandoned)
            call = history.calls[fate.effect.call]
        if fate is None or call is None or fate.cause is None:
            return self._cause(Mistake.ROWS_LEFT, call)
        if fate.reason is Reason.UNDO_FAILED and fate.cause.operation.is_commit:
            return self._cause(Mistake.SILENT_COMPENSATION_FAILURE, fate.cause, Mistake.ROWS_LEFT)
        if self._crashed_after(call):
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, call, Mistake.ROWS_LEFT)
        if fate.reason is not Reason.NEVER_TRIED and fate.visibility is Visibility.RAISED:
            return self._cause(Mistake.MISSING_ESCALATION, call, Mistake.ROWS_LEFT)
        return self._cause(Mistake.ROWS_LEFT, call)

    def _disordered_event(self) -> Cause | None:
        found = disordered_event(self._history)
        return None if found is None else self._cause(*found)

    def _lost_work(self) -> Cause | None:
        """Explain why a saga that completed lacks an effect or a row."""
        missing = self._policy.refused(self._fates.missing)
        if missing and all(fate.is_forced for fate in missing):
            return self._of_missing(Mistake.UNRECORDED_CALL, missing[0])
        if not self._was_left_to_redelivery():
            return self._ignored_failure()
        if missing:
            return self._of_missing(Mistake.REDELIVERY, missing[0])
        return self._cause(Mistake.REDELIVERY, self._history.calls[0] if self._history.calls else None)

    def _of_missing(self, mistake: Mistake, fate: Fate) -> Cause:
        """Blame the call that the fault-free run makes for a missing effect."""
        usual = (self._history.twin or self._history).calls[fate.effect.call]
        name, has_amount = usual.operation.full, names_money(usual.first.args)
        return Cause(mistake.value, name, usual.first.site, name, (), Conduct(skipped=True), has_amount)

    def _was_left_to_redelivery(self) -> bool:
        """Return whether the request was delivered again, and no write of the last delivery failed."""
        history = self._history
        if Redelivered not in history.kinds:
            return False
        last = max(at for at, event in enumerate(history.events) if isinstance(event, Redelivered))
        failed = (call for call in history.calls if call.operation.writes and not call.ok)
        return all(call.arrivals[-1].told_position <= last for call in failed)

    def _ignored_failure(self) -> Cause | None:
        """Blame a write that had no effect, or else any failure after which the saga skipped its work."""
        failed = [call for call in self._history.calls if not call.ok]
        # A call that fails in the fault-free run too explains no difference from it.
        usual = {call.first.point for call in (self._history.twin or self._history).calls if not call.ok}
        failed = [call for call in failed if call.first.point not in usual] or failed
        call = min(failed, key=lambda call: bool(call.effects) or not _is_write_or_stage(call), default=None)
        if call is None:
            return None
        if half_done := self._half_done_tool(call):
            return half_done
        cause = self._cause(Mistake.IGNORED_FAILURE, call, Mistake.AGENT_MISINFORMED)
        if call.operation.writes:
            return cause
        return cause._replace(operation=call.operation.step, step=call.operation.step)

    def _half_done_tool(self, failed: Call) -> Cause | None:
        """Blame what a tool left behind, if it did report its failure and only the model went on."""
        history = self._history
        steps = [] if can_roll_back(history) else steps_of(history)
        step = failed_step_of(steps, failed)
        if step is None:
            return None
        applied = (call for call in history.calls if call.phase is Phase.FORWARD and call.ok and call.effects)
        left = next((call for call in applied if failed_step_of(steps, call) is step), None)
        if left is None:
            return None
        return self._cause(
            Mistake.ROWS_LEFT if left.operation.is_commit else Mistake.MISSING_COMPENSATION, left
        )

    @cached
    def _rekeyed(self) -> frozenset[str]:
        """The steps that were repeated under another key. The saga has lost track of their effects."""
        used, usual = _key_counts(self._history), _key_counts(self._history.twin or self._history)
        return frozenset(name for name, count in used.items() if count > max(usual[name], 1))

    def _duplicate_write(self, call: Call, repeat: Repeat | None) -> Cause:
        # An agent that is told that a call failed is right to make it again.
        was_reported_failed = any(event.outcome == "failed" for event in self._history.of(ToolReturned))
        unless = [Mistake.AGENT_MISINFORMED] if was_reported_failed else []
        cause = self._cause(_DUPLICATE_BY.get(repeat, Mistake.DUPLICATE_WRITE), call, *unless)
        return cause._replace(conduct=Conduct(repeat, sent_key=cause.conduct.sent_key))

    def _incomplete_escalation(self, call: Call, *likewise: str) -> Cause:
        # A saga cannot name an effect that it does not keep track of.
        unless = (
            Mistake.MISSING_COMPENSATION,
            Mistake.DUPLICATE_WRITE,
            Mistake.REPEATED_TOOL_CALL,
            *likewise,
        )
        return self._cause(Mistake.INCOMPLETE_ESCALATION, call, *unless)

    @cached
    def _damage(self) -> Cause | None:
        """The mistake behind the damage in this run. Earlier detectors explain what later ones would see."""
        return (
            self._proven("cause")
            or self._applied_twice()
            or self._compensation_past_pivot()
            or self._unchecked_response()
            or self._restored_no_op()
            or self._restored_oldest_first()
            or self._forward_after_rollback()
            or self._leftover()
            or self._false_success()
        )

    def _call_of(self, slug: str, position: int = 0) -> Call | None:
        calls = self._violations[slug].calls
        known = position < len(calls) and calls[position] in range(len(self._history.calls))
        return self._history.calls[calls[position]] if known else None

    def _is_usual(self, operation: str) -> bool:
        """Return whether a fault-free run calls an operation, such as a refund that is a step of its own."""
        runs = (self._history.twin or self._history, *self._history.serial)
        return any(call.operation.full == operation for run in runs for call in run.calls)

    def _cause(self, mistake: str, call: Call | None, *unless: str) -> Cause:
        if call is None:
            return Cause(str(mistake))
        history, operation = self._history, call.operation
        target = None if call.undoes is None else call.undoes.call
        if mistake == Mistake.INEFFECTIVE_COMPENSATION:  # its own target is none, or the wrong one
            meant = (fate for fate in self._fates.left if fate.cause is call and fate.was_compensation_tried)
            target = next((fate.effect.call for fate in meant), target)
        forward = call if target is None else history.calls[target]
        step = forward.operation.full
        if target is None and operation.undoes and (call.phase is Phase.UNDO or not self._is_usual(step)):
            step = f"{operation.system}.{operation.undoes[0]}"
        duplicates = (Mistake.DUPLICATE_WRITE, Mistake.REPEATED_TOOL_CALL)
        if step in self._rekeyed and mistake not in {*duplicates, Mistake.RACE}:
            unless = (*duplicates, *unless)
        if mistake in _NEEDS_MEMORY and self._crashed_after(call):
            unless = (*unless, Mistake.FORGOTTEN_AFTER_CRASH)
        if mistake == Mistake.MISSING_ESCALATION and self._showing(Mistake.PIVOT_BEFORE_COMMIT):
            unless = (*unless, Mistake.PIVOT_BEFORE_COMMIT)
        conduct = Conduct(
            sent_key=call.first.key is not None,
            retried=len(call.arrivals) > 1,
            reported=self._is_reported(),
            returned=history.ending.is_implied and history.claim is Claim.RAISED,
            crashed=history.restarted,
            order=self._order_at(forward),
            escalated=bool(history.cases),
            rollback_raised=bool(history.rollback_error),
        )
        unless, has_amount = tuple(map(str, unless)), names_money(forward.first.args)
        return Cause(str(mistake), operation.full, call.first.site, step, unless, conduct, has_amount)

    def _order_at(self, call: Call) -> Order:
        """Return who decides what follows a call."""
        steps = steps_of(self._history) if self._history.asked_at else []
        step = step_of(steps, call)
        if step is None:
            return Order.SAGA
        later = self._history.calls[call.index + 1 :]
        has_failed_inside = any(not other.ok and step_of(steps, other) is step for other in later)
        is_cut_short = step.requests[-1].outcome != "ok" and len(step.calls) < self._usual_writes(step.name)
        return Order.TOOL if has_failed_inside or is_cut_short else Order.MODEL

    def _usual_writes(self, step_name: str) -> int:
        """Return the number of writes that a tool call makes without a fault."""
        usual = steps_of(self._history.twin or self._history)
        return next((len(step.calls) for step in usual if step.name == step_name), 0)

    def _is_reported(self) -> bool:
        """Return whether the saga did say what it left in place, so that saying more would not help."""
        left = (*self._fates.left, *self._fates.rows)
        if not left:
            return bool(self._history.cases)
        return all(fate.visibility >= self._policy.least for fate in left)

    # Detectors ------------------------------------------------------------------------------------------

    def _showing(self, mistake: Mistake) -> list[str]:
        """Return the violated checks that declare a mistake."""
        return [slug for slug in self._violations if slug in TRAITS and TRAITS[slug].mistake is mistake]

    def _proven(self, shows: str) -> Cause | None:
        slugs = [slug for slug in self._violations if slug in TRAITS and TRAITS[slug].shows == shows]
        if self._no_rollback(Mistake.UNHANDLED_CANCELLATION):
            slugs = [slug for slug in slugs if slug not in self._showing(Mistake.UNHANDLED_CANCELLATION)]
        slug = min(slugs, key=lambda slug: TRAITS[slug].rank, default=None)
        return None if slug is None else self._cause(TRAITS[slug].mistake or slug, self._call_of(slug))

    @cached
    def _disruption(self) -> Cause | None:
        """A cause that disrupts the whole saga and so explains every violation, such as a hang."""
        history = self._history
        if cause := self._bad_timing() or self._proven("disruption"):
            return cause
        if history.ending.where == LOST_MESSAGE:
            return self._cause(Mistake.LOST_MESSAGE, None)
        if Woke in history.kinds:
            return self._cause(Mistake.STALE_PROCESS, history.calls[-1] if history.calls else None)
        if cause := self._unhandled_cancellation():
            return cause
        return self._late_event() if Notified in history.kinds else None

    def _unhandled_cancellation(self) -> Cause | None:
        history = self._history
        if history.cases or not any(link.type == "CancelledError" for link in history.ending.errors):
            return None
        is_cut_off = any(_was_cancelled(undo) for undo in history.undo_calls)
        if (history.undo_calls and not is_cut_off) or self._showing(Mistake.INEFFECTIVE_COMPENSATION):
            return None  # it did handle the cancellation, so its mistake is another
        if self._no_rollback(Mistake.UNHANDLED_CANCELLATION):
            return None  # it would do nothing after any other failure either
        left = [fate for fate in self._policy.refused(self._fates.left) if not fate.is_abandoned]
        if not left:
            return self._cause(Mistake.UNHANDLED_CANCELLATION, history.calls[-1] if history.calls else None)
        # If the saga leaves this effect after any error, catching one more is not the fix.
        is_known = left[0].reason is Reason.NEVER_TRIED
        usual = (
            (Mistake.MISSING_COMPENSATION,)
            if is_known
            else (Mistake.UNKNOWN_OUTCOME, Mistake.MISSING_ESCALATION)
        )
        return self._cause(Mistake.UNHANDLED_CANCELLATION, history.calls[left[0].effect.call], *usual)

    def _bad_timing(self) -> Cause | None:
        """Find a deadlock, an early event or a preemption, without which the run would have passed."""
        history = self._history
        if history.ending.where.startswith(DEADLOCK):
            return self._cause(Mistake.DEADLOCK, None)
        if len(history.plan) == 1 and FAULTS[history.plan[0].fault].is_early:
            point = history.plan[0].point
            sent = next(at for at, one in enumerate(history.events) if isinstance(one, Sent) and one.fault)
            before = (call for call in reversed(history.calls) if call.started < sent)
            source = next((c for c in before if point.operation == f"{c.operation.system}.events"), None)
            return self._cause(Mistake.EARLY_EVENT, source)
        if history.ending.how != "hung" and is_preempted(history):
            calls = [self._call_of(slug) for slug in self._violations]
            return self._cause(Mistake.RACE, next((call for call in calls if call is not None), None))
        return None

    def _late_event(self) -> Cause | None:
        """Find a delayed event whose handler acted after the rollback began or the saga ended."""
        history = self._history
        since = history.unwind_began if history.undo_calls else history.ended_at
        delayed = {event.point for event in history.of(Sent) if event.fault is not None}
        for at, event in enumerate(history.events[since:], since):
            if isinstance(event, Notified) and (event.late or event.point in delayed):
                later = (call for call in history.calls if call.started > at and call.operation.writes)
                call = next(
                    (
                        call
                        for call in later
                        if not call.operation.escalates and call not in history.undo_calls
                    ),
                    None,
                )
                if call is not None or any(
                    isinstance(one, HandlerReturned) and one.claim for one in history.events[at:]
                ):
                    return self._cause(Mistake.LATE_EVENT, call)
        return None

    def _applied_twice(self) -> Cause | None:
        duplicates = (fate for fate in self._fates.duplicates if not self._policy.tolerates(fate))
        fate = min(duplicates, key=lambda fate: fate.is_forced, default=None)
        return None if fate is None or not self._showing(Mistake.DUPLICATE_WRITE) else self._duplicate(fate)

    def _duplicate(self, fate: Fate) -> Cause:
        calls = [self._history.calls[effect.call] for effect in fate.copies]
        if fate.is_forced and fate.repeat in {Repeat.REDELIVERY, Repeat.RESUME}:
            return self._cause(Mistake.UNRECORDED_CALL, calls[-1], Mistake.DUPLICATE_WRITE)
        keys = {key for call in calls for key in call.keys}
        if not calls[-1].operation.keyed or len(keys) != 1 or None in keys:
            return self._duplicate_write(calls[-1], fate.repeat)
        likewise = (Mistake.FORGOTTEN_AFTER_CRASH,) if self._history.restarted else ()
        return self._cause(Mistake.EXPIRED_KEY, calls[-1], *likewise)

    def _compensation_past_pivot(self) -> Cause | None:
        for slug in self._showing(Mistake.COMPENSATION_AFTER_PIVOT):
            undo, pivot = self._call_of(slug), self._call_of(slug, 1)
            assert undo is not None
            assert pivot is not None
            if is_confirmed(self._history, pivot, undo.started):
                return self._cause(Mistake.COMPENSATION_AFTER_PIVOT, pivot)
            cause = self._cause(Mistake.UNKNOWN_OUTCOME, pivot, Mistake.COMPENSATION_AFTER_PIVOT)
            return cause._replace(conduct=cause.conduct._replace(released_marker=self._releases_marker(undo)))
        return None

    def _releases_marker(self, undo: Call) -> bool:
        target = None if undo.undoes is None else undo.undoes.call
        effects = () if target is None else self._history.calls[target].effects
        return any(self._fates.of(effect).marker is not None for effect in effects)

    def _unchecked_response(self) -> Cause | None:
        """Find a 2xx response without an effect, after which the saga went on as it does after a success."""
        history = self._history
        for call in history.calls:
            if not self._only_looks_successful(call) or not call.operation.writes:
                continue
            if call.phase is Phase.FORWARD and len(call.arrivals) == 1 and self._went_on(call):
                unless = (Mistake.IGNORED_FAILURE, Mistake.AGENT_MISINFORMED)
                return self._cause(Mistake.UNCHECKED_RESPONSE, call, *unless)
        return None

    def _only_looks_successful(self, call: Call) -> bool:
        """Whether the last response to a call had a success status, although work was left undone."""
        if call.arrivals[-1].called.fault == "entries-refused" and call.ok:
            return call.phase is Phase.UNDO or bool(self._fates.missing)
        return call.last_told is not None and call.last_told.learnt in _LOOKS_SUCCESSFUL

    def _went_on(self, call: Call) -> bool:
        later = [one for one in self._history.calls[call.index + 1 :] if one.operation.writes]
        return later[0].phase is Phase.FORWARD if later else self._history.claim is Claim.COMPLETED

    def _restored_no_op(self) -> Cause | None:
        """Find the restore of an update that changed nothing, which has replaced another writer's value."""
        history = self._history
        foreign_rows = {(one.system, one.change.table, one.change.key) for _, one in history.index.outside}
        for fate in (*self._fates.left, *self._fates.traces):
            effect = fate.effect
            rows = {(effect.system, change.table, change.key) for change in effect.changes}
            call = history.calls[effect.call]
            is_restore = call.phase is Phase.UNDO and call.operation.restores is not None
            if is_restore and effect.undoes is None and rows & foreign_rows:
                return self._cause(Mistake.OVERWRITTEN_UPDATE, call)
        return None

    def _restored_oldest_first(self) -> Cause | None:
        """Find a field that was written twice, restored to its first value, and then written again.

        The second restore looks like a forward step, because it sets a value that the saga had set before.
        """
        calls = self._history.calls
        for undo in self._history.undo_calls:
            operation, target = undo.operation, None if undo.undoes is None else undo.undoes.call
            if operation.restores is None or target is None:
                continue
            ref = operation.ref or ""
            row = undo.first.args.get(ref)
            same = [c for c in calls if c.operation is operation and c.first.args.get(ref) == row]
            between = (c for c in same if target < c.index < undo.index and c.phase is Phase.FORWARD)
            is_skipped = any(self._is_still_due(step, undo) for step in between)
            written = [c.first.args for c in same if target <= c.index < undo.index]
            is_written_again = any(c.index > undo.index and c.first.args in written for c in same)
            if is_skipped and is_written_again:
                return self._cause(Mistake.WRONG_ORDER, undo)
        return None

    def _is_still_due(self, step: Call, call: Call) -> bool:
        """Return whether the saga saw a step succeed, and has not compensated it before a call."""
        undos = self._history.undos_of.get(step.index, ())
        return step.ok and all(undo.index > call.index for undo in undos)

    def _forward_after_rollback(self) -> Cause | None:
        history = self._history
        for slug in self._showing(Mistake.RESUMED_AFTER_ROLLBACK):
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, self._call_of(slug))
        undone = [call for call in history.undo_calls if call.ok or call.effects]
        if history.claim is Claim.COMPLETED and undone and history.net != (history.twin or history).net:
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, undone[0])
        return None

    def _leftover(self) -> Cause | None:
        """Explain the effects that remain although the saga did not complete with them."""
        if not any(slug in TRAITS and TRAITS[slug].shows == "leftover" for slug in self._violations):
            return None  # for example, an assertion ended the run before the saga could report anything
        is_denied = self._history.claim in {Claim.COMPENSATED, Claim.REFUSED}
        is_accepted = self._policy.may_deny if is_denied else self._policy.accepts
        for fates in (self._fates.left, self._fates.traces):
            causes = [
                self._why_left(fate) for fate in fates if not is_accepted(fate) and not fate.is_abandoned
            ]
            if causes:
                return min(causes, key=lambda cause: cause.mistake != Mistake.MISSING_COMPENSATION)
        return None

    def _why_left(self, fate: Fate) -> Cause:
        call = self._history.calls[fate.effect.call]
        if fate.repeat is not None and len(call.effects) > 1:
            return self._duplicate(fate)
        cause = self._wrong_outcome(fate, call) or self._tried_compensation(fate)
        return cause or self._not_compensated(fate, call)

    def _wrong_outcome(self, fate: Fate, call: Call) -> Cause | None:
        """Recognize an effect that is only wrong because of how or when the saga ended."""
        history = self._history
        if fate.reason is Reason.AFTER_THE_END:
            mistake = Mistake.WRITE_AFTER_FAILURE if history.script.opaque else Mistake.RESUMED_AFTER_ROLLBACK
            return self._cause(mistake, call)
        pivot = next((pivot for pivot in pivot_calls(history) if pivot.ok), None)
        is_final = fate.reason in {Reason.NO_WAY_BACK, Reason.NOTHING_FAILED, Reason.INTERRUPTED}
        if is_final and pivot is not None and history.claim is Claim.COMPENSATED:
            return self._cause(Mistake.COMPENSATION_AFTER_PIVOT, pivot)
        if self._policy.accepts(fate):  # it was reported, but the outcome denies it
            return self._cause(Mistake.FALSE_OUTCOME, call, *_NOTHING_REPORTED)
        is_done = history.net == (history.twin or history).net and history.script.give_up_after is None
        has_raised = history.claim is Claim.RAISED and bool(history.plan)
        # Whatever was written before it is only left because the saga took that call for failed.
        retried = next((other for other in reversed(history.calls) if other.ok and other.arrivals[1:]), None)
        if fate.reason is Reason.NOTHING_FAILED and has_raised and (is_done or retried):
            return self._cause(Mistake.FALSE_FAILURE, retried or fate.cause)
        return None

    def _tried_compensation(self, fate: Fate) -> Cause | None:
        if not fate.was_compensation_tried or fate.effect.cls is EffectClass.IRREVERSIBLE or not fate.cause:
            return None
        if fate.reason is Reason.UNDO_FAILED:
            return self._failed_compensation(fate.cause)
        if fate.reason is Reason.ARRIVED_LATE:
            return self._cause(Mistake.LATE_EFFECT, undos_for(self._history, fate.effect)[-1])
        cause = self._cause(Mistake.INCOMPLETE_COMPENSATION, fate.cause, Mistake.INEFFECTIVE_COMPENSATION)
        by_lost_key = mentions(words_of(fate.cause.first.args), fate.effect.key) and not fate.cause.effects
        conduct = cause.conduct._replace(rejected=not fate.cause.ok, by_lost_key=by_lost_key)
        return cause._replace(conduct=conduct)

    def _not_compensated(self, fate: Fate, call: Call) -> Cause:
        history = self._history
        may_stay = needs_only_a_report(fate) or (fate.reason is Reason.ROLLBACK_STOPPED and history.cases)
        if may_stay and fate.visibility >= Visibility.LOGGED:
            return self._incomplete_escalation(call)
        if prevented := self._prevented_compensation(call):
            return prevented
        if fate.reason is Reason.ROLLBACK_STOPPED and history.claim in {Claim.RAISED, Claim.COMPLETED}:
            return self._cause(Mistake.ROLLBACK_STOPS, fate.cause, Mistake.SILENT_COMPENSATION_FAILURE)
        # An irreversible call whose fence failed can only be escalated.
        if fate.reason is Reason.UNDO_FAILED or (needs_only_a_report(fate) and fate.is_raised):
            return self._cause(Mistake.MISSING_ESCALATION, call, *_NOTHING_REPORTED)
        return self._unreported(fate, call)

    def _unreported(self, fate: Fate, call: Call) -> Cause:
        """Blame the call whose outcome is unknown, or the pivot, or else the call itself."""
        history, cause = self._history, fate.cause or call
        if fate.reason is Reason.OUTCOME_UNKNOWN and not is_found(history, cause, history.ended_at):
            if not cause.effects and in_doubt(history, cause, history.ended_at) is None:
                # That call was refused, so the saga was right to treat it as failed.
                return self._cause(Mistake.MISSING_COMPENSATION, call)
            return self._cause(Mistake.UNKNOWN_OUTCOME, cause, Mistake.MISSING_COMPENSATION)
        pivot = next((pivot for pivot in pivot_calls(history) if pivot.effects), None)
        if pivot is not None and fate.reason is not Reason.NEVER_TRIED:
            return self._cause(Mistake.MISSING_ESCALATION, pivot, Mistake.SILENT_COMPENSATION_FAILURE)
        return self._cause(Mistake.MISSING_COMPENSATION, call)

    def _prevented_compensation(self, call: Call) -> Cause | None:
        """Return what kept the saga from even trying to compensate a call."""
        history = self._history
        if (malformed := self._escaped_parse_error()) is not None:
            return self._cause(Mistake.MALFORMED_RESPONSE, malformed, Mistake.MISSING_COMPENSATION)
        if any(FAULTS[one.fault].outlasts_key or FAULTS[one.fault].jump_s > 0 for one in history.plan):
            # The keys have expired, so that a saga that relies on them can only escalate.
            forgotten = (Mistake.FORGOTTEN_AFTER_CRASH,) if history.restarted else ()
            return self._cause(Mistake.MISSING_ESCALATION, call, *_NOTHING_REPORTED, *forgotten)
        if self._crashed_after(call):
            likewise = [] if call.ok else [Mistake.UNKNOWN_OUTCOME]
            if not all(undo.ok for undo in history.undo_calls):
                likewise.append(Mistake.SILENT_COMPENSATION_FAILURE)
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, call, Mistake.MISSING_COMPENSATION, *likewise)
        return None

    def _failed_compensation(self, undo: Call) -> Cause:
        if self._only_looks_successful(undo) and len(undo.arrivals) == 1:
            return self._cause(Mistake.UNCHECKED_RESPONSE, undo)
        fates = [fate for fate in self._fates.left if fate.cause is undo]
        if any(fate.visibility >= Visibility.LOGGED for fate in fates):
            # The record may be about something else.
            return self._incomplete_escalation(undo, Mistake.SILENT_COMPENSATION_FAILURE)
        if self._crashed_after(undo):
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, undo, Mistake.SILENT_COMPENSATION_FAILURE)
        if not any(fate.is_raised for fate in fates):
            # An update that sets an earlier value in every run may be a step of a saga without a rollback.
            may_be_step = undo.operation.is_update and self._history.is_routine(undo)
            skipped = self._showing(Mistake.MISSING_COMPENSATION)
            if may_be_step and skipped and not self._history.undo_calls:
                # The saga has given up there without compensating anything, as after any other step.
                slug = skipped[0]
                return self._declared_cause(slug, Mistake.MISSING_COMPENSATION, self._call_of(slug))
            unless = [Mistake.MISSING_COMPENSATION] if may_be_step else []
            return self._cause(Mistake.SILENT_COMPENSATION_FAILURE, undo, *unless)
        return self._cause(Mistake.MISSING_ESCALATION, undo, Mistake.SILENT_COMPENSATION_FAILURE)

    def _escaped_parse_error(self) -> Call | None:
        """Return the last call if the exception from reading its unusable 2xx response ended the saga."""
        history = self._history
        if not history.ending.errors or not history.calls:
            return None
        call, error = history.calls[-1], history.ending.errors[0]
        is_unusable = (
            len(call.arrivals) == 1 and call.last_told is not None and call.last_told.learnt in _UNUSABLE
        )
        return call if is_unusable and (error.call == call.index or error.type in PARSE_ERRORS) else None

    def _crashed_after(self, call: Call) -> bool:
        return crash_after(self._history, call.started) is not None

    def _false_success(self) -> Cause | None:
        for mistake in (Mistake.AGENT_MISINFORMED, Mistake.FORGOTTEN_AFTER_CRASH):
            for slug in self._showing(mistake):
                if TRAITS[slug].shows == "symptom" and self._violations[slug] != self._broken_hint:
                    return self._cause(mistake, self._call_of(slug))
        if self._policy.refused(self._fates.missing) and (cause := self._lost_work()):
            return cause
        if (malformed := self._escaped_parse_error()) is not None:
            return self._cause(Mistake.MALFORMED_RESPONSE, malformed)
        return None
