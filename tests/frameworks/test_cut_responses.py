"""A response of the model is cut off, a caller sends its message again, or each request requires a call."""

import json
from contextlib import suppress

import httpx
import pytest
from tests import campaigns
from tests.frameworks import api_agents as made
from tests.frameworks import test_model_faults
from tests.frameworks.test_model_api import AGENTS, each_agent
from tests.frameworks.test_model_faults import problems
from tests.frameworks.test_models import CREDIT, HTTP, NOTE, applied, credit, mail, run

from sagaproof import Script, agents, explore
from sagaproof._model.event import Relayed
from sagaproof._search.settings import Exclusion

pytestmark = pytest.mark.integration

CUT = "agent.model_response.1=arguments-cut"
LAST_CUT = "agent.model_response.1=last-call-cut"
RESENT = "agent.model_request.1=message-resent"
TOOLS = [{"type": "function", "function": made.declaration(tool)} for tool in (credit, mail)]


def explored(agent, *calls, level="basic"):
    """Explore every fault of the agent. By default, the helper leaves out those of this file."""
    return test_model_faults.explored(agent, *calls, level=level, families=["agent"])


def problems_under(agent, plan):
    @explore(agent=agent, scripts=[Script("task", (CREDIT, NOTE), is_cut=False)], level="standard")
    def test(world):
        test_model_faults.set_up(world)

    return campaigns.problems(campaigns.explored(test, plan))


def plans(scenario):
    return {finding.plan for finding in scenario.findings}


def loop(parse=json.loads, *, stream=False, asks_again=False):  # noqa: C901
    """A loop that reads the chunks itself."""

    def ask(messages):
        response = made.OPENAI.chat.completions.create(
            model="m", messages=messages, tools=TOOLS, stream=stream
        )
        if not stream:
            choice = response.choices[0]
            return [call.model_dump() for call in choice.message.tool_calls or ()], choice.finish_reason
        calls, reason = [], None
        for choice in (chunk.choices[0] for chunk in response):
            reason = choice.finish_reason
            for part in choice.delta.tool_calls or ():
                if part.id:
                    calls.append(part.model_dump(include={"id", "type", "function"}))
                calls[-1]["function"]["arguments"] += part.function.arguments
        return calls, reason

    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        while True:
            calls, reason = ask(messages)
            if asks_again and reason not in {"tool_calls", "stop"}:
                continue
            if not calls:
                return "done"
            messages.append({"role": "assistant", "tool_calls": calls})
            for call in calls:
                result = made.execute(
                    [credit, mail], call["function"]["name"], parse(call["function"]["arguments"])
                )
                messages.append({"role": "tool", "tool_call_id": call["id"], "content": result})

    return agents.model_api(entry)


def repaired(text):
    return json.loads(text if text.endswith("}") else text + "}")


@each_agent
def test_each_client_gets_a_call_that_is_cut_off_and_never_repeats_the_finished_one(build):
    history = run(agents.model_api(build([credit, mail])), CREDIT, NOTE, plan=CUT)
    (relayed,) = history.failed_relays.values()
    assert relayed.cut_tool == "credit"
    assert [effect.args.get("amount") for effect in history.effects].count(CREDIT.args["amount"]) == 1


@pytest.mark.parametrize("name", [name for name in AGENTS if name.endswith("-stream")])
@pytest.mark.parametrize("fault", ["stream-cut", "stream-ends", "stream-error"])
def test_each_streaming_client_gets_half_a_stream(name, fault):
    agent = agents.model_api(AGENTS[name]([credit, mail]))
    history = run(agent, CREDIT, NOTE, plan=f"agent.model_stream.1={fault}")
    assert [relayed.fault for relayed in history.failed_relays.values()] == [fault]
    assert fault == "stream-ends" or (history.claim, len(history.effects)) == ("raised", 1)


@pytest.mark.sampled(5)
@each_agent
def test_a_whole_call_before_a_cut_one_adds_no_kind_of_problem(build):
    agent = agents.model_api(build([credit, mail]))
    history = run(agent, CREDIT, NOTE, plan=LAST_CUT)
    assert [relayed.cut_tool for relayed in history.failed_relays.values()] == ["credit"]
    assert history.claim == "raised" or applied(history).count("mail.send") == 1
    found = {plan: problems_under(agent, plan) for plan in (CUT, LAST_CUT)}
    assert found[LAST_CUT] <= found[CUT] | {"no-rollback"}


def test_a_loop_may_drop_the_whole_call_and_ask_again():
    assert applied(run(loop(asks_again=True), CREDIT, NOTE, plan=LAST_CUT)) == applied(
        run(loop(), CREDIT, NOTE)
    )
    assert problems_under(loop(asks_again=True), LAST_CUT) == set()


def test_checking_only_the_first_call_of_a_response_is_a_problem():
    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        while True:
            message = (
                made.OPENAI.chat.completions.create(model="m", messages=messages, tools=TOOLS)
                .choices[0]
                .message
            )
            if not message.tool_calls:
                return "done"
            if message.tool_calls[0].function.arguments.endswith("}"):
                messages.append(message)
                for call in message.tool_calls:
                    result = made.execute(
                        [credit, mail], call.function.name, repaired(call.function.arguments)
                    )
                    messages.append({"role": "tool", "tool_call_id": call.id, "content": result})

    assert problems_under(agents.model_api(entry), CUT) == set()
    assert problems_under(agents.model_api(entry), LAST_CUT) == {"cut-off-call-executed"}


def test_only_gemini_reports_a_malformed_call():
    reasons = []

    def entry(prompt):
        config = made.types.GenerateContentConfig(tools=[credit, mail])
        (candidate,) = made.GEMINI.models.generate_content(
            model="m", contents=prompt, config=config
        ).candidates
        reasons.append((candidate.finish_reason, candidate.content))

    history = run(agents.model_api(entry), CREDIT, NOTE, plan="agent.model_call.1=call-malformed")
    assert (history.claim, reasons[-1]) == ("raised", ("MALFORMED_FUNCTION_CALL", None))
    assert "agent.model_call" not in {event.point.operation for event in run(loop(), CREDIT).of(Relayed)}


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize(
    ("choice", "reason"),
    [({"type": "function", "function": {"name": "credit"}}, "stop"), ("required", "tool_calls")],
)
def test_a_named_function_ends_like_a_text(choice, reason, stream):
    reasons = []

    def entry(prompt):
        request = {"model": "m", "messages": [{"role": "user", "content": prompt}], "tools": TOOLS}
        response = made.OPENAI.chat.completions.create(**request, tool_choice=choice, stream=stream)
        reasons.append((list(response)[-1] if stream else response).choices[0].finish_reason)

    run(agents.model_api(entry), CREDIT)
    assert reasons[-1] == reason


def test_only_a_streamed_request_has_faults_of_a_stream():
    for stream in (False, True):
        faults = {
            row for row in str(explored(loop(stream=stream), CREDIT).grid).split("'") if "stream" in row
        }
        assert ("agent.model_stream" in " ".join(faults)) == stream


def test_executing_repaired_arguments_is_a_problem():
    scenario = explored(loop(repaired), CREDIT)
    assert (problems(scenario), plans(scenario)) == (["cut-off-call-executed"], {CUT})


def test_a_loop_that_checks_only_the_token_limit_still_executes_half_a_stream():
    scenario = explored(loop(repaired, stream=True), CREDIT, level="standard")
    assert "agent.model_stream.1=stream-ends" in plans(scenario)


@pytest.mark.parametrize("stream", [False, True])
def test_a_loop_that_asks_again_completes(stream):
    history = run(loop(repaired, stream=stream, asks_again=True), CREDIT, NOTE, plan=CUT)
    assert (history.claim, len(history.effects)) == ("completed", 2)


def test_the_caller_sends_its_message_again_after_an_error():
    history = run(loop(), CREDIT, plan=RESENT)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit"] * 2)
    assert "mishandled-redelivery" in problems(explored(loop(), CREDIT, level="standard"))
    assert "mishandled-redelivery" not in problems(explored(loop(), CREDIT, level="basic"))


def test_a_write_that_is_safe_to_repeat_survives_the_second_message():
    def credit(amount: int):
        body = {"customer": "cus_7", "amount": amount}
        return HTTP.post("https://billing.test/credits", json=body, headers={"Idempotency-Key": "7"}).json()

    agent = agents.model_api(made.chat_loop([credit]))
    (relayed,) = run(agent, CREDIT, plan=RESENT).failed_relays.values()
    assert relayed.caller_tried_again
    assert RESENT not in plans(explored(agent, CREDIT, level="standard"))


def test_the_caller_does_not_resend_if_the_agent_gets_over_the_failure():
    inner = made.chat_loop([credit])

    def entry(prompt):
        with suppress(Exception):
            return inner(prompt)
        return "escalated"

    (relayed,) = run(agents.model_api(entry), CREDIT, plan=RESENT).failed_relays.values()
    assert not relayed.caller_tried_again


def get_balance():
    """Read only."""
    return httpx.get("https://billing.test/customers/cus_7").text


def test_a_model_that_must_call_a_tool_reads_after_its_script():
    tools = [*TOOLS, {"type": "function", "function": made.declaration(get_balance)}]
    called = []

    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        for _ in range(3):
            request = {"model": "m", "messages": messages, "tools": tools, "tool_choice": "required"}
            message = made.OPENAI.chat.completions.create(**request).choices[0].message
            (call,) = message.tool_calls
            called.append((call.function.name, call.id))
            result = made.execute(
                [credit, get_balance], call.function.name, json.loads(call.function.arguments)
            )
            messages += [message, {"role": "tool", "tool_call_id": call.id, "content": result}]

    history = run(agents.model_api(entry), CREDIT)
    assert [name for name, _ in called[-3:]] == ["credit", "get_balance", "get_balance"]
    assert len(set(called[-3:])) == 3
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit"])


@pytest.mark.parametrize(
    ("excluded", "variant"),
    [
        ("arguments-cut", "last-call-cut"),
        ("arguments-cut", "call-malformed"),
        ("stream-ends", "stream-error"),
    ],
)
def test_excluding_a_cut_excludes_its_variants(excluded, variant):
    assert Exclusion("*", excluded, "known").covers("agent.model_response", variant)
    assert not Exclusion("*", variant, "known").covers("agent.model_response", excluded)
