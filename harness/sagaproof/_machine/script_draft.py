"""The script that rules append to, and the faults armed for it. Nothing runs until it is complete.

An armed fault targets the n-th next call attempt that it applies to. It is bound to a point by running the
script with the faults bound so far. A fault whose attempt never happens does not enter the plan.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from sagaproof._machine.run_script import Place, Trials
from sagaproof._model.event import Answered, Asked
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection
from sagaproof._model.script import (
    AfterRestart,
    Answer,
    IfFailed,
    OtherWrite,
    Script,
    ToolCall,
    Turn,
    Wait,
    calls_of,
)

__all__ = ["THE_END", "UNKNOWN", "AnswerOf", "Asking", "Draft", "bound"]


ARMS_MAX = 2
"""The most faults in one example. Without a bound a right saga fails too: no undo is tried for ever."""

UNKNOWN = "nobody"
"""An id that nothing has."""

THE_END: Final = 10**9
"""A place behind all turns."""

Asking = tuple[str, Mapping[str, Any]]
"""A tool and arguments; some of these may be an `AnswerOf`."""


class Arm(NamedTuple):
    """A fault that lasts for `times` arrivals, at the `nth` (from 0) that it fits after a call was asked for.

    `after` is the id of that call; empty if the fault was armed when all calls had been made.
    """

    fault: str
    times: int
    nth: int
    after: str


def bound(trials: Trials, script: Script, arms: Sequence[Arm], twin: History) -> History:
    """The run of a script with its arms, as far as they are reached: its plan is what became of them."""
    history, plan = twin, EMPTY
    for arm in arms:
        injection = _bound(arm, trials.places(history), _since(arm, history))
        if injection is not None:
            plan = plan.plus(injection)
            history = trials.run(script, plan, twin)
    return history


def _bound(arm: Arm, places: Sequence[Place], since: int) -> Injection | None:
    left = arm.nth
    for place in places:
        if place.at < since:
            continue
        for injection in place.fitting:
            if injection.fault == arm.fault and injection.times == arm.times:
                if left == 0:
                    return injection
                left -= 1
    return None


def _since(arm: Arm, history: History) -> int:
    """The position from which arrivals count."""
    last = 0
    for at, event in enumerate(history.events):
        if isinstance(event, Asked):
            if event.call_id == arm.after:
                return at
            last = at
        elif isinstance(event, Answered):
            last = at
    return last if not arm.after else len(history.events)


@dataclass(frozen=True, slots=True)
class AnswerOf:
    """An argument that is a field of what the latest call of a tool was answered, if there was one."""

    tool: str
    field: str


@dataclass(slots=True)
class Draft:
    """What was decided so far.

    `known` are the turns of a script to go by. `arms` are faults for what comes; their calls are named by
    their ids. `rule_of` says by which rule each call came about.
    """

    known: Sequence[Turn] = ()
    turns: list[Turn] = field(default_factory=list)
    given_up: bool = False
    after_restart: AfterRestart | tuple[ToolCall, ...] = AfterRestart.GO_ON
    afterwards: list[ToolCall] = field(default_factory=list)
    _followed: int = 0
    _arms: list[tuple[str, int, int, int]] = field(default_factory=list)
    _ids: int = 0
    rules: list[str] = field(default_factory=list)
    rule_of: dict[str, str] = field(default_factory=dict)

    @property
    def coming(self) -> Sequence[Turn]:
        """What of the known script is still to come."""
        return self.known[self._followed :]

    def follow(self, turns: int) -> None:
        """Take over so many turns of the known script, as far as it goes."""
        coming = self.coming[:turns]
        self._followed += len(coming)
        self.append(*coming)

    def call(self, asking: Asking, call_id: str = "", if_failed: IfFailed = IfFailed.GIVE_UP) -> ToolCall:
        """A call with a new id unless it is given one; its arguments are bound to the calls so far."""
        tool, args = asking
        if not call_id:
            self._ids += 1
            call_id = f"c{self._ids}"
        self.rule_of.setdefault(call_id, self.rules[-1] if self.rules else "")
        return ToolCall(tool, {name: self._bound(value) for name, value in args.items()}, call_id, if_failed)

    def _bound(self, value: Any) -> Any:
        if not isinstance(value, AnswerOf):
            return value
        ids = [call.call_id for call in self.calls if call.tool == value.tool]
        return Answer(ids[-1], value.field) if ids else UNKNOWN

    @property
    def calls(self) -> list[ToolCall]:
        """All calls that are in a turn."""
        return [call for turn in self.turns for call in calls_of(turn)]

    @property
    def last(self) -> ToolCall | None:
        """The call by itself that is the latest turn, unless it was said already what to do if it fails."""
        turn = self.turns[-1] if self.turns and not self.given_up else None
        return turn if isinstance(turn, ToolCall) and not turn.tolerates else None

    def if_last_fails(self, then: IfFailed | tuple[ToolCall, ...]) -> None:
        """Say what the agent does if the latest call fails."""
        last = self.last
        assert last is not None
        self.turns[-1] = last._replace(if_failed=then)

    def append(self, *turns: Turn) -> None:
        """Decide on what comes next."""
        self.turns.extend(turns)
        for turn in turns:
            for call in calls_of(turn):
                self.rule_of.setdefault(call.call_id, self.rules[-1] if self.rules else "")

    @property
    def waits(self) -> int:
        """How often it lets time pass."""
        return sum(isinstance(turn, Wait) for turn in self.turns)

    def wait(self, seconds: float) -> None:
        """Let time pass."""
        self.turns.append(Wait(seconds))

    def other_write(self, operation: str, args: Mapping[str, Any]) -> None:
        """Let somebody else do something."""
        self.turns.append(OtherWrite(operation, args))

    @property
    def may_arm(self) -> bool:
        """Whether there is room for one more fault."""
        return len(self._arms) < ARMS_MAX

    def arm(self, fault: str, times: int, nth: int, place: int | None = None) -> None:
        """Put a fault on what comes from a turn on; without `place`, on what comes after the turns so far."""
        self._arms.append((fault, times, nth, len(self.turns) if place is None else place))

    @property
    def arms(self) -> list[Arm]:
        """The faults, each after the first call that comes behind where it was armed."""
        found = []
        for fault, times, nth, place in self._arms:
            later = [call for turn in self.turns[place:] for call in calls_of(turn)]
            found.append(Arm(fault, times, nth, later[0].call_id if later else ""))
        return found

    def script(self, name: str) -> Script:
        """The script as it stands."""
        return Script(
            name,
            tuple(self.turns),
            give_up_after=len(self.turns) if self.given_up and self.turns else None,
            after_restart=self.after_restart,
            afterwards=tuple(self.afterwards),
        )
