"""Avoid SQLite's WAL-reset bug (sqlite.org/wal.html#walresetbug) in the versions that have it.

If one connection resets the write-ahead log while another starts a checkpoint, a later checkpoint can skip
committed transactions. A reset needs the write lock, so the guard checkpoints only while it holds that lock.
Automatic checkpoints do not take it, and `wal_checkpoint(FULL)` goes on without it after a timeout.
"""

from __future__ import annotations

import os
import sqlite3
from contextlib import suppress
from typing import Final

__all__ = ["WalGuard", "has_wal_reset_bug"]

_FIXED: Final = (3, 51, 3)
_BACKPORTS: Final = ((3, 44, 6), (3, 50, 7))
_LOG_BYTES_MAX: Final = 1000 * 4096
"""About the size at which SQLite would checkpoint."""


def has_wal_reset_bug(version: tuple[int, int, int]) -> bool:
    """Whether a version of SQLite lacks the fix."""
    return version < _FIXED and not any(version[:2] == fix[:2] and version >= fix for fix in _BACKPORTS)


class WalGuard:
    """Replaces the automatic checkpoints of `writer`. `helper` is a second connection to the same file."""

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
