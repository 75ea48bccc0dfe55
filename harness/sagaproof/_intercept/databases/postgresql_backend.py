"""The harness's side of a PostgreSQL database: a log of changed rows, and the reset from that log.

Everything is in the schema `sagaproof`, which is dropped when the campaign ends. The changes of the open
transaction are also kept in a temporary table, because reading a shared one would cause serialization
failures. On a lasting database only the sessions of this process are logged, and no other may write during a
run.
"""

import json
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, Final

from _sagaproof_options import LOADED_AT
from sagaproof._intercept.databases.backend import (
    Backend,
    Statement,
    TableSchema,
    never_committed,
    quoted,
    statement,
)
from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.databases.postgresql_guard import UNINSTALL, Guard
from sagaproof._intercept.databases.postgresql_link import (
    Link,
    is_local,
    link_of,
    local_parameters,
    own_link_type,
)

CHANGES_SCHEMA: Final = frozenset({"create", "alter", "drop"})

NOT_LOCKED: Final = "55P03"
_NOT_ALLOWED: Final = "42501"

_SETTINGS: Final = """
SET lock_timeout = '2s'; SET synchronous_commit = off; SET client_min_messages = warning;
SET sagaproof.is_own = on
"""

_END_RUN: Final = "SELECT setval('sagaproof.reset_at', (extract(epoch FROM clock_timestamp()) * 1e6)::bigint)"

_SERVER: Final = "SELECT extract(epoch FROM pg_postmaster_start_time())::text || ' ' || current_database()"

_OID: Final = "SELECT oid::text FROM pg_database WHERE datname = current_database()"
_MAY_READ_FILES: Final = "SELECT has_function_privilege('pg_stat_file(text, boolean)', 'execute')::text"
_CREATED_AT: Final = (
    "SELECT extract(epoch FROM (pg_stat_file('base/{}/PG_VERSION', true)).modification)::text"
)

_TABLES: Final = """
SELECT json_agg(json_build_array(oid::bigint, name, oid::regclass::text, (
    SELECT json_agg(attname ORDER BY array_position(indkey::int2[], attnum))
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY(indkey)
    WHERE indrelid = tables.oid AND indisprimary
), (
    SELECT json_agg(attname ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = tables.oid AND attnum > 0 AND NOT attisdropped
)) ORDER BY name)::text FROM (
    SELECT c.oid,
        CASE WHEN pg_table_is_visible(c.oid) THEN c.relname ELSE nspname || '.' || c.relname END AS name
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition
        AND nspname NOT LIKE 'pg\\_%' AND nspname NOT IN ('information_schema', 'sagaproof')
        AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e')
) tables
"""

_SEQUENCES: Final = """
SELECT json_object_agg(
    format('%I.%I', schemaname, sequencename),
    json_build_array(coalesce(last_value, start_value), last_value IS NOT NULL)
)::text FROM pg_sequences WHERE schemaname <> 'sagaproof' AND schemaname NOT LIKE 'pg\\_%'
"""

_COLUMN_OF_SEQUENCE: Final = """
SELECT (
    SELECT format('SELECT max(%I)::text FROM %s', attname, attrelid::regclass)
    FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
    WHERE classid = 'pg_class'::regclass AND objid = {}::regclass AND deptype IN ('a', 'i') LIMIT 1
)
"""

_IS_DRAWN_FROM: Final = """
SELECT EXISTS (SELECT FROM pg_locks WHERE relation = {}::regclass AND pid NOT IN (pg_backend_pid(), {}))::text
"""

_WRITERS: Final = """
SELECT json_agg(DISTINCT pid)::text FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'relation' AND datname = current_database() AND state LIKE 'idle in transaction%'
    AND mode NOT IN ('AccessShareLock', 'RowShareLock')
"""

_guards: Final[dict[tuple[Hashable, str | None], Guard | None]] = {}
"""The databases that the runs of this campaign have used, by identity and oid."""


@cache
def _definitions() -> str:
    return Path(__file__).with_name("postgresql.sql").read_text(encoding="utf-8")


def _literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


class PostgresqlBackend(Backend):
    """A database on a local server. `names` has the name of each table by its oid.

    `has_triggers` is false if a transaction of the test has kept the harness's connection from adding them.
    """

    def __init__(
        self, spec: DatabaseSpec, conninfo: str, parameters: Mapping[str, Any], enclosed: Any = None
    ) -> None:
        super().__init__(spec, enclosed)
        self._parameters = local_parameters(spec, conninfo, parameters)
        self._link = self._connect()
        self._schema: dict[str, TableSchema] | None = None
        self._quoted: dict[str, str] = {}
        self.names: dict[int, str] = {}
        self._first_guard: Guard | None = None
        try:
            self.identity, oid = self._link.value(_SERVER), self._link.value(_OID)
            self._key = (self.identity, oid)
            self.is_lasting = _created_at(self._link, oid) < LOADED_AT
            if not self.is_lasting:
                self._mark(0)
            self._writers = json.loads(self._link.value(_WRITERS) or "[]")
            self.has_triggers = enclosed is None and not self._writers
            if self.has_triggers:
                self._prepare()
                self._tables_at_start = self._link.value(_TABLES)
        except BaseException:
            self._disconnect()
            raise

    def _connect(self) -> Link:
        link = own_link_type(self.spec).connect(self._parameters)
        link.run(_SETTINGS)
        return link

    def _prepare(self) -> None:
        link = self._link
        try:
            link.run("SET session_replication_role = replica; RESET session_replication_role")
        except link.errors as error:
            if link.sqlstate(error) != _NOT_ALLOWED:
                raise
            user = quoted(str(link.value("SELECT current_user::text")))
            raise self.spec.error(
                f"the user {user} may not turn foreign keys off, which a reset needs",
                f"Connect as a superuser, or run: GRANT SET ON PARAMETER session_replication_role TO {user}",
            ) from error
        if self.is_lasting or self._key in _guards:
            self._guard()
        _guards.setdefault(self._key, None)
        with self._unlocked():
            _install(link)
            link.run("BEGIN; SELECT sagaproof.begin_run()")
            link.run("SELECT setval('sagaproof.reset_at', 9223372036854775807); COMMIT")

    def _guard(self) -> None:
        """A guard stays from the second run on. Its connections would stop a fixture's DROP DATABASE."""
        if (guard := _guards.get(self._key)) is not None:
            if guard.is_alive():
                return
            guard.release()
        try:
            guard = Guard(self._connect)
        except self._link.errors as error:
            if self._link.sqlstate(error) != NOT_LOCKED:
                raise
            raise self.spec.error(
                "another process is running tests on this database",
                "Give each process, and each worker of pytest-xdist, a database of its own.",
            ) from error
        if self._key in _guards:
            _guards[self._key] = guard
        else:
            self._first_guard = guard

    def _mark(self, pid: int) -> None:
        """Have the writes of a session logged until this run ends. 0 stands for all."""
        self._link.run(f"SELECT pg_try_advisory_lock(1396787010, {pid})")

    def install_through(self, link: Link) -> None:
        """Add what is missing inside the transaction of a test, which also removes it again."""
        _install(link)
        link.run("SELECT sagaproof.forget()")
        self._read_schema(link)

    @contextmanager
    def _unlocked(self) -> Iterator[None]:
        try:
            yield
        except self._link.errors as error:
            if self._link.sqlstate(error) != NOT_LOCKED:
                raise
            raise never_committed(
                self.spec, "another connection of the test has an open transaction"
            ) from error

    def _reader(self) -> Link:
        """Return the link that sees the rows of the test."""
        link = link_of(self.enclosed)
        return link if link is not None and link.in_transaction else self._link

    def schema(self, connection: Any = None) -> Mapping[str, TableSchema]:  # noqa: ARG002
        """Return the tables. One outside the search path is named `schema.table`."""
        return self._read_schema(self._link) if self._schema is None else self._schema

    def _read_schema(self, link: Link) -> dict[str, TableSchema]:
        tables = json.loads(link.value(_TABLES) or "[]")
        self._schema = {
            name: TableSchema(tuple(columns or ()), tuple(key or ())) for _, name, _, key, columns in tables
        }
        self.names = {oid: name for oid, name, *_ in tables}
        self._quoted = {name: text for _, name, text, *_ in tables}
        return self._schema

    def notice_migrations(self) -> None:
        """Add the triggers of new tables. Inside a transaction of the test, `install_through` does."""
        if self.has_triggers and self._link.value(_TABLES) != self._tables_at_start:
            with self._unlocked():
                self.watch_new_tables(self._link)

    def watch_new_tables(self, link: Link) -> None:
        """Note that a statement on this link has changed the schema."""
        _install(link)
        self._read_schema(link)

    def execute(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute and commit a statement, and return its rows."""
        link, parsed = self._reader(), statement(sql)
        with self._unlocked():
            rows = link.rows(sql, parameters)
            if parsed.verb in CHANGES_SCHEMA:
                self.watch_new_tables(link)
            elif parsed.writes and link is not self._link:
                self.install_through(link)  # its rows are not the saga's
        return rows

    def select(self, table: str, limit: int | None = None) -> list[dict[str, Any]]:
        """Return the committed rows of a table, in the order of their keys."""
        order = ", ".join(map(quoted, self.schema()[table].key)) or "ctid"
        sql = f"SELECT * FROM {self._quoted[table]} ORDER BY {order} LIMIT {limit or 'ALL'}"  # noqa: S608  # quoted names
        return self.execute(sql, ())

    def owns(self, connection: Any) -> bool:
        """Return whether a connection of the user's leads to this database."""
        link = link_of(connection)
        if link is None or self.is_own(connection) or link.pid is None:
            return False
        if not is_local(link.parameters().get("host")):
            return False
        # Its server process is one of ours. Asking the connection itself would begin its snapshot.
        process = f"SELECT FROM pg_stat_activity WHERE pid = {link.pid:d} AND datname = current_database()"
        if is_owned := self._link.value(f"SELECT EXISTS ({process})::text") == "true":
            self._mark(link.pid)
        return is_owned

    def is_own(self, connection: object) -> bool:
        """Return whether a connection is one that only the harness uses."""
        return connection is self._link.connection

    def require_reset(self, connection: Any, parsed: Statement) -> None:
        """Refuse a write that no trigger would log, unless it continues the transaction of a fixture."""
        link = link_of(connection)
        if parsed.writes and not self.has_triggers and link is not None and link.pid not in self._writers:
            raise never_committed(self.spec, "another connection has an open transaction")

    def close(self) -> None:
        """Undo the logged changes, newest first, and set the sequences back."""
        try:
            if self.has_triggers:
                with self._unlocked():
                    self._link.run("SET session_replication_role = replica; SELECT sagaproof.undo()")
                    if self.enclosed is None:  # or else its rows stay until the test rolls back
                        self._link.run("SELECT sagaproof.rewind()")
                self._link.run(_END_RUN)
        finally:
            self._disconnect()

    def _disconnect(self) -> None:
        with closing(self._link) as link, suppress(*link.errors):
            link.run("SELECT pg_advisory_unlock_all()")  # closing releases them only a moment later
        if self._first_guard is not None:
            self._first_guard.release()

    def rewind_ids(self, earlier: Any) -> Any:
        """Set back each sequence whose later ids are in no row."""
        with suppress(*self._link.errors), closing(self._connect()) as link:  # a fixture may have dropped it
            now, enclosed = _sequences(link), link_of(self.enclosed)
            for name, (last, is_called) in (earlier or {}).items():
                if now.get(name) not in (None, [last, is_called]):
                    is_drawn_from = _IS_DRAWN_FROM.format(_literal(name), (enclosed and enclosed.pid) or 0)
                    if self.is_lasting and link.value(is_drawn_from) == "true":
                        continue
                    query = link.value(_COLUMN_OF_SEQUENCE.format(_literal(name)))
                    if query is None:
                        is_unused = self.enclosed is not None
                    else:
                        is_unused = int(link.value(query) or last - 1) < last + is_called
                    if is_unused:
                        rewind = f"SELECT setval({_literal(name)}, {last:d}, {is_called})"
                        link.run(f"{rewind} FROM {name} WHERE last_value = {now[name][0]:d}")
            return {**now, **(earlier or {})}
        return earlier

    def uninstall(self) -> None:
        """Drop the schema `sagaproof`, and with it the triggers."""
        if (guard := _guards.pop(self._key, None)) is not None:
            guard.release()
        # A fixture may have dropped the database, or may still hold its locks.
        with suppress(*self._link.errors), closing(self._connect()) as link:
            link.run(UNINSTALL)


def _install(link: Link) -> None:
    if link.value("SELECT to_regclass('sagaproof.log')::text") is None:
        link.run(_definitions())
    link.run("SELECT sagaproof.watch()")


def _sequences(link: Link) -> dict[str, list[Any]]:
    """Return the last value of each sequence, and whether it has been handed out."""
    found: dict[str, list[Any]] = json.loads(link.value(_SEQUENCES) or "{}")
    return found


def _created_at(link: Link, oid: str | None) -> float:
    """Return the second in which the database was created, or 0 if the user may not know."""
    return float(link.value(_CREATED_AT.format(oid)) or 0) if link.value(_MAY_READ_FILES) == "true" else 0
