"""What a second process brings: all faults of a saga, alone and in pairs, by one process and by two."""

from __future__ import annotations

from statistics import median

from tests.bench.steps import Shape, subject

from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings


def one_and_two(steps: int, rounds: int) -> dict[str, float]:
    """Median seconds of the clock for a saga of so many steps; the two take turns."""
    one, two = zip(*((_seconds(steps, 1), _seconds(steps, 2)) for _ in range(rounds)), strict=True)
    return {"one_worker": median(one), "two_workers": median(two)}


def _seconds(steps: int, workers: int) -> float:
    campaign = explore(subject(Shape(steps)), Settings(faults=2, workers=workers))
    assert not campaign.errors, campaign.errors
    assert not campaign.levels[2].skipped
    return campaign.seconds
