"""The idempotency keys that must outlive a deleted saga, because a later run of its id may not reuse them.

A service answers a known key with its first response. That is right while the effect stands: it keeps a
completed order from being charged twice. After a refund, it would make an unpaid order look paid.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

from sagaproof.saga._journal.keys import DESK_PREFIX, join_key
from sagaproof.saga._journal.state import SagaState, UndoState, case_name
from sagaproof.saga.journal import Record
from sagaproof.saga.tool import EffectClass

SpentKeys: TypeAlias = Mapping[str, float | None]
"""Each key maps to None, or to when it was first sent if nobody knows whether its effect still stands."""

SPENT_KEY_TABLE: Final = (
    "CREATE TABLE IF NOT EXISTS spent_key "
    "(saga TEXT NOT NULL, key TEXT NOT NULL, in_doubt_since REAL, PRIMARY KEY (saga, key)) WITHOUT ROWID"
)


def spent_keys_of(saga: str, records: Sequence[Record]) -> dict[str, float | None]:
    """Return what a custom journal must keep of a finished saga when it deletes its records.

    Add the entries to those of earlier runs of the id, atomically with the deletion, and return them all from
    a method `spent_keys(saga)` of the journal. Most completed sagas have none.

    Args:
        saga: The id of the saga.
        records: All its records, in order.

    Raises:
        UnreadableJournal: If the records are inconsistent.
    """
    state = SagaState.of(saga, records)
    is_in_doubt = _is_in_doubt(state)
    spent: dict[str, float | None] = {}
    for step in state.steps.values():
        if is_in_doubt and step.cls > EffectClass.CONVERGENT:
            spent[step.key] = step.at
        elif step.undo_state is UndoState.UNDONE:
            spent[step.key] = None

    # A desk ignores a key that it knows, so nobody would see the cases and questions of the next run.
    cases = [record.body for record in records if record.kind == "case"]
    for number, case in enumerate(cases, start=1):
        key = case.get("key") or join_key(saga, case_name(number))
        spent[DESK_PREFIX + key] = None
    for question in state.questions:
        key = question.key or join_key(saga, question.desk_key)
        spent[DESK_PREFIX + key] = None
    return spent


def _is_in_doubt(state: SagaState) -> bool:
    """Return whether an effect may have been taken back without the journal knowing of it."""
    if any(decided.choice == "handled" for decided in state.decisions):
        return True
    return any(step.undo_state in {UndoState.UNDOING, UndoState.UNKNOWN} for step in state.steps.values())
