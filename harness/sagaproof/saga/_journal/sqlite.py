"""The SQLite journal, and a read-only view of it."""

import math
import os
import re
import sqlite3
import threading
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from json import JSONDecoder
from types import TracebackType
from typing import Final, Self, cast

from sagaproof.saga._journal.database import (
    OpenedFile,
    WalGuard,
    open_file,
    open_memory,
    open_read_only,
    open_wal_guard,
)
from sagaproof.saga._journal.host_lock import HostLock
from sagaproof.saga._journal.lease_table import IS_CURRENT_LEASE, read_write_offs
from sagaproof.saga._journal.leases import Lease, Machine, ThisMachine
from sagaproof.saga._journal.retention import Retention
from sagaproof.saga._journal.saga_table import OPEN_SAGAS
from sagaproof.saga._journal.spent_keys import SpentKey
from sagaproof.saga._journal.state import Decided
from sagaproof.saga.journal import JournalError, Kind, Record, Superseded, UnreadableJournal, to_text

_APPEND: Final = "INSERT INTO record (saga, number, kind, body, checksum) VALUES (?, ?, ?, ?, ?)"
# A single statement, so that the lease check and the insert are atomic.
_APPEND_HELD: Final = (
    "INSERT INTO record (saga, number, kind, body, checksum) SELECT ?, ?, ?, ?, ? "  # noqa: S608 - a constant
    f"WHERE EXISTS (SELECT 1 FROM lease WHERE {IS_CURRENT_LEASE})"
)
_RELEASE: Final = "DELETE FROM lease WHERE saga = ?"
_CLAIMED: Final = "SELECT saga, settled IS NOT NULL FROM lease ORDER BY saga"
_NUMBER: Final = "SELECT number FROM lease WHERE saga = ?"
_READ: Final = "SELECT number, kind, body, checksum FROM record WHERE saga = ? ORDER BY number"
_SPENT: Final = "SELECT key, state, used_at, keep_s FROM spent_key WHERE saga = ?"
_NEWEST: Final = "SELECT saga, number, kind, body, checksum FROM record ORDER BY id DESC LIMIT 32"

_GONE: Final = re.compile("no such (table|column)|has no column")

_FAILURES: Final = (sqlite3.Error, UnicodeDecodeError)
"""SQLite's errors. A message that quotes a corrupt name raises `UnicodeDecodeError` instead."""

_decode = JSONDecoder().decode


class SqliteJournal(Retention):
    """A `LeasedJournal` in one SQLite file. Each record is on disk when `append` returns.

    Threads may share an instance, and several processes may open the same file. Open it after a fork, not
    before (sqlite.org/howtocorrupt.html, 2.6). As a context manager, it closes on exit.

    Args:
        path: The file, on a local disk, or ":memory:". It is created if necessary; its directory must exist.
        machine: The clock and liveness checks for leases. Defaults to those of the operating system.

    Raises:
        UnreadableJournal: If the file is not an intact journal of a known version.
        JournalError: If the file cannot be opened, or is in use on another host.
    """

    _file: OpenedFile | None = None  # None for in-memory and read-only journals
    _guard: WalGuard | None = None
    _host: HostLock | None = None
    _latest_time = -math.inf  # among the newest records when the file was opened; see `KeyAges`

    def __init__(self, path: str | os.PathLike[str], *, machine: Machine | None = None) -> None:
        self.path = os.fspath(path)
        self.machine = machine or ThisMachine()
        self._lock = threading.Lock()
        self._in_memory = self.path == ":memory:"
        self._process = os.getpid()
        if self._in_memory:
            self._connection = open_memory()
            return
        self._host = HostLock(self.path)
        try:
            self._connection = open_file(self.path)
            self._file = OpenedFile(self.path)
            self._guard = open_wal_guard(self._connection, self.path)
            self._latest_time = self._read_latest_time()
        except BaseException:
            self._host.release()
            raise

    def _read_latest_time(self) -> float:
        latest = -math.inf
        with suppress(*_FAILURES):  # damage is reported to whoever needs the record
            for saga, number, kind, body, checksum in self._connection.execute(_NEWEST).fetchall():
                at = _decode(body).get("at") if checksum == _checksum(saga, number, kind, body) else None
                if isinstance(at, int | float):
                    latest = max(latest, at)
        return latest

    @property
    def blocking(self) -> bool:
        """Whether its methods may wait for a disk or another process; see `Journal`."""
        return not self._in_memory

    def begin(self, saga: str, record: Record, seconds: float) -> Lease:
        """Append the first record of a saga and claim it; see `LeasedJournal.begin`."""
        row = _row(saga, 1, record)
        with self.transaction(
            f"could not write record 1 of saga {saga!r}", Superseded(saga, 1)
        ) as connection:
            connection.execute(_APPEND, row)
            return self.grant(connection, saga, 1, seconds, number=1)

    def append(self, saga: str, number: int, record: Record, lease: Lease | None = None) -> None:
        """Append a record durably; see `Journal.append` and `LeasedJournal.append`."""
        row = _row(saga, number, record)
        if lease is not None and (record.kind == "closed" or lease.is_due(self.machine.now())):
            return self._append_with_lease_update(saga, number, record, lease)
        try:
            connection = self._checked_connection()
            with self._lock:
                self._before_write()
                if lease is None:
                    connection.execute(_APPEND, row)
                elif not connection.execute(_APPEND_HELD, (*row, saga, lease.epoch, lease.holder)).rowcount:
                    raise Superseded(saga, number)
        except sqlite3.IntegrityError as error:
            raise Superseded(saga, number) from error
        except _FAILURES as error:
            raise self._failed(f"could not write record {number} of saga {saga!r}", error) from error

    def _append_with_lease_update(self, saga: str, number: int, record: Record, lease: Lease) -> None:
        """Append a record, and renew or end the lease in the same transaction."""
        row = (*_row(saga, number, record), saga, lease.epoch, lease.holder)
        what = f"could not write record {number} of saga {saga!r}"
        with self.transaction(what, Superseded(saga, number)) as connection:
            if not connection.execute(_APPEND_HELD, row).rowcount:
                raise Superseded(saga, number)
            if record.kind == "closed":
                connection.execute(_RELEASE, (saga,))
            else:
                self.renew(connection, lease)

    @contextmanager
    def transaction(self, what: str, taken: Superseded | None = None) -> Iterator[sqlite3.Connection]:
        """Run a write transaction. `what` describes a failure; `taken` is raised for a duplicate."""
        try:
            connection = self._checked_connection()
            with self._lock:
                self._before_write()
                connection.execute("BEGIN IMMEDIATE")
                try:
                    yield connection
                    connection.execute("COMMIT")
                except BaseException:
                    if connection.in_transaction:  # a full disk may have ended it
                        connection.execute("ROLLBACK")
                    raise
        except sqlite3.IntegrityError as error:
            raise taken or self._failed(what, error) from error
        except _FAILURES as error:
            raise self._failed(what, error) from error

    def read(self, saga: str) -> list[Record]:
        """Return the records of a saga. Raise `UnreadableJournal` if one is missing or corrupt."""
        with self._reading():
            connection = self._checked_connection()
            with self._lock:
                last = self._last(connection, saga)  # read first: a concurrent writer can only add records
                rows = connection.execute(_READ, (saga,)).fetchall()
        found: list[Record] = []
        for row in rows:
            found.append(self._record(saga, found, row))
        if found and len(found) < last:
            problem = (
                f"the end of saga {saga!r} is missing in {self.path}: records {len(found) + 1} to {last}"
            )
            raise UnreadableJournal(f"{problem}. {_REPAIR_HINT}", found)
        return found

    def _last(self, connection: sqlite3.Connection, saga: str) -> int:
        """Return the record count in the saga's lease row; 0 if there is none."""
        row = connection.execute(_NUMBER, (saga,)).fetchone()
        return 0 if row is None else int(row[0])

    def open_sagas(self) -> list[str]:
        """Return the ids of the sagas whose last record is not `closed`, oldest first."""
        with self._reading():
            connection = self._checked_connection()
            with self._lock:
                found = dict.fromkeys(saga for (saga,) in connection.execute(OPEN_SAGAS))
                # A saga with a lease row but no `started` record is damaged, and must be listed too.
                claimed = dict(connection.execute(_CLAIMED).fetchall())
        return [saga for saga in {**found, **claimed} if not claimed.get(saga)]

    def spent_keys(self, saga: str) -> dict[str, SpentKey]:
        """Return what `prune` has kept of the deleted runs of a saga id; see `spent_keys_of`."""
        with self._reading():
            connection = self._checked_connection()
            with self._lock:
                rows = connection.execute(_SPENT, (saga,)).fetchall()
        return {key: SpentKey(state=state, used_at=at, keep_s=keep_s) for key, state, at, keep_s in rows}

    def clear(self) -> None:
        """Delete all sagas, including open ones, so that a test can reuse the journal."""
        with self._reading():
            connection = self._checked_connection()
            with self._lock:
                self._before_write()
                connection.execute("DELETE FROM record")
                connection.execute("DELETE FROM lease")
                connection.execute("DELETE FROM spent_key")

    def close(self) -> None:
        """Close the journal; an in-memory one is lost. Closing it again does nothing."""
        with self._lock:
            if self._guard is not None:
                self._guard.close()
            self._connection.close()
            if self._host is not None:
                self._host.release()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _before_write(self) -> None:
        if self._guard is not None:
            self._guard.before_write()

    def _checked_connection(self) -> sqlite3.Connection:
        """Return the connection. Call this outside the lock, which a fork may inherit as held forever."""
        if not self._in_memory and os.getpid() != self._process:
            raise JournalError(
                f"the journal {self.path} was opened by process {self._process}, and cannot be used in a "
                "forked child. Open a new SqliteJournal in each process, after the fork"
            )
        if self._file is not None:
            self._file.confirm()
        return self._connection

    def _record(self, saga: str, before: list[Record], row: tuple[int, str, str, int]) -> Record:
        expected = len(before) + 1
        number, kind, body, checksum = row
        if number != expected:
            problem = f"record {expected} of saga {saga!r} is missing in {self.path}"
        elif checksum != _checksum(saga, number, kind, body):
            problem = f"record {number} of saga {saga!r} in {self.path} is corrupt"
        else:
            return Record(cast("Kind", kind), _decode(body))
        raise UnreadableJournal(f"{problem}. {_REPAIR_HINT}", before)

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except _FAILURES as error:
            raise self._failed("could not read it", error) from error

    def _failed(self, what: str, error: Exception) -> JournalError:
        text = f"the journal {self.path}: {what}: {error}"
        # DatabaseError itself means corruption; its subclasses mean a lock, a full disk and the like.
        # The exception is a missing table or column, which is also reported through a subclass.
        if type(error) in {sqlite3.DatabaseError, UnicodeDecodeError} or _GONE.search(str(error)):
            return UnreadableJournal(f"{text}. {_REPAIR_HINT}")
        return JournalError(text)


_REPAIR_HINT: Final = "Restore the file from a backup, or settle its open sagas manually, before continuing"


def _row(saga: str, number: int, record: Record) -> tuple[str, int, str, str, int]:
    text = to_text(record.body)
    return (saga, number, record.kind, text, _checksum(saga, number, record.kind, text))


def _checksum(saga: str, number: int, kind: str, body: str) -> int:
    return zlib.crc32(f"{saga}\0{number}\0{kind}\0{body}".encode("utf-8", "surrogatepass"))


# Includes escalated sagas that have since been settled.
_OPEN_OR_ESCALATED: Final = (
    "SELECT saga FROM record GROUP BY saga "
    "HAVING max(kind = 'case') OR NOT max(kind = 'closed') OR max(number * (kind = 'closed')) < max(number) "
    "ORDER BY min(id)"
)
_PARKED: Final = "SELECT saga, parked FROM lease WHERE parked IS NOT NULL"
_WITHOUT_RECORDS: Final = "SELECT saga FROM lease WHERE saga NOT IN (SELECT saga FROM record) ORDER BY saga"


class JournalReader(SqliteJournal):
    """A read-only view of a journal file that other processes may be writing.

    Raises `JournalError` if the file does not exist, and `UnreadableJournal` if it is not an intact journal.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.fspath(path)
        self.machine = ThisMachine()
        self._lock = threading.Lock()
        self._in_memory = False
        self._host = HostLock(self.path, read_only=True)
        self._connection = open_read_only(self.path)
        self._process = os.getpid()

    def open_or_escalated(self) -> list[str]:
        """Return the open or escalated sagas, oldest first, followed by those without records."""
        with self._reading(), self._lock:
            found = [saga for (saga,) in self._checked_connection().execute(_OPEN_OR_ESCALATED)]
        return [*found, *self.without_records()]

    def without_records(self) -> list[str]:
        """Return the sagas that have a lease row but no records."""
        return [saga for (saga,) in self._query_leases(_WITHOUT_RECORDS)]

    def parking_reasons(self) -> dict[str, str]:
        """Return the reason for each parked saga, by id."""
        return {saga: reason for saga, reason in self._query_leases(_PARKED)}  # noqa: C416

    def written_off(self) -> dict[str, Decided]:
        """Return the decisions about unreadable sagas, by saga id."""
        try:
            with self._lock:
                return read_write_offs(self._checked_connection())
        except sqlite3.OperationalError:  # an earlier schema has no write-offs
            return {}

    def _last(self, connection: sqlite3.Connection, saga: str) -> int:
        try:
            return super()._last(connection, saga)
        except sqlite3.OperationalError:  # an earlier schema has no record counts
            return 0

    def _query_leases(self, query: str) -> list[tuple[str, ...]]:
        try:
            with self._lock:
                return self._checked_connection().execute(query).fetchall()
        except sqlite3.OperationalError:  # a file of the first version has no leases
            return []
