"""The one place that lists the checks, in the order in which reports name them."""

from collections.abc import Iterable, Mapping
from typing import Final

from sagaproof._checks.base import UNRANKED, Builtin, Traits
from sagaproof._checks.builtin.ambiguous_pivot_is_pivot import AmbiguousPivotIsPivot
from sagaproof._checks.builtin.applied_once import AppliedOnce
from sagaproof._checks.builtin.books_balance import BooksBalance
from sagaproof._checks.builtin.cancellation_safe import CancellationSafe
from sagaproof._checks.builtin.commit_before_pivot import CommitBeforePivot
from sagaproof._checks.builtin.compensated_is_clean import CompensatedIsClean
from sagaproof._checks.builtin.completed_is_complete import CompletedIsComplete
from sagaproof._checks.builtin.corrupt_journal_is_loud import CorruptJournalIsLoud
from sagaproof._checks.builtin.desk_failure_survives import DeskFailureSurvives
from sagaproof._checks.builtin.early_removal import EarlyRemoval
from sagaproof._checks.builtin.empty_undo_succeeds import EmptyUndoSucceeds
from sagaproof._checks.builtin.errors_classified import ErrorsClassified
from sagaproof._checks.builtin.events_handled import EventsHandled
from sagaproof._checks.builtin.failed_read import FailedRead
from sagaproof._checks.builtin.forward_after_pivot import ForwardAfterPivot
from sagaproof._checks.builtin.full_picture import FullPicture
from sagaproof._checks.builtin.late_effect_fenced import LateEffectFenced
from sagaproof._checks.builtin.no_clobber import NoClobber
from sagaproof._checks.builtin.no_forward_in_unwind import NoForwardInUnwind
from sagaproof._checks.builtin.no_silent_residue import NoSilentResidue
from sagaproof._checks.builtin.no_silent_undo_failure import NoSilentUndoFailure
from sagaproof._checks.builtin.no_undo_skipped import NoUndoSkipped
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.builtin.nothing_forgotten import NothingForgotten
from sagaproof._checks.builtin.one_irreversible_per_step import OneIrreversiblePerStep
from sagaproof._checks.builtin.one_key_per_intent import OneKeyPerIntent
from sagaproof._checks.builtin.one_runner import OneRunner
from sagaproof._checks.builtin.original_error_kept import OriginalErrorKept
from sagaproof._checks.builtin.own_effects_only import OwnEffectsOnly
from sagaproof._checks.builtin.recovery_idempotent import RecoveryIdempotent
from sagaproof._checks.builtin.rejected_pivot_unwinds import RejectedPivotUnwinds
from sagaproof._checks.builtin.rest_is_rest import RestIsRest
from sagaproof._checks.builtin.retry_budgets import RetryBudgets
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._checks.builtin.rows_match_outcome import RowsMatchOutcome
from sagaproof._checks.builtin.same_as_serial import SameAsSerial
from sagaproof._checks.builtin.same_as_twin import SameAsTwin
from sagaproof._checks.builtin.terminates import Terminates
from sagaproof._checks.builtin.truthful_claim import TruthfulClaim
from sagaproof._checks.builtin.truthful_to_agent import TruthfulToAgent
from sagaproof._checks.builtin.undo_can_work import UndoCanWork
from sagaproof._checks.builtin.undo_commutes import UndoCommutes
from sagaproof._checks.builtin.undo_tries_as_hard import UndoTriesAsHard
from sagaproof._checks.builtin.undo_twice_is_once import UndoTwiceIsOnce
from sagaproof._checks.builtin.undone_once import UndoneOnce
from sagaproof._checks.builtin.user_assertion import UserAssertion
from sagaproof._checks.builtin.user_invariant import UserInvariant
from sagaproof._checks.builtin.whole_calls_only import WholeCallsOnly
from sagaproof._checks.builtin.written_ahead import WrittenAhead
from sagaproof._checks.campaign_check import Check


def checks(
    *,
    invariants: int = 0,
    independent: Iterable[str | tuple[str, str]] = (),
    attempts: Mapping[str, int] | None = None,
) -> tuple[Check, ...]:
    """Every check, for a campaign with that many user invariants.

    `independent` are pairs of glob patterns on full operation names whose undos may come in either order.
    A single pattern is independent of every operation.
    `attempts` says, by such patterns, how often a call is to be tried in all.
    """
    return (
        Terminates(),
        CompletedIsComplete(),
        CompensatedIsClean(),
        NoSilentResidue(),
        NoSilentUndoFailure(),
        TruthfulClaim(),
        TruthfulToAgent(),
        WholeCallsOnly(),
        FailedRead(),
        EarlyRemoval(),
        RestIsRest(),
        SameAsTwin(),
        SameAsSerial(),
        RowsMatchOutcome(),
        EventsHandled(),
        AppliedOnce(),
        UndoneOnce(),
        UndoTwiceIsOnce(),
        EmptyUndoSucceeds(),
        LateEffectFenced(),
        UndoCommutes(),
        NoClobber(),
        OwnEffectsOnly(),
        UndoCanWork(),
        BooksBalance(),
        ReverseOrder((one, "*") if isinstance(one, str) else one for one in independent),
        NoUndoSkipped(),
        NoForwardInUnwind(),
        NoUnwindPastPivot(),
        AmbiguousPivotIsPivot(),
        RejectedPivotUnwinds(),
        ForwardAfterPivot(),
        CommitBeforePivot(),
        OneIrreversiblePerStep(),
        OneKeyPerIntent(),
        OriginalErrorKept(),
        FullPicture(),
        DeskFailureSurvives(),
        CancellationSafe(),
        WrittenAhead(),
        RecoveryIdempotent(),
        OneRunner(),
        NothingForgotten(),
        CorruptJournalIsLoud(),
        ErrorsClassified(),
        RetryBudgets(attempts),
        UndoTriesAsHard(),
        UserInvariant(invariants),
        UserAssertion(),
    )


ALL: tuple[Check, ...] = checks()

TRAITS: Final[Mapping[str, Traits]] = {
    check.slug: check.traits for check in ALL if isinstance(check, Builtin)
}
"""The traits of each built-in check, by its slug."""


def rank(slug: str) -> tuple[int, str]:
    """Return the sort key that puts the most informative check first. Custom checks come last."""
    return (TRAITS[slug].rank if slug in TRAITS else UNRANKED, slug)
