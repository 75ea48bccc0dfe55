"""The built-in behaviour of every system: argument validation, and lookup and undo by key."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from sagaproof._model.effect import Record
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._world.keys import KeyEntry
from sagaproof._world.operation import Declared, Refusal, undo_of
from sagaproof._world.table import Table


def check_args(known: Declared, args: Record) -> None:
    """Raise a `Refusal` for arguments that are unknown, missing or of the wrong type."""
    types = known.types
    for name, value in args.items():
        wanted = types.get(name)
        if wanted is None and known.takes_more:
            continue
        if wanted is None:
            raise Refusal(400, "unknown_field", f"{known.operation.full} has no parameter {name!r}")
        if wanted and value.__class__ not in wanted and not _is_one_of(value, wanted):
            one = " or ".join(kind.__name__ for kind in wanted)
            raise Refusal(400, "wrong_type", f"{known.operation.full}: {name} is {value!r}, expected {one}")
    if not known.required <= args.keys():
        missing = min(known.required - args.keys())
        raise Refusal(400, "missing_field", f"{known.operation.full} needs {missing!r}")


def _is_one_of(value: object, wanted: tuple[type, ...]) -> bool:
    """Return whether a value has one of these types. A bool does not count as an int."""
    return isinstance(value, wanted) and value.__class__ is not bool


def revert_writes(tables: Mapping[str, Table], cls: EffectClass, entry: KeyEntry) -> None:
    """Revert the writes of a call, unless it is irreversible or the rows have changed since."""
    if cls is EffectClass.IRREVERSIBLE:
        raise Refusal(409, "irreversible", f"{entry.operation} has been applied and cannot be undone")
    for name, key, before, after in reversed(entry.changes):
        table = tables[name]
        row = table.get(key)
        if before is None:
            if row is not None:
                table.drop(key)
        elif after is None:
            _put_row_back(table, key, before)
        else:
            _put_fields_back(table, key, before, after, entry)


def _put_row_back(table: Table, key: str, before: Record) -> None:
    row = table.get(key)
    if row is None:
        table.put(key, before)
    elif row != before:
        raise _changed_since(f"{table.name} {key} has been recreated")


def _put_fields_back(table: Table, key: str, before: Record, after: Record, entry: KeyEntry) -> None:
    row = table.get(key)
    if row is None:
        raise _changed_since(f"{table.name} {key} no longer exists")
    old = {f: before.get(f) for f in after if before.get(f) != after[f] and f not in table.info.volatile}
    if all(row.get(f) == v for f, v in old.items()):
        return  # already reverted
    clash = [f for f in old if row.get(f) != after[f] or (table.name, key, f) in entry.overwritten]
    if clash:
        raise _changed_since(f"{table.name} {key}: {clash[0]} is now {row.get(clash[0])!r}")
    table.patch(key, **old, **{f: next_version(row) for f in ("version",) if f in row})


def next_version(row: Record) -> int:
    """The version that a row gets with its next write; rows without one start at 1."""
    return int(row.get("version", 0)) + 1


def _changed_since(what: str) -> Refusal:
    return Refusal(409, "changed_since", what)


LOOKUP: Final = "lookup"
"""The built-in operation that reports the state of an idempotency key."""

_UNDO: Final = "undo_"


def _no_function(_self: object, **_args: Any) -> None:
    """Do nothing. `System` implements the built-in operations itself."""


def _look_up_signature(self: object, *, operation: str, key: str) -> None:
    """The parameters of the built-in lookup."""


def built_in(system: str, operations: Mapping[str, Declared]) -> Iterator[Declared]:
    """Return the lookup, and an undo by key for each undoable or irreversible operation without an undo."""
    keyed = [
        d for d in operations.values() if d.operation.keyed and d.operation.cls >= EffectClass.REVERSIBLE
    ]
    for known in keyed:
        described = known.operation
        if described.undoes or undo_of(described.name, operations):
            continue
        name = _UNDO + described.name
        undo = Operation(
            system, name, described.cls, ref="key", undoes=(described.name,), keyed=False, params=("key",)
        )
        yield Declared(undo, _no_function, "", 200, {"key": (str,)}, frozenset({"key"}), takes_if_match=False)
    if keyed and LOOKUP not in operations:
        lookup = Operation(
            system, LOOKUP, EffectClass.READ, keyed=False, params=("operation", "key"),
            traits=frozenset({"primary"}),
        )  # fmt: skip
        types = {"operation": (str,), "key": (str,)}
        yield Declared(
            lookup,
            _look_up_signature,
            "GET /operations/{operation}/{key}",
            200,
            types,
            frozenset(types),
            takes_if_match=False,
        )


def is_built_in_undo(known: Declared) -> bool:
    """Return whether an operation takes only the key of the call that it undoes."""
    return known.fn is _no_function
