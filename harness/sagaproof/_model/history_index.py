"""Group the events of a history into logical calls, attempts and effects, in one pass."""

from collections.abc import Mapping, Sequence

from sagaproof._model.effect import Binding, Effect
from sagaproof._model.event import (
    Applied,
    Called,
    Ended,
    Event,
    InvariantFailed,
    Landed,
    Rejected,
    Responded,
    Restarted,
    Wrote,
)
from sagaproof._model.operation import Operation
from sagaproof._model.point import Phase


class Arrival:
    """One attempt of a logical call, and the result that its caller received, if any."""

    __slots__ = ("called", "position", "told", "told_position")

    def __init__(self, position: int, called: Called) -> None:
        self.position = position
        self.called = called
        self.told: Responded | None = None
        self.told_position = -1


class Call:
    """A logical call with all its attempts. `answered` is the position of its first success, or -1."""

    __slots__ = (
        "answered",
        "arrivals",
        "effects",
        "first",
        "index",
        "landed",
        "operation",
        "phase",
        "rejections",
        "started",
        "undoes",
    )

    def __init__(self, started: int, first: Called, operation: Operation) -> None:
        self.index = first.call
        self.first = first
        """The event of the first attempt."""
        self.started = started
        """The position of the first attempt in the history."""
        self.phase: Phase = first.phase
        """The purpose of the call."""
        self.undoes: Binding | None = first.undoes
        """The call and effect that it was meant to compensate."""
        self.operation = operation
        self.arrivals: list[Arrival] = []
        self.effects: list[Effect] = []
        self.rejections: list[Rejected] = []
        self.landed: list[Landed] = []
        self.answered = -1

    @property
    def sets_fields(self) -> bool:
        """Whether it is judged by its values. An update that undoes a creation is bound by its id instead."""
        operation = self.operation
        if not operation.is_update or operation.alias_of:
            return operation.is_commit
        return self.undoes is None or not self.undoes.is_named

    @property
    def is_mark(self) -> bool:
        """Whether it reacts to a failure with a value that restores nothing, such as `failed`."""
        return self.first.phase is Phase.UNDO and self.first.undoes is None

    @property
    def ok(self) -> bool:
        """Whether its caller ever saw a success."""
        return self.answered >= 0

    @property
    def last_told(self) -> Responded | None:
        """The last result that its caller received."""
        for arrival in reversed(self.arrivals):
            if arrival.told is not None:
                return arrival.told
        return None

    @property
    def keys(self) -> tuple[str | None, ...]:
        """The idempotency key of each attempt."""
        return tuple(arrival.called.key for arrival in self.arrivals)


class Index:
    """The events, grouped in one pass. `applied_at` is by effect id, and `broke` has the violated invariants.

    `ended_at` is the position at which the saga ended, or the number of events. `failed` counts the attempts
    without success, and `restarts` the restarts before the end. `outside` holds the concurrent writes after
    the first call, with their positions. `taken_back` has the restore after which nothing is left of an
    update, by the id of that update.
    """

    __slots__ = (
        "applied_at",
        "broke",
        "calls",
        "effects",
        "ended_at",
        "failed",
        "outside",
        "restarts",
        "taken_back",
    )

    def __init__(self, events: Sequence[Event], operations: Mapping[str, Operation]) -> None:
        self.calls: list[Call] = []
        self.effects: list[Effect] = []
        self.applied_at: list[int] = []
        self.broke: list[InvariantFailed] = []
        self.outside: list[tuple[int, Wrote]] = []
        self.taken_back: dict[int, Effect] = {}
        self.ended_at = len(events)
        self.restarts = 0
        failed = 0
        calls = self.calls
        # This loop sees every event of every run, so the frequent kinds come first and avoid `match`.
        for position, event in enumerate(events):
            if type(event) is Called:
                # Calls are numbered in the order of their first attempts.
                if event.call == len(calls):
                    calls.append(Call(position, event, self._operation_of(event, operations)))
                calls[event.call].arrivals.append(Arrival(position, event))
                failed += 1  # until it succeeds, since an attempt may get no response at all
            elif type(event) is Responded:
                _add_response(calls[event.call], event, position)
                failed -= event.ok
            elif type(event) is Applied:
                effect = event.effect
                calls[effect.call].effects.append(effect)
                self.effects.append(effect)
                self.applied_at.append(position)
                for update in event.takes_back:
                    self.taken_back[update] = effect
            elif type(event) is not Wrote:
                self._add_rare(event, position)
            elif calls:  # a write before the first call is part of the set-up
                self.outside.append((position, event))
        self.failed = failed

    def _operation_of(self, called: Called, operations: Mapping[str, Operation]) -> Operation:
        """Return the operation of a call. An alias counts only where it is the undo of another operation."""
        operation = operations[called.point.operation]
        if not operation.alias_of:
            return operation
        target = None if called.undoes is None else called.undoes.call
        is_update = target is None or self.calls[target].operation.is_update
        return operations[operation.alias_of] if is_update else operation

    def _add_rare(self, event: Event, position: int) -> None:
        """Index the rare kinds of event."""
        match event:
            case Rejected():
                self.calls[event.call].rejections.append(event)
            case Landed():
                self.calls[event.call].landed.append(event)
            case InvariantFailed():
                self.broke.append(event)
            case Ended():
                self.ended_at = position
            case Restarted() if not event.at_rest:
                self.restarts += 1
            case _:
                pass


def _add_response(call: Call, response: Responded, position: int) -> None:
    # Attempts can overlap, so a response need not belong to the latest one.
    for arrival in reversed(call.arrivals):
        if arrival.told is None and arrival.called.point == response.point:
            arrival.told = response
            arrival.told_position = position
            break
    if response.ok and call.answered < 0:
        call.answered = position
