"""The failure of an agent is short by default, and complete with -v."""

import re

from tests.messages import assert_any_message, assert_message

from sagaproof._api import progress

AGENT = """
    from hypothesis import settings
    from sagaproof import AgentMachine, Script, ToolCall, explore

    class Dispatcher:
        def __init__(self, world):
            self.billing = world.direct.billing

        def call(self, tool, args, call_id):
            if tool == "credit":
                self.billing.issue_credit(customer="cus_7", amount=5)

        def give_up(self):
            return "compensated"

        def finish(self):
            return "completed"

    def set_up(world):
        world.billing.add_customer("cus_7")
"""
MACHINE = """
    class Agent(AgentMachine):
        agent = Dispatcher
        tools = {"credit": {}}
        options = {"faults": 0}
        set_up = staticmethod(set_up)
        call_tool = None  # so that only the examples of Hypothesis call a tool, and reach `teardown`

        def teardown(self):
            print("chatter")
            super().teardown()

    TestAgent = Agent.TestCase
    TestAgent.settings = settings(max_examples=200, stateful_step_count=4, database=None, derandomize=True)
"""
SCRIPTED = """
    THINKING = tuple(ToolCall("think", {}) for _ in range(9))

    @explore(agent=Dispatcher, scripts=[SCRIPT], faults=0)
    def test_agent(world):
        set_up(world)
"""


def output_of(example, test, *options):
    return example({"test_it": AGENT + test}).run("-rN", *options).came_to(1, failed=1).output


def card_in(output):
    """Return the first card in which the agent gives up."""
    return next(block for block in output.split("\n\n") if "> agent gives up" in block)


def test_a_machine_prints_a_short_card_without_tests_or_captured_output(example):
    output = output_of(example, MACHINE)
    assert len(card_in(output).splitlines()) <= 12
    assert "   fix     " in card_in(output)
    assert "--saga-keep=FILE" in output
    assert "def test_" not in output
    assert "chatter" not in output


def test_verbose_output_has_the_details(example):
    output = output_of(example, MACHINE, "-v")
    for detail in ("def test_", "chatter", "   because ", "   explain "):
        assert detail in output


def test_a_long_script_shows_only_the_tool_calls_that_matter(example):
    script = 'Script("long", (*THINKING, ToolCall("credit", {})), give_up_after=10)'
    card = card_in(output_of(example, SCRIPTED.replace("SCRIPT", script)))
    assert len(card.splitlines()) <= 12
    omitted = re.search(r"\.\.\. .*\n   > agent, step 10: credit", card)
    assert omitted, card
    assert_message(omitted[0], 9)
    assert "replay  pytest" in card


def test_a_call_after_the_end_is_marked(example):
    script = 'Script("late", (ToolCall("think", {}),), give_up_after=1, afterwards=(ToolCall("credit", {}),))'
    card = card_in(output_of(example, SCRIPTED.replace("SCRIPT", script)))
    ending = re.search(r"^   > .*\n   = .*\n   > .*: credit", card, re.MULTILINE)
    assert ending, card
    assert_message(ending[0], "'compensated'", "step 2")


def test_a_machine_names_a_problem_while_it_still_searches(example, monkeypatch):
    monkeypatch.setattr(progress, "SLOW_S", 0)
    during_the_test = output_of(example, MACHINE).partition("FAILURES")[0]
    line = re.search(
        r"^test_it.py::TestAgent::runTest: (.+: billing\.issue_credit)", during_the_test, re.MULTILINE
    )
    assert line, during_the_test
    assert_message(line[1])


def test_a_quick_machine_prints_only_its_report(example, monkeypatch):
    monkeypatch.setitem(progress.ProgressLine.__init__.__kwdefaults__, "now", lambda: 0)
    assert "runTest: " not in output_of(example, MACHINE)


def test_an_interrupted_machine_does_not_blame_the_tools_that_it_has_not_reached(example):
    interrupted = MACHINE.replace("def teardown(self):", "def __init__(self):").replace(
        'print("chatter")', "raise KeyboardInterrupt"
    )
    ran = example({"test_it": AGENT + interrupted}).run(ctrl_c=True).came_to(2, failed=1)
    ran.does_not_say("never had an effect")


def test_an_interrupted_machine_shows_what_it_has_found(example):
    interrupted = MACHINE.replace('print("chatter")', "if self._session.failing: raise KeyboardInterrupt")
    output = example({"test_it": AGENT + interrupted}).run("-rN", ctrl_c=True).came_to(2, failed=1).output
    assert "critical: billing.issue_credit" in output
    assert_any_message(output.splitlines(), "interrupted", "shrunk", varying=r"\d+")
