"""Track the calls of a saga that are in flight, and let threads or tasks wait for them."""

import threading
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager

from sagaproof.saga._engine.access import current_task
from sagaproof.saga._engine.ports import Latch, Port


class Signal:
    """A condition variable on the saga's lock that works for both threads and tasks."""

    __slots__ = ("_latches", "_lock", "_port")

    def __init__(self, lock: threading.RLock, port: Port) -> None:
        self._lock = lock
        self._port = port
        self._latches: list[Latch] = []

    def subscribe(self) -> Latch:
        """Return a latch that the next `notify_all` opens. The caller must hold the lock."""
        latch = self._port.latch()
        self._latches.append(latch)
        return latch

    def notify_all(self) -> None:
        """Wake all waiters, which then check their conditions again."""
        with self._lock:
            latches, self._latches = self._latches, []
        for latch in latches:
            latch.open()


class InFlightCalls:
    """The ids of the writes that this process has admitted and that have not returned yet."""

    __slots__ = ("_changed", "_ids", "_lock")

    def __init__(self, lock: threading.RLock, changed: Signal) -> None:
        self._lock = lock
        self._changed = changed
        self._ids: set[str] = set()

    def __contains__(self, call_id: str) -> bool:
        return call_id in self._ids

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(self._ids))

    def __len__(self) -> int:
        return len(self._ids)

    def add(self, call_id: str) -> None:
        """Mark a call as in flight."""
        self._ids.add(call_id)

    def remove(self, call_id: str) -> None:
        """Mark a call as no longer in flight, and wake the waiters."""
        with self._lock:
            self._ids.discard(call_id)
        self._changed.notify_all()

    async def drain(self) -> None:
        """Wait until no call is in flight."""
        while True:
            with self._lock:
                if not self._ids:
                    return
                latch = self._changed.subscribe()
            await latch.wait()

    @asynccontextmanager
    async def reserved(self, call_ids: Sequence[str]) -> AsyncIterator[None]:
        """Wait until none of these calls is in flight, and mark them all for the duration of the block."""
        while True:
            with self._lock:
                if self._ids.isdisjoint(call_ids):
                    self._ids.update(call_ids)
                    break
                latch = self._changed.subscribe()
            await latch.wait()
        try:
            yield
        finally:
            for call_id in call_ids:
                self.remove(call_id)


class Delivery:
    """One `call` or `call_all`, from its start until it returns to its caller or raises.

    `call_ids` are the calls that it has taken up so far, and `successes` those whose result is ok.
    """

    def __init__(self, tools: Iterable[str]) -> None:
        self.tools = list(tools)
        self.call_ids: list[str] = []
        self.successes: list[str] = []
        self._caller = current_task()
        self._cancellations = self._caller.cancelling() if self._caller else 0

    @property
    def is_abandoned(self) -> bool:
        """Whether its caller has been cancelled since it began."""
        return self._caller is not None and self._caller.cancelling() > self._cancellations
