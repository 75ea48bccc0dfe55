"""`no-clobber`: a compensation does not overwrite another writer's change."""

from sagaproof._checks.analysis.other_writers import Overwrite, overwrites, writes_of_others
from sagaproof._checks.analysis.wording import call_at, call_text, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.changes import EXISTS
from sagaproof._model.claim import Claim
from sagaproof._model.diff import Difference
from sagaproof._model.history import History


class NoClobber(Builtin):
    """No lost update.

    If another writer changes a row after the saga wrote to it, the compensation of that write must not
    overwrite the other writer's value, delete the row or recreate it, unless the row ends up as the other
    writer left it. The saga may delete a row that it created. Fields that the service maintains, such as
    versions and timestamps, do not count. Reached when another writer changed a row between the saga's write
    and the end of a saga that did not complete.
    """

    slug = "no-clobber"
    traits = Traits(
        "strict",
        Mistake.OVERWRITTEN_UPDATE,
        "cause",
        scope="saga",
        needs_journal=False,
        rank=8,
        illustrates=Mistake.OVERWRITTEN_UPDATE,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs in which another writer changes a row that the saga wrote."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check each undo that followed another writer's change."""
        if not history.index.outside or history.asserted:
            return NOT_REACHED
        for overwrite in overwrites(history):
            if not overwrite.step.operation.is_commit:  # a database changes a counter in place
                return _clobbered(history, overwrite)
        is_reached = history.claim is not Claim.COMPLETED and any(writes_of_others(history))
        return HELD if is_reached else NOT_REACHED


def _clobbered(history: History, overwrite: Overwrite) -> Verdict:
    step, undo, (field, before, after) = overwrite
    call = history.calls[undo.call]
    lost = Difference(*field.row, ".".join(field.path), before, after, undo.id)
    if not field.name:
        is_added = after if field.path == EXISTS else before
        lost = lost._replace(before=None if is_added else {})
    what = effect_text(step.effects[-1]) if step.effects else call_text(step)
    return violated(
        f"compensating {what} overwrote another writer's change: {lost}",
        because=f"{call_at(call)} was applied although the row had changed since the call that it "
        "compensates",
        calls=[call.index, step.index],
    )
