"""The harness's side of a SQLite database: its schema, and a copy of it from which it is restored."""

from __future__ import annotations

import gc
import re
import sqlite3
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, Final, NamedTuple

from sagaproof._intercept.databases.backend import Backend, TableSchema, quoted, statement
from sagaproof._intercept.databases.declaration import DatabaseSpec

__all__ = ["CHANGES_SCHEMA", "SqliteBackend", "SqliteTable", "is_locked", "run"]

CHANGES_SCHEMA: Final = frozenset({"create", "alter", "drop"})

_EXECUTE: Final = sqlite3.Cursor.execute
"""This module is imported before the method is intercepted."""

_LOCKED: Final = frozenset({sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED})
_CASCADES: Final = re.compile(r"\bon\s+(delete|update)\s+(cascade|set)\b", re.IGNORECASE)
_WAIT_S: Final = 1.0


def run(connection: sqlite3.Connection, sql: str, parameters: Any = ()) -> list[Any]:
    """Execute a statement without interception, and without the connection's row factory."""
    return _EXECUTE(sqlite3.Cursor(connection), sql, parameters).fetchall()


def is_locked(error: BaseException) -> bool:
    """Whether an exception says that another connection holds a lock."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in _LOCKED


class SqliteTable(NamedTuple):
    """A table. `unique` has the columns of each unique index, and `key` is `rowid` without a primary key."""

    columns: tuple[str, ...]
    key: tuple[str, ...]
    unique: tuple[tuple[str, ...], ...]


class SqliteBackend(Backend):
    """A database in a file, or in the memory of the user's connection.

    `shares_memory` recognizes further connections to the same memory. `version` counts changes of the schema.
    """

    def __init__(
        self,
        spec: DatabaseSpec,
        place: Path | sqlite3.Connection,
        shares_memory: Callable[[object], bool] = lambda _: False,
    ) -> None:
        super().__init__(spec)
        self.version = 0
        self._shares_memory = shares_memory
        self._path = place.resolve() if isinstance(place, Path) else None
        self.identity = self._path
        if isinstance(place, Path):
            place = sqlite3.connect(place, _WAIT_S, isolation_level=None, check_same_thread=False)
        self._connection = place
        self._copy = sqlite3.connect(":memory:", check_same_thread=False)
        self._entries: list[tuple[str, str, str, str]] | None = None
        self._schema: dict[str, TableSchema] | None = None
        self._tables: dict[str, SqliteTable] = {}
        try:
            if self._path is not None:
                run(place, "PRAGMA synchronous = OFF")
            self._transfer(place, self._copy)
            self.schema()
        except BaseException:
            self._disconnect()
            raise

    @classmethod
    def of(
        cls,
        spec: DatabaseSpec,
        connection: sqlite3.Connection,
        shares_memory: Callable[[object], bool] = lambda _: False,
    ) -> SqliteBackend:
        """Return the backend for the database of one of the user's connections."""
        return cls(spec, _file_of(connection) or connection, shares_memory)

    # The schema

    def schema(self, connection: Any = None) -> Mapping[str, TableSchema]:
        """Return the ordinary tables. Virtual ones cannot have triggers."""
        if self._schema is None:
            connection = connection or self._connection
            entries = run(
                connection, "SELECT type, name, tbl_name, coalesce(sql, '') FROM main.sqlite_master"
            )
            self._entries = [tuple(map(_text, entry)) for entry in entries]  # type: ignore[misc]
            virtual = tuple(
                name for _, name, _, sql in self._entries if sql.upper().startswith("CREATE VIRTUAL")
            )
            hidden = ("sqlite_", *(f"{name}_" for name in virtual))
            self._schema = {
                name: _table_schema(connection, name)
                for kind, name, _, _ in self._entries
                if kind == "table" and name not in virtual and not name.startswith(hidden)
            }
        return self._schema

    def forget_schema(self) -> None:
        """Note that a statement has changed the schema."""
        self._schema, self._tables = None, {}
        self.version += 1

    def table(self, connection: sqlite3.Connection, name: str) -> SqliteTable:
        """Describe a table."""
        if name not in self._tables:
            columns, key = self.schema(connection)[name]
            source = self._copy if not self.version else connection  # reading takes a lock
            indexes = [
                _text(one)
                for (one,) in run(source, 'SELECT name FROM pragma_index_list(?) WHERE "unique"', [name])
            ]
            unique = (
                [one for (one,) in run(source, "SELECT name FROM pragma_index_info(?)", [index])]
                for index in indexes
            )
            self._tables[name] = SqliteTable(
                columns, key or ("rowid",), tuple(tuple(map(_text, one)) for one in unique if None not in one)
            )
        return self._tables[name]

    def affected(self, connection: sqlite3.Connection, sql: str) -> Iterable[str]:
        """Return the tables that a statement may change, also through triggers, views and foreign keys."""
        tables = self.schema(connection)
        entries = self._entries or []
        names = [name for kind, name, _, _ in entries if kind in {"table", "view"}]
        found = statement(sql).named(names)
        for source in found:  # which grows
            for kind, name, owner, definition in entries:
                if kind == "trigger" and owner.lower() == source.lower():
                    found += [one for one in statement(definition).named(names) if one not in found]
                elif kind == "table" and name not in found and _CASCADES.search(definition):
                    found += [name] if statement(definition).named([source]) else []
        return [name for name in found if name in tables]

    # Rows

    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute and commit a statement, and return its rows."""
        was_in_transaction = self._connection.in_transaction
        cursor = _EXECUTE(sqlite3.Cursor(self._connection), sql, parameters)
        rows = [dict(zip((one[0] for one in cursor.description), row, strict=True)) for row in cursor]
        if self._connection.in_transaction and not was_in_transaction:
            run(self._connection, "COMMIT")
        if statement(sql).verb in CHANGES_SCHEMA:
            self.forget_schema()
            self.schema()
        return rows

    def select(self, table: str) -> list[dict[str, Any]]:
        """Return the committed rows of a table."""
        return self.execute(f"SELECT * FROM {quoted(table)}", ())  # noqa: S608  # a quoted name

    # Connections

    def owns(self, connection: Any) -> bool:
        """Return whether a connection of the user's leads to this database."""
        if not isinstance(connection, sqlite3.Connection):
            return False
        if self._path is None:
            return connection is self._connection or self._shares_memory(connection)
        return _file_of(connection) == self._path

    def is_own(self, connection: object) -> bool:
        """Return whether a connection is one that only the harness uses."""
        return connection is self._copy or (connection is self._connection and self._path is not None)

    def close(self) -> None:
        """Copy the original content back."""
        try:
            if self._path is None or self._path.exists():
                self._restore()
        finally:
            self._disconnect()

    def _restore(self) -> None:
        try:
            if self._connection.in_transaction:
                run(self._connection, "ROLLBACK")
            try:
                self._transfer(self._copy, self._connection)
            except sqlite3.OperationalError:
                gc.collect()  # a connection that was never closed holds its lock until it is collected
                self._transfer(self._copy, self._connection)
        except sqlite3.OperationalError as error:
            raise self.spec.error(
                f"the database cannot be reset: {error}",
                "A connection has an open transaction or cursor when the test body ends. Close it there.",
            ) from error
        except sqlite3.ProgrammingError as error:
            raise self.spec.error(
                "the connection that holds the in-memory database was closed",
                "Put the database in a file, for example below tmp_path. SQLAlchemy closes a connection "
                "whose process crashes.",
            ) from error

    @staticmethod
    def _transfer(source: sqlite3.Connection, target: sqlite3.Connection) -> None:
        def give_up_if_locked(status: int, *_: int) -> None:
            if status in _LOCKED:  # it would be tried again forever
                msg = "database is locked"
                raise sqlite3.OperationalError(msg)

        source.backup(target, progress=give_up_if_locked)

    def _disconnect(self) -> None:
        with closing(self._copy):
            if self._path is not None:
                self._connection.close()


def _file_of(connection: sqlite3.Connection) -> Path | None:
    name = _text(run(connection, "PRAGMA database_list")[0][2])
    return Path(name).resolve() if name else None


def _table_schema(connection: sqlite3.Connection, name: str) -> TableSchema:
    columns = [
        (_text(one), place)
        for one, place in run(connection, "SELECT name, pk FROM pragma_table_info(?)", [name])
    ]
    key = tuple(one for one, place in sorted(columns, key=lambda column: column[1]) if place)
    return TableSchema(tuple(one for one, _ in columns), key)


def _text(value: str | bytes) -> str:
    """The user's connection may have a `text_factory`."""
    return value.decode() if isinstance(value, bytes) else value
