"""A machine falls back to Hypothesis's standard generation if the private names that it adapts have moved."""

import pytest
from hypothesis.internal.conjecture.engine import ConjectureRunner
from tests.harness.machine.test_user_rules import AtMostTwo, Shop, run

from sagaproof._api.machine_results import RESULTS
from sagaproof._machine import drawing
from sagaproof._sandbox.patching import require


@pytest.fixture(autouse=True)
def _forget_results():
    yield
    RESULTS.clear()


def hide(monkeypatch, hidden):
    """Hide a name from sagaproof only, since Hypothesis itself still needs it."""
    monkeypatch.setattr(
        drawing, "require", lambda owner, name: require(owner, "moved" if name == hidden else name)
    )


def steps_by_weight(session):
    return sum(count.drawn for count in session.tables.rules.values())


def notes_on_hypothesis(session):
    return [notice for notice in session.trials.campaign.notices if "Hypothesis" in notice.text]


def test_the_installed_hypothesis_needs_no_fallback():
    session = run(Shop, examples=10).session
    assert steps_by_weight(session) > 0
    assert notes_on_hypothesis(session) == []
    original = ConjectureRunner.generate_mutations_from
    with drawing.independent_examples():
        assert ConjectureRunner.generate_mutations_from is not original
    assert ConjectureRunner.generate_mutations_from is original


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "name", ["_rules_strategy", "is_valid", "current_build_context", "arguments_strategies"]
)
def test_a_correct_agent_passes_with_the_standard_rule_selection(monkeypatch, name):
    hide(monkeypatch, name)
    session = run(Shop, examples=30).session
    assert session.tables.examples >= 30
    assert steps_by_weight(session) == 0
    assert len(notes_on_hypothesis(session)) == 1


@pytest.mark.sampled(1)
@pytest.mark.parametrize("name", ["_rules_strategy", "ConjectureRunner", "generate_mutations_from"])
def test_a_failure_is_found_with_each_fallback(monkeypatch, name):
    hide(monkeypatch, name)
    with pytest.raises(AssertionError) as caught:
        run(AtMostTwo, examples=200)
    assert caught.traceback[-1].name == "at_most_two_sales"


def test_examples_are_mutated_as_usual_if_the_engine_has_moved(monkeypatch):
    monkeypatch.setattr(drawing, "_ENGINE", "hypothesis.moved")
    original = ConjectureRunner.generate_mutations_from
    with drawing.independent_examples():
        assert ConjectureRunner.generate_mutations_from is original
