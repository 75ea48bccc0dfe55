"""Intercept psycopg 3, synchronous and asynchronous, and so Django and SQLAlchemy on PostgreSQL."""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable
from contextlib import ExitStack, suppress
from functools import partial
from types import ModuleType
from typing import Any, Final, TypeVar

import psycopg
from psycopg import errors, pq

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.backend import RowChange, Statement, statement
from sagaproof._intercept.databases.postgresql_backend import CHANGES_SCHEMA, PostgresqlBackend, run
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.databases.transactions import LOCK, Connections, Watched
from sagaproof._sandbox.greenlet_bridge import bridged, wait
from sagaproof._sandbox.patching import Patches, require

__all__ = ["install"]

T = TypeVar("T")

_STATUS: Final = pq.TransactionStatus
_DATA: Final = frozenset(
    {"select", "insert", "update", "delete", "merge", "truncate", "with", "call", "do", "lock"}
)
"""The statements that may take locks and, if only through a function, change rows."""

_UNWATCHED: Final = ("copy", "pipeline", "tpc_begin")


def install(_library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept statements, commits and the ends of transaction blocks."""
    patches = Patches()
    stack.callback(patches.restore)

    def intercept(owner: type, name: str, handle: Callable[..., Any]) -> None:
        def watched(instance: Any) -> _Connection | None:
            found: _Connection | None = connections.watched(
                getattr(instance, "connection", instance), _Connection
            )
            return found if found is not None and not found.connection.pgconn.pipeline_status else None

        def around(original: Callable[..., Any], instance: Any, /, *args: Any, **kwargs: Any) -> Any:
            found, method = watched(instance), partial(original, instance)
            return (
                method(*args, **kwargs) if found is None else handle(found, method, instance, *args, **kwargs)
            )

        async def around_async(
            original: Callable[..., Any], instance: Any, /, *args: Any, **kwargs: Any
        ) -> Any:
            def method(*given: Any, **named: Any) -> Any:
                return wait(original(instance, *given, **named))

            if (found := watched(instance)) is None:
                return await original(instance, *args, **kwargs)
            return await bridged(partial(handle, found, method, instance, *args, **kwargs))

        patches.wrap(owner, name, around_async if owner.__name__.startswith("Async") else around)

    for prefix, leave in (("", "__exit__"), ("Async", "__aexit__")):
        cursor, connection = getattr(psycopg, f"{prefix}Cursor"), getattr(psycopg, f"{prefix}Connection")
        intercept(cursor, "execute", _Connection.execute)
        intercept(cursor, "executemany", _Connection.executemany)
        intercept(connection, "commit", _Connection.end)
        intercept(getattr(psycopg, f"{prefix}Transaction"), leave, _Connection.end_block)
        for name in _UNWATCHED:
            patches.wrap(cursor if name == "copy" else connection, name, partial(_unwatched, connections))


def _unwatched(connections: Connections, original: Any, instance: Any, /, *args: Any, **kwargs: Any) -> Any:
    found = connections.watched(getattr(instance, "connection", instance), _Connection)
    if found is not None and not found.is_sending:
        text = f"the saga uses psycopg's {original.__name__}(), whose commits may go unnoticed"
        connections.note(text, "database writes")
    return original(instance, *args, **kwargs)


class _Connection(Watched):
    backend: PostgresqlBackend

    def __init__(self, connection: Any, database: Database, backend: PostgresqlBackend, gate: Gate) -> None:
        super().__init__(connection, database, backend, gate)
        self.is_sending = False

    @property
    def _status(self) -> int:
        return int(self.connection.pgconn.transaction_status)

    @property
    def in_transaction(self) -> bool:
        return self._status in {_STATUS.INTRANS, _STATUS.ACTIVE}

    # Statements

    def execute(self, method: Callable[..., T], cursor: Any, query: Any, *args: Any, **kwargs: Any) -> T:
        send, parsed = partial(self._send, method, query, *args, **kwargs), statement(_text(query, cursor))
        if self._status == _STATUS.IDLE:
            self.written = {}
        elif parsed.verb in {"commit", "end"}:
            return self.end(send, None)
        if parsed.verb in {"rollback", "abort"}:
            return send()
        self.before(parsed, takes_lock=any("advisory" in word for word in parsed.words))
        if parsed.verb in _DATA and self._status == _STATUS.IDLE and self.connection.autocommit:
            return self._autocommit(parsed, send)
        result = self._when_unlocked(send) if parsed.verb in _DATA else send()
        if parsed.verb in CHANGES_SCHEMA:
            self.backend.watch_new_tables(self.connection)
        self.wrote(parsed)
        return result

    def executemany(
        self, method: Callable[..., T], cursor: Any, query: Any, params_seq: Any, **kwargs: Any
    ) -> T:
        return self.execute(method, cursor, query, list(params_seq), **kwargs)

    def _send(self, method: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        self.is_sending = True
        try:
            return method(*args, **kwargs)
        finally:
            self.is_sending = False

    def _autocommit(self, parsed: Statement, send: Callable[[], T]) -> T:
        """Make a statement in a transaction of ours, because its changes decide what kind of commit it is."""
        run(self.connection, "BEGIN")
        try:
            result = self._when_unlocked(send)
            self.wrote(parsed)
            self.commit(partial(run, self.connection, "COMMIT"), self.roll_back, is_step=False)
        finally:
            self.roll_back()
        return result

    def _when_unlocked(self, send: Callable[[], T]) -> T:
        """Let others run while a statement would wait for a lock: it is cancelled and sent again."""
        scheduler, connection = self.gate.scheduler, self.connection
        if not scheduler.is_active or self._status not in {_STATUS.IDLE, _STATUS.INTRANS}:
            return send()
        while True:
            if self._status == _STATUS.IDLE:  # let the driver begin the transaction, with its isolation level
                _begin(connection)
            # SHOW, unlike SELECT, takes no snapshot.
            usual = run(connection, "SHOW lock_timeout")
            run(connection, "SAVEPOINT sagaproof; SET LOCAL lock_timeout = '5ms'")
            try:
                result = send()
            except errors.LockNotAvailable as error:
                if error.diag.source_function != "ProcessInterrupts":  # the statement has NOWAIT
                    raise
                run(connection, "ROLLBACK TO sagaproof; RELEASE sagaproof")
                if not scheduler.blocked(LOCK, may_give_up=usual != "0"):
                    return send()
            else:
                run(connection, f"RELEASE sagaproof; SET LOCAL lock_timeout = '{usual}'")
                scheduler.unblocked()
                return result

    # The end of a transaction

    def end(self, method: Callable[[], T], _: object) -> T:
        return self.commit(method, self.roll_back) if self._status == _STATUS.INTRANS else method()

    def end_block(self, method: Callable[..., T], block: Any, *exc_info: Any) -> T:
        is_commit = exc_info[0] is None and not block.force_rollback and require(block, "_outer_transaction")
        if not is_commit or self._status != _STATUS.INTRANS:
            return method(*exc_info)
        error = self.error(is_committed=False)
        return self.commit(partial(method, *exc_info), partial(method, type(error), error, None))

    def changes(self) -> list[RowChange]:
        rows: dict[Hashable, RowChange] = {}
        schema = self.backend.schema(self.connection)
        for oid, old, new in json.loads(run(self.connection, "SELECT sagaproof.pending()") or "[]"):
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

    def error(self, *, is_committed: bool) -> Exception:
        if is_committed:
            return psycopg.OperationalError(
                "consuming input failed: server closed the connection unexpectedly"
            )
        return errors.DiskFull("could not write to file: No space left on device")

    def roll_back(self) -> None:
        if self._status in {_STATUS.INTRANS, _STATUS.INERROR}:
            run(self.connection, "ROLLBACK")
        self.written = {}

    def release(self) -> None:
        if self.written or self.gate.actor.process.dead or self.gate.closed:
            with suppress(psycopg.Error):
                self.roll_back()


def _begin(connection: Any) -> None:
    run(connection, require(connection, "_get_tx_start_command")().decode())


def _text(query: Any, cursor: Any) -> str:
    if isinstance(query, str | bytes):
        return query if isinstance(query, str) else query.decode(errors="replace")
    # A template string is not rendered, because that would adapt its values.
    return (
        str(query.as_string(cursor))
        if hasattr(query, "as_string")
        else " ".join(getattr(query, "strings", ()))
    )
