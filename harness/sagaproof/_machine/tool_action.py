"""Read one tool call of a run as an action, for the failure table and the rules of the audit.

The model is the caller, and its repetition of the call is the second attempt.
"""

from collections import Counter
from collections.abc import Iterator
from functools import cached_property
from typing import Final

from sagaproof._checks.analysis.agent_steps import can_roll_back, said_to_model
from sagaproof._checks.analysis.net_changes import net_changes
from sagaproof._checks.analysis.repeated_state import RepeatedState, Span
from sagaproof._checks.fate.record import State
from sagaproof._checks.rules.catalogue import Ruling, rulings_of
from sagaproof._checks.rules.scope import COMPARED_FAULTS
from sagaproof._checks.rules.trial import Kind, Outcome, Reaction, Rerun, Trial, Trials, TrialStep
from sagaproof._machine.repeat_doubts import is_inconclusive, repeats_guess
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.effect import Effect
from sagaproof._model.event import Ended, Redelivered, ToolRequested, ToolReturned
from sagaproof._model.fault import FORWARDED
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import words_of
from sagaproof._model.operation import EffectClass
from sagaproof._run.conversation import NO_RESULT
from sagaproof._search.consequences import Consequences
from sagaproof._words import nouns

_TOLD: Final = {
    "ok": "gets a result",
    "failed": "learns that nothing was applied",
    "unknown": "gets an error",
}


class ToolAction(Consequences):
    """The last tool call of the run `usual`, as it goes in a run that is the same up to that call."""

    def __init__(self, history: History, usual: History) -> None:
        number = len(usual.asked_at) - 1
        self._began = usual.asked_at[number]
        self._usual_run = _cut(usual, number)
        whole = _cut(history, number)
        whole.twin = self._usual_run
        self._earlier_calls = sum(call.started < self._began for call in whole.calls)
        super().__init__(whole, self._usual_run)

    def is_write(self, effect: Effect) -> bool:
        """Whether the tool has made an effect. The calls that prepare it do not count."""
        return effect.call >= self._earlier_calls and super().is_write(effect)

    def result_of(self, ending: Ending) -> str:
        """Describe what the model is told."""
        return ending.where

    @cached_property
    def result(self) -> ToolReturned | None:
        """The result of the first attempt. None if the tool's exception has ended the run."""
        later = self.first.events[self._began :]
        result = next((event for event in later if isinstance(event, ToolReturned)), None)
        return None if result is None or result.text == NO_RESULT else result

    @property
    def is_repeated(self) -> bool:
        """Whether the model has made a second attempt."""
        return self.first is not self.history

    @property
    def has_changed_state(self) -> bool:
        """Whether the first attempt has left anything."""
        return _has_changes(self._span_in(self.first))

    def writes_twice(self) -> bool | None:
        """Whether the first attempt leaves more than a call without a fault. None if that is not known."""
        first, single = self._span_in(self.first), self._span_in(self._usual_run)
        if RepeatedState(first, single, None).surplus:
            return True
        return None if repeats_guess(first, single) else False

    def is_like_one_call(self) -> bool | None:
        """Whether both attempts leave what one call without a fault leaves. None if that is not known."""
        both, single = self._span_in(self.history), self._span_in(self._usual_run)
        first, again = both._replace(until=self.first.ended_at), both._replace(since=self.first.ended_at)
        state = RepeatedState(both, single, again.since)
        if state.surplus:
            return False
        if state.lacks_work and not again.has_fault:
            # It may have found the contact of its first attempt, and skipped the tag.
            has_refused = self.last_ending.claim is not Claim.COMPLETED and not _has_changes(both)
            return True if has_refused else None
        if repeats_guess(both, single) or (state.is_unclear and not again.has_fault):
            return None
        return None if not first.has_fault and is_inconclusive(first, again) else True

    def _span_in(self, history: History) -> Span:
        return Span(history, self._began, len(history.events))

    # The rules

    def rulings(self) -> list[Ruling]:
        """Apply the rules. Those that need traced lines, or runs with other faults, find nothing here."""
        if not self.failed or self.failed[0].index < self._earlier_calls:
            return []
        usual = ToolAction(self._usual_run, self._usual_run)
        steps, result = list(self._steps_for_rules()), self.result
        is_ok = result is not None and result.outcome == "ok"
        is_logged = len(self.first.logs) > len(self._usual_run.logs)
        # The text of a success is not recorded, and may well say what has failed.
        reaction = Reaction(is_noticed=True, is_logged=is_logged, known=said_to_model(result))
        trial = Trial(
            history=self.first,
            fault=FAULTS[self.history.plan[0].fault],
            steps=steps,
            failed=steps[self.failed[0].index],
            outcome=Outcome.OTHER if is_ok else Outcome.FAILURE,
            result="returns a result" if is_ok else "returns an error",
            stored_success="",
            reaction=reaction,
            retries=(),  # the checks count the copies of a write
            rerun=self._rerun(),
            doubt="",
            form="",
            is_invented=False,
        )
        succeeds = self._usual_run.claim is Claim.COMPLETED
        return rulings_of(Trials(list(usual._steps_for_rules()), [trial], succeeds, says_success=False))

    def _steps_for_rules(self) -> Iterator[TrialStep]:
        usual = {call.operation.full: call for call in self._usual_run.calls[self._earlier_calls :]}
        for call in self.first.calls:
            name, operation = call.operation.full, call.operation
            if call.index < self._earlier_calls:
                yield TrialStep(call=call, name="", kind=Kind.COMMIT, state=None, is_usual=True)
                continue
            state = None
            if call.effects:
                is_in_place = any(effect in self.stays for effect in call.effects)
                state = State.REMAINING if is_in_place else State.UNDONE
            # All reads of a service may be one operation, and then only the path says what one is about.
            path = call.first.args.get("request") or call.first.args.get("path")
            subject = nouns(str(path)) if path and not operation.writes else nouns(operation.name)[1:]
            yield TrialStep(
                call=call,
                name=name,
                kind=_kind(call if call.effects else usual.get(name, call)),
                state=state,
                is_usual=name in usual,
                nouns=frozenset(subject),
                ids=frozenset(filter(None, (effect.ref for effect in call.effects))),
                sent="\n".join(sorted(words_of(call.first.args))),
                is_message=operation.cls is EffectClass.IRREVERSIBLE,
                key=call.first.key,
                keeps_state=FORWARDED not in operation.traits,
            )

    def _rerun(self) -> Rerun | None:
        if not self.is_repeated:
            return None
        began = self.first.ended_at
        again = [call for call in self.history.calls if call.arrivals[-1].position >= began]
        writes = [call for call in again if call.operation.writes]
        outcome = Outcome.SAME if self.last_ending.claim is Claim.COMPLETED else Outcome.FAILURE
        if outcome is Outcome.FAILURE and any(call.arrivals[-1].called.fault for call in again):
            return None  # the fault has lasted, so nothing shows how the tool fares once it is over
        made = Counter(call.operation.full for call in writes if call.ok)
        refused = next((call.operation.full for call in writes if not call.ok), "")
        return Rerun(outcome, made, [call.first.key for call in writes], refused)


def rulings_of_last_call(history: History) -> list[Ruling]:
    """Return the problems that the rules find if the only fault of a run is in its last tool call.

    A rollback of the task follows the tool call, so the rules apply only to agents without one.
    """
    usual = history.twin
    if usual is None or len(history.plan) != 1 or history.plan[0].fault not in COMPARED_FAULTS:
        return []
    if not usual.asked_at or can_roll_back(history) or usual.asked_at[-1] not in history.asked_at:
        return []
    at = usual.asked_at[-1]
    is_alone = not isinstance(usual.events[at - 1], ToolRequested) and at + 1 not in history.asked_at
    if not is_alone or not _is_same_request(history, at, usual.events[at]):
        return []
    return [ruling for ruling in ToolAction(history, usual).rulings() if ruling.is_problem]


def _is_same_request(history: History, at: int, other: object) -> bool:
    request = history.events[at]
    assert isinstance(request, ToolRequested)
    return isinstance(other, ToolRequested) and (request.tool, request.args) == (other.tool, other.args)


def _kind(call: Call) -> Kind:
    operation = call.operation
    if operation.is_commit:
        return Kind.COMMIT
    if not operation.writes:
        return Kind.READ
    if operation.undoes:
        return Kind.REMOVAL
    if operation.is_update or operation.cls is EffectClass.CONVERGENT:
        return Kind.UPDATE
    return Kind.CREATION if operation.ref is not None else Kind.WRITE


def _cut(history: History, number: int) -> History:
    """Return a run up to the result of a tool call. If the next one repeats it, that is a redelivery."""
    end, ending = _end_of(history, history.asked_at[number])
    events, now = list(history.events[:end]), history.events[end - 1].at
    again = history.asked_at[number + 1 : number + 2]
    if again and _is_same_request(history, again[0], history.events[history.asked_at[number]]):
        last_end, last_ending = _end_of(history, again[0])
        events += [Redelivered(now, ending), *history.events[end:last_end]]
        ending = last_ending
    cut = history.bare()
    cut.events = [*events, Ended(events[-1].at, ending)]
    cut.logs = tuple(record for record in history.logs if record.position <= len(events))
    return cut


def _end_of(history: History, began: int) -> tuple[int, Ending]:
    """Return the position after a tool call, and its result as the ending of an action."""
    for at, event in enumerate(history.events[began:], start=began):
        if isinstance(event, ToolReturned):
            told = "gets an error without isError" if event.is_unmarked else _TOLD[event.outcome]
            told = "gets no result" if event.text == NO_RESULT else told
            claim = Claim.COMPLETED if event.outcome == "ok" else Claim.RAISED
            return at + 1, Ending("returned", claim, where=f"the model {told}")
    return history.ended_at, history.ending._replace(where="the agent returns")


def _has_changes(span: Span) -> bool:
    return any(row.changed for row in net_changes(span.history, span.effects))
