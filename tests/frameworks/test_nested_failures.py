"""A failure anywhere in a result has been told to the model. Data that only looks like one has not."""

import httpx
import pytest
from mcp.types import CallToolResult, TextContent
from tests.campaigns import explored, problems
from tests.frameworks.api_agents import chat_loop
from tests.frameworks.test_tool_table import result_of, server_of
from tests.rest.support import URL, send

from sagaproof import Script, ToolCall, agents, explore, rest

pytestmark = pytest.mark.integration

OLD = {"payments": [{"id": "p1", "status": "failed", "error": "card declined"}], "archived": False}
REPORTS = {
    "status": lambda sent: {"notice": {"status": "sent" if sent else "failed"}},
    "error": lambda sent: {"result": {"data": {}, "error": None if sent else "HTTPStatusError"}},
    "empty error": lambda sent: {"id": 7} if sent else {"error": ""},
    "error that was empty": lambda sent: {"error": "" if sent else "HTTPStatusError"},
    "flag": lambda sent: {"mail_sent": sent},
    "item": lambda sent: {"recipients": [{"to": "kim", "state": "sent" if sent else "rejected"}]},
    "list of failures": lambda sent: {"failed": [] if sent else ["kim"]},
    "warning": lambda sent: {"ticket": 7} | ({} if sent else {"warning": "could not send the mail"}),
    "beside data": lambda sent: {**OLD, "notice": {"status": "sent" if sent else "failed"}},
    "like its data": lambda sent: {"payments": OLD["payments"] * (1 if sent else 2)},
}
SILENT = {
    "nothing": lambda _sent: {"ticket": 7},
    "always empty": lambda _sent: {"ticket": 7, "error": ""},
    "old payment": lambda _sent: OLD,
    "old object": lambda _sent: {"last_payment": OLD["payments"][0]},
    "list": lambda _sent: OLD["payments"],
    "text": lambda _sent: "Notified. The payment p1 had failed.",
}


def mailed():
    try:
        return bool(send("POST", "/emails", to="kim@acme.test"))
    except httpx.HTTPError:
        return False


def agent_for(kind, result):
    def notify():
        return result(mailed())

    def structured() -> CallToolResult:
        value = notify()
        data = value if isinstance(value, dict) else {"value": value}
        return CallToolResult(
            content=[TextContent(type="text", text="See the data.")], structuredContent=data
        )

    structured.__name__ = "notify"
    return agents.model_api(chat_loop([notify])) if kind == "loop" else server_of(structured)


def found(agent):
    @explore(agent=agent, systems=[rest(URL)], scripts=[Script("task", (ToolCall("notify", {}),))])
    def test():
        pass

    return problems(explored(test, "shop.create_email.1=503"))


@pytest.mark.parametrize("kind", ["loop", "mcp"])
@pytest.mark.parametrize("result", REPORTS.values(), ids=REPORTS)
def test_a_stated_failure_is_no_false_success(kind, result):
    assert found(agent_for(kind, result)) == set()


@pytest.mark.parametrize("kind", ["loop", "mcp"])
@pytest.mark.parametrize("result", SILENT.values(), ids=SILENT)
def test_what_the_result_says_anyway_reports_nothing(kind, result):
    assert found(agent_for(kind, result)) == {"agent-misinformed"}


def test_a_machine_lets_the_model_retry_after_a_nested_failure():
    scenario = result_of(agent_for("mcp", REPORTS["beside data"]))
    assert [problem.id for problem in scenario.problems] == ["repeated-tool-call"]


def test_a_rejection_without_any_fault_can_be_nested_too():
    def close() -> dict:
        try:
            return {"ticket": send("PATCH", "/tickets/999", status="closed")}
        except httpx.HTTPError:
            return {"ticket": {"error": "no such ticket"}}

    @explore(agent=server_of(close), systems=[rest(URL)], scripts=[Script("task", (ToolCall("close", {}),))])
    def test():
        pass

    assert "agent-misinformed" not in problems(explored(test, ""))
