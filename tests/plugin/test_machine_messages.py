"""A machine and a replay print the same warnings and gaps as an explored test."""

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


def named_gaps(output):
    [line] = [line for line in output.splitlines() if line.startswith("Agent ")]
    return line.partition("gaps: ")[2].split(", ")


def test_a_machine_prints_a_warning_about_its_declarations(example):
    example({"test_it": MACHINE}).run().came_to(0, passed=1).prints_line("warning:", "Idempotency-Key")


def test_the_line_of_a_machine_names_the_gaps_of_its_report(example):
    output = example({"test_it": MACHINE}).run().came_to(0, passed=1).output
    assert named_gaps(output) == ["services never called", "writes never called"]


def test_a_machine_that_an_exception_ends_still_names_its_gaps(example):
    failing = """
        @rule()
        def fail(self):
            raise KeyError("nothing")
    """
    source = MACHINE.replace("give_up = None", "give_up = None" + failing)
    source = source.replace("import httpx", "import httpx; from hypothesis.stateful import rule")
    output = example({"test_it": source}).run().came_to(1, failed=1).output
    assert "services never called" in named_gaps(output)


REPLAYED = """
    import httpx
    from sagaproof import explore, observed, write

    SHOP = observed("https://shop.test", writes=[write("PUT /status", idempotent=True)])

    @explore(systems=[SHOP], level="basic")
    def test_publish():
        transport = httpx.MockTransport(lambda request: httpx.Response(200, json={"id": "n_1"}))
        httpx.Client(transport=transport).put("https://shop.test/status", headers={"Idempotency-Key": "k"})
"""


def test_a_replay_prints_a_warning_about_its_declarations(example):
    result = example({"test_it": REPLAYED}).run("--saga-plan=").came_to(0, passed=1)
    result.prints_line("warning:", "Idempotency-Key")
