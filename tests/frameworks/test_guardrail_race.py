"""Other tasks go on during a slow response, so a tool can act before a guardrail rejects the input."""

import asyncio

import agents
import httpx
import pytest
from agents.testing import ScriptedModel, assistant_message, function_call
from tests.intercept.support import explored, findings

from sagaproof import explore

pytestmark = pytest.mark.integration

URL = "https://crm.test/contacts/cus_7"


async def screen_with_async_client(_world):
    async with httpx.AsyncClient(timeout=5) as http:
        await http.get(URL)


async def screen_in_a_thread(_world):
    await asyncio.sleep(0.1)  # the model's timer is set before the thread's call moves the clock
    await asyncio.to_thread(httpx.get, URL, timeout=5)


async def screen_with_a_wrapped_function(world):
    async def moderate():
        return "flagged"

    await world.tool(moderate, effect="read")()


def agent_that_rejects(screen, *, in_parallel):
    class Model(ScriptedModel):
        async def get_response(self, *args, **kwargs):
            await asyncio.sleep(0.5)  # the request
            await asyncio.sleep(0.5)  # the response
            return await super().get_response(*args, **kwargs)

    @agents.function_tool
    async def credit() -> str:
        async with httpx.AsyncClient(timeout=5) as http:
            body = {"customer": "cus_7", "amount": 500}
            return (await http.post("https://billing.test/credits", json=body)).text

    async def saga(world):
        world.crm.add_contact("cus_7")
        world.billing.add_customer("cus_7")

        @agents.input_guardrail(run_in_parallel=in_parallel)
        async def reject(_context, _agent, _text):
            await screen(world)
            return agents.GuardrailFunctionOutput(None, tripwire_triggered=True)

        model = Model([[function_call("credit", "{}", call_id="c")], [assistant_message("Done.")]])
        agent = agents.Agent("support", model=model, tools=[credit], input_guardrails=[reject])
        try:
            await agents.Runner.run(agent, "Pay me.", run_config=agents.RunConfig(tracing_disabled=True))
        except agents.InputGuardrailTripwireTriggered:
            return "refused"
        return "completed"

    return saga


SCREENS = [screen_with_async_client, screen_in_a_thread, screen_with_a_wrapped_function]


@pytest.mark.parametrize("screen", SCREENS)
def test_a_tool_that_outruns_a_slow_guardrail_is_found(screen):
    operation = "tools.moderate" if screen is screen_with_a_wrapped_function else "crm.get_contact"
    found = findings(explored(agent_that_rejects(screen, in_parallel=True), faults=1))
    assert f"no-silent-residue {operation}.1=slow" in found


@pytest.mark.parametrize("screen", SCREENS)
@explore(faults=1)
async def test_a_guardrail_that_runs_first_is_clean(world, screen):
    outcome = await agent_that_rejects(screen, in_parallel=False)(world)
    assert outcome == "refused"
    return outcome
