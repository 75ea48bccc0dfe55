"""Match an undo in an observed service with its step, and work out how much of it the undo gives back.

`UndoMatcher.match` alone decides which step that is. `UndoMatcher.reference` is only recorded with the
arguments, where it tells a retry from a new call, so stored plans depend on it.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, Final, NamedTuple

from sagaproof._inject.attempts import current_attempt
from sagaproof._model.effect import Amount, Record, likeness
from sagaproof._model.matching import without_numbers
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.operation import COUNTER, Operation
from sagaproof._wire.endpoints import REF, Endpoint
from sagaproof._wire.messages import Response
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.observed_step import ObservedStep
from sagaproof._wire.request_terms import LIKE_AN_ID, Terms, simplest, without_amounts
from sagaproof._words import is_money_field, nouns_of
from sagaproof._world.delivery import Undone

NOTHING_LEFT: Final = "<nothing>"
"""The reference in an undo whose step has no effect to compensate."""

PARTS_DONE: Final = "compensated by"
"""The field of a row with the calls that have succeeded, while others of its compensation are missing."""

AMOUNT_LEFT: Final = "amount left"
"""The field of a row whose amount has been given back only in part."""

_Rows = Mapping[str, Record]


class Reference(NamedTuple):
    """The reference of the object of an undo. Unless it `is_named` in the request, it is a guess.

    `steps` are those that have returned the very object which the undo is given, or is called on.
    """

    value: str | None
    is_named: bool
    steps: tuple[ObservedStep, ...] = ()


class StepMatch(NamedTuple):
    """The step that an undo is meant for, and the `others` of the same object that it has yet to take back.

    A step `is_open` if it has an effect that still needs this undo. `measure` is the argument with the amount
    that is `offered`, if the step has such an amount too.
    """

    step: ObservedStep
    is_open: bool
    measure: str | None
    offered: Amount
    others: list[ObservedStep]
    is_blind: bool
    """Whether the service cannot tell which step is meant, and so applies the amount in any case."""
    alternatives: tuple[ObservedStep, ...] = ()
    """The other steps that the saga may have meant just as well."""

    @property
    def is_exact(self) -> bool:
        """Whether it gives back what is left of its step."""
        if self.measure is None or not self.is_open:
            return self.is_open
        return self.step.due(self.measure, self.offered) == self.offered

    @property
    def is_whole(self) -> bool:
        """Whether it has the full amount of its step."""
        step = self.step
        if self.measure is None:
            return True
        return self.offered == (step.due(self.measure, self.offered) if step.measure is None else step.whole)

    @property
    def has_shared_result(self) -> bool:
        """Whether its step and another request have got the same id or object from the backend."""
        step = self.step
        if self.measure is not None or mentions(words_of(step.args), step.ref):
            return False  # an amount tells the steps apart, or the saga has chosen the id itself
        return any(
            other.operation == step.operation and other.args != step.args for other in self.alternatives
        )

    def pays_again(self, reference: Reference) -> bool:
        """Whether its amount is applied although nothing is left of its step."""
        if self.measure is None or not self.offered:
            return False
        if self.is_blind or not self.step.keys:
            return self.is_blind
        # `cancel(room=101, nights=2)` and `cancel(order=Order(id=7, total=30))` only describe their object.
        argument = self.measure.partition(".")[0]
        return is_money_field(argument) or (reference.is_named and argument == self.measure)

    def preview(self) -> Undone | None:
        """Return what the undo is bound to before it is applied."""
        if self.step.keys:
            return Undone(self.step.keys[-1])
        return Undone(None) if self.is_blind else None

    def give_back(self) -> tuple[Undone, list[ObservedStep]]:
        """Count the undo against its step. Return what it did, and the open steps that it has changed."""
        step, name = self.step, self.measure
        if not step.keys:
            return Undone(None, self.offered, out_of=0), []
        key, changed = step.keys[-1], [step] if self.is_open else []
        if name is None:  # without an amount, it gives back all that is left
            rest, step.left = step.left, 0
            return Undone(key, rest, step.whole) if rest else Undone(key), changed
        before = step.due(name, self.offered) if self.is_open else 0
        excess = step.take(name, self.offered, is_open=self.is_open)
        # `spend(m, 100); spend(m, 200); award(m, 300)` takes back both steps.
        for other in self.others:
            if excess and other.has_amount(name) and other.measure in {None, name}:
                was_given = 0 if other.measure is None else other.whole - other.left
                excess = other.take(name, excess, is_open=True)
                other.whole = simplest(other.left + was_given)  # what its own undos have to add up to
                changed.append(other)
        return Undone(key, simplest(before - step.left + excess), step.whole), changed


class UndoMatcher:
    """The steps of one run in one service."""

    def __init__(self, *, is_activities: bool) -> None:
        self._is_activities = is_activities
        self._steps: list[ObservedStep] = []
        self._by_row: dict[str, ObservedStep] = {}
        self._unclaimed: dict[str, Record] = {}
        """The rows to which no reference has pointed yet, whatever amounts were given back."""
        self._activities: list[tuple[str, Record]] = []
        """The name and the arguments of each activity that was called as a step, with or without effect."""

    @property
    def has_applied_step(self) -> bool:
        """Whether a step that has an undo has written a row."""
        return bool(self._by_row)

    def requested(self, endpoint: Endpoint, fields: Mapping[str, Any], args: Record) -> None:
        """Note that the saga has sent a call as a step."""
        name = endpoint.operation.name
        if self._is_activities and not endpoint.undoes:
            self._activities.append((name, args))
        if endpoint.write is not None and endpoint.write.undos:
            self._steps.append(ObservedStep.of(endpoint, fields, args))

    def was_requested(self, operation: str, args: Record) -> bool:
        """Whether this run has sent a call as a step."""
        return any((step.operation, step.args) == (operation, args) for step in self._steps)

    def applied(self, step: ObservedStep) -> None:
        """Note that a step has written its rows. It takes the place of its request."""
        request = (step.operation, step.args)
        for key in step.keys:
            earlier = self._by_row.get(key)
            if earlier is not None and earlier is not step:
                earlier.keys.remove(key)
                if not earlier.keys:
                    self._steps.remove(earlier)
            self._by_row[key] = step
        self._steps = [one for one in self._steps if one.keys or (one.operation, one.args) != request]
        self._steps.append(step)

    def rows_with(self, key: str) -> list[str]:
        """Return the keys of all rows of the call that wrote one."""
        return self._by_row[key].keys if key in self._by_row else [key]

    # The step

    def match(
        self,
        undo: Endpoint,
        fields: Mapping[str, Any],
        reference: Reference,
        rows: _Rows,
        is_in_doubt: Callable[[ObservedStep], bool],
    ) -> StepMatch | None:
        """Return the step that an undo is meant for. It may have failed, or be compensated already.

        A request `is_in_doubt` if the saga has not seen its latest call succeed.
        """
        sent = plain(fields)
        terms = Terms.of(sent)
        steps = [step for step in self._steps if step.operation in undo.operation.undoes]
        if reference.is_named:
            steps = [step for step in steps if _is_named(step, reference, terms)]
        elif reference.steps:
            steps = [step for step in steps if step in reference.steps and not terms.contradicts(step.terms)]
            # A Mock returns the same object each time, but the saga cannot have it from a lost response.
            steps = [step for step in steps if not is_in_doubt(step)] or steps
        else:
            steps = [step for step in steps if self._may_be_meant(step, undo, terms, reference)]
            # No reference was found in `{"Instances": [{"InstanceId": "i-1"}]}`, but the undo lists that id.
            listed = [value for ids in _lists_in(sent) for value in ids]
            steps = [step for step in steps if listed and step.has_returned_any(listed)] or steps
        meant = {_whole_or_part(step, terms) for step in steps}
        steps = [step for step in self._steps if step in meant]
        if COUNTER in undo.operation.traits:
            steps = _reversed_by(sent, terms, steps)
        if not steps:
            return None

        def is_open(step: ObservedStep) -> bool:
            row = rows.get(step.keys[-1]) if step.keys else None
            return row is not None and undo.operation.name not in row.get(PARTS_DONE, ())

        # debit(300) -> ok; debit(300) -> timeout; credit(300). The saga only knows of the first debit.
        latest = {repr(step.args): step for step in steps if is_in_doubt(step)}
        unconfirmed = set(latest.values())

        def rank(match: StepMatch) -> tuple[object, ...]:
            step = match.step
            alike = None if reference.is_named else terms.likeness(step.terms)
            if match.measure is not None:
                detail = (step not in unconfirmed, 0)
            else:
                detail = (True, 0) if reference.is_named else likeness(step.fields, sent)
            return alike, match.is_open, match.is_exact, bool(step.keys), detail

        matches = []
        for step in reversed(steps):  # of equal steps, a rollback gets to the latest first
            measure = _measure(step, undo, terms)
            is_blind = measure is not None and terms.names_only_a_holder(step.terms)
            matches.append(
                StepMatch(step, is_open(step), measure, terms.amounts.get(measure or "", 0), [], is_blind)
            )
        best = max(matches, key=rank)
        account = [one for one in matches if one.measure and rank(one)[0] == rank(best)[0]]
        others = [one for one in account if one is not best]
        # A Mock returns one object or id for all calls, so its undos cannot tell those steps apart.
        twins = [
            one.step
            for one in matches
            if (reference.steps or reference.is_named) and one is not best and one.measure is None
            if one.is_open and one.step.operation == best.step.operation and rank(one)[0] == rank(best)[0]
        ]
        # A step's full amount may be for any equal step, and another amount for any, even a refused one.
        return best._replace(
            others=[one.step for one in others if one.is_open],
            alternatives=(*(one.step for one in others if one.is_whole or not best.is_whole), *twins),
        )

    def listed_with(
        self,
        match: StepMatch,
        undo: Endpoint,
        fields: Mapping[str, Any],
        rows: _Rows,
        known_as: Callable[[object], str],
    ) -> list[ObservedStep]:
        """Return the other open steps that an undo such as `terminate(ids=[...])` names beside its own."""
        for ids in _lists_in(plain(fields)) if match.measure is None else ():
            named = [
                step
                for step in self._steps
                if step.operation in undo.operation.undoes and step.keys
                if step.ref in list(map(known_as, ids)) or (step.ref is None and step.has_returned_any(ids))
            ]
            if match.step in named:
                return [step for step in named if step is not match.step and step.keys[-1] in rows]
        return []

    def parts_of(self, match: StepMatch, fields: Mapping[str, Any], rows: _Rows) -> list[ObservedStep]:
        """Return the open steps that go away with the object which an undo removes."""
        whole = match.step
        if match.measure is not None or not whole.is_removed_by(Terms.of(fields)):
            return []
        return [step for step in self._steps if step.part_of is whole and step.keys and step.keys[-1] in rows]

    def with_parts(self, steps: Collection[ObservedStep]) -> list[ObservedStep]:
        """Return some steps, and those that have changed their objects."""
        return [*steps, *(step for step in self._steps if step.part_of in steps)]

    def whole_of(self, step: ObservedStep, undo: Endpoint, rows: _Rows) -> ObservedStep | None:
        """Return the earlier step of another method whose object a step changes, if both have this undo.

        create_server() -> srv_1; add_disk("srv_1"); delete_server("srv_1"). Over HTTP, the paths tell.
        """
        if undo.route.method or self._is_activities or undo.operation.is_update:
            return None
        words, ranked = words_of(step.fields), []
        for other in reversed(self._steps):
            is_candidate = other.operation != step.operation and other.operation in undo.operation.undoes
            if not is_candidate or other.part_of or not other.keys or other.keys[-1] not in rows:
                continue
            # `delete(id)` is for any kind of object, so a step with an id of its own needs its own call.
            if step.ref not in {None, other.ref} and not nouns_of(undo.route.name) & nouns_of(
                other.operation
            ):
                continue
            has_its_name = mentions(words, next(iter(other.terms.texts), None))
            if has_its_name or other.is_changed_by(step):
                ranked.append((has_its_name, other))
        return max(ranked, key=lambda pair: pair[0], default=(False, None))[1]

    def _may_be_meant(self, step: ObservedStep, undo: Endpoint, terms: Terms, reference: Reference) -> bool:
        """Whether an undo that has no id of a step may be meant for this one."""
        if terms.contradicts(step.terms) or step.has_returned_other_id(terms):
            return False
        if terms.shared_names(step.terms):
            return True
        # `withdraw(source="a")` and `deposit(target="b")` are two steps, although each undoes the other.
        if undo.write is not None and terms.is_unrelated_to(step.terms):
            return False
        # `hold(order)` has returned an id, and `release(hold=order)` passes something else for it.
        # An activity may look its object up by anything that it is given.
        return step.ref is None or step.ref == reference.value or self._is_activities

    # The reference

    def note_row(self, key: str, row: Record) -> None:
        """Note a row that a step has written."""
        self._unclaimed[key] = row

    def claim(self, undo: Endpoint, args: Record, parts_of: Callable[[str], Collection[str]]) -> None:
        """Note that an undo was applied. `parts_of` returns the calls that compensate an operation.

        take(40); give(4); give(40) -> lost; give(40). The first `give(40)` has the reference of the step
        and the second has none, so they are two calls, although `give(4)` has taken back a part.
        """
        key = claimed_row(undo.operation, args, self._unclaimed)
        if key is None:
            return
        row = self._unclaimed[key]
        done = [*row.get(PARTS_DONE, ()), undo.operation.name]
        if set(done).issuperset(parts_of(row["operation"])):
            for other in self.rows_with(key):
                self._unclaimed.pop(other, None)
        else:
            self._unclaimed[key] = {**row, PARTS_DONE: done}

    def is_amount(self, name: str) -> bool:
        """Whether a step has an amount of this name, so that the same argument of an undo holds no id."""
        return name in Terms.of({name: 0}).amounts and any(step.has_amount(name) for step in self._steps)

    def reference(
        self,
        undo: Endpoint,
        fields: Mapping[str, Any],
        args: Record,
        rows: _Rows,
        exchanges: Collection[tuple[Mapping[str, Any], Response]],
    ) -> Reference:
        """Return the reference of an undo that has no known id. `exchanges` are the calls so far."""
        values = dict(leaves(plain(fields)))
        rows = rows if undo.operation.is_update else self._unclaimed
        steps = [row for row in rows.values() if row["operation"] in undo.operation.undoes]
        if (unknown := self._unknown_id(steps, values, exchanges)) is not None:
            return Reference(unknown, is_named=True)
        if self._is_activities:
            return Reference(self._closest(undo, steps, args), is_named=False)
        for row in reversed(steps):
            given = dict(leaves(row["arguments"]))
            shared = given.keys() & values.keys()
            if all(given[name] == values[name] for name in shared) and bool(shared or not values):
                return Reference(row[REF], is_named=False)
        # None means that the undo names nothing, like that of a failed step, which has returned no id.
        return Reference(None if None in fields.values() else _argument_as_id(steps, values), is_named=False)

    def by_handle(self, undo: Endpoint, handles: Collection[object], guess: Reference) -> Reference:
        """Return the reference of an undo such as `server.delete()`, or else the `guess`."""
        steps = [step for step in self._steps if step.operation in undo.operation.undoes and step.keys]
        own = [step for step in steps if any(step.has_returned(handle) for handle in handles)]
        if not own or undo.operation.is_update:
            return guess
        value = own[-1].ref or guess.value
        return Reference(value, is_named=False, steps=tuple(own))

    def _unknown_id(
        self,
        rows: list[Record],
        values: Mapping[str, str],
        exchanges: Collection[tuple[Mapping[str, Any], Response]],
    ) -> str | None:
        """Return the id with which an undo names its object, if no call of this run took or returned it."""
        refs = [str(row[REF]) for row in rows if row[REF] is not None]
        ids = [
            value
            for name, value in values.items()
            if LIKE_AN_ID.fullmatch(value) and not self.is_amount(name)
        ]
        if not refs or not ids:
            return None
        known = words_of([(plain(fields), plain(response.decoded())) for fields, response in exchanges])
        known |= words_of(self._activities)
        if (attempt := current_attempt.get()) is not None:
            known |= words_of(attempt.workflow_id)
        unknown = [value for value in ids if not mentions(known, value)]
        # A bare number or UUID may be anything, such as an amount or a key. `hold_999` is like `hold_1`.
        forms = {form for form in map(without_numbers, refs) if any(map(str.isalpha, form))}
        for value in unknown:
            if without_numbers(value) in forms or (self._is_activities and len(values) == 1):
                return value
        return None

    def _closest(self, undo: Endpoint, rows: list[Record], args: Record) -> str | None:
        """Return the reference of the step whose arguments are most like those of a compensating activity."""
        if not rows:
            return None
        closest = max(reversed(rows), key=lambda row: likeness(row["arguments"], args))
        requested = (step for name, step in self._activities if name in undo.operation.undoes)
        if any(likeness(step, args) > likeness(closest["arguments"], args) for step in requested):
            return NOTHING_LEFT  # it is meant for a step that failed, or that is compensated already
        return None if closest[REF] is None else str(closest[REF])


def claimed_row(undo: Operation, args: Record, rows: _Rows) -> str | None:
    """Return the key of the row to which the recorded reference of an undo points."""
    ref = args[str(undo.ref)]
    keys = [
        key
        for key, row in rows.items()
        if row["operation"] in undo.undoes and row[REF] == ref and undo.name not in row.get(PARTS_DONE, ())
    ]
    if ref is None:  # only the arguments tell such rows apart
        keys.sort(key=lambda key: likeness(rows[key]["arguments"], args))
    return keys[-1] if keys else None


def _lists_in(value: object) -> Iterator[list[object]]:
    """Yield the lists of plain values in a request."""
    if isinstance(value, list) and not any(isinstance(one, dict | list) for one in value):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _lists_in(inner)


def _whole_or_part(step: ObservedStep, undo: Terms) -> ObservedStep:
    """Return the step that created an object, if an undo that fits a later change of it removes all of it."""
    whole = step.part_of
    return whole if whole and whole.keys and whole.is_removed_by(undo) and not undo.amounts else step


def _is_named(step: ObservedStep, reference: Reference, undo: Terms) -> bool:
    """Whether an undo has the reference of a step. A refused `POST /accounts/7/debit` has it in its path."""
    if step.keys:
        return step.ref == reference.value
    return any(step.terms.names[path] == reference.value for path in undo.shared_names(step.terms))


def _reversed_by(sent: object, terms: Terms, steps: list[ObservedStep]) -> list[ObservedStep]:
    """Return the steps that a call of the same operation goes against, by its sign or another argument.

    `post(300, kind="out")` is undone by `post(-300, kind="out")` or by `post(300, kind="in")`.
    """
    negated = [step for step in steps if terms.negates(step.terms)]
    return negated or [step for step in steps if without_amounts(step.fields) != without_amounts(sent)]


def _measure(step: ObservedStep, undo: Endpoint, terms: Terms) -> str | None:
    """Return the argument of an undo that holds the amount of its step. It has the same name in both."""
    if undo.is_upsert or undo.route.method in {"PUT", "DELETE"}:
        return None  # `DELETE /holds/7?quantity=2` changes nothing when it is repeated
    if any(len(write.undos) > 1 for write in undo.undoes):
        return None  # `refund(amount=5); reverse_entry(amount=5)` together give back 5, not 10
    shared = [name for name in terms.amounts if step.has_amount(name)]
    if step.measure is not None:
        return step.measure if step.measure in shared else None
    # After `buy(price=5, quantity=3)`, `take_back(price=5, quantity=1)` gives back a part of the quantity.
    differing = [name for name in shared if step.due(name, terms.amounts[name]) != terms.amounts[name]]
    return next(iter(differing or shared), None)


def _argument_as_id(rows: list[Record], values: Mapping[str, str]) -> str | None:
    """Return an argument of a step that its undo passes in another field, instead of the step's reference."""
    if any(row[REF] is None for row in rows):
        return None
    for row in reversed(rows):
        given = dict(leaves(row["arguments"]))
        for name, value in values.items():
            if name not in given and value in given.values():
                return value
    return None
