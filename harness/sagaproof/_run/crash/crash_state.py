"""All that a new process can come upon: two runs with the same go on alike, whatever led there.

It holds the rows and keys of the systems, what was written into stores of the saga's own, the leases of its
journal, the files in the folder of the run, what is still on its way, and which faults last. Moments are left
out, but for the seconds that have passed. Only a hash of it is kept: a campaign holds one for each of its
runs, and processes hand it on.
"""

from __future__ import annotations

import marshal
from collections.abc import Callable, Hashable, Iterator
from hashlib import blake2b
from typing import Any

from sagaproof._inject.gate import Gate
from sagaproof._model.event import Applied, Noted, Spoiled
from sagaproof._model.fault import Harm
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof._world.world import World

__all__ = ["crash_state"]


def crash_state(
    world: World, gate: Gate, kept: Callable[[], Hashable] = tuple, *, repeats: bool = False
) -> bytes | None:
    """The hash of the state at a restart; None if a fault is still to come, or nothing was written durably.

    A saga that keeps what it needs where nobody looks would seem to be in the same state when it is not.
    `kept` reads what is known of its stores besides what was written into them through the gate, `repeats`
    says whether the agent asks for the same more than once.
    """
    spoiled = {event.point: event.harm for event in world.log if isinstance(event, Spoiled)}
    written = [
        (e.point.operation, e.record, spoiled.get(e.point))
        for e in world.log
        if isinstance(e, Noted) and e.kept and spoiled.get(e.point) != Harm.LOST
    ]
    if not written or not all(gate.injected.values()):
        return None
    found = (
        gate.process.restarts,
        int(world.clock.elapsed),
        world.clock.skew,
        written,
        kept(),
        [_system(system) for system in world.systems.values()],
        [*_effects(world)],
        world.ids.state(),
        gate.pending(repeats=repeats),
    )
    return blake2b(_bytes(found), digest_size=16).digest()


def _bytes(found: Any) -> bytes:
    """The same for equal values. What holds more than plain ones is made into text, which takes longer."""
    try:
        return marshal.dumps(found, 2)  # from version 3 on it matters which of them are one object
    except ValueError:
        return repr(found).encode(errors="surrogatepass")


def _system(system: System) -> tuple[object, ...]:
    """Its rows and keys as they are: bytes are made of all at once, for that is what costs."""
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
