"""Recognize a repetition that has changed nothing here, but may change something in the real service."""

from collections import Counter
from collections.abc import Iterator

from sagaproof._checks.analysis.net_changes import NetChange, net_changes
from sagaproof._checks.analysis.repeated_state import Span
from sagaproof._checks.fate.duplicates import reached_service
from sagaproof._model.effect import Record
from sagaproof._model.event import Called, Responded, StateChanged, ToolRequested
from sagaproof._model.history_index import Arrival, Call
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import Operation
from sagaproof._model.shown_state import is_guessed
from sagaproof._wire.normalize import leaves
from sagaproof._words import is_free_text


def repeats_guess(repeated: Span, single: Span) -> bool:
    """Return whether a fake has ignored the repetition of a request whose meaning it does not know.

    For all that it knows, `POST /counters/7/increment` sets a flag.
    """
    return bool(_guessed_settings(repeated) - _guessed_settings(single))


def is_inconclusive(first: Span, again: Span) -> bool:
    """Return whether a second call after a complete one proves nothing, although it leaves the same rows."""
    has_other_state = any(isinstance(event, StateChanged) and event.shifts for event in _events(again))
    doubts = (_mock_hides_change, _fake_hides_change, _ran_out_of_matches)
    return has_other_state or any(doubt(first, again) for doubt in doubts)


def _guessed_settings(span: Span) -> Counter[str]:
    """Count the requests with a guessed meaning that the service has accepted without adding a row."""
    counts: Counter[str] = Counter()
    keys = set()
    for call, attempt in _attempts(span):
        name, key = call.operation.full, attempt.called.key
        is_refused = attempt.called.fault is None and attempt.told is not None and not attempt.told.ok
        if not _may_add(call.operation, attempt.called.args) or not reached_service(attempt) or is_refused:
            continue
        counts[name] += key is None or (name, key) not in keys
        keys.add((name, key))
    counts.subtract(one.full for one in span.effects if any(row.before is None for row in one.changes))
    return +counts


def _may_add(operation: Operation, args: Record) -> bool:
    """Return whether a vendor may add something where a REST fake only sets fields."""
    if operation.is_guess:
        return True
    if operation.vendor is None or not operation.is_assumed or not operation.restores:
        return False
    # Vendors take `{"comment": {"body": "..."}}` for a new entry, and not for the value of a field.
    if any("." in path and is_free_text(path.rpartition(".")[2]) for path, _ in leaves(args)):
        return True
    # `PATCH /blocks/7/children` names no object whose fields it could set, so it may append.
    route = operation.vendor.route
    return route.startswith("PATCH ") and not route.endswith("}")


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


def _fake_hides_change(first: Span, again: Span) -> bool:
    """Return whether a REST fake may have stored a repeated update otherwise than its vendor does."""
    history, reads = first.history, _read_bodies(again)
    repeated = {attempt.point.operation for attempt in again.attempts}
    request = history.events[first.since]
    assert isinstance(request, ToolRequested)
    for row in net_changes(history, first.effects):
        operation = history.operations[row.author.full]
        if row.kind != "updated" or not operation.is_assumed or operation.full not in repeated:
            continue
        written = {field: row.after.get(field) for field in row.changed}
        # The tool reads `hours`, but the fake has stored `changes.hours`, or keeps it at another address.
        has_envelope = all(isinstance(written[field], dict) and field not in row.before for field in written)
        is_unseen = bool(reads) and (has_envelope or reads == _read_bodies(first))
        if is_unseen and _may_be_computed(written, list(request.args.values())):
            return True
    return False


def _read_bodies(span: Span) -> list[object]:
    reads = (attempt for call, attempt in _attempts(span) if not call.operation.writes)
    return [attempt.told.body for attempt in reads if attempt.told is not None]


def _may_be_computed(value: object, arguments: list[object]) -> bool:
    """Return whether a value has a part that could grow: a list, a number, or a text around an argument."""
    if isinstance(value, dict):
        return any(_may_be_computed(inner, arguments) for inner in value.values())
    if value in arguments or isinstance(value, bool):
        return False
    if isinstance(value, str):
        return any(str(argument) in value for argument in arguments if argument)
    return isinstance(value, list | int | float)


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
