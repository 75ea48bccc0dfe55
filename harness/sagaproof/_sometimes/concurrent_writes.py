"""Properties of concurrent writers, whose writes must survive compensation."""

from sagaproof._checks.protocol import Facts
from sagaproof._model.diff import changed_fields
from sagaproof._model.effect import Record
from sagaproof._model.event import Applied, Wrote
from sagaproof._model.history import History
from sagaproof._sometimes.fault_kinds import OTHER_WRITERS, has_met
from sagaproof._sometimes.protocol import Sometimes


def _wrote(history: History) -> bool:
    return has_met(history, OTHER_WRITERS) and bool(history.index.outside)


def _unwound(history: History) -> bool:
    last = history.undo_calls[-1].started if history.undo_calls else -1
    return any(at < last for at, _ in history.index.outside)


def _was_kept(history: History) -> bool:
    last = history.undo_calls[-1].started
    return any(_is_preserved(history, at, wrote) for at, wrote in history.index.outside if at < last)


def _is_preserved(history: History, at: int, wrote: Wrote) -> bool:
    """Return whether the written fields have their values at the end, or the written row exists."""
    change = wrote.change
    now = change.after
    for event in history.events[at + 1 :]:
        now = _then(event, wrote, now)
    fields = changed_fields(history.tables[wrote.system, change.table], change)
    if "" in fields or now is None or change.after is None:
        return bool(fields) and (now is None) == (change.after is None)
    return bool(fields) and all(now.get(name) == change.after.get(name) for name in fields)


def _then(event: object, wrote: Wrote, row: Record | None) -> Record | None:
    """The row after an event."""
    if isinstance(event, Applied):
        system, changes = event.effect.system, event.effect.changes
    elif isinstance(event, Wrote):
        system, changes = event.system, (event.change,)
    else:
        return row
    if system == wrote.system:
        for change in changes:
            if (change.table, change.key) == (wrote.change.table, wrote.change.key):
                row = change.after
    return row


def _is_not_alone(facts: Facts) -> bool:
    return bool(facts.undos) and not OTHER_WRITERS.isdisjoint(facts.faults)


CONCURRENT_WRITES = (
    Sometimes(
        "other-write-preserved",
        (
            ("another writer changed a record that the saga had written", _wrote),
            ("the saga compensated after that", _unwound),
            ("and the other write was preserved", _was_kept),
        ),
        _is_not_alone,
        faults_needed=2,
    ),
)
