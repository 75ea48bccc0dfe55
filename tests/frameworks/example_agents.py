"""The example agents, wrapped for `agent=`. `EXAMPLES` must be on the import path."""

from importlib import import_module
from pathlib import Path

from sagaproof import agents

EXAMPLES = Path(__file__).parents[2] / "docs/examples/frameworks"
FRAMEWORKS = ["langgraph", "pydantic_ai", "openai_agents", "mcp"]


def naive(framework):
    example = import_module(f"{framework}_naive")
    return getattr(agents, framework)(example.build_server if framework == "mcp" else example.build_agent)


def behind_adapter(framework):
    example = import_module(f"{framework}_saga")
    if framework == "mcp":
        return agents.mcp(lambda world: example.build_server(world.journal))

    async def handle(model, world):
        return await example.handle(model, world.journal)

    return getattr(agents, framework)(handle)
