"""Explain wrong rows by an event that was lost, or handled twice or out of order."""

from collections.abc import Iterator
from itertools import pairwise

from sagaproof._checks.mistakes import Mistake
from sagaproof._model.event import HandlerReturned, Notified, Sent
from sagaproof._model.fault import Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.point import Point


def disordered_event(history: History) -> tuple[Mistake, Call | None] | None:
    """Return the mistake of a handler and its commit, unless a failure that was ignored may be to blame."""
    if Sent not in history.kinds or _has_ignored_failure(history):
        return None
    if any(one.fault and FAULTS[one.fault].applied is Application.NO for one in history.of(Sent)):
        return Mistake.LOST_EVENT, None
    newest: dict[str, int] = {}
    first_commits: dict[tuple[str, int], Call] = {}
    for point, commit in _deliveries(history):
        newest[point.operation] = max(point.n, newest.get(point.operation, 0))
        if commit is None:
            continue
        first = first_commits.setdefault((point.operation, point.n), commit)
        if first is not commit and first.first.site == commit.first.site:
            return Mistake.REDELIVERY, commit
        if point.n < newest[point.operation]:
            return Mistake.LATE_EVENT, commit
    return None


def _has_ignored_failure(history: History) -> bool:
    """Return whether a call failed, and no handler raised afterwards to get its event again."""
    raised = [at for at, one in enumerate(history.events) if isinstance(one, HandlerReturned) and one.error]
    return any(not call.ok and call.started > max(raised, default=-1) for call in history.calls)


def _deliveries(history: History) -> Iterator[tuple[Point, Call | None]]:
    """Yield each delivery, with the first commit that was applied before the next one."""
    points = {at: one.point for at, one in enumerate(history.events) if isinstance(one, Notified)}
    commits = [call for call in history.calls if call.operation.is_commit and call.effects]
    for start, end in pairwise([*points, len(history.events)]):
        yield points[start], next((call for call in commits if start < call.started < end), None)
