"""Read the outcome of a saga whose return value says nothing, such as a periodic job."""

from collections.abc import Iterator
from itertools import product

from sagaproof._checks.analysis.committed_rows import rows_differ
from sagaproof._checks.analysis.uncertainty import failed_at
from sagaproof._checks.fate.missing import missing_effects
from sagaproof._model.claim import Claim
from sagaproof._model.event import Ended, Redelivered, Restarted
from sagaproof._model.history import History, amended


def with_logged_failure(history: History) -> History:
    """Return the history as that of a failed saga, if it left work undone and logged that.

    Without such a record, returning is all that anybody sees of the saga, and so it counts as a success.
    """
    if not history.ending.is_implied or not history.script.opaque or history.smooth:
        return history
    # A saga that logs an error and then gets its work done in another way has still completed.
    if _has_logged_a_failure(history) and (missing_effects(history) or rows_differ(history)):
        return amended(history, ending=history.ending._replace(claim=Claim.RAISED))
    return history


def _has_logged_a_failure(history: History) -> bool:
    failures = [failed_at(call) for call in history.calls if not call.ok]
    reports = [record.position for record in history.logs]
    reports += [history.applied_at[case.id] for case in history.cases]
    for start, end in _deliveries_that_returned(history):
        for failure, report in product(failures, reports):
            if start <= failure < report <= end:
                return True
    return False


def _deliveries_that_returned(history: History) -> Iterator[tuple[int, int]]:
    """Yield their first and last positions. One that raised expects the next delivery to do its work."""
    start = 0
    for at, event in enumerate(history.events):
        if isinstance(event, Restarted):
            start = at
        elif isinstance(event, Redelivered | Ended) and event.ending is not None and event.ending.is_implied:
            yield start, at
