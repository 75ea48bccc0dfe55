"""Assume the first value of a field of a mock that no response has shown.

If a saga sets `status=pending`, fails and sets `status=open`, only its author knows whether the ticket was
open. It gets the benefit of the doubt, and such a restore counts as unverified.
"""

from collections.abc import Mapping

from sagaproof._model.changes import UNKNOWN, Field, FieldChange, names_failure
from sagaproof._model.effect import Change
from sagaproof._model.event import Applied, Called, Event
from sagaproof._model.history import History
from sagaproof._model.updates.roles import Judgement, WriteKind
from sagaproof._model.updates.writes import WriteAttempt


def unknown_fields(judgement: Judgement) -> frozenset[Field]:
    """Return the fields whose first values no response has shown."""
    requested = (change for write in judgement.writes.values() for change in write.called.sets)
    return frozenset(change.field for change in requested if change.before == UNKNOWN)


def with_assumed_values(history: History, judgement: Judgement) -> History:
    """Return the history with each unknown value for which the reactions of the saga suggest one."""
    writes = [write for write in judgement.writes.values() if write.retries is None]
    unknown = unknown_fields(judgement)
    if not unknown:
        return history
    steps = [
        write for write in writes if judgement.roles[write.call].kind in {WriteKind.STEP, WriteKind.RELEASE}
    ]
    candidates = [write for write in writes if _may_restore_unknown(write, judgement, unknown)]
    assumed = {}
    for field in unknown:
        restore = _restore_of(field, steps, candidates)
        if restore is not None:
            earlier = (_values(write) for write in reversed(writes) if write.position <= restore.position)
            assumed[field] = next((values[field] for values in earlier if field in values), UNKNOWN)
    if not assumed:
        return history
    filled = history.bare()
    filled.events = [_filled(event, assumed) for event in history.events]
    return filled


def _may_restore_unknown(write: WriteAttempt, judgement: Judgement, unknown: frozenset[Field]) -> bool:
    """Return whether a reaction may have a first value, and not only one that an earlier step has set."""
    kind = judgement.roles[write.call].kind
    if kind is WriteKind.MARK:
        return not any(map(names_failure, write.sets))
    return kind is not WriteKind.STEP and not _values(write).keys() <= unknown


def _restore_of(
    field: Field, steps: list[WriteAttempt], candidates: list[WriteAttempt]
) -> WriteAttempt | None:
    """Return the write after which a field is taken to have its first value."""
    own_steps = [step for step in steps if field in _values(step)]
    fitting = [one for one in candidates if _may_be_for(one, field, own_steps, steps)]
    # If the steps `pending`, `solved` are followed by `open`, `pending`, then the first value was `open`.
    used = [_values(step)[field] for step in own_steps]
    new = [one for one in fitting if _values(one).get(field) not in used]
    return next(reversed(new or fitting), None)


def _may_be_for(
    restore: WriteAttempt, field: Field, own_steps: list[WriteAttempt], steps: list[WriteAttempt]
) -> bool:
    """Return whether a write may restore a field, although it need not name it."""
    named = _values(restore).keys()
    if field in named:
        return True
    if all(other.row != field.row for other in named):
        return False
    # update(status, reason) is restored by update(status), and update(archived=True) by update(active=True).
    related = [step for step in steps if named & _values(step).keys()]
    return not related or any(step in own_steps for step in related)


def _values(write: WriteAttempt) -> dict[Field, object]:
    return {change.field: change.after for change in write.sets}


def _filled(event: Event, assumed: Mapping[Field, object]) -> Event:
    if isinstance(event, Called) and event.sets:
        return event._replace(sets=tuple(_filled_request(change, assumed) for change in event.sets))
    if isinstance(event, Applied):
        effect = event.effect
        changes = tuple(_filled_row(effect.system, change, assumed) for change in effect.changes)
        return event._replace(effect=effect._replace(changes=changes))
    return event


def _filled_request(change: FieldChange, assumed: Mapping[Field, object]) -> FieldChange:
    return change._replace(before=assumed.get(change.field, UNKNOWN)) if change.before == UNKNOWN else change


def _filled_row(system: str, change: Change, assumed: Mapping[Field, object]) -> Change:
    row = (system, change.table, change.key)
    values = {field.name: value for field, value in assumed.items() if field.row == row}
    if not values or change.before is None:
        return change
    before = {name: values.get(name, old) if old == UNKNOWN else old for name, old in change.before.items()}
    return change._replace(before=before)
