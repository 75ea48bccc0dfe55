"""One mistake is one problem, and two mistakes are two."""

from dataclasses import replace

import pytest
from tests.bench.problems import BUGS, problem_ids, problems_at

from sagaproof._search.settings import Settings
from sagaproof_scenarios.planted import compensation, error_handling, keys, pivots, undo_registration
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, FULL, MAIL, MAIL_EARLY, saga


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("one", "other", "steps", "problems"),
    [
        (keys.NewKeyEachTry, compensation.OldestFirst, FULL, ["duplicate-write", "wrong-compensation-order"]),
        (
            undo_registration.LatePush,
            compensation.OldestFirst,
            FULL,
            ["unknown-outcome", "wrong-compensation-order"],
        ),
        (
            undo_registration.LatePush,
            compensation.WriteLabelledAsRead,
            (CUSTOMER, BOOKING, MAIL),
            ["missing-compensation", "unknown-outcome"],
        ),
        (
            undo_registration.LatePush,
            compensation.SwallowsUndoFailure,
            FULL,
            ["silent-compensation-failure", "unknown-outcome"],
        ),
        (keys.NewKeyEachTry, compensation.Stub, FULL, ["duplicate-write", "missing-compensation"]),
        (
            keys.NewKeyEachTry,
            pivots.CompensatesPastPivot,
            MAIL_EARLY,
            ["duplicate-write", "compensation-after-pivot"],
        ),
        (
            keys.RetryAfterKeyExpired,
            compensation.OldestFirst,
            FULL,
            ["expired-key", "wrong-compensation-order"],
        ),
        (
            error_handling.RetriesAll,
            compensation.SwallowsUndoFailure,
            FULL,
            ["silent-compensation-failure", "blind-retry"],
        ),
        (
            error_handling.RetriesAll,
            pivots.EscalatesWithoutSteps,
            MAIL_EARLY,
            ["incomplete-escalation", "blind-retry"],
        ),
        (
            compensation.OldestFirst,
            compensation.SwallowsUndoFailure,
            FULL,
            ["silent-compensation-failure", "wrong-compensation-order"],
        ),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_two_unrelated_bugs_are_two_problems(one, other, steps, problems):
    scenario = saga("two bugs", "", type("Both", (one, other), {}), steps)
    assert sorted(problem_ids(scenario, replace(Settings(), faults=1))) == sorted(problems)


@pytest.mark.soak
def test_nine_in_ten_bugs_that_need_at_most_one_fault_are_exactly_one_problem():
    # Complete searches of pairs at strict take minutes each, and are left to the benchmark command.
    found = {name: problems_at(name, "strict") for name, bug in BUGS.items() if bug.faults < 2}

    assert [name for name, problems in found.items() if not problems] == []
    split = {name: problems for name, problems in found.items() if len(problems) > 1}
    assert len(split) <= len(found) / 10, split


@pytest.mark.soak
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_that_basic_finds_is_also_found_at_standard(name):
    at_basic, at_standard = problems_at(name, "basic"), problems_at(name, "standard")

    assert at_standard or not at_basic
