"""Work out whether a saga can know the outcome of a call, and from when."""

from collections.abc import Iterator, Mapping
from typing import Final

from sagaproof._checks.analysis.responses import error_code
from sagaproof._model.certainty import Certainty, certainty_of, is_inconclusive
from sagaproof._model.effect import Effect
from sagaproof._model.event import Responded
from sagaproof._model.fault import Application, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._words import is_final_status
from sagaproof._world.default_operations import LOOKUP

_GONE: Final = frozenset({404, 410})


def pivot_calls(history: History) -> Iterator[Call]:
    """Return the irreversible forward calls."""
    return (
        call
        for call in history.calls
        if call.operation.cls is EffectClass.IRREVERSIBLE and call.phase is Phase.FORWARD
    )


def pivot_effects(history: History) -> list[Effect]:
    """Return the irreversible changes that the saga caused. The first of them is the pivot."""
    return [
        effect
        for effect in history.effects
        if effect.cls is EffectClass.IRREVERSIBLE and effect.undoes is None
        if not effect.environment and not history.is_hollow(effect)
    ]


def failed_at(call: Call) -> int:
    """Return the position at which the last attempt of a call ended."""
    last = call.arrivals[-1]
    return max(last.position, last.told_position)


def may_have_passed(history: History, call: Call) -> bool:
    """Return whether a failed call may count as applied. A fence rules it out, as do rejections alone."""
    if call.effects or in_doubt(history, call, history.ended_at) is not None:
        return True
    if any(fence.ok for fence in history.undos_of.get(call.index, ())):
        return False
    # The rejection of a later attempt says nothing about an earlier one. Few callers tell a refused
    # connection from other transport errors.
    return any(
        response.learnt == Observed.REFUSED
        or certainty_of(response.learnt, response.status) is Certainty.API_SPECIFIC
        for response in (arrival.told for arrival in call.arrivals)
        if response is not None
    )


def came_through(call: Call, at: int) -> bool:
    """Return whether the service had received the call by then, whether or not its caller knew."""
    faults = [FAULTS.get(one.called.fault or "") for one in call.arrivals if one.position < at]
    return any(fault is not None and fault.applied is Application.YES for fault in faults)


def in_doubt(history: History, call: Call, at: int) -> Arrival | None:
    """Return the attempt whose outcome was still unknown at this position, if any.

    The doubt ends with a success, a fence, an acknowledged undo or cancellation, or a read of a final state.
    The rejection of a later attempt does not end it, because the first may still arrive.
    """
    doubtful = []
    for arrival in call.arrivals:
        response = arrival.told
        if arrival.position >= at or arrival.told_position >= at:
            continue
        if response is not None and (response.ok or _shows_final_state(response)):
            return None
        if response is None or is_inconclusive(response):
            doubtful.append(arrival)
    return next((one for one in doubtful if not _is_resolved(history, call, one, at)), None)


def _shows_final_state(response: Responded) -> bool:
    """Return whether a conflict shows that the call is fenced or already done."""
    code = error_code(response)
    return code == "fenced" or code.startswith("already_")


def _is_resolved(history: History, call: Call, doubtful: Arrival, at: int) -> bool:
    since = max(doubtful.position, doubtful.told_position)
    key = doubtful.called.key
    return any(
        arrival.told is not None and since < arrival.told_position < at and _ends_doubt(other, arrival.told)
        for other in history.calls
        if _asks_about(other, call, key)
        for arrival in other.arrivals
    )


def is_found(history: History, call: Call, at: int) -> bool:
    """Return whether a call with the same key had shown, before this position, that this one was applied."""
    return 0 <= found_at(history, call) < at


def is_confirmed(history: History, call: Call, at: int) -> bool:
    """Return whether the saga knew before this position that a call was applied, from any response."""
    return 0 <= call.answered < at or is_found(history, call, at)


def found_at(history: History, call: Call) -> int:
    """Return the position of the first response that shows that a call was applied, or -1."""
    shown = (
        arrival.told_position
        for other in history.calls
        if any(_asks_about(other, call, key) for key in call.keys)
        for arrival in other.arrivals
        if arrival.told is not None and call.started < arrival.told_position
        if _shows_applied(other, arrival.told)
    )
    return min(shown, default=-1) if call.effects else -1


def looked_up_at(history: History, effect: Effect) -> int:
    """Return when a lookup by key first returned after an effect, in a form that is the service's own, or -1.

    Unlike `found_at` this is no proof that the saga saw the effect, since the response is not understood.
    """
    call = history.calls[effect.call]
    returned = (
        arrival.told_position
        for other in history.calls
        if other.operation.cls is EffectClass.READ and any(_asks_about(other, call, key) for key in call.keys)
        for arrival in other.arrivals
        if arrival.position > history.applied_at[effect.id] and arrival.called.fault is None
        if arrival.told is not None and arrival.told.ok and other.operation.name != LOOKUP
    )
    return min(returned, default=-1)


def is_seen_absent(history: History, call: Call, since: int) -> bool:
    """Return whether the last lookup between a position and a call showed that its key was not applied."""
    responses = [
        other.last_told
        for other in history.calls
        if other.operation.name == LOOKUP and since < other.started < call.started
        if _asks_about(other, call, call.first.key)
    ]
    last = responses[-1] if responses else None
    return last is not None and isinstance(last.body, Mapping) and last.body.get("state") == "absent"


def _shows_applied(asking: Call, response: Responded) -> bool:
    """Return whether a lookup, or a fence that came too late, shows an applied call."""
    if asking.operation.cls is not EffectClass.READ:
        return error_code(response) == "irreversible"
    return response.ok and isinstance(response.body, Mapping) and response.body.get("state") == "applied"


def _asks_about(other: Call, call: Call, key: str | None) -> bool:
    """Return whether a call undoes this one or looks up its key."""
    operation, args = other.operation, other.first.args
    if operation.system != call.operation.system or other is call:
        return False
    if call.operation.name in operation.undoes:
        mine = other.undoes is None or other.undoes.call in {None, call.index}
        return mine and args.get("by_key", key) == key
    return operation.cls is EffectClass.READ and key is not None and key in args.values()


def _ends_doubt(other: Call, response: Responded) -> bool:
    if other.operation.cls is EffectClass.READ:
        body = response.body if response.ok and isinstance(response.body, Mapping) else {}
        return is_final_status(str(body.get("state") or body.get("status")))
    code = error_code(response)
    if response.ok or code == "irreversible" or code.startswith("already_"):
        return True
    return response.status in _GONE
