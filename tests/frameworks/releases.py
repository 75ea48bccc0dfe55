"""One spelling for what the releases of a framework spell differently. Each is imported when it is used."""

# ruff: noqa: PLC0415

import asyncio
from contextlib import asynccontextmanager
from importlib import import_module
from importlib.util import find_spec
from operator import attrgetter

import pytest


def skip_without(module, name):
    """Return a feature, or skip the test in a release that is too old to have it."""
    try:
        return attrgetter(name)(import_module(module))
    except ImportError, AttributeError:
        pytest.skip(f"needs {module}.{name}")


def create_agent(model, tools, **options):
    import langchain.agents

    if hasattr(langchain.agents, "create_agent"):
        return langchain.agents.create_agent(model, tools, **options)
    from langgraph.prebuilt import create_react_agent

    return create_react_agent(model, tools, **options)


async def pydantic_ai_cancels_tools():
    """Return whether the tools of a cancelled run are cancelled too, in an agent without sagaproof."""
    from pydantic_ai import Agent

    running = asyncio.Queue()

    async def hang() -> None:
        running.put_nowait(asyncio.current_task())
        await asyncio.Event().wait()

    run = asyncio.create_task(Agent("test", tools=[hang]).run("Go."))
    tool = await running.get()
    run.cancel()
    await asyncio.wait([run])
    is_cancelled = tool.done() or tool.cancelling() > 0
    tool.cancel()
    await asyncio.wait([tool])
    return is_cancelled


def is_mcp_2():
    return find_spec("mcp.server.mcpserver") is not None


def mcp_error():
    import mcp

    return mcp.MCPError if is_mcp_2() else mcp.McpError


def mcp_server_module():
    return import_module("mcp.server.mcpserver" if is_mcp_2() else "mcp.server.fastmcp")


def quiet_server_options():
    """Keep a server from configuring logging. Version 1 has no such option."""
    return {"log_level": None} if is_mcp_2() else {}


def mcp_server(**options):
    module = mcp_server_module()
    kind = module.MCPServer if is_mcp_2() else module.FastMCP
    return kind("test", **quiet_server_options(), **options)


@asynccontextmanager
async def saga_client(*args, **options):
    """Connect to `sagaproof.saga.mcp.server(*args, **options)`."""
    from sagaproof._drivers.frameworks.mcp_client import connect
    from sagaproof.saga.mcp import server

    async with connect(server(*args, **quiet_server_options(), **options)) as client:
        yield client


def text_of(result):
    return result["content"][0]["text"]
