"""Rewriting a baseline keeps what the run could not judge, and adds only what is new."""

import json
import tomllib
from typing import Any

import pytest

from sagaproof._cli import main as cli

TESTS = """
    import os
    import pytest
    from sagaproof import explore

    @explore(level="basic")
    def test_clean(world):
        world.billing.add_customer("cus_7")
        world.direct.billing.charge(customer="cus_7", amount=900, key="a")

    @explore(level="basic")
    def test_leaves(world):
        if os.environ.get("SKIP"):
            pytest.skip("not today")
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        world.direct.mail.create_draft(to="kim@acme.test", subject="Paid", body="")
        if os.environ.get("BREAK"):
            raise KeyError
        world.direct.billing.issue_credit(customer="cus_7", amount=900)
        world.direct.crm.get_ticket(ticket_id="9104")
"""
CLEAN, LEAVES = "test_it.py::test_clean", "test_it.py::test_leaves"
DRAFT, CREDIT = "mail.create_draft", "billing.issue_credit"
WRITE, READ = "--saga-write-baseline=known.toml", "--saga-baseline=known.toml"


def entry(scenario: str, problem: str = "missing-compensation", more: str = "") -> str:
    named = f'scenario = "{scenario}"\n' if scenario else ""
    usual = 'reason = "OPS-7"\nexpires = 2099-01-01\nlevel = "basic"\n'
    return f'[[known]]\n{named}problem = "{problem}"\n{more}{usual}'


def entries(made: Any, name: str = "known.toml") -> list[dict[str, Any]]:
    return tomllib.loads((made.path / name).read_text(encoding="utf-8")).get("known", [])


@pytest.mark.parametrize(
    ("scenario", "arguments", "variable"),
    [
        ("test_it.py::*", [CLEAN], ""),
        ("", [CLEAN], ""),
        ("test_it.py::*", [], "SKIP"),
        (LEAVES, [], "SKIP"),
        (LEAVES, [], "BREAK"),
        (LEAVES, ["--saga-runs=1"], ""),
        (LEAVES, ["--saga-faults=0"], ""),
        (LEAVES, ["--saga-script=opaque"], ""),
        (LEAVES, ["--saga-shard=1/50"], ""),
        (LEAVES, ["--saga-plan="], ""),
    ],
)
def test_an_entry_that_the_run_could_not_judge_stays(
    example: Any, monkeypatch: pytest.MonkeyPatch, scenario: str, arguments: list[str], variable: str
) -> None:
    kept = entry(scenario, "unknown-outcome" if variable == "BREAK" else "missing-compensation")
    made = example({"test_it": TESTS, "known.toml": kept})
    before = entries(made)
    monkeypatch.setenv(variable or "UNUSED", "1")
    made.run(WRITE, READ, *arguments).says("1 kept")
    assert entries(made)[:1] == before


def test_an_entry_that_its_test_disproves_goes(example: Any) -> None:
    made = example({"test_it": TESTS, "known.toml": entry(CLEAN) + entry(LEAVES)})
    made.run(WRITE)
    assert [one["scenario"] for one in entries(made)] == [LEAVES]
    made.run(READ).came_to(0, passed=2)


def test_a_further_step_gets_an_entry_and_a_reason_of_its_own_once(example: Any) -> None:
    made = example({"test_it": TESTS, "known.toml": entry(LEAVES, more=f'operations = ["{DRAFT}"]\n')})
    made.run(READ).came_to(1, passed=1, failed=1).prints_line("baseline:", CREDIT)
    made.run(WRITE)
    made.run(WRITE)
    assert [(one["operations"], one["reason"]) for one in entries(made)] == [
        ([DRAFT], "OPS-7"),
        ([CREDIT], "not reviewed yet"),
    ]


def test_reading_another_baseline_loses_no_entry_of_the_written_one(example: Any) -> None:
    made = example({"test_it": TESTS, "known.toml": entry("test_other.py::test"), "old.toml": entry(LEAVES)})
    made.run(WRITE, "--saga-baseline=old.toml").came_to(0, passed=2)
    assert [one["scenario"] for one in entries(made)] == ["test_other.py::test", LEAVES]


def test_the_command_searches_past_a_problem_as_the_next_run_will(
    example: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = example({"test_searched_past": TESTS})
    monkeypatch.chdir(made.path)
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p sagaproof -p xdist")
    assert cli.main(["run", "test_searched_past.py", "--write-baseline=known.toml", "--report=out"]) == 1
    assert [one["operations"] for one in entries(made)] == [[CREDIT, DRAFT]]
    scenarios = json.loads((made.path / "out/report.json").read_text(encoding="utf-8"))["scenarios"]
    assert {row["after_failure"] for one in scenarios for row in one["tally"]} == {0}
