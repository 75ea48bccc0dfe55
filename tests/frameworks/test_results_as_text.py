"""An agent that shows results to its model as the user's text, and joins consecutive messages of the user."""

import json

import httpx
import pytest
from tests.frameworks.test_any_release import CREDIT, HTTP, NOTE, applied, credit, mail, outcomes, run
from tests.messages import raises_message

from sagaproof import ToolCall, agents
from sagaproof._model.event import ToolReturned
from sagaproof.errors import UsageError

TOOLS = {"credit": credit, "mail": mail}


def ask(messages, tools=TOOLS):
    declared = [{"type": "function", "function": {"name": name}} for name in tools]
    body = {"model": "any", "messages": messages, "tools": declared}
    response = HTTP.post("https://model.test/chat/completions", json=body)
    return response.raise_for_status().json()["choices"][0]["message"]


def execute(name, arguments):
    return str(TOOLS[name](**json.loads(arguments)))


def entry(prompt):
    """Sort the results of a turn by call id, and keep only the error of a turn that fails."""
    messages = [{"role": "user", "content": prompt}]
    while calls := ask(messages).get("tool_calls"):
        try:
            results = dict(sorted((call["id"], execute(**call["function"])) for call in calls))
        except httpx.HTTPError as error:
            messages[-1]["content"] += f"\nError:\n{type(error).__name__}"
        else:
            messages.append({"role": "assistant", "content": f"I call {list(results)}"})
            messages.append({"role": "user", "content": "\n".join(["Observation:", *results.values()])})


@pytest.mark.parametrize("other_id", ["c0", "c10"])
def test_each_parallel_call_gets_its_own_line(other_id):
    history = run(agents.model_api(entry), (ToolCall("credit", {"amount": 5}, other_id), CREDIT), NOTE)
    _, second, note = history.effects
    assert (second.args["amount"], note.args["body"]) == (100, second.ref)


def test_an_error_at_the_end_of_the_last_message_is_a_result_and_causes_no_duplicate():
    history = run(agents.model_api(entry), CREDIT, plan="billing.issue_credit.1=lost")
    assert (history.claim, applied(history)) == ("raised", ["billing.issue_credit"])


def test_the_lines_of_an_error_are_not_shared_out():
    calls = (ToolCall("credit", {"amount": 5}, "c0"), CREDIT)
    history = run(agents.model_api(entry), calls, plan="billing.issue_credit.1=422")
    assert outcomes(history) == ["unknown", "unknown"]
    assert {event.text for event in history.of(ToolReturned)} == {"Error:\nHTTPStatusError"}


def test_an_agent_that_expects_code_is_reported_as_unsupported():
    def writes_code(prompt):
        compile(ask([{"role": "user", "content": prompt}], tools=())["content"], "action", "exec")

    with raises_message(UsageError, "output=", varying=r"invalid syntax \(.*?\)"):
        run(agents.model_api(writes_code), CREDIT)
