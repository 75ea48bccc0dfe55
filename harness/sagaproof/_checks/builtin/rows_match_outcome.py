"""`rows-match-outcome`: the rows in the user's database agree with the outcome that the saga reports."""

from sagaproof._checks.analysis.committed_rows import compare_with_fault_free
from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.abandonment import Abandonment, changed_rows
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import History


class RowsMatchOutcome(Builtin):
    """The database agrees with the reported outcome.

    After a failure, the business tables are as they were at the start, apart from cancelled rows, unless the
    saga escalates. After *completed*, they are as in the fault-free run, apart from ids, times and numbers
    inside texts. That is not required after an escalation, while an outbox row is pending, or if a
    best-effort step failed. Reached when this run or the fault-free run commits.
    """

    slug = "rows-match-outcome"
    traits = Traits(
        "basic",
        Mistake.ROWS_LEFT,
        "symptom",
        scope="saga",
        needs_journal=False,
        rank=31,
        illustrates=Mistake.ROWS_LEFT,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only if the test declares a database."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the committed rows at the end of a run."""
        fault_free = history.twin or history
        if not (history.commits or fault_free.commits) or history.claim is None or history.asserted:
            return NOT_REACHED
        if history.claim is not Claim.COMPLETED:
            return self._judge_failure(history)
        if any(map(self.policy.tolerates, fates_of(history).missing)):
            return HELD  # the rows may say that the lost call is still to be made
        duplicates = [one for one in history.commits if self.policy.tolerates(fates_of(history).of(one))]
        tables = {(commit.system, row.table) for commit in duplicates for row in commit.changes}
        rows = changed_rows(Abandonment(history).forgone())
        return compare_with_fault_free(history, ignored=tables | rows)

    def _judge_failure(self, history: History) -> Verdict:
        is_denied = history.claim in {Claim.COMPENSATED, Claim.REFUSED}
        rows = fates_of(history).rows
        unwanted = (
            [one for one in rows if not self.policy.tolerates(one)]
            if is_denied
            else self.policy.refused(rows)
        )
        if not unwanted:
            return HELD
        call = history.calls[unwanted[0].effect.call]
        verdict = violated(
            f"{reported(history)}, but left a change in the database: {unwanted[0].trace}",
            because=f"{call_at(call)} committed it, and no later commit took it back",
            calls=[call.index],
        )
        return about(unwanted, verdict)
