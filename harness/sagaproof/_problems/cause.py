"""A mistake at one place, with what its fix and its severity depend on."""

from collections import Counter
from collections.abc import Mapping
from enum import Enum, auto
from functools import cached_property
from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import step_of, steps_of
from sagaproof._checks.analysis.crash import crash_after
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.fate.cost import is_declared_costly, names_money
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.ineffective_undos import undo_of_earlier_state
from sagaproof._checks.fate.policy import Policy
from sagaproof._checks.fate.record import Fate, Repeat
from sagaproof._checks.fate.visibility import remarks_about
from sagaproof._checks.mistakes import Mistake, Severity, severity_of
from sagaproof._model.claim import Claim
from sagaproof._model.event import PRINTED, ToolReturned
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history import Call, History
from sagaproof._model.loops import has_repeated_write
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase
from sagaproof._problems.haste import Haste, haste_behind
from sagaproof._problems.identity import Symptom

_NEEDS_MEMORY: Final = frozenset({Mistake.INCOMPLETE_ESCALATION, Mistake.AGENT_MISINFORMED})

_UNREPORTED: Final = frozenset({Mistake.SILENT_COMPENSATION_FAILURE, Mistake.IGNORED_FAILURE})

_DUPLICATE_BY: Final[dict[Repeat | None, Mistake]] = {
    Repeat.AGENT: Mistake.REPEATED_TOOL_CALL,
    Repeat.LOST_RESULT: Mistake.REPEATED_TOOL_CALL,
    Repeat.RESEND: Mistake.REDELIVERY,
}
"""A tool cannot keep these from repeating it, so the fix is another than for a retry of its own."""


class Order(Enum):
    """Who puts calls in their order. A fix can change any order but the model's."""

    SAGA = auto()
    TOOL = auto()  # one tool call of an agent makes both the call and a later one that fails
    MODEL = auto()


class Conduct(NamedTuple):
    """The behaviour of the code in the run, so that the fix does not advise what it already does.

    Attributes:
        repeat: For a duplicate, who repeated the request.
        sent_key: Whether the call had an idempotency key.
        retried: Whether it had several attempts.
        reported: Whether the failure was reported as well as the level asks for.
        returned: Whether the saga logged the failure and returned, instead of reporting an outcome.
        crashed: Whether the process crashed.
        skipped: Whether the saga completed without the call.
        released_marker: Whether it released a marker while the outcome of the call was unknown.
        order: Who decides that the call comes before the failure.
        rejected: Whether the service rejected the call without a fault.
        by_lost_key: Whether a compensation named the key of its step, and the service found nothing.
        escalated: Whether it sent an alert.
        rollback_raised: Whether its own code raised before it could call a compensation.
        overshot: Whether the state shows that a compensation changed more than its step had, and no
            repetition of its request is to blame.
        outside_calls: Whether the state shows a change that no call made.
        skips_items: Whether it goes on with the next item of a loop after one has failed.
        fell_back: Whether it went another way after a failure.
        has_parts: Whether it has taken any fallback, or writes in a loop.
        shares_key: An undo of the step, or its update, that was sent with the key of another request.
        replaced_by: A later operation that may be meant to replace the step.
        undeclared_fallbacks: The entries of `fallbacks=` that would make its other steps count as one.
        haste: What the rollback did not wait for.
        printed_by: If it has only printed the failure of the call, the dotted name of the function
            that prints, which is empty if it is not known.
        compounds: For a duplicate, whether its request builds on the effect of the first.
        took_for_answer: Whether it went on after a failed read as if that had found nothing.
    """

    repeat: Repeat | None = None
    sent_key: bool = False
    retried: bool = False
    reported: bool = False
    returned: bool = False
    crashed: bool = False
    skipped: bool = False
    released_marker: bool = False
    order: Order = Order.SAGA
    rejected: bool = False
    by_lost_key: bool = False
    escalated: bool = False
    rollback_raised: bool = False
    overshot: bool = False
    outside_calls: bool = False
    skips_items: bool = False
    fell_back: bool = False
    has_parts: bool = False
    shares_key: str = ""
    replaced_by: str = ""
    undeclared_fallbacks: tuple[tuple[str, str], ...] = ()
    haste: Haste | None = None
    printed_by: str | None = None
    compounds: bool = False
    took_for_answer: bool = False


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
        conduct: What the code did about the call.
        has_amount: Whether the request of the step has a sum of money, declared or not.
        shows: The plainer statements that the same findings prove. See `identity.py`.
        costliest: The same mistake at a later step of the run, if that one does more harm. It decides the
            title, the severity and the fix.
        further: The causes of the other steps that the same findings leave, repeat or lack. Each has to be
            accepted too.
        leaves: For one of those that blames another call, its step. It is accepted under that name.
        stays: For a first cause whose own step is unharmed, the first step that is harmed.
    """

    mistake: str
    operation: str = ""
    site: str = ""
    step: str = ""
    unless: tuple[str, ...] = ()
    conduct: Conduct = Conduct()
    has_amount: bool = False
    shows: tuple[Symptom, ...] = ()
    costliest: Cause | None = None
    further: tuple[Cause, ...] = ()
    leaves: str = ""
    stays: str = ""

    @property
    def symptoms(self) -> tuple[Symptom, ...]:
        """All that its findings show, starting with the diagnosis."""
        return (Symptom(self.mistake, self.leaves or self.operation), *self.shows)

    @property
    def alone(self) -> Cause:
        """This cause without the other steps, whose combinations differ from run to run."""
        return self._replace(further=(), stays="")

    @property
    def harmed(self) -> str:
        """The step that its findings leave, repeat or lack, or else the one that it blames."""
        return self.stays or self.leaves or self.step

    def leaving(self, step: str) -> Cause:
        """Return this cause as that of one of the steps that it leaves."""
        if step == self.step:
            return self
        shows = tuple(dict.fromkeys(Symptom(one.problem, step) for one in self.shows))
        return self._replace(leaves=step, shows=shows, costliest=None)

    def followed_by(self, *others: Cause) -> Cause:
        """Return this cause with further ones."""
        causes = dict.fromkeys(one.alone for cause in (self, *others) for one in (cause, *cause.further))
        return self._replace(further=tuple(causes)[1:])

    def showing(self, *plainer: Cause) -> Cause:
        """Return this cause for findings that the `plainer` ones describe as well."""
        symptoms = dict.fromkeys(symptom for cause in (self, *plainer) for symptom in cause.symptoms)
        return self._replace(shows=tuple(symptoms)[1:])

    def also_at(self, costliest: Cause) -> Cause:
        """Return this cause with that of the costliest step that the mistake leaves, which may be its own."""
        return self if costliest.step == self.step else self._replace(costliest=costliest)

    def severity(self, operations: Mapping[str, Operation]) -> Severity:
        """Return the severity, which is higher if the step moves money or is irreversible."""
        if self.costliest is not None:
            return self.costliest.severity(operations)
        step = operations.get(self.step)
        is_costly = step is not None and is_declared_costly(step)
        return severity_of(self.mistake, is_costly=is_costly or self.has_amount)


class Causes:
    """Builds the causes of one run. `is_uncommitted` says that its pivot came before a commit."""

    def __init__(self, history: History, policy: Policy, *, is_uncommitted: bool) -> None:
        self._history = history
        self._policy = policy
        self._fates = fates_of(history)
        self._is_uncommitted = is_uncommitted

    def at(self, mistake: str, call: Call | None, *unless: str) -> Cause:
        """Return a mistake at a call, or at none. `unless` gains the mistakes that would explain it."""
        if call is None:
            return Cause(str(mistake))
        history, operation = self._history, call.operation
        target = None if call.undoes is None else call.undoes.call
        if mistake == Mistake.INEFFECTIVE_COMPENSATION:  # its own target is none, or the wrong one
            meant = [fate for fate in self._fates.left if fate.cause is call and fate.was_compensation_tried]
            meant = [fate for fate in meant if undo_of_earlier_state(history, fate.effect)] or meant
            target = next((fate.effect.call for fate in meant), target)
        forward = call if target is None else history.calls[target]
        step = forward.operation.full
        if target is None and operation.undoes and (call.phase is Phase.UNDO or not self._is_usual(step)):
            step = f"{operation.system}.{operation.undoes[0]}"
        duplicates = (Mistake.DUPLICATE_WRITE, Mistake.REPEATED_TOOL_CALL)
        if mistake == Mistake.INCOMPLETE_ESCALATION:
            # A saga cannot name an effect that it does not keep track of.
            unless = (Mistake.MISSING_COMPENSATION, *duplicates, *unless)
        if mistake == Mistake.DOUBLE_COMPENSATION and _was_refused(history, step):
            unless = (*unless, Mistake.WRONG_TARGET)  # the excess may be meant for the refused step
        if step in self._rekeyed and mistake not in {*duplicates, Mistake.RACE}:
            unless = (*duplicates, *unless)
        if mistake in _NEEDS_MEMORY and crash_after(history, call.started) is not None:
            unless = (*unless, Mistake.FORGOTTEN_AFTER_CRASH)
        if mistake == Mistake.MISSING_ESCALATION and self._is_uncommitted:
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
            skips_items=history.skips_failed_items,
            replaced_by=self._may_be_replaced(forward) if mistake == Mistake.MISSING_COMPENSATION else "",
            fell_back=self._is_of_fallback(forward),
            has_parts=has_repeated_write(history.twin or history) or bool(fallbacks_of(history).taken),
            shares_key=self._undo_with_shared_key(forward),
            haste=haste_behind(history, mistake, call),
            printed_by=self._printer_of(call) if mistake in _UNREPORTED else None,
        )
        unless, has_amount = tuple(map(str, unless)), names_money(forward.first.args)
        # Baselines name a call by its address, which for the restore on a mock is `undo_set_status`.
        address = call.first.point.operation
        return Cause(str(mistake), address, call.first.site, step, unless, conduct, has_amount)

    def duplicate(self, call: Call, repeat: Repeat | None) -> Cause:
        """Return the mistake behind a repeated call, which depends on who repeated it."""
        # An agent that is told that a call failed is right to make it again.
        was_reported_failed = any(event.outcome == "failed" for event in self._history.of(ToolReturned))
        unless = [Mistake.AGENT_MISINFORMED] if was_reported_failed else []
        cause = self.at(_DUPLICATE_BY.get(repeat, Mistake.DUPLICATE_WRITE), call, *unless)
        if repeat is not Repeat.RESEND:  # which is a second request, and not one that is applied twice
            cause = cause.showing(cause._replace(mistake=Mistake.DUPLICATE_WRITE.value))
        fell_back = call.ok and call.index in fallbacks_of(self._history).abandoned
        return cause._replace(conduct=Conduct(repeat, sent_key=cause.conduct.sent_key, fell_back=fell_back))

    def left_behind(self, fate: Fate) -> Cause:
        """Return the plainest statement about an effect that nothing has undone."""
        call = self._history.calls[fate.effect.call]
        if call.operation.is_commit:
            return self.at(Mistake.ROWS_LEFT, call)
        if fate.effect.cls is EffectClass.IRREVERSIBLE:
            return self.at(Mistake.MISSING_ESCALATION, call)
        return self.at(Mistake.MISSING_COMPENSATION, call)

    @cached_property
    def _rekeyed(self) -> frozenset[str]:
        """The steps that were repeated under another key. The saga has lost track of their effects."""
        used, usual = _key_counts(self._history), _key_counts(self._history.twin or self._history)
        return frozenset(name for name, count in used.items() if count > max(usual[name], 1))

    def _printer_of(self, call: Call) -> str | None:
        if call.ok:
            return None
        effect = next((fate.effect for fate in self._fates.left if fate.cause is call), None)
        remarks = remarks_about(self._history, call, effect)
        return next((str(remark.args["by"]) for remark in remarks if remark.level == PRINTED), None)

    def _is_of_fallback(self, call: Call) -> bool:
        """Return whether a saga that has returned gave a step up for another, or failed after a fallback."""
        found = fallbacks_of(self._history)
        is_concerned = call.index in found.abandoned or (bool(found.taken) and not call.ok)
        return is_concerned and self._history.ending.how == "returned"

    def _undo_with_shared_key(self, step: Call) -> str:
        """Return an operation that can compensate a step, and was refused for the key of another request."""
        for call in self._history.calls:
            operation = call.operation
            is_undo = step.operation.name in operation.undoes and operation.system == step.operation.system
            if call.first.key is None or not (is_undo or (call is step and operation.is_update)):
                continue
            others = (one for one in call.arrivals if one.called.args != call.first.args)
            if any(one.called.fault is None and one.told is not None and not one.told.ok for one in others):
                return operation.full
        return ""

    def _may_be_replaced(self, step: Call) -> str:
        """Return a later step of a mock that names the object of this one, and that was compensated."""
        history = self._history
        if FORWARDED not in step.operation.traits or not step.effects or step.sets_fields:
            return ""
        ref = step.effects[0].ref
        for later in history.calls[step.index + 1 :] if not mentions(words_of(step.first.args), ref) else ():
            is_other_step = later.operation.system == step.operation.system and not later.sets_fields
            is_undone = any(map(history.is_undone, later.effects))
            if is_other_step and is_undone and mentions(words_of(later.first.args), ref):
                return later.operation.full
        return ""

    def _is_usual(self, operation: str) -> bool:
        """Return whether a fault-free run calls an operation, such as a refund that is a step of its own."""
        runs = (self._history.twin or self._history, *self._history.serial)
        return any(call.operation.full == operation for run in runs for call in run.calls)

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


def _was_refused(history: History, step: str) -> bool:
    return any(call.operation.full == step and not call.ok and not call.effects for call in history.calls)


def _key_counts(history: History) -> Counter[str]:
    """Count the distinct idempotency keys of each forward operation."""
    forward = (call for call in history.calls if call.phase is Phase.FORWARD)
    return Counter(name for name, _ in {(call.operation.full, key) for call in forward for key in call.keys})
