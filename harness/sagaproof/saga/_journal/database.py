"""Create, open, validate and migrate the SQLite database of a journal."""

import os
import sqlite3
import tempfile
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from typing import Final

from sagaproof.saga._journal.lease_table import COUNT_TRIGGER, LEASE_TABLE
from sagaproof.saga._journal.saga_table import SAGA_TABLE
from sagaproof.saga._journal.spent_keys import SPENT_KEY_TABLE
from sagaproof.saga.journal import JournalError, UnreadableJournal

_FIXED: Final = (3, 51, 3)
_BACKPORTS: Final = ((3, 44, 6), (3, 50, 7))
_LOG_BYTES_MAX: Final = 1000 * 4096
"""About the size at which SQLite would checkpoint."""


def has_wal_reset_bug(version: tuple[int, int, int]) -> bool:
    """Return whether a version of SQLite lacks the fix; see `WalGuard`."""
    return version < _FIXED and not any(version[:2] == fix[:2] and version >= fix for fix in _BACKPORTS)


class WalGuard:
    """Avoids SQLite's WAL-reset bug (sqlite.org/wal.html#walresetbug) in the versions that have it.

    If one connection resets the write-ahead log while another starts a checkpoint, a later checkpoint can
    skip committed transactions. A reset needs the write lock, so the guard checkpoints only while it holds
    that lock. Automatic checkpoints do not take it, and `wal_checkpoint(FULL)` goes on without it after a
    timeout.

    The guard replaces the automatic checkpoints of `writer`. `helper` is a second connection to the same
    file.
    """

    def __init__(self, writer: sqlite3.Connection, helper: sqlite3.Connection) -> None:
        self._writer, self._helper = writer, helper
        (file,) = writer.execute(
            "SELECT CAST(file AS BLOB) FROM pragma_database_list WHERE seq = 0"
        ).fetchone()
        self._log: bytes = file + b"-wal"
        writer.execute("PRAGMA wal_autocheckpoint = 0")
        # A reset then shrinks the file, so that its size tells every process when a checkpoint is due.
        writer.execute(f"PRAGMA journal_size_limit = {_LOG_BYTES_MAX}")

    def before_write(self) -> None:
        """Checkpoint if the log has grown too large. Call it outside a transaction."""
        with suppress(OSError):  # the folder may have become unreadable since the file was opened
            if os.path.getsize(self._log) <= _LOG_BYTES_MAX:  # noqa: PTH202 - before each record
                return
        self._writer.execute("BEGIN IMMEDIATE")
        try:
            # As with an automatic checkpoint, a failure loses nothing: the log keeps its records.
            with suppress(sqlite3.OperationalError):
                self._helper.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
        finally:
            self._writer.rollback()

    def close(self) -> None:
        """Close the second connection. The last connection to close checkpoints under an exclusive lock."""
        self._helper.close()


class OpenedFile:
    """Detects that the file at `path` was removed or replaced, even if the working directory changes."""

    __slots__ = ("_identity", "_path")

    def __init__(self, path: str) -> None:
        self._path = os.path.abspath(path)  # noqa: PTH100 - Path.absolute keeps "..", and is looked up each time
        found = os.stat(self._path)  # noqa: PTH116 - before each record: a Path costs five times as much
        self._identity = (found.st_dev, found.st_ino)

    def confirm(self) -> None:
        """Raise `UnreadableJournal` if the file is gone, since further writes would never be read."""
        identity = None
        with suppress(FileNotFoundError):
            try:
                found = os.stat(self._path)  # noqa: PTH116 - as above
            except PermissionError:
                return  # the process dropped privileges after opening it
            identity = (found.st_dev, found.st_ino)
        if identity != self._identity:
            raise UnreadableJournal(
                f"the journal {self._path} was removed or replaced while it was open. Restore it, or settle "
                "its open sagas manually, and then reopen it"
            )


APPLICATION_ID: Final = 0x5361676A
"""Marks a SQLite file as a journal of this runtime ("Sagj" in its header)."""

VERSION: Final = 3
"""The schema version. Versions 1 (no leases) and 2 (no record counts) are migrated; others are refused."""

_MIGRATIONS: Final[dict[int, tuple[str, ...]]] = {
    1: (LEASE_TABLE, COUNT_TRIGGER),
    2: (
        "ALTER TABLE lease ADD COLUMN number INTEGER NOT NULL DEFAULT 0",
        "ALTER TABLE lease ADD COLUMN settled TEXT",
        (
            "UPDATE lease SET number = "
            "(SELECT coalesce(max(number), 0) FROM record WHERE record.saga = lease.saga)"
        ),
        COUNT_TRIGGER,
    ),
}
"""The statements that migrate each earlier version to the current one."""

_WAIT_FOR_LOCK_S: Final = 30.0

_DECODE_TEXT: Final = partial(str, encoding="utf-8", errors="replace")
"""Decodes corrupt text too, so that it fails its own checksum instead of the whole query."""

_NOT_WRITABLE: Final = frozenset({sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_READONLY})
"""SQLite's error codes for a readable file on a read-only disk or without write permission."""

_TABLES: Final = f"""
CREATE TABLE record (
    id INTEGER PRIMARY KEY,
    saga TEXT NOT NULL,
    number INTEGER NOT NULL,
    kind TEXT NOT NULL,
    body TEXT NOT NULL,
    checksum INTEGER NOT NULL,
    UNIQUE (saga, number)
);
CREATE INDEX bounds ON record (kind, saga) WHERE kind = 'started' OR kind = 'closed';
{LEASE_TABLE}
{COUNT_TRIGGER}
{";".join(SAGA_TABLE)};
{";".join(SPENT_KEY_TABLE)};
PRAGMA application_id = {APPLICATION_ID};
PRAGMA user_version = {VERSION};
"""


class _SelfClosingConnection(sqlite3.Connection):
    """A connection that its owner need not close, as in `Runtime(tools, journal=SqliteJournal(path))`.

    Any connection is closed when it is collected, but with a `ResourceWarning`.
    """

    def __del__(self) -> None:
        with suppress(sqlite3.ProgrammingError):  # it failed to open
            self.close()


def open_memory() -> sqlite3.Connection:
    """Create an in-memory journal that lasts as long as its connection."""
    connection = _connect(":memory:")
    connection.executescript(_TABLES)
    return connection


def open_file(path: str) -> sqlite3.Connection:
    """Open the journal at `path`, creating it if necessary. Its directory must exist."""
    try:
        if not Path(path).exists():
            _create(Path(path).resolve())  # create the target of a symlink instead of replacing it
        connection = _connect(path)
    except (OSError, sqlite3.OperationalError) as error:
        raise JournalError(f"the journal {path} cannot be opened: {error}") from error
    try:
        _validate(connection, path, whole=False)
        _set_durable(connection, path)
        _migrate(connection)
        # Not part of the version: earlier releases ignore the table, and can still open the file.
        for statement in SPENT_KEY_TABLE:
            connection.execute(statement)
    except sqlite3.OperationalError as error:
        connection.close()
        raise JournalError(f"the journal {path} cannot be opened: {error}") from error
    except BaseException:
        connection.close()
        raise
    return connection


def open_wal_guard(connection: sqlite3.Connection, path: str) -> WalGuard | None:
    """Return a `WalGuard` if this SQLite needs one. Close the connection if that fails."""
    if not has_wal_reset_bug(sqlite3.sqlite_version_info):
        return None
    with ExitStack() as opened:
        opened.callback(connection.close)
        try:
            helper = opened.enter_context(closing(_connect(path)))
            _set_durable(helper, path)
            guard = WalGuard(connection, helper)
        except sqlite3.OperationalError as error:
            raise JournalError(f"the journal {path} cannot be opened: {error}") from error
        opened.pop_all()
    return guard


def open_read_only(path: str) -> sqlite3.Connection:
    """Open the journal at `path` without creating, writing or migrating anything."""
    if not Path(path).is_file():
        raise JournalError(f"there is no journal {path}")
    try:
        return _connect_read_only(path, "mode=ro")
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode & 0xFF not in _NOT_WRITABLE:
            raise JournalError(f"the journal {path} cannot be read: {error}") from error
    # The directory is read-only, and SQLite needs to write there unless the file is declared immutable.
    if (log := Path(f"{path}-wal")).exists():
        raise JournalError(
            f"the journal {path} cannot be read in a read-only directory, because it has the write-ahead "
            f"log {log.name}. Copy both files to a writable directory"
        )
    try:
        return _connect_read_only(path, "immutable=1")
    except sqlite3.OperationalError as error:
        raise JournalError(f"the journal {path} cannot be read: {error}") from error


def _connect_read_only(path: str, how: str) -> sqlite3.Connection:
    address = f"{Path(path).absolute().as_uri()}?{how}"
    connection = sqlite3.connect(
        address, uri=True, timeout=_WAIT_FOR_LOCK_S, check_same_thread=False, factory=_SelfClosingConnection
    )
    connection.text_factory = _DECODE_TEXT
    try:
        _validate(connection, path)
    except BaseException:
        connection.close()
        raise
    return connection


def _connect(path: str) -> sqlite3.Connection:
    # Without an isolation level each statement is a transaction of its own.
    connection = sqlite3.connect(
        path,
        timeout=_WAIT_FOR_LOCK_S,
        isolation_level=None,
        check_same_thread=False,
        factory=_SelfClosingConnection,
    )
    connection.text_factory = _DECODE_TEXT
    return connection


def _create(path: Path) -> None:
    """Build the file under a temporary name and link it into place, so that it is never seen incomplete."""
    if (log := Path(f"{path}-wal")).exists():
        raise UnreadableJournal(
            f"the write-ahead log {log} exists, but its journal {path} is missing. Restore the journal. "
            f"Remove {log.name} only if no saga can be open"
        )
    handle, made = tempfile.mkstemp(dir=path.parent, prefix=f"{path.name}.")
    os.close(handle)
    try:
        with closing(_connect(made)) as connection:
            connection.executescript(f"PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; {_TABLES}")
        with suppress(FileExistsError):  # another process created it first
            os.link(made, path)
    finally:
        Path(made).unlink()
    _sync_directory(path.parent)


def _sync_directory(folder: Path) -> None:
    try:
        handle = os.open(folder, os.O_RDONLY)
    except PermissionError:
        return  # Windows refuses to open any directory, so there is no handle to sync
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def _set_durable(connection: sqlite3.Connection, path: str) -> None:
    """Use WAL and sync on each commit. NORMAL would lose acknowledged records in a power failure."""
    mode = connection.execute("PRAGMA journal_mode = WAL").fetchone()[0]
    if mode != "wal":
        raise JournalError(f"the journal {path} stays in mode {mode!r}, not WAL. Put it on a local disk")
    connection.execute("PRAGMA synchronous = FULL")
    connection.execute("PRAGMA fullfsync = ON")  # macOS, where fsync alone does not reach the platter


def _migrate(connection: sqlite3.Connection) -> None:
    """Migrate an earlier schema atomically. Another process may be doing the same."""
    if _is_current(connection):
        return
    connection.execute("BEGIN IMMEDIATE")
    try:
        for statement in _MIGRATIONS.get(connection.execute("PRAGMA user_version").fetchone()[0], ()):
            connection.execute(statement)
        if not _has_saga_table(connection):
            for statement in SAGA_TABLE:
                connection.execute(statement)
        connection.execute(f"PRAGMA user_version = {VERSION}")
        connection.execute("COMMIT")
    except BaseException:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        raise


def _is_current(connection: sqlite3.Connection) -> bool:
    return connection.execute("PRAGMA user_version").fetchone()[0] == VERSION and _has_saga_table(connection)


def _has_saga_table(connection: sqlite3.Connection) -> bool:
    return bool(connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'saga'").fetchall())


_PROBES: Final = (
    "SELECT * FROM record ORDER BY id DESC LIMIT 1",
    "SELECT * FROM record ORDER BY saga, number LIMIT 1",
    "SELECT * FROM saga ORDER BY id LIMIT 1",
    "SELECT * FROM saga ORDER BY closed_at LIMIT 1",
)
"""Descend once into the tables and indexes that grow with the history."""


def _check_integrity(connection: sqlite3.Connection, *, whole: bool) -> str:
    """Return "ok" or the first problem. A file that is about to be migrated is always checked whole."""
    if not whole and _is_current(connection):
        connection.execute("PRAGMA cell_size_check = ON")  # check the other pages when they are read
        with suppress(sqlite3.OperationalError):  # the schema is damaged
            for probe in _PROBES:
                connection.execute(probe).fetchall()
            return str(connection.execute("PRAGMA integrity_check(lease)").fetchone()[0])
    return str(connection.execute("PRAGMA integrity_check(1)").fetchone()[0])


def _validate(connection: sqlite3.Connection, path: str, *, whole: bool = True) -> None:
    """Raise `UnreadableJournal` unless the file is an intact journal of a known version. Never writes.

    Without `whole`, finished sagas are not read. Their records are verified when they are used.
    """
    try:
        owner = connection.execute("PRAGMA application_id").fetchone()[0]
        version = connection.execute("PRAGMA user_version").fetchone()[0]
        problem = _check_integrity(connection, whole=whole)
    except sqlite3.OperationalError:
        raise  # a lock or a read-only directory, not a corrupt file
    except (sqlite3.DatabaseError, UnicodeDecodeError) as error:  # SQLite quotes corrupt names verbatim
        raise UnreadableJournal(
            f"{path} is corrupt or is not a journal: {error}. {_UNCHANGED_HINT}"
        ) from error
    if owner != APPLICATION_ID:
        raise UnreadableJournal(
            f"{path} is not a saga journal (application_id {owner:#x}). {_UNCHANGED_HINT}"
        )
    if version != VERSION and version not in _MIGRATIONS:
        raise UnreadableJournal(
            f"{path} is a journal of version {version}, but this runtime supports versions up to {VERSION}. "
            "Use the release that wrote it until its sagas are closed"
        )
    if problem != "ok":
        raise UnreadableJournal(f"the journal {path} is corrupt: {problem}. {_UNCHANGED_HINT}")


_UNCHANGED_HINT: Final = "The file was not changed. Check the path, or restore the file from a backup"
