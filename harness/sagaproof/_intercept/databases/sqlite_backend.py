"""The harness's side of a SQLite database: its schema, and a copy of it from which it is restored."""

import gc
import json
import re
import sqlite3
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from functools import lru_cache, partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from sagaproof._intercept.databases.backend import Backend, Statement, TableSchema, caller, quoted, statement
from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.databases.lifetime import is_lasting_file
from sagaproof._sandbox.patching import native_method

CHANGES_SCHEMA: Final = frozenset({"create", "alter", "drop"})

_EXECUTE: Final = native_method(sqlite3.Cursor, "execute")

_LOCKED: Final = frozenset({sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED})
_CASCADES: Final = re.compile(r"\bon\s+(delete|update)\s+(cascade|set)\b", re.IGNORECASE)
_WAIT_S: Final = 1.0
_ENTRIES: Final = (
    "SELECT json_group_array(json_array(type, name, tbl_name, coalesce(sql, ''))) FROM main.sqlite_master"
)


def run(connection: sqlite3.Connection, sql: str, parameters: Any = ()) -> list[Any]:
    """Execute a statement without interception, and without the connection's row factory."""
    rows: list[Any] = _EXECUTE(sqlite3.Cursor(connection), sql, parameters).fetchall()
    return rows


def is_locked(error: BaseException) -> bool:
    """Whether an exception says that another connection holds a lock."""
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in _LOCKED


class SqliteTable(NamedTuple):
    """A table. `unique` has the columns of each unique index, and `key` is `rowid` without a primary key."""

    columns: tuple[str, ...]
    key: tuple[str, ...]
    unique: tuple[tuple[str, ...], ...]


class _Catalogue:
    """The schema for one state of `sqlite_master`. A table is described when it is first needed."""

    def __init__(self, entries: tuple[tuple[str, str, str, str], ...]) -> None:
        self.entries = entries
        virtual = tuple(name for _, name, _, sql in entries if sql.upper().startswith("CREATE VIRTUAL"))
        hidden = ("sqlite_", *(f"{name}_" for name in virtual))
        self.names = [
            name
            for kind, name, _, _ in entries
            if kind == "table" and name not in virtual and not name.startswith(hidden)
        ]
        self.schema: dict[str, TableSchema] | None = None
        self.tables: dict[str, SqliteTable] = {}
        self.affected = lru_cache(maxsize=1024)(self._affected)

    def _affected(self, sql: str) -> list[str]:
        entries = self.entries
        names = [name for kind, name, _, _ in entries if kind in {"table", "view"}]
        found = statement(sql).named(names)
        for source in found:  # which grows
            for kind, name, owner, definition in entries:
                if kind == "trigger" and owner.lower() == source.lower():
                    found += [one for one in statement(definition).named(names) if one not in found]
                elif kind == "table" and name not in found and _CASCADES.search(definition):
                    found += [name] if statement(definition).named([source]) else []
        return [name for name in found if name in self.names]


@lru_cache(maxsize=8)
def _catalogue(entries: str) -> _Catalogue:
    """Share the work between runs, which nearly always have the same schema."""
    return _Catalogue(tuple(map(tuple, json.loads(entries))))


class SqliteBackend(Backend):
    """A database in a file, or in the memory of the user's connection.

    `shares_memory` recognizes further connections to the same memory. `version` counts changes of the schema.
    A lasting file is never written to: a reset could not tell the rows of other programs from those of a run.
    """

    def __init__(
        self,
        spec: DatabaseSpec,
        place: Path | sqlite3.Connection,
        shares_memory: Callable[[object], bool] = lambda _: False,
        enclosed: sqlite3.Connection | None = None,
    ) -> None:
        super().__init__(spec, enclosed)
        self.version = 0
        self._shares_memory = shares_memory
        self._path = place.resolve() if isinstance(place, Path) else None
        self.identity = self._path
        self._caller = caller.get()
        if isinstance(place, Path):
            place = sqlite3.connect(place, timeout=_WAIT_S, isolation_level=None, check_same_thread=False)
        self._connection = place
        self._copy: sqlite3.Connection | None = None
        self._catalogue: _Catalogue | None = None
        try:
            self.is_lasting = self._path is not None and is_lasting_file(self._path)
            if self._path is not None and enclosed is None and not self.is_lasting:
                run(place, "PRAGMA synchronous = OFF")
            if enclosed is None and not place.in_transaction and not self.is_lasting:
                self._copy = sqlite3.connect(":memory:", check_same_thread=False)
                self._transfer(place, self._copy)
            self.schema(enclosed)
        except BaseException:
            self._disconnect()
            raise

    @classmethod
    def of(
        cls,
        spec: DatabaseSpec,
        connection: sqlite3.Connection,
        shares_memory: Callable[[object], bool] = lambda _: False,
        *,
        is_enclosed: bool = False,
    ) -> SqliteBackend:
        """Return the backend for the database of one of the user's connections."""
        place = _file_of(connection) or connection
        return cls(spec, place, shares_memory, connection if is_enclosed else None)

    def _with_connection[T](self, function: Callable[[sqlite3.Connection], T]) -> T:
        """Call a function with the connection that sees the rows of the test, in a thread that may use it."""
        connection = self.enclosed if _in_transaction(self.enclosed) else self._connection
        if self._caller is None or caller.get() is not None or self.is_own(connection):
            return function(connection)
        result: T = self._caller.result_in_thread(partial(function, connection))  # type: ignore[attr-defined]
        return result

    # The schema

    def schema(self, connection: Any = None) -> Mapping[str, TableSchema]:
        """Return the ordinary tables. Virtual ones cannot have triggers."""
        if self._catalogue is None:
            self._catalogue = self._with_connection(_read) if connection is None else _read(connection)
        assert self._catalogue.schema is not None
        return self._catalogue.schema

    def enclose(self, connection: sqlite3.Connection) -> None:
        """Note a connection inside the transaction of the test, which may have tables of its own."""
        self._caller = caller.get() or self._caller
        if connection is not self.enclosed:
            self.enclosed, self._catalogue = connection, None

    def forget_schema(self) -> None:
        """Note that a statement has changed the schema."""
        self._catalogue = None
        self.version += 1

    def end_set_up(self) -> None:
        """Read the schema again when it is needed, since a file may have been copied over the database."""
        self.forget_schema()

    def notice_migrations(self) -> None:
        """Read the schema again if it has changed."""
        with suppress(sqlite3.Error):  # the database is locked, or its connection is closed
            if (
                self._catalogue is not None
                and self._with_connection(_read).entries != self._catalogue.entries
            ):
                self.forget_schema()

    def table(self, connection: sqlite3.Connection, name: str) -> SqliteTable:
        """Describe a table."""
        columns, key = self.schema(connection)[name]
        assert self._catalogue is not None
        tables = self._catalogue.tables
        if name not in tables:
            is_copied = self._copy is not None and not self.version and self.enclosed is None
            source = self._copy if is_copied and self._copy else connection  # reading takes a lock
            indexes = [
                _text(one)
                for (one,) in run(source, 'SELECT name FROM pragma_index_list(?) WHERE "unique"', [name])
            ]
            unique = (
                [one for (one,) in run(source, "SELECT name FROM pragma_index_info(?)", [index])]
                for index in indexes
            )
            tables[name] = SqliteTable(
                columns, key or ("rowid",), tuple(tuple(map(_text, one)) for one in unique if None not in one)
            )
        return tables[name]

    def affected(self, connection: sqlite3.Connection, sql: str) -> Iterable[str]:
        """Return the tables that a statement may change, also through triggers, views and foreign keys."""
        self.schema(connection)
        assert self._catalogue is not None
        return self._catalogue.affected(sql)

    # Rows

    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute and commit a statement, and return its rows."""

        def execute(connection: sqlite3.Connection) -> list[dict[str, Any]]:
            was_in_transaction = connection.in_transaction
            if self.is_lasting and not was_in_transaction:
                self.require_reset(connection, statement(sql))
            cursor = _EXECUTE(sqlite3.Cursor(connection), sql, parameters)
            rows = [dict(zip((one[0] for one in cursor.description), row, strict=True)) for row in cursor]
            if connection.in_transaction and not was_in_transaction:
                run(connection, "COMMIT")
            return rows

        rows = self._with_connection(execute)
        if statement(sql).verb in CHANGES_SCHEMA:
            self.forget_schema()
            self.schema()
        return rows

    def select(self, table: str, limit: int | None = None) -> list[dict[str, Any]]:
        """Return the committed rows of a table."""
        return self.execute(f"SELECT * FROM {quoted(table)} LIMIT {limit or -1}", ())  # noqa: S608  # a quoted name

    def rewind_ids(self, earlier: Any) -> Any:
        """Set back the counters of AUTOINCREMENT. SQLite still skips the ids that are in use."""
        if self.enclosed is not None or self.is_lasting:  # no run has committed any
            return earlier
        # The database may be gone, or have no such counters.
        with suppress(sqlite3.Error):
            if self._path is None:
                return _rewind(self._connection, earlier)
            with closing(
                sqlite3.connect(f"{self._path.as_uri()}?mode=rw", timeout=0, uri=True)
            ) as connection:
                run(connection, "PRAGMA synchronous = OFF")
                return _rewind(connection, earlier)
        return earlier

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

    def require_reset(self, connection: sqlite3.Connection, parsed: Statement) -> None:
        """Refuse a change, and a savepoint whose release would be a commit."""
        begins = parsed.verb == "savepoint" and not connection.in_transaction
        if parsed.writes or begins or parsed.verb in {"drop", "alter"}:
            raise self.spec.error(
                f"refused a write to {self._path}, which existed before the tests started",
                "A reset could erase what other programs write to it. In a fixture, copy it to tmp_path and "
                "point the application there. If only tests use the file, delete it in conftest.py.",
            )

    def close(self) -> None:
        """Copy the original content back."""
        try:
            is_left_to_test = self._copy is None or _in_transaction(self.enclosed)
            if not is_left_to_test and (self._path is None or self._path.exists()):
                self._with_connection(self._restore)
        finally:
            self._disconnect()

    def _restore(self, _: object) -> None:
        assert self._copy is not None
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
            if self.spec.is_automatic:  # it was a database of this run alone
                return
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
        if self._copy is not None:
            self._copy.close()
        if self._path is not None:
            self._connection.close()


def _in_transaction(connection: sqlite3.Connection | None) -> bool:
    try:
        return connection is not None and connection.in_transaction
    except sqlite3.ProgrammingError:  # it is closed
        return False


def _read(connection: sqlite3.Connection) -> _Catalogue:
    [(entries,)] = run(connection, _ENTRIES)
    catalogue = _catalogue(_text(entries))
    if catalogue.schema is None:
        catalogue.schema = {name: _table_schema(connection, name) for name in catalogue.names}
    return catalogue


def _rewind(connection: sqlite3.Connection, earlier: dict[str, int] | None) -> dict[str, int]:
    now = {_text(name): last for name, last in run(connection, "SELECT name, seq FROM sqlite_sequence")}
    if earlier is None:
        return now
    was_in_transaction = connection.in_transaction
    for name, last in now.items():
        if last != earlier.get(name, 0):
            run(connection, "UPDATE sqlite_sequence SET seq = ? WHERE name = ?", [earlier.get(name, 0), name])
    if connection.in_transaction and not was_in_transaction:
        run(connection, "COMMIT")
    return earlier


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
