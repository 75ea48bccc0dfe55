"""An agent that undoes nothing when its model gives up has one problem, and accepting it hides no other."""

from datetime import date

import httpx
import pytest
from hypothesis import settings
from langchain.agents import create_agent
from tests.messages import assert_message, raises_message

from sagaproof import AgentMachine, Script, ToolCall, agents, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._plugin.reports import summarize_campaign
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.build.scenario import build
from sagaproof._report.text.lines import problems_text
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError

ACCEPT = {"no-rollback": "support reviews unfinished tasks"}


def credit():
    """Credit the customer."""
    body = {"customer": "cus_7", "amount": 100}
    return httpx.post("https://billing.test/credits", json=body).raise_for_status().json()


def reply():
    """Reply to the ticket."""
    httpx.post("https://crm.test/tickets/9104/replies", json={"text": "Done."}).raise_for_status()
    return "sent"


def credit_and_reply():
    """Make two writes."""
    credit()
    return reply()


def retried_credit():
    """Retry without a key."""
    try:
        return credit()
    except httpx.TransportError:
        return credit()


def quiet_reply():
    """Swallow the failure."""
    try:
        return reply()
    except httpx.HTTPError:
        return "sent"


def give_up():
    """Forget to compensate."""
    return "ok"


def set_up(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")


def report_of(*tools, offered=(), level="basic", **options):
    calls = tuple(ToolCall(tool.__name__, {}, f"c{number}") for number, tool in enumerate(tools))
    agent = agents.langgraph(lambda model: create_agent(model, [*tools, *offered]))

    @explore(agent=agent, scripts=[Script("task", calls)], faults=1, level=level, **options)
    def test_agent(world):
        set_up(world)

    return build([Outcome(campaign_of_call(exploration_of(test_agent), (), {}))])


def problems_of(report):
    return {problem.id: problem for problem in report.scenarios[0].problems}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("level", ["basic", "standard"])
def test_all_tools_and_faults_show_one_problem(level):
    report = report_of(credit, reply, level=level, exclude={"*=duplicate": "the service deduplicates"})
    assert list(problems_of(report)) == ["no-rollback"]
    text = " ".join(problems_text(report.scenarios[0]))
    assert "give_up" in text
    assert "sagaproof.saga.Runtime" in text
    assert 'accept={"no-rollback": ' in text


def test_it_is_critical_if_money_stays_after_another_step():
    def set_status():
        """Mark the ticket as pending."""
        httpx.put("https://crm.test/tickets/9104/status", json={"status": "pending"}).raise_for_status()

    problem = problems_of(report_of(set_status, credit))["no-rollback"]
    operations = [location.operation for location in problem.locations]
    assert (problem.severity, operations) == ("critical", ["billing.issue_credit", "crm.set_ticket_status"])


def test_a_run_that_ends_at_the_limit_of_turns_has_the_same_problem():
    def entry(model):
        create_agent(model, [credit]).invoke({"messages": "go"}, {"recursion_limit": 3})

    calls = tuple(ToolCall("credit", {}, f"c{number}") for number in range(3))

    @explore(agent=agents.langgraph(entry), scripts=[Script("long", calls, is_cut=False)], faults=0)
    def test_agent(world):
        set_up(world)

    report = build([Outcome(campaign_of_call(exploration_of(test_agent), (), {}))])
    assert list(problems_of(report)) == ["no-rollback"]


def test_an_accepted_problem_passes_and_stays_visible():
    report = report_of(credit, reply, accept=ACCEPT)
    assert (report.exit_code, problems_of(report)["no-rollback"].known) == (0, ACCEPT["no-rollback"])


@pytest.mark.parametrize(
    ("tool", "problem"),
    [
        (retried_credit, "duplicate-write"),
        (credit_and_reply, "missing-compensation"),
        (quiet_reply, "agent-misinformed"),
    ],
)
def test_accepting_it_hides_no_other_problem(tool, problem):
    report = report_of(tool, accept=ACCEPT)
    assert report.exit_code == 1
    assert problems_of(report)[problem].known is None


def test_a_give_up_tool_that_forgets_a_step_is_another_mistake():
    assert "missing-compensation" in problems_of(report_of(credit, offered=[give_up], accept=ACCEPT))


def test_only_the_calls_of_one_tool_may_be_reordered():
    inside = problems_of(report_of(credit_and_reply))["missing-compensation"].fix
    assert_message(inside, "billing.issue_credit", "billing.reverse_credit")
    for problem in problems_of(report_of(reply, credit, offered=[give_up])).values():
        assert "last" not in problem.fix


def test_a_baseline_with_the_former_ids_still_applies():
    def entry(problem, operation):
        return Known("", "known", date.max, problem=problem, operations=(operation,))

    report = report_of(reply, credit)
    baseline = [
        entry("missing-compensation", "billing.issue_credit"),
        entry("missing-escalation", "crm.add_public_reply"),
    ]
    marked = apply_baseline(report, baseline, date.min)
    assert (marked.exit_code, marked.gates) == (0, ())
    assert apply_baseline(report, baseline[:1], date.min).exit_code == 1


@pytest.mark.parametrize(
    ("accept", "named"),
    [({"no-rolback": "why"}, "no-rollback"), ({"no-rollback": " "}, 'accept={"no-rollback":')],
)
def test_an_unknown_id_or_an_empty_reason_is_an_error(accept, named):
    with raises_message(UsageError, named):
        type("Support", (machine_of(),), {"accept": accept}).run()


def machine_of(**attributes):
    agent = agents.langgraph(lambda model: create_agent(model, [credit]))
    options = {"level": "standard", "exclude": {"*=duplicate": "the service deduplicates"}}
    body = {"agent": agent, "set_up": staticmethod(set_up), "options": options, **attributes}
    return type("Support", (AgentMachine,), body)


def test_a_machine_goes_on_to_its_higher_levels():
    few = settings(max_examples=10, stateful_step_count=4, database=None, derandomize=True)
    with pytest.raises(AssertionError, match=r'accept = \{"no-rollback": '):
        machine_of().run(few)
    result = machine_of(accept=ACCEPT).run(few)
    assert result.session.trials.settings.level == "standard"
    assert problems_of(build([Outcome(result.campaign("Support"))]))["no-rollback"].known


def reverse():
    """Reverse the credit."""
    return httpx.post("https://billing.test/credits/cr_1/reverse").raise_for_status().json()


@pytest.mark.sampled(1)
@pytest.mark.parametrize("level", ["basic", "strict"])
@pytest.mark.parametrize("tools", [(credit, reverse, reply), (credit, reply, reverse, credit)])
def test_an_undo_that_the_model_requests_as_a_step_begins_no_rollback(tools, level):
    assert list(problems_of(report_of(*tools, level=level, families=["rejection"]))) == ["no-rollback"]


def test_an_undo_after_a_failure_in_the_same_tool_is_a_compensation():
    def reply_or_reverse():
        """Reply, and take the credit back after any failure."""
        try:
            return reply()
        except httpx.HTTPError:
            reverse()
            raise

    found = problems_of(report_of(credit, reply_or_reverse, level="standard", families=["lost answer"]))
    assert any("ambiguous-pivot-is-pivot" in key for key in found["unknown-outcome"].findings)


def test_the_summary_of_a_failure_does_not_count_the_accepted_problem():
    report = report_of(retried_credit, reply, accept=ACCEPT)
    assert set(problems_of(report)) == {"no-rollback", "duplicate-write"}
    assert summarize_campaign(report.scenarios[0], "")["problems"] == 1
