"""Decide whether a tool writes, and whether one of its calls had an effect, whatever text it returned."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import Any, NamedTuple

from sagaproof._model.event import Applied, Called, Event, ToolRequested
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass, Operation, TableInfo
from sagaproof._model.point import Phase


class Activity(NamedTuple):
    """The activity of a tool: whether it sent a write, changed anything, deleted a row, made any call."""

    tried_write: bool = False
    has_effect: bool = False
    deletes: bool = False
    has_call: bool = False


def activity_in(
    events: Iterable[Event],
    operations: Mapping[str, Operation],
    tables: Mapping[tuple[str, str], TableInfo],
    *,
    succeeded: bool,
) -> Activity:
    """Return the activity in the events of one call.

    Rows of a journal are bookkeeping. So are the compensations and escalations that follow a failure.
    """
    tried_write = has_effect = deletes = has_call = False
    for event in events:
        if isinstance(event, Called):
            operation = operations[event.point.operation]
            is_step = event.phase is Phase.FORWARD and not (operation.escalates or operation.is_commit)
            has_call |= event.phase is Phase.FORWARD
            tried_write |= operation.writes and is_step
        elif isinstance(event, Applied):
            effect, operation = event.effect, operations[event.effect.full]
            changes = effect.changes
            if operation.is_commit:
                changes = tuple(row for row in changes if tables[effect.system, row.table].role != "journal")
                counts = bool(changes)
            else:
                counts = succeeded or (effect.undoes is None and not operation.escalates)
            has_effect |= counts
            deletes |= counts and any(row.after is None for row in changes)
    return Activity(tried_write or has_effect, has_effect, deletes, has_call)


def count_effects(history: History) -> int:
    """Return the number of a run's effects, without the commits that only write to a journal."""
    return sum(
        activity_in([event], history.operations, history.tables, succeeded=True).has_effect
        for event in history.of(Applied)
    )


def count_calls(events: Iterable[Event], operations: Mapping[str, Operation]) -> Counter[str]:
    """Return the number of calls of each kind. Retries do not count."""
    return Counter(_kinds_by_call(events, operations).values())


def without_closing_calls(
    events: Sequence[Event], turn: slice, operations: Mapping[str, Operation], usual: Counter[str]
) -> list[Event]:
    """Return the events of a run's last turn, without the calls that the application made after the tool.

    If the result never reaches the model, nothing separates the tool's calls from those that follow, such as
    the one that sends the reply. But the application makes the `usual` calls even if the model calls no tool.
    Those that came neither before the first turn nor after this one are the last calls of their kind in it.
    """
    if not usual:
        return list(events[turn])
    opening = takewhile(lambda event: not isinstance(event, ToolRequested), events)
    missing = usual - count_calls([*opening, *events[turn.stop :]], operations)
    closing = set()
    for call, kind in reversed(_kinds_by_call(events[turn], operations).items()):
        if missing[kind]:
            missing[kind] -= 1
            closing.add(call)
    return [event for event in events[turn] if _call_of(event) not in closing]


def _kinds_by_call(events: Iterable[Event], operations: Mapping[str, Operation]) -> dict[int, str]:
    kinds = {}
    for event in events:
        if isinstance(event, Called):
            name = event.point.operation
            # All commits to a database are one operation, so only the site says what one is for.
            kinds[event.call] = f"{name} at {event.site}" if operations[name].is_commit else name
    return kinds


def _call_of(event: Event) -> int | None:
    if isinstance(event, Applied):
        return event.effect.call
    return event.call if isinstance(event, Called) else None


def is_declared_write(tool: Any) -> bool | None:
    """Return whether a tool writes, by its effect class or its MCP annotations. None if it has neither."""
    effect_class = getattr(tool, "cls", None)
    if isinstance(effect_class, EffectClass):
        return effect_class > EffectClass.READ
    writes = getattr(tool, "writes", None)
    return writes if isinstance(writes, bool) else None
