"""Connect in memory to a server of `mcp` 1.x or 2.x, or of `fastmcp`.

Results are returned as the JSON of the protocol, whose names, unlike those of the SDK's classes, are the same
in all versions.
"""

import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import Any, Final

import anyio
import mcp
from mcp.server import Server
from mcp.shared import memory

from sagaproof._sandbox.patching import require
from sagaproof.errors import UsageError

_SDK: Final[Any] = mcp
"""For the names that only some versions have."""

_HAS_CLIENT: Final = hasattr(mcp, "Client")
"""Version 2 has a client that accepts a server. Version 1 only has sessions."""


class Connection:
    """The requests that a client sends to use a server's tools. A protocol error is raised."""

    def __init__(self, client: Any) -> None:
        self._client = client

    async def list_tools(self) -> list[dict[str, Any]]:
        """Return the tools of all pages."""
        page = await self._list_page(None)
        tools = list(page["tools"])
        while page.get("nextCursor") is not None:
            page = await self._list_page(page["nextCursor"])
            tools += page["tools"]
        return tools

    async def call_tool(
        self, name: str, arguments: Mapping[str, Any], meta: Mapping[str, Any] | None = None
    ) -> dict[str, Any]:
        """Call a tool, and return its result."""
        if _HAS_CLIENT:
            return _as_json(await self._client.call_tool(name, arguments, meta=meta))
        params = {"name": name, "arguments": arguments, "_meta": meta}
        return await self._send("tools/call", params, _SDK.types.CallToolResult)

    async def _list_page(self, cursor: str | None) -> dict[str, Any]:
        if _HAS_CLIENT:
            return _as_json(await self._client.list_tools(cursor=cursor))
        return await self._send("tools/list", {"cursor": cursor}, _SDK.types.ListToolsResult)

    async def _send(self, method: str, params: Mapping[str, Any], result_type: type) -> dict[str, Any]:
        """Send a request on a session of version 1, whose own methods only accept `_meta` from 1.19 on."""
        given = {name: value for name, value in params.items() if value is not None}
        request = _SDK.types.ClientRequest.model_validate({"method": method, "params": given})
        return _as_json(await self._client.send_request(request, result_type))


def _as_json(result: Any) -> dict[str, Any]:
    return dict(result.model_dump(mode="json", by_alias=True))


@asynccontextmanager
async def connect(server: Any) -> AsyncIterator[Connection]:
    """Start a server, with its lifespan, and connect to it. Raises `UsageError` for any other value."""
    async with AsyncExitStack() as stack:
        if _is_instance(server, "fastmcp", "FastMCP"):
            # From 2.13 on, the low-level server does not enter the lifespan itself.
            if hasattr(server, "_lifespan_manager"):
                await _enter_with_normal_exit(stack, require(server, "_lifespan_manager")())
            server = require(server, "_mcp_server")
        elif _is_instance(server, "mcp.server.fastmcp", "FastMCP"):
            server = require(server, "_mcp_server")
        elif not isinstance(server, Server) and not _is_instance(server, "mcp.server.mcpserver", "MCPServer"):
            raise UsageError(
                f"agents.mcp() got {server!r}, which is not an MCP server",
                advice="Pass or return a FastMCP, an MCPServer or a low-level Server.",
            )
        client = _SDK.Client(server) if _HAS_CLIENT else _session(server)
        yield Connection(await stack.enter_async_context(client))


def _is_instance(value: object, module: str, name: str) -> bool:
    """Test for a class that may not be installed. If it has an instance, its module is already imported."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


async def _enter_with_normal_exit(stack: AsyncExitStack, lifespan: AbstractAsyncContextManager[Any]) -> None:
    """Enter fastmcp's lifespan, and hide from it how the run ends.

    After an exception, fastmcp 2 takes the lifespan to be still running, so that a server which is shared by
    all runs would never enter it again.
    """
    await lifespan.__aenter__()
    stack.push_async_callback(lifespan.__aexit__, None, None, None)


@asynccontextmanager
async def _session(server: Any) -> AsyncIterator[Any]:
    open_session = require(memory, "create_connected_server_and_client_session")
    async with open_session(server) as session, anyio.create_task_group() as tasks:
        # An early session stops receiving until somebody has read each notification, such as a log message.
        if hasattr(session, "incoming_messages"):
            tasks.start_soon(_discard, session.incoming_messages)
        yield session
        tasks.cancel_scope.cancel()


async def _discard(messages: AsyncIterator[object]) -> None:
    async for _ in messages:
        pass
