"""A machine prints the same warnings and gaps as an explored test."""

import sagaproof._api.agent_machine  # noqa: F401  # a nested run would unload half of Hypothesis afterwards

MACHINE = """
    import httpx
    from hypothesis import settings
    from sagaproof import AgentMachine, observed, write

    class Dispatcher:
        def __init__(self, world):
            transport = httpx.MockTransport(lambda request: httpx.Response(200, json={"id": "n_1"}))
            self.client = httpx.Client(transport=transport)

        def call(self, tool, args, call_id):
            self.client.put("https://shop.test/status", headers={"Idempotency-Key": call_id})

        def give_up(self):
            return "compensated"

        def finish(self):
            return "completed"

    class Agent(AgentMachine):
        agent = Dispatcher
        tools = {"publish": {}}
        systems = [
            observed("https://shop.test", writes=[write("PUT /status", idempotent=True), write("POST /ads")]),
            observed("https://tax.test", writes=[write("POST /filings")]),
        ]
        options = {"faults": 0, "level": "basic"}
        give_up = None

    TestAgent = Agent.TestCase
    TestAgent.settings = settings(max_examples=5, stateful_step_count=3, database=None, derandomize=True)
"""


def test_a_machine_prints_a_warning_about_its_declarations(example):
    example({"test_it": MACHINE}).run().came_to(0, passed=1).prints_line("warning:", "Idempotency-Key")


def test_the_line_of_a_machine_names_the_gaps_of_its_report(example):
    output = example({"test_it": MACHINE}).run().came_to(0, passed=1).output
    [line] = [line for line in output.splitlines() if " examples " in line]
    assert line.partition("gaps: ")[2].split(", ") == ["services never called", "writes never called"]
