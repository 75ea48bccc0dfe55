"""The support agent in LangChain, behind the adapter."""

from langchain.agents import create_agent
from sagaproof.saga.langgraph import tools
from support_api import INSTRUCTIONS, TASK
from support_tools import runtime


async def handle(model, journal):
    async with await runtime(journal).resume("ticket-9104", goal=TASK) as saga:
        agent = create_agent(model, tools(saga), system_prompt=INSTRUCTIONS)
        await agent.ainvoke({"messages": [("user", TASK)]})
    return saga.ending
