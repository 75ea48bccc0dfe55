"""Recognize how a tool steers its agent framework, without importing the framework."""

from enum import Enum, auto
from typing import Final

from sagaproof.saga._tools.client_errors import attribute, is_a


class Flow(Enum):
    """The meaning of a framework's exception for the call that raised it."""

    PAUSE = auto()
    """The tool has not finished. To resume it, the framework calls it again from its first line."""
    LEAVE = auto()
    """Control goes elsewhere, and the tool does not say what it has done."""
    REJECT = auto()
    """The tool tells the model that it has not done the work."""


_EXCEPTIONS: Final = {
    Flow.PAUSE: (
        "langgraph.GraphInterrupt",
        "langgraph.GraphDrained",
        "pydantic_ai.ApprovalRequired",
        "mcp.UrlElicitationRequiredError",
    ),
    Flow.LEAVE: (
        "langgraph.ParentCommand",
        "pydantic_ai.CallDeferred",
        "agents.InputGuardrailTripwireTriggered",
        "agents.OutputGuardrailTripwireTriggered",
        "agents.ToolInputGuardrailTripwireTriggered",
        "agents.ToolOutputGuardrailTripwireTriggered",
    ),
    Flow.REJECT: ("pydantic_ai.ModelRetry", "pydantic_ai.ToolFailed"),
}


def flow_of(error: BaseException) -> Flow | None:
    """Return what an exception asks of its framework; None for an ordinary error."""
    return next((flow for flow, names in _EXCEPTIONS.items() if is_a(error, *names)), None)


def is_parent_command(result: object) -> bool:
    """Return whether a tool has returned a LangGraph command for the parent graph."""
    return attribute(result, "graph") is not None and is_a(result, "langgraph.Command")
