"""`forward-after-pivot`: a step that fails after an irreversible one is retried or escalated."""

from collections.abc import Iterator
from typing import Final

from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.analysis.wording import call_at, call_text, effect_text, reported, times_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Responded
from sagaproof._model.fault import Observed
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

_NO_RESPONSE: Final = frozenset(
    {Observed.REFUSED, Observed.TIMEOUT, Observed.RESET, Observed.TORN, Observed.GARBAGE, Observed.EMPTY}
)


class ForwardAfterPivot(Builtin):
    """After the pivot, recover forward.

    If a write fails after an irreversible effect, it must succeed in the end (through a retry, another call
    of the same operation, or because it had been applied), or be escalated after the failure. Raising is not
    enough, because the caller cannot undo the pivot either. If the failure was transient (no response, or a
    5xx) and a retry is safe (the call has a key or sets a value, and was not fenced), the saga must retry
    before it escalates. A saga that reports *completed* with every effect of its fault-free run passes.
    Reached by such a failure.
    """

    slug = "forward-after-pivot"
    traits = Traits(
        "strict",
        Mistake.MISSING_ESCALATION,
        "leftover",
        scope="saga",
        needs_journal=True,
        best_effort="exempt",
        illustrates=Mistake.MISSING_ESCALATION,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the fault-free run writes after an irreversible call."""
        return facts.past_pivot

    def judge(self, history: History) -> Verdict:
        """Check each write that failed after the first irreversible effect."""
        if history.smooth:
            return NOT_REACHED
        pivot = next(iter(pivot_effects(history)), None)
        if pivot is None or history.claim is None or history.asserted:
            return NOT_REACHED
        passed = history.applied_at[pivot.id]
        reached = False
        for call, failed in _failures(history, pivot.call, passed):
            reached = True
            if _succeeded(history, call, passed) or _is_complete(history):
                continue
            if not any(history.applied_at[case.id] > failed for case in history.cases):
                return _not_escalated(history, pivot, call)
            if len(call.arrivals) == 1 and call.index not in history.undos_of and _can_be_repeated(call):
                return _not_tried_again(pivot, call)
        return HELD if reached else NOT_REACHED


def _failures(history: History, pivot: int, passed: int) -> Iterator[tuple[Call, int]]:
    """Yield each forward write that failed after the pivot, with the position of the failure."""
    for call in history.calls:
        if call.index == pivot or call.phase is not Phase.FORWARD or not call.operation.writes:
            continue
        if _may_be_an_undo(history, call):
            continue
        for arrival in call.arrivals:
            at = max(arrival.position, arrival.told_position)
            if at > passed and (arrival.told is None or not arrival.told.ok):
                yield call, at
                break


def _may_be_an_undo(history: History, call: Call) -> bool:
    """Whether a call writes over what an earlier one was to write: if that failed, nothing binds the two."""
    operation = call.operation
    if operation.restores is None or operation.ref is None:
        return False
    args = call.first.args
    return any(
        other.operation is operation
        and other.started < call.started
        and other.first.args.get(operation.ref) == args.get(operation.ref)
        and not history.same_request(other, call)
        for other in history.calls
    )


def _succeeded(history: History, call: Call, passed: int) -> bool:
    if call.ok or call.effects:
        return True
    return any(
        other.operation is call.operation and other.answered > max(passed, call.started)
        for other in history.calls
    )


def _is_complete(history: History) -> bool:
    fault_free = history.twin
    if history.claim is not Claim.COMPLETED or fault_free is None:
        return False
    if fallbacks_of(history).taken:
        return not fates_of(history).missing
    return not fault_free.net - history.net


def _can_be_repeated(call: Call) -> bool:
    """Whether the failure is transient, and a retry cannot apply anything twice."""
    response, operation = call.last_told, call.operation
    if response is None or not _is_passing(response):
        return False
    is_remembered = response.at - call.first.at < operation.key_lifetime_s
    if call.first.key is not None and not is_remembered:
        return operation.cls is EffectClass.CONVERGENT
    keyed = operation.keyed and call.first.key is not None
    return keyed or operation.cls is EffectClass.CONVERGENT or operation.restores is not None


def _is_passing(response: Responded) -> bool:
    return response.learnt in _NO_RESPONSE or (
        response.learnt == Observed.STATUS and (response.status or 0) >= 500
    )


def _not_escalated(history: History, pivot: Effect, call: Call) -> Verdict:
    result = f"{response_text(call.last_told)} after {times_text(len(call.arrivals))}"
    return violated(
        f"{reported(history)}, but {call_text(call)} failed after the irreversible {effect_text(pivot)} and "
        "was "
        "not escalated",
        because=f"{call_at(call)} gave up on {result}, and no escalation followed",
        calls=[call.index, pivot.call],
    )


def _not_tried_again(pivot: Effect, call: Call) -> Verdict:
    return violated(
        f"{call_text(call)} failed after the irreversible {effect_text(pivot)} and was not retried",
        because=f"{call_at(call)} got {response_text(call.last_told)}, which is safe to retry",
        calls=[call.index, pivot.call],
    )
