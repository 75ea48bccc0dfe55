"""Seeds of randomized tests: fixed in `./dev test`, fresh in `./dev soak`, which sets SAGAPROOF_SEED."""

import os
from collections.abc import Callable
from typing import Any, Final

import pytest
from hypothesis import seed, settings

__all__ = ["property_settings", "seed_or", "soak_seeds"]

_GIVEN: Final = os.environ.get("SAGAPROOF_SEED")
_SOAK_FACTOR: Final = 5


def seed_or(default: int) -> int:
    """Return SAGAPROOF_SEED, or `default` if it is not set. Mark a test that calls this `seeded`."""
    return int(_GIVEN) if _GIVEN else default


def soak_seeds(count: int) -> list[Any]:
    """Return fresh seeds as parameters of a soak test: one for `./dev soak`, and the others for `--all`."""
    first = seed_or(0) + 2  # without SAGAPROOF_SEED, these follow the fixed seeds 0 and 1 of CI
    quick = pytest.param(first, marks=[pytest.mark.soak, pytest.mark.seeded], id="fresh")
    others = [pytest.param(first + n, marks=pytest.mark.soak, id=f"fresh+{n}") for n in range(1, count)]
    return [quick, *others]


def property_settings(examples: int) -> Callable[[Any], Any]:
    """Decorate a Hypothesis test: `examples` fixed examples, or five times as many from SAGAPROOF_SEED."""

    def decorate(test: Any) -> Any:
        count = examples * _SOAK_FACTOR if _GIVEN else examples
        test = settings(max_examples=count, deadline=None, derandomize=not _GIVEN, database=None)(test)
        return pytest.mark.seeded(seed(int(_GIVEN))(test) if _GIVEN else test)

    return decorate
