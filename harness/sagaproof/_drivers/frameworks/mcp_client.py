"""Connect in memory to a server of `mcp` or `fastmcp`. Results are returned as the JSON of the protocol."""

import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import Any

import mcp
from mcp.server import Server
from mcp.server.mcpserver import MCPServer

from sagaproof._sandbox.patching import require
from sagaproof._versions import require_supported
from sagaproof.errors import UsageError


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
        return _as_json(await self._client.call_tool(name, arguments, meta=meta))

    async def _list_page(self, cursor: str | None) -> dict[str, Any]:
        return _as_json(await self._client.list_tools(cursor=cursor))


def _as_json(result: Any) -> dict[str, Any]:
    return dict(result.model_dump(mode="json", by_alias=True))


@asynccontextmanager
async def connect(server: Any) -> AsyncIterator[Connection]:
    """Start a server, with its lifespan, and connect to it. Raises `UsageError` for any other value."""
    async with AsyncExitStack() as stack:
        # fastmcp may not be installed. If it has made the server, it is already imported.
        if isinstance(server, getattr(sys.modules.get("fastmcp"), "FastMCP", ())):
            require_supported("fastmcp")
            # The low-level server does not enter the lifespan itself.
            await _enter_with_normal_exit(stack, require(server, "_lifespan_manager")())
            server = require(server, "_mcp_server")
        elif not isinstance(server, Server | MCPServer):
            raise UsageError(
                f"agents.mcp() got {server!r}, which is not an MCP server",
                advice="Pass or return a FastMCP, an MCPServer or a low-level Server.",
            )
        yield Connection(await stack.enter_async_context(mcp.Client(server)))


async def _enter_with_normal_exit(stack: AsyncExitStack, lifespan: AbstractAsyncContextManager[Any]) -> None:
    """Enter fastmcp's lifespan, and hide from it how the run ends.

    After an exception, fastmcp may take the lifespan to be still running, so that a server which is shared by
    all runs would never enter it again.
    """
    await lifespan.__aenter__()
    stack.push_async_callback(lifespan.__aexit__, None, None, None)
