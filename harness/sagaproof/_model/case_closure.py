"""Whether a saga closed one of its own cases before a person had dealt with it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from sagaproof._model.diff import is_gone
from sagaproof._model.effect import Effect, Record
from sagaproof._model.event import Applied, Event, Wrote
from sagaproof._model.operation import TableInfo

__all__ = ["closed_by"]

_CLOSED: Final = ("resolved", "solved", "closed", "cancelled", "canceled", "dismissed", "withdrawn")


def closed_by(
    case: Effect, later: Iterable[Event], tables: Mapping[tuple[str, str], TableInfo]
) -> Effect | None:
    """The effect among `later` events that closed a case for good, unless a person wrote to it first."""
    rows = {(change.table, change.key) for change in case.changes if change.before is None}
    closing = None
    for event in later:
        if isinstance(event, Wrote) and event.system == case.system:
            if closing is None and (event.change.table, event.change.key) in rows:
                return None
        elif isinstance(event, Applied) and event.effect.system == case.system:
            effect = event.effect
            for change in effect.changes:
                if (change.table, change.key) in rows:
                    info = tables[case.system, change.table]
                    if _is_closed(info, change.before) != _is_closed(info, change.after):
                        closing = effect if _is_closed(info, change.after) else None
            if effect.undoes == case.id:
                closing = effect
    return closing


def _is_closed(info: TableInfo, row: Record | None) -> bool:
    if row is None or is_gone(info, row):
        return True
    states = (str(row.get(field)).lower() for field in ("status", "state"))
    return any(state in _CLOSED for state in states) or any(row.get(flag) is True for flag in _CLOSED)
