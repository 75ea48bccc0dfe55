"""Beside other plugins, other tools and other projects: each is left as it was."""

import json
import sys
from typing import Any

import pytest

TESTS = """
    from sagaproof import explore
    from shop import Shop, read_only, two_orders

    @explore(systems=[Shop], faults=1)
    def test_right(world):
        return read_only()

    @explore(systems=[Shop], faults=1)
    def test_wrong(world):
        return two_orders()

    def test_plain(): pass
"""


def scenarios(ran: Any) -> list[tuple[str, str]]:
    found = json.loads(ran.text("out/report.json"))
    return [(scenario["name"], scenario["status"]) for scenario in found["scenarios"]]


def test_workers_of_xdist_hand_findings_and_parts_to_the_first_process(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("-n2", "--saga-report=out", "-v", apart=True, all_plugins=True)

    ran.came_to(1, passed=2, failed=1)
    ran.passed_all_plans("test_it.py::test_right", faults=1).says("replay  pytest")
    ran.explored(tests=2, clean=1, with_problems=1).says("report: out/report.json")
    assert scenarios(ran) == [("test_it.py::test_right", "clean"), ("test_it.py::test_wrong", "findings")]
    assert not list((ran.folder / "out").glob(".*"))


@pytest.mark.soak
@pytest.mark.integration
def test_shards_of_workers_make_the_report_of_one_process(example: Any) -> None:
    project = example({"test_it": TESTS.replace("faults=1", "faults=2")})
    arguments = ("--saga-stable", "-k", "right")
    for number in (1, 2):
        sharded = (f"--saga-shard={number}/2", f"--saga-report=shard{number}")
        project.run("-n2", *sharded, *arguments, apart=True).came_to(0, passed=1)
    whole = project.run("--saga-report=whole", *arguments, apart=True).came_to(0, passed=1, deselected=2)
    project.command("report", "--merge", "shard1", "shard2", "-o", "merged.json").says("merged.json")
    merged = json.loads(whole.text("merged.json"))
    assert len(merged.pop("made_of")) == 2
    assert merged | {"made_of": []} == json.loads(whole.text("whole/report.json"))


def test_a_shard_without_a_plan_says_so(example: Any) -> None:
    project = example({"test_it": TESTS})
    said = [
        project.run(f"--saga-shard={number}/4", "-k", "right").came_to(0, passed=1, deselected=2).result
        for number in range(1, 5)
    ]
    ends = [result.stdout.str() for result in said]
    empty = [text for text in ends if "1 explored test: 1 without a plan in this shard; 0 runs" in text]
    assert len(empty) == 3
    assert all("nothing to run: shard " in text and " clean" not in text for text in empty)


CRASH = (
    TESTS
    + """
    def test_crash():
        import os
        os._exit(9)
"""
)


@pytest.mark.integration
@pytest.mark.soak
def test_what_was_found_before_a_worker_crashed_is_in_the_report(example: Any) -> None:
    ran = example({"test_it": CRASH}).run("-n1", "--saga-report=out", apart=True)

    ran.says("worker 'gw0' crashed")
    assert scenarios(ran) == [("test_it.py::test_right", "clean"), ("test_it.py::test_wrong", "findings")]


@pytest.mark.integration
def test_a_slip_in_the_settings_reaches_the_user_through_a_worker(example: Any) -> None:
    toml = "[tool.sagaproof]\nfault = 2\n"
    ran = example({"test_it": TESTS, "pyproject.toml": toml}).run("-n2", apart=True)

    ran.reports_error("'fault'").does_not_say("INTERNALERROR")
    assert ran.result.ret != 0


@pytest.mark.integration
def test_coverage_sees_the_body_of_an_explored_test(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--cov=shop", "--cov=test_it", "--cov-report=term", apart=True)

    ran.came_to(1, passed=2, failed=1)
    assert any(line.startswith("test_it.py") and "100%" in line for line in ran.result.outlines), ran.output


def test_routes_of_the_users_own_respx_answer_for_foreign_hosts(example: Any) -> None:
    text = """
        import httpx, respx
        from sagaproof import explore
        from shop import Shop, read_only

        @explore(systems=[Shop], faults=1)
        def test_it(world):
            with respx.mock(assert_all_called=False) as mine:
                mine.get("https://rates.example.test/eur").respond(json={"rate": 2})
                assert httpx.get("https://rates.example.test/eur").json() == {"rate": 2}
                return read_only()

        @respx.mock
        def test_without():
            respx.get("https://shop.test/orders").respond(418)
            assert httpx.get("https://shop.test/orders").status_code == 418
    """
    example({"test_it": text}).run().came_to(0, passed=2)


@pytest.mark.soak
def test_folders_of_the_user_with_our_names_do_no_harm(example: Any) -> None:
    files = {
        "harness/__init__.py": "",
        "harness/sagas.py": "from shop import read_only\n",
        "scenarios/__init__.py": "STORIES = ['one']\n",
        "fake_systems/__init__.py": "",
        "reports/__init__.py": "",
        "test_it": """
            from harness.sagas import read_only
            from sagaproof import explore
            from scenarios import STORIES
            from shop import Shop

            @explore(systems=[Shop])
            def test_it(world):
                assert STORIES == ["one"]
                return read_only()
        """,
    }
    example(files).run(apart=True, all_plugins=True).came_to(0, passed=1)


def test_without_the_plugin_an_explored_test_does_not_pass(example: Any) -> None:
    head = "from sagaproof import explore\nfrom shop import *\n"
    text = head + "@explore(systems=[Shop])\ndef test_it(world):\n    pass\n"
    without = text.replace("(world)", "()")

    ran = example({"test_it": text, "test_without": without}).run("-p", "no:sagaproof", apart=True)

    ran.came_to(1, errors=1, failed=1).says("fixture 'world' not found", "CampaignFailed: incomplete: ")


LIGHT = """
    import sys

    def test_it():
        heavy = {"sagaproof", "pydantic", "respx._main", "rich", "jinja2", "sagaproof._api"}
        assert not heavy & set(sys.modules)
"""


def test_a_session_that_explores_nothing_loads_the_thin_module_alone(example: Any) -> None:
    made = example({"test_it": LIGHT})
    made.pytester.plugins = []

    ran = made.pytester.run(
        sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "_sagaproof_pytest", "test_it.py"
    )

    ran.assert_outcomes(passed=1)


INTERRUPTED = """
    import os, signal, sys
    from sagaproof import explore
    from shop import Shop, two_orders

    count = 0

    @explore(systems=[Shop], faults=2)
    def test_it(world):
        global count
        count += 1
        if count == 96:  # this includes the runs that estimate the size of the campaign
            os.kill(os.getpid(), signal.SIGINT)
        return two_orders()

    def test_later(): pass
"""


@pytest.mark.usefixtures("default_sigint")
def test_an_interruption_keeps_what_was_found_and_ends_the_session(example: Any) -> None:
    ran = example({"test_it": INTERRUPTED}).run("-v", "--saga-report=out", apart=True)

    ran.came_to(2, failed=1)
    ran.says("compensated-is-clean", " gap: interrupted", "interrupted while exploring")
    assert scenarios(ran) == [("test_it.py::test_it", "findings")]


ONE_CALL_AT_A_TIME = """
    import pytest

    active = []

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_call(item):
        assert not active, "scopes cannot be nested"
        active.append(item)
        try:
            return (yield)
        finally:
            active.pop()

    @pytest.fixture
    def scopes():
        return active
"""

IN_A_SCOPE = """
    from sagaproof import explore
    from shop import Shop, read_only, two_orders

    @explore(systems=[Shop], faults=1)
    def test_right(world, scopes):
        assert len(scopes) == 1
        return read_only()

    @explore(systems=[Shop], faults=1)
    def test_wrong(world, scopes):
        return two_orders()
"""


def test_call_wrapper_of_another_plugin_surrounds_each_run_and_is_never_nested(example: Any) -> None:
    ran = example({"conftest": ONE_CALL_AT_A_TIME, "test_it": IN_A_SCOPE}).run()

    ran.came_to(1, passed=1, failed=1)
    ran.explored(tests=2, clean=1, with_problems=1).does_not_say("cannot be nested")
