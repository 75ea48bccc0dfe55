"""The SQLite `lease` table: one row for each saga that is claimed, parked or written off."""

import json
import sqlite3
from collections.abc import Iterable
from contextlib import AbstractContextManager
from dataclasses import asdict
from typing import Final

from sagaproof.saga._journal.leases import Lease, Machine, ParkedSaga, is_held_here, new_holder
from sagaproof.saga._journal.state import Decided
from sagaproof.saga.journal import Leased, Parked, Superseded, WrittenOff, to_text

LEASE_TABLE: Final = """
CREATE TABLE lease (
    saga TEXT PRIMARY KEY,
    epoch INTEGER NOT NULL,
    holder TEXT NOT NULL,
    since REAL NOT NULL,
    until REAL NOT NULL,
    attempts INTEGER NOT NULL,
    parked TEXT,
    told INTEGER NOT NULL DEFAULT 0,
    number INTEGER NOT NULL DEFAULT 0,
    settled TEXT
) WITHOUT ROWID;
"""

COUNT_TRIGGER: Final = """
CREATE TRIGGER counted AFTER INSERT ON record
BEGIN UPDATE lease SET number = new.number WHERE saga = new.saga; END;
"""
"""Copies the number of each new record to the lease row, so that a truncated saga is detected."""

IS_CURRENT_LEASE: Final = "saga = ? AND epoch = ? AND holder = ?"
"""The SQL condition that a lease has not been superseded."""

_ROW: Final = (
    "SELECT epoch, holder, since, until, attempts, parked, number, settled FROM lease WHERE saga = ?"
)
_LAST: Final = "SELECT coalesce(max(number), 0) FROM record WHERE saga = ?"
_INSERT: Final = (
    "INSERT INTO lease (saga, epoch, holder, since, until, attempts, number) VALUES (?, ?, ?, ?, ?, ?, ?)"
)
_CLAIM: Final = _INSERT.replace("INSERT", "INSERT OR REPLACE")
_RENEW: Final = f"UPDATE lease SET since = ?, until = ? WHERE {IS_CURRENT_LEASE}"  # noqa: S608 - a constant
_SETTLE: Final = f"UPDATE lease SET attempts = 0 WHERE {IS_CURRENT_LEASE}"  # noqa: S608 - a constant
_CLEAR_HOLDER: Final = f"UPDATE lease SET holder = '', until = 0 WHERE {IS_CURRENT_LEASE}"  # noqa: S608 - a constant
# An open saga keeps its row, which holds its record count. The count is 0 if a pruned saga was claimed.
_RELEASE: Final = (
    f"DELETE FROM lease WHERE {IS_CURRENT_LEASE} AND (number = 0 OR 'closed' = "  # noqa: S608 - a constant
    "(SELECT kind FROM record WHERE record.saga = lease.saga ORDER BY record.number DESC LIMIT 1))"
)
_PARK: Final = f"UPDATE lease SET holder = '', until = 0, parked = ?, told = 0 WHERE {IS_CURRENT_LEASE}"  # noqa: S608
_PARKED: Final = (
    "SELECT saga, parked, attempts, epoch, told FROM lease "
    "WHERE parked IS NOT NULL AND settled IS NULL ORDER BY saga"
)
_MARK_REPORTED: Final = "UPDATE lease SET told = 1 WHERE saga = ? AND epoch = ? AND parked IS NOT NULL"

_UNCLAIMED_ROW: Final = (0, "", 0.0, 0.0, 0, None, 0, None)


class LeaseTable:
    """The part of `SqliteJournal` that stores leases; see `LeasedJournal`."""

    machine: Machine

    def transaction(self, what: str) -> AbstractContextManager[sqlite3.Connection]:
        """Return a transaction on the connection. `what` describes a failure in the error message."""
        raise NotImplementedError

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
        """Claim a saga; see `LeasedJournal.claim`."""
        with self.transaction(f"could not claim saga {saga!r}") as connection:
            epoch, holder, since, until, attempts, reason, last, off = (
                connection.execute(_ROW, (saga,)).fetchone() or _UNCLAIMED_ROW
            )
            if off is not None:
                raise WrittenOff(saga, reason or "its records are damaged")
            if reason is not None and not parked:
                raise Parked(saga, reason)
            if own is None or own.holder != holder:
                self._refuse_held(saga, holder, since, until)
            attempts = (0 if reason is not None else attempts) + attempt
            (number,) = connection.execute(_LAST, (saga,)).fetchone()
            lease = self.grant(
                connection, saga, epoch + 1, seconds, number=number, last=last, attempts=attempts
            )
            self._settle(connection, settled)
            return lease

    def refuse_held(self, connection: sqlite3.Connection, saga: str) -> None:
        """Raise `Leased` if a live runner holds the saga. Call it inside a transaction."""
        _, holder, since, until, *_ = connection.execute(_ROW, (saga,)).fetchone() or _UNCLAIMED_ROW
        self._refuse_held(saga, holder, since, until)

    def _refuse_held(self, saga: str, holder: str, since: float, until: float) -> None:
        now = self.machine.now()
        if holder and since <= now < until:
            process = holder.rpartition("#")[0]
            if self._is_alive(process, holder):
                raise Leased(saga, process, until - now)

    def grant(
        self,
        connection: sqlite3.Connection,
        saga: str,
        epoch: int,
        seconds: float,
        *,
        number: int,
        last: int = 0,
        attempts: int = 0,
    ) -> Lease:
        """Store a new lease, inside a transaction. `last` is the record count from the previous row."""
        now, holder = self.machine.now(), new_holder(self.machine.process())
        connection.execute(
            _CLAIM if epoch > 1 else _INSERT,
            (saga, epoch, holder, now, now + seconds, attempts, max(number, last)),
        )
        return Lease(
            saga, epoch, holder, until=now + seconds, seconds=seconds, number=number, attempts=attempts
        )

    def confirm(self, lease: Lease) -> None:
        """Renew a lease if that is due; see `LeasedJournal.confirm`."""
        if lease.is_due(self.machine.now()):
            with self.transaction(f"could not renew the lease of saga {lease.saga!r}") as connection:
                self.renew(connection, lease)

    def renew(self, connection: sqlite3.Connection, lease: Lease) -> None:
        """Extend a lease by its full duration, inside a transaction. Raise `Superseded` if it is lost."""
        now = self.machine.now()
        row = (now, now + lease.seconds, lease.saga, lease.epoch, lease.holder)
        if not connection.execute(_RENEW, row).rowcount:
            raise Superseded(lease.saga)
        lease.until = now + lease.seconds

    def settle(self, leases: Iterable[Lease]) -> None:
        """Reset the recovery attempts; see `LeasedJournal.settle`."""
        if leases := list(leases):
            with self.transaction("could not reset the recovery attempts") as connection:
                self._settle(connection, leases)

    def _settle(self, connection: sqlite3.Connection, leases: Iterable[Lease]) -> None:
        for lease in leases:
            connection.execute(_SETTLE, _identity(lease))
            lease.attempts = 0

    def release(self, lease: Lease) -> None:
        """Release a lease; see `LeasedJournal.release`."""
        with self.transaction(f"could not release the lease of saga {lease.saga!r}") as connection:
            connection.execute(_RELEASE, _identity(lease))
            connection.execute(_CLEAR_HOLDER, _identity(lease))

    def park(self, lease: Lease, reason: str) -> ParkedSaga:
        """Park a saga; see `LeasedJournal.park`."""
        with self.transaction(f"could not park saga {lease.saga!r}") as connection:
            if not connection.execute(_PARK, (reason, *_identity(lease))).rowcount:
                raise Superseded(lease.saga)
        return ParkedSaga(lease.saga, reason, lease.attempts, lease.epoch)

    def parked(self) -> list[ParkedSaga]:
        """Return the parked sagas; see `LeasedJournal.parked`."""
        with self.transaction("could not list the parked sagas") as connection:
            rows = connection.execute(_PARKED).fetchall()
        return [
            ParkedSaga(saga, reason, attempts, epoch, bool(is_reported))
            for saga, reason, attempts, epoch, is_reported in rows
        ]

    def told(self, parked: ParkedSaga) -> None:
        """Record that the desk was notified; see `LeasedJournal.told`."""
        with self.transaction(
            f"could not record that the case of parked saga {parked.saga!r} was sent"
        ) as connection:
            connection.execute(_MARK_REPORTED, (parked.saga, parked.epoch))

    def _is_alive(self, process: str, holder: str) -> bool:
        if process == self.machine.process():
            return is_held_here(holder)
        return self.machine.is_alive(process)


def _identity(lease: Lease) -> tuple[str, int, str]:
    return (lease.saga, lease.epoch, lease.holder)


_WRITE_OFFS: Final = "SELECT saga, settled FROM lease WHERE settled IS NOT NULL"
_WRITE_OFF: Final = (
    "INSERT INTO lease (saga, epoch, holder, since, until, attempts, parked, told, settled) "
    "VALUES (?, 1, '', 0, 0, 0, ?, 1, ?) ON CONFLICT (saga) DO UPDATE SET epoch = epoch + 1, holder = '', "
    "until = 0, parked = coalesce(parked, excluded.parked), told = 1, settled = excluded.settled "
    "WHERE settled IS NULL"
)


class WriteOffTable(LeaseTable):
    """The part of `SqliteJournal` that stores decisions about unreadable sagas; see `WriteOffs`."""

    def write_off(self, saga: str, problem: str, decided: Decided) -> None:
        """Store a decision about an unreadable saga; see `WriteOffs.write_off`."""
        row = (saga, problem, to_text(asdict(decided)))
        with self.transaction(f"could not record the decision about saga {saga!r}") as connection:
            self.refuse_held(connection, saga)
            if not connection.execute(_WRITE_OFF, row).rowcount:
                raise Superseded(saga)

    def written_off(self) -> dict[str, Decided]:
        """Return the decisions about unreadable sagas, by saga id."""
        with self.transaction("could not read the decisions about unreadable sagas") as connection:
            return read_write_offs(connection)


def read_write_offs(connection: sqlite3.Connection) -> dict[str, Decided]:
    """Read the decisions about unreadable sagas, by saga id."""
    return {saga: Decided.of(json.loads(text)) for saga, text in connection.execute(_WRITE_OFFS)}
