"""An id that recurs in a later turn is a new call, and a turn that is replayed is not."""

# ruff: noqa: PLC0415

import asyncio

import pytest
from langchain.agents import create_agent
from mcp import MCPError
from tests.messages import assert_message
from tests.saga.frameworks.mcp_support import saga_client

from sagaproof.saga import Decision, Runtime
from sagaproof.saga._adapter import Adapter
from sagaproof.saga._turns import Request, Turn

FIVE, SEVEN = ("0", "charge", {"amount": 5}), ("0", "charge", {"amount": 7})
LOOK, MAIL = ("0", "look", {}), ("0", "mail", {})


@pytest.fixture
def restart(shop):
    """Each call returns the saga as a new process finds it."""
    runtimes = []

    def restart():
        for runtime in runtimes:
            runtime.close()
        runtimes.append(shop.runtime(Runtime))
        return runtimes[-1].resume("order")

    return restart


def play(saga, call, message, earlier=(), step=0):
    request = Request(*call, message)
    turn = Turn(request, [request.tool], earlier, step=step)
    request.result = Adapter(saga).call(request.tool, request.args, request.id, turn).text
    return request


@pytest.mark.parametrize("window", [1, 2, 9])
def test_each_turn_is_applied_once_across_restarts_and_trimming(shop, restart, window):
    history = []
    for number in range(5):
        first = play(restart(), FIVE, f"m{number}", history[-window:])
        assert play(restart(), FIVE, f"m{number}", history[-1:]).result == first.result
        history.append(first)
    assert shop.log == ["charge 5"] * 5
    assert [step.key for step in restart().give_up().steps][:3] == ["order/0", "order/0#2", "order/0#3"]
    assert shop.log[5:] == ["refund 5"] * 5


@pytest.mark.parametrize("message", [None, "always the same"])
def test_turns_are_distinguished_without_message_ids(shop, restart, message):
    for _ in range(2):
        history = []
        for call in (FIVE, FIVE, SEVEN, FIVE):
            history.append(play(restart(), call, message, history))
    assert shop.log == ["charge 5", "charge 5", "charge 7", "charge 5"]


def test_turns_are_distinguished_without_any_history(shop, restart):
    for run in range(2):
        saga = restart()
        for step in range(3):
            play(saga, FIVE, f"m{run}{step}", step=step)
    assert shop.log == ["charge 5"] * 3


def test_a_repeat_after_a_lost_result_is_not_applied_again(shop, restart):
    lost = play(restart(), FIVE, "m1")
    lost.result = "The tool was interrupted."
    repeated = play(restart(), FIVE, "m2", [lost])
    assert shop.log == ["charge 5"]
    play(restart(), FIVE, "m3", [lost, repeated])
    assert shop.log == ["charge 5"] * 2


def test_a_replay_with_other_arguments_is_refused(shop, restart):
    play(restart(), FIVE, "m1")
    assert_message(play(restart(), SEVEN, "m1").result, "'0'", "charge")
    assert shop.log == ["charge 5"]


def test_a_saga_without_origins_is_replayed_and_continued(shop, restart):
    old = restart()  # writes the same records as the adapters of earlier releases
    old.call("charge", {"amount": 5}, "0")
    old.call("charge", {"amount": 1}, "1")
    history = [Request(*LOOK, "m0", "ok: 3")]
    for number, call in enumerate([FIVE, FIVE, SEVEN], start=1):
        history.append(play(restart(), call, f"m{number}", history))
    assert shop.log == ["charge 5", "charge 1", "charge 5", "charge 7"]


@pytest.mark.parametrize("first", [FIVE, ("0", "charge", {})], ids=["of an earlier release", "refused"])
def test_a_first_call_without_a_journalled_origin_does_not_hide_later_ones(shop, restart, first):
    restart().call(first[1], first[2], "0")
    shop.log.clear()
    for run in range(3):
        saga, history = restart(), []
        for step, call in enumerate([first, FIVE, SEVEN]):
            history.append(play(saga, call, f"m{run}{step}", history, step))
    assert shop.log == ["charge 5", "charge 7"]


def test_an_approval_covers_one_turn(shop):
    runtime = shop.runtime(Runtime, approval=True)
    saga = runtime.start("order")
    history = [play(saga, MAIL, "m1")]
    runtime.decide("order", Decision.approve(), by="anna")
    history.append(play(saga, MAIL, "m2", history))
    assert_message(play(saga, MAIL, "m3", history).result, "mail", "approval")
    assert shop.log == ["mail"]


@pytest.mark.integration
@pytest.mark.parametrize("agent", ["langgraph", "pydantic_ai"], indirect=True)
def test_a_run_makes_each_call_and_its_repetition_makes_none(agent, runtime, shop):
    turns = [[FIVE], [FIVE], [SEVEN], [MAIL], [LOOK]]
    assert asyncio.run(agent(runtime, turns)) == {"0": 'ok: {"stock":3}'}
    runtime.close()
    asyncio.run(agent(shop.runtime(), turns))
    assert shop.log == ["charge 5", "charge 5", "charge 7", "mail"]


@pytest.mark.integration
def test_later_runs_of_a_langgraph_thread(shop, restart, scripted_chat_model):
    from langgraph.checkpoint.memory import MemorySaver

    from sagaproof.saga.langgraph import tools

    saver, thread = MemorySaver(), {"configurable": {"thread_id": "1"}}
    for _ in range(3):
        agent = create_agent(scripted_chat_model([[FIVE]]), tools(restart()), checkpointer=saver)
        agent.invoke({"messages": [("user", "Again.")]}, thread)
    checkpoints = [state.config for state in agent.get_state_history(thread) if state.next == ("tools",)]
    for checkpoint in checkpoints:
        create_agent(scripted_chat_model([]), tools(restart()), checkpointer=saver).invoke(None, checkpoint)
    assert (len(checkpoints), shop.log) == (3, ["charge 5"] * 3)


@pytest.mark.integration
def test_later_runs_of_a_pydantic_ai_conversation(shop, restart, scripted_function_model):
    from pydantic_ai import Agent
    from pydantic_ai.messages import ModelMessagesTypeAdapter

    from sagaproof.saga.pydantic_ai import tools

    history = []
    for _ in range(3):
        for _delivery in range(2):
            agent = Agent(scripted_function_model([[FIVE]]), tools=tools(restart()))
            result = asyncio.run(agent.run("Again.", message_history=history))
        history = ModelMessagesTypeAdapter.validate_json(result.all_messages_json())
    assert shop.log == ["charge 5"] * 3


@pytest.mark.integration
@pytest.mark.parametrize("kept_in", ["input", "session"])
def test_later_runs_of_an_openai_conversation(shop, restart, scripted_openai_model, kept_in):
    from agents import Agent, RunConfig, RunContextWrapper, Runner, SQLiteSession

    from sagaproof.saga.openai_agents import tools

    if not hasattr(RunContextWrapper(None), "turn_input"):
        pytest.skip("needs turn_input")
    history, session, config = [], SQLiteSession("1"), RunConfig(tracing_disabled=True)
    for call in (FIVE, FIVE, FIVE, FIVE, SEVEN):
        agent = Agent("shop", model=scripted_openai_model([[call]]), tools=tools(restart()))
        if kept_in == "session":
            asyncio.run(Runner.run(agent, "Again.", session=session, run_config=config))
        else:
            history.append({"role": "user", "content": "Again."})
            history = asyncio.run(Runner.run(agent, history, run_config=config)).to_input_list()
    session.close()
    assert shop.log == ["charge 5"] * 4 + ["charge 7"]


@pytest.mark.integration
@pytest.mark.asyncio
async def test_an_mcp_request_names_its_turn(runtime, shop):
    async with saga_client(runtime, "order") as client:
        for turn in (0, 0, 1, "last", 1):
            await client.call_tool(*FIVE[1:], meta={"sagaproof/call_id": "0", "sagaproof/turn": turn})
        with pytest.raises(MCPError, match=r"turn'\] is \[\]"):
            await client.call_tool(*FIVE[1:], meta={"sagaproof/turn": []})
    assert shop.log == ["charge 5"] * 3
