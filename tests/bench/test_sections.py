"""Each section measures what it says, at a tiny size. No test here depends on speed."""

import json
import sys

import pytest
from tests.bench import existing_tests, page
from tests.bench.provenance import REPO
from tests.bench.sections import TABLES, module_of
from tests.stdlib_patches import patch_for_sagaproof

pytestmark = pytest.mark.soak


@pytest.fixture(autouse=True)
def _importable_in_workers(monkeypatch):
    monkeypatch.syspath_prepend(REPO)
    monkeypatch.setenv("BENCH_BEGAN", "0")


def measured(section, **size):
    """Return the figures as they would be stored, and the text of their rows."""
    module = module_of(section)
    figures = json.loads(json.dumps(module.measure(**size)))
    rows = module.rows(figures)
    (head,) = (page.HEADS[table] for table, names in TABLES.items() if section in names)
    assert {len(row) for row in rows} == {len(head)}
    return figures, [" | ".join(row) for row in rows]


def test_each_level_finds_more():
    figures, _ = measured("levels", bugs=("M01", "M07", "A02"))

    assert figures == {"bugs": 3, "found": {"basic": 1, "standard": 2, "strict": 3}}


def test_the_simpler_strategies_miss_a_bug_that_needs_a_redelivery():
    _, rows = measured("strategies", bugs=("M11", "key-per-delivery"), examples=(100,), seeds=2)

    assert rows == ["One error per run | 1 of 2 bugs", "Random faults, 100 examples | 1 to 1 of 2 bugs"]


def test_a_control_has_no_false_alarm():
    figures, _ = measured("controls", controls=("REF",), faults=1)

    assert figures == {"controls": 1, "false_alarms": []}


def test_the_floor_is_compared_with_whole_runs_of_the_same_calls():
    figures, _ = measured("floor", rounds=1, runs=2)

    floor = module_of("floor")
    with floor.judged_runs() as once:
        history, verdicts = once()
    assert figures.keys() == {"floor", "ours"}
    assert (len(history.calls), len(history.effects)) == (len(floor.REQUESTS), 4)
    assert verdicts.passed
    assert not verdicts.violations


def test_the_rest_fake_is_compared_on_the_same_calls():
    figures, _ = measured("rest-fake", rounds=1, runs=2)

    with module_of("rest-fake").judged_runs() as once:
        history, verdicts = once()
    assert figures.keys() == {"bundled", "rest", "documented"}
    assert (len(history.calls), len(history.effects)) == (len(module_of("floor").REQUESTS), 4)
    assert not verdicts.violations


def test_every_kind_of_existing_test_is_timed_both_ways():
    figures, _ = measured("existing-tests", rounds=1)

    assert tuple(figures) == existing_tests.STACKS
    assert all(costs["plain"] > 0 and costs["explored"] > 0 for costs in figures.values())


def test_the_machine_fails_the_first_draft_and_passes_the_correct_agent():
    figures, _ = measured("machine", seeds=1, max_examples=3)

    assert "no-rollback" in figures["draft"]["now"]["problems"]
    assert figures["runtime"]["now"]["problems"] == []
    assert figures["runtime"]["now"]["cells"] > figures["runtime"]["release"]["cells"]


def test_the_first_example_of_the_manual_and_an_empty_test_take_turns(monkeypatch):
    start, sessions = module_of("start"), []
    run = start.subprocess.run

    def watched(command, **options):
        done = run(command, **options)
        sessions.append((command[-1], "[unknown-outcome]" in done.stdout))
        return done

    patch_for_sagaproof(monkeypatch, start.subprocess, "run", watched)
    figures, _ = measured("start", rounds=2, python=sys.executable)

    empty, example = ("test_nothing.py", False), ("test_order.py", True)
    assert sessions == [empty, example, empty, example, example, empty]
    assert figures.keys() == {"empty", "example"}
    assert min(figures.values()) > 0


def test_a_first_example_that_finds_no_problem_is_not_timed(monkeypatch):
    monkeypatch.setattr(module_of("start"), "first_example", lambda: "def test_order(): raise OSError")

    with pytest.raises(RuntimeError, match="OSError"):
        measured("start", rounds=1, python=sys.executable)


def test_only_one_session_of_a_pair_has_the_plugin(monkeypatch):
    plugin, outputs = module_of("plugin"), []
    run = plugin.subprocess.run

    def with_help(command, **options):
        outputs.append(run([*command, "--help"], **options).stdout)

    patch_for_sagaproof(monkeypatch, plugin.subprocess, "run", with_help)
    measured("plugin", pairs=2)

    assert [b"--saga-plan" in output for output in outputs[1:]] == [True, False, False, True]


def test_each_timed_call_goes_through_the_runtime_and_succeeds():
    figures, _ = measured("runtime", rounds=1, calls=2)

    with module_of("runtime").saga_call_on_file() as call:
        first, second = call(), call()
    assert figures.keys() == {"memory", "file"}
    assert first.value["key"] != second.value["key"]  # not the recorded result of the first


def test_growth_runs_small_campaigns_and_only_counts_large_ones(monkeypatch):
    monkeypatch.setitem(page.HEADS, "growth", ("Steps", "`basic`"))

    figures, rows = measured("growth", sizes=(4, 20), levels=("basic",), plans_max=1000)

    assert ["seconds" in point for point in figures["basic"]] == [True, False]
    assert rows[1] == f"20 | {figures['basic'][1]['plans']:,} plans"


def test_the_comparison_finds_a_bug_without_any_peer():
    _, rows = measured("peers", sagas=("new-key-each-try",), seeds=1, peers=())

    assert rows == ["sagaproof | 1 of 1 bugs"]


def test_the_runtime_survives_kills_and_power_losses():
    figures, _ = measured("kills", times=5, names=("order-runtime",))

    assert [(one["times"] >= 5, one["violations"]) for one in figures.values()] == [(True, [])] * 2
