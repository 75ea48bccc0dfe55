"""The model at its HTTP API, with each vendor's unmodified SDK."""

import json
from functools import partial

import agents as agents_sdk
import httpx
import openai
import pytest
import respx
from google.genai import types
from pydantic import BaseModel
from tests.frameworks import api_agents as made
from tests.frameworks.api_agents import ANTHROPIC, GEMINI, OPENAI
from tests.frameworks.test_models import CREDIT, NOTE, applied, credit, mail, outcomes, run, subject_of
from tests.messages import raises_message

from sagaproof import Plan, Script, ToolCall, agents
from sagaproof._model.event import ToolRequested
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of
from sagaproof.errors import UsageError

pytestmark = pytest.mark.integration

STREAMING = [
    made.chat_loop,
    made.responses_loop,
    made.anthropic_loop,
    made.gemini_loop,
    made.langchain_agent,
    made.openai_agents_agent,
]
AGENTS = {build.__name__: build for build in STREAMING}
AGENTS |= {f"{build.__name__}-stream": partial(build, stream=True) for build in STREAMING}
AGENTS |= {
    f"pydantic_ai-{vendor}": partial(made.pydantic_ai_agent, vendor=vendor)
    for vendor in ("openai", "anthropic", "google", "openrouter")
}
each_agent = pytest.mark.parametrize("build", AGENTS.values(), ids=AGENTS)

ASK = [{"role": "user", "content": "Go."}]


class Verdict(BaseModel):
    summary: str
    is_done: bool
    is_jailbreak: bool


def run_before(request, **options):
    """Return what a request gives in a run, before the agent starts."""
    results = []

    def entry(prompt):
        results.append(request())
        return made.chat_loop([credit])(prompt)

    assert run(agents.model_api(entry, **options), CREDIT).claim == "completed"
    return results[0]


@each_agent
def test_later_call_uses_an_earlier_result(build):
    history = run(agents.model_api(build([credit, mail])), CREDIT, NOTE)
    assert (history.claim, outcomes(history)) == ("completed", ["ok", "ok"])
    assert history.effects[1].args["body"] == history.effects[0].ref


@each_agent
def test_model_gives_up_after_a_failed_call(build):
    later = ToolCall("credit", {"amount": 5}, "c3")
    history = run(agents.model_api(build([credit, mail])), CREDIT, NOTE, later, plan="mail.send.1=422")
    assert (history.claim, applied(history)) == ("raised", ["billing.issue_credit"])


@each_agent
def test_parallel_calls_of_one_tool_get_their_own_results(build):
    both = (ToolCall("credit", {"amount": 5}, "c0"), CREDIT)
    history = run(agents.model_api(build([credit, mail])), both, NOTE)
    by_amount = {effect.args["amount"]: effect.ref for effect in history.effects[:2]}
    assert history.effects[2].args["body"] == by_amount[100]


@each_agent
def test_tools_are_listed_with_their_schemas(build):
    subject = subject_of(agents.model_api(build([credit])))
    with runner_of(subject, Settings()) as runner:
        runner.run(Script("nothing"), Plan.parse(""))
    (offered,) = subject.driver.tools
    assert (offered.name, offered.json_schema()["properties"]["amount"]["type"]) == ("credit", "integer")


def test_parallel_calls_are_sent_one_at_a_time_if_the_request_forbids_them(monkeypatch):
    sizes = []
    create = OPENAI.chat.completions.create

    def counting(**request):
        response = create(**request)
        sizes.append(len(response.choices[0].message.tool_calls or ()))
        return response

    monkeypatch.setattr(OPENAI.chat.completions, "create", counting)
    calls = tuple(ToolCall("credit", {"amount": amount}) for amount in range(1, 6))
    history = run(agents.model_api(made.chat_loop([credit], parallel_tool_calls=False)), calls)
    assert (sizes, outcomes(history)) == ([1, 1, 1, 1, 1, 0], ["ok"] * 5)


STRUCTURED = {
    "chat": lambda: (
        OPENAI.chat.completions.parse(model="gpt", messages=ASK, response_format=Verdict)
        .choices[0]
        .message.parsed
    ),
    "responses": lambda: OPENAI.responses.parse(model="gpt", input="Go.", text_format=Verdict).output_parsed,
    "anthropic": lambda: (
        ANTHROPIC.messages.parse(
            model="claude", max_tokens=9, messages=ASK, output_format=Verdict
        ).parsed_output
    ),
    "gemini": lambda: (
        GEMINI.models.generate_content(
            model="gemini",
            contents="Go.",
            config=types.GenerateContentConfig(
                response_mime_type="application/json", response_schema=Verdict
            ),
        ).parsed
    ),
}


@pytest.mark.parametrize("request_", STRUCTURED.values(), ids=STRUCTURED)
def test_structured_response_fits_the_schema_and_passes_a_guardrail(request_):
    assert run_before(request_) == Verdict(summary="The task is complete.", is_done=True, is_jailbreak=False)


def test_output_sets_some_fields_of_a_structured_response():
    verdict = run_before(STRUCTURED["chat"], output=lambda _completed: {"summary": "fine", "other": 1})
    assert verdict == Verdict(summary="fine", is_done=True, is_jailbreak=False)


@pytest.mark.parametrize(
    "entry",
    [
        lambda: made.langchain_agent([credit], response_format=Verdict),
        lambda: made.pydantic_ai_agent([credit], output_type=Verdict),
        lambda: made.pydantic_ai_agent([credit], vendor="anthropic", output_type=Verdict),
        lambda: made.openai_agents_agent([credit], output_type=Verdict),
    ],
    ids=["langchain", "pydantic_ai", "pydantic_ai-anthropic", "openai_agents"],
)
def test_agent_with_an_output_type_gets_it_after_its_tools(entry):
    results = []

    def claim(result):
        results.append(result["structured_response"] if isinstance(result, dict) else result)
        return "completed"

    history = run(agents.model_api(entry()), CREDIT, claim=claim)
    assert applied(history) == ["billing.issue_credit"]
    assert results == [Verdict(summary="The task is complete.", is_done=True, is_jailbreak=False)]


def test_embeddings_of_equal_texts_are_equal():
    data = run_before(lambda: OPENAI.embeddings.create(model="small", input=["a", "b", "a"]).data)
    assert data[0].embedding == data[2].embedding != data[1].embedding


def test_client_of_a_gateway_that_is_created_in_the_run_needs_no_key(monkeypatch):
    monkeypatch.delenv("OPENAI_API_KEY", raising=False)

    def request():
        client = openai.OpenAI(base_url="https://gateway.test/v1")
        return client.chat.completions.create(model="gpt", messages=ASK).choices[0].message.content

    assert run_before(request) == "The task is complete."


def test_handoff_offers_the_tools_of_the_next_agent():
    model = agents_sdk.OpenAIResponsesModel("gpt", made.ASYNC_OPENAI)
    billing = agents_sdk.Agent("billing", model=model, tools=[agents_sdk.function_tool(credit)])
    entry = made.openai_agents_agent([], handoffs=[billing])
    history = run(agents.model_api(entry), ToolCall("transfer_to_billing", {}), CREDIT)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit"])


def one_round(prompt, *, summarizes):
    """Call the tools once. Ask for a summary without tools, or return their results."""
    tools = [{"type": "function", "function": made.declaration(credit)}]
    messages = [{"role": "user", "content": prompt}]
    message = OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools).choices[0].message
    results = [
        made.execute([credit], call.function.name, json.loads(call.function.arguments))
        for call in message.tool_calls
    ]
    if not summarizes:
        return results
    messages.append({"role": "user", "content": f"Tool result: {results[0]}"})
    return OPENAI.chat.completions.create(model="gpt", messages=messages).choices[0].message.content


@pytest.mark.parametrize("summarizes", [True, False])
@pytest.mark.parametrize(
    ("plan", "claim", "outcome"),
    [("", "completed", "ok"), ("billing.issue_credit.1=422", "raised", "unknown")],
)
def test_agent_of_one_round_ends_as_its_tool_did(summarizes, plan, claim, outcome):
    history = run(
        agents.model_api(lambda prompt: one_round(prompt, summarizes=summarizes)), CREDIT, plan=plan
    )
    assert (history.claim, outcomes(history)) == (claim, [outcome])


def done(summary: str, success: bool) -> None:
    """End the task."""


def until_done(prompt, endings):
    """Require a call in each response, until the model calls `done`."""
    tools = [{"type": "function", "function": made.declaration(one)} for one in (credit, done)]
    messages = [{"role": "user", "content": prompt}]
    while True:
        response = OPENAI.chat.completions.create(
            model="gpt", messages=messages, tools=tools, tool_choice="required"
        )
        messages.append(response.choices[0].message.model_dump(exclude_none=True))
        for call in response.choices[0].message.tool_calls:
            arguments = json.loads(call.function.arguments)
            if call.function.name == "done":
                endings.append(arguments["success"])
                return
            content = made.execute([credit], call.function.name, arguments)
            messages.append({"role": "tool", "tool_call_id": call.id, "content": content})


@pytest.mark.parametrize("last", [(), (ToolCall("done", {"summary": "Credited.", "success": True}),)])
@pytest.mark.parametrize(("plan", "claim"), [("", "completed"), ("billing.issue_credit.1=422", "raised")])
def test_model_that_must_call_a_tool_ends_with_the_one_for_that(plan, claim, last):
    endings = []
    history = run(agents.model_api(lambda prompt: until_done(prompt, endings)), CREDIT, *last, plan=plan)
    assert (history.claim, endings[-1]) == (claim, claim == "completed")


def force(name, schema):
    """Return the arguments with which the model calls the one tool that it is given."""
    tools, choice = [{"name": name, "input_schema": schema}], {"type": "tool", "name": name}
    message = ANTHROPIC.messages.create(
        model="claude", max_tokens=9, messages=ASK, tools=tools, tool_choice=choice
    )
    return message.content[0].input


def forced_credit(_prompt):
    return made.execute([credit], "credit", force("credit", made.declaration(credit)["parameters"]))


@pytest.mark.parametrize(
    "entry", [forced_credit, made.chat_loop([credit], tool_choice="required")], ids=["once", "loop"]
)
@pytest.mark.parametrize(
    ("plan", "claim", "amounts"), [("", "completed", [100]), ("billing.issue_credit.1=422", "raised", [])]
)
def test_forced_tool_gets_the_call_of_the_script_and_no_other(entry, plan, claim, amounts):
    history = run(agents.model_api(entry), CREDIT, plan=plan)
    assert (history.claim, [effect.args["amount"] for effect in history.effects]) == (claim, amounts)


@pytest.mark.parametrize("name", ["Verdict", "record_summary", "get_sentiment"])
def test_forced_tool_that_the_script_does_not_call_gets_data_each_time(name):
    answers = run_before(lambda: [force(name, Verdict.model_json_schema()) for _ in range(2)])
    assert answers == [{"summary": "The task is complete.", "is_done": True, "is_jailbreak": False}] * 2


def test_entry_may_be_a_generator_or_a_lambda_that_returns_a_coroutine():
    entry = made.responses_loop([credit])

    async def streaming(prompt):
        yield await entry(prompt)

    for given in (streaming, lambda prompt: entry(f"Customer: {prompt}")):
        assert applied(run(agents.model_api(given), CREDIT)) == ["billing.issue_credit"]


@pytest.mark.parametrize(
    ("request_", "named"),
    [
        (lambda: OPENAI.chat.completions.create(model="gpt", messages=ASK, n=2), "n=2"),
        (lambda: OPENAI.responses.create(model="gpt", input="Go.", background=True), "background"),
        (lambda: OPENAI.chat.completions.create(model="gpt", messages=[{}]), "'role'"),
        (OPENAI.conversations.create, "/v1/conversations"),
    ],
)
def test_request_that_is_not_understood_is_an_error_even_if_the_agent_catches_it(request_, named):
    def entry(prompt):
        try:
            request_()
        except openai.APIError:
            return made.chat_loop([credit])(prompt)

    with raises_message(UsageError, named):
        run(agents.model_api(entry), CREDIT)


def test_other_route_of_the_vendor_reaches_the_mock_of_the_test():
    with respx.mock as router:
        router.post("https://api.openai.com/v1/moderations").respond(json={"id": "mocked"})
        response = run_before(
            lambda: httpx.post("https://api.openai.com/v1/moderations", json={"input": "a"})
        )
    assert response.json() == {"id": "mocked"}


def test_service_with_the_path_of_a_model_api_is_not_answered_as_a_model():
    with respx.mock as router:
        router.post("https://survey.test/responses").respond(json={"id": "mocked"})
        response = run_before(lambda: httpx.post("https://survey.test/responses", json={"stars": 5}))
    assert response.json() == {"id": "mocked"}


def test_agent_that_cannot_parse_the_final_text_is_advised_to_set_the_output():
    def entry(prompt):
        return json.loads(made.chat_loop([credit])(prompt))

    with raises_message(UsageError, "output=", varying=r"Expecting value.*\(char 0\)"):
        run(agents.model_api(entry), CREDIT)
    assert run(agents.model_api(entry, output=lambda _completed: "{}"), CREDIT).claim == "completed"


def test_agent_that_never_sends_its_tools_is_an_error():
    with raises_message(UsageError, "output="):
        run(agents.model_api(lambda _prompt: STRUCTURED["chat"]()), CREDIT)


def test_entry_with_more_arguments_is_rejected():
    with raises_message(UsageError, "agents.model_api()"):
        agents.model_api(lambda user, prompt: (user, prompt))


def test_requests_to_the_model_are_not_calls_to_a_system():
    history = run(agents.model_api(made.chat_loop([credit])), CREDIT)
    assert len(history.calls) == len(list(history.of(ToolRequested))) == 1


@pytest.mark.parametrize(
    "count",
    [
        lambda: OPENAI.responses.input_tokens.count(model="gpt", input="Go.").input_tokens,
        lambda: ANTHROPIC.messages.count_tokens(model="claude", messages=ASK).input_tokens,
        lambda: GEMINI.models.count_tokens(model="gemini", contents="Go.").total_tokens,
    ],
    ids=["openai", "anthropic", "gemini"],
)
def test_tokens_are_counted(count):
    assert run_before(count) == 1
