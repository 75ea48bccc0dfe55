"""Serve a runtime's tools over MCP, so that the calls of any client go through a saga."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final
from weakref import WeakSet, WeakValueDictionary

from sagaproof.saga._adapter import FINISH, GIVE_UP, Adapter, offered_tools
from sagaproof.saga._engine.ports import is_async
from sagaproof.saga._journal.keys import id_problem
from sagaproof.saga._turns import Request, Turn
from sagaproof.saga._versions import requires
from sagaproof.saga.aio import AsyncRuntime, AsyncSaga
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import JournalError, Leased
from sagaproof.saga.runtime import Runtime, Saga
from sagaproof.saga.tool import EffectClass, Tool

with requires(__name__, "mcp"):
    from mcp import MCPError, types
    from mcp.server.mcpserver import Context, MCPServer

__all__ = ["server"]

_SAGA_ID: Final = "sagaproof/saga"
_CALL_ID: Final = "sagaproof/call_id"
_TURN: Final = "sagaproof/turn"

_LOG: Final = logging.getLogger("sagaproof.saga")


def server(
    runtime: Runtime | AsyncRuntime,
    saga: str | Callable[[Context[Any, Any]], str] | None = None,
    *,
    deduplicate: bool = False,
    **options: Any,
) -> MCPServer[Any]:
    """Return a server that offers the runtime's tools, `give_up` and `finish`.

    The server recovers open sagas when it starts. The first request for a saga starts or resumes it, and it
    runs until the client calls `finish` or `give_up`. A request may carry a call id in
    `_meta["sagaproof/call_id"]`, which makes it safe to send again. If ids recur, it names its turn in
    `_meta["sagaproof/turn"]`. A `JournalError` becomes a protocol error, not a tool result.

    Args:
        runtime: Runs the sagas.
        saga: The id of the saga for all requests, or a function that returns it for a request's `Context`.
            By default each request names its saga in `_meta["sagaproof/saga"]`.
        deduplicate: Return the recorded result for a compensable or irreversible call that has the same
            arguments as a successful one of its saga, whatever its call id.
        options: Passed to `MCPServer`, such as `name` and `instructions`.

    Raises:
        ToolMistake: If one of the runtime's tools is named `give_up` or `finish`.
    """
    given: object = runtime
    if not isinstance(given, Runtime | AsyncRuntime):
        raise SagaMisuse(f"{runtime!r} is not a runtime. Pass a Runtime or an AsyncRuntime")
    return _SagaServer(runtime, saga, options, deduplicate=deduplicate)


class _SagaServer(MCPServer[Any]):
    """Adds a runtime's tools to those that are registered in the usual way."""

    def __init__(
        self,
        runtime: Runtime | AsyncRuntime,
        saga: str | Callable[[Context[Any, Any]], str] | None,
        options: dict[str, Any],
        *,
        deduplicate: bool,
    ) -> None:
        self._runtime = runtime
        self._saga = saga
        self._adapt = partial(Adapter, endings=(GIVE_UP, FINISH), deduplicate=deduplicate)
        self._saga_tools = offered_tools(runtime.tools, (GIVE_UP, FINISH))
        self._running: dict[str, Adapter] = {}
        self._opened: WeakSet[Adapter] = WeakSet()
        self._resuming: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._own_lifespan = options.pop("lifespan", None)
        super().__init__(lifespan=self._recover_first, **options)

    async def list_tools(self) -> list[types.Tool]:
        """List the runtime's tools, then the others."""
        listed = [_describe(tool) for tool in self._saga_tools.values()]
        return listed + [tool for tool in await super().list_tools() if tool.name not in self._saga_tools]

    async def call_tool(
        self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None = None
    ) -> types.CallToolResult | types.InputRequiredResult:
        """Execute a call of the runtime's tools on the saga of its request, and any other as usual."""
        if name not in self._saga_tools:
            return await super().call_tool(name, arguments, context)
        meta: Mapping[str, Any] = {} if context is None else context.request_context.meta or {}
        saga = self._saga_id(context, meta)
        call_id = None if meta.get(_CALL_ID) is None else _valid_id(meta[_CALL_ID], f"_meta[{_CALL_ID!r}]")
        turn = _turn(Request(call_id, name, arguments), meta.get(_TURN))
        try:
            adapter = await self._adapter(saga)
            result = await adapter.acall(name, arguments, call_id, turn)
        except JournalError as error:
            self._running.pop(saga, None)  # the next request resumes it from the journal
            _LOG.exception("the saga %r cannot continue", saga)
            message = f"the saga {saga!r} cannot continue ({type(error).__name__}); see the server's log"
            raise MCPError(types.INTERNAL_ERROR, message) from error
        finally:
            self._stop_driving(self._running.get(saga))
        if adapter.saga.ending is not None:
            self._running.pop(saga, None)
        return types.CallToolResult(content=[types.TextContent(text=result.text)], is_error=not result.ok)

    def _saga_id(self, context: Context[Any, Any] | None, meta: Mapping[str, Any]) -> str:
        if isinstance(self._saga, str):
            return self._saga
        if self._saga is not None and context is not None:
            return _valid_id(self._saga(context), "the saga id of this request")
        if _SAGA_ID not in meta:
            raise MCPError(
                types.INVALID_PARAMS,
                f"the request names no saga. Send its id in _meta[{_SAGA_ID!r}], or pass saga= to server()",
            )
        return _valid_id(meta[_SAGA_ID], f"_meta[{_SAGA_ID!r}]")

    async def _adapter(self, saga: str) -> Adapter:
        async with self._resuming.setdefault(saga, asyncio.Lock()):
            if saga not in self._running:
                self._running[saga] = await self._resume(saga)
            return self._running[saga]

    async def _resume(self, saga: str) -> Adapter:
        """Resume a saga, or serve the one that the application has opened in the same runtime."""
        try:
            return self._shared(await _run(self._runtime.resume, saga))
        except Leased:
            with suppress(SagaMisuse):  # its first record is still being written
                found = await _run(self._runtime.saga, saga)
                if found._core.driver is not None:  # noqa: SLF001 - otherwise another runner holds it
                    return self._adapt(found)
            raise

    def _shared(self, saga: Saga | AsyncSaga) -> Adapter:
        """Serve a saga that the server has opened itself."""
        adapter = self._adapt(saga)
        self._opened.add(adapter)
        self._stop_driving(adapter)
        return adapter

    def _stop_driving(self, adapter: Adapter | None) -> None:
        """Between requests, let the application resume a saga, as it does to end an abandoned one."""
        if adapter is not None and adapter in self._opened:
            adapter.saga._core.driver = None  # noqa: SLF001 - `close` would also release the lease

    @asynccontextmanager
    async def _recover_first(self, _server: MCPServer[Any]) -> AsyncIterator[Any]:
        """Recover inside the caller's lifespan, which may open what the tools need."""
        async with nullcontext({}) if self._own_lifespan is None else self._own_lifespan(self) as state:
            try:
                for saga in await _run(self._runtime.recover):
                    self._running.setdefault(saga.id, self._shared(saga))
            except ExceptionGroup:  # the other sagas can still be served
                _LOG.exception("some sagas could not be recovered")
            yield state


def _turn(request: Request, name: object) -> Turn | None:
    """Return the turn that a request names. The server sees no conversation, so the name stands for it."""
    if name is None:
        return None
    message = str(name) if isinstance(name, int) else _valid_id(name, f"_meta[{_TURN!r}]")
    return Turn(replace(request, message=message), prompts=[message])


def _describe(tool: Tool) -> types.Tool:
    return types.Tool(
        name=tool.name,
        description=tool.description,
        input_schema=tool.json_schema(),
        annotations=types.ToolAnnotations(read_only_hint=tool.cls is EffectClass.READ),
    )


async def _run(method: Callable[..., Any], *args: Any) -> Any:
    """Call a method of either kind of runtime without blocking the loop."""
    return await (method(*args) if is_async(method) else asyncio.to_thread(method, *args))


def _valid_id(value: object, place: str) -> str:
    problem = id_problem(value) if isinstance(value, str) else "it is not a string"
    if problem is not None:
        raise MCPError(types.INVALID_PARAMS, f"{place} is {value!r}, which is not a valid id: {problem}")
    return str(value)
