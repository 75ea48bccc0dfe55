"""`rows-match-outcome`: the rows in the user's database agree with the outcome that the saga reports."""

from __future__ import annotations

from sagaproof._checks.analysis.committed_rows import compare_rows, has_pending_outbox, rows_left
from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import History

__all__ = ["RowsMatchOutcome"]


class RowsMatchOutcome:
    """The database agrees with the reported outcome.

    After a failure, the business tables are as they were at the start, apart from cancelled rows, unless the
    saga escalates. After *completed*, they are as in the fault-free run, apart from ids, times and numbers
    inside texts. That is not required after an escalation, while an outbox row is pending, or if a
    best-effort step failed. Reached when this run or the fault-free run commits.
    """

    slug = "rows-match-outcome"

    def applies(self, _facts: Facts) -> bool:
        """Applies only if the test declares a database."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the committed rows at the end of a run."""
        twin = history.twin or history
        if not (history.commits or twin.commits) or history.claim is None or history.asserted:
            return NOT_REACHED
        if history.claim is not Claim.COMPLETED:
            return _judge_failure(history)
        if twin is history or twin.claim is not Claim.COMPLETED or history.saga or history.decided_otherwise:
            return NOT_REACHED
        if history.cases or history.has_skipped_steps or has_pending_outbox(history):
            return HELD
        return compare_rows(history, twin, "the fault-free run", unwritten="no commit wrote it")


def _judge_failure(history: History) -> Verdict:
    may_remain = history.claim not in {Claim.COMPENSATED, Claim.REFUSED}
    for row in rows_left(history):
        if not (may_remain and (history.cases or row.effect in history.accepted)):
            call = history.calls[history.effects[row.effect].call]
            return violated(
                f"{reported(history)}, but left a change in the database: {row}",
                because=f"{call_at(call)} committed it, and no later commit took it back",
                calls=[call.index],
            )
    return HELD
