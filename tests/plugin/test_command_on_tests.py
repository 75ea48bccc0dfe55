"""The command `sagaproof` on explored tests: FILE or FILE::TEST."""

import json
from typing import Any

import pytest

TESTS = """
    from sagaproof import explore
    from shop import Shop, read_only, two_orders

    @explore(systems=[Shop], faults=1)
    def test_right(world):
        print("noise of the saga")
        return read_only()

    @explore(systems=[Shop], faults=1)
    def test_wrong(world):
        return two_orders()

    def test_plain(): pass
"""


def test_json_is_one_object_and_all_else_goes_to_standard_error(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("run", "test_it.py", "--json")

    assert ran.result.ret == 1
    found = json.loads(ran.output)
    assert [(one["name"], one["exit_code"]) for one in found["scenarios"]] == [
        ("test_it.py::test_right", 0),
        ("test_it.py::test_wrong", 1),
    ]
    assert "test session starts" in ran.errors


def test_options_reach_the_tests_and_a_clean_one_ends_with_0(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("run", "test_it.py::test_right", "--faults=0")

    assert ran.result.ret == 0
    ran.explored(tests=1, clean=1, runs=1, problems=0)


def test_a_plan_is_replayed(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("replay", "test_it.py::test_wrong", "shop.place.2=lost")

    assert ran.result.ret == 1
    ran.replayed("shop.place.2=lost", findings=2)


@pytest.mark.integration
def test_an_unknown_operation_ends_with_3(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("replay", "test_it.py::test_wrong", "shop.plase.2=lost")

    assert ran.result.ret == 3
    ran.prints_line("'shop.place'")


@pytest.mark.integration
def test_a_file_without_explored_tests_ends_with_3(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("run", "test_it.py::test_plain")

    assert ran.result.ret == 3
    ran.prints_line("error:", "test_it.py::test_plain")


@pytest.mark.integration
def test_a_misspelt_test_gets_a_suggestion(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("run", "test_it.py::test_rihgt")

    assert ran.result.ret == 3
    ran.prints_line("error:", 4, "'test_right'")


@pytest.mark.integration
def test_the_users_workers_are_not_used(example: Any) -> None:
    made = example({"test_it": TESTS, "pytest.ini": "[pytest]\naddopts = -n2\n"})

    assert made.command("run", "test_it.py::test_right").result.ret == 0


@pytest.mark.integration
def test_a_report_is_written(example: Any) -> None:
    ran = example({"test_it": TESTS}).command("run", "test_it.py", "--report", "out", "--stable")

    assert ran.result.ret == 1
    assert json.loads(ran.text("out/report.json"))["scenarios"][1]["status"] == "findings"
