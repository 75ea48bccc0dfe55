"""Recognize a repetition that has changed nothing here, but may change something in the real service."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from sagaproof._checks.analysis.net_changes import NetChange, net_changes
from sagaproof._checks.analysis.repeated_state import Span
from sagaproof._checks.fate.duplicates import reached_service
from sagaproof._model.event import Called, Responded, StateChanged, ToolRequested
from sagaproof._model.history_index import Arrival, Call
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.shown_state import is_guessed


def repeats_guess(repeated: Span, single: Span) -> bool:
    """Return whether a fake has ignored the repetition of a request whose meaning it does not know.

    For all that it knows, `POST /counters/7/increment` sets a flag.
    """
    return bool(_guessed_settings(repeated) - _guessed_settings(single))


def is_inconclusive(first: Span, again: Span) -> bool:
    """Return whether a second call after a complete one proves nothing, although it leaves the same rows."""
    has_other_state = any(isinstance(event, StateChanged) and event.shifts for event in _events(again))
    return has_other_state or _mock_hides_change(first, again) or _ran_out_of_matches(first, again)


def _guessed_settings(span: Span) -> Counter[str]:
    """Count the requests with a guessed meaning that the service has accepted without adding a row."""
    counts: Counter[str] = Counter()
    keys = set()
    for call, attempt in _attempts(span):
        name, key = call.operation.full, attempt.called.key
        is_refused = attempt.called.fault is None and attempt.told is not None and not attempt.told.ok
        if not call.operation.is_guess or not reached_service(attempt) or is_refused:
            continue
        counts[name] += key is None or (name, key) not in keys
        keys.add((name, key))
    counts.subtract(one.full for one in span.effects if any(row.before is None for row in one.changes))
    return +counts


def _mock_hides_change(first: Span, again: Span) -> bool:
    """Return whether the repetition writes to a mock after reading it, and has no key to rely on.

    A mock that always returns `[]` makes a tool that appends write `[2]` both times.
    """
    keys = {attempt.key for attempt in first.attempts} - {None}
    has_read = False
    for call, attempt in _attempts(again):
        if is_guessed(call.operation):
            if has_read and call.operation.writes and attempt.called.key not in keys:
                return True
            has_read |= not call.operation.writes
    return False


def _ran_out_of_matches(first: Span, again: Span) -> bool:
    """Return whether the tool has searched for its object, and the repetition has found no other to change.

    A tool that cancels the first meeting with Kim is harmless only as long as there is just one.
    """
    history = first.history
    repeated = {attempt.point.operation for attempt in again.attempts}
    has_removed_again = any(change.after is None for effect in again.effects for change in effect.changes)
    for row in net_changes(history, first.effects):
        if row.kind == "added" or not row.changed or _is_given(row, first):
            continue
        if history.operations[row.author.full].is_commit:  # the queries of a database are not recorded
            if row.kind == "removed" and not has_removed_again:
                return True
        elif history.calls[row.author.call].first.point.operation not in repeated:
            return True
    return False


def _is_given(row: NetChange, call: Span) -> bool:
    """Return whether the object of a write is known before any response can have named it."""
    history = call.history
    is_commit = history.operations[row.author.full].is_commit
    name = row.key if is_commit else row.author.ref or row.key
    for event in _events(call._replace(until=history.applied_at[row.author.id])):
        if isinstance(event, ToolRequested | Called) and mentions(words_of(event.args), name):
            return True
        if isinstance(event, Responded):
            operation = history.calls[event.call].operation
            is_unrecorded = is_guessed(operation) and not operation.writes  # what a mock returns for a read
            if is_unrecorded or mentions(words_of(event.body), name):
                return False
    return not is_commit


def _events(span: Span) -> Iterator[object]:
    return iter(span.history.events[span.since : span.until])


def _attempts(span: Span) -> list[tuple[Call, Arrival]]:
    attempts = ((call, attempt) for call in span.history.calls for attempt in call.arrivals)
    inside = [(call, attempt) for call, attempt in attempts if span.since <= attempt.position < span.until]
    return sorted(inside, key=lambda pair: pair[1].position)
