"""Recognize a step of an observed service that takes the place of an earlier one.

    authorize(card) -> auth_1; capture(auth_1) -> charge_1; refund(charge_1)

Nothing is left to void after the capture. But the requests of `create_vm; start(vm_1); stop(vm_1)` look the
same, and there the machine still has to be deleted. So there has to be more evidence: a declaration, the data
that an observed object holds, or else a name such as `capture`.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sagaproof._model.mentions import mentions, words_of
from sagaproof._wire.declarations import Write
from sagaproof._wire.endpoints import Endpoint
from sagaproof._wire.normalize import plain
from sagaproof._wire.observed_step import ObservedStep
from sagaproof._wire.request_terms import Terms
from sagaproof._words import is_undo, makes_final

_Entries = dict[tuple[str, ...], object]
"""The values in the attributes of an object that belong to one id, by their paths."""


class Earlier(NamedTuple):
    """A step in place, its declaration, and the id that the backend has returned for it."""

    step: ObservedStep
    write: Write
    id: str | None


class _Candidate(NamedTuple):
    earlier: Earlier
    entries: _Entries


class ReplacedSteps:
    """The replacements of one run in one service. `assumed` has those that only a name suggests."""

    def __init__(self) -> None:
        self.attributes: Callable[[], object] = tuple
        """Returns a copy of the data of the observed object: pairs of a name and a value, and lists."""
        self.assumed: list[tuple[Write, Write]] = []
        self._by_row: dict[str, _Candidate] = {}
        """For the row of a step, the earlier one that it is inferred to have replaced."""

    def candidate(
        self, endpoint: Endpoint, fields: Mapping[str, Any], in_place: Sequence[Earlier]
    ) -> _Candidate | None:
        """Return the step that a call may be about to replace. Call this before it is forwarded."""
        write = endpoint.write
        if write is None or write.replaces is False or not in_place:
            return None
        words = words_of(plain(fields))
        if write.replaces is not None:
            declared = [one for one in reversed(in_place) if one.write.route == write.replaces]
            named = (one for one in declared if mentions(words, one.id))
            fitting = (one for one in declared if _may_be_meant(one, fields))
            earlier = next(named, None) or next(fitting, None)
            return None if earlier is None else _Candidate(earlier, {})
        if not write.undos or write.route in write.undos:
            return None
        for earlier in reversed(in_place):
            # An id that the caller chose, such as an order number, is shared by writes of all kinds.
            is_returned = not mentions(words_of(plain(earlier.step.fields)), earlier.id)
            is_other = earlier.write is not write and earlier.write.undos != write.undos
            if is_returned and is_other and mentions(words, earlier.id):
                return _Candidate(earlier, self._entries(earlier))
        return None

    def replaced_by(self, write: Write, row: str, candidate: _Candidate) -> tuple[str, ...]:
        """Return the rows that a step has replaced, after it has been applied and has written its own."""
        earlier, before = candidate
        if write.replaces is None:
            after = self._entries(earlier) if before else {}
            kept = [path for path, value in before.items() if after.get(path) == value]
            is_overwritten = bool(before) and not kept
            is_untouched = bool(before) and len(kept) == len(before)
            if not is_overwritten and (is_untouched or not _is_named_as_final(write, earlier.write)):
                return ()
            if not is_overwritten:
                self.assumed.append((write, earlier.write))
            self._by_row[row] = candidate
        return tuple(earlier.step.keys)

    def brought_back(self, write: Write, row: str) -> tuple[str, ...]:
        """Return the replaced rows that count again after the undo of a step, as the object shows."""
        candidate = self._by_row.pop(row, None)
        if candidate is None or not candidate.entries:
            return ()
        earlier, before = candidate
        now = self._entries(earlier)
        # A fake may keep a refunded payment with that status, under the id of its authorization.
        is_final = _is_named_as_final(write, earlier.write)
        is_back = now == before if is_final else not now.keys().isdisjoint(before)
        return tuple(earlier.step.keys) if is_back else ()

    def _entries(self, earlier: Earlier) -> _Entries:
        names = {repr(earlier.id), str(earlier.id)}
        return {
            path: value
            for path, value in _values(self.attributes(), ())
            # A plain attribute such as `last_id` is no record of the step.
            if len(path) > 1 and (value in names or not names.isdisjoint(path))
        }


def _may_be_meant(earlier: Earlier, fields: Mapping[str, Any]) -> bool:
    """Return whether a request that has no id of a step is about the same object."""
    return not Terms.of(fields).contradicts(earlier.step.terms)


def _is_named_as_final(write: Write, earlier: Write) -> bool:
    """Return whether a write is like a capture. After `confirm` and `unconfirm`, the first step is back."""
    # In `POST /payments/{id}/capture`, the rest of the path only says where the earlier object is.
    name = write.route.path.rpartition("}/")[2] if write.route.parameters else write.route.name
    return makes_final(name, earlier.route.name) and is_undo(write.undos[0].name)


def _values(data: object, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], object]]:
    """Yield each plain value with its path. Removing an item from a list does not move the others."""
    if not isinstance(data, list):
        yield path, data
        return
    for item in data:
        if isinstance(item, tuple):
            yield from _values(item[1] or None, (*path, item[0]))
        elif isinstance(item, list):
            # A record in a list belongs to each id that it has.
            ids = tuple(value for _, value in _values(item, ()) if isinstance(value, str))
            yield (*path, *ids), None
        else:
            yield (*path, str(item)), item
