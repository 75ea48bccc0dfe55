"""--saga-plan: one plan, in the tests that it belongs to."""

import shlex
from typing import Any

import pytest

TESTS = """
    from sagaproof import System, Table, explore, operation
    from shop import Shop, read_only, two_orders

    class Other(System):
        name = "other"

        @operation(effect="read")
        def look(self) -> dict:
            return {}

    @explore(systems=[Shop])
    def test_orders(world):
        return two_orders()

    @explore(systems=[Shop])
    def test_reads(world):
        return read_only()

    @explore(systems=[Other])
    def test_other(world):
        world.direct.other.look()

    def test_plain(): pass
"""


def test_a_replay_shows_the_finding_again(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_orders", "--saga-plan=shop.place.2=lost")

    ran.came_to(1, failed=1).replayed("shop.place.2=lost", findings=2).says("<- fault 1: applied, timeout")


def test_a_replay_that_shows_nothing_passes(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_orders", "--saga-plan=shop.place.2=503", "-v")

    ran.came_to(0, passed=1).replayed("shop.place.2=503", problems=0)


def test_the_empty_plan_replays_the_run_without_faults(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_orders", "--saga-plan=", "-v")

    ran.came_to(0, passed=1).replayed("", problems=0)


def test_of_several_tests_only_those_run_that_the_plan_fits(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--saga-plan=shop.place.2=lost", "-rs")

    ran.came_to(1, failed=1, skipped=1, deselected=2).prints_line(
        "SKIPPED [", "shop.place.2=lost", varying=r"^.*\.py:\d+"
    )


def test_a_replay_that_nothing_fits_is_not_a_pass(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--saga-plan=shop.place.9=lost")

    ran.came_to(1, skipped=2, deselected=2).prints_line("harness error: ", "'shop.place.9=lost'")


def test_a_point_that_is_not_met_is_a_harness_error(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_orders", "--saga-plan=shop.place.9=lost")

    ran.came_to(1, failed=1).says("harness error: not-injected: ").reports_error("shop.place.9=lost")


def test_an_unknown_operation_is_named_with_the_nearest(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--saga-plan=shop.plase.2=lost")

    ran.came_to(4).reports_error("'shop.plase'", "column 1", "'shop.plase.2=lost'", "'shop.place'")


@pytest.mark.parametrize(
    ("plan", "named"),
    [
        (
            "shop.place.2=lst",
            ["'lst'", "column 14", "'lost'"],
        ),
        ("shop.place.2", ["'shop.place.2'", "'='"]),
    ],
)
def test_a_plan_that_cannot_be_read_ends_the_session(example: Any, plan: str, named: list[str]) -> None:
    example({"test_it": TESTS}).run(f"--saga-plan={plan}").came_to(4).reports_error(*named)


def test_a_plan_without_an_explored_test_ends_the_session(example: Any) -> None:
    project = example({"test_it": "def test_first(): pass\ndef test_second(): pass"})

    ran = project.run("--saga-plan=shop.place.2=lost")

    ran.came_to(4).reports_error("'shop.place.2=lost'")


def test_a_plan_for_an_ordinary_test_is_a_usage_error(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_plain", "--saga-plan=shop.place.2=lost")

    ran.came_to(4).reports_error("'shop.place.2=lost'")


def test_a_replay_with_a_finding_shows_the_output_of_a_test_with_fixtures(example: Any) -> None:
    text = """
        from sagaproof import explore
        from shop import Shop, send

        @explore(systems=[Shop])
        def test_it(world, tmp_path):
            send("POST", "/orders", {"amount": 300})
            try:
                send("POST", "/orders", {"amount": 400})
            except Exception:
                print("the second order", "has failed")
    """
    ran = example({"test_it": text}).run("--saga-plan=shop.place.2=503").came_to(1, failed=1)

    ran.says("the second order has failed")


def test_operations_of_wrapped_tools_can_be_replayed(example: Any) -> None:
    text = """
        from sagaproof import explore
        from shop import Shop

        @explore(systems=[Shop])
        def test_it(world):
            pay = world.tool(lambda: {"id": 1}, name="pay", effect="compensable")
            pay()
    """
    ran = example({"test_it": text}).run("--saga-plan=tools.pay.1=lost")

    ran.came_to(1, failed=1).replayed("tools.pay.1=lost")


def test_a_replay_that_finds_nothing_shows_its_calls_and_the_reported_outcome(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("test_it.py::test_reads", "--saga-plan=")

    ran.came_to(0, passed=1).replayed("", problems=0).says("   1 shop.", "= returned")


COMPARED = """
    import time
    from contextlib import suppress
    from sagaproof import Script, ToolCall, ToolError, explore

    @explore(faults=1, families=["lost answer", "late effect"], systems=["billing"])
    def test_fence_expires(world):
        world.billing.add_customer("cus_7")
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=900, key="k")
        except (ToolError, OSError):
            world.direct.billing.undo_by_key("issue_credit", "k")
            time.sleep(48 * 3600)
            return "compensated"

    class Tools:
        def __init__(self, world):
            self.billing = world.direct.billing

        def call(self, tool, args, call_id):
            for _ in range(2):
                with suppress(ToolError):
                    return self.billing.issue_credit(**args, key="k")
            return self.billing.issue_credit(**args, key="k")

        def finish(self):
            return "completed"

        def give_up(self):
            self.billing.undo_by_key("issue_credit", "k")
            return "compensated"

    CREDIT = Script("credit", (ToolCall("credit", {"customer": "cus_7", "amount": 900}),))

    @explore(faults=1, families=["outage"], systems=["billing"], agent=Tools, scripts=[CREDIT])
    def test_undo_once(world):
        world.billing.add_customer("cus_7")
"""


@pytest.mark.parametrize(
    ("test", "says", "beside"),
    [
        ("test_fence_expires", "the final state depends on", "billing.issue_credit.1=lost"),
        ("test_undo_once", "gave up compensating", "credit::billing.issue_credit.1=503/all"),
    ],
)
def test_the_replay_line_of_a_comparison_shows_it(example: Any, test: str, says: str, beside: str) -> None:
    project = example({"test_it": COMPARED})
    explored = project.run(f"test_it.py::{test}", "-vv")
    line = next(line for line in explored.output.splitlines() if "--saga-beside" in line)
    arguments = shlex.split(line.partition("pytest ")[2])

    assert arguments[-1] == f"--saga-beside={beside}"
    project.run(*arguments, "-vv").came_to(1, failed=1).says(says)
    assert says not in project.run(*arguments[:-1], "-vv").output


def test_a_run_beside_no_replay_is_refused(example: Any) -> None:
    ran = example({"test_it": COMPARED}).run("--saga-beside=")

    ran.reports_error("--saga-beside")
