"""The support agent in pydantic-ai, behind the adapter."""

from pydantic_ai import Agent
from sagaproof.saga.pydantic_ai import tools
from support_api import INSTRUCTIONS, TASK
from support_tools import runtime


async def handle(model, journal):
    async with await runtime(journal).resume("ticket-9104", goal=TASK) as saga:
        await Agent(model, instructions=INSTRUCTIONS, tools=tools(saga)).run(TASK)
    return saga.ending
