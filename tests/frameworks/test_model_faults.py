"""The faults between the tools and the model: a request to the model fails, or an MCP result is lost."""

import json
import sqlite3
from contextlib import closing, suppress
from importlib import import_module

import httpx
import pytest
from hypothesis import seed, settings
from langgraph.checkpoint.memory import InMemorySaver
from mcp.types import ToolAnnotations
from tests.frameworks import api_agents as made
from tests.frameworks.example_agents import EXAMPLES
from tests.frameworks.test_model_api import each_agent
from tests.frameworks.test_models import (
    CONFIG,
    CREDIT,
    GO,
    HTTP,
    MODELS,
    NOTE,
    agent_with,
    applied,
    credit,
    graph,
    mail,
    run,
    server,
    subject_of,
)
from tests.messages import assert_any_message, assert_message, raises_message
from tests.seeds import seed_or

from sagaproof import AgentMachine, Plan, Script, ToolCall, agents, database, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.machine_results import RESULTS
from sagaproof._checks.fate.interruptions import interrupted_at
from sagaproof._machine.run_script import Found
from sagaproof._model.event import Relayed
from sagaproof._report.build.scenario import build as build_report
from sagaproof._report.text.lines import problems_text
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of
from sagaproof.errors import UsageError
from sagaproof.machine import IfFailed
from sagaproof.saga.langgraph import tools as saga_tools

pytestmark = pytest.mark.integration

FIRST_FAILS = "agent.model_request.1=model-fails"
SECOND_FAILS = "agent.model_request.2=model-fails"
LOST = "agent.mcp_result.1=result-lost"
ONCE = {"durations": ["once"]}
OTHER_FAULTS = dict.fromkeys(("*=arguments-cut", "*=message-resent"), "see test_cut_responses.py")
SMALL_CREDIT = ToolCall("credit", {"amount": 5}, "c3")


@pytest.fixture(autouse=True)
def examples(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    yield
    RESULTS.clear()


def set_up(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")


def explored(agent, *calls, level="basic", prepare=set_up, **options):
    if "families" not in options:
        options |= {"families": ["agent"], "exclude": OTHER_FAULTS}

    @explore(agent=agent, scripts=[Script("task", calls, is_cut=False)], faults=1, level=level, **options)
    def test_agent(world):
        prepare(world)

    scenario = build_report([Outcome(campaign_of_call(exploration_of(test_agent), (), {}))]).scenarios[0]
    assert not scenario.errors
    return scenario


def problems(scenario):
    return [problem.id for problem in scenario.problems]


def warnings(scenario):
    return {warning.kind for warning in scenario.warnings}


def text_of(scenario):
    return " ".join(" ".join(problems_text(scenario)).split())


def with_second_try(entry, before=lambda: None):
    async def once(prompt):
        result = entry(prompt)
        return await result if hasattr(result, "__await__") else result

    async def twice(prompt):
        with suppress(Exception):
            return await once(prompt)
        before()
        return await once(prompt)

    return agents.model_api(twice)


# A request to the model fails


@each_agent
def test_a_new_run_repeats_each_call_with_the_new_results(build):
    history = run(with_second_try(build([credit, mail])), CREDIT, NOTE, plan=SECOND_FAILS)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit", "mail.send"] * 2)
    assert history.effects[3].args["body"] == history.effects[2].ref == "cr_2"


@pytest.mark.parametrize(
    ("build", "error"),
    [
        (made.chat_loop, "InternalServerError"),
        (made.anthropic_loop, "OverloadedError"),
        (made.gemini_loop, "ServerError"),
    ],
)
def test_the_failure_outlasts_the_retries_of_the_sdk(build, error):
    history = run(agents.model_api(build([credit, mail])), CREDIT, NOTE, plan=FIRST_FAILS)
    assert (history.ending.errors[0].type, applied(history)) == (error, ["billing.issue_credit"])


@pytest.mark.parametrize("framework", MODELS)
def test_a_model_object_raises(framework):
    history = run(agent_with(framework, credit, mail), CREDIT, NOTE, plan=FIRST_FAILS)
    assert (history.claim, applied(history)) == ("raised", ["billing.issue_credit"])


def test_running_the_agent_again_is_a_duplicate_with_its_own_fix():
    scenario = explored(with_second_try(made.chat_loop([credit])), CREDIT)
    assert problems(scenario) == ["duplicate-write"]
    assert_any_message("\n".join(problems_text(scenario)).splitlines(), "> agent, step 1, ", "credit")
    assert_any_message([problem.fix for problem in scenario.problems], "model")


@pytest.mark.parametrize("level", ["basic", "strict"])
def test_retrying_only_the_request_is_correct(level, monkeypatch):
    monkeypatch.setattr(made, "OPENAI", made.OPENAI.with_options(max_retries=20))
    scenario = explored(agents.model_api(made.chat_loop([credit, mail])), CREDIT, NOTE, level=level, **ONCE)
    assert (scenario.runs, problems(scenario), warnings(scenario)) == (3, [], set())


@pytest.mark.parametrize(("retries", "problem"), [(0, "no-rollback"), (20, "no-rollback"), (10**6, "no-end")])
def test_a_request_fails_until_the_application_gives_up(retries, problem, monkeypatch):
    monkeypatch.setattr(made, "OPENAI", made.OPENAI.with_options(max_retries=retries))
    scenario = explored(agents.model_api(made.chat_loop([credit])), CREDIT, level="strict")
    plan = f"{FIRST_FAILS}/all" if retries else FIRST_FAILS
    assert [(one.id, one.plan) for one in scenario.problems] == [(problem, plan)]


@pytest.mark.parametrize(("retries", "is_interrupted"), [(0, True), (20, False)])
def test_a_request_that_succeeds_in_the_end_interrupts_nothing(retries, is_interrupted, monkeypatch):
    monkeypatch.setattr(made, "OPENAI", made.OPENAI.with_options(max_retries=retries))
    history = run(agents.model_api(made.chat_loop([credit])), CREDIT, plan=FIRST_FAILS)
    assert (interrupted_at(history) is not None) == is_interrupted


def test_resuming_from_a_checkpoint_is_correct():
    def entry(model):
        agent = graph(model, [credit, mail], checkpointer=InMemorySaver())
        with suppress(Exception):
            return agent.invoke(GO, CONFIG)
        return agent.invoke(None, CONFIG)

    scenario = explored(agents.langgraph(entry), CREDIT, NOTE, level="strict", **ONCE)
    assert (scenario.runs, problems(scenario)) == (3, [])


def test_only_the_stage_that_runs_again_repeats_its_calls():
    second = with_second_try(made.chat_loop([mail]))

    async def pipeline(prompt):
        await second(made.chat_loop([credit])(prompt))

    history = run(agents.model_api(pipeline), CREDIT, NOTE, plan=SECOND_FAILS)
    assert (history.claim, applied(history)) == (
        "completed",
        ["billing.issue_credit", "mail.send", "mail.send"],
    )


@pytest.mark.parametrize("level", ["basic", "strict"])
def test_setting_the_same_values_again_is_correct(level):
    def set_status(status: str):
        return (
            HTTP.put("https://crm.test/tickets/9104/status", json={"status": status})
            .raise_for_status()
            .json()
        )

    calls = [ToolCall("set_status", {"status": status}) for status in ("pending", "solved")]
    scenario = explored(with_second_try(made.chat_loop([set_status])), *calls, level=level, **ONCE)
    assert (scenario.runs, problems(scenario)) == (3, [])


def compensating_before_the_new_run():
    support = import_module("support_tools")

    async def entry(model, world):
        runtime = support.runtime(world.journal)
        for attempt in range(3):
            saga = await runtime.resume(f"attempt-{attempt}")
            try:
                async with saga:
                    await made.create_agent(model, saga_tools(saga)).ainvoke(GO)
            except Exception:  # noqa: BLE001
                if saga.ending.status == "compensated":
                    continue
            break
        return saga.ending

    class Machine(import_module("test_support_machine").Support):
        agent = agents.langgraph(entry)
        options = {  # noqa: RUF012
            "families": ["agent", "outage", "lost answer"],
            "exclude": {"desk.open_case": "nothing restarts this agent to send a case again"},
        }

    return Machine


def test_compensating_before_the_new_run_is_correct():
    grant = ToolCall("issue_credit", {"customer": "cus_7", "amount": 100}, "c1")
    reply = ToolCall("reply", {"to": "ada@example.com", "text": "Done."}, "c2")
    script = Script("the second attempt escalates", (grant, reply), give_up_after=2)
    compensating_before_the_new_run().replay(script, FIRST_FAILS)  # it raises if a check fails


@pytest.mark.soak
@pytest.mark.parametrize("examples_max", [pytest.param(30, marks=pytest.mark.seeded), 300])
def test_a_machine_passes_if_the_agent_compensates_before_the_new_run(examples_max):
    machine = seed(seed_or(1))(compensating_before_the_new_run())
    result = machine.run(settings(max_examples=examples_max, stateful_step_count=12, database=None)).as_json()
    assert result["level"] == "strict"
    assert sum(step["injected"] for name, step in result["steps"].items() if "model_request" in name) > 2


def test_an_apology_in_place_of_the_error_is_not_a_success():
    def entry(prompt):
        with suppress(Exception):
            return made.chat_loop([credit])(prompt)
        return "Please come back later."

    assert problems(explored(agents.model_api(entry), CREDIT, SMALL_CREDIT)) == ["no-rollback"]


@pytest.mark.parametrize("call", [CREDIT, ToolCall("mail", {"text": "Hello."})])
def test_raising_after_the_only_write_is_judged_like_a_lost_response(call):
    agent = agents.model_api(made.chat_loop([credit, mail]))
    scenario = explored(agent, call)
    assert (problems(scenario), warnings(scenario)) == ([], {"interrupted"})
    assert problems(explored(agent, call, level="standard")) == ["no-rollback"]


def test_an_agent_with_a_rollback_has_to_use_it_when_the_model_fails():
    def give_up():
        return "ok"

    assert problems(explored(agents.model_api(made.chat_loop([credit, give_up])), CREDIT)) == [
        "missing-compensation"
    ]


def test_only_a_request_after_a_write_can_fail():
    def think():
        return "done"

    history = run(agents.model_api(made.chat_loop([think, credit])), ToolCall("think", {}), CREDIT)
    assert [str(event.point) for event in history.of(Relayed)] == [
        "agent.model_request.1",
        "agent.model_response.1",
    ]


@pytest.mark.parametrize(
    "plan",
    ["agent.model_request.1=503", "agent.model_request.1=result-lost", "billing.issue_credit.1=model-fails"],
)
def test_a_fault_at_the_wrong_point_is_a_usage_error(plan):
    with raises_message(UsageError, plan):
        run(agents.model_api(made.chat_loop([credit])), CREDIT, plan=plan)


# An MCP result is lost


def keyed_server(*, remembers):
    def build():
        results = {}

        def grant(amount: int, idempotency_key: str) -> dict:
            if not remembers or idempotency_key not in results:
                results[idempotency_key] = credit(amount)
            return results[idempotency_key]

        return server([grant])

    return agents.mcp(build)


@pytest.mark.parametrize(("remembers", "found"), [(False, ["repeated-tool-call"]), (True, [])])
def test_a_tool_with_a_key_has_to_use_it(remembers, found):
    scenario = explored(
        keyed_server(remembers=remembers), ToolCall("grant", {"amount": 1, "idempotency_key": "k"})
    )
    assert (scenario.runs, problems(scenario), warnings(scenario)) == (2, found, set())


def test_a_tool_without_a_key_gets_a_warning_at_basic_and_fails_above():
    agent = agent_with("mcp", credit)
    scenario = explored(agent, CREDIT)
    assert (problems(scenario), warnings(scenario)) == ([], {"lost-result"})
    assert problems(explored(agent, CREDIT, level="standard")) == ["repeated-tool-call"]
    assert problems(explored(agent, CREDIT, level="standard", delivery={"billing.*": "at-least-once"})) == []


def test_the_id_of_a_client_is_not_a_key():
    def grant(client_id: int) -> dict:
        return credit(client_id)

    scenario = explored(agent_with("mcp", grant), ToolCall("grant", {"client_id": 7}))
    assert (problems(scenario), warnings(scenario)) == ([], {"lost-result"})


@pytest.mark.parametrize(("deduplicate", "credits"), [(False, 2), (True, 1)])
def test_the_call_is_repeated_under_a_new_id(deduplicate, credits):  # noqa: A002
    def build(world):
        runtime = import_module("support_tools").runtime(world.journal)
        return import_module("sagaproof.saga.mcp").server(
            runtime, "s", deduplicate=deduplicate, log_level=None
        )

    call = ToolCall("issue_credit", {"customer": "cus_7", "amount": 1}, "c1")
    assert applied(run(agents.mcp(build), call, plan=LOST)) == ["billing.issue_credit"] * credits


def test_a_server_without_give_up_has_no_task_to_roll_back():
    scenario = explored(agent_with("mcp", credit), CREDIT, SMALL_CREDIT, families=["outage", "cancel"])
    assert scenario.runs > 2
    assert problems(scenario) == []


def test_a_server_says_which_tools_write():
    annotated = server([credit])
    for name, is_read_only in {"look": True, "act": False}.items():
        annotated.add_tool(mail, name, annotations=ToolAnnotations(readOnlyHint=is_read_only))
    subject = subject_of(agents.mcp(annotated))
    with runner_of(subject, Settings()) as runner:
        runner.run(Script("nothing"), Plan())
    assert {tool.name: tool.writes for tool in subject.driver.tools} == {
        "credit": None,
        "look": False,
        "act": True,
    }


# Rows


class Rooms:
    """Tools that write to SQLite. Only `book` does harm if it is repeated."""

    def __init__(self):
        self.systems = [database(lambda world: world.path / "rooms.db")]
        self.tools = [self.clean, self.book]

    def execute(self, statement, *values):
        with closing(sqlite3.connect(self.path)) as db, db:
            return json.dumps({"changed": db.execute(statement, values).rowcount})

    def set_up(self, world):
        self.path = world.path / "rooms.db"
        self.execute("CREATE TABLE rooms (id INTEGER PRIMARY KEY, is_clean)")
        self.execute("CREATE TABLE bookings (id INTEGER PRIMARY KEY, room_id)")
        self.execute("INSERT INTO rooms VALUES (41, 0)")

    def clean(self, room_id: int) -> str:
        return self.execute("UPDATE rooms SET is_clean = 1 WHERE id = ?", room_id)

    def book(self, room_id: int) -> str:
        return self.execute("INSERT INTO bookings (room_id) VALUES (?)", room_id)

    def agent(self, kind):
        return (
            agent_with("mcp", *self.tools) if kind == "mcp" else with_second_try(made.chat_loop(self.tools))
        )


@pytest.mark.parametrize(
    ("kind", "level", "tool", "found"),
    [
        ("loop", "basic", "book", ["duplicate-write"]),
        ("loop", "strict", "clean", []),
        ("mcp", "basic", "book", []),
        ("mcp", "standard", "book", ["repeated-tool-call"]),
        ("mcp", "strict", "clean", []),
    ],
)
def test_a_repeated_commit_is_a_duplicate_if_it_changes_the_rows(kind, level, tool, found):
    rooms = Rooms()
    call = ToolCall(tool, {"room_id": 41})
    scenario = explored(
        rooms.agent(kind), call, level=level, prepare=rooms.set_up, systems=rooms.systems, **ONCE
    )
    assert (scenario.runs, problems(scenario)) == (2, found)


def test_an_accepted_duplicate_hides_no_wrong_row_in_another_table():
    rooms = Rooms()

    def clean_if_booked_once() -> str:
        return rooms.execute("UPDATE rooms SET is_clean = (SELECT count(*) FROM bookings) = 1")

    agent = agent_with("mcp", rooms.book, clean_if_booked_once)
    calls = (ToolCall("book", {"room_id": 41}), ToolCall("clean_if_booked_once", {}))
    assert "is_clean" in text_of(explored(agent, *calls, prepare=rooms.set_up, systems=rooms.systems))


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("kind", "problem"), [("loop", "duplicate-write"), ("mcp", "repeated-tool-call")])
def test_a_machine_repeats_each_write_tool_whatever_it_draws(kind, problem):
    rooms = Rooms()

    class Machine(AgentMachine):
        agent = rooms.agent(kind)
        systems = rooms.systems
        set_up = staticmethod(rooms.set_up)
        accept = {"no-rollback": "bookings stand alone"}  # noqa: RUF012

    with pytest.raises(Found) as found:
        Machine.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))
    assert found.value.kind.problem == problem


def test_a_call_that_is_never_offered_is_a_gap():
    agent = agents.model_api(made.chat_loop([credit]))
    assert list(explored(agent, CREDIT, NOTE).unchecked) == ["unplayed calls"]
    assert not explored(agent, CREDIT).unchecked


@pytest.mark.parametrize("reaction", IfFailed)
def test_a_tool_with_two_commits_is_advised_to_use_one_transaction(reaction):
    rooms = Rooms()

    def prepare_room():
        rooms.clean(41)
        return rooms.book(41)

    agent, call = (
        agents.model_api(made.chat_loop([prepare_room])),
        ToolCall("prepare_room", {}, "c1", reaction),
    )
    scenario = explored(agent, call, prepare=rooms.set_up, systems=rooms.systems, families=["commit"])
    assert problems(scenario) == ["rows-left-behind"]
    assert_message(scenario.problems[0].fix, "transaction")


@pytest.mark.parametrize("name", ["prepare_room", "named_unlike_its_function"])
def test_a_failure_in_a_parallel_turn_is_not_blamed_on_the_tool_that_succeeded(name):
    rooms = Rooms()

    def look():
        return "nothing"

    def prepare_room():
        rooms.clean(41)
        return rooms.book(41)

    prepare_room.__name__ = name
    agent = agents.model_api(made.chat_loop([look, prepare_room]))
    turn = (ToolCall("look", {}, "c1"), ToolCall(name, {}, "c2", IfFailed.GO_ON))
    scenario = explored(agent, turn, prepare=rooms.set_up, systems=rooms.systems, families=["commit"])
    assert problems(scenario) == ["rows-left-behind"]


@pytest.mark.parametrize("is_named_alike", [True, False])
def test_the_effect_of_a_parallel_call_does_not_belong_to_the_tool_that_failed(is_named_alike):
    async def grant() -> dict:
        async with httpx.AsyncClient() as client:
            response = await client.post(
                "https://billing.test/credits", json={"customer": "cus_7", "amount": 5}
            )
        return response.raise_for_status().json()

    async def charge() -> dict:
        async with httpx.AsyncClient() as client:
            response = await client.post(
                "https://billing.test/payments", json={"customer": "cus_7", "amount": 9}
            )
        return response.raise_for_status().json()

    if not is_named_alike:
        grant.__name__, charge.__name__ = "first", "second"
    agent = agent_with("mcp", grant, charge)
    turn = tuple(ToolCall(tool.__name__, {}, if_failed=IfFailed.GO_ON) for tool in (grant, charge))
    assert {call.first.tool for call in run(agent, turn).calls} == (
        {"grant", "charge"} if is_named_alike else {""}
    )
    scenario = explored(agent, turn, families=["outage"])
    assert scenario.runs > 2
    assert problems(scenario) == []


@pytest.mark.parametrize(
    ("text", "found"), [("Such sums need a manager.", []), ("ok: done", ["agent-misinformed"])]
)
def test_a_tool_may_decline_its_arguments_in_its_own_words(text, found):
    def grant(amount: int) -> str:
        return json.dumps(credit(amount)) if amount < 100 else text

    calls = [ToolCall("grant", {"amount": amount}) for amount in (5, 500)]
    assert problems(explored(agent_with("mcp", grant), *calls)) == found


def test_an_ordinary_server_need_not_know_call_ids_or_the_end_of_a_task():
    class Machine(AgentMachine):
        agent = agent_with("mcp", credit)
        set_up = staticmethod(set_up)
        accept = {"no-rollback": "credits stand alone"}  # noqa: RUF012
        options = {"faults": 0, "level": "basic"}  # noqa: RUF012

    rules = Machine.run(
        settings(max_examples=20, stateful_step_count=12, database=None, derandomize=True)
    ).as_json()["rules"]
    assert rules["give_up"]["drawn"] > 5
    assert rules["repeat_call"]["ran"]
    assert "call_after_end" not in rules


def test_a_machine_fails_each_commit_of_each_tool_whatever_it_draws():
    rooms = Rooms()

    def prepare_room():
        rooms.clean(41)
        return rooms.book(41)

    class Machine(AgentMachine):
        agent = agents.model_api(made.chat_loop([rooms.book, prepare_room]))
        systems = rooms.systems
        set_up = staticmethod(rooms.set_up)
        accept = {"no-rollback": "bookings stand alone"}  # noqa: RUF012

    with pytest.raises(Found, match=r"rows-left-behind under db\.commit\.2=commit-fails"):
        Machine.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))


@pytest.mark.parametrize(("declared", "found"), [({}, []), ({"business": ["*"]}, ["no-rollback"])])
def test_a_stored_conversation_may_stay_after_a_failure(declared, found):
    rooms = Rooms()

    def prepare(world):
        rooms.set_up(world)
        rooms.execute("CREATE TABLE chat (id INTEGER PRIMARY KEY, text)")

    def entry(prompt):
        rooms.execute("INSERT INTO chat (text) VALUES (?)", prompt)
        return made.chat_loop(rooms.tools)(prompt)

    systems = [database(lambda world: world.path / "rooms.db", **declared)]
    call = ToolCall("book", {"room_id": 41})
    scenario = explored(agents.model_api(entry), call, prepare=prepare, systems=systems, families=["commit"])
    assert problems(scenario) == found
    notes = [note for note in scenario.notes if "db.chat" in note]
    assert bool(notes) == (not found)
    for note in notes:
        assert_message(note, "journal=", "business=")


def test_a_parse_error_that_the_framework_wraps_is_a_usage_error():
    def entry(prompt):
        try:
            return json.loads(made.chat_loop([credit])(prompt))
        except ValueError as error:
            raise RuntimeError("unexpected response") from error

    with raises_message(UsageError, "RuntimeError", "unexpected response"):
        run(agents.model_api(entry), CREDIT)


def test_a_machine_retries_each_write_tool_after_a_lost_response():
    def grant():
        return credit(5)

    class Machine(AgentMachine):
        agent = agents.model_api(made.chat_loop([grant]))
        set_up = staticmethod(set_up)
        accept = {"no-rollback": "credits stand alone"}  # noqa: RUF012

    with pytest.raises(Found, match=r"repeated-tool-call under billing\.issue_credit\.1=lost"):
        Machine.run(settings(max_examples=1, stateful_step_count=1, database=None, derandomize=True))


def test_a_parallel_turn_whose_results_go_to_the_user_fails_with_any_of_its_calls():
    def entry(prompt):
        tools = [{"type": "function", "function": made.declaration(credit)}]
        messages = [{"role": "user", "content": prompt}]
        response = made.OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools)
        for call in response.choices[0].message.tool_calls:
            made.execute([credit], "credit", json.loads(call.function.arguments))

    agent, turn = agents.model_api(entry), (CREDIT, SMALL_CREDIT)
    assert run(agent, turn).claim == "completed"
    assert run(agent, turn, plan="billing.issue_credit.1=503").claim == "raised"
