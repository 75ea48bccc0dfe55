"""Guess, while the saga runs, whether an update of a mock is a step or a restore.

The guess gives a call its address, such as `undo_set_status.1`. Stored plans depend on it, so do not improve
it. It decides no verdict: `_model/updates/judge.py` does that after the run.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from sagaproof._inject.gate import Gate
from sagaproof._model.effect import Record
from sagaproof._model.masking import mask
from sagaproof._model.mentions import words_of
from sagaproof._model.operation import COUNTER, Operation
from sagaproof._sandbox.call_sites import call_path, caller_places, site_of
from sagaproof._wire.endpoints import REF


class UpdateRequest(NamedTuple):
    """A call to a write that is its own undo. `reference` reads that of its object, and may raise."""

    step: Operation
    undo: Operation
    args: Record
    reference: Callable[[], str | None]


class UpdateGuess:
    """The guess for one observed service."""

    def __init__(self) -> None:
        self._usual_calls: dict[str, set[object]] = {}
        """The updates of fault-free runs, with the places from which each is made."""
        self._updating_steps: dict[object, set[object]] = {}
        """The updates of this run that were steps, by their exact arguments, with their calling lines."""
        self._updates: dict[tuple[str, object], Updates] = {}
        """The updates of this run, by the operation that undoes them and by reference."""

    def reset(self) -> None:
        """Forget the previous run."""
        self._updating_steps = {}
        self._updates = {}

    def writes_back(self, gate: Gate, sent: UpdateRequest, references: Iterable[str]) -> bool:
        """Return whether a call compensates, and is no step. `references` are those of this run's writes."""
        calls, name = gate.actor.calls, sent.step.name
        request = repr((name, mask(sent.args, frozenset(references))))
        lines = caller_places()
        place = (site_of(lines), call_path())
        exact = (name, mask(sent.args, frozenset()))
        has_given_up = calls.has_given_up(gate.world.log)
        if not gate.plan and not has_given_up:
            self._usual_calls.setdefault(request, set()).add(place)
        if request not in self._usual_calls:
            # The first update of an object makes its id a reference, so a repetition is masked otherwise.
            if has_given_up or exact not in self._updating_steps:
                return True
            return self._repetition_restores(gate, sent, is_same_code=lines in self._updating_steps[exact])
        # A step sends the same request. If this one comes from elsewhere, it may restore that step's value.
        is_rollback = has_given_up or (
            calls.is_failing(gate.world.log) and place not in self._usual_calls[request]
        )
        if not is_rollback or not self._updates or gate.actor.process.restarts:
            self._updating_steps.setdefault(exact, set()).add(lines)
            return False
        return self._updates_of(sent).can_restore(_values(sent.undo, sent.args))

    def _repetition_restores(self, gate: Gate, sent: UpdateRequest, *, is_same_code: bool) -> bool:
        """Whether a request that equals the first update of its object sets an old value, and is no retry."""
        calls = gate.actor.calls
        updates, values = self._updates_of(sent), _values(sent.undo, sent.args)
        is_requested_again = bool(calls.requested.current & calls.requested.succeeded)
        if is_same_code:
            return not is_requested_again and updates.can_restore(values)
        if is_requested_again or gate.actor.process.restarts:
            return updates.can_restore(values) or updates.had_at_first(values)
        # Other code repeats a step only if it doubts its outcome.
        if updates.can_restore(values) or not calls.is_open(sent.step, sent.args):
            return True
        return not updates.is_known_change

    def _updates_of(self, sent: UpdateRequest) -> Updates:
        """Return this run's updates of the object that a request names."""
        return self._updates.get((sent.undo.name, sent.reference()), Updates())

    def restored_call(self, undo: Operation, args: Record) -> int | None:
        """Return which of the updates of an object a compensation is for."""
        updates = self._updates.get((undo.name, args[str(undo.ref)]))
        if updates is None:
            return None
        values = _values(undo, args)
        update = updates.begin_restore(values) or updates.current(values)
        return None if update is None else update.call

    def add(
        self,
        undo: Operation,
        call: int,
        key: str,
        row: Record,
        responses: list[object],
        *,
        sent: tuple[object, object],
    ) -> None:
        """Record the row of an update. `sent` has its reference and its fields as the backend knows them."""
        at = (undo.name, row[REF])
        if at not in self._updates:
            self._updates[at] = Updates(is_known_change=shows_other_value(responses[:-1], *sent))
        if COUNTER not in undo.traits or self._updates[at].row != row:
            self._updates[at].add(call, _values(undo, row["arguments"]), row, responses, key)

    def restore(self, undo: Operation, args: Record) -> tuple[str, Record] | None:
        """Apply an undo. If it leaves another update of its object in place, return that key and row."""
        updates = self._updates.get((undo.name, args[str(undo.ref)]))
        row = None if updates is None else updates.restore(_values(undo, args))
        return None if updates is None or row is None else (updates.row_key, row)


@dataclass(slots=True, eq=False)
class Update:
    """An applied update. `seen` has the words of the responses that may show the value before it."""

    call: int
    args: Record
    row: Record
    seen: frozenset[str]
    previous: Update | None
    is_in_place: bool = True
    is_passed: bool = False
    """Whether a rollback has got to it, or to an earlier one."""

    def is_undone_by(self, args: Record) -> bool:
        """Return whether a request sets the value that this update has replaced."""
        if self.previous is not None and self.previous.args == args:
            return True
        return args != self.args and words_of(list(args.values())) <= self.seen | words_of(self.args)


class Updates:
    """The updates of one object by one operation, oldest first. They share the row `row_key`."""

    def __init__(self, *, is_known_change: bool = False) -> None:
        self.is_known_change = is_known_change
        """Whether a response has shown another value before the first update."""
        self.row_key = ""
        self._all: list[Update] = []
        self._seen_at_first: frozenset[str] = frozenset()
        self._restores: list[tuple[Record, Update]] = []
        self._responses_used: dict[frozenset[str], int] = {}

    def add(self, call: int, args: Record, row: Record, responses: list[object], row_key: str) -> None:
        """Record an update. `responses` are all those of the service so far."""
        self.row_key = row_key
        if not self._all:
            # The last response is this update's own, and an earlier one need not repeat the object's id.
            self._seen_at_first = words_of([responses[:-1], row[REF]])
        since = self._responses_used.get(_fields(args), 0)
        self._responses_used[_fields(args)] = len(responses)
        self._all.append(Update(call, args, row, words_of(responses[since:]), self.current(args)))

    @property
    def row(self) -> Record | None:
        """The row of the latest update that is in place."""
        left = _last_in_place(self._all)
        return None if left is None else left.row

    def current(self, args: Record) -> Update | None:
        """Return the update whose value the fields of a request have now."""
        return _last_in_place(self._of_fields(args))

    def can_restore(self, args: Record) -> bool:
        """Return whether a request sets a value that one of the updates has replaced."""
        return any(update.is_undone_by(args) for update in self._of_fields(args))

    def had_at_first(self, args: Record) -> bool:
        """Return whether a response has shown the values of a request before the first update."""
        return words_of(list(args.values())) <= self._seen_at_first

    def begin_restore(self, args: Record) -> Update | None:
        """Return the update whose previous value a compensation sets: of several, the next in the stack."""
        stack = self._of_fields(args)
        fitting = [update for update in stack if update.is_undone_by(args)]
        if not fitting:
            return None
        # A rollback in the wrong order has passed several. It gives each of them a restore of its own.
        restored = [update for _, update in self._restores]
        target = max(fitting, key=lambda one: (not one.is_passed, one not in restored, self._all.index(one)))
        for last_args, last in self._restores[-1:]:
            # This is a retry, unless a mock without state has shown the same value before both updates.
            skips_updates = self._all.index(target) < self._all.index(last) and target is not last.previous
            if last_args == args and (skips_updates or target.is_passed):
                target = last
        for update in stack[stack.index(target) :]:
            update.is_passed = True
        self._restores.append((args, target))
        return target

    def restore(self, args: Record) -> Record | None:
        """Apply a compensation, and return the row of the latest update that it leaves in place."""
        target = next((update for sent, update in reversed(self._restores) if sent == args), None)
        # A request with other fields may take back any of them.
        for update in self._of_fields(args) or self._all:
            update.is_in_place = False
        if target is not None:
            earlier = target.previous if target.previous and target.previous.args == args else None
            while earlier is not None:
                earlier.is_in_place = True
                earlier = earlier.previous
        return self.row

    def _of_fields(self, args: Record) -> list[Update]:
        fields = _fields(args)
        return [update for update in self._all if _fields(update.args) <= fields]


def shows_other_value(responses: list[object], ref: object, sent: object) -> bool:
    """Return whether responses show the object `ref` with a field of a request, but never with its value."""
    versions = [one for one in _objects(responses) if str(ref) in map(str, one.values())]
    shown = _scalar_fields(versions)
    names = {name for name, _ in shown}
    unseen = _scalar_fields(sent) - shown
    return any(name in names and text != str(ref).lower() for name, text in unseen)


def _values(undo: Operation, args: Record) -> Record:
    """Return the arguments of an update without the reference, which is added to those of its undo."""
    return {name: value for name, value in args.items() if name != undo.ref}


def _objects(value: object) -> Iterator[Record]:
    """Yield the objects at every depth of a JSON value."""
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for inner in value:
            yield from _objects(inner)


def _scalar_fields(value: object) -> set[tuple[str, str]]:
    """Return the names and values at every depth. They are text, so that a form's `true` equals `True`."""
    return {
        (name, str(inner).lower())
        for one in _objects(value)
        for name, inner in one.items()
        if not isinstance(inner, dict | list)
    }


def _fields(args: Record) -> frozenset[str]:
    """Return the names of the arguments, with those of nested objects."""
    names = set(args)
    for name, value in args.items():
        if isinstance(value, dict):
            names.update(f"{name}.{inner}" for inner in _fields(value))
    return frozenset(names)


def _last_in_place(updates: Iterable[Update]) -> Update | None:
    in_place = [update for update in updates if update.is_in_place]
    return in_place[-1] if in_place else None
