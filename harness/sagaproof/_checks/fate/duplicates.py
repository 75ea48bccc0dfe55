"""Find the requests that took effect more than once, and who repeated them."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from itertools import combinations, pairwise
from typing import Final

from sagaproof._checks.analysis.agent_steps import ToolStep, meant_again, steps_of
from sagaproof._checks.analysis.human_decisions import is_ordered
from sagaproof._checks.fate.interruptions import has_key_argument, repeated_commits, repeats_between
from sagaproof._checks.fate.mailings import has_mailing, repeated_messages
from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.fate.window import is_in_window, takes_key
from sagaproof._model.effect import Effect
from sagaproof._model.event import Redelivered, Restarted, ToolRequested
from sagaproof._model.fault import Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._wire.normalize import is_masked

_BY_EVENT: Final = {Redelivered: Repeat.REDELIVERY, Restarted: Repeat.RESUME, ToolRequested: Repeat.AGENT}
_BY_LIBRARY: Final = {"framework": Repeat.FRAMEWORK, "transport": Repeat.TRANSPORT, "sdk": Repeat.SDK}


def copies_of_requests(history: History) -> Iterator[list[Effect]]:
    """Yield each group of effects that should have been one effect. Later groups may extend earlier ones."""
    yield from _overlapping_mailings(history)
    # Attempts that the gate recognized as retries share one logical call.
    for call in history.calls:
        if len(call.effects) > 1:
            copies = [effect for effect in call.effects if _counts(history, effect)]
            if len(copies) > 1 and not history.is_usual_twice(call):
                yield copies
    # Other repetitions are separate calls. Comparing requests is costly, and needs a repeated operation.
    steps = [
        effect for effect in history.effects if effect.undoes is None and effect.cls >= EffectClass.REVERSIBLE
    ]
    operations = {effect.full for effect in steps}
    if len(operations) < len(steps):
        if history.plan:
            yield from _beyond_fault_free(history, steps)
        else:  # this is the fault-free run, so there is nothing to compare it with
            yield from _unintended(history, steps)
    yield from repeated_commits(history)


def who_repeated(history: History, calls: Iterable[Call]) -> Repeat:
    """Return who repeated the request of these calls."""
    repeats = (repeat for _, repeat in _repetitions(history, calls))
    # If only one attempt reached the service, the request was duplicated on its way.
    return min(repeats, key=lambda repeat: repeat.value, default=Repeat.NETWORK)


def is_forced(history: History, effect: Effect, calls: Iterable[Call]) -> bool:
    """Return whether, for lack of a key, each repetition was the only way to rule out a loss."""
    repetitions = list(_repetitions(history, calls))
    if {repeat for _, repeat in repetitions} == {Repeat.LOST_RESULT}:
        # Whatever its service offers, a tool without a key cannot tell a repetition from a second order.
        return not has_key_argument(history, history.calls[effect.call])
    if takes_key(history.operations[effect.full]):
        return False
    for attempt, repeat in repetitions:
        if repeat in {Repeat.REDELIVERY, Repeat.RESUME}:
            if not is_in_window(history, effect, attempt):
                return False
        elif attempt.told is not None and attempt.told.ok:
            return False  # the same process saw the success, and had no loss to rule out
    return True


def applied_again(history: History, call: Call) -> bool:
    """Return whether several attempts of a call took effect, even if the saga compensated all but one."""
    if len(call.effects) < 2 or call.operation.bulk is not None or call.is_mark:
        return False
    return sum(not history.is_hollow(effect) for effect in call.effects) > 1


def reached_service(attempt: Arrival) -> bool:
    """Return whether no fault has kept an attempt from its service."""
    fault = FAULTS.get(attempt.called.fault or "")
    return fault is None or fault.applied is not Application.NO


def _repetitions(history: History, calls: Iterable[Call]) -> Iterator[tuple[Arrival, Repeat]]:
    """Yield each attempt that reached the service and was not the last to do so, with who repeated it."""
    attempts: list[Arrival] = []
    for call in calls:
        attempts += call.arrivals
    attempts.sort(key=lambda attempt: attempt.position)
    for first, again in pairwise(filter(reached_service, attempts)):
        kinds = set(map(type, history.events[first.position : again.position]))
        repeats = [repeat for kind, repeat in _BY_EVENT.items() if kind in kinds]
        repeats += repeats_between(history, first.position, again.position)
        # Attempts that did not reach the service count here: whoever made one chose to repeat the request.
        retries = [attempt for attempt in attempts if first.position < attempt.position <= again.position]
        repeats += [_BY_LIBRARY.get(retry.called.retried_by, Repeat.OWN_CODE) for retry in retries]
        yield first, min(repeats, key=lambda repeat: repeat.value)


def _counts(history: History, effect: Effect) -> bool:
    """Return whether an effect can be a duplicate: it is a step of the saga, and something of it remains."""
    is_reaction = effect.undoes is not None or history.calls[effect.call].is_mark
    if is_reaction or effect.environment or history.is_hollow(effect):
        return False
    return effect.cls is EffectClass.IRREVERSIBLE or effect in history.residue


def _overlapping_mailings(history: History) -> Iterator[list[Effect]]:
    """Yield the effects that gave someone the same message, although their recipients may differ."""
    fault_free = history.twin
    if fault_free is None or not history.plan or not (has_mailing(history) or has_mailing(fault_free)):
        return
    intended = meant_again(history)
    effects = [
        effect for effect in history.effects if effect.call not in intended and _counts(history, effect)
    ]
    for copies in repeated_messages(history, fault_free, effects):
        if not all(is_ordered(history, extra) for extra in copies[1:]):
            yield copies


def _beyond_fault_free(history: History, steps: list[Effect]) -> Iterator[list[Effect]]:
    """Yield equal effects that outnumber those of the fault-free run, with the extra ones last."""
    fault_free = history.twin
    if fault_free is None or (history.is_like_twin and not history.undone_by):
        return
    usual = Counter(effect.full for effect in fault_free.effects if effect.undoes is None)
    applied = Counter(effect.full for effect in steps)
    # An effect that the fault-free run lacks altogether is extra, and not a duplicate.
    repeated = {name for name in applied if applied[name] > usual[name] > 0}
    if not repeated:
        return
    intended = meant_again(history)
    by_meaning: dict[Hashable, list[Effect]] = {}
    for effect in steps:
        if effect.full in repeated and effect.call not in intended and _counts(history, effect):
            by_meaning.setdefault(history.meaning(effect), []).append(effect)
    comparable = [effect for effect in fault_free.effects if effect.full in repeated]
    wanted = Counter(fault_free.meaning(effect) for effect in comparable if _counts(fault_free, effect))
    for meaning, copies in by_meaning.items():
        extras = copies[wanted[meaning] :]
        if all(is_ordered(history, extra) for extra in extras) or _is_set_as_often(fault_free, copies):
            continue
        calls = {history.calls[effect.call] for effect in copies}
        if len(calls) <= wanted[meaning] and not any(map(history.is_usual_twice, calls)):
            continue  # each call is wanted, and the one that was applied twice has a group of its own
        if wanted[meaning]:
            yield copies
        elif _deleted_on_request(fault_free, meaning) and (deleted := _deleted_on_request(history, meaning)):
            # The model deleted the copy that it knew of. The others are duplicates all the same.
            yield sorted([*copies, *deleted], key=lambda effect: effect.id)


def _is_set_as_often(fault_free: History, copies: list[Effect]) -> bool:
    """Return whether the fault-free run sets a value this often too, by returning to it after another."""
    update = copies[0]
    if not fault_free.operations[update.full].is_update:
        return False
    usual = sum((effect.full, effect.args) == (update.full, update.args) for effect in fault_free.effects)
    return len(copies) <= usual


def _deleted_on_request(history: History, meaning: Hashable) -> list[Effect]:
    """Return the effects with this meaning that an agent's model had undone as an ordinary step."""
    deleted = []
    for effect_id, undos in history.undone_by.items():
        effect = history.effects[effect_id]
        is_requested = any(undo.call in history.requested_undos for undo in undos)
        if is_requested and not _counts(history, effect) and history.meaning(effect) == meaning:
            deleted.append(effect)
    return deleted


def _unintended(history: History, steps: list[Effect]) -> Iterator[list[Effect]]:
    """Yield pairs of identical requests that neither keys nor agent steps show to be intended."""
    effects = []
    for effect in steps:
        # An update may be repeated safely, and masked requests may differ in the values that are masked.
        is_update = history.operations[effect.full].is_update
        if not is_update and _counts(history, effect) and not is_masked(effect.args):
            effects.append(effect)
    if len(effects) < 2:
        return
    agent_steps = [] if history.script.opaque else steps_of(history)
    for first, second in combinations(effects, 2):
        call, repetition = history.calls[first.call], history.calls[second.call]
        has_own_keys = first.key is not None and second.key is not None and first.key != second.key
        if has_own_keys or not history.same_request(call, repetition):
            continue
        if is_ordered(history, second) or _share_a_mutable(first, second):
            continue
        # If two tool calls are involved, the script itself requests the effect twice.
        involved = sum(
            step.is_at_work(call.started) or step.is_at_work(repetition.started) for step in agent_steps
        )
        alike = (
            history.same_request(call, history.calls[one.call]) for one in effects if one.full == first.full
        )
        if involved == 1 or (not involved and sum(alike) > _most_queued(agent_steps)):
            yield [first, second]


def _most_queued(steps: Iterable[ToolStep]) -> int:
    """Return how often one tool has succeeded without a write. The agent may send those calls at its end."""
    queued = Counter(step.tool for step in steps if not step.calls and step.requests[-1].outcome == "ok")
    return max(queued.values(), default=0)


def _share_a_mutable(first: Effect, second: Effect) -> bool:
    """Whether both were given one object, which may have been changed in between: the history has no copy."""
    return any(
        value is second.args.get(name) and not isinstance(value, Hashable)
        for name, value in first.args.items()
    )
