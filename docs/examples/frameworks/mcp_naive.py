"""The support agent's tools as an MCP server, without a saga. Tool errors are shown to the client."""

import support_api as api
from mcp.server.mcpserver import MCPServer


def build_server():
    server = MCPServer("support", instructions=api.INSTRUCTIONS, log_level=None)

    @server.tool()
    def read_order(order: str) -> dict:
        """Read an order, with its customer and their address."""
        return api.read_order(order)

    @server.tool()
    def issue_credit(customer: str, amount: int) -> dict:
        """Credit a customer with an amount in cents."""
        return api.issue_credit(customer, amount)

    @server.tool()
    def set_status(ticket: str, status: api.Status) -> dict:
        """Set the status of a ticket."""
        return api.set_status(ticket, status)

    @server.tool()
    def reply(to: str, text: str) -> dict:
        """Mail the customer. This cannot be undone."""
        return api.reply(to, text)

    return server
