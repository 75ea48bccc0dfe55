"""Find the pairs of writes whose order is unknown and may matter, because both may set one field.

A call takes effect between its `place` and the record that `settled` it. If another was sent in between, as
in: set A (outcome unknown), set B, find A applied, then either value may be in place. Such a doubt keeps the
saga from ending cleanly and from passing its pivot, unless a `still_stands` hook shows the right state.
"""

import math
from collections.abc import Callable, Iterator
from functools import cache
from typing import NamedTuple

from sagaproof.saga._engine.core import Core, describe_error
from sagaproof.saga._engine.order import PATCH
from sagaproof.saga._engine.outcomes import call_hook
from sagaproof.saga._engine.shared_fields import (
    ANY_TOOLS,
    are_concurrent,
    is_same_kind,
    may_overlap,
    replaces,
)
from sagaproof.saga._journal.state import SagaState, StepState, UndoState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.tool import EffectClass


class Doubt(NamedTuple):
    """Two steps in their intended order. With `is_open`, a request may still arrive, so no check helps."""

    first: StepState
    second: StepState
    is_open: bool = False


def overwrites(core: Core) -> Iterator[Doubt]:
    """Yield the pairs in which the call that was requested first may have been applied last."""
    state = core.state

    @cache
    def last_success(call_id: str) -> int:
        """Return when this call was last requested with success, under any id."""
        call = (state.steps[call_id].tool, state.steps[call_id].args)
        equal = (step for step in list(state.steps.values()) if (step.tool, step.args) == call)
        return max((step.requested for step in equal if step.outcome is Outcome.OK), default=0)

    def reach(step: StepState) -> float:
        return math.inf if _may_still_arrive(core, step) else step.settled

    for first, second in _pairs(state, lambda step: step.requested, reach):
        if second.handled or second.undo_state is UndoState.UNDONE:
            continue
        is_unordered = first.settled > second.place and _may_share_a_field(state, first, second)
        is_open = _may_still_arrive(core, first) and (is_same_kind(first, second) or replaces(second, first))
        # The value of the first call may be wanted after all, as in: set A, set B, set A.
        is_harmful = (is_unordered or is_open) and last_success(first.call_id) < second.requested
        is_doubtful = (is_harmful and not first.handled) or _is_overtaken_repeat(first, second)
        if is_doubtful and last_success(second.call_id) <= second.requested:
            yield Doubt(first, second, is_open or first.is_unsettled)


def wrong_restores(core: Core) -> Iterator[Doubt]:
    """Yield the pairs whose undos may leave a value that one of the two calls has set."""
    state = core.state
    for first, second in _pairs(state, lambda step: step.place, lambda _: math.inf):
        if first.handled or not (first.cls.is_undone and second.cls.is_undone and state.is_unwinding):
            continue
        # The undo of the second call restores the value of the first, so it must not be applied last.
        is_last = second.place < first.undone < second.undone or second.may_undo_late
        if first.undone and is_last and not second.handled and replaces(second, first):
            yield Doubt(first, second, is_open=True)
        elif _restores_its_response(core, first) and (
            _is_unordered_repeat(first, second)
            or (first.settled > second.place and _may_share_a_field(state, first, second))
        ):
            yield Doubt(first, second)


async def unsettled_overwrites(core: Core, *, is_ending: bool) -> list[Doubt]:
    """Return the `overwrites` in which the second effect is not shown to be in place."""
    doubts = [doubt for doubt in overwrites(core) if doubt.second.outcome is Outcome.OK]  # others are owed
    if not doubts or core.config.port.patched(ANY_TOOLS):
        return await _not_disproved(core, doubts, should_stand=True)
    # A workflow of 0.4.0 is being replayed.
    doubts = [doubt for doubt in doubts if _is_overtaken_repeat(doubt.first, doubt.second)]
    return doubts if is_ending and doubts and core.config.port.patched(PATCH) else []


async def is_compensation_in_doubt(core: Core) -> bool:
    """Return whether the undos, although they have succeeded, may have left a wrong value."""
    doubts = [doubt for doubt in wrong_restores(core) if doubt.first.undone and doubt.second.undone]
    if not doubts or core.config.port.patched(ANY_TOOLS):
        return bool(await _not_disproved(core, doubts, should_stand=False))
    # A workflow of 0.4.0 or earlier is being replayed.
    pairs = [(a, b) for a, b, _ in doubts if _restores_its_response(core, a) and _is_unordered_repeat(a, b)]
    return any(_are_reversible(*pair) for pair in pairs) or (bool(pairs) and core.config.port.patched(PATCH))


def instructions(core: Core) -> Iterator[str]:
    """Yield a line of a case for each call that a doubt is about."""
    for step, others in _grouped([(second, first) for first, second, _ in overwrites(core)]):
        yield (
            f"{step.call_id}: check that the effect of {step.tool} is in place. It was requested after "
            f"{others}, but may be applied first, so a field that both set may be wrong."
        )
    for step, others in _grouped([(first, second) for first, second, _ in wrong_restores(core)]):
        yield (
            f"{step.call_id}: check the value that the undo of {step.tool} leaves. It may be applied or "
            f"undone out of order with {others}, so a field that both set may be wrong."
        )
    for call_id, error in core.failed_checks.copy().items():
        yield f"{call_id}: its still_stands could not settle the order, because it failed: {error}"


def _grouped(pairs: list[tuple[StepState, StepState]]) -> Iterator[tuple[StepState, str]]:
    groups: dict[str, tuple[StepState, list[str]]] = {}
    for step, other in pairs:
        groups.setdefault(step.call_id, (step, []))[1].append(other.call_id)
    return ((step, ", ".join(others)) for step, others in groups.values())


async def _not_disproved(core: Core, doubts: list[Doubt], *, should_stand: bool) -> list[Doubt]:
    """Drop the doubts whose second effect is shown to be as it should: in place, or gone."""
    stands: dict[str, object] = {}
    for _, step, is_open in doubts:
        tool = core.tool(step)
        if not is_open and tool is not None and tool.still_stands is not None and step.call_id not in stands:
            check = await call_hook(core, tool, tool.still_stands, step)
            stands[step.call_id] = check.response
            core.failed_checks.pop(step.call_id, None)
            if check.error is not None:
                core.failed_checks[step.call_id] = core.redactor.text(describe_error(check.error))
    return [one for one in doubts if one.is_open or stands.get(one.second.call_id) is not should_stand]


def _pairs(
    state: SagaState, order: Callable[[StepState], int], reach: Callable[[StepState], float]
) -> Iterator[tuple[StepState, StepState]]:
    """Yield, each in `order`, the pairs that may have been applied and include an irregular step.

    `reach` is the last place at which a step can interfere. It keeps the work linear in a long saga.
    """
    irregular = state.irregular | state.unsettled
    if not irregular:
        return
    steps = [step for step in list(state.steps.values()) if step.outcome is not Outcome.FAILED]
    earlier: list[StepState] = []
    marked: list[StepState] = []
    furthest = 0.0
    for second in sorted(steps, key=order):
        is_marked = second.call_id in irregular
        if furthest > second.place:
            yield from ((first, second) for first in (earlier if is_marked else marked))
        furthest = max(furthest, reach(second))
        earlier.append(second)
        marked += [second] * is_marked


def _may_share_a_field(state: SagaState, first: StepState, second: StepState) -> bool:
    """Return whether nothing shows two calls to be independent, given that their order is unknown."""
    if are_concurrent(first, second) or not (_was_in_doubt(first) or _was_in_doubt(second)):
        return False
    # A decision answers a case that has listed the pair, so the person has judged what the runtime cannot.
    is_decided = state.case is not None
    return not is_decided or may_overlap(first, second) or replaces(second, first)


def _was_in_doubt(step: StepState) -> bool:
    """Return whether the agent lacked the result at some time, other than by a pause of its framework."""
    return step.is_unanswered or (not step.has_yielded and (step.is_repeated or step.is_unsettled))


def _may_still_arrive(core: Core, step: StepState) -> bool:
    """Return whether a request without a key was lost. The success of its retry does not stop it."""
    tool = core.tool(step)
    return step.cls is EffectClass.CONVERGENT and step.is_unanswered and (tool is None or not tool.keyed)


def _restores_its_response(core: Core, step: StepState) -> bool:
    """A `before` value was read ahead of the later steps, so it is the right one in either order."""
    tool = core.tool(step)
    return tool is None or tool.before is None


def _is_overtaken_repeat(first: StepState, repeat: StepState) -> bool:
    was_sent_later = max(first.place, first.unordered_until) > repeat.place
    return repeat.is_repeated and was_sent_later and may_overlap(repeat, first)


def _is_unordered_repeat(repeat: StepState, second: StepState) -> bool:
    is_between = repeat.place < second.place < repeat.unordered_until
    return is_between and (_are_reversible(repeat, second) or may_overlap(repeat, second))


def _are_reversible(step: StepState, other: StepState) -> bool:
    return step.cls is other.cls is EffectClass.REVERSIBLE
