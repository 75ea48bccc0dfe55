"""Leases, which give each saga one runner at a time, and the clock and liveness checks behind them."""

import itertools
import os
import sys
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Final, Protocol, runtime_checkable
from weakref import WeakValueDictionary

from sagaproof.saga._journal.keys import key_of
from sagaproof.saga.journal import Journal, Record

LEASE_S: Final = 600.0
"""The default lease duration in seconds. The lease of a dead runner can be taken immediately."""

ATTEMPTS_MAX: Final = 5
"""The default number of consecutive failed recoveries before a saga is parked."""

_SERIAL: Final = itertools.count(1)
_HELD: Final[WeakValueDictionary[str, Lease]] = WeakValueDictionary()


@dataclass(eq=False, repr=False, slots=True, weakref_slot=True)
class Lease:
    """The right to drive one saga. Within its process, it ends when the last reference to it goes.

    Attributes:
        saga: The id of the saga.
        epoch: Increases with each claim. Writes with an older epoch are refused, which stops a runner that
            was paused past the end of its lease.
        holder: A name that is unique to this lease and identifies its process.
        until: When the lease expires, on the journal's clock.
        seconds: Its duration.
        number: The number of the saga's last record when it was claimed.
        attempts: The consecutive recovery attempts without success, including this one.
    """

    saga: str
    epoch: int
    holder: str
    _: KW_ONLY
    until: float
    seconds: float
    number: int = 0
    attempts: int = 0

    def __post_init__(self) -> None:
        _HELD[self.holder] = self

    def is_due(self, now: float) -> bool:
        """Return whether half of the duration has passed, so that the lease should be renewed."""
        return now > self.until - self.seconds / 2

    def abandon(self) -> None:
        """Give up the lease within this process, without writing to the journal."""
        _HELD.pop(self.holder, None)

    def __repr__(self) -> str:
        return f"<Lease of {self.saga!r}, epoch {self.epoch}>"


@dataclass(frozen=True, slots=True)
class ParkedSaga:
    """A saga that recovery skips until `Runtime.retry` is called for it.

    Attributes:
        saga: The id of the saga.
        reason: Why it was parked.
        attempts: The number of recovery attempts.
        epoch: The epoch of the lease under which it was parked.
        told: Whether the desk has been notified.
    """

    saga: str
    reason: str
    attempts: int
    epoch: int
    told: bool = False

    @property
    def key(self) -> str:
        """The idempotency key for the desk. It changes if the saga is parked again."""
        return key_of(self.saga, f"parked-{self.epoch}")


@runtime_checkable
class LeasedJournal(Journal, Protocol):
    """A journal that gives each saga one runner at a time, so that several processes can share it."""

    def begin(self, saga: str, record: Record, seconds: float) -> Lease:
        """Append record 1 and claim the saga for `seconds`, atomically. Raises as `Journal.append`."""

    def append(self, saga: str, number: int, record: Record, lease: Lease | None = None) -> None:
        """Check the lease and append a record, atomically. Raise `Superseded` if the lease is lost.

        The lease is renewed if that is due, and ended by a `closed` record.
        """

    def claim(
        self,
        saga: str,
        seconds: float,
        *,
        attempt: bool = False,
        parked: bool = False,
        own: Lease | None = None,
        settled: Iterable[Lease] = (),
    ) -> Lease:
        """Claim a saga that is not held, or whose holder is dead or has let its lease expire.

        Args:
            saga: The id of the saga.
            seconds: The duration of the lease.
            attempt: Count this claim as a recovery attempt.
            parked: Claim the saga even if it is parked, and restart its count of attempts.
            own: A lease of the caller's that may be replaced.
            settled: Leases to `settle` in the same transaction.

        Raises:
            Leased: If another runner holds the saga.
            Parked: If the saga is parked and `parked` is false.
        """

    def confirm(self, lease: Lease) -> None:
        """Renew a lease if that is due. Raise `Superseded` if another runner has taken it."""

    def settle(self, leases: Iterable[Lease]) -> None:
        """Reset the recovery attempts of sagas that were recovered successfully."""

    def release(self, lease: Lease) -> None:
        """Release a lease. Do nothing if another runner has taken it."""

    def park(self, lease: Lease, reason: str) -> ParkedSaga:
        """Park the saga for `reason`, and end the lease."""

    def parked(self) -> list[ParkedSaga]:
        """Return the parked sagas, sorted by id."""

    def told(self, parked: ParkedSaga) -> None:
        """Record that the desk was notified of a parked saga."""


def new_holder(process: str) -> str:
    """Return a unique holder name for a new lease of this process."""
    return f"{process}#{next(_SERIAL)}"


def is_held_here(holder: str) -> bool:
    """Return whether the lease of this holder is still referenced in this process."""
    return holder in _HELD


def is_saga_held_here(saga: str) -> bool:
    """Return whether any lease of a saga with this id is still referenced in this process."""
    leases = (reference() for reference in _HELD.valuerefs())
    return any(lease is not None and lease.saga == saga for lease in leases)


class Machine(Protocol):
    """The clock and process information on which leases depend."""

    def now(self) -> float:
        """Return monotonic seconds that are the same in all processes."""

    def process(self) -> str:
        """Return a name for this process that is never reused."""

    def is_alive(self, process: str) -> bool:
        """Return whether a process may still be running; True if that is unknown."""


class ThisMachine:
    """A `Machine` backed by the operating system.

    Time counts from boot, including suspend where the system supports that. A process is named by boot id,
    namespace, pid and start time, so that a reused pid is not mistaken for it. Outside Linux, a process
    counts as alive while its pid exists, and otherwise only expiry ends its lease.
    """

    def __init__(self) -> None:
        self._boot = boot_id()
        self._names: dict[int, str] = {}

    def now(self) -> float:
        """Return the seconds since boot."""
        return _since_boot()

    def process(self) -> str:
        """Return "boot id/namespace/pid/start time"."""
        pid = os.getpid()
        name = self._names.get(pid)
        if name is None:
            name = f"{self._boot}/{_namespace()}/{pid}/{_start_time(pid) or ''}"
            self._names = {pid: name}  # a forked child gets its own name
        return name

    def is_alive(self, process: str) -> bool:
        """Return whether the pid exists and still belongs to the named process."""
        try:
            boot, namespace, pid, started = process.split("/")
        except ValueError:
            return True  # a corrupt name: only expiry can end the lease
        if boot != self._boot:
            return False
        if namespace != _namespace() or not pid.isdecimal():
            return True  # possibly another container, whose processes are not visible
        if not _exists(int(pid)):
            return False
        start = _start_time(int(pid))
        return start is None or start == started


def boot_id() -> str:
    """Return the id of the running kernel; empty outside Linux."""
    return _read_text("/proc/sys/kernel/random/boot_id")


def _since_boot() -> float:
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


def _exists(pid: int) -> bool:
    if sys.platform == "win32":
        return True  # on Windows, os.kill would terminate it
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True


_DEAD: Final = frozenset("ZX")


def _start_time(pid: int) -> str | None:
    """Return the start time of a process; "dead" for a zombie, None if it cannot be read."""
    # The program name is in parentheses and may contain any character. For the fields, see proc(5).
    fields = _read_text(f"/proc/{pid}/stat").rpartition(")")[2].split()
    if len(fields) < 20:
        return None
    return "dead" if fields[0] in _DEAD else fields[19]


def _namespace() -> str:
    with suppress(OSError):
        return str(Path("/proc/self/ns/pid").readlink())
    return ""


def _read_text(path: str) -> str:
    with suppress(OSError):
        return Path(path).read_text(encoding="utf-8", errors="replace").strip()
    return ""
