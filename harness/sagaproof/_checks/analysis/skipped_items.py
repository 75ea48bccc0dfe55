"""Split the run of a job that has skipped items of a loop, so that each is judged as a saga that failed."""

from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from sagaproof._checks.analysis.uncertainty import failed_at
from sagaproof._checks.analysis.unusual_steps import steps_in
from sagaproof._model.changes import names_failure
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Called, Ended, Event, Logged, Responded, StateChanged
from sagaproof._model.history import Call, History
from sagaproof._model.loops import AFTER, BEFORE, Loop, failed_calls, has_undone_other_work, is_done, loop_of
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.parts import OF_A_CALL, Part, part_of
from sagaproof._model.point import Phase
from sagaproof._wire.request_terms import Terms
from sagaproof._words import mentions_trouble

_Missing = Callable[[History], Collection[Effect]]


class Division(NamedTuple):
    """The items of a loop that a job has `failed` at, and those that it has `done`. It began no others."""

    loop: Loop
    failed: list[int]
    done: set[int]


def divided(history: History, missing_in: _Missing) -> Division | None:
    """Return the items of a job, unless it has to be judged as one saga.

    `missing_in` returns the effects of the fault-free run that a run or a part lacks, if it has returned.
    """
    loop = loop_of(history) if history.skips_failed_items else None
    if loop is None:
        return None
    items = _Items(history, loop)
    failed = items.unfinished(missing_in) if history.claim is Claim.RAISED else items.skipped(missing_in)
    if not failed or any(map(items.is_counted_anyway, failed)):
        return None
    last = max(loop.items) if history.claim is Claim.RAISED or AFTER not in loop.items else loop.last
    has_stopped = history.claim is Claim.RAISED or last in failed
    reached = set(loop.items) if has_stopped else range(loop.last + 1)
    done = {BEFORE, *reached}.difference(failed, [AFTER])
    # A job may also undo all of its work after an unexpected error, or if a step after the loop fails.
    if (history.claim is Claim.RAISED or AFTER in failed) and has_undone_other_work(history, loop):
        return None
    return Division(loop, failed, done)


class _Items:
    def __init__(self, history: History, loop: Loop) -> None:
        self._history = history
        self._fault_free = history.twin or history
        self._loop = loop

    def _calls(self, item: int) -> list[Call]:
        return [call for call in self._history.calls if self._loop.items[call.index] == item]

    def _usual_calls(self, item: int) -> list[Call]:
        return [call for call in self._fault_free.calls if self._loop.usual_items[call.index] == item]

    def unfinished(self, missing_in: _Missing) -> list[int]:
        """Return the items that a job had begun when it raised, if it has left others done."""
        history, loop = self._history, self._loop
        failed = {loop.items[call.index] for call in history.calls if not call.ok and call.undoes is None}
        begun = [item for item in dict.fromkeys(loop.items) if item >= 0 or item in failed]
        short = (item for item in begun if not is_done(history, loop, item))
        return [item for item in short if not self._has_fallen_back(item, missing_in)]

    def _has_fallen_back(self, item: int, missing_in: _Missing) -> bool:
        """Return whether an item has done all of its work in another way, which may have fewer steps."""
        if _forward_commits(self._calls(item)) < _forward_commits(self._usual_calls(item)):
            return False
        writes = [call for call in self._calls(item) if call.operation.writes]
        if not writes or not writes[-1].ok or writes[-1].phase is not Phase.FORWARD:
            return False
        return not missing_in(_completed_part(self._history, self._loop, {item}).history)

    def skipped(self, missing_in: _Missing) -> list[int]:
        """Return the items that a job has given up before it returned, if it has reported each of them."""
        failures: dict[int, Call] = {}
        for call in failed_calls(self._history):
            item = self._loop.items[call.index]
            if item != BEFORE and (self._is_rolled_back_after(call) or self._lacks_work(item, missing_in)):
                failures.setdefault(item, call)
        return list(failures) if all(map(self._is_reported, failures.values())) else []

    def _is_rolled_back_after(self, failed: Call) -> bool:
        """Return whether an item only compensates after a failure. If that fails, it may lack nothing."""
        history = self._history
        calls = self._calls(self._loop.items[failed.index])
        later = [call for call in calls if call.started > failed.started and call.operation.writes]
        if history.is_best_effort(failed) or any(call.phase is Phase.FORWARD for call in later):
            return False
        return any(call.phase is Phase.UNDO and not history.is_routine(call) for call in later)

    def _lacks_work(self, item: int, missing_in: _Missing) -> bool:
        """Return whether an item is without one of its effects or commits."""
        history, fault_free, usual = self._history, self._fault_free, self._usual_calls(item)
        if _forward_commits(self._calls(item)) < _forward_commits(usual):
            return True
        # The job may have made up for it later. But the whole run may also lack the like of another item.
        meanings = set(map(fault_free.meaning, missing_in(history)))
        if not any(fault_free.meaning(effect) in meanings for call in usual for effect in call.effects):
            return False
        return bool(missing_in(_completed_part(history, self._loop, {item}).history))

    def _is_reported(self, failed: Call) -> bool:
        """Return whether a log record, an alert, a status or the result tells of the failure of an item."""
        history, item = self._history, self._loop.items[failed.index]
        if item != AFTER and self._is_returned_as_done(item):
            return False
        reports = [record.position for record in history.logs]
        reports += [history.applied_at[case.id] for case in history.cases]
        if any(at > failed_at(failed) and _may_be_about(history, self._loop, item, at) for at in reports):
            return True
        marks = (call for call in self._calls(item) if call.ok and call.started > failed.started)
        return any(map(self._marks_failure, marks)) or self._is_in_result(item)

    def _marks_failure(self, call: Call) -> bool:
        return call.is_mark or any(map(names_failure, call.first.sets))

    def _is_returned_as_done(self, item: int) -> bool:
        """Return whether the result names an item, and is just the same as if it had succeeded."""
        returned = self._history.returned
        return returned == self._fault_free.returned and not self._names(item).isdisjoint(words_of(returned))

    def _is_in_result(self, item: int) -> bool:
        """Return whether the result says something new about an item, as `{"failed": ["o-2"]}` does."""
        new = self._history.returned - self._fault_free.returned
        if any(mentions(words_of(new), name) for name in self._names(item)):
            return True
        words = (text for _, text in new if not text.isdigit())  # a count may look like a status code
        return any(map(mentions_trouble, (*words, *(path for path, _ in new))))

    def _names(self, item: int) -> set[str]:
        """Return the values in the requests of an item that those of no other item have."""
        others = [call for call in self._fault_free.calls if self._loop.usual_items[call.index] >= 0]
        others = [call for call in others if self._loop.usual_items[call.index] != item]
        terms = [Terms.of(call.first.args) for call in self._usual_calls(item)]
        names = {name for one in terms for name in (*one.names.values(), *one.unnamed)}
        return names - words_of([call.first.args for call in others])

    def is_counted_anyway(self, item: int) -> bool:
        """Return whether a step after the loop treats an item as done, as a charge of the full price does.

        If such a step fails itself, the items were a part of it, like the lines of an order.
        """
        history = self._history
        usual = set(map(history.request_of, self._usual_calls(AFTER)))
        items = range(self._loop.last + 1) if item == AFTER else [item]
        names = set[str]().union(*map(self._names, items))
        later = (step for step in steps_in(history) if self._loop.items[step.index] == AFTER)
        return any(
            Terms.of(step.first.args).amounts or not names.isdisjoint(words_of(step.first.args))
            for step in later
            if history.request_of(step) in usual
        )


def _forward_commits(calls: list[Call]) -> int:
    return sum(call.operation.is_commit and call.phase is Phase.FORWARD and call.ok for call in calls)


def _may_be_about(history: History, loop: Loop, item: int, position: int) -> bool:
    """Return whether a report comes during an item, or after the calls of the last one."""
    # If items overlap, the one that goes on is the one that has just got a response.
    events = (event for event in history.events[:position] if isinstance(event, Called | Responded))
    before = [event.call for event in events if not history.calls[event.call].operation.escalates]
    later = (call for call in history.calls if call.started >= position and call.undoes is None)
    is_at_end = all(loop.items[call.index] < 0 or call.operation.escalates for call in later)
    return is_at_end or (bool(before) and loop.items[before[-1]] == item)


def parts_of(history: History, division: Division) -> Iterator[tuple[str, Part]]:
    """Yield each failed item and then the other work, with the words that introduce a finding about it.

    What follows the loop is left out unless it has failed, since it may well depend on the failed items.
    """
    fault_free, loop = history.twin or history, division.loop
    failure = history.ending if history.claim is Claim.RAISED else Ending("returned", Claim.RAISED)
    alerts = [call for call in history.calls if call.operation.escalates]
    for item in division.failed:
        # An alert after the loop may be about any item.
        calls = _indexes(loop.items, {item})
        calls |= {call.index for call in alerts if _may_be_about(history, loop, item, call.started)}
        logs = [one for one in history.logs if _may_be_about(history, loop, item, one.position)]
        part = _with_twin(
            _part(history, calls, failure, logs), fault_free, _indexes(loop.usual_items, {item})
        )
        yield "after the loop" if item == AFTER else f"item {item + 1}", part
    yield "the other items", _completed_part(history, loop, division.done)


def _completed_part(history: History, loop: Loop, items: Collection[int]) -> Part:
    fault_free = history.twin or history
    part = _part(history, _indexes(loop.items, items), fault_free.ending, list(history.logs))
    return _with_twin(part, fault_free, _indexes(loop.usual_items, items))


def _indexes(items: list[int], wanted: Collection[int]) -> set[int]:
    return {index for index, item in enumerate(items) if item in wanted}


def _with_twin(part: Part, fault_free: History, calls: set[int]) -> Part:
    twin = part.history.twin = _part(fault_free, calls, fault_free.ending, []).history
    twin.twin = twin
    return part


def _part(history: History, calls: set[int], ending: Ending, logs: list[Logged]) -> Part:
    whole = history.bare()
    whole.events = [one._replace(ending=ending) if isinstance(one, Ended) else one for one in history.events]
    return part_of(whole, [_is_of(event, calls) for event in whole.events], logs)


def _is_of(event: Event, calls: set[int]) -> bool:
    if isinstance(event, Applied):
        return event.effect.call in calls
    if isinstance(event, (Called, StateChanged, *OF_A_CALL)):
        return event.call in calls
    return isinstance(event, Ended)
