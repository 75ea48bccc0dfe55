"""`applied-once`: an operation takes effect at most once, however often it is retried."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator
from itertools import combinations

from sagaproof._checks.analysis.agent_steps import meant_again, steps_of
from sagaproof._checks.analysis.human_decisions import is_ordered
from sagaproof._checks.analysis.responses import told_text
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.fault import CALLS, Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._model.timestamps import volatile_fields, without_timestamps, without_volatile
from sagaproof._wire.normalize import is_masked

__all__ = ["AppliedOnce"]

_DENIES = frozenset({Claim.REFUSED, Claim.COMPENSATED})
_APPLIES = frozenset(
    name for name, fault in FAULTS.items() if fault.applied is not Application.NO and fault.phases & CALLS
)


class AppliedOnce:
    """At most once, across retries, restarts and repeated tool calls.

    A logical call leaves at most one reversible, compensable or irreversible effect. All calls together leave
    no more equal effects than the fault-free run does, if it has any. An irreversible effect counts even if
    it was declared compensated. Duplicates that no client can prevent do not count. If an agent repeats a
    call after receiving its result, the repetition is intended.

    In the fault-free run, two identical writes are intended only if they have different keys or come from
    different steps of the agent. They are never intended if they are irreversible and the saga reports
    *refused* or *compensated*. Reached when a write was applied that had a fault, arrived twice or was
    repeated.
    """

    slug = "applied-once"

    def applies(self, facts: Facts) -> bool:
        """Applies if a fault can apply a write without confirming it, or deliver it twice."""
        return bool(facts.faults & _APPLIES) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the effects of each call, then equal effects of different calls."""
        for call in history.calls:
            if len(call.effects) > 1:
                doubled = [e for e in call.effects if _counts(e, history)]
                if len(doubled) > 1 and not history.is_usual_twice(call):
                    return _twice_in_one_call(call, doubled)
        again = _surplus(history)
        if again:
            return _twice_in_two_calls(history, again)
        pair = _unexplained_pair(history) if not history.plan else None
        if pair is not None:
            return _twice_without_a_fault(history, *pair)
        return HELD if _is_tested(history) else NOT_REACHED


def _counts(effect: Effect, history: History) -> bool:
    if effect.undoes is not None or effect.environment:
        return False
    if effect.cls is EffectClass.IRREVERSIBLE:
        return not history.is_hollow(effect)
    return effect.cls >= EffectClass.REVERSIBLE and effect in history.residue


def _candidates(history: History) -> Iterator[Effect]:
    return (e for e in history.effects if e.undoes is None and e.cls >= EffectClass.REVERSIBLE)


def _surplus(history: History) -> list[Effect]:
    """Return equal effects that outnumber those of the fault-free run, with the extra one last."""
    twin = history.twin
    if twin is None or twin is history:
        return _denied(history)
    if history.is_like_twin and not history.undone_by:
        return []
    names = [e.full for e in _candidates(history)]
    if len(set(names)) == len(names):
        return []
    usual = Counter(e.full for e in _candidates(twin))
    more = {name for name, n in Counter(names).items() if n > usual[name] > 0}
    if not more:
        return []
    again = meant_again(history)
    by_meaning: dict[Hashable, list[Effect]] = {}
    for effect in history.effects:
        if effect.full in more and effect.call not in again and _counts(effect, history):
            by_meaning.setdefault(history.meaning(effect), []).append(effect)
    wanted = Counter(twin.meaning(e) for e in twin.effects if e.full in more and _counts(e, twin))
    for meaning, found in by_meaning.items():
        usual_ones = wanted[meaning]
        if usual_ones and not all(is_ordered(history, extra) for extra in found[usual_ones:]):
            return found
    return []


def _denied(history: History) -> list[Effect]:
    """Return repeated irreversible effects of a saga that reports *refused* or *compensated*.

    Different keys are no excuse here, because the saga should have no such effect at all.
    """
    if history.claim not in _DENIES:
        return []
    by_meaning: dict[Hashable, list[Effect]] = {}
    for effect in history.effects:
        if effect.cls is EffectClass.IRREVERSIBLE and _counts(effect, history):
            by_meaning.setdefault(history.meaning(effect), []).append(effect)
    return next((same for same in by_meaning.values() if len(same) > 1), [])


def _unexplained_pair(history: History) -> tuple[Effect, Effect] | None:
    """Return two effects of identical requests that neither keys nor agent steps show to be intended."""
    effects = [
        effect
        for effect in _candidates(history)
        if history.operations[effect.full].restores is None
        and _counts(effect, history)
        and not is_masked(effect.args)
    ]
    steps = steps_of(history) if len(effects) > 1 and not history.script.opaque else []
    for first, second in combinations(effects, 2):
        one, other = history.calls[first.call], history.calls[second.call]
        has_own_keys = first.key is not None and second.key is not None and first.key != second.key
        if has_own_keys or not history.same_request(one, other) or is_ordered(history, second):
            continue
        if _share_a_mutable(first, second):
            continue
        if sum(step.is_at_work(one.started) or step.is_at_work(other.started) for step in steps) < 2:
            return first, second
    return None


def _share_a_mutable(first: Effect, second: Effect) -> bool:
    """Whether both were given one object, which may have been changed in between: the history has no copy."""
    return any(
        value is second.args.get(name) and not isinstance(value, Hashable)
        for name, value in first.args.items()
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
    asked: dict[str, list[Call]] = {}
    for call in history.calls:
        if call.operation.cls < EffectClass.REVERSIBLE or call.first.phase is not Phase.FORWARD:
            continue
        if call.effects and (len(call.arrivals) > 1 or call.arrivals[0].called.fault is not None):
            return True
        asked.setdefault(call.operation.full, []).append(call)
    return any(_is_repeated(history, calls) for calls in asked.values() if len(calls) > 1)


def _is_repeated(history: History, calls: list[Call]) -> bool:
    """Whether two of these calls are the same request, and at least one was applied."""
    # Equal requests have equal shapes, and comparing shapes is far cheaper than `same_request`.
    volatile = volatile_fields(history.tables.values(), calls[0].operation.system)
    shaped = [(call, without_timestamps(without_volatile(call.first.args, volatile))) for call in calls]
    return any(
        shape == other_shape and (one.effects or other.effects) and history.same_request(one, other)
        for (one, shape), (other, other_shape) in combinations(shaped, 2)
    )


def _twice_in_one_call(call: Call, doubled: list[Effect]) -> Verdict:
    first = call.arrivals[0]
    keys = set(call.keys)
    keyless = ""
    if keys == {None}:
        keyless = " without an idempotency key"
    elif len(keys) > 1:
        keyless = " with a different idempotency key"
    if len(call.arrivals) > 1:
        why = f"{call_at(call)} got {told_text(first.told)} and was retried{keyless}"
    else:
        why = f"{call_at(call)} was sent{keyless}, and a duplicate delivery was applied too"
    return violated(_applied(doubled), because=why, calls=[call.index])


def _twice_in_two_calls(history: History, again: list[Effect]) -> Verdict:
    last = history.calls[again[-1].call]
    return violated(
        _applied(again),
        because=f"{call_at(last)} repeated the request",
        calls=[last.index, *(e.call for e in again[:-1])],
    )


def _applied(same: list[Effect]) -> str:
    first, last = same[0], same[-1]
    times = "twice" if len(same) == 2 else f"{len(same)} times"
    also = "" if last.ref is None or last.ref == first.ref else f", also as {last.ref}"
    return f"{effect_text(first)} was applied {times}{also}"
