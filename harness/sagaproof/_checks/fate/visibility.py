"""Work out who can know of an effect, from the exception, the log, the alerts and the committed rows."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Final, NamedTuple

from sagaproof._checks.analysis.committed_rows import pending_rows
from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.analysis.human_decisions import is_known
from sagaproof._checks.analysis.uncertainty import failed_at
from sagaproof._checks.fate.reasons import Why
from sagaproof._checks.fate.record import Reason, Visibility
from sagaproof._model.claim import Claim, ErrorLink
from sagaproof._model.effect import Effect
from sagaproof._model.event import PRINTED, Logged
from sagaproof._model.field_paths import read_path
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.statements import statement_of, statements_of
from sagaproof._wire.normalize import is_masked, leaves
from sagaproof._words import is_identifying_field

_ID_WORD: Final = re.compile(r"(?=.*[^\W\d]).*[\d@].*")
"""Matches `o-7` and `ann@example.com`, but neither `usd` nor `1500`."""

_NAME_MIN: Final = 3

_OF_A_ROLLBACK: Final = frozenset({Reason.UNDO_FAILED, Reason.ROLLBACK_STOPPED})


class _Record(NamedTuple):
    """An error in the log, or an alert. `calls` are those whose exceptions it carries."""

    source: Logged | Effect
    position: int
    words: frozenset[str]
    calls: frozenset[int | None] = frozenset()


class Evidence:
    """All that a run leaves for a person to read."""

    def __init__(self, history: History) -> None:
        self._history = history

    def visibility_of_step(self, effect: Effect, why: Why) -> Visibility:
        """Return who can know of an effect in a service."""
        if is_known(self._history, effect):
            return Visibility.ESCALATED
        records = self._reports_of(why)
        if any(self._names(record, effect, why) for record in records):
            return Visibility.NAMED
        # A row says that the step was made. Nothing in it says that its compensation is still due.
        if why.reason not in _OF_A_ROLLBACK and self.has_row(self._history.calls[effect.call]):
            return Visibility.NAMED
        if records:
            return Visibility.LOGGED
        if self.is_raised(effect, why) or self._is_warned_of(effect, why):
            return Visibility.RAISED
        return Visibility.SILENT

    def visibility_of_rows(self, commit: Effect, why: Why) -> Visibility:
        """Return who can know of the rows of a commit. A record need not name what can be queried."""
        if self._history.cases:
            return Visibility.ESCALATED
        if self._reports_of(why):
            return Visibility.NAMED
        if why.reason not in _OF_A_ROLLBACK and any(map(self.has_row, self._open_steps(why))):
            return Visibility.NAMED
        if self.is_raised(commit, why) or self._is_warned_of(commit, why):
            return Visibility.RAISED
        return Visibility.SILENT

    def is_raised(self, effect: Effect, why: Why) -> bool:
        """Return whether the failure reached the caller. For a failed undo, it must be the undo's error."""
        history = self._history
        if why.reason is not Reason.UNDO_FAILED:
            return history.claim is Claim.RAISED
        # If the step `status=open` fails and then an equal restore, the step's error does not report that.
        earlier = (
            undo for undo in undos_for(history, effect) if not (undo.sets_fields and history.is_routine(undo))
        )
        undos = {why.cause.index, *(undo.index for undo in earlier)}
        # The chain of exceptions must have the compensation's own error, or a message about it.
        for link in history.ending.errors:
            if link.call in undos:
                return True
            if link.call is not None or self._is_said_anyway(link, why):
                continue  # it is about something else, even if it has the same id
            words = words_of(link.text)
            if _has_id(words, effect) or mentions(words, why.cause.operation.name):
                return True
        return False

    def _is_warned_of(self, effect: Effect, why: Why) -> bool:
        """Return whether a WARNING names the object or the error of a failed compensation."""
        if why.reason is not Reason.UNDO_FAILED:
            return False
        remarks = remarks_about(self._history, why.cause, effect)
        return any(one.level != PRINTED and not self._is_said_anyway(one, why) for one in remarks)

    def has_row(self, call: Call) -> bool:
        """Return whether a committed row identifies a call: by its object, key or request."""
        if not self._history.commits and not (self._history.twin or self._history).commits:
            return False
        words, identifiers = self._rows
        object_ids = [effect.ref for effect in call.effects]
        if any(mentions(words, name) for name in (*call.keys, *object_ids)):
            return True
        return not identifiers.isdisjoint(_identifiers(call.first.args))

    def _open_steps(self, why: Why) -> list[Call]:
        """Return the calls to services for which a saga may have left its rows pending."""
        if not why.cause.operation.is_commit:
            return [why.cause]
        return [self._history.calls[effect.call] for effect in self._history.residue]

    @cached_property
    def _rows(self) -> tuple[frozenset[str], frozenset[str]]:
        """The words and the identifiers in the pending rows."""
        rows = pending_rows(self._history)
        return words_of(rows), frozenset(_identifiers(rows))

    @cached_property
    def _records(self) -> list[_Record]:
        history, records = self._history, []
        for logged in history.logs:
            words = words_of((logged.text, logged.args, [link.text for link in logged.errors]))
            records.append(
                _Record(logged, logged.position, words, frozenset(link.call for link in logged.errors))
            )
        records += [_Record(case, history.applied_at[case.id], words_of(case.args)) for case in history.cases]
        return records

    def _reports_of(self, why: Why) -> list[_Record]:
        """Return the records that can be about a failure. What was logged before it cannot."""
        later = (record for record in self._records if record.position > why.since)
        return [record for record in later if not self._is_said_anyway(record.source, why)]

    def _is_said_anyway(self, source: ErrorLink | Logged | Effect, why: Why) -> bool:
        """Return whether the saga says this just as often if a failed compensation succeeds."""
        anyway = self._history.said_anyway.get(why.cause.index)
        if not anyway or why.reason is not Reason.UNDO_FAILED:
            return False
        statement = statement_of(source)
        return self._statements[statement] <= anyway[statement]

    @cached_property
    def _statements(self) -> Counter[str]:
        return statements_of(self._history)

    def _names(self, record: _Record, effect: Effect, why: Why) -> bool:
        """Return whether a record lets a person find an effect. One to be removed by hand needs its id."""
        if _has_id(record.words, effect):
            return True
        call = self._history.calls[effect.call]
        # Without a response the saga has no id to log, and a description of the call has to do.
        has_known_id = effect.ref is not None and call.ok
        if why.reason is Reason.ROLLBACK_STOPPED or (why.reason is Reason.UNDO_FAILED and has_known_id):
            return False
        return _describes(record, call) or _describes(record, why.cause)


def remarks_about(history: History, undo: Call, effect: Effect | None) -> Iterator[Logged]:
    """Yield the warnings and printed lines after a failed compensation that name its object or its error."""
    told = undo.arrivals[-1].told
    names: list[str | None] = [text for _, text in leaves(dict(undo.first.args)) if len(text) >= _NAME_MIN]
    if effect is not None:
        names += [effect.ref, effect.key]
    if code := read_path(told and told.body, "error.code"):
        names.append(str(code))  # the text of a stored exception
    for remark in history.remarks:
        if remark.position <= failed_at(undo):
            continue
        words = words_of((remark.text, [] if remark.level == PRINTED else remark.args))
        has_error = any(link.call == undo.index for link in remark.errors)
        # The id of a Mock is another Mock, of which the history keeps nothing.
        has_mock = "Mock " in remark.text and is_masked(undo.first.args)
        if has_error or has_mock or any(mentions(words, name) for name in names):
            yield remark


def _has_id(words: frozenset[str], effect: Effect) -> bool:
    return mentions(words, effect.ref) or mentions(words, effect.key)


def _describes(record: _Record, call: Call) -> bool:
    """Return whether a record has a call's exception, its operation, its key or an id from its request.

    If the history masks values of the request, such as a random order id, any record may have one of them.
    """
    if call.index in record.calls or is_masked(call.first.args):
        return True
    names = (call.operation.name, call.first.key, *_identifiers(call.first.args))
    return any(mentions(record.words, name) for name in names)


def _identifiers(value: object, field: str = "") -> Iterator[str]:
    """Yield the values of a request or a row that may identify a business object, such as an order number."""
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _identifiers(inner, str(name))
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _identifiers(inner, field)
    else:
        yield from (word for word in words_of(value) if _ID_WORD.fullmatch(word))
        if is_identifying_field(field) and isinstance(value, str | int):
            yield str(value)
