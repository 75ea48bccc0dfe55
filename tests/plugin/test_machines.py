"""A machine in a user's project: its failure message, reports, levels, baseline and regression tests."""

import json
import re
import shlex
from collections.abc import Callable
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof._cli.main import main
from sagaproof._report.json_file import from_json

TESTS = """
    from hypothesis import settings
    from sagaproof import AgentMachine
    from sagaproof_scenarios.planted.agent_decisions import DECIDING

    class Agent(AgentMachine):
        scenario = next(planted.scenario for planted in DECIDING if planted.id == "A05")

    TestAgent = Agent.TestCase
    TestAgent.settings = settings(max_examples=60, stateful_step_count=10, database=None, deadline=None)
"""


@pytest.mark.integration
def test_a_finding_is_reported_and_kept_as_a_test_that_fails(example: Callable[..., Any]) -> None:
    made = example({"test_it": TESTS})
    ran = made.run("-n1", "--saga-keep=test_kept.py", "--saga-report=out", "--hypothesis-seed=1", apart=True)
    ran.came_to(1, failed=1).shows(r"A05  \d+ examples in \d+ runs: \d problem", r"\d tests kept")
    ran.does_not_say("Traceback").does_not_say("state.decide(")  # of Hypothesis: ours is smaller
    (machine,) = json.loads(ran.text("out/machines.json"))
    kept = len(machine["findings"])
    assert kept == len({one["problem"] for one in machine["findings"]}) > 0
    (scenario,) = from_json(ran.text("out/report.json")).scenarios
    assert scenario.examples == machine["examples"]
    assert scenario.problems
    again = made.pytester.runpytest_subprocess("test_kept.py", "-p", "no:asyncio")
    assert again.ret == 1
    again.stdout.fnmatch_lines([f"*{kept} failed*"])


LOST = """
    import httpx
    from sagaproof import AgentMachine

    class Dispatcher:
        def call(self, tool, args, call_id):
            return httpx.post("https://pay.acme.example/charges", json=args).json()

        def give_up(self):
            return "compensated"

        def finish(self):
            return "completed"

    class Agent(AgentMachine):
        agent = Dispatcher
        tools = {"charge": {"customer": ["cus_7"]}}
        HOSTS

    TestAgent = Agent.TestCase
"""


@pytest.mark.soak
@pytest.mark.integration
def test_an_unserved_host_is_reported_in_a_line_and_can_be_named(example: Callable[..., Any]) -> None:
    ran = example({"test_it": LOST.replace("HOSTS", "")}).run("-p", "no:cov", apart=True).came_to(1, failed=1)

    ran.prints_line("harness error: leak: ", "pay.acme.example:443")
    ran.says("explain sagaproof explain leak").does_not_say("Traceback")

    named = LOST.replace("HOSTS", 'hosts = {"billing": "https://pay.acme.example"}')
    example({"test_it": named}).run("-p", "no:cov", apart=True).does_not_say("leak")


def test_the_nightly_profile_is_known_and_changes_no_other_test(example: Callable[..., Any]) -> None:
    plain = """
        from hypothesis import settings
        from sagaproof._machine.profiles import promoted_at_most, usual

        def test_settings():
            assert settings().max_examples == 100
            assert (usual().max_examples, usual().stateful_step_count) == (5000, 20)
            assert promoted_at_most() == 40
    """
    made = example({"test_plain": plain})
    made.run("--hypothesis-profile=nightly", apart=True).came_to(0, passed=1)


DESK = """
    import logging
    from hypothesis import settings
    from sagaproof import AgentMachine
    from shop import Shop, send

    class Desk:
        '''Voids its orders, but takes a lost response for a failure.'''

        def __init__(self):
            self.placed, self.results, self.ended = [], {}, False

        def call(self, tool, args, call_id):
            if self.ended:
                raise ValueError("the saga has ended")
            if call_id not in self.results:
                try:
                    self.results[call_id] = send("POST", "/orders", args)
                except Exception:
                    LOG("placing an order failed")
                    self.ended = True
                    raise
                self.placed.append(self.results[call_id]["id"])
            return self.results[call_id]

        def give_up(self):
            self.ended = True
            errors = []
            while self.placed:
                try:
                    send("POST", f"/orders/{self.placed.pop()}/void")
                except Exception as error:
                    errors.append(error)
            if errors:
                raise ExceptionGroup("voiding failed", errors)
            return "compensated"

        def finish(self):
            if self.ended:
                return self.give_up()
            self.ended = True
            return "completed"

    class Agent(AgentMachine):
        agent = Desk
        systems = (Shop,)
        tools = {"order": {"amount": [300]}}
        options = OPTIONS

    TestAgent = Agent.TestCase
    TestAgent.settings = settings(max_examples=40, stateful_step_count=5, database=None, derandomize=True)
"""
BASIC = {"level": "basic"}
BASIC_FAULTS = {"503", "422", "timeout", "lost", "cancel"}


def desk(example, options, *, logs=False, **files):
    """With `logs` the agent surfaces its failures, which is enough for level basic."""
    source = DESK.replace("OPTIONS", repr(options)).replace("LOG", "logging.exception" if logs else "str")
    return example({"test_desk": source, **files})


def scenario_of(ran, folder="out"):
    (scenario,) = from_json(ran.text(f"{folder}/report.json")).scenarios
    return scenario


def test_a_machine_is_in_every_report_with_a_card_and_a_replay_that_works(example):
    project = desk(example, BASIC)
    ran = project.run("--saga-report=out", "--saga-junit=j.xml", "--saga-markdown=m.md").came_to(1, failed=1)

    scenario = scenario_of(ran)
    (problem,) = (one for one in scenario.problems if one.id == "unknown-outcome")
    assert (scenario.name, scenario.status) == ("test_desk.py::TestAgent::runTest", "findings")
    assert (problem.example.origin, problem.locations[0].operation) == ("shrunk", "shop.place")
    assert scenario.cells.violated
    assert scenario.cells.held
    ran.says(problem.title, "   --> ", "   fix     ").does_not_say("def test_")
    project.run("-v").says(problem.example.check, "def test_unknown_outcome()")
    ran.does_not_say("never succeeded")
    assert len(re.findall(r"^Agent  \d+ examples", ran.output, re.MULTILINE)) == 1
    for name in ("out/report.html", "out/console.txt", "j.xml", "m.md"):
        assert f"{scenario.runs} runs" in ran.text(name)
        assert "def test_unknown_outcome()" in ran.text(name)

    (project.path / "test_pasted.py").write_text(problem.example.snippet)
    _, *arguments = shlex.split(problem.example.replay)
    assert "level='basic'" in problem.example.snippet
    again = project.run(*arguments, "--saga-level=strict").came_to(1, failed=1, deselected=1)
    again.says(problem.title, "level='basic'")


def test_a_passing_machine_has_warnings_and_claims_no_complete_search(example):
    ran = desk(example, BASIC, logs=True).run("--saga-report=out").came_to(0, passed=1)

    scenario = scenario_of(ran)
    assert (scenario.status, scenario.incomplete) == ("clean", ())
    assert not any(row.complete for row in scenario.tally)
    assert sum(row.run for row in scenario.tally) == scenario.runs > 0
    assert "unknown-outcome" in {one.kind for one in scenario.warnings}
    ran.says("  warning: ", "passed at level basic").does_not_say("explored test")
    ran.shows(rf"\n  checked {scenario.cells.covered} of {scenario.cells.coverable} cells; reverse order in ")


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("options", "configured", "arguments", "level"),
    [
        ({}, "basic", (), "basic"),
        (BASIC, "strict", (), "basic"),
        ({"level": "strict"}, "strict", ("--saga-level=basic",), "basic"),
        (BASIC, "basic", ("--saga-level=strict",), "strict"),
    ],
)
def test_the_level_selects_faults_and_checks(example, options, configured, arguments, level):
    project = desk(example, options, **{"pyproject.toml": f'[tool.sagaproof]\nlevel = "{configured}"\n'})
    # While it writes a baseline, a machine goes straight to its own level.
    scenario = scenario_of(project.run("--saga-report=out", "--saga-write-baseline=known.toml", *arguments))

    checks = {one.check: one.state for one in scenario.checks}
    assert scenario.level == level
    assert (set(scenario.grid.faults) <= BASIC_FAULTS) == (level == "basic")
    assert ("errors-classified" in checks) == (level == "strict")
    assert checks.get("undo-tries-as-hard", "not applicable") == "not applicable"  # it compares runs
    assert all(f"level={level!r}" in one.snippet for one in scenario.findings)


def test_a_machine_names_the_lowest_level_that_fails(example):
    ran = desk(example, {}).run("--saga-report=out").came_to(1, failed=1)
    ran.prints_line("warning:", "level", "basic").shows(r"Agent  \d+ examples .* at level basic")
    assert scenario_of(ran).level == json.loads(ran.text("out/machines.json"))[0]["level"] == "basic"


def test_a_baseline_that_a_machine_wrote_is_read_at_the_same_level(example):
    project = desk(example, {"level": "standard"})
    project.run("--saga-write-baseline=known.toml")
    assert scenario_of(project.run("--saga-baseline=known.toml", "--saga-report=out")).level == "standard"


@pytest.mark.soak
def test_a_machine_with_a_scenario_takes_its_level_from_its_options(example):
    source = TESTS.replace('== "A05")', '== "A05")\n        options = {"level": "basic"}').replace(
        "=60", "=10"
    )
    scenario = scenario_of(example({"test_it": source}).run("--saga-report=out"))
    assert scenario.level == "basic"
    assert set(scenario.grid.faults) <= BASIC_FAULTS


def test_a_machine_searches_past_the_problems_that_a_baseline_accepts(example):
    entry = '[[known]]\nproblem = "{}"\nreason = "OPS-7"\nexpires = {}\n'
    project = desk(example, BASIC)
    found = [one.id for one in scenario_of(project.run("--saga-report=out")).problems]

    baseline = project.path / "known.toml"
    baseline.write_text("".join(entry.format(one, "2999-01-01") for one in {*found, "late-effect"}))
    ran = project.run("--saga-baseline=known.toml", "--saga-report=out").came_to(0, passed=1)
    ran.shows(r"Agent  \d+ examples in \d+ runs: \d known problem").does_not_say("no longer found")
    ran.says("\n  checked ")
    assert {(one.known, one.example.origin) for one in scenario_of(ran).problems} == {("OPS-7", "generated")}

    baseline.write_text("".join(entry.format(one, "2001-01-01") for one in found))
    project.run("--saga-baseline=known.toml").came_to(1, failed=1)


def test_reports_of_machines_can_be_merged_and_compared(example, capsys):
    failing = desk(example, BASIC).run("--saga-report=failing")
    desk(example, BASIC, logs=True).run("--saga-report=passing").came_to(0, passed=1)
    capsys.readouterr()

    assert main(["report", "--diff", "passing", "failing"]) == 1
    assert "unknown-outcome" in capsys.readouterr().out
    assert main(["report", "--diff", "failing", "passing"]) == 0
    output = capsys.readouterr().out
    assert "not found again" in output
    assert "fixed problems" not in output
    assert main(["report", "--merge", "passing", "failing", "--json"]) == 1
    (merged,) = from_json(capsys.readouterr().out).scenarios
    assert merged.examples
    assert merged.problems == scenario_of(failing, "failing").problems


def test_a_suite_of_machines_is_gated(example):
    project = desk(example, BASIC, logs=True, **{"pyproject.toml": '[tool.sagaproof]\nrequire = ["crash"]\n'})
    project.run().came_to(1, passed=1).says("gate not passed: require crash")

    gated = desk(example, BASIC, logs=True, **{"pyproject.toml": ""}).run("--saga-fail-under=1", "-v")
    gated.came_to(0, passed=1).shows(r"\nfail-under: [1-9]\d* of \d+ cells are covered")


def test_a_machine_that_tests_nothing_is_not_reported_as_clean(example):
    ran = desk(example, {**BASIC, "exclude": {"*=*": "none"}}).run("--saga-report=out").came_to(1, failed=1)
    scenario = scenario_of(ran)
    assert scenario.status == "incomplete"
    assert_message(scenario.incomplete[0], "VacuousMachine")


def test_a_machine_whose_failure_the_test_catches_is_not_reported_as_clean(example):
    source = """
        import pytest
        from hypothesis import settings
        from hypothesis.stateful import invariant
        from sagaproof import AgentMachine
        from sagaproof._api.registry import scenario

        class Machine(AgentMachine.of(scenario("credit-runtime"))):
            options = {"level": "basic", "faults": 0}

            @invariant()
            def never_holds(self):
                raise LookupError

        def test_it():
            with pytest.raises(LookupError):
                Machine.run(settings(max_examples=2, database=None))
    """
    ran = example({"test_it": source}).run("--saga-report=out").came_to(0, passed=1)

    (machine,) = from_json(ran.text("out/report.json")).scenarios
    assert machine.status == "incomplete"


GRID = """
    from hypothesis import settings
    from sagaproof import AgentMachine

    class Dispatcher:
        def __init__(self, world):
            self.billing, self.credits = world.direct.billing, []

        def call(self, tool, args, call_id):
            self.credits.append(self.billing.issue_credit(customer="cus_7", amount=5)["id"])

        def give_up(self):
            while self.credits:
                self.billing.reverse_credit(credit_id=self.credits.pop())
                if len(self.credits) > 99:
                    print("that is a lot")
            return "compensated"

        def finish(self):
            return "completed"

    class Agent(AgentMachine):
        agent = Dispatcher
        tools = {"credit": {}}
        options = {"level": "basic", "families": ["rejection"], "exclude": {"*.reverse_credit=*": "it works"}}
        repeat_call = call_after_end = None

        @staticmethod
        def set_up(world):
            world.billing.add_customer("cus_7")

    TestAgent = Agent.TestCase
    TestAgent.settings = settings(max_examples=5, stateful_step_count=4, database=None, derandomize=True)
"""


@pytest.mark.soak
@pytest.mark.integration
def test_the_summary_has_the_compensation_code_that_a_machine_did_not_reach(example):
    ran = example({"test_it": GRID}).run("--saga-coverage", apart=True)
    ran.came_to(0, passed=1).shows(r"undo code not reached: test_it\.py:15\n")


def test_a_budget_fails_the_gate_and_not_the_machine(example):
    made = example(
        {"test_it": GRID.replace('"families": ["rejection"]', '"families": ["rejection", "clock"]')}
    )
    made.run("--saga-fail-under=100").came_to(0, passed=1)
    ran = made.run("--saga-fail-under=100", "--saga-runs=14")
    ran.came_to(1, passed=1).shows(r"no problems; covered \d+ of \d+ cells", "gate not passed")


def test_workers_may_be_auto_in_each_place(example: Callable[..., Any]) -> None:
    test = """
        from sagaproof import AgentMachine, explore
        from sagaproof._api.options import auto_workers
        from shop import Shop, read_only

        class Agent(AgentMachine):
            agent = staticmethod(lambda: None)
            options = {"workers": "auto"}

        def test_machine():
            assert Agent._subject()[1].workers == auto_workers()

        @explore(systems=[Shop], faults=1, workers="auto")
        def test_explored(world):
            return read_only()
    """
    made = example({"test_it": test, "pyproject.toml": '[tool.sagaproof]\nworkers = "auto"'})
    made.run("--saga-workers=auto").came_to(0, passed=2)
    assert made.command("run", "test_it.py::test_explored", "--workers", "auto").result.ret == 0
