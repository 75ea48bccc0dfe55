"""A client of the runtime's MCP server."""

from contextlib import asynccontextmanager

from sagaproof._drivers.frameworks.mcp_client import connect
from sagaproof.saga.mcp import server


@asynccontextmanager
async def saga_client(*args, **options):
    """Connect to `server(*args, **options)`, which is kept from configuring logging."""
    async with connect(server(*args, log_level=None, **options)) as client:
        yield client


def text_of(result):
    return result["content"][0]["text"]
