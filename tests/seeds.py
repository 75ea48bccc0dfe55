"""Seeds of randomized tests: fixed in `./dev test`, fresh in `./dev soak`, which sets SAGAPROOF_SEED."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, Final

import pytest
from hypothesis import seed, settings

__all__ = ["property_settings", "seed_or"]

_GIVEN: Final = os.environ.get("SAGAPROOF_SEED")
_SOAK_FACTOR: Final = 5


def seed_or(default: int) -> int:
    """Return SAGAPROOF_SEED, or `default` if it is not set. Mark a test that calls this `seeded`."""
    return int(_GIVEN) if _GIVEN else default


def property_settings(examples: int) -> Callable[[Any], Any]:
    """Decorate a Hypothesis test: `examples` fixed examples, or five times as many from SAGAPROOF_SEED."""

    def decorate(test: Any) -> Any:
        count = examples * _SOAK_FACTOR if _GIVEN else examples
        test = settings(max_examples=count, deadline=None, derandomize=not _GIVEN, database=None)(test)
        return pytest.mark.seeded(seed(int(_GIVEN))(test) if _GIVEN else test)

    return decorate
