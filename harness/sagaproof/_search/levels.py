"""The levels as data: which faults each one injects, and which checks it applies."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from sagaproof._checks import catalogue
from sagaproof._checks.campaign_check import Check

__all__ = ["LEVELS", "Profile", "is_at_least", "next_level"]


class Profile(NamedTuple):
    """What a level tests.

    Attributes:
        name: The value of `level=`.
        faults: The names of its faults, or None for all that are not opt-in.
        durations: The default of `durations=`.
        adds: What it adds to the level below, for the message of a passing test.
        is_lenient: Whether it is below strict. Such a level injects no faults at alerts, adds further
            faults only at compensations, extends no failing plan, prunes nothing, and turns surfaced
            failures into warnings (see `_checks/surfaced.py`).
        requires_names: Whether a log record or an alert must name a leftover effect to surface it.
    """

    name: str
    faults: frozenset[str] | None
    durations: tuple[str, ...]
    adds: str
    is_lenient: bool
    requires_names: bool

    def select(self, checks: Iterable[Check]) -> tuple[Check, ...]:
        """Return the checks that apply at this level. Custom checks always do."""
        return tuple(check for check in checks if not self.is_lenient or check.slug not in _STRICT_ONLY)


_BASIC_FAULTS: Final = frozenset({"503", "422", "timeout", "lost", "commit-fails"})
_STANDARD_FAULTS: Final = _BASIC_FAULTS | {
    *("outage", "429", "500-applied", "commit-lost"),
    *("late", "late-undo", "late-end", "duplicate", "again"),
    *("crash-before", "crash-after", "crash-late"),
}

_LENIENT_CHECKS: Final = frozenset(
    {
        *("applied-once", "undone-once", "undo-twice-is-once", "recovery-idempotent"),
        *("no-silent-residue", "no-silent-undo-failure", "no-undo-skipped", "nothing-forgotten"),
        *("late-effect-fenced", "rest-is-rest", "own-effects-only", "books-balance"),
        *("reverse-order", "no-forward-in-unwind"),
        *("no-unwind-past-pivot", "ambiguous-pivot-is-pivot", "rejected-pivot-unwinds"),
        *("completed-is-complete", "compensated-is-clean", "same-as-twin"),
        *("truthful-claim", "truthful-to-agent"),
        *("rows-match-outcome", "commit-before-pivot", "same-as-serial"),
        *("terminates", "user-invariant", "user-assertion"),
    }
)
_STRICT_ONLY: Final = frozenset(check.slug for check in catalogue.ALL) - _LENIENT_CHECKS

LEVELS: Final = {
    level.name: level
    for level in (
        Profile("basic", _BASIC_FAULTS, ("once",), "", is_lenient=True, requires_names=False),
        Profile(
            "standard",
            _STANDARD_FAULTS,
            ("once", "all"),
            "lasting outages, rate limits, late and duplicate effects, and crashes",
            is_lenient=True,
            requires_names=True,
        ),
        Profile(
            "strict",
            None,
            ("once", "all"),
            "all other faults, every pair of faults, and checks of retries, keys and escalations",
            is_lenient=False,
            requires_names=True,
        ),
    )
}
"""The levels by name, lowest first."""


def next_level(name: str) -> Profile | None:
    """Return the level above this one, or None for the highest."""
    return next((level for level in LEVELS.values() if not is_at_least(name, level.name)), None)


def is_at_least(name: str, other: str) -> bool:
    """Return whether a level tests everything that `other` does."""
    names = list(LEVELS)
    return names.index(name) >= names.index(other)
