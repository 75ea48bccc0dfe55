"""The code in docs/runtime/adapters.md works."""

import re
from pathlib import Path

import pytest

from sagaproof.saga import Decision

DOCS = Path(__file__).parents[3] / "docs"


def block(name):
    guide = (DOCS / "runtime/adapters.md").read_text(encoding="utf-8")
    return re.search(rf"```python\n# {re.escape(name)}\n(.*?)```", guide, re.DOTALL)[1]


def test_the_first_block_is_the_example_file():
    example = DOCS / "examples/frameworks/langgraph_saga.py"
    assert example.read_text(encoding="utf-8").endswith(block(example.name))


@pytest.mark.integration
@pytest.mark.asyncio
async def test_a_saga_stays_open_until_its_approved_call_is_made(shop):
    from pydantic_ai import ModelResponse, TextPart, ToolCallPart  # noqa: PLC0415
    from pydantic_ai.models.function import FunctionModel  # noqa: PLC0415

    module = {}
    exec(block("approvals.py"), module)
    parts = iter([ToolCallPart("mail"), TextPart("Waiting."), ToolCallPart("mail"), TextPart("Sent.")])
    model = FunctionModel(lambda _messages, _info: ModelResponse([next(parts)]))
    runtime = shop.runtime(approval=True)

    history = await module["handle"](model, runtime, "Mail Ada.", [])
    assert (shop.log, runtime.saga("ticket-9104").ending) == ([], None)

    await runtime.decide("ticket-9104", Decision.approve(), by="anna")
    await module["handle"](model, runtime, "It is approved.", history)
    assert (shop.log, runtime.saga("ticket-9104").ending.status) == (["mail"], "completed")


@pytest.mark.integration
@pytest.mark.asyncio
async def test_numbered_turns_get_a_recurring_id_past_the_openai_sdk(
    shop, scripted_openai_model, monkeypatch
):
    from agents import Agent, RunConfig, Runner  # noqa: PLC0415

    from sagaproof.saga.openai_agents import tools  # noqa: PLC0415

    model = scripted_openai_model([[("0", "charge", {"amount": amount})] for amount in (5, 5, 7)])
    monkeypatch.setattr("agents.OpenAIChatCompletionsModel", type(model))
    module = {}
    exec(block("unique_ids.py"), module)
    agent = Agent("shop", model=module["UniqueIds"](), tools=tools(await shop.runtime().resume("order")))
    await Runner.run(agent, "Go.", run_config=RunConfig(tracing_disabled=True))
    assert shop.log == ["charge 5", "charge 5", "charge 7"]
