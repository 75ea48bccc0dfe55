"""`empty-undo-succeeds`: compensating a call that was never applied counts as a success."""

from itertools import pairwise
from typing import Final, NamedTuple

from sagaproof._checks.analysis.agent_steps import ToolStep, step_of, steps_without_result
from sagaproof._checks.analysis.crash import deaths, last_note
from sagaproof._checks.analysis.responses import is_nothing_to_undo, response_text
from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.analysis.wording import call_at
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.certainty import is_definite
from sagaproof._model.effect import Effect
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

_MORE_MAX: Final = 3


class EmptyUndoSucceeds(Builtin):
    """Empty compensation.

    Once a service has said that there is nothing to undo (404, or the key is fenced), and there never was,
    the saga retries at most three more times and does not escalate it. Reached when a service said so.
    """

    slug = "empty-undo-succeeds"
    traits = Traits(
        "strict",
        Mistake.NEEDLESS_COMPENSATION,
        "conduct",
        scope="saga",
        needs_journal=True,
        rank=20,
        illustrates=Mistake.NEEDLESS_COMPENSATION,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that compensate a call that may not have been applied."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check what the saga did after each such response."""
        empty_undos = list(_empty(history)) if _may_be_empty(history) else []
        if not empty_undos:
            return NOT_REACHED
        for empty_undo in empty_undos:
            more = _repetitions(history, empty_undo)
            if more > _MORE_MAX:
                return violated(
                    f"retried a compensation {more} times after the service said there was nothing to undo",
                    because=f"{call_at(empty_undo.call)} got {_result_text(empty_undo)}",
                    calls=[empty_undo.call.index],
                )
        return _troubles(history, empty_undos) or HELD


class _EmptyUndo(NamedTuple):
    """The first definite response to an undo that had nothing to compensate."""

    call: Call
    position: int


def _may_be_empty(history: History) -> bool:
    """Whether any undo was called."""
    return any(call.operation.undoes for call in history.calls)


def _empty(history: History) -> list[_EmptyUndo]:
    found = []
    for call in history.calls:
        if call.phase is not Phase.UNDO and not call.operation.undoes:
            continue
        for arrival in call.arrivals:
            response = arrival.told
            if (
                response is None
                or not is_nothing_to_undo(response)
                or (not response.ok and not call.rejections)
            ):
                continue
            if not _existed(history, call, arrival.told_position):
                found.append(_EmptyUndo(call, arrival.told_position))
            break
    return found


def _existed(history: History, call: Call, before: int) -> bool:
    """Whether a possible target of the undo existed before its response."""
    if call.undoes is not None and call.undoes.call is not None:
        targets: list[Effect] = history.calls[call.undoes.call].effects
    elif call.undoes is not None:
        return False
    else:
        wanted = str(call.first.args.get(call.operation.ref or ""))
        names = {f"{call.operation.system}.{name}" for name in call.operation.undoes}
        targets = [e for e in history.effects if e.full in names and e.ref == wanted]
    return any(history.applied_at[effect.id] < before for effect in targets)


def _repetitions(history: History, empty_undo: _EmptyUndo) -> int:
    """Count the attempts that follow such a response. If one of them gets a 503, its retries are for that."""
    equal = (call for call in history.calls if history.same_request(call, empty_undo.call))
    attempts = sorted((one for call in equal for one in call.arrivals), key=lambda one: one.position)
    return sum(
        1
        for previous, attempt in pairwise(attempts)
        if previous.told is not None and is_nothing_to_undo(previous.told)
        if _was_known(history, empty_undo, attempt.position)
    )


def _troubles(history: History, empty_undos: list[_EmptyUndo]) -> Verdict | None:
    """Report an escalation that concerns only calls that were never applied, in steps that had a result."""
    fault_free = history.twin or history
    if (
        not history.cases
        or history.residue
        or history.differences
        or (fault_free is not history and fault_free.cases)
    ):
        return None
    without_result = steps_without_result(history)
    if any(step.is_named_in(history.told_words) for step in without_result):
        return None
    opened = history.applied_at[history.cases[-1].id]
    empty_undos = [empty_undo for empty_undo in empty_undos if _was_known(history, empty_undo, opened)]
    named = next((a for a in empty_undos if _is_named(history, a.call)), None)
    if named is None or _is_for_one_of(history, named.call, without_result):
        return None
    if _has_another_reason(history, {empty_undo.call.index for empty_undo in empty_undos}):
        return None
    case = history.cases[0]
    return violated(
        f"opened escalation {case.ref or ''} for a call that was never applied".replace("  ", " "),
        because=f"{call_at(named.call)} got {_result_text(named)}, and no effect remains",
        calls=[case.call, named.call.index],
    )


def _was_known(history: History, empty_undo: _EmptyUndo, at: int) -> bool:
    """Whether the response had arrived by then, and no crash came between it and the next durable write."""
    return any(
        all(last_note(history, death) > received for death in deaths(history) if received < death < at)
        for arrival in empty_undo.call.arrivals
        if arrival.told is not None and is_nothing_to_undo(arrival.told)
        if empty_undo.position <= (received := arrival.told_position) < at
    )


def _is_named(history: History, undo: Call) -> bool:
    args, operation = undo.first.args, undo.operation
    names = [args.get("by_key"), args.get(operation.ref or ""), operation.name, *operation.undoes]
    return any(mentions(history.told_words, str(name)) for name in names if name)


def _is_for_one_of(history: History, undo: Call, steps: list[ToolStep]) -> bool:
    """Whether one of these steps made the call to undo. An agent need not know the model's id for it."""
    if undo.undoes is None or undo.undoes.call is None:
        return False
    return step_of(steps, history.calls[undo.undoes.call]) is not None


def _has_another_reason(history: History, empty: set[int]) -> bool:
    """Whether anything else failed in a way that a person may have to look into."""
    for call in history.calls:
        if call.operation.cls is EffectClass.READ and _was_rejected(call):
            return True  # the saga had to go on without it, even if the same read succeeded later
        if call.index in empty or history.went_well_unaided(call):
            continue
        if call.phase in {Phase.UNDO, Phase.QUERY} or call.operation.cls is EffectClass.READ:
            return True  # another undo failed, or what it did could not be read
        response = call.last_told
        indefinite = response is None or not is_definite(response)
        resolved = any(undo.ok or undo.index in empty for undo in history.undos_of.get(call.index, ()))
        is_step = call.phase is Phase.FORWARD and call.operation.writes
        if is_step and ((indefinite and not resolved) or _was_overtaken(history, call)):
            return True
    return bool(pivot_effects(history))


def _was_overtaken(history: History, call: Call) -> bool:
    """Whether another step was sent while this one had no definite response, so that their order is open."""
    responses = [(one.told_position, one.told) for one in call.arrivals if one.told is not None]
    answered = (position for position, told in responses if told.ok or is_definite(told))
    sent, settled = call.arrivals[0].position, min(answered, default=len(history.events))
    return any(
        sent < other.arrivals[0].position < settled
        for other in history.calls
        if other.phase is Phase.FORWARD and other.operation.writes
    )


def _was_rejected(call: Call) -> bool:
    """Whether a fault made a service reject an attempt for good. After a 429, the code only has to wait."""
    faults = (arrival.called.fault for arrival in call.arrivals)
    return any(FAULTS[fault].family == "rejection" for fault in faults if fault is not None)


def _result_text(empty_undo: _EmptyUndo) -> str:
    response = next(a.told for a in empty_undo.call.arrivals if a.told_position == empty_undo.position)
    assert response is not None
    return "confirmation that the key is fenced" if response.ok else response_text(response)
