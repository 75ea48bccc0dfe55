"""A problem fits on half a screen: 24 of 48 lines, at 80 columns. Only its evidence can make it longer."""

from dataclasses import replace

import pytest
from tests.bench.problems import BUGS, settings_of

from sagaproof._api.subjects import subject_of_scenario
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.card import problem_card
from sagaproof._report.text.trace import short_trace_lines
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore


def has_only(card, run):
    start = card.index(run[0])
    return card[start : start + len(run)] == run and card[start + len(run)].startswith("   result")


@pytest.mark.parametrize("name", BUGS)
def test_a_short_card_fits_and_still_has_its_id_and_its_plan(name):
    bug = BUGS[name]
    campaign = explore(subject_of_scenario(bug.scenario), replace(settings_of(bug), fail_fast=True))
    problem = build_scenario(Outcome(campaign)).problems[0]

    card = problem_card(problem, width=80, verbose=False)

    evidence = short_trace_lines(problem.example, width=80, room=0)
    assert len(card) <= 24 or has_only(card, evidence)
    assert len(card) <= 30
    assert all(len(line) <= 80 for line in card if line.split()[0] not in ("replay", "-->"))
    assert f"[{problem.id}]" in "\n".join(card)
    assert problem.example.plan in card[-1]
    with_guesses = problem.model_copy(update={"guesses": ("a", "b", "c"), "keep": "a command"})
    card = problem_card(with_guesses, width=80, verbose=False)
    assert len(card) <= 24 or has_only(card, evidence)
