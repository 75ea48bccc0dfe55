"""A connection of the saga to PostgreSQL, with any of the drivers."""

import json
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.backend import RowChange, Statement, never_committed, statement
from sagaproof._intercept.databases.postgresql_backend import CHANGES_SCHEMA, NOT_LOCKED, PostgresqlBackend
from sagaproof._intercept.databases.postgresql_link import link_of
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.databases.transactions import LOCK, Connections, Watched

_DATA: Final = frozenset(
    {"select", "insert", "update", "delete", "merge", "truncate", "with", "call", "do", "lock"}
)
"""The statements that may take locks and, if only through a function, change rows."""

_IN_FAILED_TRANSACTION: Final = "25P02"

_STILL_OPEN: Final = (
    "the saga uses a connection again after a lost commit. In production it would be closed, but here it "
    "stays open, because the test needs it. Let the saga open its connection, or take it from a pool"
)


def watched_for(connections: Connections, connection: Any, sql: str) -> PostgresqlConnection | None:
    """Return what takes a statement through the gate, or None if the connection is to be left alone."""
    make = partial(PostgresqlConnection, connections)
    found: PostgresqlConnection | None = connections.watched(connection, make, sql)
    return found


def note_unwatched(connections: Connections, connection: Any, method: str) -> None:
    """Report that the saga uses a method which is not intercepted."""
    found = watched_for(connections, connection, "")
    is_unnoticed = connections.is_watching() and connections.is_declared(connection)
    if is_unnoticed and (found is None or not found.is_sending):
        connections.note(f"the saga uses {method}(), whose commits may go unnoticed", "database writes")


class PostgresqlConnection(Watched):
    """`is_sending` is true while the driver executes a statement of the saga."""

    backend: PostgresqlBackend

    def __init__(
        self,
        connections: Connections,
        connection: Any,
        database: Database,
        backend: PostgresqlBackend,
        gate: Gate,
    ) -> None:
        super().__init__(connection, database, backend, gate)
        link = link_of(connection)
        assert link is not None
        self.link = link
        self.is_sending = False
        self._has_pending = False
        self._connections = connections
        self._should_be_closed = False

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self.link.in_transaction

    def run(self, sql: str) -> None:
        """Execute a statement of the harness."""
        self.link.run(sql)

    def prepare_outer(self) -> None:
        """Install the triggers inside the transaction of the test, whose locks keep other connections out."""
        if not self.in_transaction:
            self.link.begin()
        self.backend.install_through(self.link)

    # Statements

    def execute[T](self, sql: str, method: Callable[[], T]) -> T:
        """Execute a statement of the saga by calling `method`."""
        send, parsed = partial(self._send, method), statement(sql)
        if self.link.pid is None:
            return send()  # the driver raises its own error for a closed connection
        if self._should_be_closed:
            self._connections.note(_STILL_OPEN, "lost connections")
        self.find_outer()
        if not self.in_transaction:
            self.written = {}
        elif parsed.verb in {"commit", "end"}:
            return self.end(send)
        if parsed.verb in {"rollback", "abort"}:
            return self.in_outer(parsed, send)
        self.before(parsed, takes_lock=any("advisory" in word for word in parsed.words))
        if self.outer is None and not self.backend.has_triggers and parsed.writes:
            error = never_committed(
                self.database.spec, "another connection of the test has an open transaction"
            )
            self.gate.world.error = self.gate.world.error or error
            raise error
        if self.outer is not None and self.outer.is_autocommit() and parsed.savepoint is None:
            return self._autocommit_inner(parsed, send)
        if parsed.verb in _DATA and not self.in_transaction and self.link.is_autocommit():
            return self._autocommit(parsed, send)
        return self._make(parsed, send)

    def _make[T](self, parsed: Statement, send: Callable[[], T]) -> T:
        result = self.in_outer(parsed, partial(self._when_unlocked, send) if parsed.verb in _DATA else send)
        if parsed.verb in CHANGES_SCHEMA and (self.backend.has_triggers or self.outer is not None):
            self.backend.watch_new_tables(self.link)
        self.wrote(parsed)
        return result

    def _send[T](self, method: Callable[[], T]) -> T:
        self.is_sending = True
        try:
            return method()
        finally:
            self.is_sending = False

    def _autocommit[T](self, parsed: Statement, send: Callable[[], T]) -> T:
        """Make a statement in a transaction of ours, because its changes decide what kind of commit it is."""
        self.link.run("BEGIN")
        try:
            result = self._make(parsed, send)
            self.commit(partial(self.link.run, "COMMIT"), self.roll_back, is_step=False)
        finally:
            self.roll_back()
        return result

    def _autocommit_inner[T](self, parsed: Statement, send: Callable[[], T]) -> T:
        try:
            result = self._make(parsed, send)
            self.commit_inner()
        finally:
            self.roll_back()
        return result

    def _when_unlocked[T](self, send: Callable[[], T]) -> T:
        """Let others run while a statement would wait for a lock: it is cancelled and sent again."""
        scheduler, link = self.gate.scheduler, self.link
        if not scheduler.is_active:
            return send()
        while True:
            if not self.in_transaction:  # let the driver begin the transaction, with its isolation level
                link.begin()
            # SHOW, unlike SELECT, takes no snapshot.
            usual = link.value("SHOW lock_timeout")
            link.run("SAVEPOINT sagaproof; SET LOCAL lock_timeout = '5ms'")
            try:
                result = send()
            except link.errors as error:
                # With another source, the statement has NOWAIT.
                if link.sqlstate(error) != NOT_LOCKED or link.source_function(error) != "ProcessInterrupts":
                    raise
                link.run("ROLLBACK TO sagaproof; RELEASE sagaproof")
                if not scheduler.blocked(LOCK, may_give_up=usual != "0"):
                    return send()
            else:
                link.run(f"RELEASE sagaproof; SET LOCAL lock_timeout = '{usual}'")
                scheduler.unblocked()
                return result

    # The end of a transaction

    def end[T](self, method: Callable[[], T]) -> T:
        """Commit by calling `method`."""
        self.outer = None
        return self.commit(method, self.roll_back) if self.in_transaction else method()

    def _pending(self) -> list[Any]:
        if self.outer is None and not self.backend.has_triggers:
            return []
        try:
            pending: list[Any] = json.loads(self.link.value("SELECT sagaproof.pending()::text") or "[]")
        except self.link.errors as error:
            if self.link.sqlstate(error) != _IN_FAILED_TRANSACTION:
                raise
            return []  # the server turns its commit into a rollback
        self._has_pending = bool(pending)
        return pending

    def changes(self) -> list[RowChange]:
        """Return the rows that the open transaction has changed."""
        rows: dict[Hashable, RowChange] = {}
        schema = self.backend.schema()
        for oid, old, new in self._pending():
            name = self.backend.names.get(oid)
            for row in (old, new) if name is not None else ():
                if row is not None and name is not None:
                    columns, key_columns = schema[name]
                    ordered = {column: row.get(column) for column in columns}
                    key = tuple(row[column] for column in key_columns or columns)
                    at: Hashable = (name, repr(key))
                    if not key_columns and row is new and at in rows and rows[at].after is not None:
                        key = (*key, len(rows))  # a table without a key may have equal rows
                        at = (name, repr(key))
                    first = rows.get(at) or RowChange(name, key, ordered if row is old else None, None)
                    rows[at] = first._replace(after=ordered if row is new else None)
        return [row for row in rows.values() if row.before != row.after]

    def forget_changes(self) -> None:
        """Empty the table of pending changes, as a real commit does."""
        if self._has_pending:
            self._has_pending = False
            self.link.run("SELECT sagaproof.forget()")

    def error(self, *, is_committed: bool) -> Exception:
        """Return what the driver raises for a commit that failed, or whose outcome it does not know."""
        return self.link.commit_error(is_committed=is_committed)

    def lose_connection(self) -> None:
        """Break the connection, unless the test cannot do without it."""
        if self.outer is not None:
            return  # the transaction of the test holds all rows, and stands in for the next connection too
        if self._connections.give_up(self.connection):
            self.link.break_off()
        else:
            self._should_be_closed = True

    def roll_back(self) -> None:
        """Roll the open transaction back."""
        if self.in_transaction:
            (self.link if self.outer is None else self.outer).roll_back()
        self.written = {}

    def release(self) -> None:
        """Roll back uncommitted writes."""
        if self.written or self.gate.actor.process.dead or self.gate.closed:
            with suppress(*self.link.errors):
                self.roll_back()
