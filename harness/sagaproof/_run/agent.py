"""Play the agent of one process: follow a script, and log each tool call and its result.

An `Agent` does not execute calls. It yields them turn by turn, so that either side can be in control: `feed`
passes them to a dispatcher, and a framework asks for them through its model.
"""

import asyncio
from collections.abc import Generator, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, Self

from sagaproof._drivers.frameworks.messages import GIVE_UP, OfferedTool, Result
from sagaproof._inject.live import Progress
from sagaproof._inject.logical_calls import RequestedCall
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import GaveUp, Hint, ToolRequested, ToolReturned
from sagaproof._model.operation import Operation
from sagaproof._model.result_paths import value_at
from sagaproof._model.script import AfterRestart, Answer, OtherWrite, Script, ToolCall, Wait, calls_of
from sagaproof._run.concurrent_writes import apply_concurrent_write
from sagaproof._run.unmodelled import note_unusable_response
from sagaproof.errors import UsageError

_FAILED: Final = sentinel("_FAILED")
"""The result of a call that gave the agent nothing to use."""

Turns = Generator[list[ToolCall], None, bool]
"""Yields the calls of each turn, and returns whether the agent continues."""


class MissingField(UsageError):
    """An `Answer` names a field that the result of its step does not have."""


class Agent:
    """The agent of one process, with the results that it has received so far.

    Iterate over `turns`, and `receive` the result of each call before asking for the next turn. When the
    iteration ends, `gives_up` says how the saga should end.

    The agent gives up after a failed call, unless the script tolerates it. It also gives up if the saga is
    cancelled during a call, or if a fault removes a field that a later call needs.
    """

    def __init__(self, world: WorldHandle, script: Script) -> None:
        self.gives_up = self.has_begun = False
        self.repeats_calls = True
        """Whether it makes the calls of its script, as opposed to others or none after a restart."""
        self.is_catching_up = False
        """Set while it goes through turns that a checkpoint has kept. Waits and other writes are skipped."""
        self.can_roll_back = True
        """Whether it has a `give_up` to call."""
        self.hints: Mapping[str, tuple[Hint, ...]] = {}
        self._made: list[Sequence[ToolCall]] = []
        self._forgotten = self._reruns = 0
        self._offered: Sequence[OfferedTool] | None = None
        self._world = world
        self._fixed = script
        self._live = world.gate.hooks.live
        self._results: list[Any] = []
        self._first = self._turn_start = 0
        self._by_id: dict[str, int] = {}
        self._waiting: dict[int, RequestedCall] = {}

    @classmethod
    def after_crash(cls, world: WorldHandle, script: Script) -> Self:
        """Return the agent of a restarted process, which does what `after_restart` says."""
        agent = cls(world, script)
        script = agent._script
        agent.repeats_calls = script.after_restart is AfterRestart.GO_ON
        if script.after_restart is AfterRestart.GIVE_UP:
            agent._fixed, agent._live, agent.gives_up = Script(script.name), None, True
        elif isinstance(script.after_restart, tuple):
            agent._fixed, agent._live = replace(script, calls=script.after_restart, give_up_after=None), None
        return agent

    @property
    def offered(self) -> Sequence[OfferedTool] | None:
        """The tools that its model can call now. A turn is empty while it waits for others."""
        return self._offered

    @offered.setter
    def offered(self, tools: Sequence[OfferedTool]) -> None:
        self._offered = tools
        self.can_roll_back = any(tool.name == GIVE_UP for tool in tools)
        if self._live is not None:
            self._live.note_offer(frozenset(tool.name for tool in tools))

    @property
    def _script(self) -> Script:
        return self._fixed if self._live is None else self._live.script

    def turns(self) -> Iterator[list[ToolCall]]:
        """Yield the calls of each turn, with their arguments resolved. They are logged as requested."""
        self.has_begun, number = True, 0
        if self.gives_up:  # at once, after a restart
            self._log(GaveUp(self._now))
        self._wait_if_last(number)
        while number < len(self._script.calls):
            number += 1
            continues = (yield from self._turn(number)) and (yield from self._repeat_forgotten())
            self._after_turn()
            if continues:
                self._wait_if_last(number)
            if not continues or self._script.give_up_after == number:
                self._give_up()
                return

    def turns_afterwards(self) -> Iterator[list[ToolCall]]:
        """Yield the calls that the agent makes after the saga has ended. Their results are ignored."""
        made = 0
        while True:
            if self._live is not None and made == len(self._script.afterwards):
                self._live.extend(self._progress(ended=True))
            if made == len(self._script.afterwards):
                return
            made += 1
            yield from self._ask(self._script.afterwards[made - 1 : made], after_end=True)
            self._after_turn()

    def receive(self, index: int, result: Any) -> None:
        """Log the result of the call at this index of the current turn: a value or an exception."""
        step = self._first + index + 1
        outcome = _outcome(result)
        text = str(getattr(result, "text", result)) if outcome != "ok" else ""
        is_inferred = isinstance(result, Result) and result.is_inferred
        is_unmarked = isinstance(result, Result) and result.is_unmarked
        troubles = result.troubles if isinstance(result, Result) else ()
        self._log(ToolReturned(self._now, step, outcome, text, is_inferred, is_unmarked, troubles))
        request = self._waiting.pop(step)
        if outcome != "ok" and self._first + 1 == len(self._results):  # it is alone in its turn
            state = self._world.state
            note_unusable_response(
                state, state.log[self._turn_start :], text, has_faults=bool(self._world.gate.plan)
            )
        if outcome == "ok":
            self._world.gate.actor.calls.requested.mark_succeeded(request)
            has_value = hasattr(result, "outcome") and hasattr(result, "value")
            self._results[step - 1] = result.value if has_value else result

    @property
    def has_only_successes(self) -> bool:
        """Whether each of its calls so far has succeeded."""
        return not any(result is _FAILED for result in self._results)

    def relay(self, operation: Operation) -> bool:
        """Pass results of the current turn on to the model, and return whether they arrive."""
        return self._world.gate.relay(operation, self._turn_start)

    def forget(self, turns: int) -> None:
        """Forget the latest turns, which have all succeeded, and make their calls again."""
        self._forgotten = turns
        self._reruns += 1

    def _repeat_forgotten(self) -> Turns:
        """Repeat the forgotten turns as the same steps. The agent gives up if one fails this time."""
        due: list[Sequence[ToolCall]] = []
        while self._forgotten or due:
            for _ in range(self._forgotten):
                due.insert(0, self._made.pop())
                del self._results[-len(due[0]) :]
            self._forgotten = 0
            turn = due.pop(0)
            if not (yield from self._ask(turn, rerun=self._reruns)) or self._failed(turn):
                return False
        return True

    def cancelled(self) -> None:
        """Log that the calls of this turn were cancelled, with unknown results, and give up."""
        for step in sorted(self._waiting):
            self._log(ToolReturned(self._now, step, "unknown", "cancelled"))
        self._waiting.clear()
        self._results[self._first :] = [_FAILED] * (len(self._results) - self._first)
        self._world.gate.actor.calls.requested.end()
        task = asyncio.current_task()
        if task is not None:
            task.uncancel()
        self._after_turn()
        self._give_up()

    def _give_up(self) -> None:
        if not self.gives_up and not self._world.gate.actor.process.dead:
            self._log(GaveUp(self._now))
        self.gives_up = True

    def _turn(self, number: int) -> Turns:
        turn = self._script.calls[number - 1]
        if self.is_catching_up and isinstance(turn, Wait | OtherWrite):
            return True
        if isinstance(turn, Wait):
            self._world.gate.actor.process.raise_if_dead()
            self._world.gate.advance_time(turn.seconds)
            return True
        if isinstance(turn, OtherWrite):
            apply_concurrent_write(self._world, turn, number)
            return True
        if not (yield from self._ask(calls_of(turn))):
            return False
        if any(not call.tolerates for call in self._failed(calls_of(turn))):
            self._wait_if_last(number, failed=True)
        return (yield from self._react(calls_of(self._script.calls[number - 1])))

    def _react(self, calls: Sequence[ToolCall]) -> Turns:
        """Make the fallback calls of those that have just failed."""
        for call in self._failed(calls):
            if not call.tolerates:
                return False
            for instead in call.if_failed if isinstance(call.if_failed, tuple) else ():
                if not (yield from self._ask([instead])) or not (yield from self._react([instead])):
                    return False
        return True

    def _failed(self, calls: Sequence[ToolCall]) -> list[ToolCall]:
        results = self._results[self._first :]
        return [call for call, result in zip(calls, results, strict=True) if result is _FAILED]

    def _ask(self, turn: Sequence[ToolCall], *, after_end: bool = False, rerun: int = 0) -> Turns:
        """Request the calls of one turn. Return False if one of them lacks an argument."""
        try:
            calls = [self._with_results(call) for call in turn]
        except UsageError:
            if not self._world.gate.plan and self.has_only_successes:
                raise
            return False
        while not self._is_offered(calls):
            yield []
        self._made.append(turn)
        self._first, self._turn_start = len(self._results), len(self._world.state.log)
        self._results += [_FAILED] * len(calls)
        for step, call in enumerate(calls, start=self._first + 1):
            request = ToolRequested(self._now, step, call.tool, call.args, call.call_id, after_end)
            hints = self.hints.get(call.tool, ())
            self._log(request._replace(can_roll_back=self.can_roll_back, rerun=rerun, hints=hints))
            self._waiting[step] = RequestedCall(call.call_id or step, call.tool, repr(call.args))
        self._world.gate.actor.calls.requested.begin(self._waiting.values())
        yield calls
        self._world.gate.actor.calls.requested.end()
        self._by_id |= {c.call_id: step for step, c in enumerate(calls, start=self._first + 1) if c.call_id}
        return True

    def _is_offered(self, calls: Sequence[ToolCall]) -> bool:
        if self.offered is None or self.is_catching_up:
            return True
        names = {tool.name for tool in self.offered}
        return all(call.tool in names for call in calls)

    def _after_turn(self) -> None:
        gate = self._world.gate
        if gate.hooks.after_turn is not None and not gate.actor.process.dead:
            gate.hooks.after_turn()

    def _wait_if_last(self, number: int, *, failed: bool = False) -> None:
        """Let a live script decide what follows its last turn."""
        if self._live is not None and number == len(self._script.calls):
            self._live.extend(self._progress(failed=failed))

    def _progress(self, *, failed: bool = False, ended: bool = False) -> Progress:
        self._world.gate.actor.process.raise_if_dead()
        results = {call_id: self._results[step - 1] for call_id, step in self._by_id.items()}
        successes = {call_id: result for call_id, result in results.items() if result is not _FAILED}
        return Progress(successes, failed, ended)

    def _with_results(self, call: ToolCall) -> ToolCall:
        """Return the call with each `Answer` argument replaced by the result of an earlier step."""
        args = {name: self._lookup(v) if isinstance(v, Answer) else v for name, v in call.args.items()}
        return call._replace(args=args)

    def _lookup(self, value: Answer) -> Any:
        results = self._results
        step = self._by_id.get(value.step, len(results) + 1) if isinstance(value.step, str) else value.step
        if step < 1:
            raise UsageError(f"the steps of a script are counted from 1, not {step}")
        if step > len(results):
            raise UsageError(f"the script uses the result of step {value.step} before that step has run")
        result = results[step - 1]
        try:
            return value_at(result, value.field)
        except LookupError as error:
            said = "no result to continue with" if result is _FAILED else repr(result)
            raise MissingField(
                f"step {value.step} returned {said}, which has no {value.field!r}",
                advice="Name a field of the result in Answer(step, field).",
            ) from error

    def _log(self, event: ToolRequested | ToolReturned | GaveUp) -> None:
        self._world.gate.actor.process.raise_if_dead()
        self._world.state.log.append(event)

    @property
    def _now(self) -> float:
        return self._world.clock.elapsed


def _outcome(result: Any) -> str:
    """Return `ok`, `failed` or `unknown` by the result's `outcome`. A plain exception is unknown."""
    said = getattr(result, "outcome", None)
    if said is None:
        return "unknown" if isinstance(result, Exception) else "ok"
    word = str(getattr(said, "value", said)).lower()
    return next((known for known in ("ok", "failed") if word.startswith(known)), "unknown")
