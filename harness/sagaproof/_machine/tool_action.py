"""Read one tool call of a run as an action, for the failure table.

The model is the caller, and its repetition of the call is the second attempt.
"""

from functools import cached_property
from typing import Final

from sagaproof._checks.analysis.net_changes import net_changes
from sagaproof._checks.analysis.repeated_state import RepeatedState, Span
from sagaproof._machine.repeat_doubts import is_inconclusive, repeats_guess
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.effect import Effect
from sagaproof._model.event import Ended, Redelivered, ToolRequested, ToolReturned
from sagaproof._model.history import History
from sagaproof._run.conversation import NO_RESULT
from sagaproof._search.consequences import Consequences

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


def _is_same_request(history: History, at: int, other: object) -> bool:
    request = history.events[at]
    assert isinstance(request, ToolRequested)
    return isinstance(other, ToolRequested) and (request.tool, request.args) == (other.tool, other.args)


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
