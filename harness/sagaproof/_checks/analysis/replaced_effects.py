"""Say which effects of the fault-free run the fallbacks of a saga have made up for, or would if declared."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator

from sagaproof._checks.analysis.fallbacks import (
    Fallbacks,
    fallbacks_of,
    has_no_fault,
    is_alternative,
    is_declared,
    is_same_operation,
)
from sagaproof._checks.analysis.unusual_steps import (
    is_note,
    steps_in,
    tells_of_trouble,
    unusual_steps,
)
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase


def replaced_effects(history: History, lacking: Counter[Hashable]) -> Counter[Hashable]:
    """Return those of the `lacking` effects of the fault-free run that a fallback has made up for."""
    fault_free, found = history.twin or history, fallbacks_of(history)
    replaced: Counter[Hashable] = Counter()
    if not found.taken or not _has_got_over_each_failure(history, found):
        return replaced
    spare = _spare_steps(history, found)
    unused = list(spare)
    for effect in _effects_with(fault_free, lacking):
        usual = fault_free.calls[effect.call]
        same = next((step for step in unused if _does_the_same(step, usual)), None)
        if same is not None:
            unused.remove(same)
        # One declared step may replace several, as a charge does an authorization and its capture.
        if same is not None or any(is_declared(history, step, usual) for step in spare):
            replaced[fault_free.meaning(effect)] += 1
    return replaced


def _does_the_same(step: Call, usual: Call) -> bool:
    return is_same_operation(step, usual) and not (step.is_mark and tells_of_trouble(step, usual))


def _has_got_over_each_failure(history: History, found: Fallbacks) -> bool:
    """Return whether an alternative has followed each step that failed, or that was tried in its place."""
    unusual, alternatives = unusual_steps(history), {fallback.step for fallback in found.taken}
    for step in steps_in(history):
        if step.ok or step.effects or step.index in found.abandoned or history.is_best_effort(step):
            continue
        if step in unusual and step not in alternatives:
            continue  # such as a note about the fallback
        if not has_no_fault(step):
            return False
    return True


def _spare_steps(history: History, found: Fallbacks) -> list[Call]:
    """Return the unusual steps that are in place, and were not given up in turn."""
    in_place = {effect.call for effect in history.standing} - found.abandoned.keys()
    return [step for step in unusual_steps(history) if step.index in in_place]


def _effects_with(history: History, meanings: Counter[Hashable]) -> Iterator[Effect]:
    left = meanings.copy()
    for effect in history.standing:
        left[history.meaning(effect)] -= 1
        if left[history.meaning(effect)] >= 0:
            yield effect


def undeclared_fallbacks(history: History, missing: Iterable[Effect]) -> tuple[tuple[str, str], ...]:
    """Return the entries of `fallbacks=` with which an unusual step would replace the `missing` effects."""
    fault_free = history.twin or history
    operations = {call.operation.full for call in steps_in(fault_free)}
    failed = [call for call in history.calls if not call.ok and call.phase is Phase.FORWARD]
    if not failed:
        return ()
    steps = [
        step
        for step in _spare_steps(history, fallbacks_of(history))
        if step.started > failed[0].started and not is_note(step, failed[0])
    ]
    usual = [fault_free.calls[effect.call] for effect in missing]
    lacking = [call for call in usual if not any(is_same_operation(step, call) for step in steps)]
    other_way = [step for step in steps if step.operation.full not in operations]
    if not other_way and any(is_same_operation(failed[0], call) for call in lacking):
        # The other way may only be shorter: `hold -> 422; charge(amex)` in place of `hold; charge(visa)`.
        other_way = [step for step in steps if any(is_alternative(history, step, call) for call in usual)]
    if not other_way:
        return ()
    # A fallback for one provider does not make up for the work of other services.
    if any(call.operation.system != failed[0].operation.system for call in lacking):
        return ()
    # The last step of another way is the one that finishes it.
    replacement = other_way[-1].operation.full
    return tuple(dict.fromkeys((call.operation.full, replacement) for call in lacking))
