"""The final state of the world in a finding, and its replay commands."""

import ast
import shlex
from collections.abc import Callable
from typing import Any

import pytest

from sagaproof import History, ToolError, World
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import OPAQUE, Script
from sagaproof._report.build.finding import replay_line, snippet, world_rows

Run = Callable[[Callable[[World], object], str], History]


def solve(world: World) -> str:
    shop: Any = world.direct.shop
    world.shop.add_ticket("9104")
    credit = shop.issue_credit(customer="a", amount=3)
    try:
        shop.set_status(ticket="9104", status="solved")
    except ToolError, OSError:
        shop.reverse_credit(credit=credit["id"])
        return "compensated"
    return "completed"


def test_without_faults_all_that_the_saga_did_is_changed_and_nothing_differs(ran: Run) -> None:
    rows = world_rows(ran(solve, ""))
    assert [(row.table, row.key, row.field, row.changed, row.differs) for row in rows] == [
        ("tickets", "9104", "status", True, False),
        ("credits", "cr_1", "", True, False),
    ]
    assert (rows[0].before, rows[0].after, rows[0].fault_free) == ("open", "solved", "solved")


def test_a_reversed_row_is_shown_and_is_not_owed(ran: Run) -> None:
    rows = world_rows(ran(solve, "shop.set_status.1=503"))
    ticket, credit = rows
    assert isinstance(credit.after, dict)
    assert credit.after["status"] == "reversed"
    assert (credit.changed, credit.differs) == (False, True)
    assert (ticket.before, ticket.after, ticket.fault_free) == ("open", "open", "solved")


def test_what_is_left_behind_comes_first_and_is_changed(ran: Run) -> None:
    rows = world_rows(ran(solve, "shop.set_status.1=lost"))
    assert (rows[0].table, rows[0].field, rows[0].changed, rows[0].differs) == (
        "tickets",
        "status",
        True,
        False,
    )


PLAN = Plan.parse("mail.send.1=503,billing.reverse_credit.1=503/all")


def test_a_test_is_replayed_by_pytest() -> None:
    assert replay_line("test_support.py::test_credit", PLAN, OPAQUE) == (
        f"pytest 'test_support.py::test_credit' --saga-plan={PLAN}"
    )


def test_a_scenario_is_replayed_by_the_command() -> None:
    assert replay_line("credit-rerun", PLAN, OPAQUE) == f"sagaproof replay credit-rerun {PLAN}"


@pytest.mark.parametrize("name", ["plain", "two words", "it's", 'a "b" $(c) `d` \\e', "", "ä"])
def test_names_reach_the_program_whole(name: str) -> None:
    script = Script(name)
    assert shlex.split(replay_line("s", EMPTY, script)) == ["sagaproof", "replay", "s", "", "--script", name]
    node = f"test_x.py::test_y[{name}]"
    assert shlex.split(replay_line(node, PLAN, script)) == [
        "pytest",
        node,
        f"--saga-plan={PLAN}",
        f"--saga-script={name}",
    ]


@pytest.mark.parametrize("name", ["credit-rerun", 'test_x.py::Test::test_y[it\'s """ ä]', "1::2"])
def test_a_snippet_is_one_test_that_runs_the_plan(name: str) -> None:
    tree = ast.parse(snippet(name, "rest-is-rest", PLAN, Script("it's")))
    (test,) = (node for node in tree.body if isinstance(node, ast.FunctionDef))
    assert test.name.startswith("test_")
    command = next(node for node in ast.walk(test) if isinstance(node, ast.List))
    assert ast.literal_eval(command) == ["sagaproof", "replay", name, str(PLAN), "--script", "it's"]
