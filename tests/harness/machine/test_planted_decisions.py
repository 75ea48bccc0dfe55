"""Bugs that only an agent's decisions show are found by a machine, small; the right dispatcher by none."""

from statistics import median

import pytest
from tests.harness.machine.playing import Play, play
from tests.seeds import seed_or

from sagaproof.planted import Planted
from sagaproof_scenarios.planted.agent_decisions import DECIDING

BUGS = [planted for planted in DECIDING if not planted.is_control]
RIGHT = next(planted for planted in DECIDING if planted.is_control)
SEEDS = range(5)


def played(planted: Planted, *, examples: int, seeded: int) -> Play:
    """Look for what is meant; in a right saga, for anything."""
    assert planted.scenario is not None
    return play(planted.scenario, examples=examples, seeded=seeded, checks=planted.expect)


@pytest.mark.soak
@pytest.mark.parametrize("planted", BUGS, ids=lambda planted: planted.id)
def test_each_is_found_within_a_thousand_examples(planted: Planted) -> None:
    assert played(planted, examples=1000, seeded=1).first is not None


@pytest.mark.soak
@pytest.mark.parametrize("examples", [100, 300])
def test_the_right_dispatcher_is_not_complained_of(examples: int) -> None:
    right = played(RIGHT, examples=examples, seeded=1)
    assert right.first is None
    assert right.result.session.tables.effects > 100


@pytest.mark.soak
@pytest.mark.seeded
def test_the_right_dispatcher_is_not_complained_of_with_a_fresh_seed() -> None:
    assert played(RIGHT, examples=1000, seeded=seed_or(2)).first is None


@pytest.mark.soak
@pytest.mark.parametrize("planted", BUGS, ids=lambda planted: planted.id)
def test_each_is_found_whatever_the_seed_and_small(planted: Planted) -> None:
    plays = [played(planted, examples=1000, seeded=seeded) for seeded in SEEDS]
    assert all(one.first is not None for one in plays)
    assert median(one.size[0] for one in plays) <= 4
    assert median(one.size[1] for one in plays) <= 2
