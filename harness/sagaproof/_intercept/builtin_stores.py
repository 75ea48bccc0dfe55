"""The `Store` implementations of `sagaproof.stores`: a file, a SQLite database, a dict and a list."""

import copy
import errno
import sqlite3
from collections.abc import MutableMapping, MutableSequence
from pathlib import Path
from typing import Any, Final

from sagaproof._inject.storage_faults import Store

_NOISE: Final = 0x15
"""Flips bits of a byte, and keeps ASCII within ASCII."""

_NEWLINE: Final = 0x0A


def file(path: Path | str) -> Store:
    """Return a store for a file that is appended to or rewritten. Writes can be lost, torn or garbled."""
    place = Path(path)

    def before() -> bytes | None:
        return place.read_bytes() if place.exists() else None

    def lose(old: bytes | None) -> None:
        if old is None:
            place.unlink(missing_ok=True)
        else:
            place.write_bytes(old)

    def tear(old: bytes | None) -> None:
        kept, new = _split(place.read_bytes(), old)
        place.write_bytes(kept + new[: len(new) // 2])

    def garble(old: bytes | None) -> None:
        kept, new = _split(place.read_bytes(), old)
        middle = range(len(new) // 3, 2 * len(new) // 3)
        noisy = (byte ^ _NOISE if at in middle and byte != _NEWLINE else byte for at, byte in enumerate(new))
        place.write_bytes(kept + bytes(noisy))

    return Store(before, lose=lose, tear=tear, garble=garble)


def _split(now: bytes, old: bytes | None) -> tuple[bytes, bytes]:
    """Split the content into the old part and the new part. A rewritten file is all new.

    A torn last line may have been removed before the append; the lines before it count as old.
    """
    whole = old[: old.rfind(b"\n") + 1] if old else b""
    for kept in (old, whole):
        if kept and now.startswith(kept):
            return kept, now[len(kept) :]
    return b"", now


class _Image(sqlite3.Connection):
    """A copy of a database in memory. It closes itself, since a store is not told when a copy is obsolete."""

    def __del__(self) -> None:
        self.close()


def database(place: sqlite3.Connection | Path | str) -> Store:
    """Return a store for a SQLite database. A transaction can be lost but not torn.

    Errors are those of `sqlite3`. A path is opened each time. A connection must not be inside a transaction
    when a write returns.
    """

    def opened() -> sqlite3.Connection:
        return place if isinstance(place, sqlite3.Connection) else sqlite3.connect(place)

    def done(connection: sqlite3.Connection) -> None:
        if connection is not place:
            connection.close()

    def before() -> sqlite3.Connection:
        image = sqlite3.connect(":memory:", check_same_thread=False, factory=_Image)
        connection = opened()
        connection.backup(image)
        done(connection)
        return image

    def lose(image: sqlite3.Connection) -> None:
        connection = opened()
        image.backup(connection)
        done(connection)

    return Store(before, lose=lose, fails=_as_sqlite)


def _as_sqlite(error: OSError) -> sqlite3.OperationalError:
    """Convert an operating system error as SQLite does (sqlite.org/rescode.html)."""
    known = sqlite3.OperationalError(_SAID_BY_SQLITE.get(error.errno or 0, "disk I/O error"))
    known.__cause__ = error
    return known


_SAID_BY_SQLITE: Final = {
    errno.ENOSPC: "database or disk is full",
    errno.EROFS: "attempt to write a readonly database",
}


def mapping(entries: MutableMapping[Any, Any]) -> Store:
    """Return a store for a dict. A write can be lost, or torn so that its value is empty."""

    def before() -> dict[Any, Any]:
        return copy.deepcopy(dict(entries))

    def lose(old: dict[Any, Any]) -> None:
        entries.clear()
        entries.update(old)

    def corrupt(old: dict[Any, Any]) -> None:
        for key, value in entries.items():
            if key not in old or old[key] != value:
                entries[key] = None

    return Store(before, lose=lose, tear=corrupt, garble=corrupt)


def sequence(entries: MutableSequence[Any]) -> Store:
    """Return a store for a list that is used as a log. An appended item can be lost, or torn and empty."""

    def lose(length: int) -> None:
        del entries[length:]

    def corrupt(length: int) -> None:
        entries[length:] = [None] * (len(entries) - length)

    return Store(lambda: len(entries), lose=lose, tear=corrupt, garble=corrupt)
