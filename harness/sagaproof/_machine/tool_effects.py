"""Decide whether a tool writes, and whether one of its calls had an effect, whatever text it returned."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from sagaproof._model.event import Applied, Called, Event
from sagaproof._model.operation import EffectClass, Operation, TableInfo
from sagaproof._model.point import Phase
from sagaproof._wire.messages import Effect
from sagaproof._wire.verbs import effect_of, words_of

__all__ = [
    "Activity",
    "Site",
    "activity_in",
    "is_declared_write",
    "is_named_write",
    "sites_in",
    "without_sites",
]

# These count only as the first word of a name, because many of them are nouns too.
_WRITING_VERBS: Final = frozenset(
    """
    apply approve buy change clear complete escalate issue place purchase rebook record redeem reject
    reschedule reset schedule withdraw
    """.split()  # noqa: SIM905
)
_READING_VERBS: Final = frozenset(
    """
    calculate calculator compare compute display estimate explain look ping show summarize think view
    """.split()  # noqa: SIM905
)

Site = tuple[str, str]
"""An operation, and the place in the user's code that calls it."""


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


def sites_in(events: Iterable[Event]) -> frozenset[Site]:
    """Return the sites of all calls."""
    return frozenset((event.point.operation, event.site) for event in events if isinstance(event, Called))


def without_sites(events: Iterable[Event], sites: frozenset[Site]) -> Iterator[Event]:
    """Leave out the calls from these sites, and their effects.

    If a run ends in a tool call, no result separates the tool's calls from those that the application makes
    afterwards, as when it saves the conversation. Their sites do.
    """
    left_out = set()
    for event in events:
        if isinstance(event, Called) and (event.point.operation, event.site) in sites:
            left_out.add(event.call)
        elif not (isinstance(event, Applied) and event.effect.call in left_out):
            yield event


def is_declared_write(tool: Any) -> bool | None:
    """Return whether a tool writes, by its effect class or its MCP annotations. None if it has neither."""
    effect_class = getattr(tool, "cls", None)
    if isinstance(effect_class, EffectClass):
        return effect_class > EffectClass.READ
    writes = getattr(tool, "writes", None)
    return writes if isinstance(writes, bool) else None


def is_named_write(name: str) -> bool | None:
    """Return whether the verb in a tool's name is that of a write. None if it has no known verb."""
    effect, first = effect_of(name), next(iter(words_of(name)), "")
    if first in _READING_VERBS:
        return False
    if effect is Effect.UNKNOWN:
        return first in _WRITING_VERBS or None
    return effect is Effect.WRITE
