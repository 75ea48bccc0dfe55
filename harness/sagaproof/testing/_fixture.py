"""Create fresh instances of a system under test, call them, and compare their states."""

import copy
import json
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from sagaproof._model.diff import Difference, differences
from sagaproof._model.effect import Binding
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.reversal import Reversals
from sagaproof._world.delivery import Delivery, Handled
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof._world.world import World
from sagaproof.testing._report import ContractBroken, Scorecard


class State(NamedTuple):
    """A deep copy of a system's rows and other plain data. It reveals changes made in place."""

    rows: dict[str, dict[str, Any]]
    own: dict[str, Any]
    keys: dict[str, Any]

    @classmethod
    def of(cls, system: System) -> State:
        """Return the current state of a system."""
        rows = {table.name: table.rows for table in system.tables}
        return cls(*copy.deepcopy((rows, _own(system), system.keys.entries)))

    @property
    def but_keys(self) -> tuple[object, object]:
        """The state without the idempotency keys."""
        return self.rows, self.own

    def touched_since(self, before: State) -> set[tuple[str, str]]:
        """Return the table and key of each row that was changed, added or removed."""
        return {
            (table, key)
            for table, rows in self.rows.items()
            for key in rows.keys() | before.rows[table].keys()
            if rows.get(key) != before.rows[table].get(key)
        }


class _Bare(System):
    """A system with only the attributes of the base class."""

    name = "bare"


_OF_THE_BASE = frozenset(vars(_Bare()))


def _own(system: System) -> dict[str, Any]:
    """Return the plain data among the attributes that a subclass added."""
    return {
        name: value
        for name, value in vars(system).items()
        if name not in _OF_THE_BASE and not isinstance(value, Table) and _is_plain(value)
    }


def _is_plain(value: object) -> bool:
    if isinstance(value, Mapping):
        return all(_is_plain(k) and _is_plain(v) for k, v in value.items())
    if isinstance(value, str | bytes | int | float | None):
        return True
    return isinstance(value, Collection) and all(_is_plain(item) for item in value)


class Instance:
    """One instance of a system in its own world. Each call to it is tested against the general rules."""

    def __init__(self, make: Callable[[], System], setup: Callable[[System], None], score: Scorecard) -> None:
        self.system = make()
        self.world = World([self.system])
        self._score = score
        self._calls = 0
        setup(self.system)
        self._check_invariants("after the set-up")

    def state(self) -> State:
        """The current state of the system."""
        return State.of(self.system)

    def differences(self) -> list[Difference]:
        """The net changes of all calls so far."""
        world = self.world
        settled = Reversals(world.standing.effects, world.operations, world.tables, {}).settled_rows
        found = differences(world.log, world.tables, ())
        return [one for one in found if (one.system, one.table, one.key) not in settled]

    def look_up(self, operation: str, key: str) -> Mapping[str, Any]:
        """Look an idempotency key up."""
        response = self.call("lookup", {"operation": operation, "key": key}).body
        assert isinstance(response, Mapping)
        return response

    def call(
        self,
        operation: str,
        args: Mapping[str, Any],
        *,
        key: str | None = None,
        target_key: str | None = None,
    ) -> Handled:
        """Deliver a call, and test the rules that hold for every call."""
        described = self.system.operations()[operation]
        where = f"{described.full}({_text(args if target_key is None else {'by_key': target_key})})"
        state = self.state()
        rows = {table.name: dict(table.rows) for table in self.system.tables}
        handled = self._deliver(
            described, Delivery(operation, copy.deepcopy(dict(args)), key, None, target_key), where
        )
        self._score.called.add(operation)
        self._score.require(
            rows == state.rows,
            "rows-replaced",
            f"{where} changed the row {_first_difference(state.rows, rows)} in place",
            advice="Write with Table.put or Table.patch: a snapshot shares its rows.",
        )
        self._check_changes(described, handled, state, where)
        self._check_response(described, args, handled, where)
        self._check_invariants(f"after {where}")
        return handled

    def write_concurrently(self, kind: str) -> None:
        """Make a concurrent write to the object of the latest effect, and test the invariants."""
        effect = self.world.standing.effects[-1]
        self.system.meanwhile(kind, effect)
        self._check_invariants(f"when the effect of {effect.full} is {kind} by another writer")

    def do_half(self, operation: str, args: Mapping[str, Any], key: str) -> Handled:
        """Apply only the first half of the items of a bulk call."""
        described = self.system.operations()[operation]
        items = args[str(described.bulk)]
        half = (len(items) + 1) // 2
        whole = Delivery(operation, copy.deepcopy(dict(args)), key if described.keyed else None)
        smaller = whole._replace(args={**whole.args, str(described.bulk): items[:half]})
        self._calls += 1
        handled = self.world.deliver_part(self.system, whole, (smaller, items[half:]), self._calls, None)
        self._check_invariants(f"after {described.full} was partly applied")
        return handled

    def _deliver(self, described: Operation, delivery: Delivery, where: str) -> Handled:
        active = self.world.standing
        if delivery.target_key is None:
            binding = active.bind(described, delivery.args)
        else:
            targets = (e for e in reversed(active.effects) if e.key == delivery.target_key)
            binding = next((Binding(e.call, e.id) for e in targets), None)
        self._calls += 1
        try:
            return self.world.deliver(self.system, delivery, self._calls, binding)
        except Exception as error:  # noqa: BLE001  # an operation of a user's may raise anything
            cause = error.__cause__ if error is self.world.error and error.__cause__ else error
            raise ContractBroken(
                f"raised {cause!r} where it should refuse",
                rule="refuses-properly",
                where=where,
                advice="Raise Refusal(status, code, message): anything else would end the run.",
            ) from cause

    def _check_changes(self, described: Operation, handled: Handled, before: State, where: str) -> None:
        after = self.state()
        missed = sorted(
            after.touched_since(before) - {(change.table, change.key) for change in handled.changes}
        )
        self._score.require(
            not missed,
            "writes-through-tables",
            f"{where} changed {missed and '.'.join(missed[0])} without recording it",
            advice="Write with Table.put, Table.patch and Table.drop, never into Table.rows.",
        )
        if not handled.ok:
            self._score.require(
                400 <= handled.status < 500,
                "refuses-properly",
                f"{where} was refused with {handled.status}",
                advice="Refuse with 400 to 499; server errors are injected by plans.",
            )
            self._score.require(
                before.but_keys == after.but_keys,
                "refused-changes-nothing",
                f"{where} was refused ({handled.status} {handled.code}) and yet changed the system",
                advice="Keep all state in tables: their writes are rolled back when a call is refused.",
            )
        if described.cls is EffectClass.READ:
            self._score.require(
                before == after and not handled.changes,
                "reads-change-nothing",
                f"{where} is a read and changed the system",
                advice="Give it an effect class that writes, or remove the write.",
            )

    def _check_response(
        self, described: Operation, args: Mapping[str, Any], handled: Handled, where: str
    ) -> None:
        rows = {table.name: table.rows for table in self.system.tables}
        for what, value in (("the result", handled.body), ("a row", rows)):
            self._score.require(
                _is_json(value),
                "json",
                f"{what} of {where} does not survive a JSON round trip: {value!r:.200}",
                advice="Use dicts with text keys, lists, text, numbers, true, false and None.",
            )
        self._check_money(args, handled, where)
        if handled.ok and described.ref is not None and described.cls > EffectClass.READ and args:
            self._score.require(
                _named(described.ref, args, handled.body) is not None,
                "ref-answered",
                f"{where} has ref={described.ref!r}, which is neither in its arguments nor in its result",
                advice="Return the id, or name the right field in ref=.",
            )

    def _check_money(self, args: Mapping[str, Any], handled: Handled, where: str) -> None:
        operations = self.system.operations().values()
        fields = {operation.amount for operation in operations if operation.amount}
        records: list[Any] = [row for table in self.system.tables for row in table.rows.values()]
        records += [args, handled.body] if handled.ok else []
        for record in records:
            for field in fields & set(record if isinstance(record, Mapping) else ()):
                self._score.require(
                    record[field] is None or record[field].__class__ is int,
                    "whole-money",
                    f"{field} is {record[field]!r} after {where}",
                    advice="Store and return money as an integer number of minor units.",
                )

    def _check_invariants(self, when: str) -> None:
        broken = next(iter(self.system.broken()), None)
        self._score.require(
            broken is None,
            "invariants-hold",
            f"{broken and f'{broken[0]}: {broken[1]}'} {when}",
            advice="Correct the operation, or the invariant if it asks for too much.",
        )


def _is_json(value: object) -> bool:
    try:
        return bool(json.loads(json.dumps(value, allow_nan=False)) == value)
    except TypeError, ValueError:
        return False


def _named(field: str, args: Mapping[str, Any], body: object) -> object:
    found = args.get(field)
    return body.get(field) if found is None and isinstance(body, Mapping) else found


def _first_difference(one: Mapping[str, Mapping[str, Any]], other: Mapping[str, Mapping[str, Any]]) -> str:
    found = (f"{t}[{k}]" for t, rows in one.items() for k in rows if rows[k] != other[t].get(k))
    return next(found, "")


def _text(args: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}={value!r:.60}" for name, value in args.items())


Args = Mapping[str, Any]


@dataclass(frozen=True)
class Subject:
    """Creates instances of the system under test, and holds the example arguments."""

    make: Callable[[], System]
    setup: Callable[[System], None]
    examples: Mapping[str, Args]
    score: Scorecard

    @cached_property
    def operations(self) -> Mapping[str, Operation]:
        """Its operations by name."""
        return self.make().operations()

    def instance(self) -> Instance:
        """Return a new instance after the set-up."""
        return Instance(self.make, self.setup, self.score)

    def prepared(self, name: str) -> tuple[Instance, dict[str, Any]]:
        """Return a new instance in which `name` can be called, and the arguments.

        An undo without an example gets an effect to undo first.
        """
        instance = self.instance()
        if name in self.examples:
            return instance, copy.deepcopy(dict(self.examples[name]))
        operation = self.operations[name]
        forward = next(target for target in operation.undoes if target in self.examples)
        handled = self.forward(instance, forward)
        return instance, {str(operation.ref): self.reference(forward, handled)}

    def forward(self, instance: Instance, name: str, *, key: str | None = None) -> Handled:
        """Call an operation with its example. It must succeed, and a write must change something."""
        return self.accepted(instance, name, self.examples[name], key=key)

    def accepted(self, instance: Instance, name: str, args: Args, *, key: str | None = None) -> Handled:
        """Call an operation with arguments that it must accept."""
        handled = instance.call(name, args, key=key)
        operation = self.operations[name]
        self.score.require(
            handled.ok,
            "example-accepted",
            f"{operation.full} refused its example: {handled.body!r}",
            advice=f"Create what it needs in setup=, or fix examples[{name!r}].",
        )
        self.score.require(
            operation.cls is EffectClass.READ or handled.changes,
            "example-accepted",
            f"the example of {operation.full} changes nothing, so it cannot be checked",
            advice=f"Choose examples[{name!r}] such that a row is different afterwards.",
        )
        return handled

    def reference(self, name: str, handled: Handled) -> Any:
        """Return the arguments by which an undo finds the effect of this call."""
        ref = str(self.operations[name].ref)
        found = self.examples[name].get(ref)
        return handled.body.get(ref) if found is None and isinstance(handled.body, Mapping) else found
