"""The first problem is announced at once, can stop the test, and is tried first next time."""

import json

import pytest

TEST = """
    from sagaproof import explore

    @explore(level="standard", exclude={exclude})
    def test_order(world):
        world.billing.add_customer("cus_7")
        for number in range(3):
            world.direct.billing.list_customers()
        try:
            world.direct.billing.issue_credit(customer="cus_7", amount=100, key={key})
        except TimeoutError:
            world.direct.billing.issue_credit(customer="cus_7", amount=100, key={key})
"""
BUGGY = {"test_order": TEST.format(key=None, exclude={})}
CACHED = ("-p", "cacheprovider", "--saga-report=out")


def scenario_of(ran):
    (scenario,) = json.loads(ran.text("out/report.json"))["scenarios"]
    return scenario


def ids(ran):
    return [problem["id"] for problem in scenario_of(ran)["problems"]]


@pytest.mark.parametrize("workers", [1, 2])
def test_fail_fast_stops_at_the_first_problem_and_counts_the_rest_as_skipped(example, workers):
    project = example(BUGGY)
    ran = project.run("--saga-fail-fast", "--saga-report=out", f"--saga-workers={workers}").came_to(failed=1)
    ran.prints_line("gap:", "fail-fast", varying=r"\d+")
    fast, whole = scenario_of(ran), scenario_of(project.run("--saga-report=out"))
    assert fast["runs"] < whole["runs"]
    assert len(fast["incomplete"]) == 1
    assert fast["tally"][1]["run"] + fast["tally"][1]["skipped"] == whole["tally"][1]["run"]


def test_the_first_problem_is_announced_before_the_failure_and_changes_no_result(example):
    project = example(BUGGY)
    quiet = project.run("--saga-report=out", "--saga-stable").text("out/report.json")
    ran = project.run("-v", "--saga-report=out", "--saga-stable").came_to(failed=1)
    assert ran.output.count("first problem at test_order.py:") == 1
    assert ran.output.index("first problem at") < ran.output.index("FAILURES")
    assert ran.text("out/report.json") == quiet


def test_an_accepted_problem_does_not_stop_the_test(example):
    project = example(BUGGY)
    project.run("--saga-write-baseline=known.toml")
    project.run("--saga-fail-fast", "--saga-baseline=known.toml").came_to(passed=1)


def test_the_plan_that_failed_last_time_runs_first(example):
    project = example(BUGGY)
    first = scenario_of(project.run(*CACHED))["problems"][0]
    again = scenario_of(project.run(*CACHED, "--saga-fail-fast").came_to(failed=1))
    assert (again["problems"][0]["plan"], again["runs"]) == (first["plan"], 2)


@pytest.mark.parametrize("budget", ["--saga-runs=2", "--saga-seconds=0.001"])
def test_an_announced_problem_is_reported_although_the_budget_ends_before_its_plan(example, budget):
    project = example(BUGGY)
    assert ids(project.run(*CACHED, "-v", budget)) == []
    first = scenario_of(project.run(*CACHED))["problems"][0]
    ran = project.run(*CACHED, "-v", budget).came_to(failed=1)
    ran.says("first problem at")
    assert first["plan"] in [problem["plan"] for problem in scenario_of(ran)["problems"]]
    assert scenario_of(ran)["incomplete"]


def test_a_remembered_plan_does_not_change_the_report_of_a_complete_search(example):
    project = example(BUGGY)
    first = project.run(*CACHED, "-v", "--saga-stable").text("out/report.json")
    assert project.run(*CACHED, "-v", "--saga-stable").text("out/report.json") == first


def test_a_remembered_plan_that_is_now_excluded_is_not_run(example):
    project = example(BUGGY)
    assert "duplicate-write" in ids(project.run(*CACHED))
    project = example({"test_order": TEST.format(key=None, exclude={"billing.issue_credit": "not ours"})})
    project.run(*CACHED, "--saga-fail-fast").came_to(passed=1)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("content", ["not json", '{"a": 1}', '[["opaque", "a.b.1=nonsense"]]', "[[1, 2]]"])
def test_a_damaged_cache_is_ignored(example, content):
    project = example(BUGGY)
    project.run(*CACHED)
    (file,) = project.path.glob(".pytest_cache/v/sagaproof/failing/*")
    file.write_text(content)
    assert ids(project.run(*CACHED, "--saga-fail-fast").came_to(failed=1))
