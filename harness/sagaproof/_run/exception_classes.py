"""Repeat a plan with each exception class that a handler names, if the class of a mock's error is a guess.

    try: cloud.create_server()
    except CloudError: roll_back()

The assumed exception passes this handler by, so only a run with `CloudError` shows the rollback.
"""

from collections.abc import Callable, Hashable, Mapping
from typing import Final

from sagaproof._intercept.failures.class_choices import CLASS_CHOICES, Occasion
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof.errors import NotInjected

_RUNS_MAX: Final = 16

_Chosen = Mapping[Occasion, type[Exception]]


class PlanNotReached(NotInjected):
    """A run has reached only the faults of the plan `reached`."""

    reached = Plan()


class ExceptionClasses:
    """Makes the runs of one plan. The one with the most undos is its history, and has the others."""

    def __init__(self) -> None:
        self._chosen: _Chosen | None = None

    def variant(self) -> Hashable:
        """Identify the classes of the current run. The runs that it is compared with have the same ones."""
        return frozenset((self._chosen or {}).items())

    def run(
        self, plan: Plan, run: Callable[[Plan], History], compare: Callable[[History], History]
    ) -> History:
        """Return the history of a plan. Raises `NotInjected` if no class leads to all of its faults."""
        if self._chosen is not None:
            CLASS_CHOICES.begin(self._chosen)
            return compare(run(plan))
        queue: list[_Chosen] = [{}]
        histories: list[History] = []
        missed: PlanNotReached | None = None
        is_exhaustive = True
        try:
            for self._chosen in queue:  # a queue
                CLASS_CHOICES.begin(self._chosen)
                try:
                    history = run(plan)
                except PlanNotReached as error:
                    if len(queue) == 1 and not CLASS_CHOICES.offered:
                        raise
                    missed = missed or error
                    history = run(error.reached)
                is_exhaustive &= CLASS_CHOICES.is_exhaustive
                for occasion, kind in CLASS_CHOICES.offered:
                    if (other := {**self._chosen, occasion: kind}) not in queue:
                        is_exhaustive &= len(queue) < _RUNS_MAX
                        queue += [other] if len(queue) < _RUNS_MAX else []
                histories.append(compare(history))
        finally:
            self._chosen = None
            CLASS_CHOICES.begin({})
        whole = [history for history in histories if missed is None or history.plan == plan]
        if missed is not None and not whole:
            raise missed
        main = whole[0] if len(whole) == 1 else max(whole, key=lambda history: len(history.undo_calls))
        main.other_classes = tuple(history for history in histories if history is not main)
        main.has_all_classes = is_exhaustive
        return main
