"""Keep, for each field, the writes that have not been taken back."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from math import isclose
from typing import NamedTuple

from sagaproof._model.changes import UNKNOWN, Field, FieldChange, amount_of, is_back


@dataclass(slots=True, eq=False)
class Entry:
    """A write to one field, with its `effect` if it had one. `call` is the position of its first attempt."""

    call: int
    change: FieldChange
    effect: int | None = None


class Restoration(NamedTuple):
    """What a value would take back. `target` is the latest write that has replaced this value.

    `removed` are the writes that would be gone, and `possible` all that it may be meant for. After
    `open -> pending -> solved`, the value `open` has the first write as its target, and removes both.
    """

    field: Field
    target: Entry
    removed: list[Entry]
    possible: list[Entry]


class Stacks:
    """The entries of each field, oldest first."""

    def __init__(self) -> None:
        self._entries: dict[Field, list[Entry]] = {}
        self._values: dict[Field, list[object]] = {}
        """All values that each field has had, oldest first."""
        self._fields_left: dict[int, int] = {}
        """For each effect, the number of its fields that are not taken back."""

    def value_before(self, change: FieldChange) -> object:
        """Return the value that a request finds in its field."""
        return self._values.get(change.field, [change.before])[-1]

    def is_old_value(self, change: FieldChange, *, may_be_unknown: bool) -> bool:
        """Return whether a field has had a value before a write to it. That of a mock `may_be_unknown`."""
        replaced = [entry.change.before for entry in self._entries.get(change.field, ())]
        earlier = [*self._values.get(change.field, ())[:-1], *replaced]
        return change.after in earlier or (may_be_unknown and UNKNOWN in earlier)

    def note_values(self, changes: Iterable[FieldChange]) -> None:
        """Follow the changes that anyone has applied."""
        for change in changes:
            self._values.setdefault(change.field, [change.before]).append(change.after)

    def add_request(self, call: int, change: FieldChange) -> None:
        """Add a step that may fail or change nothing. A saga may restore it all the same."""
        self._entries.setdefault(change.field, []).append(Entry(call, change))

    def add_effect(self, call: int, effect: int, changes: Sequence[FieldChange]) -> None:
        """Add what a call has changed, in place of its request."""
        self._fields_left[effect] = len(changes)
        for change in changes:
            entries = self._entries.setdefault(change.field, [])
            entries[:] = [entry for entry in entries if entry.call != call or entry.effect is not None]
            entries.append(Entry(call, change, effect))

    def matches(self, changes: Iterable[FieldChange], *, by_amount: bool) -> list[Restoration]:
        """Return what these changes would take back. With `by_amount`, numbers are counters."""
        found = []
        for change in changes:
            entries = self._entries.get(change.field)
            if not entries:
                continue
            if by_amount and amount_of(change):
                match = _by_amount(change, entries)
            else:
                match = _by_value(change, entries)
            if match is not None:
                found.append(match)
        return found

    def remove(self, matches: Iterable[Restoration]) -> list[int]:
        """Take writes back, and return the effects of which nothing is left after that."""
        gone = []
        for match in matches:
            entries = self._entries[match.field]
            entries[:] = [entry for entry in entries if entry not in match.removed]
            for entry in match.removed:
                if entry.effect is not None:
                    self._fields_left[entry.effect] -= 1
                    if not self._fields_left[entry.effect]:
                        gone.append(entry.effect)
        return sorted(gone)


def _by_value(change: FieldChange, entries: list[Entry]) -> Restoration | None:
    if change.after == UNKNOWN:
        return None
    fitting = [at for at, entry in enumerate(entries) if is_back(entry.change.before, change.after)]
    if not fitting:
        return None
    return Restoration(change.field, entries[fitting[-1]], entries[fitting[-1] :], entries[fitting[0] :])


def _by_amount(change: FieldChange, entries: list[Entry]) -> Restoration | None:
    """Match a counter. After `80 -> 30 -> 10`, a change to 60 takes back the first write alone."""
    amount = amount_of(change)
    opposite = [entry for entry in entries if amount_of(entry.change) * amount < 0]
    equal = [entry for entry in opposite if isclose(-amount_of(entry.change), amount)]
    if equal:
        target = max(reversed(equal), key=lambda entry: entry.effect is not None)
        return Restoration(change.field, target, [target], equal)
    by_value = _by_value(change, entries)
    if by_value is None and opposite:  # it gives back a part, or too much
        return Restoration(change.field, opposite[-1], [], opposite)
    return by_value
