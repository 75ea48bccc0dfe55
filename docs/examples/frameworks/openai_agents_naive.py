"""The support agent in the OpenAI Agents SDK, without a saga. Tool errors are shown to the model."""

import support_api as api
from agents import Agent, function_tool


@function_tool
def read_order(order: str) -> dict:
    """Read an order, with its customer and their address."""
    return api.read_order(order)


@function_tool
def issue_credit(customer: str, amount: int) -> dict:
    """Credit a customer with an amount in cents."""
    return api.issue_credit(customer, amount)


@function_tool
def set_status(ticket: str, status: api.Status) -> dict:
    """Set the status of a ticket."""
    return api.set_status(ticket, status)


@function_tool
def reply(to: str, text: str) -> dict:
    """Mail the customer. This cannot be undone."""
    return api.reply(to, text)


def build_agent(model):
    tools = [read_order, issue_credit, set_status, reply]
    return Agent("support", instructions=api.INSTRUCTIONS, model=model, tools=tools)
