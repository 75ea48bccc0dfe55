"""Read the outcome of a saga whose return value says nothing, such as a periodic job."""

from __future__ import annotations

from sagaproof._checks.analysis.committed_rows import rows_differ
from sagaproof._checks.analysis.uncertainty import failed_at
from sagaproof._checks.fate.missing import missing_effects
from sagaproof._model.claim import Claim
from sagaproof._model.history import History, amended


def with_logged_failure(history: History) -> History:
    """Return the history as that of a failed saga, if it left work undone and logged that.

    Without such a record, returning is all that anybody sees of the saga, and so it counts as a success.
    """
    if not history.ending.is_implied or not history.script.opaque or history.smooth:
        return history
    failures = [failed_at(call) for call in history.calls if not call.ok]
    reports = [record.position for record in history.logs]
    reports += [history.applied_at[case.id] for case in history.cases]
    if not failures or not reports or max(reports) <= min(failures):
        return history
    if missing_effects(history) or rows_differ(history):
        return amended(history, ending=history.ending._replace(claim=Claim.RAISED))
    return history
