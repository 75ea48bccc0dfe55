"""`reverse-order`: steps are compensated in reverse order."""

from collections.abc import Iterable, Iterator
from itertools import combinations, pairwise
from typing import NamedTuple

from sagaproof._checks.analysis.agent_steps import steps_of
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.possible_steps import (
    may_share_step,
    possible_steps,
    restores_of_shared_fields,
)
from sagaproof._checks.analysis.uncertainty import is_seen_absent
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import HELD_VACUOUSLY, Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.fields import final_value_text
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died, ToolRequested, ToolReturned
from sagaproof._model.history import Call, History
from sagaproof._model.overlap import are_concurrent, is_sent_beside, is_sent_during
from sagaproof._model.redacted_names import is_named_by


class ReverseOrder(Builtin):
    """Compensations run in reverse order.

    If one call received its response before another started, and both were applied, the later call's
    compensation starts first. The earlier call is not compensated while the later one's compensation is still
    under way or retrying. Concurrent calls have no order. Neither do the steps of an abandoned attempt and of
    its fallback, calls from one turn of an agent, a call that was compensated before the other started, or an
    interrupted step that is resumed after the other, unless a lookup has shown that it was not applied until
    then. Reached by one ordered pair whose compensations were both called.

    A step is not compensated while its own response is still awaited, unless that is done by its key.

    A commit that restores rows is a compensation too. The updates of one field may be restored in any order
    that ends with its first value.

    `independent` holds pairs of glob patterns for full operation names. Two calls that match a pair, in
    either order, may be compensated in any order.
    """

    slug = "reverse-order"
    traits = Traits(
        "basic",
        Mistake.WRONG_ORDER,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=19,
        illustrates=Mistake.WRONG_ORDER,
    )

    def __init__(self, independent: Iterable[tuple[str, str]] = ()) -> None:
        self._independent = tuple(independent)

    def applies(self, facts: Facts) -> bool:
        """Applies if any run compensates two consecutive steps."""
        return facts.undone_in_order

    def judge(self, history: History) -> Verdict:
        """Check each ordered pair."""
        for fate in fates_of(history).left if history.undo_calls else ():
            if fate.reason is Reason.RESTORED_TOO_EARLY and fate.cause is not None:
                return _restored_too_early(history, fate.cause, fate.effect)
        for step, restore, later_step, last_restore in restores_of_shared_fields(history):
            earlier, later = _Compensated(step, restore), _Compensated(later_step, last_restore)
            if self._is_out_of_order(history, earlier, later):
                return _out_of_order(earlier, later)
        for undo in history.undo_calls:
            if (running := _step_under_way(history, undo)) is not None:
                return _too_early(running, undo)
        return self._judge_pairs(history) if len(history.compensations) > 1 else NOT_REACHED

    def _judge_pairs(self, history: History) -> Verdict:
        steps = sorted(self._compensated_steps(history), key=lambda step: step.call.started)
        verdict = NOT_REACHED
        for earlier, later in combinations(steps, 2):
            if self._is_out_of_order(history, earlier, later):
                return _out_of_order(earlier, later)
            is_reversed = self._has_order(earlier, later) and later.undo.started < earlier.undo.started
            if is_reversed and verdict is not HELD:
                verdict = HELD_VACUOUSLY if _holds_in_any_order(history, earlier, later) else HELD
        return verdict

    def _compensated_steps(self, history: History) -> list[_Compensated]:
        """Give each compensation the latest of its possible steps that keeps the order, if there is one.

        After `status=pending`, a credit and `status=solved`, a single `status=open` may come first or last.
        """
        steps: dict[int, _Compensated] = {}
        for undo, possible in possible_steps(history):
            free = [_Compensated(call, undo) for call in possible if call.index not in steps]
            taken = [steps[call.index].undo for call in possible if call.index in steps]
            fitting = [step for step in free if self._fits(history, step, steps.values())]
            if fitting:
                chosen = max(fitting, key=lambda step: step.call.started)
            elif not free or any(may_share_step(history, undo, other) for other in taken):
                # debit(300); debit(120) -> timeout; credit(300); credit(300). Both are for the first.
                continue
            else:
                chosen = free[0]
            steps[chosen.call.index] = chosen
        return list(steps.values())

    def _fits(self, history: History, step: _Compensated, others: Iterable[_Compensated]) -> bool:
        return not any(
            self._is_out_of_order(history, step, other) or self._is_out_of_order(history, other, step)
            for other in others
        )

    def _is_out_of_order(self, history: History, earlier: _Compensated, later: _Compensated) -> bool:
        if not self._has_order(earlier, later):
            return False
        if later.undo.started < earlier.undo.started and not (
            is_sent_during(earlier.undo, later.undo) or _overtakes(history, earlier, later)
        ):
            return False
        return not _overlap_as_steps(history, earlier.call, later.call)

    def _has_order(self, earlier: _Compensated, later: _Compensated) -> bool:
        return _is_ordered(earlier, later) and not self._is_free(earlier.call, later.call)

    def _is_free(self, one: Call, other: Call) -> bool:
        a, b = one.operation.full, other.operation.full
        return any(
            (is_named_by(a, x) and is_named_by(b, y)) or (is_named_by(a, y) and is_named_by(b, x))
            for x, y in self._independent
        )


class _Compensated(NamedTuple):
    """A step, and the first call that tried to compensate it."""

    call: Call
    undo: Call


def _step_under_way(history: History, undo: Call) -> Call | None:
    """Return the step of an undo if it was still awaited. A service can match an undo by key in any order."""
    if undo.undoes is None or undo.undoes.call is None or "by_key" in undo.first.args:
        return None
    step = history.calls[undo.undoes.call]
    return step if is_sent_beside(undo, step) else None


def _is_ordered(earlier: _Compensated, later: _Compensated) -> bool:
    began = later.call.started
    return 0 <= earlier.call.answered < began < earlier.undo.started


def _overtakes(history: History, earlier: _Compensated, later: _Compensated) -> bool:
    """Whether the earlier step was compensated while the undo of the later one was retrying concurrently.

    An undo that is given up, and resumed after the others, is not concurrent with them.
    """
    if not earlier.undo.effects:
        return False
    done = history.applied_at[earlier.undo.effects[0].id]
    undos = history.undos_of.get(later.call.index, [later.undo])
    if any(history.applied_at[effect.id] < done for undo in undos for effect in undo.effects):
        return False
    return any(
        before.position < done < after.position
        and before.called.point.restart == after.called.point.restart
        and (after.called.overtaken or earlier.undo.started < later.undo.arrivals[0].told_position)
        for before, after in pairwise(later.undo.arrivals)
    )


def _holds_in_any_order(history: History, earlier: _Compensated, later: _Compensated) -> bool:
    """Whether the opposite order would pass too, as after a mock has returned one id for both steps."""
    binding = later.undo.undoes
    fits_both = binding is not None and earlier.call.index in {binding.call, *binding.others}
    if fits_both and history.same_request(earlier.undo, later.undo):
        return True
    return _overlap_as_steps(history, earlier.call, later.call)


def _overlap_as_steps(history: History, earlier: Call, later: Call) -> bool:
    """Whether two consecutive calls belong to steps that may be compensated in either order."""
    return (
        are_concurrent(history, earlier, later)
        or _are_of_one_turn(history, earlier, later)
        or _is_resumed_after(history, earlier, later)
        or fallbacks_of(history).are_of_different_ways(earlier, later)
    )


def _are_of_one_turn(history: History, one: Call, other: Call) -> bool:
    """Whether the agent requested both calls at once, so that they have no order.

    The calls within one step keep their order.
    """
    is_of_one_step = any(one in step.calls and other in step.calls for step in steps_of(history))
    return not is_of_one_step and any(
        began < one.started < ended and began < other.started < ended for began, ended in _turns(history)
    )


def _is_resumed_after(history: History, earlier: Call, later: Call) -> bool:
    """Whether the step of the later call was begun before the earlier call, and interrupted before it sent.

    A saga that finds only the intent in its journal cannot tell whether that attempt was applied, or the
    one that it makes now. So the step overlaps with all that lies between, as if it had been sent both times.
    A lookup that finds nothing after the earlier call removes that doubt.
    """
    if is_seen_absent(history, later, since=earlier.answered):
        return False
    steps = steps_of(history)
    resumed = [(step.tool, step.args) for step in steps if later in step.calls and earlier not in step.calls]
    for step in steps:
        if (step.tool, step.args) not in resumed:
            continue
        for request in step.requests:
            has_sent = any(call.started < request.until for call in step.calls)
            if request.outcome in {"", "unknown"} and not has_sent and request.until < earlier.started:
                return True
    return False


def _turns(history: History) -> Iterator[tuple[int, int]]:
    """Yield the ranges in which several steps of one turn are running."""
    requested_at: list[int] = []
    waiting: set[int] = set()
    for at, event in enumerate(history.events):
        if isinstance(event, ToolRequested):
            requested_at = [*requested_at, at] if waiting else [at]
            waiting.add(event.step)
        elif isinstance(event, ToolReturned | Died):
            waiting -= {event.step} if isinstance(event, ToolReturned) else set(waiting)
            if not waiting and len(requested_at) > 1:
                yield requested_at[0], at
                requested_at = []


def _restored_too_early(history: History, restore: Call, effect: Effect) -> Verdict:
    ends = final_value_text(history, restore, effect)
    return violated(
        f"{effect_text(effect)} was restored in the wrong order: {ends}",
        because=f"{call_at(restore)} wrote the first value back, and a later call replaced it",
        calls=[restore.index, effect.call],
    )


def _too_early(step: Call, undo: Call) -> Verdict:
    return violated(
        f"{_step_text(step)} was compensated while it was under way, so a slower request would remain",
        because=f"{call_at(undo)} was sent before {call_at(step)} had been answered",
        calls=[undo.index, step.index],
    )


def _out_of_order(earlier: _Compensated, later: _Compensated) -> Verdict:
    first, second = _step_text(earlier.call), _step_text(later.call)
    if is_sent_during(earlier.undo, later.undo):
        return violated(
            f"{first} was compensated without waiting for the compensation of the later step {second}",
            because=f"{call_at(earlier.undo)} was sent before {call_at(later.undo)} had been answered",
            calls=[earlier.undo.index, later.undo.index],
        )
    is_invoked_first = earlier.undo.started < later.undo.started
    how = "was called before {}" if is_invoked_first else "took effect while {} was still retrying"
    return violated(
        f"{first} was compensated before the later step {second}",
        because=f"{call_at(earlier.undo)} {how.format(call_at(later.undo))}",
        calls=[earlier.undo.index, later.undo.index],
    )


def _step_text(step: Call) -> str:
    return effect_text(step.effects[0]) if step.effects else call_at(step)
