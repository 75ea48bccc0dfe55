"""The support agent in the OpenAI Agents SDK, behind the adapter."""

from agents import Agent, Runner
from sagaproof.saga.openai_agents import tools
from support_api import INSTRUCTIONS, TASK
from support_tools import runtime


async def handle(model, journal):
    async with await runtime(journal).resume("ticket-9104", goal=TASK) as saga:
        agent = Agent("support", instructions=INSTRUCTIONS, model=model, tools=tools(saga))
        await Runner.run(agent, TASK, max_turns=50)
    return saga.ending
