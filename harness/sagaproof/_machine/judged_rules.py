"""Tell which of the three rules an agent's tools allow, and no run of its machine has judged."""

from collections.abc import Iterator
from typing import Final

from sagaproof._checks.analysis.agent_steps import step_of, steps_of
from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.base import vacuous_mark
from sagaproof._checks.builtin.no_silent_undo_failure import NoSilentUndoFailure
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._machine.run_script import ScriptRun
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

ORDER: Final = ReverseOrder.slug
PIVOT: Final = NoUnwindPastPivot.slug
FAILED_UNDO: Final = NoSilentUndoFailure.slug


class JudgedRules:
    """`judged` has the slugs of the checks that have had something to decide.

    `has_free_order` says that the user has declared some compensations independent, or some steps optional.
    """

    def __init__(self, *, has_free_order: bool) -> None:
        self.judged: set[str] = set()
        self.pivots: set[str] = set()
        self._has_free_order = has_free_order
        self._undone: dict[tuple[str, str], None] = {}
        """The tool and the operation of the first steps that a rollback has compensated."""

    @property
    def has_undone_steps(self) -> bool:
        """Whether any run has rolled back an earlier tool call."""
        return bool(self._undone)

    def add(self, trial: ScriptRun) -> None:
        """Add a run."""
        history, (violations, passed, _) = trial.history, trial.verdicts
        for slug in (ORDER, PIVOT):
            if slug in violations or (slug in passed and vacuous_mark(slug) not in passed):
                self.judged.add(slug)
        if self._has_free_order and len([*_compensated_steps(history)]) > 1:
            self.judged.add(ORDER)
        # The check has nothing to decide if the step may stay, as an update of a priority may.
        if any(not undo.ok and undo.arrivals[-1].called.fault for undo in history.compensations):
            self.judged.add(FAILED_UNDO)
        self.pivots.update(effect.full for effect in pivot_effects(history))
        if len(self._undone) < 2:
            self._undone.update(dict.fromkeys(_compensated_steps(history)))

    def missed(self, *, can_fail_undos: bool, declared_pivots: tuple[str, ...]) -> Iterator[tuple[str, str]]:
        """Yield the slug of each rule that the runs so far allow and have not judged, with the reason."""
        names = " and ".join(dict.fromkeys(tool or operation for tool, operation in self._undone))
        if len(self._undone) > 1 and ORDER not in self.judged:
            yield ORDER, f"{names} can be compensated, but no rollback had two steps to put in order"
        pivots = sorted(self.pivots) or declared_pivots
        if self._undone and pivots and PIVOT not in self.judged:
            yield PIVOT, f"no run got past {pivots[0]} with a step that could have been compensated"
        if can_fail_undos and FAILED_UNDO not in self.judged:
            yield FAILED_UNDO, "no fault made a compensation fail"


def _compensated_steps(history: History) -> Iterator[tuple[str, str]]:
    """Yield the steps that a rollback compensates, without what a failing tool takes back by itself."""
    steps = steps_of(history) if history.compensations else []
    for undo in history.compensations:
        if undo.undoes is not None and undo.undoes.call is not None:
            call = history.calls[undo.undoes.call]
            step = step_of(steps, call)
            is_own = step is not None and step.is_at_work(undo.started)
            if not is_own and call.operation.cls is not EffectClass.IRREVERSIBLE:
                yield step.tool if step else "", call.operation.full
