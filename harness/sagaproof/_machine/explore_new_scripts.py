"""Follow the generated examples with faults that are placed systematically.

Chance may miss a compensation, or reach it many times without failing it. `give_up_after_each_tool` unwinds
stacks of growing depth, `reach_compensations` gives up after each operation that still was not compensated,
`fail_each_tool` fails the commits and the result of each write tool, and `fill_matrix` gives each operation
the core faults that it has missed. `outlast_sdk_retries` prolongs those that an SDK absorbs.
`promote` goes further, and runs whole scripts under every single fault.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import chain, zip_longest
from typing import Final

from sagaproof._machine.arguments import ResultField
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.run_script import Place, Trials, classes_by_point, is_shared
from sagaproof._machine.session import Promotion, Session, Violation
from sagaproof._model.event import AtPoint
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.point import Phase
from sagaproof._model.script import Script, ToolCall, calls_of
from sagaproof._search.sdk_retries import can_prolong

RUNS_MAX: Final = 4000
_STACK_MAX: Final = 8


def give_up_after_each_tool(session: Session) -> Iterator[Violation]:
    """Call each tool after the reversible writes that have succeeded, and give up without any fault.

    This shows the order in which several steps are compensated, and what happens to them after each pivot.
    The stack of writes begins anew when the agent's turn limit or its handoffs leave no way to go on.
    """
    stack: list[str] = []
    vocabulary = session.vocabulary
    waiting = [tool for tool in vocabulary.tools if tool not in vocabulary.routes.handoffs]
    while waiting:
        has_grown, postponed = False, []
        for tool in waiting:
            run, below = session.start_run(), stack[-_STACK_MAX:]
            for earlier in below:
                _call(session, run, earlier)
            call = _call(session, run, tool)
            if call is None and below:
                run, below = session.start_run(), []
                call = _call(session, run, tool)
            has_succeeded = call is not None and run.is_running and not run.progress.failed
            is_needed = call is not None and _is_needed_later(session, run, call)
            run.end(gives_up=True)
            trial = session.end_run()
            if (violation := session.count_systematic(trial)) is not None:
                yield violation
            if not has_succeeded or trial.history.is_aborted or _has_pivot(trial.history):
                # A pivot belongs after all the others, and a call that failed may need their results.
                postponed.append(tool)
            elif is_needed:
                stack, has_grown = [*below, tool], True
        waiting = postponed if has_grown else []


def _call(session: Session, run: LiveRun, tool: str) -> ToolCall | None:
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


def _has_effect(run: LiveRun, call: ToolCall) -> bool:
    return call.call_id in run.activity and run.activity[call.call_id].has_effect


def _is_needed_later(session: Session, run: LiveRun, call: ToolCall) -> bool:
    """Return whether a call belongs on the stack: it had an effect, or a script passes its result on."""
    if _has_effect(run, call):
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


def fail_each_tool(session: Session, *, retries: bool) -> Iterator[Violation]:
    """Complete a task with each write tool, and fail each of its commits and the delivery of its result.

    All tools share these operations, so a fault at one example of each would test only one tool. If the model
    `retries`, it also does so after each lost response, which chance rarely combines for every tool.
    """
    trials = session.trials
    if not trials.settings.faults or not any(map(is_shared, trials.runner.world.state.operations.values())):
        return
    for tool in session.vocabulary.tools:
        run = session.start_run()
        call = _call(session, run, tool)
        has_effect = call is not None and _has_effect(run, call)
        may_retry = retries and run.can_call(tool)
        run.end(gives_up=run.progress.failed)
        trial = session.end_run()
        if (violation := session.count_systematic(trial)) is not None:
            yield violation
        if not has_effect or trial.history.is_aborted:
            continue
        for history in _faults_in_last_turn(trials, trial.history, retries=may_retry):
            if (violation := session.judge_promoted(history)) is not None:
                yield violation


def _faults_in_last_turn(trials: Trials, usual: History, *, retries: bool) -> Iterator[History]:
    script = usual.script
    points = {event.point for event in usual.events[usual.asked_at[-1] :] if isinstance(event, AtPoint)}
    for place in trials.places(usual):
        if place.point not in points:
            continue
        if is_shared(usual.operations[place.point.operation]):
            for injection in trials.core_faults(place):
                yield trials.run(script, EMPTY.plus(injection), usual)
        elif retries and (lost := Injection(place.point, "lost")) in place.fitting:
            retrying = _with_retry(script)
            yield trials.run(retrying, EMPTY.plus(lost), trials.fault_free(retrying))


def _with_retry(script: Script) -> Script:
    """Return a script whose last call is requested again if it fails."""
    (last,) = calls_of(script.calls[-1])
    retry = last._replace(call_id=f"{last.call_id}_retry")
    return replace(script, calls=(*script.calls[:-1], last._replace(if_failed=(retry,))))


def fill_matrix(session: Session) -> Iterator[Violation]:
    """Inject each missing core fault into the smallest example that reaches an operation in a phase."""
    trials, matrix = session.trials, session.matrix
    for step, history in list(matrix.reached.items()):
        place = _first_place(trials, history, step)
        core = [] if place is None else trials.core_faults(place)
        missing = [injection for injection in core if not matrix.has_tried(step, injection)]
        fault_free = trials.fault_free(history.script) if missing else None
        for injection in missing:
            violation = session.judge_promoted(
                trials.run(history.script, history.plan.plus(injection), fault_free)
            )
            if violation is not None:
                yield violation


def outlast_sdk_retries(session: Session) -> Iterator[Violation]:
    """Fail each operation of a vendor for as long as its SDK retries, so that the tool gets the error."""
    trials = session.trials
    for step, history in list(session.matrix.reached.items()):
        place = _first_place(trials, history, step)
        if place is None:
            continue
        operation = history.operations[place.point.operation]
        for injection in place.fitting:
            if injection.times != 1 or not can_prolong(injection, operation, trials.settings):
                continue
            fault_free = trials.fault_free(history.script)
            once = trials.run(history.script, history.plan.plus(injection), fault_free)
            for longer in trials.prolonged(once, fault_free):
                if (violation := session.judge_promoted(longer)) is not None:
                    yield violation


def _first_place(trials: Trials, history: History, step: tuple[str, Phase]) -> Place | None:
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
