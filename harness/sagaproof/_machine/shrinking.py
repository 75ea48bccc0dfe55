"""Shrink a failing example: first to a subset of the plan, then the script, then each fault.

Dropping a step shifts the numbers of all later points. Faults are therefore bound again to a point of the
same class in the run of the smaller script.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from sagaproof._machine.budget import Budget
from sagaproof._machine.references import is_whole
from sagaproof._machine.run_script import ScriptRun, ScriptRuns, classes_by_point
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import AfterRestart, IfFailed, OtherWrite, Script, ToolCall, Turn, Wait, calls_of

_RUNS_MAX: Final = 3000


Fails = Callable[[ScriptRun], bool]


def shrunk(
    trials: ScriptRuns, trial: ScriptRun, fails: Fails, budget: Budget, *, gives_up: bool
) -> ScriptRun:
    """Return the smallest trial found that `fails`, or the given one if no smaller one does.

    If the model `gives_up` without a failure, that may replace the end of the script.
    """
    return _Shrinker(trials, fails, budget, gives_up=gives_up).shrink(trial)


class _Shrinker:
    """Each pass returns a smaller trial that still fails, or the very object that it was given."""

    def __init__(self, trials: ScriptRuns, fails: Fails, budget: Budget, *, gives_up: bool) -> None:
        self._trials = trials
        self._fails = fails
        self._budget = budget
        self._gives_up = gives_up
        self._run_limit = trials.runs + _RUNS_MAX
        self._fault_free_runs: dict[str, History] = {}
        self._tried: set[tuple[str, Plan]] = set()

    def shrink(self, trial: ScriptRun) -> ScriptRun:
        # One pass can enable another, so repeat them until none makes progress.
        while not self._is_over_budget:
            # Faults go first, because each candidate of the later passes takes one run for each fault.
            smaller = self._drop_faults(trial)
            smaller = self._give_up_early(smaller)
            smaller = self._simplify_script(smaller)
            smaller = self._simplify_fault(smaller)
            if smaller is trial:
                break
            trial = smaller
        return trial

    @property
    def _is_over_budget(self) -> bool:
        return self._trials.runs > self._run_limit or self._budget.is_out_of_time

    def _fault_free(self, script: Script) -> History:
        self._budget.on_run()
        if repr(script) not in self._fault_free_runs:
            self._fault_free_runs[repr(script)] = self._trials.fault_free(script)
        return self._fault_free_runs[repr(script)]

    def _drop_faults(self, trial: ScriptRun) -> ScriptRun:
        """Keep the smallest subset of the plan that fails by itself."""
        for subset in trial.plan.proper_subsets():
            smaller = self._try_plan(trial.script, subset)
            if smaller is not None:
                return smaller
        return trial

    def _give_up_early(self, trial: ScriptRun) -> ScriptRun:
        """Give up early, in place of the later calls and faults that only end the saga."""
        for count in range(1, len(trial.script.calls)) if self._gives_up else ():
            script = replace(trial.script, calls=trial.script.calls[:count], give_up_after=count)
            if self._is_over_budget or not is_whole(script):
                continue
            for plan in (*trial.plan.proper_subsets(), trial.plan):
                smaller = self._try_plan(script, plan)
                if smaller is not None:
                    return smaller
        return trial

    def _simplify_script(self, trial: ScriptRun) -> ScriptRun:
        """Remove one part of the script at a time, until the failure needs all the rest."""
        while not self._is_over_budget:
            for script in _simpler(trial.script):
                smaller = self._try_script(trial, script)
                if smaller is not None:
                    trial = smaller
                    break
            else:
                break
        return trial

    def _simplify_fault(self, trial: ScriptRun) -> ScriptRun:
        """Replace one fault with a simpler one at the same point."""
        for injection in trial.plan:
            rest = Plan(planned for planned in trial.plan if planned != injection)
            for fault, times in self._trials.kinds:
                replacement = injection._replace(fault=fault, times=times)
                # The cost must fall, or two faults would replace each other in turn.
                if replacement.cost >= injection.cost or self._is_over_budget:
                    continue
                smaller = self._try_plan(trial.script, rest.plus(replacement))
                if smaller is not None:
                    return smaller
        return trial

    def _try_plan(self, script: Script, plan: Plan) -> ScriptRun | None:
        if (repr(script), plan) in self._tried:  # each round proposes much of what the last one did
            return None
        self._tried.add((repr(script), plan))
        history = run_if_possible(self._trials, script, plan, self._fault_free(script))
        return None if history is None else self._if_failing(history)

    def _try_script(self, trial: ScriptRun, script: Script) -> ScriptRun | None:
        """Run another script with the faults of a trial, each at a point of the same class as before."""
        if self._is_over_budget or not is_whole(script):
            return None
        fault_free = self._fault_free(script)
        points = list(classes_by_point(trial.history))
        history, plan = fault_free, EMPTY
        # A fault changes the points after it, so they are placed in the order in which they occurred.
        for injection in sorted(trial.plan, key=lambda planned: points.index(planned.point)):
            moved = self._move(injection, trial.history, history)
            if moved is None:
                return None
            plan = plan.plus(moved)
            history = self._trials.run(script, plan, fault_free)
        return self._if_failing(history)

    def _if_failing(self, history: History) -> ScriptRun | None:
        trial = self._trials.judged(history)
        return trial if self._fails(trial) else None

    def _move(self, injection: Injection, old: History, new: History) -> Injection | None:
        """Move a fault from the nth point of its class in one run to the nth in another, or the nearest."""
        old_classes, new_classes = classes_by_point(old), classes_by_point(new)
        point_class = old_classes[injection.point]
        candidates = []
        for place in self._trials.places(new):
            moved = injection._replace(point=place.point)
            if new_classes.get(place.point) == point_class and self._trials.allows(moved, place):
                candidates.append(moved)
        if not candidates:
            return None
        old_points = [point for point in old_classes if old_classes[point] == point_class]
        # `places` omits the points up to the last fault, but they count towards n.
        omitted = max(0, list(new_classes.values()).count(point_class) - len(candidates))
        index = old_points.index(injection.point) - omitted
        return candidates[max(0, min(index, len(candidates) - 1))]


def run_if_possible(trials: ScriptRuns, script: Script, plan: Plan, fault_free: History) -> History | None:
    """Run a plan. Return None if the run lacks one of its points, or the level one of its faults."""
    history, placed, unplaced = fault_free, EMPTY, list(plan)
    # A point may exist only through another fault, like that of a compensation. So add one fault at a time.
    while unplaced:
        places = trials.places(history)
        possible = (one for place in places for one in unplaced if trials.allows(one, place))
        injection = next(possible, None)
        if injection is None:
            return None
        unplaced.remove(injection)
        placed = placed.plus(injection)
        history = trials.run(script, placed, fault_free)
    return history


def _simpler(script: Script) -> Iterator[Script]:
    """Yield each script that lacks one part of this one. Whole turns are removed before their details."""
    for index in range(len(script.afterwards)):
        yield replace(script, afterwards=_without(script.afterwards, index))
    if script.after_restart is not AfterRestart.GO_ON:
        yield replace(script, after_restart=AfterRestart.GO_ON)
    if isinstance(script.after_restart, tuple):
        yield replace(script, after_restart=AfterRestart.GIVE_UP)
        if len(script.after_restart) > 1:
            for index in range(len(script.after_restart)):
                yield replace(script, after_restart=_without(script.after_restart, index))
    # From the end, because a call can be removed only after those that use its result.
    for index in reversed(range(len(script.calls))):
        yield _without_turn(script, index)
    for index, turn in enumerate(script.calls):
        for simpler in _simpler_turns(turn):
            yield replace(script, calls=(*script.calls[:index], simpler, *script.calls[index + 1 :]))
    if script.give_up_after is not None:
        yield replace(script, give_up_after=None)


def _without_turn(script: Script, index: int) -> Script:
    give_up_after = script.give_up_after
    if give_up_after is not None and index < give_up_after:
        give_up_after -= 1
    return replace(script, calls=_without(script.calls, index), give_up_after=give_up_after or None)


def _simpler_turns(turn: Turn) -> Iterator[Turn]:
    if isinstance(turn, Wait | OtherWrite):
        return
    if not isinstance(turn, ToolCall):  # parallel calls
        for index in range(len(turn)):
            rest = _without(turn, index)
            yield rest[0] if len(rest) == 1 else rest
        for index, call in enumerate(turn):
            if call.tolerates:
                yield (*turn[:index], call._replace(if_failed=IfFailed.GIVE_UP), *turn[index + 1 :])
    elif turn.tolerates:
        yield turn._replace(if_failed=IfFailed.GIVE_UP)
        if isinstance(turn.if_failed, tuple):
            yield turn._replace(if_failed=IfFailed.GO_ON)
            for fallback in turn.if_failed:
                for simpler in _simpler_turns(fallback):
                    yield turn._replace(if_failed=tuple(calls_of(simpler)))


def _without[T](items: tuple[T, ...], index: int) -> tuple[T, ...]:
    return (*items[:index], *items[index + 1 :])
