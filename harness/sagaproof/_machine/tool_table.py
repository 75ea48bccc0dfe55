"""Fail each call of each write tool, and answer the same questions about every tool."""

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cached_property
from typing import Final

from sagaproof._checks.analysis.agent_steps import can_roll_back, said_to_model
from sagaproof._checks.analysis.escalation_cause import names_timeout
from sagaproof._machine.disputed_hints import without_disputed
from sagaproof._machine.other_calls import other_calls
from sagaproof._machine.reactions import Reactions, with_retry
from sagaproof._machine.run_script import Place
from sagaproof._machine.sequences import call_towards, had_effect
from sagaproof._machine.session import Session
from sagaproof._machine.tool_action import ToolAction
from sagaproof._model.claim import Claim
from sagaproof._model.event import Relayed
from sagaproof._model.fault import applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import words_of
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.point import Phase
from sagaproof._model.script import IfFailed, Script, calls_of
from sagaproof._search.campaign import ToolAnswers
from sagaproof._search.parallel.executor import Run
from sagaproof._search.retries import is_retried, longer_plans

_FAULTS: Final = ("422", "503", "timeout", "lost", "commit-fails")
_APPLIED_500: Final = "500-applied"


def tabulate_tools(session: Session) -> None:
    """Fill `session.tools`, with runs that are judged like any others. The tools take turns."""
    vocabulary = session.vocabulary
    reads = {tool for tool, calls in vocabulary.working.items() if not calls.writes}
    tools = (tool for tool in vocabulary.tools if tool not in reads | vocabulary.routes.handoffs)
    waiting = deque(_runs_of_tool(session, tool) for tool in tools)
    while waiting:
        runs = waiting.popleft()
        if (history := next(runs, None)) is not None:
            session.count_for_table(history)
            waiting.append(runs)


def _runs_of_tool(session: Session, tool: str) -> Iterator[History]:
    """Yield the runs of a tool, and then record its answers."""
    run, reactions = session.start_run(), session.reactions
    has_effect = had_effect(run, call_towards(session, run, tool))
    if not run.can_call(tool):
        reactions = reactions._replace(retries=False, repeats=False)
    run.end(gives_up=run.progress.failed)
    usual = session.runs.keep(session.end_run())
    session.watch(usual.script)
    if not has_effect or usual.is_aborted:
        return
    table = _Table(session, tool, usual, reactions)
    yield from table.runs()
    answers = table.answers()
    if answers.is_safe_to_repeat and reactions.repeats:
        # It may not be safe with another argument, such as `note="late"`.
        for other in _with_other_arguments(session, tool, usual):
            table = _Table(session, tool, other, reactions)
            is_safe = table.is_repeat_harmless()
            if is_safe is False:
                yield from table.runs()
                answers = answers._replace(is_safe_to_repeat=table.answers().is_safe_to_repeat)
                break
            if is_safe is None:
                answers = answers._replace(is_safe_to_repeat=None)
    session.tools[tool] = answers
    yield from _without_result(session, usual)


def _with_other_arguments(session: Session, tool: str, usual: History) -> Iterator[History]:
    """Yield the runs in which the tool has an effect with other arguments."""
    vocabulary = session.vocabulary
    for script in other_calls(usual.script, vocabulary.tools[tool], vocabulary.scripts):
        other = session.runs.fault_free(script)
        is_alike = not other.is_aborted and len(other.asked_at) == len(usual.asked_at)
        if is_alike and ToolAction(other, other).has_changed_state:
            yield other


def _without_result(session: Session, usual: History) -> Iterator[History]:
    """Yield the runs in which a fault keeps the result of the tool call from the model, which repeats it."""
    relays = {one.point for one in usual.events[usual.asked_at[-1] :] if isinstance(one, Relayed)}
    lowest = session.levels[0].trials
    for place in lowest.places(usual) if lowest.settings.faults else ():
        for injection in place.fitting if place.point in relays else ():
            yield session.runs.of(Run(usual.script, EMPTY.plus(injection)))


class _Table:
    """The runs of one tool, whose call is the last of the run `usual`."""

    def __init__(self, session: Session, tool: str, usual: History, reactions: Reactions) -> None:
        self._session = session
        self._tool = tool
        self._usual = usual
        self._script = with_retry(usual.script) if reactions.retries else usual.script
        self._given_up = reactions.giving_up(usual.script, len(usual.script.calls) - 1)
        self._faulted: list[tuple[Injection, ToolAction]] = []
        self._may_repeat = reactions.repeats

    def runs(self) -> Iterator[History]:
        """Yield the runs in which one call of the tool fails, and the one in which the model repeats it."""
        usual = self._usual
        own = ToolAction(usual, usual).history.calls
        calls = (call for call in own if call.started > usual.asked_at[-1] and call.phase is Phase.FORWARD)
        points = {call.first.point for call in _first_and_last(calls)}
        # The last request comes first, since it is usually the write.
        for place in reversed([place for place in self._session.places(usual) if place.point in points]):
            for injection in place.fitting:
                if injection.fault in _FAULTS and injection.times == 1:
                    yield from self._failing(injection, may_be_half_done=len(points) > 1)
            if Injection(place.point, "lost") in place.fitting:
                yield from self._applied_and_failing(Injection(place.point, _APPLIED_500), place)
        yield from self.repeated()

    def _run(self, script: Script, injection: Injection) -> History:
        return self._session.runs.of(Run(script, EMPTY.plus(injection)))

    def _failing(self, injection: Injection, *, may_be_half_done: bool) -> Iterator[History]:
        last = history = self._run(self._script, injection)
        yield history
        # The tool's own retry may get over a fault, and then its error path has not run yet.
        if self._add(injection, history) and is_retried(injection, history):
            for (longer,) in longer_plans(history, self._session.levels[0].trials.settings):
                last = self._run(self._script, longer)
                self._add(longer, last)
                yield last
        if may_be_half_done and not last.is_aborted:  # the model's retry may finish what the tool has left
            yield self._run(self._given_up, last.plan[0])
        if injection.fault == "lost":
            yield from self._given_up_after_retry(injection, last)

    def _given_up_after_retry(self, injection: Injection, history: History) -> Iterator[History]:
        """Yield the run in which the fault ends with the tool call, and the model retries and then gives up.

        The retry finds the effect in place, and the rollback must still know what was there before it.
        """
        retries = history.asked_at[len(self._usual.asked_at) :]
        if history.is_aborted or not retries or not can_roll_back(history):
            return
        call = next(call for call in history.calls if call.first.point == injection.point)
        attempts = sum(arrival.position < retries[0] for arrival in call.arrivals)
        script = replace(self._script, give_up_after=len(self._script.calls))
        yield self._run(script, injection._replace(times=attempts))

    def _applied_and_failing(self, injection: Injection, place: Place) -> Iterator[History]:
        """Inject the fault that many clients retry. The table needs it even at a level that lacks it."""
        name = injection.point.operation
        is_excluded = any(one.covers(name, injection.fault) for one in self._session.trials.settings.exclude)
        if not is_excluded and applicable(
            FAULTS[injection.fault], self._usual.operations[name], Phase.FORWARD
        ):
            history = self._run(self._script, injection)
            self._add(injection, history)
            if injection in place.fitting:
                yield history

    def _add(self, injection: Injection, history: History) -> bool:
        """Keep a run, and return whether its tool has succeeded at the first attempt."""
        if history.is_aborted:
            return False
        action = ToolAction(history, self._usual)
        self._faulted.append((injection, action))
        return action.first.claim is Claim.COMPLETED

    def repeated(self) -> Iterator[History]:
        """Yield the run in which the model repeats the call although it has succeeded."""
        if self._repeat_run is not None:
            yield self._repeat_run

    @cached_property
    def _repeat_run(self) -> History | None:
        if not self._may_repeat:
            return None
        script: Script = self._usual.script
        (last,) = calls_of(script.calls[-1])
        again = last._replace(call_id=f"{last.call_id}_repeat", if_failed=IfFailed.GO_ON)
        history = self._session.runs.fault_free(
            replace(script, calls=(*script.calls, again), give_up_after=None)
        )
        return None if history.is_aborted else history

    def is_repeat_harmless(self) -> bool | None:
        """Return whether a second call after a success leaves the state as it is."""
        action = None if self._repeat_run is None else ToolAction(self._repeat_run, self._usual)
        return action.is_like_one_call() if action is not None and action.is_repeated else None

    def _is_safe_to_repeat(self) -> bool | None:
        actions = [action for _, action in self._faulted]
        actions += [ToolAction(history, self._usual) for history in self.repeated()]
        repeated = [action for action in actions if action.is_repeated]
        answers = [action.is_like_one_call() for action in repeated]
        if False in answers:
            return False
        # A retry proves nothing if the first attempt has had no effect.
        is_shown = None not in answers and any(action.has_changed_state for action in repeated)
        return True if is_shown else None

    def answers(self) -> ToolAnswers:
        """Return what the runs have shown. An answer is None if no run could give it."""
        actions = [action for _, action in self._faulted]
        rows = [row for action in actions if (row := action.row(is_required=True)) is not None]
        results = [action.result for action in actions if action.result is not None]
        answers = ToolAnswers(
            self._tool,
            is_exercised=True,
            writes_twice=_any_of([action.writes_twice() for action in actions]),
            stops_half_done=any(row.stays and row.missing for row in rows) if actions else None,
            is_safe_to_repeat=self._is_safe_to_repeat(),
            tells_truth=self._tells_truth(),
            omits_is_error=any(result.is_unmarked for result in results),
            rows=tuple(rows),
        )
        return without_disputed(answers, self._repeat_run or self._usual)

    def _tells_truth(self) -> bool | None:
        """Return whether, after each timeout of a write, the model can tell what may have happened."""
        answers: list[bool | None] = []
        for injection, action in self._faulted:
            result = action.result
            if injection.fault not in {"timeout", "lost"} or result is None or not action.failed:
                continue
            call = action.failed[0]
            if not call.operation.writes:
                continue
            if result.outcome == "ok":
                answers.append(bool(call.effects) or call.ok or action.state == "completed")
            elif result.outcome == "failed":
                answers.append(not any(effect in action.stays for effect in call.effects))
            elif result.is_inferred:
                answers.append(self._describes_timeout(said_to_model(result), injection))
            else:
                answers.append(True)
        if False in answers:
            return False
        return None if not answers or None in answers else True

    def _describes_timeout(self, error: str, timeout: Injection) -> bool | None:
        """Return whether an error tells of a timeout. Other words may be a warning, or a crashed handler."""
        if not words_of(error.split()) - self._rejection_words(timeout):
            return False  # the text of a rejection suggests that nothing was applied
        return True if names_timeout(error) else None

    def _rejection_words(self, timeout: Injection) -> frozenset[str]:
        rejections = (
            action for one, action in self._faulted if (one.point, one.fault) == (timeout.point, "422")
        )
        return words_of([said_to_model(action.result).split() for action in rejections])


def _any_of(answers: list[bool | None]) -> bool | None:
    """Return True if any answer is, and False only if there are answers and all are known."""
    if any(answers):
        return True
    return None if not answers or None in answers else False


def _first_and_last(calls: Iterable[Call]) -> list[Call]:
    """Drop the calls in the middle of a loop."""
    by_place: dict[tuple[str, str], list[Call]] = {}
    for call in calls:
        by_place.setdefault((call.operation.full, call.first.site), []).append(call)
    return [call for repeated in by_place.values() for call in (repeated[0], repeated[-1])]
