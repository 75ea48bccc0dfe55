"""Follow the generated examples with faults that are placed systematically.

Chance may miss a compensation, or reach it many times without failing it. `reach_compensations` gives up
after each operation that was never compensated, and `fill_matrix` gives each operation the core faults that
it has missed. `promote` goes further, and runs whole scripts under every single fault.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import chain, zip_longest
from typing import Final

from sagaproof._machine.run_script import classes_by_point
from sagaproof._machine.session import Session, Violation
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.script import Script

__all__ = ["Promotion", "fill_matrix", "promote", "reach_compensations"]

RUNS_MAX: Final = 4000


def reach_compensations(session: Session) -> Iterator[Violation]:
    """Give up after each turn of the smallest examples, until their operations have been compensated."""
    for history in dict.fromkeys(session.matrix.reached.values()):
        script = history.script
        for turns in range(1, len(script.calls) + 1):
            if not session.coverage.lacks_compensation(history):
                break
            cut = replace(script, give_up_after=turns, afterwards=())
            violation = session.judge_promoted(session.trials.fault_free(cut))
            if violation is not None:
                yield violation


def fill_matrix(session: Session) -> Iterator[Violation]:
    """Inject each missing core fault into the smallest example that reaches an operation in a phase."""
    trials, matrix = session.trials, session.matrix
    for step, history in list(matrix.reached.items()):
        classes = classes_by_point(history)
        place = next((one for one in trials.places(history) if classes[one.point][:2] == step), None)
        missing = [
            one
            for one in (() if place is None else place.fitting)
            if (one.fault, one.times) in trials.core_kinds and not matrix.has_tried(step, one)
        ]
        twin = trials.fault_free(history.script) if missing else None
        for injection in missing:
            violation = session.judge_promoted(trials.run(history.script, history.plan.plus(injection), twin))
            if violation is not None:
                yield violation


@dataclass(slots=True)
class Promotion:
    """`scripts` out of `of` were explored in `runs` runs, and `left` single faults were not tried."""

    scripts: int = 0
    of: int = 0
    runs: int = 0
    left: int = 0


def promote(
    session: Session, scripts_max: int, is_enough: Callable[[], bool], runs_max: int = RUNS_MAX
) -> Iterator[Violation]:
    """Explore the scripts that reached a new cell, and yield a violation of each new kind.

    The shortest scripts come first. They take turns, so that an exhausted budget skips none entirely.
    """
    told = session.promotion = Promotion(of=len(session.promoted))
    chosen = sorted((script for script, _ in session.promoted.values()), key=lambda one: len(one.calls))
    chosen = chosen[:scripts_max]
    told.scripts = len(chosen)
    singles = [_singles(session, script) for script in chosen]
    todo = [one for one in chain.from_iterable(zip_longest(*singles)) if one is not None]
    for number, (script, injection, twin) in enumerate(todo):
        if told.runs >= runs_max or is_enough():
            told.left = len(todo) - number
            return
        told.runs += 1
        history = session.trials.run(script, EMPTY.plus(injection), twin)
        error = session.judge_promoted(history)
        if error is not None:
            yield error


def _singles(session: Session, script: Script) -> list[tuple[Script, Injection, History]]:
    """Return each fault that applies to the fault-free run of a script, with that run."""
    twin = session.trials.fault_free(script)
    return [(script, one, twin) for place in session.trials.places(twin) for one in place.fitting]
