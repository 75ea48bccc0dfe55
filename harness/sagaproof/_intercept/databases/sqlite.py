"""Intercept `sqlite3`, and so Django and SQLAlchemy on SQLite.

Temporary triggers report each row that a transaction touches, with its old values. At the commit these rows
are read again, so the cost does not depend on the size of the tables, and a rollback to a savepoint needs no
care.
"""

import asyncio
import sqlite3
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from functools import lru_cache, partial
from types import ModuleType
from typing import Any, Final

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.backend import RowChange, Statement, caller, in_caller, quoted, statement
from sagaproof._intercept.databases.sqlite_backend import (
    CHANGES_SCHEMA,
    SqliteBackend,
    SqliteTable,
    is_locked,
    run,
)
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.databases.transactions import LOCK, Connections, Watched
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.patching import Around, patched_type

_OPEN_A_TRANSACTION: Final = frozenset({"insert", "update", "delete", "replace"})
"""The statements before which `sqlite3` begins a transaction by itself."""

_ARGUMENTS_MAX: Final = 100
"""A function of SQLite may be limited to 127 arguments."""

_POLL_S: Final = 0.01
_STATEMENTS: Final = ("execute", "executemany", "executescript")


def install(_library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept all connections and cursors."""
    methods = _Methods(connections)
    of_connections: dict[str, Around] = {
        "commit": methods.commit,
        "rollback": methods.rollback,
        "__exit__": methods.leave,
    }
    of_connections |= dict.fromkeys(_STATEMENTS, methods.through_cursor)
    stack.enter_context(patched_type(sqlite3.Cursor, dict.fromkeys(_STATEMENTS, methods.statement)))
    stack.enter_context(patched_type(sqlite3.Connection, of_connections))


class _Methods:
    """The replacements for the methods of `sqlite3`. Each receives the original first."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections

    def _watched(self, connection: sqlite3.Connection, sql: str = "") -> _Connection | None:
        try:
            found: _Connection | None = self._connections.watched(connection, _Connection, sql)
        except sqlite3.Error:  # it is closed or belongs to another thread, which the original will report
            return None
        return found

    def _note_if_shared(self, error: Exception) -> None:
        if "created in a thread" in str(error) and self._connections.is_watching():
            self._connections.note(
                "a sqlite3 connection was used outside the thread that opened it. Each saga of "
                "world.together and each early event has a thread of its own; open a connection there",
                "shared connections",
            )

    def statement(self, original: Any, cursor: sqlite3.Cursor, /, *args: Any, **kwargs: Any) -> Any:
        if not self._connections.is_active() or not args or not isinstance(args[0], str) or kwargs:
            return original(cursor, *args, **kwargs)
        # Any statement of a script may write.
        found = self._watched(
            cursor.connection, "INSERT" if original.__name__ == "executescript" else args[0]
        )
        try:
            if found is None:
                return original(cursor, *args, **kwargs)
            return getattr(found, original.__name__)(original, cursor, *args)
        except sqlite3.ProgrammingError as error:
            self._note_if_shared(error)
            raise

    def through_cursor(
        self, original: Any, connection: sqlite3.Connection, /, *args: Any, **kwargs: Any
    ) -> Any:
        if not self._connections.is_active():
            return original(connection, *args, **kwargs)
        try:
            return getattr(sqlite3.Connection.cursor(connection), original.__name__)(*args, **kwargs)
        except sqlite3.ProgrammingError as error:
            self._note_if_shared(error)
            raise

    def commit(self, original: Any, connection: sqlite3.Connection, /) -> Any:
        found = self._watched(connection)
        return original(connection) if found is None else found.end(partial(original, connection))

    def rollback(self, original: Any, connection: sqlite3.Connection, /) -> None:
        original(connection)
        if found := self._watched(connection):
            found.forget_transaction()

    def leave(self, original: Any, connection: sqlite3.Connection, /, *exc_info: Any) -> Any:
        if self._watched(connection) is None:
            return original(connection, *exc_info)
        with ExitStack() as on_error:
            on_error.callback(sqlite3.Connection.rollback, connection)
            if exc_info[0] is None:
                sqlite3.Connection.commit(connection)
                on_error.pop_all()
        return False


class _Connection(Watched):
    backend: SqliteBackend
    is_of_one_thread = True

    def __init__(
        self, connection: sqlite3.Connection, database: Database, backend: SqliteBackend, gate: Gate
    ) -> None:
        super().__init__(connection, database, backend, gate)
        self._in_own_thread = getattr(caller.get(), "in_thread", lambda function: function())
        self.waits_for_locks = caller.get() is not None
        self._touched: dict[tuple[str, tuple[Any, ...]], dict[str, Any] | None] = {}
        self._values: list[Any] = []
        self._triggers: dict[str, list[str]] = {}
        self._installed: set[str] = set()
        self._version = backend.version
        self._is_prepared = False
        self._busy_timeout_ms: int | None = None
        self._has_read = False
        self._first_savepoint: str | None = None

    @property
    def in_transaction(self) -> bool:
        try:
            return bool(self.connection.in_transaction)
        except sqlite3.ProgrammingError:
            return False

    def run(self, sql: str) -> None:
        run(self.connection, sql)
        if sql.startswith("ROLLBACK"):
            self._installed.clear()

    def prepare_outer(self) -> None:
        if not self.in_transaction:  # sqlite3 begins one only before a write
            self.run("BEGIN")
        self._first_savepoint = None

    # Statements

    def execute[T](
        self, original: Callable[..., T], cursor: sqlite3.Cursor, sql: str, /, *parameters: Any
    ) -> T:
        parsed, send = statement(sql), partial(original, cursor, sql, *parameters)
        self.find_outer()
        if not self.in_transaction:
            self._forget()
            self._first_savepoint = parsed.words[-1] if parsed.verb == "savepoint" else None
        elif parsed.verb in {"commit", "end"} or (parsed.verb, parsed.words[-1:]) == (
            "release",
            (self._first_savepoint,),
        ):
            return self.end(send)
        if parsed.verb == "rollback":
            self._installed.clear()
            return self.in_outer(parsed, send)
        takes_lock = parsed.verb == "begin" and not {"immediate", "exclusive"}.isdisjoint(parsed.words)
        is_step = self.before(parsed, takes_lock=takes_lock)
        if self.outer is not None:
            return self._execute_inner(parsed, sql, cursor, send)
        if parsed.writes and self._commits_by_itself(parsed):
            return self._autocommit(parsed, sql, cursor, send)
        result = self._send(parsed, sql, send)
        self._has_read |= is_step
        return result

    def _execute_inner[T](
        self, parsed: Statement, sql: str, cursor: sqlite3.Cursor, send: Callable[[], T]
    ) -> T:
        """Execute a statement inside the transaction of a test."""

        def discard() -> None:
            cursor.fetchall()  # unread rows of RETURNING would keep the statement running
            self.roll_back()

        assert self.outer is not None
        if parsed.verb == "select":
            return send()
        if parsed.savepoint is not None or not self.outer.is_autocommit():
            return self.in_outer(parsed, partial(self._send, parsed, sql, send))
        try:
            result = self.in_outer(parsed, partial(self._send, parsed, sql, send))
        except BaseException:
            self.roll_back()
            raise
        self.commit_inner(discard)
        return result

    def executemany[T](self, original: Callable[..., T], cursor: sqlite3.Cursor, sql: str, rows: Any, /) -> T:
        return self.execute(original, cursor, sql, list(rows))

    def executescript(self, _: object, cursor: sqlite3.Cursor, script: str, /) -> sqlite3.Cursor:
        connection = self.connection
        level, is_legacy = (
            connection.isolation_level,
            not isinstance(getattr(connection, "autocommit", None), bool),
        )
        if is_legacy:
            sqlite3.Connection.commit(connection)
            connection.isolation_level = None
        try:
            for sql in _split(script):
                sqlite3.Cursor.execute(cursor, sql).fetchall()
        finally:
            if is_legacy and level is not None:
                connection.isolation_level = level
        return cursor

    def _commits_by_itself(self, parsed: Statement) -> bool:
        connection = self.connection
        is_manual = connection.isolation_level is None or getattr(connection, "autocommit", None) is True
        return not connection.in_transaction and (is_manual or parsed.verb not in _OPEN_A_TRANSACTION)

    def _send[T](self, parsed: Statement, sql: str, send: Callable[[], T]) -> T:
        def attempt() -> T:
            if parsed.writes:
                self._watch(sql)
            return send()

        if parsed.verb in CHANGES_SCHEMA:
            self._drop_triggers()
        try:
            result = self._when_unlocked(attempt, may_wait=not self._has_read)
        except sqlite3.Error:
            self._installed.clear()  # some errors roll the transaction back, and its triggers with it
            raise
        if parsed.verb in CHANGES_SCHEMA:
            self.backend.forget_schema()
        self.wrote(parsed)
        return result

    def _autocommit[T](self, parsed: Statement, sql: str, cursor: sqlite3.Cursor, send: Callable[[], T]) -> T:
        """Make a statement in a transaction of ours, because its changes decide what kind of commit it is."""
        self._when_unlocked(partial(self._watch, sql), may_wait=True)
        run(self.connection, "BEGIN")
        commit = partial(self._when_unlocked, partial(run, self.connection, "COMMIT"), may_wait=True)
        try:
            result = self._send(parsed, sql, send)
        except Exception:
            if self.in_transaction:  # the earlier rows of `executemany` stay
                self.commit(commit, self.roll_back, is_step=False)
            raise
        except BaseException:
            self.roll_back()
            raise
        if cursor.description is not None:
            # Unfetched rows of RETURNING prevent a COMMIT. It is rolled back and made again.
            cursor.fetchall()
            commit = partial(self._repeat, send)
        try:
            self.commit(commit, self.roll_back, is_step=False)
        finally:
            self.roll_back()
        return result

    def _repeat(self, send: Callable[[], object]) -> list[Any]:
        run(self.connection, "ROLLBACK")
        self._when_unlocked(send, may_wait=True)
        return []

    def end[T](self, send: Callable[[], T]) -> T:
        """Commit."""
        self.outer = None
        if not self.in_transaction:
            return send()
        result = self.commit(partial(self._when_unlocked, send, may_wait=True), self.roll_back)
        self._forget()
        return result

    # Locks

    def _when_unlocked[T](self, send: Callable[[], T], *, may_wait: bool) -> T:
        """Let others run while the database is locked. SQLite never waits after a read."""
        scheduler, is_async = self.gate.scheduler, caller.get() is not None
        if not scheduler.is_active and not is_async:
            self._restore_busy_timeout()
            return send()
        if self._busy_timeout_ms is None:
            [(self._busy_timeout_ms,)] = run(self.connection, "PRAGMA busy_timeout")
            run(self.connection, "PRAGMA busy_timeout = 0")
        waited_s = 0.0
        while True:
            try:
                result = send()
            except sqlite3.OperationalError as error:
                if not (may_wait and is_locked(error) and waited_s * 1000 < (self._busy_timeout_ms or 0)):
                    raise
            else:
                if scheduler.is_active:
                    in_caller(scheduler.unblocked)
                return result
            if scheduler.is_active:
                in_caller(partial(scheduler.blocked, LOCK))
            else:
                waited_s += _POLL_S
                in_caller(lambda: wait(asyncio.sleep(_POLL_S)))

    def _restore_busy_timeout(self) -> None:
        timeout_ms, self._busy_timeout_ms = self._busy_timeout_ms, None
        if timeout_ms is not None:
            run(self.connection, f"PRAGMA busy_timeout = {timeout_ms:d}")

    # Changed rows

    def _watch(self, sql: str) -> None:
        if self.database.is_setting_up:  # nothing reads these changes, and there may be very many
            return
        connection = self.connection
        if not self._is_prepared:
            connection.create_function("sagaproof_values", -1, self._add_values)
            connection.create_function("sagaproof_row", 2, self._add_row)
            self._is_prepared = True
        if self._version != self.backend.version:
            self._drop_triggers()
        for name in self.backend.affected(connection, sql):
            if name not in self._installed:
                triggers = _triggers(name, self.backend.table(connection, name))
                for trigger, definition in triggers.items():
                    run(connection, f"CREATE TEMP TRIGGER IF NOT EXISTS {trigger} {definition}")
                self._triggers[name] = list(triggers)
                self._installed.add(name)

    def _add_values(self, *values: Any) -> None:
        self._values += values

    def _add_row(self, name: str, existed: int) -> None:
        """Take the values that were added: a row's key and, if it `existed`, its columns."""
        values, self._values = self._values, []
        table = self.backend.table(self.connection, name)
        old = dict(zip(table.columns, values[len(table.key) :], strict=True)) if existed else None
        self._touched.setdefault((name, tuple(values[: len(table.key)])), old)

    def changes(self) -> list[RowChange]:
        connection, found = self.connection, []
        factory, connection.text_factory = connection.text_factory, str
        try:
            for (name, key), before in self._touched.items():
                if name not in self.backend.schema(connection):
                    continue
                table = self.backend.table(connection, name)
                # The unary plus hides the declared types, to which the connection may apply converters.
                columns = ", ".join(f"+{quoted(column)}" for column in table.columns)
                where = " AND ".join(f"{quoted(column)} IS ?" for column in table.key)
                rows = run(connection, f"SELECT {columns} FROM main.{quoted(name)} WHERE {where}", key)  # noqa: S608  # quoted
                after = dict(zip(table.columns, rows[0], strict=True)) if rows else None
                if before != after:
                    found.append(RowChange(name, key, before, after))
        finally:
            connection.text_factory = factory
        return found

    # The end of a transaction

    def error(self, *, is_committed: bool) -> Exception:
        error = sqlite3.OperationalError("disk I/O error" if is_committed else "database or disk is full")
        error.sqlite_errorname = "SQLITE_IOERR" if is_committed else "SQLITE_FULL"
        error.sqlite_errorcode = getattr(sqlite3, error.sqlite_errorname)
        return error

    def roll_back(self) -> None:
        if self.in_transaction and self.outer is not None:
            self.outer.roll_back()
        elif self.in_transaction:
            run(self.connection, "ROLLBACK")
            self._installed.clear()
            if getattr(self.connection, "autocommit", None) is False:  # it is always in a transaction
                run(self.connection, "BEGIN")
        self._forget()

    def forget_changes(self) -> None:
        self._forget()

    def forget_transaction(self) -> None:
        """Note that the user has rolled back."""
        self._installed.clear()
        self._forget()

    def _forget(self) -> None:
        self._touched, self.written, self._has_read = {}, {}, False

    def _drop_triggers(self) -> None:
        for trigger in (one for triggers in self._triggers.values() for one in triggers):
            run(self.connection, f"DROP TRIGGER IF EXISTS temp.{trigger}")
        self._triggers, self._installed, self._version = {}, set(), self.backend.version

    def release(self) -> None:
        def clean_up() -> None:
            with suppress(sqlite3.Error):  # it is closed, or belongs to another thread
                if self.written or self.gate.actor.process.dead or self.gate.closed:
                    self.roll_back()
                self._drop_triggers()
                self._restore_busy_timeout()

        self._in_own_thread(clean_up)


@lru_cache(maxsize=1024)
def _triggers(name: str, table: SqliteTable) -> Mapping[str, str]:
    """Return the definition of each trigger that reports rows of a table, by its name."""
    literal, target = "'" + name.replace("'", "''") + "'", f"main.{quoted(name)}"

    def report(row: str, *, existed: bool) -> str:
        values = [f"{row}.{quoted(column)}" for column in (*table.key, *(table.columns if existed else ()))]
        parts = (", ".join(values[at : at + _ARGUMENTS_MAX]) for at in range(0, len(values), _ARGUMENTS_MAX))
        calls = [*(f"sagaproof_values({part})" for part in parts), f"sagaproof_row({literal}, {existed:d})"]
        return f"SELECT {', '.join(calls)}"

    old, new = report("OLD", existed=True), report("NEW", existed=False)
    # REPLACE deletes the rows that are in its way without firing their triggers.
    in_the_way = " OR ".join(
        " AND ".join(f"other.{quoted(column)} = NEW.{quoted(column)}" for column in columns)
        for columns in dict.fromkeys((table.key, *table.unique))
    )
    replaced = f"{report('other', existed=True)} FROM {target} AS other WHERE {in_the_way}"
    bodies = {
        "BEFORE INSERT": replaced,
        "AFTER INSERT": new,
        "BEFORE UPDATE": f"{old}; {replaced}; {new}",
        "BEFORE DELETE": old,
    }
    return {
        quoted(f"sagaproof {event} {name}"): f"{event} ON {target} BEGIN {body}; END"
        for event, body in bodies.items()
    }


def _split(script: str) -> Iterator[str]:
    """Yield the statements of a script."""
    pending = ""
    for part in script.split(";"):
        pending += f"{part};"
        if sqlite3.complete_statement(pending):
            yield pending
            pending = ""
    if pending.strip("; \t\r\n"):
        yield pending[:-1]
