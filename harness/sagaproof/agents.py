"""Test an agent as it is, with sagaproof as the model or as the MCP client.

    @explore(agent=agents.model_api(handle_message), scripts=[CREDIT_THEN_REPLY])
    def test_agent(world):
        world.billing.add_customer("cus_7")

Pass the results to `agent=` and `recover=` of `@explore`, `AgentMachine` or `Scenario`.

`model_api` responds to the agent's own client, in any framework or none. The other wrappers for models pass a
model object to a factory instead, for a client that `model_api` does not support. A factory takes the model,
and the world if it has a second required parameter. It returns the framework's agent, or runs the agent
itself and may return the outcome. Each of these frameworks is an extra, such as `langgraph`.

If the function is an `async def`, the run is asynchronous.

The model ends with a fixed text, or with the smallest value that fits the agent's output schema. `output`
replaces that: it is called with whether the model completed its script, and returns a text or a dict.
"""

from collections.abc import Callable
from typing import Any

from sagaproof._drivers.frameworks.factory import Factory, Output
from sagaproof._drivers.model_api.entry import Entry
from sagaproof.errors import UsageError

__all__ = ["langgraph", "mcp", "model_api", "openai_agents", "pydantic_ai"]


def model_api(entry: Callable[..., Any], *, output: Output | None = None) -> Factory:
    """Call `entry` with a prompt, and respond to its requests to OpenAI, Anthropic or Gemini as the model."""
    return Entry("model_api", entry, output)


def langgraph(factory: Callable[..., Any], *, output: Output | None = None) -> Factory:
    """Pass a LangChain chat model to `factory`, which returns a compiled graph or runs one."""
    return Factory("langgraph", factory, output)


def pydantic_ai(factory: Callable[..., Any], *, output: Output | None = None) -> Factory:
    """Pass a pydantic-ai model to `factory`, which returns an `Agent` or runs one."""
    return Factory("pydantic_ai", factory, output)


def openai_agents(factory: Callable[..., Any], *, output: Output | None = None) -> Factory:
    """Pass a model of the OpenAI Agents SDK to `factory`, which returns an `Agent` or runs one."""
    return Factory("openai_agents", factory, output)


def mcp(server_factory: object) -> Factory:
    """Call the tools of an MCP server, or of the one that a function returns, which may take the world."""
    if callable(server_factory):
        return Factory("mcp", server_factory)
    if not hasattr(server_factory, "run"):  # every kind of server has it, so nothing is imported here
        raise UsageError(
            f"agents.mcp() was given {server_factory!r}, which is not an MCP server",
            advice="Pass the server, or a function that returns it.",
        )
    return Factory("mcp", lambda: server_factory)
