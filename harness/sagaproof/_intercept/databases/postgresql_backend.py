"""The harness's side of a PostgreSQL database: a log of changed rows, and the reset from that log.

Everything is in the schema `sagaproof`, which is dropped when the campaign ends. The changes of the open
transaction are also kept in a temporary table, because reading a shared one would cause serialization
failures.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg import errors, pq
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import dict_row

from sagaproof._intercept.databases.backend import Backend, TableSchema, never_committed, quoted, statement
from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.socket_addresses import is_loopback

__all__ = ["CHANGES_SCHEMA", "PostgresqlBackend", "require_local", "run"]

CHANGES_SCHEMA: Final = frozenset({"create", "alter", "drop"})

_TABLES: Final = """
SELECT json_agg(json_build_array(relation::oid::bigint, name, relation::text, sagaproof.key(relation), (
    SELECT json_agg(attname ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped
)) ORDER BY name) FROM sagaproof.tables
"""

_SEQUENCES: Final = """
SELECT format('%I.%I', schemaname, sequencename), coalesce(last_value, start_value), last_value IS NOT NULL
FROM pg_sequences WHERE schemaname <> 'sagaproof' AND schemaname NOT LIKE 'pg\\_%'
"""

_SERVER: Final = "SELECT extract(epoch FROM pg_postmaster_start_time())"
_PARAMETERS: Final = frozenset(one.keyword.decode() for one in pq.Conninfo.get_defaults())
_SUCCESS: Final = frozenset({pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK})


def run(connection: Any, sql: str) -> str | None:
    """Execute statements without the driver's bookkeeping, and return the first value of the result."""
    result = connection.pgconn.exec_(sql.encode(connection.info.encoding))
    if result.status not in _SUCCESS:
        raise errors.error_from_result(result, encoding=connection.info.encoding)
    value = result.get_value(0, 0) if result.ntuples else None
    return None if value is None else str(value.decode(connection.info.encoding))


def require_local(spec: DatabaseSpec, conninfo: str, parameters: Mapping[str, Any]) -> str:
    """Return a connection string, or raise `UsageError` if it may lead to another machine."""
    given = {name: value for name, value in parameters.items() if name in _PARAMETERS and value}
    known = conninfo_to_dict(conninfo, **given)
    service, *hosts = (
        str(known.get(name) or os.environ.get(f"PG{name.upper()}", ""))
        for name in ("service", "host", "hostaddr")
    )
    remote = [host for host in ",".join(hosts).split(",") if not _is_local(host)]
    if remote or service:
        raise spec.error(
            f"the database on {remote[0]} is not local"
            if remote
            else f"the service {service!r} may not be local",
            "sagaproof writes to it and resets it. Use a test database on localhost or a Unix socket.",
        )
    return make_conninfo("", **known)


def _is_local(host: str) -> bool:
    return not host or host.startswith(("/", "@")) or is_loopback(host)


class PostgresqlBackend(Backend):
    """A database on a local server. `names` has the name of each table by its oid."""

    def __init__(self, spec: DatabaseSpec, conninfo: str, parameters: Mapping[str, Any]) -> None:
        super().__init__(spec)
        self._conninfo = require_local(spec, conninfo, parameters)
        self._connection = self._connect()
        self._schema: dict[str, TableSchema] | None = None
        self._quoted: dict[str, str] = {}
        self.names: dict[int, str] = {}
        try:
            self.identity = (run(self._connection, _SERVER), self._connection.info.dbname)
            self._prepare()
            self._sequences = self._connection.execute(_SEQUENCES).fetchall()
            self.schema()
        except BaseException:
            self._connection.close()
            raise

    def _connect(self) -> psycopg.Connection[Any]:
        connection = psycopg.connect(self._conninfo, autocommit=True)
        run(connection, "SET lock_timeout = '2s'; SET synchronous_commit = off")
        return connection

    def _prepare(self) -> None:
        connection = self._connection
        try:
            run(connection, "SET session_replication_role = replica; RESET session_replication_role")
        except errors.InsufficientPrivilege as error:
            user = quoted(connection.info.user)
            raise self.spec.error(
                f"the user {user} may not turn foreign keys off, which a reset needs",
                f"Connect as a superuser, or run: GRANT SET ON PARAMETER session_replication_role TO {user}",
            ) from error
        if run(connection, "SELECT to_regclass('sagaproof.log')") is None:
            run(connection, Path(__file__).with_name("postgresql.sql").read_text(encoding="utf-8"))
        with self._unlocked():
            run(connection, "SELECT sagaproof.watch(); DELETE FROM sagaproof.log")

    @contextmanager
    def _unlocked(self) -> Iterator[None]:
        try:
            yield
        except errors.LockNotAvailable as error:
            raise never_committed(
                self.spec, "another connection of the test has an open transaction"
            ) from error

    def schema(self, connection: Any = None) -> Mapping[str, TableSchema]:
        """Return the tables. One outside the search path is named `schema.table`."""
        if self._schema is None:
            tables = json.loads(run(connection or self._connection, _TABLES) or "[]")
            self._schema = {
                name: TableSchema(tuple(columns or ()), tuple(key or ()))
                for _, name, _, key, columns in tables
            }
            self.names = {oid: name for oid, name, *_ in tables}
            self._quoted = {name: text for _, name, text, *_ in tables}
        return self._schema

    def watch_new_tables(self, connection: Any) -> None:
        """Note that a statement on this connection has changed the schema."""
        run(connection, "SELECT sagaproof.watch()")
        self._schema = None
        self.schema(connection)

    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute and commit a statement, and return its rows."""
        with self._unlocked():
            cursor = self._connection.cursor(row_factory=dict_row).execute(sql.encode(), parameters or None)
            if statement(sql).verb in CHANGES_SCHEMA:
                self.watch_new_tables(self._connection)
        return [] if cursor.description is None else cursor.fetchall()

    def select(self, table: str) -> list[dict[str, Any]]:
        """Return the committed rows of a table, in the order of their keys."""
        order = ", ".join(map(quoted, self.schema()[table].key)) or "ctid"
        return self.execute(f"SELECT * FROM {self._quoted[table]} ORDER BY {order}", ())  # noqa: S608  # quoted names

    def owns(self, connection: Any) -> bool:
        """Return whether a connection of the user's leads to this database."""
        if not hasattr(connection, "pgconn") or connection is self._connection or connection.closed:
            return False
        if connection.info.dbname != self._connection.info.dbname or not _is_local(connection.info.host):
            return False
        # Its server process is one of ours. Asking the connection itself would begin its snapshot.
        started = f"SELECT backend_start FROM pg_stat_activity WHERE pid = {connection.info.backend_pid:d}"  # noqa: S608
        return run(self._connection, f"SELECT EXISTS ({started} AND datname = current_database())") == "t"

    def is_own(self, connection: object) -> bool:
        """Return whether a connection is one that only the harness uses."""
        return connection is self._connection

    def close(self) -> None:
        """Undo the logged changes, newest first, and set the sequences back."""
        with self._connection as connection, self._unlocked():
            run(connection, "SET session_replication_role = replica; SELECT sagaproof.undo()")
            before = {name: state for name, *state in self._sequences}
            for name, *state in connection.execute(_SEQUENCES).fetchall():
                if name not in before:
                    run(connection, f"ALTER SEQUENCE {name} RESTART")
                elif state != before[name]:
                    connection.execute("SELECT setval(%s, %s, %s)", [name, *before[name]])

    def uninstall(self) -> None:
        """Drop the schema `sagaproof`, and with it the triggers."""
        try:
            connection = self._connect()
        except psycopg.OperationalError:  # a fixture has dropped the database
            return
        with connection, suppress(errors.LockNotAvailable):
            run(connection, "SET client_min_messages = warning; DROP SCHEMA IF EXISTS sagaproof CASCADE")
