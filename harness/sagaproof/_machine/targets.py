"""Tell which points of different runs are the same place in the agent's code.

A row of the coverage grid is an operation, which several tools may call, each with its own error handling. A
`Target` is finer: it is one call of one tool, or the compensation of one.
"""

from collections.abc import Hashable, Iterator
from typing import Final, NamedTuple

from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._machine.run_script import classes_by_point
from sagaproof._model.event import AtPoint, Called, Died, GaveUp, Relayed, ToolRequested, ToolReturned
from sagaproof._model.fault import Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.point import Phase, Point, PointClass
from sagaproof._model.script import Script, calls_of
from sagaproof._model.tool_calls import possible_makers

_ROUNDS_MAX: Final = 3
"""Of the calls in a loop, the first ones and the last are targets."""

_LAST: Final = -1


class Target(NamedTuple):
    """A place at which every fault is tried.

    `tool` made the call, or the step that it compensates. `number` counts the calls from this line within
    that tool call. If it is unknown which of several parallel tools made a call, only `where` is set.
    """

    where: PointClass
    tool: str = ""
    site: str = ""
    number: int = 0
    follows_pivot: bool = False
    """Whether it is a pivot that comes after another. The grid has one row for both."""

    @property
    def in_code(self) -> Target:
        """The same place, wherever the pivot is."""
        return self._replace(where=self.where._replace(position="before-pivot"), follows_pivot=False)


class Visit(NamedTuple):
    """One point of a run.

    Attributes:
        target: The place in the code.
        turn: The index of the script's turn during which the run came here, or None at its beginning or end.
        earlier_steps: How many earlier steps are still to be compensated.
        has_later_step: Whether another tool call follows.
        fails_anyway: Whether the call does not succeed in this run, so that a fault there shows little.
        situation: What may lead the code to handle a failure here in another way, such as whether a rollback
            began with a failure or with `give_up`. It is None for the first attempt of a step.
    """

    target: Target
    turn: int | None
    earlier_steps: int
    has_later_step: bool
    fails_anyway: bool
    situation: Hashable


class _Point(NamedTuple):
    """`requests` are the positions of the tool calls to which the event at `position` may belong."""

    event: AtPoint
    position: int
    requests: tuple[int, ...]


def visits_of(history: History) -> dict[Point, Visit]:
    """Return each point of a run."""
    return _Visits(history).by_point()


class _Visits:
    def __init__(self, history: History) -> None:
        self._history = history
        self._points = list(_points_of(history))
        self._classes = classes_by_point(history)
        self._turns = _turns_by_call_id(history.script)
        self._requests_of_call: dict[int, tuple[int, ...]] = {}
        self._numbers: dict[Hashable, dict[tuple[int, int], int]] = {}
        for point in self._points:
            if isinstance(point.event, Called):
                self._requests_of_call.setdefault(point.event.call, point.requests)
            numbers = self._numbers.setdefault(self._loop_of(point), {})
            numbers.setdefault(_logical_call(point.event), len(numbers) + 1)

    def by_point(self) -> dict[Point, Visit]:
        return {point.event.point: self._visit(point) for point in self._points}

    def _visit(self, point: _Point) -> Visit:
        history, event = self._history, point.event
        turn = self._turns.get(self._request(point.requests[0]).call_id) if point.requests else None
        if event.phase is Phase.UNDO:
            undos = [call.started for call in history.compensations]
            began = history.calls[event.call].started if isinstance(event, Called) else point.position
            earlier = sum(started > began for started in undos)
        else:
            began = point.requests[0] if point.requests else point.position
            earlier = sum(history.applied_at[effect.id] < began for effect in history.effects)
        has_later = bool(history.asked_at) and history.asked_at[-1] > point.position
        situation: Hashable = None
        if event.point.attempt > 1:
            first = self._requests_of_call.get(event.call) if isinstance(event, Called) else None
            situation = (
                self._after_fault(event),
                "by the code" if first == point.requests else "by the model",
            )
        elif event.phase is Phase.UNDO:
            situation = (self._after_fault(event), earlier > 0)
        fails_anyway = isinstance(event, Called) and not history.calls[event.call].ok
        return Visit(self._target(point), turn, earlier, has_later, fails_anyway, situation)

    def _target(self, point: _Point) -> Target:
        where, owners = self._classes[point.event.point], self._owners(point)
        if len(owners) > 1:
            return Target(where)
        tool = self._request(owners[0]).tool if owners else ""
        follows_pivot = where.position == "pivot" and bool(owners) and self._is_past_pivot(owners[0])
        return Target(where, tool, _site(point.event), self._number(point), follows_pivot)

    def _is_past_pivot(self, position: int) -> bool:
        history = self._history
        return any(history.applied_at[effect.id] < position for effect in pivot_effects(history))

    def _number(self, point: _Point) -> int:
        """Tell apart the calls that share a line, as all do that go through one helper function.

        After a fault, a second such call is mostly the code's reaction to the first. So is a look-up that
        a rollback repeats for each step. These count as the first.
        """
        event, numbers = point.event, self._numbers[self._loop_of(point)]
        is_reaction = bool(self._history.plan) and event.phase is not Phase.UNDO
        if is_reaction or (isinstance(event, Called) and not self._owners(point)):
            return 1
        number = numbers[_logical_call(event)]
        if self._history.plan:
            return min(number, 2)
        return _LAST if _ROUNDS_MAX < number == len(numbers) else min(number, _ROUNDS_MAX)

    def _owners(self, point: _Point) -> tuple[int, ...]:
        """Return the tool calls that may have made a call, or the step that it compensates."""
        step = _compensated_call(point.event)
        return point.requests if step is None else self._requests_of_call.get(step, ())

    def _loop_of(self, point: _Point) -> Hashable:
        return (self._owners(point), point.event.point.operation, point.event.phase, _site(point.event))

    def _after_fault(self, event: AtPoint) -> tuple[Phase | None, bool]:
        """Return the phase of the run's last fault, and whether it leaves this call or its step in doubt.

        A fault at another call counts as none if a retry has got over it.
        """
        planned = {injection.point: injection for injection in self._history.plan}
        for point in reversed(self._points):
            failed = point.event
            if failed.point in planned:
                own_calls = (event.call, _compensated_call(event)) if isinstance(event, Called) else ()
                is_own = isinstance(failed, Called) and failed.call in own_calls
                is_applied = FAULTS[planned[failed.point].fault].applied is not Application.NO
                is_over = isinstance(failed, Called) and self._history.calls[failed.call].ok
                if is_over and not (is_own and (is_applied or event.point.attempt > 1)):
                    break
                return failed.phase, is_own and is_applied
        return None, False

    def _request(self, position: int) -> ToolRequested:
        request = self._history.events[position]
        assert isinstance(request, ToolRequested)
        return request


def _points_of(history: History) -> Iterator[_Point]:
    pending: dict[int, ToolRequested] = {}
    last_turn: list[int] = []
    for position, event in enumerate(history.events):
        if isinstance(event, ToolRequested):
            last_turn = [*last_turn, position] if pending else [position]
            pending[position] = event
        elif isinstance(event, ToolReturned):
            pending = {at: request for at, request in pending.items() if request.step != event.step}
        elif isinstance(event, Died | GaveUp):
            pending, last_turn = {}, []
        elif isinstance(event, Relayed):  # it carries the results of tool calls that may have returned
            yield _Point(event, position, tuple(last_turn))
        elif isinstance(event, AtPoint):
            requests = tuple(pending)
            if len(requests) > 1 and isinstance(event, Called):
                makers = possible_makers(list(pending.values()), event.key, event.tool)
                requests = tuple(at for at, request in pending.items() if request in makers)
            yield _Point(event, position, requests)


def _turns_by_call_id(script: Script) -> dict[str, int]:
    turns: dict[str, int] = {}
    for index, turn in enumerate(script.calls):
        for call in calls_of(turn):
            fallbacks = call.if_failed if isinstance(call.if_failed, tuple) else ()
            for one in (call, *fallbacks):
                turns.setdefault(one.call_id, index)
    return turns


def _logical_call(event: AtPoint) -> tuple[int, int]:
    return event.point.n, event.point.restart


def _compensated_call(event: AtPoint) -> int | None:
    return event.undoes.call if isinstance(event, Called) and event.undoes is not None else None


def _site(event: AtPoint) -> str:
    return getattr(event, "site", "")
