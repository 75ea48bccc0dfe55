"""Keep track of the faults that each target still lacks, and of the best known run that reaches it.

Only the runs that `take` hands out close a cell. A generated example can show a new target, but the faults
that it happens to have count for nothing, so that what is tried does not depend on the seed.
"""

from collections.abc import Hashable, Sequence
from itertools import groupby
from typing import NamedTuple

from sagaproof._machine.level_results import LevelResults
from sagaproof._machine.run_script import Place, ScriptRun, classes_by_point
from sagaproof._machine.targets import Target, Visit, visits_of
from sagaproof._model.history import History
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase, PointClass
from sagaproof._model.script import Script, calls_of
from sagaproof._search.other_paths import fallbacks_taken, new_points


class _Cell(NamedTuple):
    """A fault at a target. Every fault has a cell without a situation, and plain failures one for each.

    In one that `goes_on`, the model ignores the failure of the tool. Otherwise it gives up.
    """

    target: Target
    fault: str
    situation: Hashable = None
    goes_on: bool = False


class Stage(NamedTuple):
    """The order in which cells are tried. Those of tool calls come first, since they reveal the others.

    `level` is the index of the lowest level that has the faults of a cell.
    """

    level: int
    is_generated: bool
    faults: int
    is_outside_turns: bool


class Opening(NamedTuple):
    """A run that reaches a cell, and the fault to add to its plan.

    The model either `goes_on` after the fault or gives up, and then it `may_retry` in a further run.
    The fault lasts, so that the error path runs. Once for each write, the `brief` one comes before it, to see
    what a retry does that succeeds.
    """

    script: Script
    plan: Plan
    visit: Visit
    injection: Injection
    brief: Injection | None
    stage: Stage
    rank: tuple[int, ...]
    goes_on: bool
    may_retry: bool


class OpenCells:
    """The cells of all levels. Each is tried once, at the lowest level that has it."""

    def __init__(self, levels: Sequence[LevelResults]) -> None:
        self._levels = levels
        self._open: dict[_Cell, Opening] = {}
        self._closed: set[_Cell] = set()
        self._had_brief: set[tuple[Target, str]] = set()
        self._rows: set[PointClass] = set()

    def __len__(self) -> int:
        return len(self._open)

    def has_new_row(self, history: History) -> bool:
        """Return whether a run reaches a class of points that no run given to `add` has."""
        return not self._rows.issuperset(classes_by_point(history).values())

    def add(
        self, trial: ScriptRun, level: int, *, is_generated: bool = False, fails_last_call: bool = False
    ) -> None:
        """Open the cells that a run reaches after its last fault. `level` is the lowest that has its plan.

        With `fails_last_call`, its last tool call gets the plain failures after these very steps.
        """
        history, settings = trial.history, self._levels[-1].trials.settings
        self._rows.update(classes_by_point(history).values())
        places = [
            (number, place)
            for number, results in enumerate(self._levels[level:], start=level)
            for place in results.trials.open_places(history)
        ]
        if not places:
            return
        visits = visits_of(history)
        # The steps of a fallback may come from the same lines as those that they replace.
        path = tuple(fallback.step.operation.full for fallback in fallbacks_taken(history, settings))
        new = new_points(history, settings) if path else set()
        for number, place in places:
            visit = visits[place.point]
            if place.point in new:
                visit = visit._replace(situation=(visit.situation, path))
            if fails_last_call and visit.situation is None and visit.turn == len(trial.script.calls) - 1:
                tools = tuple(call.tool for turn in trial.script.calls for call in calls_of(turn))
                visit = visit._replace(situation=tools)
            stage = Stage(number, is_generated, len(trial.plan), visit.turn is None)
            self._add_place(trial, place, visit, stage, is_new=place.point in new)

    def _add_place(self, trial: ScriptRun, place: Place, visit: Visit, stage: Stage, *, is_new: bool) -> None:
        results = self._levels[stage.level]
        ranks = {goes_on: _rank(trial, visit, stage, goes_on=goes_on) for goes_on in (False, True)}
        writes = (
            visit.target.where.phase is Phase.MODEL or trial.history.operations[place.point.operation].writes
        )
        plain = {one.fault for one in place.plain_failures}
        for fault, injections in groupby(place.fitting, key=lambda injection: injection.fault):
            results.possible.add((visit.target.where, fault))
            cells = [_Cell(visit.target, fault)]
            # A compensation takes the same path after a timeout, and then there is something left to report.
            is_like_timeout = (
                fault == "lost" and "timeout" in plain and visit.target.where.phase is Phase.UNDO
            )
            if fault in plain and visit.situation is not None and not is_like_timeout:
                cells.append(_Cell(visit.target, fault, visit.situation))
            if visit.turn is not None and (fault in plain or not trial.plan):
                cells.append(_Cell(visit.target, fault, goes_on=True))
            wanted = [cell for cell in cells if self._wants(cell, ranks[cell.goes_on])]
            if not wanted:
                continue
            shortest = min(injections, key=lambda injection: injection.cost)
            for cell in wanted:
                # If a tool fails after a fallback, its first way may work when the model calls it again.
                is_of_fallback = is_new and len(trial.plan) == 1 and fault in plain and not cell.goes_on
                rank, may_retry = ranks[cell.goes_on], is_of_fallback or (not trial.plan and cell == cells[0])
                injection = shortest if is_of_fallback else results.trials.lasting(shortest, place)
                is_first = cell == cells[0] and visit.target.where.attempt == "first" and writes
                self._open[cell] = Opening(
                    trial.script,
                    trial.plan,
                    visit,
                    injection,
                    shortest if is_first else None,
                    stage,
                    rank,
                    cell.goes_on,
                    may_retry,
                )

    def _wants(self, cell: _Cell, rank: tuple[int, ...]) -> bool:
        return cell not in self._closed and (cell not in self._open or rank < self._open[cell].rank)

    def take(self, level: int) -> list[Opening]:
        """Close the cells of the earliest stage up to a level, and return the run for each, if any."""
        stage = min((one.stage for one in self._open.values() if one.stage.level <= level), default=None)
        due = [cell for cell, opening in self._open.items() if opening.stage == stage]
        taken = []
        # The run for a target also closes its own situation, and the cell of parallel calls in its row.
        for cell in sorted(due, key=lambda one: (one.situation is not None, not one.target.number)):
            opening = self._open.get(cell)
            if opening is None:
                continue
            taken.append(self._brief_if_new(opening))
            for target in (cell.target, Target(cell.target.where)):
                for situation in (cell.situation, opening.visit.situation):
                    closed = cell._replace(target=target, situation=situation)
                    self._closed.add(closed)
                    self._open.pop(closed, None)
        return taken

    def _brief_if_new(self, opening: Opening) -> Opening:
        key = (opening.visit.target.in_code, opening.injection.fault)
        if opening.brief is None or key in self._had_brief:
            return opening
        self._had_brief.add(key)
        return opening._replace(injection=opening.brief)


def _rank(trial: ScriptRun, visit: Visit, stage: Stage, *, goes_on: bool) -> tuple[int, ...]:
    """Return the sort key of a run for a cell. A rollback needs earlier steps, and going on a later one."""
    return (
        stage.level,
        stage.is_generated,
        stage.faults,
        bool(trial.plan and trial.violated),  # the problem of one fault may hide that of another
        visit.fails_anyway,
        not visit.earlier_steps,
        not visit.has_later_step if goes_on else -visit.earlier_steps,
        not trial.history.smooth,
        trial.script.tolerates,  # the grid decides how the model reacts
        len(trial.history.calls),
    )
