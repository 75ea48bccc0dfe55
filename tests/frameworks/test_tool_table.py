"""A machine answers the same questions about each write tool, and reports what is specific to the code."""

from contextlib import suppress
from itertools import count

import httpx
import openai
import pytest
from hypothesis import seed, settings
from mcp.server import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from mcp.types import ToolAnnotations
from tests import campaigns
from tests.frameworks.api_agents import chat_loop
from tests.messages import assert_message, raises_message
from tests.rest.support import URL, send

from sagaproof import AgentMachine, Script, ToolCall, agents, explore, rest
from sagaproof._api.machine_results import RESULTS, VacuousMachine
from sagaproof._machine.run_script import Found, ScriptRuns
from sagaproof._report.build.scenario import build
from sagaproof._report.failure_table import cells_of
from sagaproof._report.html.page import as_html
from sagaproof._report.text.markdown import as_markdown
from sagaproof._report.tool_table import tool_cells
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import LeakError

pytestmark = pytest.mark.integration

HOW = settings(max_examples=5, stateful_step_count=4, database=None)


def rename() -> str:
    return send("PATCH", "/contacts/101", name="Kim")["id"]


def create() -> str:
    return send("POST", "/contacts", email="kim@acme.test")["id"]


def add_visit() -> str:
    visits = send("GET", "/contacts/101").get("visits", [])
    return send("PATCH", "/contacts/101", visits=[*visits, "Monday"])["id"]


def create_once() -> str:
    found = send("GET", "/contacts?email=kim@acme.test")["data"]
    return found[0]["id"] if found else create()


def create_with_retry() -> str:
    with suppress(httpx.TransportError):
        return create()
    return create()


def create_quietly() -> str:
    with suppress(httpx.HTTPError):
        create()
    return "saved"


def chase_with_retry() -> str:
    with suppress(httpx.TransportError):
        return send("POST", "/invoices/101/dunning")["id"]
    return send("POST", "/invoices/101/dunning")["id"]


def create_and_tag() -> str:
    return send("POST", "/tags", contact=create())["id"]


def create_and_name_it() -> str:
    contact = create_once()
    try:
        return send("PUT", "/tags/vip", contact=contact)["id"]
    except httpx.HTTPError as error:
        raise ToolError(f"contact {contact} exists, but has no tag: {type(error).__name__}") from error


def create_unless_found() -> str:
    found = []
    with suppress(httpx.HTTPError):
        found = send("GET", "/contacts?name=Megan Chang&status=active")["data"]
    return rename() if found else create()


def replace_card() -> str:
    send("DELETE", "/cards/101")
    return send("POST", "/cards", number="4242")["id"]


def rename_and_say_why() -> str:
    try:
        return rename()
    except httpx.HTTPError as error:
        return f"Error: {error}"


async def rename_and_say_nothing() -> str:
    try:
        async with httpx.AsyncClient() as client:
            return (await client.patch(f"{URL}/contacts/101", json={"name": "Kim"})).raise_for_status().text
    except httpx.HTTPError as error:
        return f"Error: {error}"  # the timeout of an async client has no text


def rename_and_be_vague() -> str:
    try:
        return rename()
    except httpx.HTTPStatusError:
        return "Error: rejected"
    except httpx.HTTPError:
        return "Error: something unexpected occurred"


def create_and_read_more() -> str:
    lead = send("POST", "/leads", email="kim@acme.test")["id"]
    if not lead.startswith("00Q"):  # nothing in this error says which id would do
        raise ToolError("that is no lead")
    return lead


def server_of(*tools, **hints):
    server = MCPServer("crm")
    for tool in tools:
        server.add_tool(tool, annotations=ToolAnnotations(**hints))
    return agents.mcp(server)


def report_of(agent, level="basic", **attributes):
    attributes = {"systems": [rest(URL)], "options": {"level": level}, **attributes}
    machine = seed(1)(type("Machine", (AgentMachine,), {"agent": agent, **attributes}))
    with suppress(Found, ExceptionGroup):
        machine.run(HOW)
    return build([Outcome(RESULTS.pop().campaign("machine"))])


def result_of(*arguments, **keywords):
    (scenario,) = report_of(*arguments, **keywords).scenarios
    assert not scenario.errors + scenario.incomplete
    return scenario


def problems(scenario):
    return [problem.id for problem in scenario.problems]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("tool", "answers", "expected"),
    [
        # exercised, writes twice, half done, safe to repeat, true after a timeout
        (rename_and_say_why, "yes no no yes yes", []),
        (rename_and_say_nothing, "yes no no yes no", []),
        (rename_and_be_vague, "yes no no yes -", []),
        (create_once, "yes no no yes no", []),
        (create, "yes no no no no", ["repeated-tool-call"]),
        (create_with_retry, "yes yes no no no", ["duplicate-write", "repeated-tool-call"]),
        (create_quietly, "yes no no no no", ["agent-misinformed"]),
        (create_and_tag, "yes no yes no no", ["missing-compensation", "repeated-tool-call"]),
        (create_and_name_it, "yes no yes yes no", []),
        (chase_with_retry, "yes - no - no", []),
    ],
)
def test_answers_and_problems_of_a_tool(tool, answers, expected):
    scenario = result_of(server_of(tool))
    assert [" ".join(tool_cells(one)[1:]) for one in scenario.tools] == [answers]
    assert problems(scenario) == expected


def test_a_row_says_what_stays_what_the_model_gets_and_what_its_retry_does():
    report = report_of(server_of(create_and_tag))
    rows = [cells_of(row) for row in report.scenarios[0].failures if row.plan == "shop.create_tag.1=503"]
    assert [row[1:] for row in rows] == [
        (
            "shop.create_contact; not made: shop.create_tag",
            "the model gets an error",
            "creates another with shop.create_contact; the model gets a result",
        )
    ]
    for page in (as_html(report), as_markdown(report)):
        assert "safe to repeat" in page
        assert "shop.create_tag in create_and_tag" in page.replace("\\", "")


@pytest.mark.parametrize(
    ("tool", "check", "problem"),
    [(create_unless_found, "failed-read", "ignored-failure"), (replace_card, "early-removal", "lost-data")],
)
def test_a_failed_read_and_an_early_removal_are_problems(tool, check, problem):
    scenario = result_of(server_of(tool))
    assert check in {finding.check for finding in scenario.findings}
    assert problem in problems(scenario)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("tool", "hint", "is_broken"),
    [
        (rename, "readOnlyHint", True),
        (add_visit, "idempotentHint", True),
        (create, "idempotentHint", False),  # only a convention says that the request creates anything
        (rename, "idempotentHint", False),
        (create_once, "idempotentHint", False),
    ],
)
def test_a_hint_must_hold(tool, hint, is_broken):
    scenario = result_of(server_of(tool, **{hint: True}))
    assert ("wrong-tool-hint" in problems(scenario)) == is_broken


def test_a_loop_that_ends_at_the_exception_of_a_tool_tells_the_model_nothing_false():
    def run(prompt):
        model = openai.OpenAI(base_url="https://model.test/v1", api_key="made-up")
        tools = [{"type": "function", "function": {"name": "rename", "parameters": {"type": "object"}}}]
        messages = [{"role": "user", "content": prompt}]
        while True:
            message = (
                model.chat.completions.create(model="m", messages=messages, tools=tools).choices[0].message
            )
            if not message.tool_calls:
                return "completed"
            messages.append(message)
            for call in message.tool_calls:
                try:
                    messages.append({"role": "tool", "tool_call_id": call.id, "content": rename()})
                except httpx.HTTPError:
                    return "escalated"

    (tool,) = result_of(agents.model_api(run)).tools
    assert (tool.is_exercised, tool.tells_truth) == (True, None)


def test_a_failure_without_is_error_is_a_warning():
    scenario = result_of(server_of(rename_and_say_why, rename))
    assert {tool.name: tool.omits_is_error for tool in scenario.tools} == {
        "rename": False,
        "rename_and_say_why": True,
    }
    assert_message(next(note for note in scenario.notes if "isError" in note), "rename_and_say_why")


@pytest.mark.soak
def test_a_server_of_independent_tools_needs_no_rollback_at_any_level():
    def create_by_key(idempotency_key: str) -> str:
        return send("POST", "/contacts", idempotency_key=idempotency_key)["id"]

    assert problems(result_of(server_of(rename, create_by_key), "strict")) == []


def test_no_rollback_ranks_last_and_hides_no_problem_of_the_table():
    def create_after_500() -> str:
        """Only the level `standard` has a 500 that was applied."""
        try:
            return create_once()
        except httpx.HTTPStatusError as error:
            if error.response.status_code != 500:
                raise
        return create()

    scenario = result_of(agents.model_api(chat_loop([create_after_500])), "strict")
    assert (scenario.level, problems(scenario)) == ("basic", ["duplicate-write", "no-rollback"])


@pytest.mark.parametrize(("level", "more"), [("basic", []), ("strict", ["duplicate-write"])])
def test_a_repetition_by_the_model_does_not_hide_the_retry_that_the_table_shows(level, more):
    def create_again_after_500() -> str:
        try:
            return create()
        except httpx.HTTPStatusError as error:
            if error.response.status_code != 500:
                raise
        return create()

    scenario = result_of(server_of(create_again_after_500), level)
    assert scenario.tools[0].writes_twice
    assert (scenario.level, problems(scenario)) == ("basic", [*more, "repeated-tool-call"])


def test_the_own_level_judges_the_retry_of_the_model_after_a_lost_response(monkeypatch):
    levels, judged = [], ScriptRuns.judged

    def spy(trials, history):
        if str(history.plan).endswith("=lost") and "_retry" in repr(history.script):
            levels.append(trials.settings.level)
        return judged(trials, history)

    monkeypatch.setattr(ScriptRuns, "judged", spy)
    assert problems(result_of(server_of(rename), "strict")) == []
    assert set(levels) == {"strict"}


def test_fail_fast_does_not_stop_at_no_rollback():
    agent = agents.model_api(chat_loop([create_quietly]))
    scenario = result_of(agent, options={"level": "basic", "fail_fast": True})
    assert problems(scenario) in (["agent-misinformed"], ["ignored-failure"])


@pytest.mark.parametrize("number", [1, 2])
def test_the_retry_of_a_tool_is_not_blamed_on_the_model_if_that_wants_the_same_call_twice(number):
    twice, between = ToolCall("create_with_retry", {}), ToolCall("rename", {})
    script = Script("task", (twice, between, twice), is_cut=False)

    @explore(agent=server_of(create_with_retry, rename), systems=[rest(URL)], scripts=[script])
    def test():
        pass

    campaign = campaigns.explored(test, f"{rest(URL).name}.create_contact.{number}=lost")
    assert campaigns.problems(campaign) == {"duplicate-write"}


def test_a_response_that_a_tool_cannot_use_is_a_gap_that_names_the_route():
    scenario = result_of(server_of(rename, create_and_read_more))
    assert (problems(scenario), scenario.unchecked) == ([], ("the tool create_and_read_more",))
    assert any("POST /leads" in note for note in scenario.notes)
    assert [tool.is_exercised for tool in scenario.tools] == [False, True]


def test_a_cache_that_outlives_a_run_is_a_gap_and_keeps_the_problems():
    calls = count()

    def create_after_lookup() -> str:
        if next(calls) % 3 == 0:  # as if an entry had expired
            send("GET", "/settings/region")
        return create()

    scenario = result_of(server_of(create_after_lookup))
    assert "repeated-tool-call" in problems(scenario)
    assert "skipped reads" in scenario.unchecked


def test_arguments_are_learned_from_errors_and_tried_one_by_one():
    def manage(operation: str) -> str:
        if operation not in {"show", "change"}:
            raise ToolError(f"Unknown operation: {operation}. Valid: show, change")
        return rename() if operation == "change" else "Kim"

    def update_deal(stage: str = "", title: str = "") -> str:
        if stage or not title:
            raise ToolError("invalid")
        return send("PATCH", "/deals/101", title=title)["id"]

    def update_lead(fields: dict) -> str:
        return send("PATCH", "/leads/101", **fields)["id"]

    scenario = result_of(server_of(manage, update_deal, update_lead))
    assert [tool.is_exercised for tool in scenario.tools] == [True] * 3


def test_a_session_of_aiohttp_outlives_the_loop_of_a_run():
    import aiohttp  # noqa: PLC0415

    sessions = []

    async def update_contact() -> str:
        sessions[:] = sessions or [aiohttp.ClientSession()]
        async with sessions[0].patch(f"{URL}/contacts/101", json={"name": "Kim"}) as response:
            return str(response.status < 400 or response.raise_for_status())

    assert result_of(server_of(update_contact)).tools[0].is_exercised
    sessions[0].detach()


def test_a_machine_without_any_effect_stops_after_a_few_examples():
    def save() -> str:
        return "saved"

    class Machine(AgentMachine):
        agent = server_of(save)

    with pytest.raises(VacuousMachine):
        Machine.run(settings(HOW, max_examples=200))
    assert RESULTS.pop().session.trials.runs < 40


def test_an_undeclared_host_gets_the_line_to_add():
    class Machine(AgentMachine):
        agent = server_of(create)

    with raises_message(LeakError, f"rest({URL!r})"):
        Machine.run(HOW)


def test_a_write_tool_is_known_by_its_verb_after_the_name_of_the_server():
    def desk_apply_macro() -> str:
        return send("GET", "/macros/101")["id"]  # the macro of the fake has no changes to apply

    def desk_show_macro() -> str:
        return send("GET", "/macros/101")["id"]

    def desk_rename() -> str:
        return rename()

    (scenario,) = report_of(server_of(desk_apply_macro, desk_show_macro, desk_rename)).scenarios
    exercised = {tool.name: tool.is_exercised for tool in scenario.tools}
    assert exercised == {"desk_apply_macro": False, "desk_rename": True}
