"""A journal file that is only looked at, while others may be at work in it."""

from __future__ import annotations

import os
import re
import sqlite3
import threading
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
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
from sagaproof.saga._journal.lease_table import IS_CURRENT_LEASE, WriteOffTable, read_write_offs
from sagaproof.saga._journal.leases import Lease, Machine, ThisMachine
from sagaproof.saga._journal.state import Decided
from sagaproof.saga.journal import JournalError, Kind, Record, Superseded, UnreadableJournal, to_text

__all__ = ["JournalReader", "SqliteJournal"]


_APPEND: Final = "INSERT INTO record (saga, number, kind, body, checksum) VALUES (?, ?, ?, ?, ?)"
# One statement is one transaction: the lease is looked at and the record kept, or neither.
_APPEND_HELD: Final = (
    "INSERT INTO record (saga, number, kind, body, checksum) SELECT ?, ?, ?, ?, ? "  # noqa: S608 - a constant
    f"WHERE EXISTS (SELECT 1 FROM lease WHERE {IS_CURRENT_LEASE})"
)
_RELEASE: Final = "DELETE FROM lease WHERE saga = ?"
_CLAIMED: Final = "SELECT saga, settled IS NOT NULL FROM lease ORDER BY saga"
_NUMBER: Final = "SELECT number FROM lease WHERE saga = ?"
_READ: Final = "SELECT number, kind, body, checksum FROM record WHERE saga = ? ORDER BY number"
# The kinds stand in the text, as in the index: with parameters SQLite would not use it.
_OPEN: Final = (
    "SELECT saga FROM record AS first WHERE kind = 'started' AND NOT EXISTS "
    "(SELECT 1 FROM record AS last WHERE last.kind = 'closed' AND last.saga = first.saga AND NOT EXISTS "
    "(SELECT 1 FROM record AS later WHERE later.saga = last.saga AND later.number > last.number)) ORDER BY id"
)

_GONE: Final = re.compile("no such (table|column)|has no column")

_FAILURES: Final = (sqlite3.Error, UnicodeDecodeError)
"""What comes of SQLite. Its words can quote a broken name as it is, which Python then cannot read."""

_decode = JSONDecoder().decode


class SqliteJournal(WriteOffTable):
    """Keep the records and the leases of all sagas in one file, or in memory for ":memory:".

    Threads may share one; processes may each open the file. Open it after a fork, not before: SQLite does
    not survive one (sqlite.org/howtocorrupt.html, 2.6). Raises `UnreadableJournal` for a file that is not a
    whole journal of this version, `JournalError` for one that cannot be opened. `machine` says, for leases,
    what time it is and which processes are alive.
    """

    _file: OpenedFile | None = None  # one that is only read is none
    _guard: WalGuard | None = None

    def __init__(self, path: str | os.PathLike[str], *, machine: Machine | None = None) -> None:
        self.path = os.fspath(path)
        self.machine = machine or ThisMachine()
        self._lock = threading.Lock()
        self._in_memory = self.path == ":memory:"
        self._connection = open_memory() if self._in_memory else open_file(self.path)
        self._process = os.getpid()
        if not self._in_memory:
            self._file = OpenedFile(self.path)
            self._guard = open_wal_guard(self._connection, self.path)

    def begin(self, saga: str, record: Record, seconds: float) -> Lease:
        """Keep the first record of a saga and claim it; see `LeasedJournal.begin`."""
        row = _row(saga, 1, record)
        with self.transaction(f"record 1 of saga {saga!r} was not kept", Superseded(saga, 1)) as connection:
            connection.execute(_APPEND, row)
            return self.grant(connection, saga, 1, seconds, number=1)

    def append(self, saga: str, number: int, record: Record, lease: Lease | None = None) -> None:
        """Keep a record for good; see `Journal.append` and `LeasedJournal.append`."""
        row = _row(saga, number, record)
        if lease is not None and (record.kind == "closed" or lease.is_due(self.machine.now())):
            return self._append_and_more(saga, number, record, lease)
        try:
            connection = self._here()
            with self._lock:
                self._before_write()
                if lease is None:
                    connection.execute(_APPEND, row)
                elif not connection.execute(_APPEND_HELD, (*row, saga, lease.epoch, lease.holder)).rowcount:
                    raise Superseded(saga, number)
        except sqlite3.IntegrityError as error:
            raise Superseded(saga, number) from error
        except _FAILURES as error:
            raise self._failed(f"record {number} of saga {saga!r} was not kept", error) from error

    def _append_and_more(self, saga: str, number: int, record: Record, lease: Lease) -> None:
        """Keep a record and renew the lease with it, or end it."""
        row = (*_row(saga, number, record), saga, lease.epoch, lease.holder)
        what = f"record {number} of saga {saga!r} was not kept"
        with self.transaction(what, Superseded(saga, number)) as connection:
            if not connection.execute(_APPEND_HELD, row).rowcount:
                raise Superseded(saga, number)
            if record.kind == "closed":
                connection.execute(_RELEASE, (saga,))
            else:
                self.renew(connection, lease)

    @contextmanager
    def transaction(self, what: str, taken: Superseded | None = None) -> Iterator[sqlite3.Connection]:
        """Do several things at once, or none; `taken` is raised if a number is in use."""
        try:
            connection = self._here()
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
        """The records of a saga; raises `UnreadableJournal` if one is missing or not what was written."""
        with self._reading():
            connection = self._here()
            with self._lock:
                last = self._last(connection, saga)  # first: meanwhile there may only be more records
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
        """The number of the last record that an open saga has had; 0 if nobody has kept it."""
        row = connection.execute(_NUMBER, (saga,)).fetchone()
        return 0 if row is None else int(row[0])

    def open_sagas(self) -> list[str]:
        """The sagas of which the last record is not `closed`, oldest first."""
        with self._reading():
            connection = self._here()
            with self._lock:
                found = dict.fromkeys(saga for (saga,) in connection.execute(_OPEN))
                # One that is claimed and has no start is not whole, and all the more to be looked at.
                claimed = dict(connection.execute(_CLAIMED).fetchall())
        return [saga for saga in {**found, **claimed} if not claimed.get(saga)]

    def clear(self) -> None:
        """Forget all sagas, open ones too: for a journal that is used again for the next trial."""
        with self._reading():
            connection = self._here()
            with self._lock:
                self._before_write()
                connection.execute("DELETE FROM record")
                connection.execute("DELETE FROM lease")

    def close(self) -> None:
        """Let go of the file; a second call does nothing. What was in memory is gone."""
        with self._lock:
            if self._guard is not None:
                self._guard.close()
            self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _before_write(self) -> None:
        if self._guard is not None:
            self._guard.before_write()

    def _here(self) -> sqlite3.Connection:
        """The connection; not asked for under the lock, which in a fork may be held for ever."""
        if not self._in_memory and os.getpid() != self._process:
            raise JournalError(
                f"the journal {self.path} was opened by process {self._process}, and this is its fork. "
                "Open a SqliteJournal of its own in each process, after the fork"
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
            problem = f"record {number} of saga {saga!r} in {self.path} is not what was written"
        else:
            return Record(cast("Kind", kind), _decode(body))
        raise UnreadableJournal(f"{problem}. {_REPAIR_HINT}", before)

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except _FAILURES as error:
            raise self._failed("it cannot be asked", error) from error

    def _failed(self, what: str, error: Exception) -> JournalError:
        text = f"the journal {self.path}: {what}: {error}"
        # Its subclasses speak of a lock, a full disk, a closed connection; the class itself of the file.
        # Only that a table or a column is gone comes as one of them, too.
        if type(error) in {sqlite3.DatabaseError, UnicodeDecodeError} or _GONE.search(str(error)):
            return UnreadableJournal(f"{text}. {_REPAIR_HINT}")
        return JournalError(text)


_REPAIR_HINT: Final = (
    "Restore the file from a copy, or settle its open sagas by hand, before anything goes on"
)


def _row(saga: str, number: int, record: Record) -> tuple[str, int, str, str, int]:
    text = to_text(record.body)
    return (saga, number, record.kind, text, _checksum(saga, number, record.kind, text))


def _checksum(saga: str, number: int, kind: str, body: str) -> int:
    return zlib.crc32(f"{saga}\0{number}\0{kind}\0{body}".encode("utf-8", "surrogatepass"))


# What a person may be asked about: what is open, and what was escalated, be it settled or not.
_OPEN_OR_ESCALATED: Final = (
    "SELECT saga FROM record GROUP BY saga "
    "HAVING max(kind = 'case') OR NOT max(kind = 'closed') OR max(number * (kind = 'closed')) < max(number) "
    "ORDER BY min(id)"
)
_PARKED: Final = "SELECT saga, parked FROM lease WHERE parked IS NOT NULL"
_WITHOUT_RECORDS: Final = "SELECT saga FROM lease WHERE saga NOT IN (SELECT saga FROM record) ORDER BY saga"


class JournalReader(SqliteJournal):
    """Reads a journal file; to write with it is an error.

    Raises `JournalError` if there is none, `UnreadableJournal` if it is not a whole one.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.fspath(path)
        self.machine = ThisMachine()
        self._lock = threading.Lock()
        self._in_memory = False
        self._connection = open_read_only(self.path)
        self._process = os.getpid()

    def watched(self) -> list[str]:
        """The sagas that are open, or were handed to a person, oldest first; last those without records."""
        with self._reading(), self._lock:
            found = [saga for (saga,) in self._here().execute(_OPEN_OR_ESCALATED)]
        return [*found, *self.bare()]

    def bare(self) -> list[str]:
        """The sagas that somebody had begun, and of which no record is left."""
        return [saga for (saga,) in self._of_leases(_WITHOUT_RECORDS)]

    def reasons(self) -> dict[str, str]:
        """The sagas that are parked, with the reason."""
        return {saga: reason for saga, reason in self._of_leases(_PARKED)}  # noqa: C416

    def written_off(self) -> dict[str, Decided]:
        """What was decided about sagas that cannot be read."""
        try:
            with self._lock:
                return read_write_offs(self._here())
        except sqlite3.OperationalError:  # an earlier file keeps none
            return {}

    def _last(self, connection: sqlite3.Connection, saga: str) -> int:
        try:
            return super()._last(connection, saga)
        except sqlite3.OperationalError:  # nor the number of the last record
            return 0

    def _of_leases(self, question: str) -> list[tuple[str, ...]]:
        try:
            with self._lock:
                return self._here().execute(question).fetchall()
        except sqlite3.OperationalError:  # a file of the first version has no leases
            return []
