"""`applied-once`: an operation takes effect at most once, however often it is retried."""

from collections.abc import Sequence
from itertools import combinations

from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, call_text, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Fate, Repeat
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.fault import CALLS, Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._model.timestamps import volatile_fields, without_timestamps, without_volatile

_REPEATERS: dict[Repeat | None, str] = {
    Repeat.REDELIVERY: " by the next delivery",
    Repeat.RESUME: " after the restart",
    Repeat.RESEND: " when the caller sent its message again",
    Repeat.RERUN: " when the application ran the agent again",
    Repeat.LOST_RESULT: " when the model asked again for a lost result",
    Repeat.AGENT: " at the agent's request",
    Repeat.FRAMEWORK: " by a framework's retry",
    Repeat.TRANSPORT: " by the client's retry policy",
}
_APPLIES = frozenset(
    name for name, fault in FAULTS.items() if fault.applied is not Application.NO and fault.phases & CALLS
)


class AppliedOnce(Builtin):
    """At most once, across retries, restarts and repeated tool calls.

    A logical call leaves at most one reversible, compensable or irreversible effect. All calls together leave
    no more equal effects than the fault-free run does, if it has any. An irreversible effect counts even if
    it was declared compensated. Duplicates that no client can prevent do not count. If an agent repeats a
    call after receiving its result, the repetition is intended. A tool call and its retry leave the state of
    one call, even if their requests differ.

    In the fault-free run, two identical writes are intended only if they have different keys or come from
    different steps of the agent. A duplicate that only the default retry of an SDK makes is a warning, and
    `delivery=` accepts one that a saga without a key cannot avoid. Reached when a write was applied that had
    a fault, arrived twice or was repeated.
    """

    slug = "applied-once"
    traits = Traits(
        "basic",
        Mistake.DUPLICATE_WRITE,
        "symptom",
        scope="saga",
        needs_journal=False,
        rank=16,
        best_effort="step",
        lost_record="always",
        illustrates=Mistake.DUPLICATE_WRITE,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if a fault can apply a write without confirming it, or deliver it twice."""
        return bool(facts.faults & _APPLIES) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check each request that took effect more than once."""
        duplicates = [fate for fate in fates_of(history).duplicates if not self.policy.tolerates(fate)]
        if duplicates:
            return about(duplicates, _twice(history, duplicates[0]))
        return HELD if _is_tested(history) else NOT_REACHED


def _twice(history: History, fate: Fate) -> Verdict:
    if fate.compounds:
        return _compounded(history, fate)
    if len({effect.call for effect in fate.copies}) == 1:
        return _twice_in_one_call(history.calls[fate.effect.call], fate)
    if history.plan:
        return _twice_in_two_calls(history, fate)
    return _twice_without_a_fault(history, *fate.copies)


def _compounded(history: History, fate: Fate) -> Verdict:
    first, again = (history.calls[effect.call] for effect in (fate.copies[0], fate.copies[-1]))
    return violated(
        f"{effect_text(fate.copies[0])} was applied, and its repetition {fate.compounds}",
        because=f"{call_at(again)} was made{_REPEATERS.get(fate.repeat, '')} after {call_text(first)}",
        calls=list(dict.fromkeys([again.index, first.index])),
    )


def _twice_without_a_fault(history: History, first: Effect, second: Effect) -> Verdict:
    one, other = history.calls[first.call], history.calls[second.call]
    return violated(
        f"{_applied([first, second])}, without any fault",
        because=f"{call_at(other)} repeats {call_at(one)}. If both are intended, give them different "
        'idempotency keys, arguments or call ids, or pass skip_checks={"applied-once": "the reason"}',
        calls=[other.index, one.index],
    )


def _is_tested(history: History) -> bool:
    by_operation: dict[str, list[Call]] = {}
    for call in history.calls:
        if call.operation.cls < EffectClass.REVERSIBLE or call.first.phase is not Phase.FORWARD:
            continue
        if call.effects and (len(call.arrivals) > 1 or call.arrivals[0].called.fault is not None):
            return True
        by_operation.setdefault(call.operation.full, []).append(call)
    return any(_is_repeated(history, calls) for calls in by_operation.values() if len(calls) > 1)


def _is_repeated(history: History, calls: list[Call]) -> bool:
    """Whether two of these calls are the same request, and at least one was applied."""
    # Equal requests have equal shapes, and comparing shapes is far cheaper than `same_request`.
    volatile = volatile_fields(history.tables.values(), calls[0].operation.system)
    shaped = [(call, without_timestamps(without_volatile(call.first.args, volatile))) for call in calls]
    return any(
        shape == other_shape and (one.effects or other.effects) and history.same_request(one, other)
        for (one, shape), (other, other_shape) in combinations(shaped, 2)
    )


def _twice_in_one_call(call: Call, fate: Fate) -> Verdict:
    first = call.arrivals[0]
    keys = set(call.keys)
    keyless = ""
    if keys == {None}:
        keyless = " without an idempotency key"
    elif len(keys) > 1:
        keyless = " with a different idempotency key"
    if len(call.arrivals) > 1:
        by = _REPEATERS.get(fate.repeat, "")
        why = f"{call_at(call)} got {response_text(first.told)} and was retried{by}{keyless}"
    else:
        why = f"{call_at(call)} was sent{keyless}, and a duplicate delivery was applied too"
    return violated(_applied(fate.copies), because=why, calls=[call.index])


def _twice_in_two_calls(history: History, fate: Fate) -> Verdict:
    again = fate.copies
    last = history.calls[again[-1].call]
    return violated(
        _applied(again),
        because=f"{call_at(last)} was made again{_REPEATERS.get(fate.repeat, '')}",
        calls=[last.index, *(e.call for e in again[:-1])],
    )


def _applied(same: Sequence[Effect]) -> str:
    first, last = same[0], same[-1]
    times = "twice" if len(same) == 2 else f"{len(same)} times"
    also = "" if last.ref is None or last.ref == first.ref else f", also as {last.ref}"
    return f"{effect_text(first)} was applied {times}{also}"
