"""Attribute each violation of a run to the mistake that caused it.

Most checks describe damage, and one mistake violates several of them. All those are attributed to the first
cause that the detectors find. A verdict about an effect carries its fate, which `fate_problems.py` maps to a
mistake; the detectors here cover what no single effect shows. A check of conduct shows a mistake of its own.
The first cause is about one step, so each other step to which a check objects gets a further cause.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from sagaproof._checks.analysis.agent_steps import can_roll_back, failed_step_of, is_after_the_end, steps_of
from sagaproof._checks.analysis.clean_ups import is_clean_up
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.replaced_effects import undeclared_fallbacks
from sagaproof._checks.analysis.retries import too_soon
from sagaproof._checks.analysis.tool_hints import broken_hint
from sagaproof._checks.analysis.uncertainty import is_confirmed
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.fate.cost import costliest, names_money
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.duplicates import who_repeated
from sagaproof._checks.fate.policy import Policy
from sagaproof._checks.fate.record import Fate, Reason, State
from sagaproof._checks.mistakes import Mistake, is_specific
from sagaproof._checks.protocol import Verdict
from sagaproof._model.claim import LOST_MESSAGE, Claim
from sagaproof._model.event import HandlerReturned, Notified, Redelivered, Sent, Woke
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.interleaving import DEADLOCK, is_preempted
from sagaproof._model.overlap import holds_of, was_left_running
from sagaproof._model.point import Phase
from sagaproof._problems.cause import Cause, Causes, Conduct
from sagaproof._problems.event_order import disordered_event
from sagaproof._problems.fate_problems import (
    COMMITS,
    DUPLICATES,
    FAILED_COMPENSATIONS,
    STEPS,
    Case,
    Row,
    as_failed_undo,
    cause_in,
)
from sagaproof._problems.misread_responses import escaped_parse_error, unchecked_write

_ALSO_ABOUT_LEFTOVERS: Final = frozenset({Mistake.ROWS_LEFT, Mistake.UNHANDLED_CANCELLATION})


def diagnose(history: History, violations: Mapping[str, Verdict], policy: Policy) -> tuple[Cause, ...]:
    """Return the cause of each violation of a run, in the same order."""
    diagnosis = _Diagnosis(history, violations, policy)
    return tuple(map(diagnosis.with_further_causes, violations))


def _was_cancelled(call: Call) -> bool:
    """Return whether a call ended without success, and not because its service failed."""
    last = call.arrivals[-1]
    is_cancellation = last.called.fault is not None and FAULTS[last.called.fault].family == "cancel"
    return not call.ok and (last.told is None or is_cancellation)


def _is_side_effect(fate: Fate) -> tuple[bool, bool]:
    """Rank the rows that another mistake may explain last: a missing rollback, or an undo that missed."""
    return fate.is_abandoned, fate.reason is Reason.UNDO_MISDIRECTED


def _is_write_or_stage(call: Call) -> bool:
    return call.operation.writes or call.operation.step != call.operation.full


class _Diagnosis:
    def __init__(self, history: History, violations: Mapping[str, Verdict], policy: Policy) -> None:
        self._history = history
        self._violations = violations
        self._policy = policy
        self._fates = fates_of(history)
        self._causes = Causes(
            history, policy, is_uncommitted=bool(self._showing(Mistake.PIVOT_BEFORE_COMMIT))
        )
        self._cause = self._causes.at

    def cause_of(self, slug: str) -> Cause:
        call = self._call_of(slug)
        if self._violations[slug] == self._broken_hint:
            return self._cause(Mistake.WRONG_TOOL_HINT, call)._replace(unless=())
        mistake = TRAITS[slug].mistake if slug in TRAITS else None
        return self._cause(slug, call) if mistake is None else self._built_in_cause(slug, mistake, call)

    def with_further_causes(self, slug: str) -> Cause:
        """Return the cause of a violation, with that of each other step to which its check objects."""
        first, fates = self.cause_of(slug), self._violations[slug].fates
        steps = list(map(self._step_name, fates))
        further = []
        for step, fate in zip(steps, fates, strict=True):
            if step not in {first.step, first.operation}:
                own = self._own_cause(slug, fate, first)
                # A cause that blames another call stands for its step, as long as it has only one.
                if len(set(steps)) > 1 or own.symptoms[0] != first.symptoms[0]:
                    further.append(own.leaving(step))
        stays = steps[0] if steps and first.step not in steps else ""
        return first._replace(stays=stays).followed_by(*further)

    def _step_name(self, fate: Fate) -> str:
        """Return the name of a step in a baseline. All commits are one operation, so they go by table."""
        if fate.trace is not None and self._history.calls[fate.effect.call].operation.is_commit:
            return f"{fate.trace.system}.{fate.trace.table}"
        return fate.effect.full

    def _own_cause(self, slug: str, fate: Fate, first: Cause) -> Cause:
        """Explain one effect by itself. Only a disruption, and what loses work, explain several at once."""
        if fate.state is State.MISSING:
            is_unexplained = self._proven("cause") or self._applied_twice()
            return (is_unexplained and (self._unchecked_response() or self._lost_work())) or first
        if first == self._disruption:
            return first
        if fate.is_abandoned:
            return self._abandoned(self._history.calls[fate.effect.call]).showing(
                self._causes.left_behind(fate)
            )
        if TRAITS[slug].mistake in {Mistake.ROWS_LEFT, Mistake.DUPLICATE_WRITE}:
            return self._look_up(COMMITS if TRAITS[slug].mistake is Mistake.ROWS_LEFT else DUPLICATES, fate)
        if fate.reason is Reason.UNDO_INEFFECTIVE and self._showing(Mistake.INEFFECTIVE_COMPENSATION):
            undo = self._cause(Mistake.INEFFECTIVE_COMPENSATION, fate.cause)._replace(step=fate.effect.full)
            return undo.showing(self._why_left(fate), self._causes.left_behind(fate))
        return self._why_left(fate)

    def _built_in_cause(self, slug: str, mistake: Mistake, call: Call | None) -> Cause:
        if TRAITS[slug].shows == "suspicion":
            return self._suspected(mistake, call)
        is_about_leftovers = TRAITS[slug].shows == "leftover" or mistake in _ALSO_ABOUT_LEFTOVERS
        no_rollback = self._no_rollback(mistake) if is_about_leftovers else None
        if cause := no_rollback or self._disruption:
            return cause
        if TRAITS[slug].shows == "conduct":
            return self._conduct(mistake, call)
        fates = self._violations[slug].fates
        if mistake is Mistake.ROWS_LEFT:
            return self._rows_left(fates) if fates else self._wrong_rows(call)
        if mistake is Mistake.SILENT_COMPENSATION_FAILURE and fates:
            return self._compensation_past_pivot() or self._look_up(FAILED_COMPENSATIONS, fates[0])
        return self._cause_of_damage(slug, mistake, call, fates)

    def _suspected(self, mistake: Mistake, call: Call | None) -> Cause:
        """Return what the other checks have found in this run, or else the suspected mistake."""
        for slug in self._violations:
            is_proven = slug not in TRAITS or TRAITS[slug].shows != "suspicion"
            if is_proven and is_specific((cause := self.cause_of(slug)).mistake):
                return cause
        assert call is not None
        name, conduct = call.operation.full, Conduct(took_for_answer=not call.operation.writes)
        return Cause(mistake.value, name, call.first.site, name, conduct=conduct)

    def _cause_of_damage(
        self, slug: str, mistake: Mistake, call: Call | None, fates: Sequence[Fate]
    ) -> Cause:
        cause = self._damage or self._declared_cause(mistake, call, fates)
        if cause.mistake == Mistake.MISSING_ESCALATION and (lost := self._showing(Mistake.LOST_ESCALATION)):
            return self._conduct(Mistake.LOST_ESCALATION, self._call_of(lost[0]))  # it did try to escalate
        if self._proven("cause") and TRAITS[slug].shows != "cause" and self._inferred_damage:
            # Another check explains this finding, which still shows what it would show without that check.
            return cause.showing(self._inferred_damage)
        if TRAITS[slug].shows == "cause" and cause.mistake != mistake:  # another such check comes first
            return cause.showing(self._cause(mistake, call))
        is_about_others = call is not None and all(fate.effect.call != call.index for fate in fates)
        if cause.mistake == mistake and fates and is_about_others:
            # The check names the occasion, such as the rejected pivot after which a step stays.
            return cause.showing(self._cause(mistake, call))
        return cause

    def _look_up(self, rows: tuple[Row, ...], fate: Fate) -> Cause:
        passed_over = self._fates_of(self._showing(Mistake.MISSING_COMPENSATION))
        skipped = self._history.calls[passed_over[0].effect.call] if passed_over else None
        return cause_in(rows, Case(fate, self._history, self._policy, skipped), self._causes)

    def _fates_of(self, slugs: Iterable[str]) -> list[Fate]:
        return [fate for slug in slugs for fate in self._violations[slug].fates]

    def _declared_cause(self, mistake: Mistake, call: Call | None, fates: Sequence[Fate]) -> Cause:
        """Return the mistake that a check declares, if nothing else explains its violation."""
        if mistake is not Mistake.MISSING_COMPENSATION:
            return self._cause(mistake, call)
        if fates:
            return self._cause(mistake, self._history.calls[fates[0].effect.call])
        # Nothing is left after the rejection.
        return self._cause(Mistake.NEEDLESS_ESCALATION, call).showing(self._cause(mistake, call))

    @cached_property
    def _broken_hint(self) -> Verdict | None:
        return broken_hint(self._history)

    def _no_rollback(self, mistake: Mistake) -> Cause | None:
        """Blame the lack of a rollback, if that explains all that a check of leftovers objects to.

        It explains no other check, so that a user who accepts it still learns of every other mistake.
        """
        steps, rows = (*self._fates.left, *self._fates.traces), self._fates.rows
        fates = rows if mistake is Mistake.ROWS_LEFT else steps or rows
        unwanted = self._policy.refused(fates) or fates
        if not unwanted or not all(fate.is_abandoned for fate in unwanted):
            return None
        first, worst = map(self._abandoned, self._first_and_costliest(unwanted))
        return first.also_at(worst).showing(self._causes.left_behind(unwanted[0]))

    def _abandoned(self, call: Call) -> Cause:
        return self._cause(Mistake.NO_ROLLBACK, call)._replace(unless=(), conduct=Conduct())

    def _first_and_costliest(self, fates: Sequence[Fate]) -> tuple[Call, Call]:
        calls = self._history.calls
        return calls[fates[0].effect.call], calls[costliest(self._history, fates).effect.call]

    def _conduct(self, mistake: Mistake, call: Call | None) -> Cause:
        if call is None:
            return self._cause(mistake, call)
        if mistake is Mistake.REUSED_KEY and len(set(call.keys)) > 1:
            if call.phase is Phase.UNDO:
                return self._cause(Mistake.DOUBLE_COMPENSATION, call)
            return self._causes.duplicate(call, who_repeated(self._history, [call]))
        if mistake is Mistake.BLIND_RETRY and too_soon(self._history, call):
            return self._cause(Mistake.EARLY_RETRY, call)
        # The compensations of two steps look like one that is retried if both have the same wrong id.
        is_retried_undo = mistake is Mistake.BLIND_RETRY and call.operation.undoes
        unless = [Mistake.INEFFECTIVE_COMPENSATION] if is_retried_undo else []
        return self._cause(mistake, call, *unless)

    def _rows_left(self, fates: Sequence[Fate]) -> Cause:
        return self._look_up(COMMITS, min(fates, key=_is_side_effect))

    def _wrong_rows(self, call: Call | None) -> Cause:
        """Explain why the rows of a saga that completed differ from those of the fault-free run."""
        mistake = Mistake.FORGOTTEN_AFTER_CRASH if self._history.restarted else Mistake.FALSE_OUTCOME
        taken = fallbacks_of(self._history).taken
        if taken and self._damage is None:  # the failure itself has been dealt with
            is_of_attempt = call is not None and call.started < taken[-1].failure.started
            return self._cause(Mistake.ROWS_LEFT if is_of_attempt else mistake, call)
        return self._damage or self._disordered_event() or self._lost_work() or self._cause(mistake, call)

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
        abandoned = fallbacks_of(self._history).abandoned
        failed = [call for call in failed if call.index not in abandoned] or failed
        # A call that fails in the fault-free run too explains no difference from it.
        usual = {call.first.point for call in (self._history.twin or self._history).calls if not call.ok}
        failed = [call for call in failed if call.first.point not in usual] or failed
        call = min(failed, key=lambda call: bool(call.effects) or not _is_write_or_stage(call), default=None)
        if call is None:
            return None
        running = (one for one in self._history.calls if one.effects and was_left_running(self._history, one))
        if holds_of(self._history.plan) and (left := next(running, None)):
            cause = self._cause(Mistake.MISSING_COMPENSATION, left)
            return cause.showing(self._cause(Mistake.IGNORED_FAILURE, call))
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

    @cached_property
    def _damage(self) -> Cause | None:
        """The mistake behind the damage in this run."""
        return self._proven("cause") or self._inferred_damage

    @cached_property
    def _inferred_damage(self) -> Cause | None:
        """The same, if no check proves it. Earlier detectors explain what later ones would see."""
        return (
            self._applied_twice()
            or self._undeclared_fallback()
            or self._unreplaced_part()
            or self._compensation_past_pivot()
            or self._unchecked_response()
            or self._wrong_restore()
            or self._forward_after_rollback()
            or self._leftover()
            or self._false_success()
            or self._write_after_the_end()
        )

    def _call_of(self, slug: str, position: int = 0) -> Call | None:
        calls = self._violations[slug].calls
        known = position < len(calls) and calls[position] in range(len(self._history.calls))
        return self._history.calls[calls[position]] if known else None

    # Detectors ------------------------------------------------------------------------------------------

    def _showing(self, mistake: Mistake) -> list[str]:
        """Return the violated checks that declare a mistake."""
        return [slug for slug in self._violations if slug in TRAITS and TRAITS[slug].mistake is mistake]

    def _proven(self, shows: str) -> Cause | None:
        slugs = [slug for slug in self._violations if slug in TRAITS and TRAITS[slug].shows == shows]
        if self._no_rollback(Mistake.UNHANDLED_CANCELLATION):
            slugs = [slug for slug in slugs if slug not in self._showing(Mistake.UNHANDLED_CANCELLATION)]
        slug = min(slugs, key=lambda slug: TRAITS[slug].rank, default=None)
        if slug is None:
            return None
        call = self._call_of(slug)
        cause = self._cause(TRAITS[slug].mistake or slug, call)
        others = (other for other in slugs if other != slug and self._call_of(other) is call)
        cause = cause.showing(*(self._cause(TRAITS[other].mistake or other, call) for other in others))
        for fate in self._fates_of([slug]):
            cause = cause.showing(self._look_up(STEPS, fate), self._causes.left_behind(fate))
            if (plainer := as_failed_undo(fate, self._history)) is not None:
                cause = cause.showing(self._look_up(STEPS, plainer))
        return cause

    @cached_property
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
        first, worst = self._first_and_costliest(left)
        cause = self._cause(Mistake.UNHANDLED_CANCELLATION, first, *usual)
        return cause.also_at(self._cause(Mistake.UNHANDLED_CANCELLATION, worst))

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
        duplicates = self._fates_of(self._showing(Mistake.DUPLICATE_WRITE))
        fate = min(duplicates, key=lambda fate: fate.is_forced, default=None)
        if fate is None:
            return None
        cause = self._look_up(DUPLICATES, fate)
        if not fate.compounds:
            return cause
        # Requests that differ also look like a step that was given up for another, or like a missing one.
        given_up = [self._look_up(STEPS, one) for one in duplicates if one.reason is Reason.FELL_BACK]
        other = self._leftover() or self._false_success()
        return cause.showing(*given_up, *([other] if other and other.step == cause.step else []))

    def _undeclared_fallback(self) -> Cause | None:
        """Explain a completed run that has other steps in place of those that it lacks."""
        missing = [fate.effect for fate in self._policy.refused(self._fates.missing)]
        entries = undeclared_fallbacks(self._history, missing) if missing else ()
        cause = self._ignored_failure() if entries else None
        if cause is None:
            return None
        plainer = self._forward_after_rollback()
        cause = cause._replace(conduct=cause.conduct._replace(undeclared_fallbacks=entries))
        return cause if plainer is None else cause.showing(plainer)

    def _unreplaced_part(self) -> Cause | None:
        """Explain a completed run that lacks an item of a loop, or whose last fallback has failed too."""
        history = self._history
        has_parts = history.skips_failed_items or fallbacks_of(history).taken
        if not has_parts or not self._policy.refused(self._fates.missing):
            return None
        if not all(is_clean_up(history, undo) for undo in history.undo_calls):
            return None
        cause = self._unchecked_response() or self._ignored_failure()
        undone = [call for call in history.undo_calls if call.ok or call.effects]
        if cause is None or not undone:
            return cause
        later = (call for call in history.calls[undone[0].index :] if call.phase is Phase.FORWARD)
        calls = (undone[0], *(call for call in later if call.effects))
        return cause.showing(*(self._cause(Mistake.RESUMED_AFTER_ROLLBACK, call) for call in calls[:2]))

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
        call = unchecked_write(self._history)
        unless = (Mistake.IGNORED_FAILURE, Mistake.AGENT_MISINFORMED)
        return None if call is None else self._cause(Mistake.UNCHECKED_RESPONSE, call, *unless)

    def _wrong_restore(self) -> Cause | None:
        """Find a restore that has itself done damage. It explains whatever else its field shows."""
        for fate in self._policy.refused((*self._fates.left, *self._fates.traces)):
            if fate.reason in {Reason.OVERWROTE, Reason.RESTORED_TOO_EARLY}:
                return self._look_up(STEPS, fate).showing(self._causes.left_behind(fate))
        return None

    def _forward_after_rollback(self) -> Cause | None:
        history = self._history
        for slug in self._showing(Mistake.RESUMED_AFTER_ROLLBACK):
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, self._call_of(slug))
        undone = [call for call in history.undo_calls if call.ok or call.effects]
        undone = [call for call in undone if not fallbacks_of(history).cleans_up(call)]
        if history.claim is Claim.COMPLETED and undone and history.net != (history.twin or history).net:
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, undone[0])
        return None

    def _leftover(self) -> Cause | None:
        """Explain the effects that remain. A step that was simply passed over explains the others."""
        slugs = [slug for slug in self._violations if slug in TRAITS and TRAITS[slug].shows == "leftover"]
        fates = {fate.effect.id: fate for fate in self._fates_of(slugs) if not fate.is_abandoned}
        steps = [fates[effect] for effect in sorted(fates) if fates[effect].trace is None]
        causes = {fate.effect.id: self._why_left(fate) for fate in steps or fates.values()}
        if not causes:
            return None
        first = min(causes.values(), key=lambda cause: cause.mistake != Mistake.MISSING_COMPENSATION)
        alike = [fates[effect] for effect, cause in causes.items() if cause.mistake == first.mistake]
        return first.also_at(causes[costliest(self._history, alike).effect.id])

    def _why_left(self, fate: Fate) -> Cause:
        is_repeated = fate.repeat is not None and len(self._history.calls[fate.effect.call].effects) > 1
        return self._look_up(DUPLICATES if is_repeated else STEPS, fate)

    def _false_success(self) -> Cause | None:
        for mistake in (Mistake.AGENT_MISINFORMED, Mistake.FORGOTTEN_AFTER_CRASH):
            for slug in self._showing(mistake):
                if TRAITS[slug].shows == "symptom" and self._violations[slug] != self._broken_hint:
                    return self._cause(mistake, self._call_of(slug))
        if self._policy.refused(self._fates.missing) and (cause := self._lost_work()):
            return cause
        if (malformed := escaped_parse_error(self._history)) is not None:
            return self._cause(Mistake.MALFORMED_RESPONSE, malformed)
        return None

    def _write_after_the_end(self) -> Cause | None:
        """Find a tool call that the agent executed although its saga had ended."""
        history = self._history
        late = (call for call in history.calls if is_after_the_end(history, call))
        call = next((call for call in late if call.effects and call.phase is Phase.FORWARD), None)
        return None if call is None else self._cause(Mistake.RESUMED_AFTER_ROLLBACK, call)
