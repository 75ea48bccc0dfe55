"""The support agent in pydantic-ai, without a saga. A tool error ends the run."""

import support_api as api
from pydantic_ai import Agent


def build_agent(model):
    agent = Agent(model, instructions=api.INSTRUCTIONS)

    @agent.tool_plain
    def read_order(order: str) -> dict:
        """Read an order, with its customer and their address."""
        return api.read_order(order)

    @agent.tool_plain
    def issue_credit(customer: str, amount: int) -> dict:
        """Credit a customer with an amount in cents."""
        return api.issue_credit(customer, amount)

    @agent.tool_plain
    def set_status(ticket: str, status: api.Status) -> dict:
        """Set the status of a ticket."""
        return api.set_status(ticket, status)

    @agent.tool_plain
    def reply(to: str, text: str) -> dict:
        """Mail the customer. This cannot be undone."""
        return api.reply(to, text)

    return agent
