"""A machine that passes has tried every cell of its grid, and one that fails ends soon."""

import itertools
from collections import defaultdict
from contextlib import suppress

import pytest
from hypothesis import Phase, seed, settings
from tests.harness.machine.mutants import MUTATIONS, REQUESTS, Rejected, Support, logging_pids, machine_of
from tests.harness.machine.till import Seller, Till
from tests.messages import assert_any_message
from tests.seeds import soak_seeds

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._api.machine_results import RESULTS, VacuousMachine
from sagaproof._api.machine_settings import Invocation, invoked
from sagaproof._api.options import Options
from sagaproof._machine import budget, systematic_runs
from sagaproof._machine.run_script import Found, ScriptRuns
from sagaproof._model.script import IfFailed
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome


def result_of(machine, examples=1, seeded=1, **more):
    how = settings(max_examples=examples, stateful_step_count=6, database=None, derandomize=False, **more)
    with suppress(Found, ExceptionGroup):
        seed(seeded)(machine).run(how)
    return RESULTS.pop()


def report_of(*arguments, **keywords):
    return build_scenario(Outcome(result_of(*arguments, **keywords).campaign("machine")))


def states(report):
    return {
        (row.operation, row.attempt, row.position, fault): cell.state
        for row in report.grid.rows
        for fault, cell in zip(report.grid.faults, row.cells, strict=True)
    }


def covered(report):
    return {cell for cell, state in states(report).items() if state == "held"}


@pytest.fixture(scope="module")
def passed():
    return report_of(machine_of())


def test_a_pass_leaves_no_cell_skipped(passed):
    assert passed.status == "clean"
    assert passed.cells.skipped == 0
    assert {
        ("billing.issue_credit", "first", "before-pivot", "late-end"),
        ("crm.add_note", "first", "after-pivot", "429"),
        ("mail.send", "first", "pivot", "500-applied"),
        ("billing.reverse_credit", "retry", "before-pivot", "429"),
        ("crm.delete_note", "first", "after-pivot", "outage"),  # only a rejected pivot reveals it
    } <= covered(passed)


def test_a_fault_that_cannot_occur_has_no_cell(passed):
    assert "cancel" not in passed.grid.faults


def test_only_the_limits_of_the_level_make_a_cell_unreachable(passed):
    rows = {cell[:3] for cell, state in states(passed).items() if state == "unreachable"}
    assert rows
    for operation, attempt, position in rows:
        is_undo = operation in {"billing.reverse_credit", "crm.delete_note"}
        assert attempt == "retry"
        assert not is_undo or position == "after-pivot"  # it would take a third fault


@pytest.mark.soak
@pytest.mark.parametrize("seeded", [2, *soak_seeds(4)])
def test_the_covered_cells_do_not_depend_on_the_seed(passed, seeded):
    assert covered(report_of(machine_of(), examples=40, seeded=seeded)) == covered(passed)


class Addressed(Support):
    """Takes the customer and the recipient from the model, which may get them wrong."""

    def call(self, tool, args, call_id):
        self.args = args
        return super().call(tool, args, call_id)

    def send(self, place, key, method, url, body=None):
        is_step = place in {("credit", False), ("reply", False)}
        return super().send(place, key, method, url, {**body, **self.args} if is_step else body)


def addressed_machine():
    calls = (
        ToolCall("credit", {"customer": "cus_7"}, "c1"),
        ToolCall("reply", {"to": "kim@acme.test"}, "c2"),
    )
    attributes = {
        "agent": Addressed,
        "tools": {"credit": {}, "reply": {}},
        "scripts": [Script("usual", calls)],
    }
    return type("Addressing", (machine_of(),), attributes)


@pytest.mark.soak
def test_the_cells_behind_an_invalid_argument_do_not_depend_on_the_seed():
    planned = report_of(addressed_machine())
    assert (planned.status, planned.cells.skipped) == ("clean", 0)
    assert {
        ("billing.issue_credit", "retry", "before-pivot", "429"),
        ("billing.issue_credit", "retry", "after-pivot", "429"),
        ("billing.reverse_credit", "retry", "after-pivot", "429"),
    } <= covered(planned)
    assert covered(report_of(addressed_machine(), examples=100, seeded=2)) == covered(planned)


@pytest.mark.soak
def test_a_cell_is_tried_with_valid_arguments_if_they_reach_it(monkeypatch):
    machine = type("Strict", (addressed_machine(),), {"options": {"level": "strict"}})
    customers = defaultdict(set)
    for history in judged_runs(machine, monkeypatch):
        for call in history.calls:
            for attempt in call.arrivals if call.operation.name == "issue_credit" else ():
                customers[attempt.called.point.attempt > 1, attempt.called.fault].add(
                    call.first.args["customer"]
                )
    assert (True, "500-applied") in customers
    assert all("cus_7" in tried for tried in customers.values())


def test_a_script_supplies_the_arguments_that_are_not_listed():
    tools = {"credit": {"amount": [70]}, "reply": {}}
    machine = type("Listing", (addressed_machine(),), {"tools": tools, "options": {"level": "basic"}})
    signature = result_of(machine).session.vocabulary.tools["credit"]
    assert {name: argument.values[0] for name, argument in signature.items()} == {
        "customer": "cus_7",
        "amount": 70,
    }


@pytest.mark.soak
def test_the_model_goes_on_after_a_pivot_that_is_rejected_or_times_out(monkeypatch):
    later_tools = defaultdict(set)
    for history in judged_runs(machine_of(), monkeypatch):
        *_, last = history.script.every_call()
        later_tools[str(history.plan)].add(last.tool)
    assert later_tools["mail.send.1=422"] == later_tools["mail.send.1=timeout/all"] == set(REQUESTS)


def judged_runs(machine, monkeypatch, examples=1):
    histories, kept = [], ScriptRuns.kept
    monkeypatch.setattr(
        ScriptRuns, "kept", lambda self, run: histories.append(run.history) or kept(self, run)
    )
    result_of(machine, examples)
    return histories


@pytest.mark.soak
def test_a_step_fails_after_another_and_the_model_gives_up_goes_on_and_retries(monkeypatch):
    reactions = set()
    for history in judged_runs(machine_of(level="basic"), monkeypatch):
        script = history.script
        if str(history.plan) == "crm.add_note.1=422" and script.calls[0].tool != "note":
            (failed,) = (call for call in script.calls if call.tool == "note")
            if isinstance(failed.if_failed, tuple):
                reactions.add("retries")
            elif failed.if_failed is IfFailed.GO_ON:
                reactions.add("goes on" if failed is not script.calls[-1] else "finishes")
            elif history.undo_calls:
                reactions.add("gives up")
    assert reactions >= {"gives up", "goes on", "retries"}


def test_the_grid_keeps_to_the_rules_that_a_machine_has(monkeypatch):
    machine = type("Stubborn", (machine_of(level="basic"),), {"give_up": None, "retry_failed_call": None})
    scripts = [history.script for history in judged_runs(machine, monkeypatch)]
    assert len(scripts) > 50
    assert {script.give_up_after for script in scripts} == {None}
    assert not any("_retry" in call.call_id for script in scripts for call in script.every_call())


def test_a_call_that_only_an_example_reaches_gets_every_fault(monkeypatch):
    class Tipping(Seller):
        def call(self, tool, args, call_id):
            if args["amount"] == 9:
                super().call(tool, {"amount": 1}, call_id)
            return super().call(tool, args, call_id)

    class Shop(AgentMachine):
        agent = Tipping
        systems = (Till,)
        tools = {"sell": {"amount": [5, 9]}}  # noqa: RUF012
        options = {"level": "basic", "faults": 1, "families": ["outage", "rejection"]}  # noqa: RUF012
        fail_next_call = fail_next_compensation = repeat_call = call_after_end = finish = None

    faults = set()
    with invoked(Invocation(Options(), has_baseline=True)):
        for history in judged_runs(Shop, monkeypatch, examples=60):
            faults.update(call.first.fault for call in history.calls if call.first.args.get("amount") == 1)
    assert faults == {None, "503", "422"}


def test_a_pivot_gets_every_fault_after_another_pivot_too():
    class Forgetful(Support):
        """Forgets its first mail if the second one is rejected."""

        def call(self, tool, _args, call_id):
            try:
                return super().call(tool, {"id": call_id}, call_id)
            except Rejected:
                self.steps = {key: step for key, step in self.steps.items() if step["tool"] != tool}
                raise

    disabled = dict.fromkeys(("repeat_call", "retry_failed_call", "fail_next_call", "call_after_end"))
    attributes = {"agent": Forgetful, "tools": {"note": {}, "reply": {}}, **disabled}
    report = report_of(type("TwoMails", (machine_of(level="basic"),), attributes))
    assert "compensation-after-pivot" in {problem.id for problem in report.problems}


# Failing machines


def mutation_named(name):
    return next(one for one in MUTATIONS if str(one) == name)


@pytest.mark.soak
def test_a_known_problem_completes_the_grid_of_its_level_and_ends_the_search():
    report = report_of(machine_of(mutation_named("note, 503, forgets the step")), examples=200)
    assert report.level == "basic"
    # A plan that fails gets no second fault, so a retry may have none.
    assert "skipped" not in {state for cell, state in states(report).items() if cell[1] == "first"}
    assert report.examples <= 20  # only those without faults


@pytest.mark.soak
def test_a_baseline_gets_all_the_examples():
    with invoked(Invocation(Options(), has_baseline=True)):
        report = report_of(machine_of(mutation_named("note, 503, forgets the step"), level="basic"), 40)
    assert report.examples >= 40


def test_a_search_without_the_grid_does_not_claim_its_cells():
    report = report_of(machine_of(level="basic", fail_fast=True, faults=0))
    assert report.cells.covered == 0 < report.cells.skipped


# Budgets


def test_a_budget_leaves_skipped_cells_of_the_machines_own_level():
    result = result_of(machine_of(runs=300))
    report = build_scenario(Outcome(result.campaign("machine")))
    assert result.as_json()["runs"] < 330
    assert (report.level, report.status) == ("standard", "clean")
    assert 0 < report.cells.covered < report.cells.coverable
    assert "budget used up" in report.unchecked
    reasons = {cell.reason for row in report.grid.rows for cell in row.cells if cell.state == "skipped"}
    assert reasons == {"the budget ran out"}


@pytest.mark.parametrize("seconds", [2, 30, 150, 300])
def test_a_time_limit_bounds_every_part_of_the_search(seconds, monkeypatch):
    clock = itertools.count()  # a second for each run, or less
    monkeypatch.setattr(budget, "real_time", type("Clock", (), {"monotonic": clock.__next__}))
    with suppress(VacuousMachine):
        machine_of(seconds=seconds).run(settings(database=None))
    result = RESULTS.pop().as_json()
    assert result["runs"] <= seconds + 15  # a run may need another for comparison
    assert "budget used up" in result["unchecked"]


@pytest.mark.soak
def test_promoted_scripts_get_every_single_fault():
    result = result_of(machine_of(level="basic", promote=2), examples=30)
    promoted = result.as_json()["promoted"]
    scripts = sorted(result.session.promoted.values(), key=lambda script: len(script.calls))[:2]
    with machine_of(level="basic")._trials() as trials:
        singles = sum(len(trials.candidates.of(trials.fault_free(script))) for script in scripts)
    assert (promoted["scripts"], promoted["runs"], promoted["left"]) == (2, singles, 0)


def test_saved_examples_alone_make_no_systematic_run():
    with pytest.raises(Exception, match="no test cases"):
        machine_of().run(settings(database=None, phases=[Phase.reuse]))
    assert RESULTS.pop().as_json()["steps"] == {}


# Workers, progress and line coverage


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("name", "faults"),
    [
        ("undo of bonus, 422, reports nothing", 1),
        pytest.param("undo of bonus, 422, reports nothing", 2, marks=pytest.mark.soak),
        pytest.param(None, 2, marks=pytest.mark.soak),
    ],
)
@pytest.mark.parametrize(
    "options", [{"workers": 2}, {"workers": 2, "executor": "concurrent.futures:ThreadPoolExecutor"}], ids=repr
)
def test_workers_give_the_same_result(name, faults, options, tmp_path, monkeypatch, request):
    monkeypatch.syspath_prepend(request.config.rootpath)  # an executor's workers import the agent
    monkeypatch.setattr(systematic_runs, "_EXECUTOR_RUNS_MIN", 60)
    mutation = name and mutation_named(name)
    depth = {"level": "basic", "faults": faults}
    alone = report_of(machine_of(mutation, **depth))
    shared = report_of(logging_pids(machine_of(mutation, **depth, **options), tmp_path / "pids"))
    assert len(set((tmp_path / "pids").read_text().split())) > 1
    assert states(shared) == states(alone)
    assert [(one.id, one.example.plan) for one in shared.problems] == [
        (one.id, one.example.plan) for one in alone.problems
    ]
    assert shared.checks == alone.checks


@pytest.mark.soak
def test_an_agent_that_cannot_be_sent_to_an_executor_is_searched_here(tmp_path, monkeypatch):
    monkeypatch.setattr(systematic_runs, "_EXECUTOR_RUNS_MIN", 60)
    machine = machine_of(level="basic", executor="concurrent.futures:ThreadPoolExecutor")
    with (tmp_path / "log").open("w") as log:
        machine.agent.log = log
        report = report_of(machine)
    assert (report.status, report.cells.skipped) == ("clean", 0)
    assert_any_message(report.notes, "without workers")


@pytest.mark.soak
def test_progress_counts_the_runs_that_are_due():
    shown = []
    with invoked(Invocation(Options(), on_progress=shown.append)):
        runs = result_of(machine_of(level="basic")).as_json()["runs"]
    assert {progress.k for progress in shown} == {0, 1, 2}
    assert max(progress.left for progress in shown) > 20
    assert 0.9 * runs < shown[-1].runs <= runs


def test_line_coverage_applies_to_a_machine():
    report = report_of(machine_of(level="basic", faults=1, coverage=True), examples=5)
    (undo,) = (one for one in report.code.undos if one.function.endswith(Support.undo.__name__))
    faults = {fault for line in undo.lines for fault in line.faults}
    assert undo.missing == ()
    assert faults >= {"422", "503"}
