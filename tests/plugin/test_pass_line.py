"""What the terminal summary says of a pass: what was checked, what was escalated, and what was left out."""

import re
from typing import Any

import pytest

from sagaproof._plugin.machines import machine_lines
from sagaproof._plugin.reports import summarize_campaign
from sagaproof._report.json_file import from_json
from sagaproof._report.schema import CellsPart, GridPart, ScenarioPart, ToolPart

TESTS = """
    import logging
    from sagaproof import explore

    def saga(world, report):
        world.billing.add_customer("cus_7")
        errors = []
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=5, key="credit-7")
            world.direct.mail.send(to="ann@example.com", subject="Credit", body="Yours", key="mail-7")
        except Exception as error:
            report(f"credit-7 and mail-7 need a person: {error}")
            raise

    @explore(level="standard", faults=1, families=["lost answer"])
    def test_escalates(world):
        saga(world, lambda text: world.direct.desk.open_case(title=text, package={}))

    @explore(level="standard", faults=1, families=["lost answer"], skip_checks={"reverse-order": "no undos"})
    def test_logs(world):
        saga(world, logging.error)
"""
ESCALATED = "can leave an effect that is escalated"


def test_passing_tests_share_a_line_and_with_v_each_has_its_own(example: Any) -> None:
    made = example({"test_it": TESTS})

    ran = made.run().came_to(0, passed=2)
    ran.shows(
        r"\n2 passing tests checked (\d+) of \1 cells; the pivot in \d+ runs; "
        r"reverse order \(skipped in 1 test\) and failed compensations were never reached\n"
    )
    assert ran.output.count("checked ") == 1

    made.run("-v").shows(
        r"test_escalates  no problems.*\n  checked .* never reached\n",
        r"test_logs  no problems.*\n  checked .*; the check of reverse order was skipped\n",
    )


VACUOUS = """
    from sagaproof import explore

    def mail(world, key):
        world.direct.mail.send(to="ann@example.com", subject="Hello", body="Yours", key=key)

    def credit_and_mail(world):
        world.direct.billing.issue_credit(customer="cus_7", amount=5, key="credit-7")
        mail(world, "mail-7")

    @explore(level="strict", faults=1)
    def test_alone(world):
        try:
            mail(world, "mail-7")
        except Exception:
            return "escalated"

    @explore(level="basic", faults=1, families=["lost answer"])
    def test_together(world):
        world.billing.add_customer("cus_7")
        world.together(lambda: credit_and_mail(world), lambda: mail(world, "mail-8"))
"""


def test_a_pivot_with_nothing_before_it_is_reached_but_not_judged(example: Any) -> None:
    ran = example({"test_it": VACUOUS}).run("--saga-report=out")

    alone, together = (
        next(one for one in scenario.checks if one.check == "no-unwind-past-pivot")
        for scenario in from_json(ran.text("out/report.json")).scenarios
    )
    assert alone.state == "held"
    assert alone.held == alone.vacuous
    assert 0 < (together.vacuous or 0) < together.held


def test_a_replay_does_not_say_what_it_checked(example: Any) -> None:
    example({"test_it": TESTS}).run("--saga-plan=mail.send.1=lost").came_to(0, passed=2).does_not_say(
        "checked "
    )


def test_escalated_effects_are_listed_only_with_v(example: Any) -> None:
    made = example({"test_it": TESTS})

    made.run("-k", "escalates").prints_line("warning: 2 failures", ESCALATED).does_not_say("mail.send may")
    made.run("-k", "escalates", "-v").says("mail.send may have taken effect").does_not_say(ESCALATED)
    made.run("-k", "logs").says("mail.send may have taken effect").does_not_say(ESCALATED)


def test_an_effect_that_only_some_runs_escalate_is_listed(example: Any) -> None:
    sometimes = TESTS.replace('["lost answer"]', '["lost answer", "outage"]').replace(
        'report(f"', '(report if isinstance(error, TimeoutError) else logging.exception)(f"'
    )

    example({"test_it": sometimes}).run("-k", "escalates").came_to(0, passed=1, deselected=1).says(
        "mail.send may have taken effect"
    )


def summary_line(*, covered: int = 194, idle: int = 0, gaps: tuple[str, ...] = ()) -> str:
    unknown = dict.fromkeys(("writes_twice", "stops_half_done", "is_safe_to_repeat", "tells_truth"))
    tools = [
        ToolPart(name=f"t{number:02}", is_exercised=number == idle, omits_is_error=False, **unknown)
        for number in range(idle + 1)
    ]
    empty = ("missing", "surplus", "scripts", "findings", "tally", "checks", "excluded", "notes")
    part = ScenarioPart.model_validate(
        dict.fromkeys((*empty, "incomplete", "errors"), ())
        | {"name": "Agent", "status": "clean", "exit_code": 0, "expected_met": None, "runs": 9, "examples": 3}
        | {"grid": GridPart(faults=(), rows=()), "cells": CellsPart(covered=covered, coverable=194)}
        | {"tools": tools, "unchecked": gaps}
    )
    result = {"name": "Agent", "examples": 3, "runs": 9, "promoted": None}
    campaign = summarize_campaign(part, "")
    line, *_ = machine_lines(
        [{"name": "Agent", "result": result, "campaign": campaign, "kept": []}], verbose=False
    )
    return re.sub(r"^Agent  3 examples in 9 runs: no problems", "", line)


@pytest.mark.parametrize(
    ("machine", "suffix"),
    [
        ({}, ""),
        ({"covered": 120}, "; covered 120 of 194 cells (61%)"),
        ({"covered": 193}, "; covered 193 of 194 cells (99%)"),
        ({"idle": 2}, "; never had an effect: t00, t01"),
        ({"idle": 2, "gaps": ("the tool t00",)}, "; never had an effect: t01; gaps: the tool t00"),
        ({"idle": 30}, "; never had an effect: t00, t01, t02, t03, t04, 25 more tools with -v"),
        (
            {"idle": 30, "gaps": (*(f"the tool t{number:02}" for number in range(30)), "unfinished tasks")},
            (
                "; gaps: unfinished tasks, the tool t00, the tool t01, the tool t02, the tool t03, "
                "the tool t04, 25 more tools with -v"
            ),
        ),
    ],
)
def test_the_line_of_a_machine_says_what_it_left_out(machine: dict[str, Any], suffix: str) -> None:
    assert summary_line(**machine) == suffix
