"""Levels as a user of pytest sees them: the summary, replays, reports, shards and baselines."""

import json
import shlex

import pytest

TEST = """
    import logging
    from sagaproof import explore, observed, write

    class Shop:
        def hold(self, order):
            return "hold_1"

        def release(self, hold):
            pass

        def charge(self, order):
            return "charge_1"

    def pay(shop):
        hold = shop.hold("o-7")
        try:
            shop.charge("o-7")
        except Exception:
            try:
                shop.release(hold)
            except Exception:
                logging.{method}("could not release %s", hold, extra={{"password": "hunter2222"}})
            raise

    @explore(saga=pay, systems=[observed(Shop, writes=[write("hold", undo="release"), write("charge")])])
    def test_pay():
        pay(Shop())
"""
GOOD, SILENT = ({"test_pay": TEST.format(method=method)} for method in ("error", "info"))


def scenario_of(ran, folder="out"):
    (scenario,) = json.loads(ran.text(f"{folder}/report.json"))["scenarios"]
    return scenario


@pytest.mark.parametrize("workers", [1, 2])
def test_a_pass_names_its_level_and_its_warnings(example, workers):
    ran = example(GOOD).run("--saga-report=out", f"--saga-workers={workers}").came_to(passed=1)
    ran.prints_line("1 test", "basic", "--saga-level=standard").prints_line("warning:", "shop.release")
    scenario = scenario_of(ran)
    assert scenario["settings"]["level"] == "basic"
    assert [(one["kind"], one["operation"], one["plan"]) for one in scenario["warnings"]] == [
        ("failed-compensation", "shop.release", "shop.charge.1=503,shop.release.1=503"),
        ("unknown-outcome", "shop.charge", "shop.charge.1=lost"),
        ("unknown-outcome", "shop.hold", "shop.hold.1=lost"),
    ]
    assert "not reached" not in {one["state"] for one in scenario["checks"]}


def test_a_replay_has_the_level_of_the_command_line(example):
    project = example(GOOD)
    ran = project.run("-v", "--saga-level=standard", "--saga-report=out").came_to(failed=1)
    ran.does_not_say("passed at level", "incomplete", "budget").says("skipped after a failing plan")
    scenario = scenario_of(ran)
    assert all(row["reachable"] == row["run"] + row["pruned"] + row["skipped"] for row in scenario["tally"])
    assert scenario["tally"][2]["skipped"] == scenario["tally"][2]["after_failure"] > 0
    assert "hunter2222" not in ran.text("out/report.json")
    finding = scenario["findings"][0]
    assert "'--level', 'standard'" in finding["snippet"]
    _, *arguments, level = shlex.split(finding["replay"])
    assert level == "--saga-level=standard"
    project.run(*arguments, level).came_to(failed=1)
    project.run(*arguments).came_to(passed=1)


def test_a_kept_test_has_the_level(example):
    project = example(GOOD)
    project.command("keep", "test_pay.py::test_pay", "--plan=shop.hold.1=lost", "--level=standard").came_to(0)
    assert "saga_level='standard'" in (project.path / "test_kept.py").read_text()
    project.run("test_kept.py", apart=True).came_to(failed=1).says("shop.hold")


def test_the_project_sets_the_level(example):
    project = example({**GOOD, "pyproject.toml": '[tool.sagaproof]\nlevel = "standard"\n'})
    project.run().came_to(failed=1).does_not_say("--saga-level")
    project.run("--saga-level=basic").came_to(passed=1)


@pytest.mark.soak
def test_shards_add_up_to_the_whole(example):
    project = example(GOOD)
    for name, *shard in (("whole",), ("one", "--saga-shard=1/2"), ("two", "--saga-shard=2/2")):
        project.run("--saga-level=standard", "--saga-stable", f"--saga-report={name}", *shard)
    ran = project.command("report", "--merge", "one", "two", "--json")
    (merged,), whole = json.loads(ran.output)["scenarios"], scenario_of(ran, "whole")
    assert whole["warnings"]
    for field in ("warnings", "tally", "incomplete", "status"):
        assert merged[field] == whole[field]


def test_only_a_level_that_looks_for_a_finding_retires_its_baseline_entry(example):
    def write_baseline(project, *arguments):
        project.run("--saga-write-baseline=known.toml", *arguments)
        return (project.path / "known.toml").read_text()

    project = example(GOOD)
    text = write_baseline(project, "--saga-level=standard")
    assert 'level = "standard"' in text
    project.run("--saga-baseline=known.toml").came_to(passed=1).does_not_say("no longer found")
    assert write_baseline(project, "--saga-baseline=known.toml") == text

    assert 'level = "basic"' in write_baseline(example(SILENT))
    example(GOOD).run("--saga-baseline=known.toml").came_to(passed=1).says("no longer found")


def test_the_timeline_shows_what_was_logged(example):
    plan = "--saga-plan=shop.charge.1=422,shop.release.1=422"
    example(GOOD).run(plan).came_to(passed=1).says("# logged ERROR: could not release hold_1")


TWO_BUGS = """
    from sagaproof import ToolError, explore

    @explore(level="basic")
    def test_order(world):
        billing = world.direct.billing
        world.billing.add_customer("cus_7")
        credits = [billing.issue_credit(customer="cus_7", amount=amount) for amount in (100, 200)]
        try:
            billing.list_customers()
        except (ToolError, OSError) as error:
            for credit in credits:  # the wrong order
                try:
                    billing.reverse_credit(credit_id=credit["id"])
                except (ToolError, OSError):
                    {handler}
            raise error from None
"""


def test_an_accepted_problem_does_not_hide_one_that_needs_a_second_fault(example):
    logs = 'import logging; logging.error("left: %s", credit)'
    project = example({"test_order": TWO_BUGS.format(handler=logs)})
    project.run("-v", "--saga-report=out").prints_line("fix", "another", varying=r"\d+")
    known = project.run("--saga-write-baseline=known.toml").text("known.toml")
    accepted = {"known.toml": known}
    example({**accepted, "test_order": TWO_BUGS.format(handler=logs)}).run(
        "--saga-baseline=known.toml"
    ).came_to(passed=1)

    swallowing = example({"test_order": TWO_BUGS.format(handler="pass")})
    swallowing.run("--saga-baseline=known.toml").came_to(failed=1).says("[silent-compensation-failure]")
    project.command("report", "out", "--baseline=known.toml").prints_line("plans", "accepted", varying=r"\d+")
