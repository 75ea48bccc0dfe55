"""Divide a run that loops over items, such as the orders of a nightly job, by the item of each call.

The fault-free run shows the loop: the same lines make their calls several times. An item begins wherever
the first of those lines does.
"""

from collections.abc import Hashable, Iterator
from typing import Final, NamedTuple

from sagaproof._model.claim import Claim
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import words_of
from sagaproof._model.overlap import holds_of, last_sibling, predecessor
from sagaproof._model.point import Phase

BEFORE: Final = -1
AFTER: Final = -2
"""The items of the calls outside the loop. The others count from 0."""


class Loop(NamedTuple):
    """The item of each call of a run, by the index of the call, and the same for the fault-free run."""

    items: list[int]
    usual_items: list[int]

    @property
    def last(self) -> int:
        """The last item of the fault-free run."""
        return max(self.usual_items)


def place_of(call: Call) -> Hashable:
    """Return the same for the calls that one line makes in each round of a loop."""
    return call.operation.full, call.first.site, call.first.callers


def has_repeated_write(history: History) -> bool:
    """Return whether a line has made several writes. This quickly rules out most sagas."""
    places = [place_of(call) for call in history.calls if call.operation.writes]
    return len(set(places)) < len(places)


def failed_calls(history: History) -> list[Call]:
    """Return the steps and reads that a fault has kept from succeeding."""
    failed = (call for call in history.calls if not call.ok and call.phase is not Phase.UNDO)
    return [call for call in failed if any(one.called.fault for one in call.arrivals)]


def loop_of(history: History) -> Loop | None:
    """Return the loop in which the first call has failed, or else the last one before that call."""
    fault_free = history.twin
    if fault_free is None or history.smooth or not has_repeated_write(fault_free):
        return None
    failed = next(iter(failed_calls(history)), None)
    if failed is None or fault_free.claim is not Claim.COMPLETED or not _is_one_job(history):
        return None
    usual = next((call for call in fault_free.calls if place_of(call) == place_of(failed)), failed)
    begun = [calls for calls in _loops(fault_free) if calls[0].index <= usual.index]
    if not begun:
        return None
    usual_items = _usual_items(fault_free, begun[-1])
    loop = Loop(_items(history, fault_free, usual_items), usual_items)
    return loop if loop.last > 0 and loop.items[failed.index] != BEFORE else None


def _is_one_job(history: History) -> bool:
    """Return whether ordinary code has handled one request, and has returned or raised."""
    has_other_choices = len(history.plan) > len(history.plan.faults) + len(holds_of(history.plan))
    is_one_request = not (history.restarted or history.is_interleaved or has_other_choices)
    has_ended = history.claim is Claim.COMPLETED or history.ending.how == "raised"
    return history.script.opaque and is_one_request and has_ended and history.ending.background is None


def has_undone_other_work(history: History, loop: Loop) -> bool:
    """Return whether a saga has compensated a step of an item in which nothing had failed."""
    failed = {loop.items[call.index] for call in history.calls if not call.ok and call.undoes is None}
    return any(loop.items[undo.index] not in failed for undo in history.undo_calls)


def is_done(history: History, loop: Loop, item: int) -> bool:
    """Return whether as many steps of an item have succeeded and stay as in the fault-free run."""
    usual = _lasting_steps(history.twin or history, loop.usual_items, item)
    return _lasting_steps(history, loop.items, item) >= usual


def _lasting_steps(history: History, items: list[int], item: int) -> int:
    calls = [call for call in history.calls if items[call.index] == item and call.ok]
    undone = {call.undoes.call for call in calls if call.undoes is not None}
    steps = (call for call in calls if call.operation.writes and call.phase is Phase.FORWARD)
    return sum(step.index not in undone for step in steps)


def _loops(fault_free: History) -> Iterator[list[Call]]:
    """Yield each stretch of calls from the first to the last use of lines that are used several times."""
    calls = fault_free.calls
    last_use = {place_of(call): call.index for call in calls}
    start = 0
    while start < len(calls):
        end = at = start
        while at <= end:
            end = max(end, last_use[place_of(calls[at])], last_sibling(fault_free, calls[at]).index)
            at += 1
        if end > start and any(call.operation.writes for call in calls[start : end + 1]):
            yield calls[start : end + 1]
        start = end + 1


def _usual_items(fault_free: History, loop: list[Call]) -> list[int]:
    """Number the items. `reserve; reserve; ship; reserve; ship` has two, and an inner loop."""
    head = place_of(loop[0])
    inner_loop = fault_free.inner_loop or {head}
    has_only_inner_loop = all(place_of(call) in inner_loop for call in loop)
    first_calls: dict[Call, Call] = {}  # the call with which the item of each call begins
    for call in loop:
        previous = predecessor(fault_free, call)
        sibling = _sibling_in_same_round(fault_free, call, loop)
        is_after_inner_loop = previous is not None and place_of(previous) not in inner_loop
        begins_round = place_of(call) == head and (has_only_inner_loop or is_after_inner_loop)
        if sibling is not None:
            first_calls[call] = first_calls[sibling]
        elif previous is None or previous not in loop or begins_round:
            first_calls[call] = call
        else:
            first_calls[call] = first_calls[previous]
            _join_awaited_items(first_calls, call)
    beginnings = list(dict.fromkeys(first_calls.values()))
    items = [BEFORE] * loop[0].index + [beginnings.index(first_calls[call]) for call in loop]
    return items + [AFTER] * (len(fault_free.calls) - len(items))


def _are_siblings(earlier: Call, later: Call) -> bool:
    return earlier.first.point in later.first.beside


def _sibling_in_same_round(fault_free: History, call: Call, loop: list[Call]) -> Call | None:
    """Return the `hold` of a `label` in `for order in orders: gather(hold(order), label(order))`."""
    same_line = [other for other in loop if place_of(other) == place_of(call)]
    if place_of(call) == place_of(loop[0]) or all(map(_are_siblings, same_line, same_line[1:], strict=False)):
        return None
    previous = predecessor(fault_free, call)
    siblings = (other for other in reversed(loop) if _are_siblings(other, call))
    return next((other for other in siblings if predecessor(fault_free, other) is previous), None)


def _join_awaited_items(first_calls: dict[Call, Call], call: Call) -> None:
    """Make one item of concurrent ones if a call waits for all of them, as `ship` does after two `hold`."""
    own = first_calls[call]
    awaited = {first for other, first in first_calls.items() if not _are_siblings(other, call)}
    joined = {first for first in awaited if _are_siblings(first, own) or _are_siblings(own, first)} | {own}
    earliest = min(joined, key=lambda first: first.index)
    first_calls.update({other: earliest for other, first in first_calls.items() if first in joined})


def _items(history: History, fault_free: History, usual_items: list[int]) -> list[int]:
    """Follow a run through the items. A compensation belongs to the item of its step."""
    beginnings = [call for call in fault_free.calls if _begins_item(fault_free, call, usual_items)]
    after = {place_of(call) for call in fault_free.calls if usual_items[call.index] == AFTER}
    items: list[int] = []
    reached: list[int] = []  # the item at which the task or thread of each call is
    for call in history.calls:
        previous = predecessor(history, call)
        item = BEFORE if previous is None else reached[previous.index]
        if call.undoes is not None and call.undoes.call is not None:
            # Equal amounts fit the steps of several items. Then it is for that of its own.
            possible = [items[step] for step in (call.undoes.call, *call.undoes.others)]
            items.append(item if item in possible else possible[0])
            reached.append(item)
            continue
        due = (usual for usual in beginnings if item != AFTER and usual_items[usual.index] > item)
        if (beginning := next((one for one in due if _is_counterpart(history, call, one)), None)) is not None:
            item = usual_items[beginning.index]
            beginnings.remove(beginning)
        elif place_of(call) in after:
            item = AFTER
        items.append(item)
        reached.append(item)
    return items


def _is_counterpart(history: History, call: Call, usual: Call) -> bool:
    """Return whether a call begins an item as `usual` does in the fault-free run, and no later one does.

    After a skipped item, a request may have another serial number. That of a commit only names its tables.
    """
    place = place_of(usual)
    if place_of(call) != place:
        return False
    is_equal = history.request_of(call) == history.request_of(usual)
    if is_equal and not (call.operation.is_commit and call.first.sets):
        return True
    others = [one for one in (history.twin or history).calls if place_of(one) == place and one is not usual]
    names = _texts_of(usual).difference(*map(_texts_of, others))
    shared = [len(names & _texts_of(one)) for one in history.calls[call.index :] if place_of(one) == place]
    return (is_equal or shared[0] > 0) and shared[0] == max(shared)


def _texts_of(call: Call) -> set[str]:
    values = [(change.field.key, change.after) for change in call.first.sets]
    return {word for word in words_of([call.first.args, values]) if not word.isdigit()}


def _begins_item(fault_free: History, call: Call, usual_items: list[int]) -> bool:
    """Return whether a call waits for no other of its item. Several may do so, side by side."""
    previous, item = predecessor(fault_free, call), usual_items[call.index]
    return item >= 0 and (previous is None or usual_items[previous.index] != item)
