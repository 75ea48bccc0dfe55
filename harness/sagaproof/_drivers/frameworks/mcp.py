"""The driver for an MCP server, to which it connects as a client in memory."""

import inspect
import json
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Any, Final

from sagaproof._drivers.frameworks.factory import Factory
from sagaproof._drivers.frameworks.final_response import give_up_arguments
from sagaproof._drivers.frameworks.mcp_client import Connection, connect
from sagaproof._drivers.frameworks.mcp_schemas import remembering_schemas
from sagaproof._drivers.frameworks.messages import (
    GIVE_UP,
    OfferedTool,
    Result,
    ToolOutput,
    has_failure,
    read_result,
)
from sagaproof._drivers.frameworks.stated_failures import Setback
from sagaproof._drivers.protocol import recovered
from sagaproof._drivers.reported_outcome import is_claim
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._model.event import Hint
from sagaproof._model.operation import MCP_RESULT
from sagaproof._model.script import Script, ToolCall
from sagaproof._sandbox.thread_pools import lockstep

_FINISH: Final = "finish"


class McpDriver:
    """Connects to the server of `agent`, or to that of `recover` after a crash."""

    asynchronous = True
    relays = (MCP_RESULT,)

    def __init__(
        self,
        agent: Factory,
        recover: Callable[..., Any] | None,
        set_up: Callable[[WorldHandle], None] | None,
    ) -> None:
        self.restarts = recover is not None
        self._agent = agent
        self._recover = recover
        self._set_up = set_up
        self._offered: dict[str, OfferedTool] = {}
        self._stack: AsyncExitStack | None = None
        self._connection: tuple[Connection, WorldHandle] | None = None

    def __getstate__(self) -> dict[str, Any]:
        """Pickle without the state of a run."""
        return {**vars(self), "_offered": {}, "_stack": None, "_connection": None}

    @property
    def tools(self) -> tuple[OfferedTool, ...]:
        """The tools that the server listed, except those that end the task."""
        return tuple(tool for tool in self._offered.values() if tool.name not in {GIVE_UP, _FINISH})

    @property
    def hints(self) -> dict[str, tuple[Hint, ...]]:
        """The hints in the annotations of each tool."""
        return {name: tool.hints for name, tool in self._offered.items()}

    @property
    def can_roll_back(self) -> bool:
        """Whether the server has a `give_up` tool."""
        return GIVE_UP in self._offered

    @asynccontextmanager
    async def process(self) -> AsyncIterator[None]:
        """Enclose one process of the server, and disconnect at its end."""
        with lockstep(), remembering_schemas():
            try:
                async with AsyncExitStack() as self._stack:
                    yield
            except ExceptionGroup as group:  # the client's task groups wrap whatever passes through them
                error: Exception = group
                while isinstance(error, ExceptionGroup) and len(error.exceptions) == 1:
                    error = error.exceptions[0]
                raise error from error.__cause__

    async def start(self, world: WorldHandle, _script: Script) -> None:
        """Set up the world, and connect."""
        world.state.declare(self.relays)
        if self._set_up is not None:
            self._set_up(world)
        await self._connect(self._agent.build(world), world)

    async def restart(self, world: WorldHandle) -> None:
        """Connect to the server of a new process."""
        recover = self._recover
        await self._connect(
            recovered(recover.build if isinstance(recover, Factory) else recover, world), world
        )

    async def _connect(self, server: Any, world: WorldHandle) -> None:
        assert self._stack is not None
        server = await server if inspect.isawaitable(server) else server
        client = await self._stack.enter_async_context(connect(server))
        self._connection = (client, world)
        listed = await client.list_tools()
        self._offered = {tool["name"]: _offered(tool) for tool in listed}

    async def call(self, call: ToolCall) -> Result:
        """Call a tool. A protocol error is raised, and so counts as unknown."""
        assert self._connection is not None
        client, world = self._connection
        began = len(world.state.log)
        meta = {"sagaproof/call_id": call.call_id} if call.call_id else None
        result = await client.call_tool(
            call.tool, json.loads(json.dumps(dict(call.args), default=str)), meta=meta
        )
        text = "\n".join(part["text"] for part in result["content"] if part["type"] == "text")
        events = world.state.log[began:]
        setback = Setback.of(events, world.state.operations, world.gate.hooks.usual_troubles(call.tool))
        read = partial(read_result, after_failure=has_failure(events), setback=setback)
        structured = result.get("structuredContent")
        reading = read(ToolOutput(text or structured, result["isError"]))
        # A server repeats a plain text as `{"result": text}`.
        if text and structured and reading.is_inferred and structured != {"result": text}:
            reading = _with_structured(reading, read(ToolOutput(structured)))
        return reading._replace(is_unmarked=reading.outcome != "ok" and not result["isError"])

    def call_all(self, _calls: Sequence[ToolCall]) -> None:
        """Have the calls of a turn sent as concurrent requests."""

    async def give_up(self) -> Any:
        """Call the server's `give_up` tool if it has one."""
        tool = self._offered.get(GIVE_UP)
        return (
            Claim.RAISED if tool is None else await self._end(GIVE_UP, give_up_arguments(tool), Claim.RAISED)
        )

    async def claim(self) -> Any:
        """Call the server's `finish` tool if it has one."""
        return await self._end(_FINISH, {}, Claim.COMPLETED) if _FINISH in self._offered else Claim.COMPLETED

    async def _end(self, tool: str, args: Mapping[str, Any], default: Claim) -> Any:
        """Return the outcome that the result of a tool names, or else `default` if the tool succeeded."""
        result = await self.call(ToolCall(tool, args))
        status = result.value.get("status") if isinstance(result.value, dict) else result.value
        if is_claim(status):
            return status
        return default if result.outcome == "ok" else Claim.RAISED


def _with_structured(text: Result, structured: Result) -> Result:
    """Join the readings of both forms of a result. Scripts refer to the value of its text."""
    if structured.outcome == "ok" or structured.value == text.value:
        return text._replace(troubles=(*text.troubles, *structured.troubles))
    return Result("unknown", text.value, f"{text.text}\n{structured.text}")


def _offered(listed: Mapping[str, Any]) -> OfferedTool:
    annotations = listed.get("annotations") or {}
    is_read_only = annotations.get("readOnlyHint")
    writes = None if is_read_only is None else not is_read_only
    hints = _hints_in(annotations)
    return OfferedTool(listed["name"], listed["inputSchema"].copy, writes, hints, listed.get("description"))


def _hints_in(annotations: Mapping[str, Any]) -> tuple[Hint, ...]:
    if annotations.get("readOnlyHint"):
        return ("readOnlyHint",)  # the specification gives the others no meaning beside it
    hints: list[Hint] = []
    if annotations.get("idempotentHint"):
        hints.append("idempotentHint")
    if annotations.get("destructiveHint") is False:
        hints.append("destructiveHint")
    return tuple(hints)
