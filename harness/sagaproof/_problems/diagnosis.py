"""Work out from a history which mistake caused each of its violations.

Most checks describe damage, such as an effect that is left over, and one mistake violates several of them.
All those are attributed to the first cause that the detectors find in the history. The checks in `_CONDUCT`
describe how the saga behaves, which is a mistake of its own whatever else is damaged in the run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from sagaproof._checks.analysis.responses import POOR, is_nothing_to_undo
from sagaproof._checks.analysis.retries import too_soon
from sagaproof._checks.analysis.uncertainty import in_doubt, is_found, pivot_calls
from sagaproof._checks.catalogue import ALL
from sagaproof._checks.mistakes import Mistake, Severity, severity_of
from sagaproof._checks.protocol import Verdict
from sagaproof._checks.surfaced import Leftover, Surfaced, leftover_of
from sagaproof._model.claim import LOST_MESSAGE, Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died, HandlerReturned, Notified, Redelivered, Sent, ToolReturned, Woke
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History, cached
from sagaproof._model.interleaving import DEADLOCK, is_preempted
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase

__all__ = ["Cause", "diagnose"]

_BUILT_IN: Final = frozenset(check.slug for check in ALL)
_CONDUCT: Final = {
    "reverse-order": Mistake.WRONG_ORDER,
    "empty-undo-succeeds": Mistake.NEEDLESS_COMPENSATION,
    "one-irreversible-per-step": Mistake.TWO_PIVOTS,
    "original-error-kept": Mistake.ORIGINAL_ERROR_LOST,
    "full-picture": Mistake.INCOMPLETE_ESCALATION,
    "desk-failure-survives": Mistake.LOST_ESCALATION,
    "errors-classified": Mistake.BLIND_RETRY,
    "retry-budgets": Mistake.RETRY_COUNT,
    "undo-tries-as-hard": Mistake.WEAK_COMPENSATION_RETRY,
    "one-key-per-intent": Mistake.REUSED_KEY,
    "undo-commutes": Mistake.LATE_EFFECT,
    "commit-before-pivot": Mistake.PIVOT_BEFORE_COMMIT,
}
_DISRUPTIONS: Final = {
    "terminates": Mistake.NO_END,
    "one-runner": Mistake.STALE_PROCESS,
    "corrupt-journal-is-loud": Mistake.DAMAGED_JOURNAL,
    "cancellation-safe": Mistake.UNHANDLED_CANCELLATION,
}
_DAMAGE_BY_COMPENSATION: Final = {
    "no-clobber": Mistake.OVERWRITTEN_UPDATE,
    "own-effects-only": Mistake.WRONG_TARGET,
    "undone-once": Mistake.DOUBLE_COMPENSATION,
    "undo-twice-is-once": Mistake.DOUBLE_COMPENSATION,
    "recovery-idempotent": Mistake.REPEATED_RECOVERY,
}
_LAST_RESORT: Final = {
    "forward-after-pivot": Mistake.MISSING_ESCALATION,
    "rejected-pivot-unwinds": Mistake.MISSING_COMPENSATION,
    "no-undo-skipped": Mistake.MISSING_COMPENSATION,
    "nothing-forgotten": Mistake.FORGOTTEN_AFTER_CRASH,
    "late-effect-fenced": Mistake.LATE_EFFECT,
    "rest-is-rest": Mistake.LATE_EFFECT,
    "same-as-twin": Mistake.LATE_EFFECT,
    "same-as-serial": Mistake.DUPLICATE_WRITE,
    "books-balance": Mistake.BROKEN_INVARIANT,
    "user-invariant": Mistake.BROKEN_INVARIANT,
    "user-assertion": Mistake.FAILED_ASSERTION,
}
"""The mistake behind a violation for which the history shows no deeper cause."""

_LEFTOVER_CHECKS: Final = frozenset(
    {
        *("compensated-is-clean", "no-silent-residue", "no-silent-undo-failure", "no-undo-skipped"),
        *("nothing-forgotten", "rest-is-rest", "late-effect-fenced", "rejected-pivot-unwinds"),
        *("forward-after-pivot", "truthful-claim"),
    }
)
_LOOKS_SUCCESSFUL: Final = frozenset({Observed.SOFT, Observed.ACCEPTED})
_UNUSABLE: Final = frozenset({Observed.GARBAGE, Observed.EMPTY, *POOR, *_LOOKS_SUCCESSFUL})
_PARSE_ERRORS: Final = frozenset(
    {
        "AttributeError",
        "IndexError",
        "JSONDecodeError",
        "KeyError",
        "TypeError",
        "ValidationError",
        "ValueError",
    }
)
_NEEDS_MEMORY: Final = frozenset({Mistake.INCOMPLETE_ESCALATION, Mistake.AGENT_MISINFORMED})
_NOTHING_REPORTED: Final = (
    Mistake.MISSING_COMPENSATION,
    Mistake.SILENT_COMPENSATION_FAILURE,
    Mistake.UNKNOWN_OUTCOME,
)


class Cause(NamedTuple):
    """A mistake at one place.

    Attributes:
        mistake: A value of `Mistake`, or the slug of a custom check.
        operation: The operation whose call was mishandled, or "" if no call is to blame.
        site: The place in the user's code that made this call.
        step: The forward operation concerned. It differs from `operation` for a compensation.
        unless: Other mistakes that would produce the same history. If another run proves one of them at the
            same step, this run is only its symptom. For example, a saga that never compensates a step also
            fails to compensate it after a timeout.
    """

    mistake: str
    operation: str = ""
    site: str = ""
    step: str = ""
    unless: tuple[str, ...] = ()

    def severity(self, operations: Mapping[str, Operation]) -> Severity:
        """Return the severity, which is higher if the step moves money or cannot be fully reversed."""
        step = operations.get(self.step)
        is_costly = step is not None and (step.cls >= EffectClass.COMPENSABLE or step.amount is not None)
        return severity_of(self.mistake, is_costly=is_costly)


def diagnose(history: History, violations: Mapping[str, Verdict]) -> tuple[Cause, ...]:
    """Return the cause of each violation of a run, in the same order."""
    diagnosis = _Diagnosis(history, violations)
    return tuple(map(diagnosis.cause_of, violations))


def _key_counts(history: History) -> Counter[str]:
    """Count the distinct idempotency keys of each forward operation."""
    forward = (call for call in history.calls if call.phase is Phase.FORWARD)
    return Counter(name for name, _ in {(call.operation.full, key) for call in forward for key in call.keys})


def _is_write_or_stage(call: Call) -> bool:
    return call.operation.writes or call.operation.step != call.operation.full


class _Diagnosis:
    def __init__(self, history: History, violations: Mapping[str, Verdict]) -> None:
        self._history = history
        self._violations = violations

    def cause_of(self, slug: str) -> Cause:
        call = self._call_of(slug)
        if slug not in _BUILT_IN:
            return self._cause(slug, call)
        if self._disruption is not None:
            return self._disruption
        if slug in _CONDUCT:
            return self._conduct(slug, call)
        if slug == "rows-match-outcome":
            return self._wrong_rows(call)
        if slug == "no-silent-undo-failure" and call is not None:
            return self._compensation_past_pivot() or self._failed_compensation(call)
        return self._damage or self._cause(_LAST_RESORT.get(slug, Mistake.FALSE_OUTCOME), call)

    def _conduct(self, slug: str, call: Call | None) -> Cause:
        if call is None:
            return self._cause(_CONDUCT[slug], call)
        if slug == "one-key-per-intent" and len(set(call.keys)) > 1:
            if call.phase is Phase.UNDO:
                return self._cause(Mistake.DOUBLE_COMPENSATION, call)
            return self._duplicate_write(call)
        if slug == "errors-classified" and too_soon(self._history, call):
            return self._cause(Mistake.EARLY_RETRY, call)
        if slug == "full-picture":
            return self._incomplete_escalation(call)
        return self._cause(_CONDUCT[slug], call)

    def _wrong_rows(self, call: Call | None) -> Cause:
        history = self._history
        if history.claim is Claim.COMPLETED:
            return (
                self._damage
                or self._mishandled_redelivery()
                or self._ignored_failure()
                or self._cause(
                    Mistake.FORGOTTEN_AFTER_CRASH if history.restarted else Mistake.FALSE_OUTCOME, call
                )
            )
        undo = next((one for one in reversed(history.calls) if one.phase is Phase.UNDO), None)
        if undo is not None and undo.operation.is_commit and not undo.ok:
            return self._cause(Mistake.SILENT_COMPENSATION_FAILURE, undo, Mistake.ROWS_LEFT)
        if call is None:
            return self._cause(Mistake.ROWS_LEFT, call)
        if history.restarted and self._crashed_after(call):
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, call, Mistake.ROWS_LEFT)
        if any(effect.id in self._surfaced for effect in call.effects):
            return self._cause(Mistake.MISSING_ESCALATION, call, Mistake.ROWS_LEFT)
        return self._cause(Mistake.ROWS_LEFT, call)

    def _mishandled_redelivery(self) -> Cause | None:
        history = self._history
        if Redelivered not in history.kinds:
            return None
        last = max(at for at, event in enumerate(history.events) if isinstance(event, Redelivered))
        failed = (call for call in history.calls if call.operation.writes and not call.ok)
        if any(call.arrivals[-1].told_position > last for call in failed):
            return None  # the last delivery has tried
        return self._cause(Mistake.REDELIVERY, history.calls[0] if history.calls else None)

    def _ignored_failure(self) -> Cause | None:
        failed = (
            one for one in self._history.calls if _is_write_or_stage(one) and not one.ok and not one.effects
        )
        call = next(failed, None)
        cause = None if call is None else self._cause(Mistake.IGNORED_FAILURE, call)
        if cause is None or call is None or call.operation.writes:
            return cause
        return cause._replace(operation=call.operation.step, step=call.operation.step)

    @cached
    def _rekeyed(self) -> frozenset[str]:
        """The steps that were repeated under another key. The saga has lost track of their effects."""
        used, usual = _key_counts(self._history), _key_counts(self._history.twin or self._history)
        return frozenset(name for name, count in used.items() if count > max(usual[name], 1))

    def _duplicate_write(self, call: Call | None) -> Cause:
        # An agent that is told that a call failed is right to make it again.
        was_told = any(event.outcome == "failed" for event in self._history.of(ToolReturned))
        return self._cause(Mistake.DUPLICATE_WRITE, call, *((Mistake.AGENT_MISINFORMED,) if was_told else ()))

    def _incomplete_escalation(self, call: Call, *likewise: str) -> Cause:
        # A saga cannot name an effect that it does not keep track of.
        unless = (Mistake.MISSING_COMPENSATION, Mistake.DUPLICATE_WRITE, *likewise)
        return self._cause(Mistake.INCOMPLETE_ESCALATION, call, *unless)

    @cached
    def _damage(self) -> Cause | None:
        """The mistake behind the damage in this run. Earlier detectors explain what later ones would see."""
        return (
            self._proven(_DAMAGE_BY_COMPENSATION)
            or self._duplicate()
            or self._compensation_past_pivot()
            or self._unchecked_response()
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
        operation, target = call.operation, None if call.undoes is None else call.undoes.call
        step = operation.full
        if target is not None:
            step = self._history.calls[target].operation.full
        elif operation.undoes and (call.phase is Phase.UNDO or not self._is_usual(step)):
            step = f"{operation.system}.{operation.undoes[0]}"
        if step in self._rekeyed and mistake not in {Mistake.DUPLICATE_WRITE, Mistake.RACE}:
            unless = (Mistake.DUPLICATE_WRITE, *unless)
        if mistake in _NEEDS_MEMORY and self._crashed_after(call):
            unless = (*unless, Mistake.FORGOTTEN_AFTER_CRASH)
        if mistake == Mistake.MISSING_ESCALATION and "commit-before-pivot" in self._violations:
            unless = (*unless, Mistake.PIVOT_BEFORE_COMMIT)
        return Cause(str(mistake), operation.full, call.first.site, step, tuple(map(str, unless)))

    # Detectors ------------------------------------------------------------------------------------------

    def _proven(self, mistakes: Mapping[str, Mistake]) -> Cause | None:
        slug = next((slug for slug in mistakes if slug in self._violations), None)
        return None if slug is None else self._cause(mistakes[slug], self._call_of(slug))

    @cached
    def _disruption(self) -> Cause | None:
        """A cause that disrupts the whole saga and so explains every violation, such as a hang."""
        history = self._history
        if cause := self._bad_timing() or self._proven(_DISRUPTIONS):
            return cause
        if history.ending.where == LOST_MESSAGE:
            return self._cause(Mistake.LOST_MESSAGE, None)
        if Woke in history.kinds:
            return self._cause(Mistake.STALE_PROCESS, history.calls[-1] if history.calls else None)
        if any(link.type == "CancelledError" for link in history.ending.errors) and not history.cases:
            return self._cause(Mistake.UNHANDLED_CANCELLATION, history.calls[-1] if history.calls else None)
        return self._late_event() if Notified in history.kinds else None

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
        if "terminates" not in self._violations and is_preempted(history):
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

    def _duplicate(self) -> Cause | None:
        if "applied-once" not in self._violations:
            return None
        call, other = self._call_of("applied-once"), self._call_of("applied-once", 1)
        keys = set() if call is None else {*call.keys, *(() if other is None else other.keys)}
        if call is None or not call.operation.keyed or len(keys) != 1 or None in keys:
            return self._duplicate_write(call)
        likewise = (Mistake.FORGOTTEN_AFTER_CRASH,) if self._history.restarted else ()
        return self._cause(Mistake.EXPIRED_KEY, call, *likewise)

    def _compensation_past_pivot(self) -> Cause | None:
        for slug in ("no-unwind-past-pivot", "ambiguous-pivot-is-pivot"):
            if slug in self._violations:
                undo, pivot = self._call_of(slug), self._call_of(slug, 1)
                assert undo is not None
                assert pivot is not None
                if 0 <= pivot.answered < undo.started or is_found(self._history, pivot, undo.started):
                    return self._cause(Mistake.COMPENSATION_AFTER_PIVOT, pivot)
                return self._cause(Mistake.UNKNOWN_OUTCOME, pivot, Mistake.COMPENSATION_AFTER_PIVOT)
        return None

    def _unchecked_response(self) -> Cause | None:
        """Find a 2xx response without an effect, after which the saga went on as it does after a success."""
        history = self._history
        for call in history.calls:
            told = call.last_told
            if told is None or told.learnt not in _LOOKS_SUCCESSFUL or not call.operation.writes:
                continue
            if call.phase is Phase.FORWARD and len(call.arrivals) == 1 and self._went_on(call):
                unless = (Mistake.IGNORED_FAILURE, Mistake.AGENT_MISINFORMED)
                return self._cause(Mistake.UNCHECKED_RESPONSE, call, *unless)
        return None

    def _went_on(self, call: Call) -> bool:
        later = [one for one in self._history.calls[call.index + 1 :] if one.operation.writes]
        return later[0].phase is Phase.FORWARD if later else self._history.claim is Claim.COMPLETED

    def _forward_after_rollback(self) -> Cause | None:
        history = self._history
        if "no-forward-in-unwind" in self._violations:
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, self._call_of("no-forward-in-unwind"))
        undone = [call for call in history.undo_calls if call.ok or call.effects]
        if history.claim is Claim.COMPLETED and undone and history.net != (history.twin or history).net:
            return self._cause(Mistake.RESUMED_AFTER_ROLLBACK, undone[0])
        return None

    def _leftover(self) -> Cause | None:
        """Explain the effects that remain although the saga did not complete with them."""
        history = self._history
        if _LEFTOVER_CHECKS.isdisjoint(self._violations):
            return None  # for example, an assertion ended the run before the saga could report anything
        causes = [self._why_left(effect) for effect in self._unaccounted()]
        if causes:
            return min(causes, key=lambda cause: cause.mistake != Mistake.MISSING_COMPENSATION)
        if self._violations.keys().isdisjoint({"compensated-is-clean", "no-silent-residue"}):
            return None
        writers = (history.effects[difference.effect] for difference in history.differences)
        call = next((history.calls[one.call] for one in writers if one not in history.residue), None)
        if call is None:
            return None
        last = history.undos_of.get(call.index, [call])[-1]
        was_tried = last.phase is Phase.UNDO
        return self._cause(
            Mistake.INCOMPLETE_COMPENSATION if was_tried else Mistake.MISSING_COMPENSATION, last
        )

    def _unaccounted(self) -> Iterator[Effect]:
        history = self._history
        wanted = (history.twin or history).net if history.claim is Claim.COMPLETED else ()
        is_denied = history.claim in {Claim.COMPENSATED, Claim.REFUSED}
        # After a restart, an agent may complete with other effects than the fault-free run has.
        is_replanned = history.decided_otherwise and history.claim is Claim.COMPLETED
        for effect in history.residue:
            if is_replanned and not self._crashed_after(history.calls[effect.call]):
                continue
            if history.meaning(effect) not in wanted and (is_denied or not history.is_named(effect)):
                yield effect

    def _why_left(self, effect: Effect) -> Cause:
        history, call = self._history, self._history.calls[effect.call]
        if len(call.effects) > 1 and call.operation.bulk is None:
            return self._duplicate_write(call)
        undos = history.undos_of.get(call.index)
        if undos and effect.cls is not EffectClass.IRREVERSIBLE:
            undo = undos[-1]
            if not undo.ok and (undo.last_told is None or not is_nothing_to_undo(undo.last_told)):
                return self._failed_compensation(undo)
            is_late = history.applied_at[effect.id] > undo.started
            return self._cause(Mistake.LATE_EFFECT if is_late else Mistake.INCOMPLETE_COMPENSATION, undo)
        if self._is_reported(call):
            return self._incomplete_escalation(call)
        return (
            self._prevented_compensation(call)
            or self._only_raised(effect)
            or self._omitted_compensation(call)
        )

    @cached
    def _surfaced(self) -> Mapping[int, Leftover]:
        """The leftovers that level basic accepts: the saga did nothing wrong about them, but named none."""
        return Surfaced(self._history, requires_names=False).accepted

    def _only_raised(self, effect: Effect) -> Cause | None:
        if effect.id not in self._surfaced or self._surfaced[effect.id].kind == "unrecorded":
            return None
        return self._cause(Mistake.MISSING_ESCALATION, self._history.calls[effect.call], *_NOTHING_REPORTED)

    def _is_reported(self, call: Call) -> bool:
        """Return whether the failure that left a call's effect was escalated or logged, however vaguely."""
        history = self._history
        if history.cases:
            return any(leftover_of(history, effect) is not None for effect in call.effects)
        return bool(history.logs) and any(effect.id in self._surfaced for effect in call.effects)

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

    def _omitted_compensation(self, call: Call) -> Cause:
        """Blame the call itself, or the pivot if that has been or may have been passed."""
        history, end = self._history, self._history.ended_at
        pivots = (one for one in pivot_calls(history) if one.effects or in_doubt(history, one, end))
        blamed = next(pivots, call) if call.ok else call
        if not blamed.ok and not is_found(history, blamed, end):
            if any(not undo.ok for undo in history.undos_of.get(blamed.index, ())):
                return self._cause(Mistake.MISSING_ESCALATION, blamed, *_NOTHING_REPORTED)
            return self._cause(Mistake.UNKNOWN_OUTCOME, blamed, Mistake.MISSING_COMPENSATION)
        if blamed.operation.cls is EffectClass.IRREVERSIBLE:
            return self._cause(Mistake.MISSING_ESCALATION, blamed, Mistake.SILENT_COMPENSATION_FAILURE)
        if history.undo_calls and not (last := history.undo_calls[-1]).ok and history.claim is Claim.RAISED:
            return self._cause(Mistake.ROLLBACK_STOPS, last, Mistake.SILENT_COMPENSATION_FAILURE)
        return self._cause(Mistake.MISSING_COMPENSATION, call)

    def _failed_compensation(self, undo: Call) -> Cause:
        history, told = self._history, undo.last_told
        if told is not None and told.learnt in _LOOKS_SUCCESSFUL and len(undo.arrivals) == 1:
            return self._cause(Mistake.UNCHECKED_RESPONSE, undo)
        alerts = [history.applied_at[case.id] for case in history.cases]
        if any(at > undo.started for at in (*alerts, *(record.position for record in history.logs))):
            # The record may be about something else.
            return self._incomplete_escalation(undo, Mistake.SILENT_COMPENSATION_FAILURE)
        if self._crashed_after(undo):
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, undo, Mistake.SILENT_COMPENSATION_FAILURE)
        if "no-silent-undo-failure" in self._violations:
            return self._cause(Mistake.SILENT_COMPENSATION_FAILURE, undo)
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
        return call if is_unusable and (error.call == call.index or error.type in _PARSE_ERRORS) else None

    def _crashed_after(self, call: Call) -> bool:
        return any(isinstance(event, Died) for event in self._history.events[call.started :])

    def _false_success(self) -> Cause | None:
        if "truthful-to-agent" in self._violations:
            return self._cause(Mistake.AGENT_MISINFORMED, self._call_of("truthful-to-agent"))
        if "written-ahead" in self._violations:
            return self._cause(Mistake.FORGOTTEN_AFTER_CRASH, self._call_of("written-ahead"))
        is_incomplete = "completed-is-complete" in self._violations
        if is_incomplete and (cause := self._mishandled_redelivery() or self._ignored_failure()):
            return cause
        if (malformed := self._escaped_parse_error()) is not None:
            return self._cause(Mistake.MALFORMED_RESPONSE, malformed)
        return None
