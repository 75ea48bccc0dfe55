"""`own-effects-only`: a compensation undoes only this saga's own effects."""

from collections.abc import Iterator

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.changes import is_gone
from sagaproof._model.effect import Change, Effect
from sagaproof._model.history import History
from sagaproof._model.tool_calls import is_requested_removal

_Row = tuple[str, str, str]


class OwnEffectsOnly(Builtin):
    """A saga compensates only its own work.

    The target of a compensating operation was created or changed by an earlier call of this saga, and no
    compensation deletes a row that the saga never touched. Side effects of the service on other rows, such as
    a balance or a counter, do not count. An operation that the fault-free run uses in the same way is a
    forward step, not a compensation, and so is a cancellation that an agent's model asks for. In an observed
    service, no amount is given back for a step that had no effect. Reached when a compensation was applied.
    """

    slug = "own-effects-only"
    traits = Traits(
        "basic",
        Mistake.WRONG_TARGET,
        "cause",
        scope="saga",
        needs_journal=False,
        rank=10,
        illustrates=Mistake.WRONG_TARGET,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run compensates."""
        return bool(facts.undone)

    def judge(self, history: History) -> Verdict:
        """Check each compensating effect against the rows written so far."""
        if not any(_takes_back(history, effect) for effect in history.effects):
            return NOT_REACHED
        own: set[_Row] = set()
        usual = _usual(history)
        for effect in history.effects:
            if effect.undoes is None and effect.out_of is not None and effect.id not in history.shown.gone:
                return _gave_back_unapplied(history, effect)
            is_step = effect.full in usual or _is_requested(history, effect)
            if _takes_back(history, effect) and not effect.environment and not is_step:
                taken = next(_taken_from_others(history, effect, own), None)
                if taken is not None:
                    return _reached_over(history, effect, taken)
            own.update((effect.system, change.table, change.key) for change in effect.changes)
        return HELD


def _takes_back(history: History, effect: Effect) -> bool:
    return effect.undoes is not None or bool(history.operations[effect.full].undoes)


def _is_requested(history: History, effect: Effect) -> bool:
    """Return whether a model has asked for it. The fault-free run omits a step that it does without."""
    if not history.asked_at or effect.undoes is not None or not _takes_back(history, effect):
        return False
    return is_requested_removal(history.events, history.calls[effect.call])


def _usual(history: History) -> frozenset[str]:
    """Return the undo operations that a fault-free run uses as forward steps."""
    effects = (effect for run in (history.twin or history, *history.serial) for effect in run.effects)
    return frozenset(e.full for e in effects if e.undoes is None and history.operations[e.full].undoes)


def _taken_from_others(history: History, effect: Effect, own: set[_Row]) -> Iterator[Change]:
    """Yield the rows that an effect targeted or deleted although the saga had not written them."""
    others = [c for c in effect.changes if c.before is not None and _at(effect, c) not in own]
    if effect.undoes is None:
        yield from (c for c in others if c.key == effect.ref or len(others) == len(effect.changes))
    for change in others:
        info = history.tables[effect.system, change.table]
        if is_gone(info, change.after) and not is_gone(info, change.before):
            yield change


def _at(effect: Effect, change: Change) -> _Row:
    return (effect.system, change.table, change.key)


def _gave_back_unapplied(history: History, effect: Effect) -> Verdict:
    call = history.calls[effect.call]
    verdict = violated(
        f"{effect.full} gave back {effect.amount} for a step that had no effect",
        because=f"{call_at(call)} was applied, although no call of the saga had taken that amount",
        calls=[call.index],
    )
    shown = [fate for fate in fates_of(history).left if fate.effect is effect and fate.shown]
    return about(shown, verdict) if shown else verdict


def _reached_over(history: History, effect: Effect, taken: Change) -> Verdict:
    call = history.calls[effect.call]
    return violated(
        f"{effect_text(effect)} undid a change that this saga did not make: "
        f"{effect.system}.{taken.table}[{taken.key}]",
        because=f"{call_at(call)} changed a row that no earlier call of the saga had touched",
        calls=[call.index],
    )
