"""Recognize a compensation that cannot work as it is written, whatever faults a run has."""

from itertools import product
from typing import Final

from sagaproof._checks.analysis.compensations import has_compensation
from sagaproof._model.certainty import IS_FINAL, is_final_rejection
from sagaproof._model.changes import UNKNOWN, names_failure
from sagaproof._model.effect import Effect
from sagaproof._model.event import GaveUp, Responded
from sagaproof._model.fault import FORWARDED
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import EffectClass
from sagaproof._model.tool_calls import has_failed, requests_behind

_INVALID: Final = frozenset({400, 403, 422})
"""The statuses that blame a request. Others blame the state of its object, which the saga may not control."""


def is_invalid_request(history: History, undo: Call, effect: Effect) -> bool:
    """Return whether a service rejects a compensation for a reason that is the saga's own doing."""
    if FORWARDED in undo.operation.traits or not undo.rejections:
        return False  # the status of a mock counts only in the state in which its step has left it
    is_invalid = all(rejection.status in _INVALID for rejection in undo.rejections)
    return is_invalid and _fails_undisturbed(history, undo, effect)


def is_always_rejected(history: History, undo: Call, effect: Effect) -> bool:
    """Return whether a service rejects a compensation in the very state in which its step has left it."""
    if not _fails_undisturbed(history, undo, effect):
        return False
    for later in history.effects[effect.id + 1 :]:
        is_step = later.system == effect.system and later.undoes is None
        if is_step and not history.is_undone_before(later, undo.started):
            return False  # a later step may be using the object, as a payment does its invoice
    if FORWARDED in undo.operation.traits:
        return _is_refused_by_mock(history, undo)
    if not undo.rejections:
        return False
    # An older object may just have no way back, like a ticket that was closed.
    is_new_object = any(change.key == effect.ref and change.before is None for change in effect.changes)
    statuses = {rejection.status for rejection in undo.rejections}
    return statuses <= _INVALID or (is_new_object and all(map(is_final_rejection, statuses)))


def _is_refused_by_mock(history: History, undo: Call) -> bool:
    """Return whether a mock refuses every attempt of an undo for good, and is not scripted to."""
    for arrival in undo.arrivals:
        told = arrival.told
        if told is None:
            return False
        is_raised = isinstance(told.body, dict) and told.body.get(IS_FINAL) is True
        if not is_raised and not is_final_rejection(told.status or 0):
            return False
    # A parcel whose response was lost is on its way, so another service may refuse to cancel its order.
    if any(call.effects and not call.ok for call in history.calls):
        return False
    fault_free = history.twin or history
    alike = [call for call in fault_free.calls if call.operation.full == undo.operation.full]
    # A test of the error path has its mock refuse `cancel` without any fault. If an agent gives up, that
    # is the doing of its script.
    if alike and fault_free.script.give_up_after is None:
        return False
    # A mock that has accepted one `cancel` may be used up.
    return not any(call.ok for call in (*alike, *history.calls) if call.operation.full == undo.operation.full)


def _fails_undisturbed(history: History, undo: Call, effect: Effect) -> bool:
    """Return whether an undo failed without any interference."""
    if undo.ok or effect.cls is EffectClass.IRREVERSIBLE or history.restarted:
        return False
    for position, write in history.index.outside:
        if write.system == effect.system and position > history.applied_at[effect.id]:
            return False  # another writer may have made a correct request invalid
    own_calls = (history.calls[effect.call], *history.undo_calls)
    return all(arrival.called.fault is None for call in own_calls for arrival in call.arrivals)


def undo_of_earlier_state(history: History, effect: Effect) -> Call | None:
    """Return the refused undo of a step whose object this one has changed, such as a void after a capture."""
    step = history.calls[effect.call]
    if not step.ok or step.sets_fields or not has_compensation(history, effect):
        return None
    for undo in history.undo_calls:
        target = (
            None if undo.undoes is None or undo.undoes.effect is None else history.effects[undo.undoes.effect]
        )
        if target is None or target.id >= effect.id or target.system != effect.system or not undo.rejections:
            continue
        is_same_object = target.ref == effect.ref or any(row.key in effect.replaces for row in target.changes)
        if is_same_object and undo.started > step.answered and _fails_undisturbed(history, undo, effect):
            return undo
    return None


def misdirected_undo(history: History, effect: Effect) -> Call | None:
    """Return the call that was meant to compensate an effect, but names another object or value.

    Such a call is not bound to the effect, so it is recognized by its operation and its place in the run.
    """
    step = history.calls[effect.call]
    # After a crash or a faulty response, the saga may not have the right id.
    has_id = step.ok and step.arrivals[-1].called.fault is None and not history.restarted
    if not has_id or effect.cls is EffectClass.IRREVERSIBLE or step.effects[-1] is not effect:
        return None
    fields = {change.field for change in step.first.sets}
    for call in history.calls[step.index + 1 :]:
        # A write to the step's own field has the right object. `fields.py` judges its value.
        if call.started < step.answered or any(change.field in fields for change in call.first.sets):
            continue
        if not _has_form_of_undo(call, effect) and not _restores_another_object(call, step):
            continue
        if _has_no_target(history, call, effect) and _is_in_rollback(history, call):
            return call
    return None


def _has_form_of_undo(call: Call, effect: Effect) -> bool:
    operation = call.operation
    if operation.full == effect.full and operation.restores is not None:
        table, field = operation.restores
        old_rows = (change.before for change in effect.changes if change.table == table)
        value = call.first.args.get(field)
        return any(row and field in row and row[field] == value for row in old_rows)
    return operation.system == effect.system and effect.operation in operation.undoes


def _restores_another_object(call: Call, step: Call) -> bool:
    """Return whether an update of a mock gives the value that a step has replaced to another object."""
    if not call.is_mark or call.operation.full != step.operation.full:
        return False
    for made, written in product(step.first.sets, call.first.sets):
        may_be_old = not names_failure(written) if made.before == UNKNOWN else made.before == written.after
        if may_be_old and made.field.path == written.field.path and made.field.row != written.field.row:
            return True
    return False


def _has_no_target(history: History, undo: Call, effect: Effect) -> bool:
    """Return whether an undo names nothing that the saga has yet to compensate, or may think so."""
    if undo.undoes is not None and undo.undoes.call is not None:
        # Closures that share a variable all name the last object.
        earlier = history.undos_of.get(undo.undoes.call, ())
        return any(
            0 <= other.answered < undo.started and history.same_request(other, undo) for other in earlier
        )
    # A saga may also compensate a step that failed or changed nothing, by a name that it chose itself.
    name = undo.first.args.get(undo.operation.ref or "")
    named = words_of(list(undo.first.args.values())) - words_of(effect.args)
    for other in history.calls[: undo.index]:
        is_step = other.operation.full == effect.full or other.operation.name in undo.operation.undoes
        if not is_step or (other.ok and other.effects and other.arrivals[-1].called.fault is None):
            continue
        words = words_of((other.first.args, other.keys))
        if name in (None, "", "None") or any(mentions(words, word) for word in named):
            return False
    return True


def _is_in_rollback(history: History, call: Call) -> bool:
    """Return whether a call reacts to a failure, and is no step such as the refund of an older charge."""
    if not _follows_failure(history, call):
        return False
    fault_free = history.twin or history
    # If `debit` and `credit` undo each other, one helper may send the steps and their undos.
    operation = call.operation
    is_also_step = call.sets_fields or any(
        FORWARDED in one.traits and one.system == operation.system and operation.name in one.undoes
        for one in history.operations.values()
    )
    return not any(
        (usual.operation.full, usual.first.site) == (call.operation.full, call.first.site)
        and (not is_also_step or usual.first.args == call.first.args)
        and not _follows_failure(fault_free, usual)
        for usual in fault_free.calls
    )


def _follows_failure(history: History, call: Call) -> bool:
    if requests := requests_behind(history.events, call):
        # The model may request anything, so only a failure in the same tool call counts.
        return any(has_failed(history.events, began, call.started) for began in requests)
    if any(at < call.started for at in history.failed_relays):
        return True  # the result of a tool has not reached the model
    return any(
        isinstance(event, GaveUp) or (isinstance(event, Responded) and not history.calls[event.call].ok)
        for event in history.events[: call.started]
    )
