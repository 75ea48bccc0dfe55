"""Follow the generated examples with faults that are placed systematically.

Chance may miss a compensation, or reach it many times without failing it. `unwind_after_each_tool` unwinds
stacks of growing depth and fails their calls, `reach_compensations` gives up after each operation that still
was not compensated, `fail_each_tool` fails the commits and the result of each write tool, and `fill_matrix`
gives each operation the core faults that it has missed. `set_values_again` needs no fault.
`promote` goes further, and runs whole scripts under every single fault.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import replace
from itertools import chain, zip_longest
from typing import Final

from sagaproof._checks.mistakes import Mistake
from sagaproof._machine.arguments import ResultField
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.run_script import Kind, Place, ScriptRun, ScriptRuns, classes_by_point, is_shared
from sagaproof._machine.session import Promotion, Session, Violation
from sagaproof._model.event import AtPoint
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.point import Phase
from sagaproof._model.script import Script, ToolCall
from sagaproof._model.tool_calls import requests_behind
from sagaproof._search.retries import is_retried

RUNS_MAX: Final = 4000
_STACK_MAX: Final = 8
_STACK_WITHOUT_ROLLBACK: Final = 2
"""Enough to show an order. Deeper stacks are slow, and pay off only once the agent has a rollback."""


def unwind_after_each_tool(session: Session, *, gives_up: bool) -> Iterator[Violation]:
    """Make each tool the last of a script, and fail its calls and the compensations in every plain way.

    Order, pivot and silent failures are thus tested by the same runs whatever Hypothesis has drawn. If the
    model `gives_up`, it also does so after each script.
    """
    failures = _Failures(session.trials)
    for trial in _stacks(session, gives_up=gives_up):
        if (violation := session.count_systematic(trial)) is not None:
            yield violation
        if trial.history.is_aborted or not trial.history.asked_at:
            continue
        for history in failures.runs_of(trial.history):
            if (violation := session.judge_promoted(history)) is not None:
                yield violation


def _stacks(session: Session, *, gives_up: bool) -> Iterator[ScriptRun]:
    """Call each tool after the reversible writes that have succeeded, and a write after each pivot.

    The stack of writes begins anew when the agent's turn limit or its handoffs leave no way to go on.
    """
    stack: list[str] = []
    pivots: dict[str, None] = {}
    vocabulary = session.vocabulary
    waiting = [tool for tool in vocabulary.tools if tool not in vocabulary.routes.handoffs]
    while waiting:
        has_grown, postponed = False, []
        for tool in waiting:
            below = _top(session, stack)
            run = _run_of(session, below)
            call = call_towards(session, run, tool)
            if call is None and below:
                run, below = session.start_run(), []
                call = call_towards(session, run, tool)
            has_succeeded = call is not None and run.is_running and not run.progress.failed
            is_needed = call is not None and _is_needed_later(session, run, call)
            run.end(gives_up=gives_up or run.progress.failed)
            trial = session.end_run()
            yield trial
            if _has_pivot(trial.history):
                pivots[tool] = None
            if not has_succeeded or trial.history.is_aborted or tool in pivots:
                # A pivot belongs after all the others, and a call that failed may need their results.
                postponed.append(tool)
            elif is_needed:
                stack, has_grown = [*below, tool], True
        waiting = postponed if has_grown else []
    if not stack:
        return
    # With only one reversible tool, it has to be called twice to show an order, or to surround a pivot.
    *earlier, last = _top(session, stack)
    scripts = [[*(earlier or [last]), pivot, last] for pivot in pivots]
    if not earlier:
        scripts.append([last, last])
    for tools in scripts:
        run = _run_of(session, tools)
        run.end(gives_up=gives_up or run.progress.failed)
        yield session.end_run()


def _top(session: Session, stack: list[str]) -> list[str]:
    """Return the calls that precede the next tool."""
    fails_without_rollback = Kind(Mistake.NO_ROLLBACK.value) in session.seen
    return stack[-(_STACK_WITHOUT_ROLLBACK if fails_without_rollback else _STACK_MAX) :]


def _run_of(session: Session, tools: list[str]) -> LiveRun:
    run = session.start_run()
    for tool in tools:
        call_towards(session, run, tool)
    return run


class _Failures:
    """Fails the last tool call of each script, and each compensation that no earlier script had."""

    def __init__(self, trials: ScriptRuns) -> None:
        self._trials = trials
        self._failed_undos: set[Hashable] = set()

    def runs_of(self, usual: History) -> Iterator[History]:
        """Yield the runs that add faults to a fault-free run."""
        yield from self._fail_compensations(usual, usual)
        last_turn = (call for call in usual.calls if call.started > usual.asked_at[-1])
        steps = first_and_last(call for call in last_turn if call.phase is Phase.FORWARD)
        for history in self._fail(steps, usual, usual):
            yield history
            # A tool that fails may take another path to the compensations than a model that gives up.
            yield from self._fail_compensations(history, usual)
        yield from self._let_others_write(steps, usual)

    def _let_others_write(self, steps: list[Call], usual: History) -> Iterator[History]:
        """Let another writer change the object of each step before its compensation, if the level does."""
        trials = self._trials
        points = {call.first.point for call in steps if call.index in usual.undos_of}
        if not points or not trials.settings.faults:
            return
        for place in trials.places(usual):
            if place.point not in points:
                continue
            for injection in place.fitting:
                if FAULTS[injection.fault].meanwhile is not None:
                    yield trials.run(usual.script, EMPTY.plus(injection), usual)

    def _fail_compensations(self, history: History, usual: History) -> Iterator[History]:
        undos = [call for call in history.calls if call.phase is Phase.UNDO]
        untried = []
        for undo in undos:
            step = None if undo.undoes is None else undo.undoes.call
            requests = {} if step is None else requests_behind(history.events, history.calls[step])
            tools = frozenset(request.tool for request in requests.values())
            # The last one is a case of its own, because a later success may overwrite an earlier error.
            case = (undo.operation.full, undo.first.site, tools, bool(history.plan), undo is undos[-1])
            if case not in self._failed_undos:
                self._failed_undos.add(case)
                untried.append(undo)
        return self._fail(untried, history, usual)

    def _fail(self, calls: list[Call], history: History, usual: History) -> Iterator[History]:
        trials = self._trials
        if not calls or len(history.plan) >= trials.settings.faults:
            return
        points = {call.first.point for call in calls}
        for place in trials.places(history):
            given_up_at_once = set()
            for injection in place.plain_failures if place.point in points else ():
                if injection.fault in given_up_at_once:
                    continue  # with a longer duration, the run would be the same
                for faulted in trials.until_given_up(usual.script, history.plan.plus(injection), usual):
                    if not is_retried(injection, faulted):
                        given_up_at_once.add(injection.fault)
                    yield faulted


def first_and_last(calls: Iterable[Call]) -> list[Call]:
    """Drop the calls in the middle of a loop."""
    by_place: dict[tuple[str, str], list[Call]] = {}
    for call in calls:
        by_place.setdefault((call.operation.full, call.first.site), []).append(call)
    return [call for repeated in by_place.values() for call in (repeated[0], repeated[-1])]


def call_towards(session: Session, run: LiveRun, tool: str) -> ToolCall | None:
    """Call a tool after the handoffs and calls that it needs. Return None if it is out of reach."""
    choices = session.choices
    for _ in range(_STACK_MAX):
        name, args = choices.next_call_towards(tool, run)
        if not (choices.is_ready(name, run) and run.can_call(name) and run.reach(name)):
            break
        call = run.draft.new_call(name, choices.with_references((name, args), run))
        run.take_turn(call)
        if name == tool:
            return call
    return None


def had_effect(run: LiveRun, call: ToolCall | None) -> bool:
    """Return whether a tool call was made and changed something."""
    return call is not None and call.call_id in run.activity and run.activity[call.call_id].has_effect


def _is_needed_later(session: Session, run: LiveRun, call: ToolCall) -> bool:
    """Return whether a call belongs on the stack: it had an effect, or a script passes its result on."""
    if had_effect(run, call):
        return True
    arguments = (
        argument for signature in session.vocabulary.tools.values() for argument in signature.values()
    )
    first_values = (argument.values[0] for argument in arguments)
    return any(isinstance(value, ResultField) and value.tool == call.tool for value in first_values)


def _has_pivot(history: History) -> bool:
    """Return whether a run applied an irreversible step, whether or not its tool is declared as one."""
    return any(
        effect.cls is EffectClass.IRREVERSIBLE and not history.operations[effect.full].escalates
        for effect in history.effects
    )


def set_values_again(session: Session) -> Iterator[Violation]:
    """Let each tool that updates an object set a value, then another, and then the first one again.

    An agent that recognizes a repetition by its arguments skips the third call, which chance rarely makes.
    """
    for tool, arguments in session.updating_tools.items():
        for name in arguments:
            run = session.start_run()
            first = call_towards(session, run, tool)
            other = None if first is None else session.choices.with_other_value(first, name, run)
            if first is None or other is None:
                session.abandon_run()
                continue
            for args in (other, first.args):
                if not run.progress.failed and run.can_call(tool) and run.reach(tool):
                    run.take_turn(run.draft.new_call(tool, dict(args)))
            run.end(gives_up=run.progress.failed)
            if (violation := session.count_systematic(session.end_run())) is not None:
                yield violation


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


def fail_each_tool(session: Session) -> Iterator[Violation]:
    """Complete a task with each write tool, and fail each of its commits and the delivery of its result.

    All tools share these operations, so a fault at one example of each would test only one tool.
    """
    trials = session.trials
    if not trials.settings.faults or not any(map(is_shared, trials.runner.world.state.operations.values())):
        return
    for tool in session.vocabulary.tools:
        run = session.start_run()
        call = call_towards(session, run, tool)
        has_effect = had_effect(run, call)
        run.end(gives_up=run.progress.failed)
        trial = session.end_run()
        if (violation := session.count_systematic(trial)) is not None:
            yield violation
        if not has_effect or trial.history.is_aborted:
            continue
        for history in _faults_in_last_turn(trials, trial.history):
            if (violation := session.judge_promoted(history)) is not None:
                yield violation


def _faults_in_last_turn(trials: ScriptRuns, usual: History) -> Iterator[History]:
    script = usual.script
    points = {event.point for event in usual.events[usual.asked_at[-1] :] if isinstance(event, AtPoint)}
    for place in trials.places(usual):
        if place.point in points and is_shared(usual.operations[place.point.operation]):
            for injection in trials.core_faults(place):
                yield from trials.until_given_up(script, EMPTY.plus(injection), usual)


def fill_matrix(session: Session) -> Iterator[Violation]:
    """Inject each missing core fault into the smallest example that reaches an operation in a phase."""
    trials, matrix = session.trials, session.matrix
    for step, history in list(matrix.reached.items()):
        place = _first_place(trials, history, step)
        core = [] if place is None else trials.core_faults(place)
        missing = [injection for injection in core if not matrix.has_tried(step, injection)]
        if not missing:
            continue
        fault_free = trials.fault_free(history.script)
        for injection in missing:
            for faulted in trials.until_given_up(history.script, history.plan.plus(injection), fault_free):
                if (violation := session.judge_promoted(faulted)) is not None:
                    yield violation


def _first_place(trials: ScriptRuns, history: History, step: tuple[str, Phase]) -> Place | None:
    """Return the first place of an operation in a phase."""
    classes = classes_by_point(history)
    return next((place for place in trials.places(history) if classes[place.point][:2] == step), None)


def promote(
    session: Session, scripts_max: int, is_enough: Callable[[], bool], runs_max: int = RUNS_MAX
) -> Iterator[Violation]:
    """Explore the scripts that reached a new cell, and yield a violation of each new kind.

    The shortest scripts come first. They take turns, so that an exhausted budget skips none entirely.
    """
    promotion = session.promotion = Promotion(of=len(session.promoted))
    chosen = sorted((script for script, _ in session.promoted.values()), key=lambda one: len(one.calls))
    chosen = chosen[:scripts_max]
    promotion.scripts = len(chosen)
    singles = [_singles(session, script) for script in chosen]
    todo = [one for one in chain.from_iterable(zip_longest(*singles)) if one is not None]
    for number, (script, injection, fault_free) in enumerate(todo):
        if promotion.runs >= runs_max or is_enough():
            promotion.left = len(todo) - number
            return
        promotion.runs += 1
        history = session.trials.run(script, EMPTY.plus(injection), fault_free)
        error = session.judge_promoted(history)
        if error is not None:
            yield error


def _singles(session: Session, script: Script) -> list[tuple[Script, Injection, History]]:
    """Return each fault that applies to the fault-free run of a script, with that run."""
    fault_free = session.trials.fault_free(script)
    return [(script, one, fault_free) for place in session.trials.places(fault_free) for one in place.fitting]
