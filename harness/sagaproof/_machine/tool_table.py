"""Fail each call of each write tool, and answer the same questions about every tool."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cached_property
from itertools import chain
from typing import Final

from sagaproof._checks.analysis.agent_steps import can_roll_back, said_to_model
from sagaproof._checks.analysis.escalation_cause import names_timeout
from sagaproof._machine.arguments import Signature
from sagaproof._machine.disputed_hints import without_disputed
from sagaproof._machine.other_calls import other_calls
from sagaproof._machine.reactions import Reactions, with_retry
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
from sagaproof._model.script import IfFailed, Script, ToolCall, calls_of
from sagaproof._search.campaign import ToolAnswers
from sagaproof._search.retries import is_retried, longer_plans

_FAULTS: Final = ("422", "503", "timeout", "lost", "commit-fails")
_APPLIED_500: Final = "500-applied"


def tabulate_tools(session: Session, reactions: Reactions) -> None:
    """Fill `session.tools`, with runs that are judged like any others."""
    vocabulary = session.vocabulary
    session.has_judged_table = True
    for tool in vocabulary.tools:
        is_read = tool in vocabulary.working and not vocabulary.working[tool].writes
        if tool in vocabulary.routes.handoffs or is_read:
            continue
        run = session.start_run()
        call = call_towards(session, run, tool)
        has_effect = had_effect(run, call)
        can_call_again = run.can_call(tool)
        run.end(gives_up=run.progress.failed)
        usual = session.end_run()
        if call is None or not has_effect or usual.is_aborted:
            continue
        if arguments := _new_values(call, usual, vocabulary.tools[tool]):
            session.updating_tools[tool] = arguments
        allowed = reactions if can_call_again else reactions._replace(retries=False, repeats=False)
        session.unjudged += _faults_of_result(session, usual)
        answers = _answers(session, _Table(session, tool, usual, allowed))
        if answers is not None and answers.is_safe_to_repeat and allowed.repeats:
            answers = _with_other_arguments(session, answers, usual, allowed)
        if answers is None:
            return
        session.tools[tool] = answers


def _answers(session: Session, table: _Table) -> ToolAnswers | None:
    """Make and count the runs of a table. Return None if the search ends before the last."""
    for history in chain(table.with_faults(), table.repeated()):
        session.table_runs.append(history)
        session.count_systematic(history)
        if session.is_over:
            return None
    return table.answers()


def _with_other_arguments(
    session: Session, answers: ToolAnswers, usual: History, reactions: Reactions
) -> ToolAnswers | None:
    """Take back that a tool is safe to repeat if it is not with another argument, such as `note="late"`."""
    vocabulary = session.vocabulary
    for script in other_calls(usual.script, vocabulary.tools[answers.name], vocabulary.scripts):
        other = session.trials.fault_free(script)
        if other.is_aborted or len(other.asked_at) != len(usual.asked_at):
            continue
        if not ToolAction(other, other).has_changed_state:
            continue
        table = _Table(session, answers.name, other, reactions)
        is_safe = table.is_repeat_harmless()
        if is_safe is False:
            found = _answers(session, table)
            return None if found is None else answers._replace(is_safe_to_repeat=found.is_safe_to_repeat)
        if is_safe is None:
            answers = answers._replace(is_safe_to_repeat=None)
    return answers


def _faults_of_result(session: Session, usual: History) -> Iterator[tuple[Script, Injection]]:
    """Yield the faults that keep the result of the last tool call from the model, so that it is repeated."""
    relays = {one.point for one in usual.events[usual.asked_at[-1] :] if isinstance(one, Relayed)}
    for place in session.trials.places(usual) if session.trials.settings.faults else ():
        if place.point in relays:
            yield from ((usual.script, injection) for injection in place.fitting)


def _new_values(call: ToolCall, usual: History, signature: Signature) -> list[str]:
    """If the last tool call of a run updates an object, return its arguments that do not name that object."""
    updates = [one for one in usual.calls if one.started > usual.asked_at[-1] and one.operation.is_update]
    if not updates:
        return []
    objects = {str(update.first.args.get(update.operation.ref or "")) for update in updates}
    return [name for name, value in call.args.items() if name in signature and str(value) not in objects]


def judge_table_runs(session: Session) -> None:
    """Judge the runs of the table with the checks of this level, if it has their faults.

    If the search ends at this level, the faults of the machine's own level count, since the table shows them.
    """
    runs = () if session.has_judged_table else session.table_runs
    session.has_judged_table = True
    for history in runs:
        session.count_systematic(history)
    trials = session.trials
    widest = session.levels[-1] if session.seen else trials
    for script, injection in session.unjudged:
        fault_free = session.runs.fault_free(script)
        if any(injection in place.fitting for place in widest.places(fault_free)):
            session.count_systematic(trials.run(script, EMPTY.plus(injection), fault_free))


class _Table:
    """The runs of one tool, whose call is the last of the run `usual`."""

    def __init__(self, session: Session, tool: str, usual: History, reactions: Reactions) -> None:
        self._session = session
        self._trials = session.trials
        self._tool = tool
        self._usual = usual
        self._script = with_retry(usual.script) if reactions.retries else usual.script
        self._given_up = reactions.giving_up(usual.script, len(usual.script.calls) - 1)
        self._faulted: list[tuple[Injection, ToolAction]] = []
        self._may_repeat = reactions.repeats

    def with_faults(self) -> Iterator[History]:
        """Yield the runs in which one call of the tool fails."""
        trials, usual = self._trials, self._usual
        if not trials.settings.faults:
            return
        own = ToolAction(usual, usual).history.calls
        calls = (call for call in own if call.started > usual.asked_at[-1] and call.phase is Phase.FORWARD)
        points = {call.first.point for call in _first_and_last(calls)}
        fault_free = trials.fault_free(self._script)
        for place in trials.places(usual):
            for injection in place.fitting if place.point in points else ():
                if injection.fault not in _FAULTS or injection.times != 1:
                    continue
                history = trials.run(self._script, EMPTY.plus(injection), fault_free)
                runs = [history]
                # The tool's own retry may get over a fault, and then its error path has not run yet.
                if self._add(injection, history) and is_retried(injection, history):
                    for plan in longer_plans(history, trials.settings):
                        runs.append(trials.run(self._script, plan, fault_free))
                        self._add(plan[0], runs[-1])
                yield from runs
                if len(points) > 1:  # the model's retry may finish what the tool has left half done
                    given_up = self._session.runs.fault_free(self._given_up)
                    yield trials.run(self._given_up, runs[-1].plan, given_up)
                if injection.fault == "lost":
                    yield from self._given_up_after_retry(injection, runs[-1])
            if place.point in points and Injection(place.point, "lost") in place.fitting:
                self._apply_and_fail(Injection(place.point, _APPLIED_500), fault_free)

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
        plan = EMPTY.plus(injection._replace(times=attempts))
        yield self._trials.run(script, plan, self._trials.fault_free(script))

    def _apply_and_fail(self, injection: Injection, fault_free: History) -> None:
        """Inject the fault that many clients retry. The table needs it even at a level that lacks it."""
        name = injection.point.operation
        is_excluded = any(one.covers(name, injection.fault) for one in self._trials.settings.exclude)
        if not is_excluded and applicable(
            FAULTS[injection.fault], fault_free.operations[name], Phase.FORWARD
        ):
            self._add(injection, self._trials.run(self._script, EMPTY.plus(injection), fault_free))
            self._session.unjudged.append((self._script, injection))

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
        history = self._trials.fault_free(replace(script, calls=(*script.calls, again), give_up_after=None))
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
