"""Add what the state of `state=` shows to the records of a run."""

from collections.abc import Iterator

from sagaproof._checks.fate.abandonment import Abandonment
from sagaproof._checks.fate.reasons import why_rows_remain
from sagaproof._checks.fate.record import Fate, Reason, State, Visibility
from sagaproof._checks.fate.visibility import Evidence
from sagaproof._model.diff import Difference
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.shown_state import Leftover, LeftoverKind


def with_shown_paths(history: History, fate: Fate) -> Fate:
    """Return the record of a step in place with the paths at which it shows."""
    leftovers = history.shown.remaining.get(fate.effect.id)
    if not leftovers:
        return fate
    fate = fate._replace(shown=leftovers)
    is_untouched = all(leftover.call == fate.effect.call for leftover in leftovers)
    was_called = fate.reason in {Reason.UNDO_INCOMPLETE, Reason.UNDO_INEFFECTIVE}
    if was_called and is_untouched and fate.cause is not None:
        # Its compensation went to another object.
        elsewhere = tuple(stray for stray in history.shown.strays if stray.call == fate.cause.index)
        if elsewhere:
            return fate._replace(reason=Reason.UNDO_INEFFECTIVE, shown=leftovers + elsewhere)
    return fate


def stray_changes(history: History, evidence: Evidence, abandonment: Abandonment) -> Iterator[Fate]:
    """Yield a record for each call after which a failed saga left a change that belongs to no step."""
    groups: dict[tuple[int, LeftoverKind], list[Leftover]] = {}
    for stray in history.shown.strays:
        groups.setdefault((stray.call, stray.cause), []).append(stray)
    for (index, cause), strays in groups.items():
        call, first = history.calls[index], strays[0]
        step = None if first.step is None else history.effects[first.step]
        if step is not None and step.cls < EffectClass.REVERSIBLE:
            continue  # such as a best-effort step
        effect = _without_effect(call)
        trace = Difference(effect.system, "state", first.shift.path, "value", *first.shift[2:], effect.id)
        fate = Fate(effect, State.REMAINING, Reason.UNDO_INCOMPLETE, call, trace=trace, shown=tuple(strays))
        if cause in {LeftoverKind.TOO_MUCH, LeftoverKind.STRAY_UNDO}:
            is_escalated = history.is_escalated(effect) or (step is not None and history.is_escalated(step))
            yield fate._replace(visibility=Visibility.ESCALATED) if is_escalated else fate
        elif not abandonment.stands_alone(effect):
            # Like the rows of a commit, such a change describes the steps, and may stay as long as they may.
            why = why_rows_remain(history, effect)
            yield fate._replace(
                reason=why.reason,
                cause=why.cause,
                visibility=evidence.visibility_of_rows(effect, why),
                is_raised=evidence.is_raised(effect, why),
                is_abandoned=abandonment.explains(effect),
            )


def _without_effect(call: Call) -> Effect:
    """Return a stand-in for a change that the requests do not show. Its id is that of no effect."""
    operation, first = call.operation, call.first
    return Effect(
        id=-1 - call.index,
        call=call.index,
        system=operation.system,
        operation=operation.name,
        cls=EffectClass.COMPENSABLE,
        ref=None,
        amount=None,
        key=first.key,
        args=first.args,
        changes=(),
    )
