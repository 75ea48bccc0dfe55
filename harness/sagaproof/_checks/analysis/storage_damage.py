"""Work out what a saga can still know after its records were lost or corrupted."""

from sagaproof._checks.base import Builtin, Traits
from sagaproof._checks.protocol import Verdict
from sagaproof._model.certainty import is_inconclusive
from sagaproof._model.claim import Claim
from sagaproof._model.event import Applied, Died, RecordDamaged, Restarted, StoreWrite
from sagaproof._model.fault import Damage
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase


def is_excused(history: History, check: object, verdict: Verdict) -> bool:
    """Return whether a violation concerns something unknowable, or something that was escalated."""
    if RecordDamaged not in history.kinds:
        return False
    traits = check.traits if isinstance(check, Builtin) else None
    about = [history.calls[index] for index in verdict.calls]
    if any(_is_unknowable(history, call, traits) or _replaces_unknowable(history, call) for call in about):
        return True
    if traits is None or not traits.needs_journal:
        return False
    found = found_by(history)
    if found >= 0:
        return has_reported(history, found)
    found = found_by(history, at_rest=True)
    return _has_met_its_own(history) or _has_escalated(history, found)


def _is_unknowable(history: History, call: Call, traits: Traits | None) -> bool:
    """Return whether a call followed a lost record, and the check needs what only that record held."""
    # A recorded rejection says nothing about a later attempt, as when the model requests the call again.
    began = next((one.position for one in call.arrivals if not _is_refused(one)), call.started)
    death = next((death for lost, death in _losses(history) if lost < began < death), None)
    if death is None:
        return False
    if _has_outlasted_its_key(call):
        return True  # even a retry would not reveal it
    resent = next((arrival for arrival in call.arrivals if arrival.position > death), None)
    if resent is not None and call.first.key and resent.called.key == call.first.key and _is_refused(resent):
        return True  # it did send the same key, and was told that nothing had been applied
    if traits is None or traits.lost_record == "resumed":
        return not _is_repeated(history, call, death)
    return traits.lost_record == "never"


def _replaces_unknowable(history: History, call: Call) -> bool:
    """Return whether an update overwrites one that the saga cannot know of.

    If that one changed `solved` to `pending`, setting `solved` again has an effect that nobody could foresee.
    """
    if not call.operation.is_update or call.phase is not Phase.FORWARD:
        return False
    ref = call.operation.ref or ""
    for earlier in reversed(history.calls[: call.index]):
        is_same_object = earlier.first.args.get(ref) == call.first.args.get(ref)
        if earlier.effects and earlier.operation.full == call.operation.full and is_same_object:
            return _is_unknowable(history, earlier, None)
    return False


def _has_outlasted_its_key(call: Call) -> bool:
    faults = (arrival.called.fault for arrival in call.arrivals)
    return any(FAULTS[fault].outlasts_key for fault in faults if fault is not None)


def found_by(history: History, *, at_rest: bool = False) -> int:
    """Return the position of the first process that read a damaged record before the end, or -1.

    With `at_rest`, use the extra recovery after the end.
    """
    if RecordDamaged not in history.kinds:
        return -1
    damaged = False
    for at, event in enumerate(history.events if at_rest else history.events[: history.ended_at]):
        damaged = damaged or (isinstance(event, RecordDamaged) and event.harm != Damage.LOST)
        if damaged and isinstance(event, Restarted):
            return at
    return -1


def _has_met_its_own(history: History) -> bool:
    """Return whether the process that wrote a damaged record read it and raised before it crashed."""
    damaged = (e for e in history.events[: history.ended_at] if isinstance(e, RecordDamaged))
    return history.claim is Claim.RAISED and any(event.harm != Damage.LOST for event in damaged)


def has_reported(history: History, since: int) -> bool:
    """Return whether a process from this position on raised an error or escalated."""
    return history.claim in {Claim.RAISED, Claim.ESCALATED} or _has_escalated(history, since)


def _has_escalated(history: History, since: int) -> bool:
    cases = {case.id for case in history.cases} if since >= 0 else set()
    return any(isinstance(event, Applied) and event.effect.id in cases for event in history.events[since:])


def _losses(history: History) -> list[tuple[int, int]]:
    """Yield the positions of the write and of the crash for each lost record."""
    found: list[tuple[int, int]] = []
    if RecordDamaged not in history.kinds:
        return found
    written_at = {event.point: at for at, event in enumerate(history.events) if isinstance(event, StoreWrite)}
    for at, event in enumerate(history.events):
        if isinstance(event, RecordDamaged) and event.harm == Damage.LOST:
            later = enumerate(history.events[at:], start=at)
            death = next((i for i, e in later if isinstance(e, Died)), len(history.events))
            found.append((written_at[event.point], death))
    return found


def _is_repeated(history: History, call: Call, death: int) -> bool:
    """Return whether a later process retried or undid the call, and so knew of it.

    To a process that knows of no earlier attempt, a rejection proves that nothing was applied.
    """
    later = (arrival for arrival in call.arrivals if death < arrival.position < history.ended_at)
    if any(not _is_refused(arrival) for arrival in later):
        return True
    undos = history.undos_of.get(call.index, [])
    return call.operation.cls >= EffectClass.REVERSIBLE and any(undo.started > death for undo in undos)


def _is_refused(arrival: Arrival) -> bool:
    response = arrival.told
    return response is not None and not response.ok and not is_inconclusive(response)
