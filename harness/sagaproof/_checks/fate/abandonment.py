"""Find the effects that remain only because nothing rolls back a task that the model does not finish."""

from collections.abc import Iterable
from functools import cached_property

from sagaproof._checks.analysis.agent_steps import ToolStep, can_roll_back, said_to_model, step_of, steps_of
from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.fate.interruptions import interrupted_at
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import GaveUp
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import MCP_RESULT


def changed_rows(effects: Iterable[Effect]) -> set[tuple[str, str, str]]:
    """Return the system, table and key of each row that these effects have changed."""
    return {(effect.system, change.table, change.key) for effect in effects for change in effect.changes}


class Abandonment:
    """Tells what an agent without a rollback leaves behind from what one of its tools leaves half done."""

    def __init__(self, history: History) -> None:
        self._history = history

    def explains(self, effect: Effect) -> bool:
        """Return whether an effect would be in place however well its tool call was written."""
        if not self._has_no_rollback:
            return False
        step = self._step_behind(effect)
        for undo in undos_for(self._history, effect):
            is_own = step is not None and step.is_at_work(undo.started)
            if is_own or not self._history.is_routine(undo):
                return False  # its undo was attempted, so the effect remains because that failed
        if step is None:
            return True
        return not self._is_half_done(step) or self._is_named_to_model(effect, step)

    def _step_behind(self, effect: Effect) -> ToolStep | None:
        """Return the step that made an effect. If the model has retried a call, several steps share that."""
        call, applied_at = self._history.calls[effect.call], self._history.applied_at[effect.id]
        sharing = (step for step in self._steps if call in step.calls and step.is_at_work(applied_at))
        return next(sharing, None) or step_of(self._steps, call)

    def stands_alone(self, effect: Effect) -> bool:
        """Return whether an effect is the result of a request to a server, which knows of no task."""
        return MCP_RESULT.full in self._history.operations and self.explains(effect)

    def forgone(self) -> list[Effect]:
        """Return the fault-free effects of the tool calls whose failure only the model has ignored.

        If it goes on and finishes, it does without that work, as it does if a tool has done nothing.
        """
        history = self._history
        if not history.asked_at or history.twin is None:
            return []
        failed = {step.name for step in self._steps if self._has_reported_all(step)}
        usual = [step for step in steps_of(history.twin) if step.name in failed] if failed else []
        return [effect for step in usual for call in step.calls for effect in call.effects]

    def _has_reported_all(self, step: ToolStep) -> bool:
        """Return whether a tool call failed, and has undone or reported each write that it saw succeed."""
        if step.requests[-1].outcome not in {"failed", "unknown"}:
            return False
        known = [call for call in step.calls if call.ok]
        undos = (undo for undo in self._history.compensations if undo.effects or self._is_reported(undo))
        undone = {undo.undoes.call for undo in undos if undo.undoes}
        left = (effect for call in known if call.index not in undone for effect in call.effects)
        return all(self._is_named_to_model(effect, step) for effect in left)

    def _is_reported(self, undo: Call) -> bool:
        """Return whether an error record or an alert follows a failed compensation."""
        history = self._history
        reports = [record.position for record in history.logs]
        reports += [history.applied_at[case.id] for case in history.cases]
        return not undo.ok and any(at > undo.started for at in reports)

    def _is_named_to_model(self, effect: Effect, step: ToolStep) -> bool:
        """Return whether a tool that failed halfway says what it has created, so that the model can go on."""
        texts = [said_to_model(self._history.events[one.until]) for one in step.requests if one.outcome]
        is_new = not mentions(words_of(step.args), effect.ref)
        return is_new and mentions(words_of(texts), effect.ref)

    @cached_property
    def _steps(self) -> list[ToolStep]:
        return steps_of(self._history)

    @cached_property
    def _has_no_rollback(self) -> bool:
        """Whether the task was left unfinished, and the agent's own code did nothing about it."""
        history = self._history
        # Any other outcome claims that the task was completed or dealt with, which is a mistake of its own.
        if history.claim is not Claim.RAISED or history.asserted or not history.asked_at:
            return False
        if can_roll_back(history) or any(map(self._undoes_another_step, history.compensations)):
            return False
        # Inside a tool call, these are the model's choice or that tool's own clean-up.
        reactions = (*history.undo_calls, *(history.calls[case.call] for case in history.cases))
        if any(step_of(self._steps, call) is None for call in reactions):
            return False
        return self._is_unfinished

    def _undoes_another_step(self, undo: Call) -> bool:
        """Return whether a failed tool call has started a rollback of the calls before it."""
        if undo.undoes is None or undo.undoes.call is None or undo.index in self._history.requested_undos:
            return False
        step = step_of(self._steps, self._history.calls[undo.undoes.call])
        return step is not None and not step.is_at_work(undo.started)

    @property
    def _is_unfinished(self) -> bool:
        """Whether the model gave up, or its run ended at a failure or an error before it could go on."""
        history = self._history
        if GaveUp in history.kinds or interrupted_at(history) is not None:
            return True
        if history.ending.how == "raised" and self._is_last_call_in_a_tool:
            return True  # as at the framework's limit of turns
        for step in self._steps:
            result = step.requests[-1]
            # A failure that is followed by another tool call did not end the run.
            if result.outcome != "ok" and result.until > history.asked_at[-1]:
                return True
        return False

    @property
    def _is_last_call_in_a_tool(self) -> bool:
        """Whether no step of the entry function follows the tool calls, so that none can have failed."""
        return step_of(self._steps, self._history.calls[-1]) is not None

    def _is_half_done(self, step: ToolStep) -> bool:
        """Return whether a tool call failed without a write that it tried, or makes when it has no fault."""
        if step.requests[-1].outcome == "ok":
            return False
        usual_steps = steps_of(self._history.twin or self._history)
        usual = next((usual for usual in usual_steps if usual.name == step.name), step)
        applied = [call for call in step.calls if call.effects or call.ok]
        if len(applied) < sum(call.ok for call in usual.calls):
            return True
        # A write that failed does not count if another attempt of the same operation made up for it.
        last_attempts = {call.operation.full: call for call in step.calls}
        for call in last_attempts.values():
            # Nor does a repetition that the service refuses because the work is done.
            if not any(call is done or self._history.same_request(call, done) for done in applied):
                return True
        return False
