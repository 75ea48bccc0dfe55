"""Compare the state after several attempts of a tool call with the state after one."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from enum import Enum, auto
from functools import cached_property
from typing import Final, NamedTuple

from sagaproof._checks.analysis.net_changes import NetChange, net_changes
from sagaproof._model.effect import Effect
from sagaproof._model.event import Called
from sagaproof._model.history import History
from sagaproof._model.masking import mask
from sagaproof._model.timestamps import Drift, same_request, without_timestamps
from sagaproof._words import is_bookkeeping_column, is_failed_status, is_id_field

_TOKEN: Final = re.compile(r"[\w-]*\d[\w-]*")


class Span(NamedTuple):
    """The part of a run from the position `since` up to `until`."""

    history: History
    since: int
    until: int

    @property
    def effects(self) -> list[Effect]:
        """Its effects, without escalations and those that no client could have prevented."""
        history = self.history
        inside = (one for one in history.effects if self.since <= history.applied_at[one.id] < self.until)
        return [one for one in inside if not one.environment and not history.operations[one.full].escalates]

    @property
    def attempts(self) -> list[Called]:
        """The attempts that it makes."""
        return [event for event in self.history.events[self.since : self.until] if isinstance(event, Called)]

    @property
    def reads(self) -> list[Called]:
        """Those of them that only read."""
        return [one for one in self.attempts if not self.history.calls[one.call].operation.writes]

    @property
    def has_fault(self) -> bool:
        """Whether a fault hits one of its attempts."""
        return any(attempt.fault for attempt in self.attempts)


class Surplus(NamedTuple):
    """A change beyond those of one call: to the `field` of a row, or to a further row if that is empty."""

    row: NetChange
    effect: Effect
    field: str = ""

    @property
    def text(self) -> str:
        """What the repetition has done."""
        if self.field:
            return f"changed {self.row.name}.{self.field} again"
        return f"also {self.row.kind} {self.row.name}"


class _Match(Enum):
    SAME = auto()
    UNCLEAR = auto()
    DIFFERENT = auto()


class RepeatedState:
    """What the attempts in `repeated` leave, beside what the call in `single` leaves from the same state.

    `retried_at` is the position at which the tool was called for the last time, if that was not the first.

    Attributes:
        surplus: The changes that one call does not make.
        lacks_work: Whether a change of the single call is missing.
        is_unclear: Whether a value differs that may be made anew by each call, such as a token.
    """

    def __init__(self, repeated: Span, single: Span, retried_at: int | None) -> None:
        self._span, self._single = repeated, single
        self._history = repeated.history
        self._retried_at = retried_at
        self.surplus: list[Surplus] = []
        self.lacks_work = self.is_unclear = False
        ours, theirs = (_by_kind(net_changes(span.history, span.effects)) for span in (repeated, single))
        for kind in dict.fromkeys([*ours, *theirs]):
            self._compare_rows(ours[kind], theirs[kind])

    def is_repetition(self, effect: Effect) -> bool:
        """Return whether an effect comes from doing the work again, and is no reaction to a failure."""
        if self._retried_at is not None and self._history.applied_at[effect.id] >= self._retried_at:
            return not self._span._replace(since=self._retried_at).has_fault
        return self._is_own_retry(effect)

    def _is_own_retry(self, effect: Effect) -> bool:
        """Return whether the tool has started again by itself: it reads again, and makes a further write."""
        earlier = [one for one in self._span.effects if one.full == effect.full and one.id < effect.id]
        usual = [one for one in self._single.effects if one.full == effect.full]
        if not usual or len(earlier) < len(usual) or effect.undoes is not None:
            return False
        previous = earlier[-1]
        if previous.call == effect.call:
            return True
        applied_at = self._history.applied_at
        before = self._span._replace(until=applied_at[previous.id])
        between = Span(self._history, applied_at[previous.id], applied_at[effect.id])
        is_mark = any(is_failed_status(str(value)) for value in effect.args.values())
        known = [(read.point.operation, read.args) for read in before.reads]
        return not is_mark and any((read.point.operation, read.args) in known for read in between.reads)

    def _compare_rows(self, ours: Sequence[NetChange], theirs: Sequence[NetChange]) -> None:
        """Compare the rows of one table that were added, or removed, or updated."""
        unpaired, further = list(theirs), []
        # The rows with an equal come first, so that the order in which they were added does not matter.
        for row in sorted(ours, key=lambda row: not any(self._is_equal(row, other) for other in theirs)):
            fitting = [other for other in unpaired if _is_counterpart(row, other)]
            if not fitting:
                further.append(row)
                continue
            usual = next((other for other in fitting if self._is_equal(row, other)), fitting[0])
            unpaired.remove(usual)
            if row.kind != "removed":
                self._compare_fields(row, usual)
        further = [row for row in further if row.changed]
        lacking = [row for row in unpaired if row.changed]
        self.lacks_work |= len(lacking) > len(further)
        self.is_unclear |= bool(lacking and further)  # it has chosen another object
        usual_operations = {effect.full for effect in self._single.effects}
        for row in further[len(lacking) :]:
            is_new_work = self.is_repetition(row.author) and row.author.undoes is None
            if row.author.full in usual_operations or is_new_work:
                self._add_further_row(row)

    def _add_further_row(self, row: NetChange) -> None:
        if row.kind == "updated":
            matches = {
                self._match(field, row.before.get(field), row.after.get(field)) for field in row.changed
            }
            # An upsert finds the object that it has created, and only notes the time.
            if "" not in row.changed and _Match.DIFFERENT not in matches:
                self.is_unclear |= _Match.UNCLEAR in matches
                return
        self.surplus.append(Surplus(row, row.author))

    def _compare_fields(self, row: NetChange, usual: NetChange) -> None:
        for field, match in self._differences(row, usual):
            writers = row.writers_of(field)
            is_usual = bool(usual.writers_of(field))
            if not writers or not self.is_repetition(writers[-1]):
                # A field that only the failed attempt has set, such as `last_error`, is no work of the tool.
                self.lacks_work |= is_usual and match is _Match.DIFFERENT
                self.is_unclear |= is_usual and match is _Match.UNCLEAR
            elif is_usual and match is _Match.DIFFERENT and self._may_build_on_state(writers):
                self.surplus.append(Surplus(row, writers[-1], field))
            else:
                self.is_unclear = True

    def _may_build_on_state(self, writers: Sequence[Effect]) -> bool:
        """Return False if a value, such as a random number, cannot have come from the one before it."""
        last = writers[-1]
        is_computed_by_service = any(one.args == last.args for one in writers[:-1])
        has_read = bool(self._span._replace(until=self._history.applied_at[last.id]).reads)
        return has_read or is_computed_by_service or bool(self._history.commits)

    def _is_equal(self, row: NetChange, usual: NetChange) -> bool:
        return _is_counterpart(row, usual) and not any(self._differences(row, usual))

    def _differences(self, row: NetChange, usual: NetChange) -> Iterator[tuple[str, _Match]]:
        for field in sorted({*row.after, *usual.after} - row.table.volatile):
            if row.key != usual.key and is_id_field(field):
                continue  # a row that replaces another has a new id
            match = self._match(field, usual.after.get(field), row.after.get(field))
            if match is not _Match.SAME:
                yield field, match

    def _match(self, field: str, usual: object, value: object) -> _Match:
        if usual == value:
            return _Match.SAME
        usual, value = mask(usual, self._created), mask(value, self._created)
        if same_request(usual, value, self._drift):
            return _Match.SAME
        if is_bookkeeping_column(field):
            return _Match.UNCLEAR  # a version that the client counts up itself
        if without_timestamps(usual) == without_timestamps(value):
            return _Match.DIFFERENT  # more than the clock explains, as when a date is postponed again
        return _Match.UNCLEAR if _outline(usual) == _outline(value) else _Match.DIFFERENT

    @cached_property
    def _created(self) -> frozenset[str]:
        """The ids that the attempts have drawn. Those of earlier steps are the same in both runs."""
        effects = (effect for span in (self._span, self._single) for effect in span.effects)
        of_services = (effect for effect in effects if not self._history.operations[effect.full].is_commit)
        return frozenset(row.key for effect in of_services for row in effect.changes if row.before is None)

    @cached_property
    def _drift(self) -> Drift:
        return self._history.drift(self._history.events[self._span.until - 1].at)


def _by_kind(rows: Sequence[NetChange]) -> defaultdict[tuple[str, str, str], list[NetChange]]:
    grouped: defaultdict[tuple[str, str, str], list[NetChange]] = defaultdict(list)
    for row in rows:
        grouped[row.table.system, row.table.name, row.kind].append(row)
    return grouped


def _is_counterpart(row: NetChange, usual: NetChange) -> bool:
    """Return whether two rows stand for the same object. A new one may have another key in each run."""
    return row.author.full == usual.author.full if row.kind == "added" else row.key == usual.key


def _outline(value: object) -> object:
    """Blank out what a call may make anew: tokens and times in a text, and the order of a list."""
    if isinstance(value, tuple):
        return sorted(repr(_outline(item)) for item in value)
    is_number = isinstance(value, str) and re.fullmatch(r"-?\d{1,5}(\.\d+)?", value)
    return _TOKEN.sub("#", value) if isinstance(value, str) and not is_number else value
