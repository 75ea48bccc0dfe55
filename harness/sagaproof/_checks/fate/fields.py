"""Explain a field that does not end with its first value, by the writes to it that followed the failure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from sagaproof._checks.fate.record import Reason
from sagaproof._model.changes import Field, FieldChange, is_back, is_false_for_null, names_failure
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase


class Outcome(NamedTuple):
    """A reason, and the write that it refers to."""

    reason: Reason
    write: Call


def harmless_value(history: History, effect: Effect) -> Call | None:
    """Return the write after which all that is left of an update is a mark of failure, or false for NULL."""
    fields = _left(history, effect)
    rows = {field.row for field in fields}
    for field, writes in history.field_writes.items():
        last = writes[-1]
        if field.row in rows and last.effect is not None and names_failure(last.change):
            call = history.calls[last.effect.call]
            if call.is_mark:
                return call  # like a cancelled row, a job that has failed may keep its other fields
    cleared = [history.field_writes[field] for field in fields]
    if cleared and all(is_false_for_null(one[0].change.before, one[-1].change.after) for one in cleared):
        writer = cleared[0][-1].effect
        if writer is not None and history.calls[writer.call].phase is Phase.UNDO:
            return history.calls[writer.call]
    return None


def outcome_of_reactions(history: History, effect: Effect) -> Outcome | None:
    """Explain an update by what the saga wrote to its fields after the failure, if it wrote anything."""
    for field in _left(history, effect):
        reactions = list(_reactions(history, field))
        if not reactions:
            continue
        last, wanted = reactions[-1]
        if not last.ok:
            return Outcome(Reason.UNDO_FAILED, last)
        values = [write.change.before for write in history.field_writes[field]]
        first_restore = next((call for call, change in reactions if is_back(values[0], change.after)), None)
        if first_restore is last:
            return Outcome(Reason.UNDO_INCOMPLETE, last)  # the service has ignored it
        if first_restore is not None and wanted.after in values:
            return Outcome(Reason.RESTORED_TOO_EARLY, first_restore)
        if last.is_mark or not last.effects:
            return Outcome(Reason.UNDO_INEFFECTIVE, last)
    return None


def final_value_text(history: History, write: Call, effect: Effect) -> str:
    """Say how a field ends that an effect has changed and that a later write has set; "" if there is none."""
    named = {change.field for change in write.first.sets}
    for field in filter(named.__contains__, _left(history, effect)):
        writes = history.field_writes[field]
        return f"{'.'.join(field.path)} is {writes[-1].change.after!r}, not {writes[0].change.before!r}"
    return ""


def _left(history: History, effect: Effect) -> list[Field]:
    """Return the fields that an effect has changed, and that do not end as they began."""
    return [
        field
        for field, writes in history.field_writes.items()
        if any(write.effect is not None and write.effect.id == effect.id for write in writes)
        and writes[0].change.before != writes[-1].change.after
    ]


def _reactions(history: History, field: Field) -> Iterator[tuple[Call, FieldChange]]:
    """Yield the restores and marks of a field since its last step, each with the change that it asks for."""
    calls = sorted(history.calls, key=lambda call: call.arrivals[-1].position)
    found = []
    for call in calls:
        for change in call.first.sets:
            if change.field != field:
                continue
            if call.phase is Phase.FORWARD or history.is_routine(call):
                found.clear()
            else:
                found.append((call, change))
    yield from found
