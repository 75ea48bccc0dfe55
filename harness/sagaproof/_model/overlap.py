"""Find the calls of one saga that go on side by side, in its tasks or in the jobs of a thread pool."""

from sagaproof._model.fault_table import HELD
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.plan import Plan
from sagaproof._model.tool_calls import requests_behind


def holds_of(plan: Plan) -> Plan:
    """Return the part of a plan that holds responses back."""
    return Plan(injection for injection in plan if injection.fault == HELD)


def are_concurrent(history: History, one: Call, other: Call) -> bool:
    """Return whether the program lets each of two calls begin without waiting for the other."""
    earlier, later = (one, other) if one.index < other.index else (other, one)
    if earlier.first.point not in later.first.beside or _names_object_of(later, earlier):
        return False
    if not history.asked_at:
        return True
    # A framework starts tasks as it likes. The turns of its agent say which tool calls have an order.
    requests = requests_behind(history.events, earlier).keys()
    return len(requests) <= 1 and requests == requests_behind(history.events, later).keys()


def _names_object_of(later: Call, earlier: Call) -> bool:
    """Whether a request has an id that only the response to another can have given, as from an awaited task.

    A number does not count, since an amount may equal it.
    """
    ids = [effect.ref for effect in earlier.effects if effect.ref and not effect.ref.isdigit()]
    given, sent = words_of(earlier.first.args), words_of(later.first.args)
    return any(mentions(sent, one) and not mentions(given, one) for one in ids)


def predecessor(history: History, call: Call) -> Call | None:
    """Return the latest call that the program puts before this one."""
    earlier = (history.calls[index] for index in reversed(range(call.index)))
    return next((other for other in earlier if other.first.point not in call.first.beside), None)


def last_sibling(history: History, call: Call) -> Call:
    """Return the last call that does not wait for this one, or else the call itself."""
    point = call.first.point
    return next((other for other in reversed(history.calls) if point in other.first.beside), call)


def is_sent_during(call: Call, other: Call) -> bool:
    """Return whether a call began while the first attempt of another was waiting for its response.

    After a fault, the saga may have stopped waiting for a response that a thread still receives.
    """
    attempt = other.arrivals[0]
    return attempt.called.fault is None and attempt.position < call.started < attempt.told_position


def is_sent_beside(call: Call, other: Call) -> bool:
    """Return whether one task or job has sent a call while that of another was under way."""
    return is_sent_during(call, other) and other.first.point in call.first.beside


def is_cancelled_too_late(history: History, step: Call) -> bool:
    """Return whether a step that got no response was still awaited when an earlier step was compensated.

    `asyncio.run` cancels such a call when the saga has ended. A `TaskGroup` does so before the rollback.
    """
    attempt = step.arrivals[0]
    # A fault or a crash loses a response without any cancellation.
    if attempt.told is not None or attempt.called.fault is not None or history.restarted:
        return False
    point = attempt.called.point
    for undo in history.undo_calls:
        is_awaited = point in undo.first.beside and point not in undo.first.cancelled
        if is_awaited and undo.undoes is not None and undo.undoes.call is not None:
            undone = history.calls[undo.undoes.call]
            if undone.index < step.index and not are_concurrent(history, undone, step):
                return True
    return False


def was_left_running(history: History, step: Call) -> bool:
    """Return whether the saga began to roll back, or ended, without waiting for a concurrent step."""
    returned_at = history.ending.background
    if returned_at is not None and step.started < returned_at <= step.answered:
        return True
    return is_cancelled_too_late(history, step) or any(
        is_sent_beside(undo, step) or (undo.started < step.answered and are_concurrent(history, step, undo))
        for undo in history.undo_calls
    )
