"""`commit-before-pivot`: no irreversible call is made inside a transaction that is then rolled back."""

from sagaproof._checks.analysis.uncertainty import pivot_calls
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import History


class CommitBeforePivot(Builtin):
    """Nothing irreversible depends on a write that may still be rolled back.

    If an irreversible call is applied while the saga has uncommitted writes to a business table, a later
    commit changes that table, or an escalation names the effect. An exception does not excuse it, because it
    suggests that nothing happened. Reached by an irreversible effect of a saga with a declared database.
    """

    slug = "commit-before-pivot"
    traits = Traits(
        "basic",
        Mistake.PIVOT_BEFORE_COMMIT,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=5,
        best_effort="step",
        illustrates=Mistake.PIVOT_BEFORE_COMMIT,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only if the test declares a database."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check each irreversible effect."""
        pivots = [call for call in pivot_calls(history) if call.effects]
        if (
            not pivots
            or history.claim is None
            or not any(one.operation.is_commit for one in (history.twin or history).calls)
        ):
            return NOT_REACHED
        business = {
            f"{info.system}.{info.name}" for info in history.tables.values() if info.role == "business"
        }
        for call in pivots:
            later = [one for one in history.commits if history.applied_at[one.id] > call.started]
            committed = {f"{one.system}.{change.table}" for one in later for change in one.changes}
            lost = [
                table for table in call.first.uncommitted if table in business & _changed(history) - committed
            ]
            if lost and not history.is_escalated(call.effects[0]):
                return violated(
                    f"{reported(history)}, but the irreversible {effect_text(call.effects[0])} was applied "
                    f"for a change to {lost[0]} that was never committed",
                    because=f"{call_at(call)} was made inside the transaction",
                    calls=[call.index],
                )
        return HELD


def _changed(history: History) -> set[str]:
    """Return the tables that the fault-free run changes. A statement may also match no row."""
    return {
        f"{one.system}.{change.table}" for one in (history.twin or history).commits for change in one.changes
    }
