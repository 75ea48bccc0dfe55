"""Fingerprint everything that a restarted process can find, for `History.crash_state`.

It covers the rows and keys of the systems, the durable writes, the journal's leases, the files in
`world.path`, delayed deliveries and lasting faults. Of time, only the elapsed seconds count. Only a hash is
kept, because it is sent between processes. Tests use it to compare simulated with real crashes.
"""

import marshal
from collections.abc import Callable, Hashable, Iterator
from hashlib import blake2b
from typing import Any

from sagaproof._inject.gate import Gate
from sagaproof._model.event import Applied, RecordDamaged, StoreWrite
from sagaproof._model.fault import Damage
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof._world.world import World


def restart_state(
    gate: Gate, stored: Callable[[], Hashable] = tuple, *, repeats: bool = False
) -> bytes | None:
    """Return the hash, or None if a fault is still to come or nothing was written durably.

    Without durable writes the saga may keep its state where we cannot see it, so different states would look
    equal. `stored` describes the stores beyond the writes that passed the gate. `repeats` says whether the
    agent requests the same call more than once.
    """
    world = gate.world
    damaged = {event.point: event.harm for event in world.log if isinstance(event, RecordDamaged)}
    written = [
        (e.point.operation, e.record, damaged.get(e.point))
        for e in world.log
        if isinstance(e, StoreWrite) and e.kept and damaged.get(e.point) != Damage.LOST
    ]
    if not written or not all(gate.injected.values()):
        return None
    found = (
        gate.actor.process.restarts,
        int(world.clock.elapsed),
        world.clock.skew,
        written,
        stored(),
        [_system(system) for system in world.systems.values()],
        [*_effects(world)],
        world.ids.state(),
        gate.pending(repeats=repeats),
    )
    return blake2b(_bytes(found), digest_size=16).digest()


def _bytes(found: Any) -> bytes:
    """Serialize equal values to equal bytes. `marshal` is faster than `repr`, but takes only plain values."""
    try:
        return marshal.dumps(found, 2)  # later versions depend on object identity
    except ValueError:
        return repr(found).encode(errors="surrogatepass")


def _system(system: System) -> tuple[object, ...]:
    """Return the rows and keys without copying them."""
    tables = [(table.name, _rows(table)) for table in system.tables if table.rows]
    keys = [(key, e.state, e.operation, e.args, e.status) for key, e in system.keys.entries.items()]
    return (system.name, tables, keys)


def _rows(table: Table) -> object:
    volatile = table.info.volatile
    if not volatile:
        return table.rows
    return {
        key: {name: value for name, value in row.items() if name not in volatile}
        for key, row in table.rows.items()
    }


def _effects(world: World) -> Iterator[tuple[object, ...]]:
    for event in world.log:
        if isinstance(event, Applied):
            effect = event.effect
            yield (effect.full, effect.ref, effect.key, effect.undoes, event.late)
