"""The example agents under `@explore`: the naive ones fail, and those behind an adapter pass."""

import re
import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis import settings
from tests.frameworks.example_agents import EXAMPLES, FRAMEWORKS, behind_adapter, naive
from tests.verdict_snapshot import require_verdict

from sagaproof import AfterRestart, Answer, Script, ToolCall, agents, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._cli.explain import explanation_page
from sagaproof.machine import IfFailed, around

pytestmark = pytest.mark.integration

READ = ToolCall("read_order", {"order": "4921"}, "c1")
CREDIT = ToolCall("issue_credit", {"customer": Answer("c1", "customer"), "amount": 250000}, "c2")
SOLVE = ToolCall("set_status", {"ticket": "9104", "status": "solved"}, "c3")
REPLY = ToolCall("reply", {"to": "ada@example.com", "text": "We have credited you."}, "c4")
USUAL = Script("usual", (READ, CREDIT, SOLVE, REPLY), is_cut=False)


@pytest.fixture(autouse=True)
def examples(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)


def campaign_of(agent, scripts, **options):
    @explore(agent=agent, scripts=scripts, **options)
    def test(world):
        world.crm.add_contact("cus_7", email="ada@example.com")
        world.billing.add_customer("cus_7")
        world.crm.add_order("4921", total="2500.00", contact="cus_7")
        world.crm.add_ticket("9104", order="4921")

    return campaign_of_call(exploration_of(test), (), {})


def require_clean(campaign):
    assert (campaign.errors, campaign.findings, campaign.incomplete, campaign.unchecked) == ([], [], [], [])
    assert campaign.baseline.claim == "completed"


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_naive_agent_fails_in_its_own_code(framework):
    campaign = campaign_of(naive(framework), [USUAL], faults=1, durations=["all"], families=["rejection"])

    assert campaign.errors == []
    assert campaign.baseline.claim == "completed"
    checks = {finding.check for finding in campaign.findings}
    assert ("no-silent-residue" in checks) == (framework != "mcp")  # a server has no task to roll back
    assert "truthful-to-agent" not in checks
    sites = [call.arrivals[0].called.site for call in campaign.baseline.calls]
    assert len(sites) == 5
    assert all("docs/examples/frameworks" in site for site in sites)
    require_verdict(f"manual/examples/{framework}_naive", campaign)


@pytest.mark.parametrize("framework", FRAMEWORKS)
@pytest.mark.parametrize("families", [["crash"], pytest.param(None, marks=pytest.mark.soak)], ids=str)
def test_agent_behind_the_adapter_passes(framework, families):
    agent = behind_adapter(framework)
    script = Script("parallel", (READ, (CREDIT, SOLVE), REPLY), is_cut=False)
    campaign = campaign_of(agent, [script], recover=agent, faults=1, durations=["all"], families=families)

    require_clean(campaign)
    assert {"crash-before", "crash-after"} <= {fault for _, fault in campaign.cells}
    if families:
        require_verdict(f"manual/examples/{framework}_saga", campaign)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_deviations_pass_behind_the_adapter(framework):
    require_clean(
        campaign_of(behind_adapter(framework), [*around(Script("short", USUAL.calls[2:]))], faults=0)
    )


RETRIED = CREDIT._replace(if_failed=(CREDIT._replace(call_id="c5"),))


@pytest.mark.soak
@pytest.mark.parametrize(
    "script",
    [
        USUAL,
        Script("tolerant", (READ, RETRIED, SOLVE._replace(if_failed=IfFailed.GO_ON), REPLY), is_cut=False),
        Script("gives up", USUAL.calls, after_restart=AfterRestart.GIVE_UP),
        Script("changes", USUAL.calls, after_restart=(READ, CREDIT._replace(call_id="c6"), REPLY)),
    ],
    ids=lambda script: script.name,
)
def test_checkpointed_agent_behind_the_adapter_passes(script):
    from langchain.agents import create_agent  # noqa: PLC0415
    from langgraph.checkpoint.memory import InMemorySaver  # noqa: PLC0415

    from sagaproof.saga.langgraph import tools  # noqa: PLC0415

    runtime = import_module("support_tools").runtime
    saver, config = InMemorySaver(), {"configurable": {"thread_id": "9104"}}

    async def resume(model, world):
        async with await runtime(world.journal).resume("ticket-9104") as saga:
            given = None if saver.get_tuple(config) else {"messages": [("user", "Help.")]}
            await create_agent(model, tools(saga), checkpointer=saver).ainvoke(given, config)
        return saga.ending

    async def start(model, world):
        saver.delete_thread("9104")
        return await resume(model, world)

    agent, recover = agents.langgraph(start), agents.langgraph(resume)
    require_clean(campaign_of(agent, [script], recover=recover, faults=1, durations=["all"]))


RUN_BY_THE_FACTORY = """
import httpx
from sagaproof import agents, explore
from test_support_agent import CREDIT, build_agent


async def handle(model):
    try:
        await build_agent(model).ainvoke({"messages": [("user", "Order 4921 never arrived.")]})
    except httpx.HTTPError:
        return "compensated"  # not true if the credit was applied
    return "completed"


@explore(agent=agents.langgraph(handle), scripts=[CREDIT], faults=1)
def test_entry_point(world):
    world.billing.add_customer("cus_7")
"""

RESUMED_FROM_A_CHECKPOINT = """
from langchain.agents import create_agent
from langgraph.checkpoint.memory import InMemorySaver
from sagaproof import agents, explore
from test_support_agent import CREDIT, issue_credit

saver = InMemorySaver()  # outlives a simulated crash
agent = agents.langgraph(lambda model: create_agent(model, [issue_credit], checkpointer=saver))


@explore(agent=agent, recover=agent, scripts=[CREDIT], faults=1)
def test_crashes(world):
    world.billing.add_customer("cus_7")
"""


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("name", "plan", "check"),
    [
        ("test_support_agent", "lost", "no-silent-residue"),
        ("test_entry_point", "lost", "compensated-is-clean"),
        ("test_recovery", "crash-after", "applied-once"),
    ],
)
def test_guide(pytester, name, plan, check):
    guide = (Path(__file__).parents[2] / "docs/guides/agents.md").read_text(encoding="utf-8")
    pytester.makepyfile(**dict(re.findall(r"(?s)```python\n# (\w+)\.py\n(.*?)```", guide)))
    pytester.makepyfile(test_entry_point=RUN_BY_THE_FACTORY, test_recovery=RESUMED_FROM_A_CHECKPOINT)
    result = pytester.runpytest_subprocess(f"{name}.py", f"--saga-plan=billing.issue_credit.1={plan}", "-v")
    result.assert_outcomes(failed=1)
    assert check in result.stdout.str()


def guide_module(name, monkeypatch):
    monkeypatch.setenv("OPENAI_API_KEY", "made-up")
    text = (Path(__file__).parents[2] / "docs/guides/agents.md").read_text(encoding="utf-8")
    module = ModuleType(name)
    monkeypatch.setitem(sys.modules, name, module)
    exec(re.search(rf"(?s)```python\n# {name}\.py\n(.*?)```", text)[1], vars(module))
    return module


def test_the_plain_loop_of_the_guide_has_no_rollback(monkeypatch):
    guide_module("support_loop", monkeypatch)
    machine = guide_module("test_support_loop", monkeypatch).Support
    how = settings(max_examples=10, stateful_step_count=12, database=None, derandomize=True)
    with pytest.raises(AssertionError, match="no-rollback under no fault"):
        machine.run(how)
    with pytest.raises(AssertionError, match=r"(?s)^mishandled-redelivery .* cr_1 .* was applied twice"):
        type("Accepting", (machine,), {"accept": {"no-rollback": "credits stand alone"}}).run(how)


def test_the_plain_loop_that_explain_prints_passes():
    module = {"__name__": "example"}
    exec(re.search(r"(?s)```python\n(.*?)```", explanation_page("no-rollback"))[1], module)
    agent = agents.model_api(lambda prompt, world: module["handle"](prompt, world.journal))
    calls = tuple(ToolCall("issue_credit", {"customer": "cus_7", "amount": amount}) for amount in (1, 2))
    campaign = campaign_of(agent, [Script("two credits", calls)], faults=1, level="basic")
    require_clean(campaign)
    require_verdict("manual/no-rollback", campaign)
