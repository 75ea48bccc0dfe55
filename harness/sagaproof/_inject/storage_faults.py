"""Faults in the saga's own durable stores: refused writes, and lost, torn or corrupted records."""

import os
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, NoReturn

from sagaproof._inject.process import Process
from sagaproof._model.event import RecordDamaged, StoreWrite
from sagaproof._model.fault import Application, Damage, Fault, Observed
from sagaproof._model.operation import STORE_HOOKS, EffectClass, Operation
from sagaproof._model.point import Point
from sagaproof._world.world import World

Hook = Callable[[Any], object]

_CRASH_AT_ONCE: Final = frozenset({Damage.TORN, Damage.FOREIGN})
"""Kinds of damage after which the process does not continue."""


def _no_snapshot() -> None:
    return None


def _unchanged(error: OSError) -> BaseException:
    return error


@dataclass(frozen=True, slots=True)
class Store:
    """Functions that damage a store, for `world.durable(write, store=...)`.

    A kind of damage whose function is None is not tried. The function is called directly after the write,
    or later with no other write in between, and receives the return value of `before`.

    Attributes:
        before: Called before a write that will be damaged, typically to take a snapshot.
        lose: Removes the last write, like a disk that acknowledged it without persisting it.
        tear: Leaves a part of the last write.
        garble: Corrupts the last write.
        outdate: Replaces the last write with what another version of the code would have written.
        fails: Converts an `OSError` to the exception that the store raises when it refuses a write.
    """

    before: Callable[[], Any] = _no_snapshot
    lose: Hook | None = None
    tear: Hook | None = None
    garble: Hook | None = None
    outdate: Hook | None = None
    fails: Callable[[OSError], BaseException] = _unchanged

    @property
    def hooks(self) -> tuple[str, ...]:
        """The kinds of damage that have a function."""
        return tuple(name for name in STORE_HOOKS if getattr(self, name) is not None)

    def harm(self, hook: str, before: Any) -> None:
        """Damage what was written since `before`, with the function named `hook`."""
        damage: Hook | None = getattr(self, hook)
        assert damage is not None
        damage(before)


NO_HOOKS = Store()
"""A store that can only refuse a write."""


class Write(NamedTuple):
    """A write that is about to be made. `before` is the result of `Store.before`."""

    point: Point
    record: object
    fault: Fault | None
    site: str
    store: Store
    before: Any = None

    @property
    def is_applied(self) -> bool:
        """Whether the write is to be made at all."""
        return self.fault is None or self.fault.applied is Application.YES


class StorageFaults:
    """Numbers the durable writes of one saga and applies their faults.

    A record that will be lost stays readable until the process dies, as it would in the page cache. The
    process dies after the next call that may have an effect, or before the next write: a later record that
    survived would leave a hole, which is a different fault.
    """

    def __init__(self, world: World, process: Process) -> None:
        self.write_counts: dict[str, int] = {}
        self.was_damaged = False
        self.error_at: Point | None = None
        """The last write that a store refused."""
        self._world = world
        self._process = process
        self._pending: Write | None = None
        """The write whose damage comes with a crash that has not happened yet."""

    def next_point(self, operation: Operation) -> Point:
        """Return the point of a new write. Crashes first if an earlier record is to be lost."""
        if self._pending is not None and _is_lost(self._pending):
            self.crash(self._pending.point)
        n = self.write_counts[operation.full] = self.write_counts.get(operation.full, 0) + 1
        return Point(operation.full, n, 1, self._process.restarts)

    def after_write(self, write: Write, *, stored: bool) -> None:
        """Log a write, then crash or raise the store's error if its fault says so.

        A write that another thread completed while the process died is logged too, because the next process
        will find it.
        """
        point, fault = write.point, write.fault
        if not stored:
            self._process.raise_if_dead()
        name = None if fault is None else fault.name
        self._world.log.append(
            StoreWrite(self._world.clock.elapsed, point, write.record, stored, write.site, name)
        )
        self._process.raise_if_dead()
        if (fault is not None and fault.learnt is Observed.DEATH) or (stored and self._pending is not None):
            self.crash(point)
        if fault is None:
            return
        if stored and fault.harm is not None:
            self._pending = write
            if fault.harm is not Damage.LOST:
                self._damage(write)
            if fault.harm in _CRASH_AT_ONCE:
                self.crash(point)
        if fault.errno is not None and stored is write.is_applied:
            self.error_at = point
            raise write.store.fails(OSError(fault.errno, os.strerror(fault.errno)))

    def after_call(self, operation: Operation, point: Point) -> None:
        """Crash if a record is to be lost and this call may have had an effect."""
        if self._pending is not None and _is_lost(self._pending) and operation.cls > EffectClass.READ:
            self.crash(point)

    def lose_unsynced(self) -> None:
        """Remove the record that is to be lost. Called when the process dies or ends."""
        write, self._pending = self._pending, None
        if write is not None and _is_lost(write):
            self._damage(write)

    def crash(self, point: Point) -> NoReturn:
        """Crash the process, and lose the record that was not persisted."""
        self.lose_unsynced()
        self._process.die(point)

    def _damage(self, write: Write) -> None:
        fault = write.fault
        assert fault is not None
        assert fault.harm is not None
        assert fault.trait is not None
        write.store.harm(fault.trait, write.before)
        self.was_damaged = True
        self._world.log.append(RecordDamaged(self._world.clock.elapsed, write.point, fault.harm.value))


def _is_lost(write: Write) -> bool:
    return write.fault is not None and write.fault.harm is Damage.LOST
