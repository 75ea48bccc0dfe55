"""Relate the rows that differ at the end of a run to the effects that changed them."""

from collections.abc import Iterable, Mapping, Sequence

from sagaproof._model.diff import Difference, changed_fields
from sagaproof._model.effect import Effect
from sagaproof._model.operation import EffectClass, Operation, TableInfo


class Traces:
    """The fields that differ at the end, by row."""

    def __init__(
        self,
        differences: Iterable[Difference],
        operations: Mapping[str, Operation],
        tables: Mapping[tuple[str, str], TableInfo],
    ) -> None:
        self._operations = operations
        self._tables = tables
        self._fields: dict[tuple[str, str, str], dict[str, int]] = {}
        """For each field, the first effect that can have a part in its difference."""
        for difference in differences:
            row = (difference.system, difference.table, difference.key)
            self._fields.setdefault(row, {})[difference.field] = difference.since

    def shows(self, effect: Effect) -> bool:
        """Return whether something that an effect changed still differs."""
        for change in effect.changes:
            fields = self._fields.get((effect.system, change.table, change.key), {})
            differing = {field for field, since in fields.items() if since <= effect.id}
            if not differing:
                continue
            changed = changed_fields(self._tables[effect.system, change.table], change)
            # The empty name means that the whole row was added or removed, which includes every field.
            is_whole_row = "" in differing or "" in changed
            if changed and (is_whole_row or not differing.isdisjoint(changed)):
                return True
        return False

    def owner_of(self, effect: Effect, remaining: Sequence[Effect]) -> Effect | None:
        """Return the effect whose compensation removes all that is left of this one.

        That is the latest one for the same object, such as the payment of an invoice.
        """
        rows = {
            change.key
            for change in effect.changes
            if (effect.system, change.table, change.key) in self._fields
        }
        for candidate in reversed(remaining):
            if candidate.system != effect.system or rows != {candidate.ref}:
                continue
            # The compensation of an update only restores fields, and leaves the object in place.
            is_update = self._operations[candidate.full].restores is not None
            if not is_update and candidate.cls is not EffectClass.IRREVERSIBLE:
                return candidate
        return None
