"""A base class for MCP servers that hides the differences between `mcp` 1.x and 2.x."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from sagaproof.saga._adapter import requires

with requires("mcp"):
    import mcp
    from mcp import types

    _IS_VERSION_2: Final = hasattr(mcp, "MCPError")

    if TYPE_CHECKING or _IS_VERSION_2:
        from mcp.server.mcpserver import Context, MCPServer
    else:
        from mcp.server.fastmcp import Context
        from mcp.server.fastmcp import FastMCP as MCPServer
        from mcp.server.fastmcp.server import Settings

        if "lifespan" not in Settings.model_fields:
            raise ImportError("its servers have no lifespan, in which open sagas are recovered")

__all__ = ["Context", "MCPServer", "ServerWithOwnTools", "protocol_error", "request_meta", "types"]

_SDK: Final[Any] = mcp
"""For the names that only version 1 has."""


def protocol_error(code: int, message: str) -> Exception:
    """Return the exception that a server sends as an error response."""
    if _IS_VERSION_2:
        return mcp.MCPError(code, message)
    error: Exception = _SDK.McpError(types.ErrorData(code=code, message=message))
    return error


def request_meta(context: Context[Any, Any] | None) -> Mapping[str, Any]:
    """Return the `_meta` of a request. In version 1 it is a model, which also converts to a dict."""
    return {} if context is None else dict(context.request_context.meta or {})


class ServerWithOwnTools(MCPServer):
    """A server whose subclass executes some tools itself, and decides on their results and errors."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        if not _IS_VERSION_2:
            self._handle_own_tools_first()

    def is_own_tool(self, name: str) -> bool:
        """Return whether `call_own_tool` executes a tool."""
        raise NotImplementedError

    async def call_own_tool(
        self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None
    ) -> types.CallToolResult:
        """Execute a call. `context` is None outside a request."""
        raise NotImplementedError

    async def call_tool(
        self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None = None
    ) -> types.CallToolResult | types.InputRequiredResult:
        """Execute a call of any tool."""
        if self.is_own_tool(name):
            return await self.call_own_tool(name, arguments, context)
        if _IS_VERSION_2:
            return await super().call_tool(name, arguments, context)
        return await super().call_tool(name, arguments)

    def _handle_own_tools_first(self: Any) -> None:
        """Bypass the handler of version 1, which turns every exception into a tool result."""
        handlers = self._mcp_server.request_handlers
        handle_other_tool = handlers[types.CallToolRequest]

        async def handle(request: Any) -> Any:
            name, arguments = request.params.name, request.params.arguments or {}
            if not self.is_own_tool(name):
                return await handle_other_tool(request)
            return _SDK.types.ServerResult(await self.call_own_tool(name, arguments, self.get_context()))

        handlers[types.CallToolRequest] = handle
