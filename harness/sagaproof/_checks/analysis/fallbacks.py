"""Work out where a saga has given up an attempt, and has tried to get the same work done in another way.

    take_slot(d1); send_van(slot_1) -> 422; free_slot(slot_1); take_slot(d2); send_van(slot_2)

The first two calls are an abandoned attempt. Each of the last two is an *alternative* to one of them: the
same operation for another object or at another service, or one that the test declares in `fallbacks=`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from sagaproof._checks.analysis.unusual_steps import (
    other_choices,
    steps_in,
    tells_of_trouble,
    unusual_steps,
)
from sagaproof._model.claim import Claim
from sagaproof._model.event import ToolRequested
from sagaproof._model.history import Call, History, once_per_history
from sagaproof._model.loops import place_of
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.overlap import are_concurrent
from sagaproof._model.redacted_names import is_named_by


class Fallback(NamedTuple):
    """After the `failure` of a call, the saga made a `step` that is an alternative to one of its own."""

    failure: Call
    step: Call


class Fallbacks(NamedTuple):
    """The other ways that one run has taken.

    Attributes:
        taken: Each step that is an alternative, in order.
        abandoned: For each step that was given up, by the index of its call, the alternative to it.
    """

    taken: tuple[Fallback, ...] = ()
    abandoned: Mapping[int, Fallback] = {}

    def cleans_up(self, undo: Call) -> bool:
        """Return whether a compensation is for a step of one of several ways."""
        target = None if undo.undoes is None else undo.undoes.call
        return target in self.abandoned or any(fallback.step.index == target for fallback in self.taken)

    def are_of_different_ways(self, step: Call, later: Call) -> bool:
        """Return whether a later call is part of the way for which a step was abandoned."""
        # The release of a lock belongs to the way that took the lock.
        released = None if step.undoes is None else step.undoes.call
        fallback = self.abandoned.get(step.index if released is None else released)
        return fallback is not None and later.started > fallback.failure.started


_NONE: Final = Fallbacks()


@once_per_history
def fallbacks_of(history: History) -> Fallbacks:
    """Return the other ways that a run has taken."""
    return _NONE if history.smooth else _Search(history).fallbacks()


def is_declared(history: History, call: Call, earlier: Call) -> bool:
    """Return whether `fallbacks=` lets one operation replace another, directly or through a third."""
    reached = {new for old, new in history.fallbacks if is_named_by(earlier.operation.full, old)}
    for _ in history.fallbacks:
        names = [name for name in history.operations if any(is_named_by(name, glob) for glob in reached)]
        reached |= {new for old, new in history.fallbacks if any(is_named_by(name, old) for name in names)}
    return any(is_named_by(call.operation.full, glob) for glob in reached)


def is_same_operation(call: Call, earlier: Call) -> bool:
    """Return whether two calls do the same kind of work, as `main.charge` and `backup.charge` do."""
    if call.operation.system == earlier.operation.system:
        return call.operation.full == earlier.operation.full
    return call.operation.name == earlier.operation.name and set(call.first.args) == set(earlier.first.args)


def is_alternative(history: History, call: Call, earlier: Call) -> bool:
    """Return whether a step can take the place of an earlier one."""
    if history.fallbacks and is_declared(history, call, earlier):
        return True
    if not is_same_operation(call, earlier) or tells_of_trouble(call, earlier):
        return False
    if call.operation.system != earlier.operation.system:
        return True
    # After `status=paid` has failed, `status=review` is no other way to mark the same order as paid.
    if call.sets_fields and _is_same_object(call, earlier):
        return False
    return bool(other_choices(call, earlier))


def _is_same_object(update: Call, earlier: Call) -> bool:
    rows = [{change.field.row for change in one.first.sets} for one in (update, earlier)]
    if rows[0] and rows[1]:
        return not rows[0].isdisjoint(rows[1])
    ref = update.operation.ref or ""
    return update.first.args.get(ref) == earlier.first.args.get(ref)


def _had_failed(call: Call, at: int) -> bool:
    """Return whether an attempt of a call had failed at a position, and none had succeeded."""
    if 0 <= call.answered < at or call.undoes is not None or call.operation.escalates:
        return False
    return any(one.position < at and one.told_position < at for one in call.arrivals)


def _names(call: Call, step: Call) -> bool:
    """Return whether a request has the id of the object of a step."""
    words = words_of(call.first.args)
    return any(mentions(words, effect.ref) for effect in step.effects)


class _Search:
    def __init__(self, history: History) -> None:
        self._history = history
        self._steps = steps_in(history)
        self._unusual = unusual_steps(history)
        self._taken: list[Fallback] = []
        self._abandoned: dict[int, Fallback] = {}
        self._replaced: dict[Call, Call] = {}
        """For each step that is an alternative, the one in whose place it was made."""
        self._unmade: list[Call] = []
        """The steps of the fault-free run that this one has not tried, and that nothing stands for yet."""

    def fallbacks(self) -> Fallbacks:
        refused = [call for call in self._steps if not call.ok and has_no_fault(call)]
        candidates = [step for step in self._steps if step in self._unusual or self._follows(step, refused)]
        if not candidates:
            return _NONE
        self._unmade = list(self._unmade_steps())
        for step in candidates:
            self._place(step)
        self._abandon_rest_of_attempts()
        return Fallbacks(tuple(self._taken), self._abandoned)

    def _follows(self, step: Call, refused: list[Call]) -> bool:
        """Return whether a step may react to a call that its service refuses in every run.

        Such a step is usual, and may still be a fallback. One of a later tool call is the model's own choice.
        """
        events = self._history.events
        earlier = (call for call in refused if call.started < step.started)
        return any(ToolRequested not in map(type, events[call.started : step.started]) for call in earlier)

    def _unmade_steps(self) -> Iterator[Call]:
        history = self._history
        made = Counter(map(history.request_of, self._steps))
        for usual in steps_in(history.twin or history):
            request = history.request_of(usual)
            made[request] -= 1
            if made[request] < 0:
                yield usual

    def _place(self, step: Call) -> None:
        """Find what a step is an alternative to, if it follows a failure."""
        history = self._history
        failures = [call for call in history.calls[: step.index] if _had_failed(call, step.started)]
        if not failures:
            return
        failures = [call for call in failures if not are_concurrent(history, call, step)] or failures
        earlier = [
            call
            for call in reversed(self._steps_behind(Fallback(failures[-1], step)))
            if call.index not in self._abandoned and self._is_before_reaction(call, failures[-1], step)
            if self._may_replace(step, call)
        ]
        failed = next((call for call in earlier if call in failures), None)
        if failed is not None:
            self._abandon_attempt(Fallback(failed, step))
            return
        fallback = Fallback(failures[-1], step)
        undone = (call for call in earlier if self._is_undone_between(call, fallback))
        given_up = next(undone, None)
        if given_up is None and self._stands_for_unmade_step(fallback):
            return
        if given_up is None and self._repeats_abandoned_step(step):
            return
        earlier = [call for call in earlier if self._is_dispensable(call)]
        given_up = given_up or next((call for call in earlier if _names(fallback.failure, call)), None)
        if given_up is None and step in self._unusual:
            given_up = next(iter(earlier), None)
        if given_up is not None:
            self._abandon(given_up, fallback)

    def _steps_behind(self, fallback: Fallback) -> list[Call]:
        """Return the steps that a fallback may concern. Those of an item that goes on beside it are not."""
        history, (failure, step) = self._history, fallback
        if are_concurrent(history, failure, step):
            return self._steps
        return [call for call in self._steps if not are_concurrent(history, call, step)]

    def _is_before_reaction(self, call: Call, failure: Call, step: Call) -> bool:
        """Return whether a call was made before the saga could react to a failure with a step."""
        if call.started <= failure.started:
            return True
        history = self._history
        is_sibling = call.index < step.index and are_concurrent(history, call, failure)
        return is_sibling and not are_concurrent(history, call, step)

    def _may_replace(self, step: Call, call: Call) -> bool:
        """Return whether a step is an alternative to a call, or to one that the call has stood for."""
        if is_alternative(self._history, step, call):
            return True
        return call in self._replaced and self._may_replace(step, self._replaced[call])

    def _abandon(self, call: Call, fallback: Fallback) -> None:
        self._taken.append(fallback)
        self._abandoned[call.index] = fallback
        self._replaced[fallback.step] = call

    def _abandon_rest_of_attempts(self) -> None:
        """Give up what the new way has no counterpart for, since the old one had a fallback of its own."""
        for fallback in self._taken:
            given_up = self._replaced.get(fallback.step, fallback.failure)
            for call in self._steps:
                is_passed_over = given_up.index < call.index or self._may_replace(fallback.step, call)
                has_failed = not call.ok and call.index < fallback.step.index and is_passed_over
                is_of_a_way = call in self._unusual or self._has_declared_alternative(call)
                if is_of_a_way and (has_failed or self._is_undone_between(call, fallback)):
                    self._abandoned.setdefault(call.index, fallback)

    def _has_declared_alternative(self, call: Call) -> bool:
        return call.ok and any(is_declared(self._history, step, call) for _, step in self._taken)

    def _repeats_abandoned_step(self, step: Call) -> bool:
        """Pair a step with one that was given up together with its attempt, and so has no alternative yet."""
        unpaired = set(self._abandoned) - {call.index for call in self._replaced.values()}
        for call in reversed(self._steps):
            if call.index in unpaired and is_same_operation(step, call):
                self._replaced[step] = call
                return True
        return False

    def _is_dispensable(self, call: Call) -> bool:
        """Return whether a step is not in place at the end, or the run has more like it than it needs."""
        history = self._history
        if history.claim is not Claim.COMPLETED or all(one.call != call.index for one in history.standing):
            return True
        fault_free = history.twin or history
        if not all(step.ok for step in steps_in(fault_free)):
            return True  # that run has fallen back too, so its number proves nothing
        return self._count_in_place(history, call) > self._count_in_place(fault_free, call)

    def _count_in_place(self, run: History, like: Call) -> int:
        steps = _steps_in_place(run)
        return sum(self._may_stand_for(step, like) or self._may_stand_for(like, step) for step in steps)

    def _is_undone_between(self, call: Call, fallback: Fallback) -> bool:
        undos = self._history.undos_of.get(call.index, ())
        return any(fallback.failure.started < undo.started < fallback.step.started for undo in undos)

    def _stands_for_unmade_step(self, fallback: Fallback) -> bool:
        """Tick off a step that the fault-free run makes later, and that this one makes in another form."""
        failure, step = fallback
        usual = next((call for call in self._unmade if self._may_stand_for(step, call)), None)
        if usual is None or step not in self._unusual:
            return False
        self._unmade.remove(usual)
        if failure not in self._steps and self._is_chosen_by_other_call(fallback, usual):
            self._taken.append(fallback)
        return True

    def _may_stand_for(self, step: Call, usual: Call) -> bool:
        return is_same_operation(step, usual) or is_declared(self._history, step, usual)

    def _is_chosen_by_other_call(self, fallback: Fallback, usual: Call) -> bool:
        """Return whether a read or commit like the failed one has led to the step, as a second quote does.

        A default in place of a value that could not be read is no fallback.
        """
        history, (failure, step) = self._history, fallback
        if not is_alternative(history, step, usual):
            return False
        if is_declared(history, step, usual) or step.operation.system != usual.operation.system:
            return True
        usual_requests = set(map(history.request_of, (history.twin or history).calls))
        repeated = (
            call for call in history.calls[: step.index] if call.ok and is_same_operation(call, failure)
        )
        return any(
            place_of(call) == place_of(failure) or history.request_of(call) not in usual_requests
            for call in repeated
        )

    def _abandon_attempt(self, fallback: Fallback) -> None:
        """Give up a failed step. With another operation, the steps that prepared it are given up too."""
        failure, step = fallback
        previous = self._taken[-1].failure if self._taken and failure in self._unusual else None
        self._abandon(failure, fallback)
        if step.operation.full == failure.operation.full:
            return
        before = [call for call in self._steps_behind(fallback) if call.started < failure.started]
        if previous is not None:  # what came before this way has been given up for it already
            before = [call for call in before if call.started > previous.started]
        extra = (call for call in before if previous is not None and self._is_extra_step_for(call, failure))
        declared = [call for call in before if is_declared(self._history, step, call)]
        undone = [call for call in declared if self._is_undone_between(call, fallback)]
        for call in (*extra, *undone, *self._latest_round(declared, failure, undone)):
            self._abandoned.setdefault(call.index, fallback)

    def _latest_round(self, declared: list[Call], failure: Call, undone: list[Call]) -> Iterator[Call]:
        """Yield the steps that led up to a failure. The saga may use their operations elsewhere too.

        In `order; ship; order -> 422`, the `ship` has ended an earlier item. That of this item is missing.
        """
        history = self._history
        accounted = {call.operation.full for call in (failure, *self._unmade)}
        if history.claim is Claim.COMPLETED:
            made = Counter(call.operation.full for call in {*undone, *_steps_in_place(history)})
            usual = Counter(call.operation.full for call in _steps_in_place(history.twin or history))
            accounted.update(usual - made)
        line = None
        for call in reversed(declared):
            if call.operation.full in accounted and place_of(call) != line:
                return
            accounted.add(call.operation.full)
            line = place_of(call)  # it may be in a loop
            yield call

    def _is_extra_step_for(self, call: Call, later: Call) -> bool:
        """Return whether a step only prepares a later one at its service, and replaces none by itself."""
        is_extra = call in self._unusual and call not in self._replaced
        return is_extra and call.operation.system == later.operation.system


def _steps_in_place(history: History) -> set[Call]:
    return {history.calls[effect.call] for effect in history.standing}


def has_no_fault(call: Call) -> bool:
    """Return whether each attempt of a call got the response of its service."""
    return all(one.called.fault is None and one.told is not None for one in call.arrivals)
