"""The example agents under `AgentMachine`: the naive ones fail, and those behind an adapter pass."""

import asyncio
import threading
from importlib import import_module
from pathlib import Path

import pytest
from hypothesis import seed, settings
from hypothesis.stateful import invariant
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from tests.frameworks.example_agents import EXAMPLES, FRAMEWORKS, behind_adapter, naive
from tests.messages import raises_message
from tests.seeds import seed_or

from sagaproof import Script, ToolCall, agents
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.run_script import Found, Kind
from sagaproof._model.plan import Plan
from sagaproof._model.script import IfFailed
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError
from sagaproof.machine import OtherWrite

pytestmark = pytest.mark.integration


@pytest.fixture(autouse=True)
def examples(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    yield
    RESULTS.clear()


def machine_of(agent, seeded=1, **body):
    base = import_module("test_support_machine").Support
    return seed(seeded)(type("Support", (base,), {"agent": agent, "__module__": __name__, **body}))


def how(examples, **more):
    return settings(max_examples=examples, stateful_step_count=12, database=None, **more)


def test_the_example_test_has_at_most_twenty_lines():
    assert len(Path(EXAMPLES, "test_support_machine.py").read_text(encoding="utf-8").splitlines()) <= 20


@pytest.mark.sampled(1)
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_naive_agent_fails_with_a_minimal_example_that_replays(framework):
    machine = machine_of(naive(framework))
    with pytest.raises(Found, match=r"docs/examples/frameworks/support_api\.py"):
        machine.run(how(100, report_multiple_bugs=False))
    ((kind, trial),) = RESULTS[-1].session.found.items()
    assert len(trial.script.calls) == 1
    assert len(trial.plan) <= 1
    with pytest.raises(Found) as again:
        machine.replay(trial.script, str(trial.plan))
    assert again.value.kind == kind


def test_the_agent_behind_the_adapter_passes_at_level_basic():
    """CI searches with one framework, and replays `CORRECT_RUNS` with all. The soak searches with each."""
    body = {"tools": {"issue_credit": {}, "reply": {}}, "options": {"level": "basic", "faults": 1}}
    finished = machine_of(behind_adapter("mcp"), **body).run(how(5))
    assert build_scenario(Outcome(finished.campaign("support"))).cells.skipped == 0
    result = finished.as_json()
    assert (result["level"], result["unchecked"]) == ("basic", {})


@pytest.mark.soak
@pytest.mark.seeded
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_agent_behind_the_adapter_passes(framework):
    agent, count = behind_adapter(framework), 250
    finished = machine_of(agent, seed_or(1), recover=agent).run(how(count))
    assert build_scenario(Outcome(finished.campaign("support"))).cells.skipped == 0
    result = finished.as_json()
    assert (result["level"], result["unchecked"]) == ("strict", {})
    assert count < result["examples"] <= 1.4 * count  # with those of the lower levels
    assert result["rules"]["call_tool"]["ran"] > count
    assert sum(step["injected"] for step in result["steps"].values()) > count / 2


REPLY = ToolCall("reply", {"to": "ada@example.com", "text": "Done."}, "c1")
MISSING = ToolCall("read_order", {"order": "nobody"}, "c2")
CREDIT = ToolCall("issue_credit", {"customer": "cus_7", "amount": 100}, "c3")
READ = ToolCall("read_order", {"order": "4921"}, "c4")
PENDING = ToolCall("set_status", {"ticket": "9104", "status": "pending"}, "c5")
REOPEN = ToolCall("set_status", {"ticket": "9104", "status": "open"}, "c6")
SOMEONE_SETS_PENDING = OtherWrite("crm.set_ticket_status", {"ticket_id": "9104", "status": "pending"})
BOUNCE = ToolCall("reply", {"to": "nobody", "text": "Done."}, "c2")
CORRECT_RUNS = {
    "a read fails next to a call that succeeds": (Script("s", ((MISSING, REPLY),)), ""),
    "a read fails next to a call that is refused": (Script("s", (REPLY, (MISSING, CREDIT))), ""),
    "a value is set back next to a call that is refused": (
        Script("s", (PENDING, CREDIT, (REPLY, REOPEN))),
        "",
    ),
    "a value is set back next to a read that fails": (
        Script("s", (PENDING, (MISSING._replace(if_failed=IfFailed.GO_ON), REOPEN))),
        "",
    ),
    "a crash loses the failure of a read": (
        Script("s", ((MISSING, CREDIT),), after_restart=(READ,)),
        "journal.append.2=crash-after",
    ),
    "a read fails after a cancellation": (Script("s", (REPLY, MISSING)), "crm.get_order.1=cancel-before"),
    "a tool's second read fails after a cancellation": (
        Script("s", (REPLY, READ)),
        "crm.get_order.1=cancel-before,crm.get_contact.1=503",
    ),
    "a write is refused after a cancellation": (Script("s", (REPLY, BOUNCE)), "mail.send.2=cancel-before"),
    "recovery is cancelled": (Script("s", (REPLY,)), "mail.send.1=crash-after,mail.lookup.1@1=cancel-before"),
    "a late write sets the value that is there": (
        Script("s", (ToolCall("set_status", {"ticket": "9104", "status": "open"}, "c1"),)),
        "crm.set_ticket_status.1=accepted,crm.set_ticket_status.1:2=503/all",
    ),
    "an undo arrives again when its write's value is back": (
        Script("s", (PENDING, REOPEN, MISSING)),
        "crm.undo_set_ticket_status.1=accepted-end",
    ),
    "another writer has set a value back before its undo, and the step is repeated after a restart": (
        Script("s", (PENDING, REOPEN, SOMEONE_SETS_PENDING), give_up_after=3),
        "journal.append.7=crash-after",
    ),
    "the agent finishes after an unknown result, and the call turns out not to be applied": (
        Script("s", (REPLY._replace(if_failed=IfFailed.GO_ON),)),
        "mail.lookup.1=422,mail.send.1=503/all",
    ),
    "the desk rejects the case after a restart": (
        Script("s", (REPLY, BOUNCE)),
        "journal.append.8=crash-before,desk.open_case.1@1=422/all",
    ),
}


@pytest.mark.sampled(20)
@pytest.mark.parametrize("name", CORRECT_RUNS)
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_no_check_is_violated_behind_the_adapter_if(framework, name):
    agent, (script, plan) = behind_adapter(framework), CORRECT_RUNS[name]
    with machine_of(agent, recover=agent)._trials() as trials:
        assert trials.of(script, Plan.parse(plan)).violated == {}


def test_a_server_that_resumes_its_saga_for_the_pivot_does_not_repeat_a_rejected_lookup():
    agent = behind_adapter("mcp")
    script = Script("s", (CREDIT._replace(if_failed=IfFailed.GO_ON), REPLY))
    plan = Plan.parse("journal.append.3=write-fails,billing.lookup.1=422")
    with machine_of(agent, recover=agent)._trials() as trials:
        assert trials.of(script, plan).violated == {}


@pytest.mark.parametrize("call_id", [PENDING.call_id, "new"])
@pytest.mark.parametrize("between", [CREDIT, REOPEN], ids=["another service", "the same field"])
def test_a_step_that_is_resumed_after_another_is_undone_first(between, call_id):
    calls = (PENDING._replace(if_failed=IfFailed.GO_ON), between, PENDING._replace(call_id=call_id))
    agent = behind_adapter("mcp")
    with machine_of(agent, recover=agent)._trials() as trials:
        trial = trials.of(Script("s", calls, give_up_after=3), Plan.parse("journal.append.2=kept-but-error"))
    assert trial.violated == {}
    undone = [undo.undoes.call for undo in trial.history.undo_calls]
    assert len(undone) == 2
    assert undone[0] > undone[1]


def test_a_resumed_step_whose_lookup_fails_has_no_order():
    calls = (PENDING._replace(if_failed=IfFailed.GO_ON), CREDIT, PENDING)
    plan = Plan.parse("journal.append.2=kept-but-error,crm.lookup.1=503/all")
    agent = behind_adapter("mcp")
    with machine_of(agent, recover=agent)._trials() as trials:
        trial = trials.of(Script("s", calls, give_up_after=3), plan)
    assert trial.violated == {}
    first, second = trial.history.undo_calls
    assert first.undoes.call < second.undoes.call


@pytest.mark.parametrize(
    ("body", "named"),
    [
        ({"tools": {"issue_credits": {}}}, ["'issue_credit'"]),
        ({"tools": {"issue_credit": {"amont": [1]}}}, ["'amont'", "'amount'"]),
    ],
)
def test_a_misspelled_name_is_an_error(body, named):
    with raises_message(UsageError, *named):
        machine_of(naive("langgraph"), **body).run(how(1))


def graph_of(model, threads, **options):
    tools = [import_module("langgraph_naive").issue_credit]

    def think(state):
        threads.add(threading.current_thread())
        return {"messages": [model.bind_tools(tools).invoke(state["messages"])]}

    graph = StateGraph(MessagesState).add_node("model", think).add_node("tools", ToolNode(tools))
    graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")
    return graph.compile(**options)


def test_an_invariant_sees_effects_if_the_model_is_called_from_a_worker_thread():
    threads, credits_seen = set(), set()

    async def build(model):
        await asyncio.sleep(0)
        return graph_of(model, threads)

    @invariant()
    def watch(self):
        credits_seen.add(len(self.world.billing.credits))

    known = dict.fromkeys(("no-rollback", "repeated-tool-call"), "the search must get to the examples")
    machine_of(agents.langgraph(build), watch=watch, accept=known, options={"level": "basic"}).run(how(20))
    assert threading.main_thread() not in threads
    assert {0, 1, 2} <= credits_seen
    assert RESULTS[-1].as_json()["unchecked"] == {}


def test_a_crash_resumes_from_the_checkpoint_and_repeats_the_call():
    saver = InMemorySaver()
    agent = agents.langgraph(lambda model: graph_of(model, set(), checkpointer=saver))
    machine = machine_of(agent, recover=agent)()
    machine.crash("crash-after")
    assert machine.call("issue_credit", customer="cus_7", amount=100)["id"] == "cr_2"
    with pytest.raises(Found) as found:
        machine.teardown()
    assert found.value.kind in {Kind("duplicate-write"), Kind("forgotten-after-crash")}


def test_an_undo_by_key_keeps_the_value_of_another_writer_that_equals_its_own():
    calls = tuple(
        ToolCall("set_status", {"ticket": "9104", "status": status}, f"c{number}")
        for number, status in enumerate(["pending", "open", "solved"])
    )
    agent = behind_adapter("mcp")
    machine = machine_of(agent, recover=agent)
    # The other writer sets "pending". A replay raises if a check fails.
    machine.replay(
        Script("updates", calls, give_up_after=3), "crm.set_ticket_status.3=meddled", level="strict"
    )


def test_a_call_that_is_repeated_for_a_lost_result_may_be_refused():
    agent, plan = (
        behind_adapter("mcp"),
        Plan.parse("agent.mcp_result.1=result-lost,crm.set_ticket_status.2=422"),
    )
    with machine_of(agent, recover=agent)._trials() as trials:
        assert trials.of(Script("s", (PENDING,)), plan).violated == {}
