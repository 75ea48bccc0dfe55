"""Reversals that leave rows behind: balanced entries, deleted resources and withdrawn escalations."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from sagaproof._model.changes import is_gone
from sagaproof._model.effect import Amount, Effect, Record
from sagaproof._model.event import Applied, Event, Wrote
from sagaproof._model.fault import FORWARDED
from sagaproof._model.operation import UPDATE, EffectClass, Operation, TableInfo
from sagaproof._words import is_closed_status


def closed_by(
    case: Effect, later: Iterable[Event], tables: Mapping[tuple[str, str], TableInfo]
) -> Effect | None:
    """The effect among `later` events that closed a case for good, unless a person wrote to it first."""
    rows = {(change.table, change.key) for change in case.changes if change.before is None}
    closing = None
    for event in later:
        if isinstance(event, Wrote) and event.system == case.system:
            if closing is None and (event.change.table, event.change.key) in rows:
                return None
        elif isinstance(event, Applied) and event.effect.system == case.system:
            effect = event.effect
            for change in effect.changes:
                if (change.table, change.key) in rows:
                    info = tables[case.system, change.table]
                    if _is_closed(info, change.before) != _is_closed(info, change.after):
                        closing = effect if _is_closed(info, change.after) else None
            if effect.undoes == case.id:
                closing = effect
    return closing


def _is_closed(info: TableInfo, row: Record | None) -> bool:
    if row is None or is_gone(info, row):
        return True
    states = (str(row.get(field)).lower() for field in ("status", "state"))
    flags = (field for field, value in row.items() if value is True)
    return any(map(is_closed_status, (*states, *flags)))


type RowKey = tuple[str, str, str]
"""A row by system, table and key."""


def whole_amount(effect: Effect, undos: Sequence[Effect]) -> Amount | None:
    """The amount of an effect without its sign, as the effect or else its undos state it."""
    stated = (effect.amount, *(undo.out_of for undo in reversed(undos)))
    return next((max(amount, -amount) for amount in stated if amount is not None), None)


def amount_left(effect: Effect, undos: Sequence[Effect]) -> Amount | None:
    """The part of an amount that these undos leave; negative if they exceed it, None if any is unknown.

    Signs are ignored, because services differ in which of an entry and its reversal is negative.
    """
    amounts = [max(undo.amount, -undo.amount) for undo in undos if undo.amount is not None]
    whole = whole_amount(effect, undos)
    if whole is None or len(amounts) < len(undos):
        return None
    return whole - sum(amounts)


def is_complete(effect: Effect, undos: Sequence[Effect], operations: Mapping[str, Operation]) -> bool:
    """Whether these undos include every call of an effect's compensation, and cover its amount if known."""
    made = {undo.operation for undo in undos}
    if not made or not made.issuperset(operations[effect.full].undo_parts):
        return False
    return (amount_left(effect, undos) or 0) <= 0


class Reversals:
    """The undos of each effect by id, and the rows that no longer count, with the id of their undo.

    `restores` has the restore after which nothing is left of an update, by the id of that update. `named` are
    the calls whose binding `is_named`.
    """

    def __init__(
        self,
        effects: Sequence[Effect],
        operations: Mapping[str, Operation],
        tables: Mapping[tuple[str, str], TableInfo],
        restores: Mapping[int, Effect],
        named: Container[int] = (),
    ) -> None:
        self._effects = effects
        self._operations = operations
        self._tables = tables
        self.undone_by: dict[int, list[Effect]] = {}
        self.settled_rows: dict[RowKey, int] = {}
        undos = [one for one in effects if one.undoes is not None and not self._is_restore(one, named)]
        for undo in undos:
            self.undone_by.setdefault(undo.undoes or 0, []).append(undo)
        for target, reversals in self.undone_by.items():
            if self._is_balanced(effects[target], reversals):
                self._settle((effects[target], *reversals), reversals[-1])
        for undo in undos:
            deleted = self._deleted_with(undo)
            self._settle(deleted, undo)
            for effect in deleted:
                self.undone_by.setdefault(effect.id, [undo])
        for update, restore in restores.items():
            self.undone_by.setdefault(update, [restore])

    def _is_restore(self, undo: Effect, named: Container[int]) -> bool:
        operation = self._operations[undo.full]
        return operation.is_update and not operation.alias_of and undo.call not in named

    def _settle(self, effects: Sequence[Effect], undo: Effect) -> None:
        for effect in effects:
            rows = ((effect.system, change.table, change.key) for change in effect.changes)
            # An update of a mock has no row but that of its object, which goes away with the resource.
            for row in rows if UPDATE in self._operations[effect.full].traits else _added(effect):
                self.settled_rows.setdefault(row, undo.id)

    def _is_balanced(self, entry: Effect, reversals: list[Effect]) -> bool:
        """Whether counter-entries cancel a compensable effect exactly."""
        if entry.cls is not EffectClass.COMPENSABLE or entry.undoes is not None:
            return False
        if any(one.id in self.undone_by or not any(_added(one)) for one in reversals):
            return False
        if not is_complete(entry, reversals, self._operations):
            return False
        left = amount_left(entry, reversals)
        return left == 0 if left is not None else len(reversals) == 1 and _numbers_agree(entry, reversals[0])

    def _deleted_with(self, undo: Effect) -> list[Effect]:
        """The effect that created the resource which an undo deletes, and the writes inside that resource.

        Empty if nothing was written inside it.
        """
        if undo.ref is None:
            return []
        earlier = [e for e in self._effects if e.system == undo.system and e.call < undo.call]
        resource = self._resource(undo, earlier)
        if resource is None:
            return []
        # A reference that the caller chose, such as an order number, is shared by writes of all kinds.
        is_chosen = undo.ref in _references(resource.args, self._operations[resource.full].ref)
        refs, inside = set() if is_chosen else {undo.ref}, []
        for effect in earlier:
            is_later = effect.call > resource.call and effect.operation != resource.operation
            if is_later and effect.undoes is None and self._is_inside(effect, undo, refs):
                inside.append(effect)
                refs.update(filter(None, [effect.ref]))
        return [resource, *inside] if inside else []

    def _resource(self, undo: Effect, earlier: list[Effect]) -> Effect | None:
        """The effect whose object an undo deletes. The undo itself may be bound to a write inside it."""
        operation, target = self._operations[undo.full], self._effects[undo.undoes or 0]
        same = [e for e in earlier if e.ref == undo.ref and e.operation in operation.undoes]
        resource = next((e for e in reversed(same) if e.operation == same[0].operation), target)
        if resource.operation == target.operation:
            resource = target
        if FORWARDED in operation.traits:
            return resource if operation.deletes else None
        gone = {
            (undo.system, change.table, change.key)
            for change in undo.changes
            if is_gone(self._tables[undo.system, change.table], change.after)
        }
        return None if gone.isdisjoint(_added(resource)) else resource

    def _is_inside(self, effect: Effect, undo: Effect, refs: set[str]) -> bool:
        """Whether a write goes away with a resource, whose reference and those of its contents are `refs`.

        For observed services the routes tell. Elsewhere a write that refers to the resource may also be a
        payment or a reservation for it, so it must be of class 3, without an amount or an undo of its own.
        """
        deleting, writing = self._operations[undo.full], self._operations[effect.full]
        if FORWARDED in deleting.traits:
            parameter = dict(deleting.deletes).get(effect.operation)
            return parameter is not None and str(effect.args.get(parameter)) == undo.ref
        if effect.cls is not EffectClass.REVERSIBLE or writing.amount or writing.restores:
            return False
        if any(self._is_own_undo(other, writing, deleting) for other in self._operations.values()):
            return False
        if writing.name in deleting.undoes and effect.ref == undo.ref:
            return True
        return not refs.isdisjoint(_references(effect.args, deleting.ref))

    @staticmethod
    def _is_own_undo(other: Operation, writing: Operation, deleting: Operation) -> bool:
        is_by_key = other.name == f"undo_{writing.name}" and other.params == ("key",)  # built into a System
        is_undo = other.system == writing.system and writing.name in other.undoes
        return is_undo and not is_by_key and other.name != deleting.name


def _added(effect: Effect) -> Iterator[RowKey]:
    return ((effect.system, change.table, change.key) for change in effect.changes if change.before is None)


def _numbers_agree(entry: Effect, reversal: Effect) -> bool:
    """Whether no number that both calls take differs: an amount need not be declared as one."""
    pairs = ((value, entry.args.get(name)) for name, value in reversal.args.items())
    return all(
        abs(one) == abs(other)
        for one, other in pairs
        if isinstance(one, int | float) and isinstance(other, int | float)
    )


def _references(args: Mapping[str, object], ref: str | None) -> Iterator[str]:
    """The arguments that may refer to an object: strings, and numbers that are named like an id."""
    for name, value in args.items():
        if isinstance(value, Mapping):
            yield from _references(value, ref)
        elif not isinstance(value, int | float) or name == ref or str(name).lower().endswith("id"):
            yield str(value)
