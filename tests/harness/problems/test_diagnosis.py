"""One mistake is one problem, and two mistakes are two."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from tests.bench.problems import BUGS, PAGE, RESULTS, filled, problem_ids, problems_at

from sagaproof._search.levels import LEVELS
from sagaproof._search.settings import Settings
from sagaproof_scenarios.planted import keys, pivots, registering, telling, undoing
from sagaproof_scenarios.planted.stories import BOOKING, CUSTOMER, FULL, MAIL, MAIL_EARLY, saga

RECORDED = json.loads(Path(RESULTS).read_text(encoding="utf-8"))


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("M01", "duplicate-write"),
        ("M03", "duplicate-write"),
        ("M08", "expired-key"),
        ("M12", "ignored-failure"),
        ("M13", "unknown-outcome"),
        ("M17", "wrong-compensation-order"),
        ("M24", "missing-compensation"),
        ("M26", "incomplete-compensation"),
        ("M35", "unhandled-cancellation"),
        ("M47", "compensation-after-pivot"),
        ("M50", "incomplete-escalation"),
        ("M61", "blind-retry"),
        ("M62", "agent-misinformed"),
        ("damaged-journal", "damaged-journal"),
        ("two-runners", "stale-process"),
        ("stock-kept", "rows-left-behind"),
        ("mail-before-commit", "pivot-before-commit"),
        ("lost-update", "race"),
        ("key-per-delivery", "duplicate-write"),
        ("early-webhook", "early-event"),
    ],
)
def test_a_planted_bug_is_one_problem_that_names_it(name, problem):
    assert problems_at(name, "strict") == [problem]


@pytest.mark.parametrize(
    ("one", "other", "steps", "problems"),
    [
        (keys.NewKeyEachTry, undoing.OldestFirst, FULL, ["duplicate-write", "wrong-compensation-order"]),
        (registering.LatePush, undoing.OldestFirst, FULL, ["unknown-outcome", "wrong-compensation-order"]),
        (
            registering.LatePush,
            undoing.CalledARead,
            (CUSTOMER, BOOKING, MAIL),
            ["missing-compensation", "unknown-outcome"],
        ),
        (registering.LatePush, undoing.Swallows, FULL, ["silent-compensation-failure", "unknown-outcome"]),
        (keys.NewKeyEachTry, undoing.Stub, FULL, ["duplicate-write", "missing-compensation"]),
        (
            keys.NewKeyEachTry,
            pivots.UnwindsAnyway,
            MAIL_EARLY,
            ["duplicate-write", "compensation-after-pivot"],
        ),
        (keys.RetryAfterKeyExpired, undoing.OldestFirst, FULL, ["expired-key", "wrong-compensation-order"]),
        (telling.RetriesAll, undoing.Swallows, FULL, ["silent-compensation-failure", "blind-retry"]),
        (telling.RetriesAll, pivots.BarePicture, MAIL_EARLY, ["incomplete-escalation", "blind-retry"]),
        (
            undoing.OldestFirst,
            undoing.Swallows,
            FULL,
            ["silent-compensation-failure", "wrong-compensation-order"],
        ),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_two_unrelated_bugs_are_two_problems(one, other, steps, problems):
    scenario = saga("two bugs", "", type("Both", (one, other), {}), steps)
    assert sorted(problem_ids(scenario, replace(Settings(), faults=1))) == sorted(problems)


def test_nine_in_ten_planted_bugs_are_exactly_one_problem():
    assert RECORDED.keys() == BUGS.keys()
    assert sum(len(levels["strict"]) == 1 for levels in RECORDED.values()) >= 0.9 * len(BUGS)


def test_the_manual_shows_the_recorded_results():
    text = PAGE.read_text(encoding="utf-8")
    assert "| basic |" in text
    assert filled(text, RECORDED) == text
    basic, standard, strict = (sum(bool(one[level]) for one in RECORDED.values()) for level in LEVELS)
    single = sum(len(one["strict"]) == 1 for one in RECORDED.values())
    assert (
        f"{basic} of {strict} planted bugs, `standard` {standard} and `strict` all; at `strict`, {single} are"
    ) in (PAGE.parents[2] / "README.md").read_text(encoding="utf-8")


@pytest.mark.soak
@pytest.mark.parametrize("name", BUGS)
def test_the_recorded_results_are_current(name):
    # Complete searches of pairs at strict take minutes, and are left to the benchmark command.
    levels = ("basic", "standard", *(("strict",) if BUGS[name].faults < 2 else ()))
    assert {level: problems_at(name, level) for level in levels} == {
        one: RECORDED[name][one] for one in levels
    }
