"""A sometimes property: a state that at least one run of a campaign should reach."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from sagaproof._checks.protocol import Facts
from sagaproof._model.history import History
from sagaproof.errors import UsageError

type Stage = tuple[str, Callable[[History], object]]
"""A description, and a function that returns a true value if a history meets it."""

_SLUG = re.compile(r"[a-z0-9]+(-[a-z0-9]+)*")


def always(_facts: Facts) -> bool:
    """Apply to every saga."""
    return True


@dataclass(frozen=True, slots=True)
class Sometimes:
    """A state that should be reached at least once, as `stages` that one run meets in order.

    A stage is evaluated only for runs that met the earlier ones, so put the cheapest first. `slug` names the
    property in output and settings. It is not expected if `applies` returns false, or if the campaign has
    fewer faults than `faults_needed`.

    Raises `UsageError` if there are no stages, or if the slug cannot be written in a list.
    """

    slug: str
    stages: tuple[Stage, ...]
    applies: Callable[[Facts], bool] = always
    faults_needed: int = 1

    def __post_init__(self) -> None:
        if not _SLUG.fullmatch(self.slug):
            raise UsageError(
                f"{self.slug!r} is not a valid name for a sometimes property",
                advice="Use lower-case letters, digits and single hyphens, as in 'credit-and-refund'.",
            )
        if not self.stages:
            raise UsageError(
                f"the sometimes property {self.slug} has no stages",
                advice='Give at least one: ("a credit was refused", predicate).',
            )

    @property
    def words(self) -> tuple[str, ...]:
        """The descriptions of the stages."""
        return tuple(words for words, _ in self.stages)

    def reached(self, history: History) -> int:
        """Return how many stages a run met."""
        met = 0
        for _, holds in self.stages:
            if not holds(history):
                break
            met += 1
        return met
