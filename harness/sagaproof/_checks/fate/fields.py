"""Explain a field that does not end with its first value, by the writes to it that followed the failure."""

from itertools import dropwhile
from math import isclose
from typing import NamedTuple

from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.analysis.possible_steps import reverts_release
from sagaproof._checks.fate.record import Reason
from sagaproof._model.changes import (
    Field,
    FieldChange,
    FieldWrite,
    amount_of,
    field_changes,
    is_back,
    is_false_for_null,
    names_failure,
)
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase


class FieldReason(NamedTuple):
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


def is_overtaken(history: History, effect: Effect) -> bool:
    """Return whether a later call had set a field of an update by the time that the update arrived."""
    fields = {change.field for change in history.calls[effect.call].first.sets}
    for call in history.calls[effect.call + 1 :]:
        if call.started < history.applied_at[effect.id] and any(
            one.field in fields for one in call.first.sets
        ):
            return True
    return False


def outcome_of_reactions(history: History, effect: Effect) -> FieldReason | None:
    """Explain an update or a commit by what the saga wrote to its fields after the failure, if anything."""
    is_commit = history.operations[effect.full].is_commit
    for field in _left(history, effect):
        is_counter = is_commit and amount_of(_net(history, field))
        outcome = _of_counter(history, field) if is_counter else _of_value(history, field)
        if outcome is not None:
            return outcome
    # A restore has written back only some of the fields of an update.
    partial = [
        undo for undo in undos_for(history, effect) if any(one.undoes == effect.id for one in undo.effects)
    ]
    return FieldReason(Reason.UNDO_INCOMPLETE, partial[-1]) if partial else None


def _of_value(history: History, field: Field) -> FieldReason | None:
    reactions = _reactions(history, field)
    if not reactions:
        return None
    last, wanted = reactions[-1]
    if not last.ok:
        return FieldReason(Reason.UNDO_FAILED, last)
    values = [write.change.before for write in _since_first_step(history, field)]
    candidates = reactions + _steps_after_failure(history, field)
    first_restore = next((call for call, change in candidates if is_back(values[0], change.after)), None)
    # HubSpot ignores an earlier stage unless the field is cleared first. Either call alone is half a restore.
    is_ignored = wanted.after != wanted.before == _net(history, field).after
    if is_ignored or (last.is_mark and wanted.after == ""):
        return FieldReason(Reason.UNDO_INCOMPLETE, last)
    was_there = any(is_back(value, wanted.after) for value in values)
    if first_restore is not None and first_restore is not last and was_there:
        return FieldReason(Reason.RESTORED_TOO_EARLY, first_restore)
    # A restore that has worked leaves only steps that the saga has not got to.
    is_wrong = not reverts_release(history, last) if last.is_mark else bool(last.effects) and not was_there
    return FieldReason(Reason.UNDO_INEFFECTIVE, last) if is_wrong else None


def _of_counter(history: History, field: Field) -> FieldReason | None:
    """Compare what the steps have added to a number in a database with what the reactions gave back."""
    steps: list[tuple[Call, float]] = []
    reactions: list[tuple[Call, float]] = []
    for write in history.field_writes[field]:
        if write.effect is not None:
            call = history.calls[write.effect.call]
            (steps if _is_step(history, call) else reactions).append((call, amount_of(write.change)))
    if not reactions:
        return _given_to_another(history, field, [amount for _, amount in steps])
    last = reactions[-1][0]
    taken = sum(amount for _, amount in steps)
    left = taken + sum(amount for _, amount in reactions)
    if taken * left > 0:
        is_exact = all(any(isclose(-back, amount) for _, amount in steps) for _, back in reactions)
        return None if is_exact else FieldReason(Reason.UNDO_INCOMPLETE, last)
    # Too much has come back, or the handler counts something of its own, as with `failures = failures + 1`.
    for call in history.calls:
        for change in call.first.sets if _is_step(history, call) else ():
            is_not_taken = change.field != field or not call.effects
            if change.field.column == field.column and is_not_taken and isclose(amount_of(change), -left):
                return FieldReason(Reason.UNDO_MISDIRECTED, last)
    return FieldReason(Reason.UNDO_EXCESSIVE, last) if steps else None


def _given_to_another(history: History, field: Field, amounts: list[float]) -> FieldReason | None:
    for call in history.calls:
        for change in () if _is_step(history, call) else call.first.sets:
            is_same_amount = change.field.column == field.column and -amount_of(change) in amounts
            if is_same_amount and _has_no_step(history, change.field):
                return FieldReason(Reason.UNDO_INEFFECTIVE, call)
    return None


def _has_no_step(history: History, field: Field) -> bool:
    steps = (call for call in history.calls if _is_step(history, call))
    return all(change.field != field for step in steps for change in step.first.sets)


def final_value_text(history: History, write: Call, effect: Effect) -> str:
    """Say how a field ends that an effect has changed and that a later write has set; "" if there is none."""
    named = {change.field for change in write.first.sets}
    for field in filter(named.__contains__, _left(history, effect)):
        net = _net(history, field)
        return f"{'.'.join(field.path)} is {net.after!r}, not {net.before!r}"
    return ""


def _since_first_step(history: History, field: Field) -> list[FieldWrite]:
    """Return the writes to a field, without those that others made before the saga first changed it."""
    return list(dropwhile(lambda write: write.effect is None, history.field_writes[field]))


def _net(history: History, field: Field) -> FieldChange:
    writes = _since_first_step(history, field)
    return FieldChange(field, writes[0].change.before, writes[-1].change.after)


def _left(history: History, effect: Effect) -> list[Field]:
    """Return the fields that an effect has changed, and that do not end as they began."""
    changed = (
        one.field
        for row in effect.changes
        for one in field_changes(history.tables[effect.system, row.table], row)
    )
    nets = (_net(history, field) for field in changed if field.name)
    return [net.field for net in nets if net.before != net.after]


def _is_step(history: History, call: Call) -> bool:
    return call.phase is Phase.FORWARD or history.is_routine(call)


def _reactions(history: History, field: Field) -> list[tuple[Call, FieldChange]]:
    """Return the restores and marks of a field since its last step, each with the change that it asks for."""
    found: list[tuple[Call, FieldChange]] = []
    for call in sorted(history.calls, key=lambda call: call.arrivals[-1].position):
        for change in call.first.sets:
            if change.field == field:
                found = [] if _is_step(history, call) else [*found, (call, change)]
    return found


def _steps_after_failure(history: History, field: Field) -> list[tuple[Call, FieldChange]]:
    """Return the steps on a field that follow the failure of a call.

    If the saga's last step is `status=open`, a restore to `open` cannot be told from that step.
    """
    failure = next((call.started for call in history.calls if not call.ok), len(history.events))
    steps = (call for call in history.calls if call.ok and call.started > failure and _is_step(history, call))
    return [(call, change) for call in steps for change in call.first.sets if change.field == field]
