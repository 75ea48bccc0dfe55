"""The idempotency keys that must outlive a deleted saga, because a later run of its id would reuse them.

A service returns its first response for a known key. That is right while the effect stands: it keeps a
completed order from being charged twice, but the later run must not refund that charge as its own. After a
refund, the first response would make an unpaid order look paid.
"""

from collections.abc import Mapping, Sequence
from typing import Final, Literal, TypedDict

from sagaproof.saga._journal.keys import DESK_PREFIX, join_key
from sagaproof.saga._journal.state import SagaState, StepState, UndoState, case_name
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.journal import Record
from sagaproof.saga.tool import EffectClass, Tool


class SpentKey(TypedDict):
    """The state in which a deleted run left a key. It is plain JSON, so that any store can hold it."""

    state: Literal["void", "kept", "in doubt"]  # the effect is gone, was left in place, or may be either
    used_at: float | None  # by then the service had received the key; None if it is void
    keep_s: float | None  # how long the entry matters after the saga was closed; None for no limit


type SpentKeys = Mapping[str, SpentKey]

SPENT_KEY_TABLE: Final = (
    (
        "CREATE TABLE IF NOT EXISTS spent_key (saga TEXT NOT NULL, key TEXT NOT NULL, state TEXT NOT NULL, "
        "used_at REAL, keep_s REAL, expires_at REAL, PRIMARY KEY (saga, key)) WITHOUT ROWID"
    ),
    "CREATE INDEX IF NOT EXISTS by_expiry ON spent_key (expires_at) WHERE expires_at IS NOT NULL",
)


def spent_keys_of(saga: str, records: Sequence[Record]) -> dict[str, SpentKey]:
    """Return what a custom journal must keep of a finished saga when it deletes its records.

    Store the entries by key, over those of earlier runs of the id and atomically with the deletion. Return
    them all from a method `spent_keys(saga)` of the journal. Each entry is a JSON object. It may be deleted
    `entry["keep_s"]` seconds after the saga was closed, unless that is None.

    Args:
        saga: The id of the saga.
        records: All its records, in order.

    Raises:
        UnreadableJournal: If the records are inconsistent.
    """
    state = SagaState.of(saga, records)
    void = SpentKey(state="void", used_at=None, keep_s=None)
    is_all_handled = any(decided.choice == "handled" and not decided.steps for decided in state.decisions)
    last_call_at = max((step.at for step in state.steps.values()), default=0.0)
    spent: dict[str, SpentKey] = {}
    for step in state.steps.values():
        # A retry may have been the first request to arrive, so the time of the intent can be too early.
        used_at = last_call_at if step.outcome_at is None else step.outcome_at
        is_handled = is_all_handled or bool(step.handled)
        # A person may have made a failed call manually, with its key.
        may_stand = step.outcome is not Outcome.FAILED or is_handled
        if step.undo_state is UndoState.UNDONE:
            spent[step.key] = void.copy()
        elif _is_in_doubt(step, is_handled=is_handled):
            spent[step.key] = SpentKey(state="in doubt", used_at=used_at, keep_s=None)
        elif may_stand and step.cls.is_undone and step.key_lifetime_s != 0:
            spent[step.key] = SpentKey(state="kept", used_at=used_at, keep_s=step.key_lifetime_s)

    # A desk ignores a key that it knows, so nobody would see the cases and questions of the next run.
    cases = [record.body for record in records if record.kind == "case"]
    for number, case in enumerate(cases, start=1):
        key = case.get("key") or join_key(saga, case_name(number))
        spent[DESK_PREFIX + key] = void.copy()
    for question in state.questions:
        key = question.key or join_key(saga, question.desk_key)
        spent[DESK_PREFIX + key] = void.copy()
    return spent


def _is_in_doubt(step: StepState, *, is_handled: bool) -> bool:
    """Return whether an effect may have been undone without the journal knowing of it."""
    if step.cls <= EffectClass.CONVERGENT or step.outcome is Outcome.FAILED:
        return False
    return is_handled or step.undo_state in {UndoState.UNDOING, UndoState.UNKNOWN}


def retired_keys(spent: SpentKeys) -> set[str]:
    """Return the keys that a later run must not send."""
    return {key for key, entry in spent.items() if entry["state"] != "kept"}


def is_remembered(entry: SpentKey, tool: Tool, now: float) -> bool:
    """Return whether a call of `tool` with this key may get the response from the deleted run.

    Unlike in `KeyAges`, the safe assumption for a clock that is behind is that the key still lives.
    """
    if not tool.keyed or entry["used_at"] is None:
        return False
    return tool.key_lifetime_s is None or now - entry["used_at"] < tool.key_lifetime_s
