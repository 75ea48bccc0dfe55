"""Track the effects that are not compensated, and find the one that a new call is meant to undo."""

from collections.abc import Iterable, Iterator, Sequence

from sagaproof._model.effect import Binding, Change, Effect, Record, likeness
from sagaproof._model.fault import FORWARDED
from sagaproof._model.operation import ANY_FIELD, Operation


class ActiveEffects:
    """The effects of a run, indexed so that an undo can be bound to its target before it is applied."""

    __slots__ = ("_by_field", "_by_ref", "_by_row", "_parts_left", "_passed", "_undone", "effects")

    def __init__(self) -> None:
        self.effects: list[Effect] = []
        self._by_ref: dict[tuple[str, str, str | None], list[Effect]] = {}
        self._by_field: dict[tuple[str, str, str, str], list[Effect]] = {}
        self._by_row: dict[tuple[str, str], Effect] = {}
        self._undone: set[int] = set()
        self._passed: set[int] = set()
        self._parts_left: dict[int, set[str]] = {}
        """For each effect whose compensation takes several calls, the operations that it still needs."""

    def add(
        self, effect: Effect, operation: Operation, *, is_undo: bool = False, is_partial: bool = False
    ) -> None:
        """Add an effect. If it undoes another one, that one is no longer active, unless it `is_partial`.

        The undo of an update that changed nothing has no effect to refer to, so only `is_undo` marks it.
        It is no step, and a later restore is never bound to it.
        """
        self.effects.append(effect)
        self._by_ref.setdefault((effect.system, effect.operation, effect.ref), []).append(effect)
        if FORWARDED in operation.traits and effect.undoes is None:
            self._by_row.update(((effect.system, one.key), effect) for one in effect.changes if one.after)
        is_undo_of_no_op = is_undo and effect.undoes is None
        if operation.restores is not None and not is_undo_of_no_op:
            table, field = operation.restores
            for change in effect.changes:
                if change.table == table:
                    at = (effect.system, table, change.key, field)
                    self._by_field.setdefault(at, []).append(effect)
        if operation.undo_parts:
            self._parts_left[effect.id] = set(operation.undo_parts)
        if effect.undoes is not None and not is_partial:
            self._undone.add(effect.undoes)
            self._parts_left.get(effect.undoes, set()).discard(effect.operation)

    def bind(self, operation: Operation, args: Record) -> Binding | None:
        """Return the target of an undo, by its explicit reference or else by the value that it restores."""
        if operation.undoes and operation.ref is not None:
            ref = args.get(operation.ref)
            found = self._by_reference(operation, None if ref is None else str(ref), args)
            return None if found is None else Binding(found.call, found.id)
        if operation.restores is not None and operation.ref is not None:
            written = self._by_value(operation, args)
            return None if written is None else Binding(written.call, written.id, certain=False)
        return None

    def bind_row(self, system: str, row: str | None) -> Binding:
        """Return the step that wrote a row of an observed service as the target of an undo."""
        step = None if row is None else self._by_row.get((system, row))
        return Binding(None, None) if step is None else Binding(step.call, step.id)

    def updates(self, system: str, table: str) -> Iterator[tuple[Effect, Change]]:
        """Yield the active updates of any field with their change, for each row the likeliest first."""
        for at, effects in self._by_field.items():
            key = at[2]
            if at == (system, table, key, ANY_FIELD):
                for effect in self._restorable(effects):
                    yield from ((effect, one) for one in effect.changes if one[:2] == (table, key))

    def note_restore(self, target: int) -> None:
        """Record that a rollback has got to an update, and so has passed the later ones of its object."""
        update = self.effects[target]
        alike = self._by_ref[update.system, update.operation, update.ref]
        self._passed.update(effect.id for effect in alike if effect.id >= target)

    def had_value(self, operation: Operation, args: Record) -> bool:
        """Return whether an update sets a field to a value that it had before an earlier one."""
        if operation.restores is None or operation.field_to_restore is None:
            return False
        table, field = operation.restores
        key = str(args.get(operation.ref or ""))
        updates = self._by_field.get((operation.system, table, key, field), ())
        return any(_before(update, table, key, field) == args.get(field) for update in updates)

    def has_value(self, operation: Operation, args: Record) -> bool:
        """Return whether an update sets a field to the value that the latest one has given it."""
        if operation.restores is None or operation.field_to_restore is None:
            return False
        table, field = operation.restores
        updates = self._by_field.get((operation.system, table, str(args.get(operation.ref or "")), field))
        return bool(updates and updates[-1].args.get(field) == args.get(field))

    def of_call(self, call: int) -> Effect | None:
        """Return the latest effect of a logical call, if any."""
        return next((e for e in reversed(self.effects) if e.call == call), None)

    def _by_reference(self, operation: Operation, ref: str | None, args: Record) -> Effect | None:
        candidates: list[Effect] = []
        for target in operation.undoes:
            candidates += self._by_ref.get((operation.system, target, ref), ())
        if ref is None:  # only the arguments tell such effects apart
            active = [effect for effect in candidates if effect.id not in self._undone]
            if active:
                return max(active, key=lambda effect: (likeness(effect.args, args), effect.id))
        return self._latest(sorted(candidates, key=_id), operation.name)

    def _by_value(self, operation: Operation, args: Record) -> Effect | None:
        assert operation.restores is not None
        table, field = operation.restores
        key = str(args.get(operation.ref or ""))
        wrote = self._by_field.get((operation.system, table, key, field), ())
        new = args.get(field)
        return next((e for e in self._restorable(wrote) if _before(e, table, key, field) == new), None)

    def _restorable(self, updates: Sequence[Effect]) -> list[Effect]:
        """Return the active updates, the latest first, but steps before undos.

        If a value recurs, restoring it may also look like reverting the previous undo, or like undoing a step
        that the rollback has passed already, as it does if the outcome of that step is unknown.
        """
        active = [effect for effect in reversed(updates) if effect.id not in self._undone]
        return sorted(active, key=lambda effect: (effect.undoes is not None, effect.id in self._passed))

    def _latest(self, effects: Iterable[Effect], undo: str) -> Effect | None:
        """Return the latest active effect, or else the latest, so that a double undo is recognized."""
        last = None
        for effect in effects:
            if last is None or self._needs(effect, undo) or not self._needs(last, undo):
                last = effect
        return last

    def _needs(self, effect: Effect, undo: str) -> bool:
        return effect.id not in self._undone or undo in self._parts_left.get(effect.id, ())


def _id(effect: Effect) -> int:
    return effect.id


def _before(effect: Effect, table: str, key: str, field: str) -> object:
    for change in effect.changes:
        if change.table == table and change.key == key:
            return None if change.before is None else change.before.get(field)
    return None
