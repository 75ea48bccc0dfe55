"""The support agent in LangChain, without a saga. Tool errors are retried, then shown to the model."""

import support_api as api
from langchain.agents import create_agent
from langchain.agents.middleware import ToolRetryMiddleware
from langchain.tools import tool


@tool
def read_order(order: str) -> dict:
    """Read an order, with its customer and their address."""
    return api.read_order(order)


@tool
def issue_credit(customer: str, amount: int) -> dict:
    """Credit a customer with an amount in cents."""
    return api.issue_credit(customer, amount)


@tool
def set_status(ticket: str, status: api.Status) -> dict:
    """Set the status of a ticket."""
    return api.set_status(ticket, status)


@tool
def reply(to: str, text: str) -> dict:
    """Mail the customer. This cannot be undone."""
    return api.reply(to, text)


def build_agent(model):
    tools = [read_order, issue_credit, set_status, reply]
    retry = ToolRetryMiddleware(max_retries=2)
    return create_agent(model, tools, system_prompt=api.INSTRUCTIONS, middleware=[retry])
