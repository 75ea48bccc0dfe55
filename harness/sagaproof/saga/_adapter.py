"""Offer a saga's tools to a model, and execute its calls. All framework adapters use this module."""

import asyncio
import json
from collections.abc import AsyncIterator, Collection, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from typing import Any, Final
from uuid import uuid4

from sagaproof.saga._engine import calls, ending
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.ending import Status
from sagaproof.saga._engine.ports import Latch, run_sync, shielded
from sagaproof.saga._journal.state import UndoState
from sagaproof.saga._tools.result import Outcome, Result, refused
from sagaproof.saga._tools.schema import BadArguments
from sagaproof.saga._turns import Turn, saga_call_id
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.errors import SagaMisuse, ToolMistake
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import EffectClass, Tool

_TURN_WINDOW_S: Final = 0.05
"""How long a write waits for the other calls of its turn, if the framework does not list them."""

_ENDINGS: Final = {
    Status.COMPLETED: "The task is complete, and its changes stay.",
    Status.COMPENSATED: "The task was given up, and its changes were undone.",
    Status.ESCALATED: "The task was handed to a person. Some of its changes may remain.",
}


def give_up(reason: str) -> None:
    """Give up the task if it cannot be completed. Your changes are undone, or handed to a person.

    No tool can be called afterwards.
    """


def finish() -> None:
    """Declare the task complete. Call this alone, after all other calls have returned."""


# These two only describe themselves to the model and validate their arguments. `Adapter` executes them.
GIVE_UP: Final = Tool(give_up, effect="convergent")
FINISH: Final = Tool(finish, effect="irreversible")


def offered_tools(tools: Iterable[Tool], endings: Iterable[Tool]) -> dict[str, Tool]:
    """Return a saga's tools and those that end it, by name. Raise `ToolMistake` if two names clash."""
    offered = {tool.name: tool for tool in tools}
    for tool in endings:
        if offered.setdefault(tool.name, tool) is not tool:
            raise ToolMistake(
                f"tool {tool.name!r} has the name of the tool with which the model ends the saga. "
                "Pass another name=... to it"
            )
    return offered


def parse_arguments(arguments: str) -> object:
    """Return the arguments of a call; None if they are not JSON."""
    try:
        return json.loads(arguments or "{}")
    except ValueError, RecursionError:
        return None


class Adapter:
    """Executes a model's tool calls on one saga, one at a time or concurrently.

    Frameworks execute the calls of a turn separately, in any order. To refuse an irreversible call next to
    another write, as `Saga.call_all` does, each call is given its `turn`. That also tells a replay from
    a new call with the same id. Without it, an id names one call in the whole saga.

    With `deduplicate`, a compensable or irreversible call that equals a successful one gets its result.
    """

    def __init__(
        self, saga: Saga | AsyncSaga, endings: Iterable[Tool] = (GIVE_UP,), *, deduplicate: bool = False
    ) -> None:
        given: object = saga
        if not isinstance(given, Saga | AsyncSaga):
            raise SagaMisuse(
                f"{saga!r} is not a saga. Pass the result of runtime.resume(id), awaited for an AsyncRuntime"
            )
        self.saga = saga
        self._deduplicates = deduplicate
        self.tools = offered_tools(saga.tools, endings)
        self._core = saga._core  # noqa: SLF001 - the public `call` has no parameter for the turn
        self._overlaps: dict[object, tuple[str, str, dict[str, str]]] = {}
        self._last_in_line: Latch | None = None

    def call(self, name: str, args: object, call_id: str | None, turn: Turn | None) -> Result:
        """Execute a call in this thread. Raise `SagaMisuse` if the saga is async."""
        if isinstance(self.saga, AsyncSaga):
            raise SagaMisuse(
                f"tool {name!r} of the async saga {self.saga.id!r} was called synchronously. "
                "Run the agent with await, or use Runtime instead of AsyncRuntime"
            )
        call_id = self._call_id(name, args, call_id, turn)
        listed = None if turn is None else turn.tools
        return self._execute_sync(name, args, call_id, listed or ())

    async def acall(self, name: str, args: object, call_id: str | None, turn: Turn | None = None) -> Result:
        """Execute a call without blocking the loop. Unless `turn` lists its tools, overlaps define it."""
        if isinstance(self.saga, Saga):  # its threads hold its lock while they write to the journal
            call_id = await asyncio.to_thread(self._call_id, name, args, call_id, turn)
        else:
            call_id = self._call_id(name, args, call_id, turn)
        listed = None if turn is None else turn.tools
        if listed is not None or not self._is_write(name):
            return await self._execute_async(name, args, call_id, listed or ())
        with self._overlapping(name, call_id) as names:
            await asyncio.sleep(_TURN_WINDOW_S)
            return await self._execute_async(name, args, call_id, list(names.values()))

    def _call_id(self, name: str, args: object, call_id: str | None, turn: Turn | None) -> str:
        if not call_id:
            return _new_call_id()
        if turn is None or not isinstance(args, Mapping):
            return call_id
        return saga_call_id(self._core, self.tools[name], args, call_id, turn)

    def _execute_sync(self, name: str, args: object, call_id: str, turn: Collection[str]) -> Result:
        return run_sync(self._execute(name, args, call_id, turn))

    @contextmanager
    def _overlapping(self, name: str, call_id: str) -> Iterator[dict[str, str]]:
        """Collect the tool name of every write that overlaps this block, including its own, by call id."""
        token, names = object(), {call_id: name}
        for other_id, other_name, other_names in self._overlaps.values():
            names[other_id], other_names[call_id] = other_name, name
        self._overlaps[token] = (call_id, name, names)
        try:
            yield names
        finally:
            del self._overlaps[token]

    async def _execute_async(self, name: str, args: object, call_id: str, turn: Collection[str]) -> Result:
        if isinstance(self.saga, Saga):
            return await asyncio.to_thread(self._execute_sync, name, args, call_id, turn)
        work = self._execute(name, args, call_id, turn)
        return await (shielded(work) if self.tools[name] in {GIVE_UP, FINISH} else work)

    async def _execute(self, name: str, args: object, call_id: str, turn: Collection[str]) -> Result:
        if not isinstance(args, Mapping):
            return refused(f"{name} was not called: its arguments are not a JSON object")
        tool, alone = self.tools[name], sum(map(self._is_write, turn)) < 2
        if tool in {GIVE_UP, FINISH}:
            return await self._end(tool, args, alone=alone)
        call = Call(name, args, call_id)
        if tool.cls in {EffectClass.CONVERGENT, EffectClass.REVERSIBLE}:
            # Two of these may write the same field. If they overlapped, they could be applied in another
            # order than the journal's, and undoing them in reverse would then restore the wrong value.
            async with self._in_line():
                return await calls.call(self._core, call)
        if self._deduplicates and tool.cls is not EffectClass.READ:
            # A client that has timed out asks again while its first call is still running.
            async with self._in_line():
                return await calls.call(self._core, self._with_earlier_id(tool, call), alone=alone)
        return await calls.call(self._core, call, alone=alone)

    def _with_earlier_id(self, tool: Tool, call: Call) -> Call:
        """Give a call the id of an equal one that has succeeded, so that it gets the recorded result."""
        try:
            _, args = tool.schema.check(call.args)
        except BadArguments:
            return call  # the saga refuses it
        with self._core.lock:
            for step in self._core.state.steps.values():
                is_in_place = step.outcome is Outcome.OK and step.undo_state is UndoState.NONE
                if is_in_place and step.tool == tool.name and tool.schema.is_same_call(step.args, args):
                    return replace(call, call_id=step.call_id)
        return call

    @asynccontextmanager
    async def _in_line(self) -> AsyncIterator[None]:
        """Wait until the calls that came earlier have left this context."""
        done = self._core.config.port.latch()
        with self._core.lock:
            earlier, self._last_in_line = self._last_in_line, done
        try:
            if earlier is not None:
                await earlier.wait()
            yield
        finally:
            done.open()

    async def _end(self, tool: Tool, args: Mapping[str, Any], *, alone: bool) -> Result:
        try:
            kwargs, _ = tool.schema.check(args)
        except BadArguments as error:
            return refused(f"{tool.name} was not called: {error}")
        if tool is GIVE_UP:
            await ending.give_up(self._core, self._cause(kwargs["reason"]))
        elif not alone:
            return refused(f"{tool.name} was not called: call it alone, when the other calls have returned")
        elif self.saga.waits:
            return refused(f"{tool.name} was not called: repeat the call that needs approval, or give up")
        else:
            await ending.finish(self._core)
        status = ending.require_ending(self._core).status
        return Result(Outcome.OK, {"status": status.value, "detail": _ENDINGS[status]})

    def _cause(self, reason: str) -> str:
        """Add the last error to the model's reason, which may paraphrase or omit it."""
        error = ending.last_error(self._core)
        return reason if error is None or error in reason else f"{reason} (last error: {error})".lstrip()

    def _is_write(self, name: str) -> bool:
        return name in self.tools and self.tools[name].cls is not EffectClass.READ


def _new_call_id() -> str:
    """Return an id that, unlike the saga's own counter, is not used again after a restart."""
    return f"call_{uuid4().hex}"
