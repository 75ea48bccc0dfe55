"""The rows of the failure table for recorded runs, whose services have no declarations.

A row depends only on its own run and the fault-free one, so that its replay shows the same.
"""

from collections.abc import Iterator
from typing import Final

from sagaproof._inference.outcomes import describe_result
from sagaproof._inference.recording import RecordedRequest, Run
from sagaproof._inference.request_kinds import key_of
from sagaproof._inference.undos import new_ids, reversals
from sagaproof._inference.write_watcher import is_guessed_write
from sagaproof._model import history as model
from sagaproof._model.cached import cached
from sagaproof._model.claim import Ending
from sagaproof._model.effect import Binding, Effect
from sagaproof._model.event import Applied, Called, Event
from sagaproof._model.fault_table import REDELIVERED
from sagaproof._model.history import History
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._run.supervisor import REQUEST_END
from sagaproof._search.consequences import Consequences, Row, SecondAttempt
from sagaproof._wire.normalize import plain

SECOND_ATTEMPT: Final = Injection(REQUEST_END, REDELIVERED)
"""The part of a plan that makes its replay that of a row."""


def shortest_plan(history: History) -> Plan:
    """Return the plan of a run, with faults that last once or for all attempts if that gives the same run."""
    injections = []
    for injection in history.plan:
        hits = history.injected[injection]
        times = ALL if 1 < hits < injection.times else injection.times
        injections.append(injection._replace(times=1 if hits == 1 else times))
    return Plan(injections)


class RecordedConsequences(Consequences):
    """Reads the requests and responses of a run in place of declarations."""

    def __init__(self, run: Run, fault_free: Run) -> None:
        self._run, self._fault_free = run, fault_free
        calls = [*fault_free.calls, *run.calls, *(run.again.calls if run.again else ())]
        # The effect of an attempt shares the arguments of its event.
        self._calls = {id(call.event.args): call for call in calls if call.event is not None}
        self._replays = {*_replays(fault_free.calls), *_replays(calls[len(fault_free.calls) :])}
        super().__init__(run.again.history if run.again else run.history, fault_free.history)

    def call_of(self, effect: Effect) -> RecordedRequest | None:
        """Return the request that had an effect, or None for a commit."""
        return self._calls.get(id(effect.args))

    def is_write(self, effect: Effect) -> bool:
        """Leave out queries that are sent like writes, refusals in a 200, and retries with the same key."""
        call = self.call_of(effect)
        return call is None or (call.is_write and not call.failure and id(call) not in self._replays)

    def is_usual(self, effect: Effect) -> bool:
        """Tell a step from a write of the error path with the same operation, such as a failed status."""
        call = self.call_of(effect)
        return super().is_usual(effect) if call is None else self.is_usual_request(call)

    def is_usual_request(self, call: RecordedRequest) -> bool:
        """Whether the fault-free run makes a request from the same lines, or with the same arguments."""
        assert call.event is not None
        alike = [one for one in self._fault_free.calls if one.endpoint == call.endpoint]
        if any(one.callers == call.callers for one in alike):
            return True
        # An update from other lines may restore a value that a step sets too.
        if call.is_update and len(alike) > 1 and call.point.attempt == 1:
            return False
        return any(one.event and one.event.args == call.event.args for one in alike)

    def is_creation(self, effect: Effect) -> bool:
        """Whether a write without a key has returned the id of a new object."""
        call = self.call_of(effect)
        if call is None or call.is_update or key_of(call) is not None:
            return False
        ids = new_ids(call)
        if self.keeps_state(call):  # a service may return the object of the first attempt
            ids = ids.difference(*map(new_ids, self._run.calls))
        return bool(ids)

    @cached
    def _reversals(self) -> dict[int, list[int]]:
        """The effects that each undo reverses, by id."""
        effects = self.first.effects
        writes = {one.id: call for one in filter(self.is_write, effects) if (call := self.call_of(one))}
        return reversals(writes, lambda number: not self.is_usual(effects[number]))

    def is_undo(self, effect: Effect) -> bool:
        """Whether a write reverses an earlier one."""
        return effect.id in self._reversals

    def is_undone(self, effect: Effect) -> bool:
        """Whether a later write reverses this one."""
        return any(effect.id in undone for undone in self._reversals.values())

    def events_with_undos(self) -> list[Event]:
        """Return the events of the first attempt, with each undo bound to the write that it reverses."""
        effects = self.first.effects
        steps = {effects[undo].call: effects[undone[0]] for undo, undone in self._reversals.items()}
        events = []
        for event in self.first.events:
            bound = event
            if isinstance(event, Called) and (step := steps.get(event.call)) is not None:
                bound = event._replace(undoes=Binding(step.call, step.id))
            elif isinstance(event, Applied) and (undone := self._reversals.get(event.effect.id)):
                bound = event._replace(
                    effect=event.effect._replace(undoes=undone[0]), takes_back=tuple(undone)
                )
            events.append(bound)
        return events

    def name_of(self, call: model.Call) -> str:
        """Name a read by its route, since all reads of a service are one operation."""
        if call.operation.writes:
            return super().name_of(call)
        read = self._calls[id(call.first.args)]
        alike = {one.point.n for one in self._run.calls if one.endpoint == read.endpoint}
        number = sum(n <= read.point.n for n in alike)
        return f"{call.operation.system} {read.route}" + (f" #{number}" if number > 1 else "")

    def result_of(self, ending: Ending) -> str:
        """Describe the value that an attempt has returned."""
        again = self._run.again
        returned = self._run.returned if again is None or ending is self.first.ending else again.returned
        return describe_result(returned[0], self._fault_free.returned) if returned else "returns"

    def is_success(self) -> bool:
        """Whether the first attempt returns what the fault-free one does."""
        usual = self._fault_free.returned
        if not usual or not self._run.returned or not all(map(self.is_usual, self._writes)):
            return False
        return self.result_of(self.first.ending) == describe_result(usual[0], usual)

    def row(self, *, is_required: bool = False) -> Row | None:
        """Return the row, with the plan that replays it."""
        row = super().row(is_required=is_required)
        if row is None:
            return None
        if (failed := self._run.failed_call) is not None and failed.callers[2:]:
            step = failed.callers[-1]  # the two innermost lines are often those of a client
            row = row._replace(site=f"{row.site} < {step.code.co_filename}:{step.line}")
        calls = ((effect, self.call_of(effect)) for effect in self.stays)
        guessed = self._names(
            effect for effect, call in calls if call and is_guessed_write(call.request.target)
        )
        plan = shortest_plan(self.history).plus(SECOND_ATTEMPT)
        return row._replace(plan=plan, guessed=guessed, mocked_as=self._run.mocked_as)

    def second_attempt(self) -> SecondAttempt:
        """Describe the second attempt, as far as the test's mocks allow."""
        assert self._run.again is not None
        calls = self._run.again.calls
        # If no row tells it that there is nothing to do, a mock may have, such as a used-up generator.
        is_unexplained = (
            not calls and not self.first.commits and not all(map(self.keeps_state, self._run.calls))
        )
        second = super().second_attempt()._replace(is_canned=bool(self._canned) or is_unexplained)
        goes_wrong = second.skips or self.last_ending.how != "returned"
        if goes_wrong and self._misleading is not None:
            return SecondAttempt("unknown, because the test's mocks do not repeat their responses")
        return second

    def can_judge_second_attempt(self) -> bool:
        """Whether the second attempt has ended, and no mock has led it another way than the first."""
        return self.last_ending.how != "hung" and self._misleading is None

    def sent_before_misled(self) -> list[RecordedRequest]:
        """Return the requests that the second attempt has sent before any mock has led it another way."""
        calls = self._run.again.calls if self._run.again else []
        return calls[: next((at + 1 for at, call in enumerate(calls) if call is self._misleading), None)]

    @cached
    def _canned(self) -> list[RecordedRequest]:
        """The requests of the second attempt whose backends may not know of the first."""
        calls = self._run.again.calls if self._run.again else []
        return [call for call in calls if not call.request.target.is_mail and not self.keeps_state(call)]

    @cached
    def _misleading(self) -> RecordedRequest | None:
        """The first of them whose mock responds unlike before: it has run out, or has gone on in a list."""
        firsts = {call.endpoint: call for call in reversed(self._run.calls) if call.response is not None}
        for call in self._canned:
            first = firsts.pop(call.endpoint, call)
            if not call.is_mocked or _response_of(call) != _response_of(first) or self._is_misplaced(call):
                return call
        return None

    def _is_misplaced(self, call: RecordedRequest) -> bool:
        """Whether a call gets a response that is meant for another, as from a list after a skipped step."""
        usual = self._fault_free.calls
        meant_for = {one.endpoint for one in usual if one.response and _content_of(one) == _content_of(call)}
        is_usual = any(one.endpoint == call.endpoint for one in usual)
        return is_usual and bool(meant_for) and call.endpoint not in meant_for

    def keeps_state(self, call: RecordedRequest) -> bool:
        """Whether the backend of a call remembers earlier ones."""
        return call.keeps_state or call.address in self._stateful

    @cached
    def _stateful(self) -> set[str]:
        """The services that gave a repeated request a response which no first attempt gets."""
        answered = [call for call in self._run.calls if call.response is not None]
        known = set(map(_response_of, [*answered, *self._fault_free.calls]))
        endpoints = {call.endpoint for call in answered}
        repeated = [call for call in (self._run.again or self._run).calls if call.endpoint in endpoints]
        return {call.address for call in repeated if call.response and _response_of(call) not in known}


def _replays(calls: list[RecordedRequest]) -> Iterator[int]:
    """Yield the identity of each request that repeats an applied one with its idempotency key."""
    applied = []
    for call in calls:
        if call.response is None or not call.is_write or (key := key_of(call)) is None:
            continue
        request = (call.address, call.path, key, call.data)
        if request in applied:
            yield id(call)
        elif not call.failure:
            applied.append(request)


def _response_of(call: RecordedRequest) -> str:
    return "" if call.response is None else f"{call.address} {_content_of(call)}"


def _content_of(call: RecordedRequest) -> str:
    response = call.response
    if response is None:
        return ""
    return f"{response.status} {hash(response.body or repr(plain(response.value)))}"
