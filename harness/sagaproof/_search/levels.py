"""The levels as data: which faults each one injects, and which checks it applies."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from sagaproof._checks.base import Builtin
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.fate.record import Visibility


class Profile(NamedTuple):
    """What a level tests.

    Attributes:
        name: The value of `level=`.
        faults: The names of its faults, or None for all that are not opt-in.
        durations: The default of `durations=`.
        adds: What it adds to the level below, for the message of a passing test.
        least: The least visibility that it accepts for an effect that a failure leaves in place.
    """

    name: str
    faults: frozenset[str] | None
    durations: tuple[str, ...]
    adds: str
    least: Visibility

    @property
    def is_lenient(self) -> bool:
        """Whether it is below strict.

        Such a level injects no faults at alerts, adds further faults only at compensations and on new
        paths, extends no failing plan, cancels a saga only once, and prunes nothing.
        """
        return self.least < Visibility.ESCALATED

    def select(self, checks: Iterable[Check]) -> tuple[Check, ...]:
        """Return the checks that apply at this level. Custom checks always do."""
        return tuple(
            check
            for check in checks
            if not isinstance(check, Builtin) or is_at_least(self.name, check.traits.level)
        )


_BASIC_FAULTS: Final = frozenset(
    {
        "503",
        "422",
        "timeout",
        "lost",
        "entries-refused",
        "commit-fails",
        "cancel",
        "model-fails",
        "result-lost",
        "arguments-cut",
        "stream-cut",
    }
)
_STANDARD_FAULTS: Final = _BASIC_FAULTS | {
    *("outage", "429", "500-applied", "commit-lost"),
    *("late", "late-undo", "late-end", "duplicate", "again"),
    *("stream-ends", "stream-error", "message-resent"),
    *("crash-before", "crash-after", "crash-late"),
}

LEVELS: Final = {
    level.name: level
    for level in (
        Profile("basic", _BASIC_FAULTS, ("once",), "", Visibility.RAISED),
        Profile(
            "standard",
            _STANDARD_FAULTS,
            ("once", "all"),
            "lasting outages, rate limits, late and duplicate effects, and crashes",
            Visibility.NAMED,
        ),
        Profile(
            "strict",
            None,
            ("once", "all"),
            "all other faults, every pair of faults, and checks of retries, keys and escalations",
            Visibility.ESCALATED,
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
