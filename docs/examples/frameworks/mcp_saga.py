"""The support agent's tools as an MCP server, behind the adapter."""

from sagaproof.saga.mcp import server
from support_api import INSTRUCTIONS
from support_tools import runtime


def build_server(journal):
    return server(
        runtime(journal),
        "ticket-9104",
        deduplicate=True,
        name="support",
        instructions=INSTRUCTIONS,
        log_level=None,
    )
