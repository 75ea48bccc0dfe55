"""Divide the work between the rules and the checks, in a test that has both.

The checks take a saga that returns for one that claims to have done everything. Undeclared code often goes on
without a step on purpose, and only a comparison of its runs can tell.
"""

from typing import Final, NamedTuple

from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.claim import Claim
from sagaproof._model.fault_table import HELD
from sagaproof._model.history import History, amended

COMPARED_FAULTS: Final = frozenset(
    {"422", "503", "503-html", "refused", "timeout", "lost", "500-applied", "commit-fails"}
)
"""The faults that the rules have seen at every call whose handlers can tell them apart."""

_ABOUT_THE_OUTCOME: Final = frozenset(
    {
        Mistake.FALSE_OUTCOME,
        Mistake.LATE_EFFECT,
        Mistake.MISSING_COMPENSATION,
        Mistake.RESUMED_AFTER_ROLLBACK,
        Mistake.ROWS_LEFT,
    }
)


class Ruled(NamedTuple):
    """The result of the rules, for the checks.

    `judged` has the mistakes on which the rules have the last word, each with its step. A duplicate of a
    `repeatable` step is only a warning.
    """

    judged: frozenset[tuple[str, str]]
    repeatable: frozenset[str]


def is_compared(history: History) -> bool:
    """Whether the rules have judged runs like this one."""
    has_such_faults = bool(history.plan) and all(
        one.fault in {*COMPARED_FAULTS, HELD} for one in history.plan
    )
    return has_such_faults and history.repeated_since is None


def is_left_to_rules(slug: str, history: History) -> bool:
    """Whether the verdict of a check on such a run depends on what it means that the saga has returned."""
    if slug not in TRAITS or history.claim is not Claim.COMPLETED:
        return False
    is_about_a_step = TRAITS[slug].mistake is Mistake.SILENT_COMPENSATION_FAILURE and not history.undo_calls
    return is_about_a_step or TRAITS[slug].mistake in _ABOUT_THE_OUTCOME


def with_rollback_as_failure(history: History) -> History:
    """Return the history as that of a failed saga if it compensates, whatever it returns afterwards."""
    if history.claim is not Claim.COMPLETED or all(map(fallbacks_of(history).cleans_up, history.undo_calls)):
        return history
    return amended(history, ending=history.ending._replace(claim=Claim.RAISED))
