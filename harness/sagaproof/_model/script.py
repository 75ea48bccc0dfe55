"""A script lists the tool calls of an agent. Scripts vary independently of faults."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, NamedTuple

PROMPT = "Carry out the task."
"""The message with which each conversation of an agent begins."""


class Answer(NamedTuple):
    """An argument taken from an earlier result: `field` of the result of step `step`, counted from 1.

    `step` may also be a call id, which refers to the latest result of that call. `field` may be a path, such
    as `order.lines.0.id`. In a text, `#0` is the first word with a digit, and `#0.int` that as a number.
    """

    step: int | str
    field: str


class IfFailed(StrEnum):
    """The agent's reaction to a failed call: give up, or continue with the next one."""

    GIVE_UP = "give up"
    GO_ON = "go on"


class ToolCall(NamedTuple):
    """One tool call of the agent. `call_id` is the id that the model would send.

    `if_failed` applies to any result but "ok". It is an `IfFailed`, or fallback calls to make before
    continuing. In a turn with several calls, the agent continues only if all failed ones allow it.
    """

    tool: str
    args: Mapping[str, Any]
    call_id: str = ""
    if_failed: IfFailed | tuple[ToolCall, ...] = IfFailed.GIVE_UP

    @property
    def tolerates(self) -> bool:
        """Whether the agent continues after this call fails."""
        return self.if_failed is not IfFailed.GIVE_UP


class Wait(NamedTuple):
    """The agent waits for this many seconds of virtual time."""

    seconds: float


class OtherWrite(NamedTuple):
    """Another client calls `operation` (SYSTEM.OPERATION), without involving the saga."""

    operation: str
    args: Mapping[str, Any]


type Turn = ToolCall | tuple[ToolCall, ...] | Wait | OtherWrite
"""One element of a script: a call, parallel calls, a wait or another client's write."""


class AfterRestart(StrEnum):
    """The agent's behaviour after a crash: repeat its calls with the same call ids, or give up."""

    GO_ON = "go on"
    GIVE_UP = "give up"


@dataclass(frozen=True, slots=True)
class Script:
    """The calls of an agent. With `give_up_after`, it gives up after that many.

    A tuple inside `calls` is one turn of parallel calls. `after_restart` is an `AfterRestart`, or the calls
    that the agent makes instead after a crash. `afterwards` are calls that it makes after the end; their
    results are ignored. With `is_cut`, giving up after each call is explored too. An `opaque` script has no
    calls, because the test body makes them.
    """

    name: str
    calls: tuple[Turn, ...] = ()
    give_up_after: int | None = None
    opaque: bool = False
    after_restart: AfterRestart | tuple[ToolCall, ...] = AfterRestart.GO_ON
    afterwards: tuple[ToolCall, ...] = ()
    is_cut: bool = True

    @property
    def tolerates(self) -> bool:
        """Whether the agent continues after any failure, so that runs may differ in their intent."""
        return any(call.tolerates for turn in self.calls for call in calls_of(turn))

    def every_call(self) -> Iterator[ToolCall]:
        """Yield all calls that the agent may make, including fallbacks and those after a restart."""
        anew = self.after_restart if isinstance(self.after_restart, tuple) else ()
        for call in (*(call for turn in self.calls for call in calls_of(turn)), *anew, *self.afterwards):
            yield call
            yield from call.if_failed if isinstance(call.if_failed, tuple) else ()

    @property
    def repeats(self) -> bool:
        """Whether the agent may request the same more than once, with different call ids."""
        calls = list(self.every_call())
        return len({(call.tool, repr(call.args)) for call in calls}) < len(calls)

    @property
    def until_a_crash(self) -> Script:
        """A key that is equal for scripts that differ only in their name and in `after_restart`."""
        return replace(self, name="", after_restart=AfterRestart.GO_ON)

    def endings(self) -> tuple[Script, ...]:
        """Return this script, and a variant that gives up after each of its calls.

        A script with different calls after a restart has no variants. Up to the crash it equals the ordinary
        script, and a crash during compensation is reached with two faults.
        """
        is_other = self.give_up_after is not None or self.after_restart is not AfterRestart.GO_ON
        if self.opaque or is_other or not self.is_cut:
            return (self,)
        cut = (
            replace(self, name=f"{self.name}, given up after {i}", give_up_after=i)
            for i in range(1, len(self.calls) + 1)
        )
        return (self, *cut)


def calls_of(turn: Turn) -> tuple[ToolCall, ...]:
    """Return the calls of a turn. A single `ToolCall` is itself a tuple, so it needs wrapping."""
    if isinstance(turn, ToolCall):
        return (turn,)
    return () if isinstance(turn, Wait | OtherWrite) else turn


OPAQUE = Script("opaque", opaque=True)
