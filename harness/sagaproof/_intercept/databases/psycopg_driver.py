"""Intercept psycopg 3, synchronous and asynchronous."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from types import ModuleType
from typing import Any, Final, Self

import psycopg
from psycopg import errors, pq
from psycopg.conninfo import conninfo_to_dict
from psycopg.rows import dict_row

from sagaproof._intercept.databases.postgresql import PostgresqlConnection, note_unwatched, watched_for
from sagaproof._intercept.databases.postgresql_link import Link, query_text
from sagaproof._intercept.databases.transactions import Connections
from sagaproof._sandbox.greenlet_bridge import bridged, wait
from sagaproof._sandbox.patching import Patches, require, unpatched

CONNECTIONS: Final = (psycopg.Connection, psycopg.AsyncConnection)

_STATUS: Final = pq.TransactionStatus
_PARAMETERS: Final = frozenset(option.keyword.decode() for option in pq.Conninfo.get_defaults())
_SUCCESS: Final = frozenset({pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK})
_UNWATCHED: Final = ("copy", "pipeline", "tpc_begin")


class _Link(Link):
    errors = (psycopg.Error,)

    @classmethod
    def parse(cls, conninfo: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
        known = {name: value for name, value in parameters.items() if name in _PARAMETERS}
        return dict(conninfo_to_dict(conninfo, **known))

    @classmethod
    def connect(cls, parameters: Mapping[str, Any]) -> Self:
        return cls(psycopg.connect(**parameters, autocommit=True))

    @staticmethod
    def sqlstate(error: BaseException) -> str | None:
        return getattr(error, "sqlstate", None)

    @staticmethod
    def source_function(error: BaseException) -> str | None:
        return error.diag.source_function if isinstance(error, psycopg.Error) else None

    def parameters(self) -> dict[str, Any]:
        info = self.connection.info
        return {**conninfo_to_dict(info.dsn), "dbname": info.dbname, "password": info.password}

    @property
    def pid(self) -> int | None:
        return None if self.connection.closed else int(self.connection.info.backend_pid)

    @property
    def in_transaction(self) -> bool:
        return self.connection.pgconn.transaction_status in {_STATUS.INTRANS, _STATUS.ACTIVE, _STATUS.INERROR}

    def is_autocommit(self) -> bool:
        return bool(self.connection.autocommit)

    def begin(self) -> None:
        self.run(require(self.connection, "_get_tx_start_command")().decode())

    def run(self, sql: str) -> None:
        self.value(sql)

    def value(self, sql: str) -> str | None:
        encoding = self.connection.info.encoding
        result = self.connection.pgconn.exec_(sql.encode(encoding))
        if result.status not in _SUCCESS:
            raise errors.error_from_result(result, encoding=encoding)
        value = result.get_value(0, 0) if result.ntuples else None
        return None if value is None else str(value.decode(encoding))

    def rows(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        cursor = self.connection.cursor(row_factory=dict_row)
        is_async = isinstance(self.connection, psycopg.AsyncConnection)
        result = unpatched(type(cursor).execute)(cursor, sql.encode(), parameters or None)
        if is_async:
            wait(result)
        if cursor.description is None:
            return []
        return list(wait(cursor.fetchall()) if is_async else cursor.fetchall())

    def commit_error(self, *, is_committed: bool) -> Exception:
        if is_committed:
            return psycopg.OperationalError(
                "consuming input failed: server closed the connection unexpectedly"
            )
        return errors.DiskFull("could not write to file: No space left on device")


LINK: Final = _Link


def install(_library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept statements, commits and the ends of transaction blocks."""
    patches = Patches()
    stack.callback(patches.restore)

    def intercept(owner: type, name: str, handle: Callable[..., Any]) -> None:
        def watched(instance: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
            connection = getattr(instance, "connection", instance)
            if not connections.is_active() or connection.pgconn.pipeline_status:
                return None
            query = (args[0] if args else kwargs.get("query", "")) if name.startswith("execute") else ""
            return watched_for(connections, connection, query_text(query, instance))

        def around(original: Callable[..., Any], instance: Any, /, *args: Any, **kwargs: Any) -> Any:
            found, method = watched(instance, args, kwargs), partial(original, instance)
            return (
                method(*args, **kwargs) if found is None else handle(found, method, instance, *args, **kwargs)
            )

        async def around_async(
            original: Callable[..., Any], instance: Any, /, *args: Any, **kwargs: Any
        ) -> Any:
            def method(*given: Any, **named: Any) -> Any:
                return wait(original(instance, *given, **named))

            if (found := watched(instance, args, kwargs)) is None:
                return await original(instance, *args, **kwargs)
            return await bridged(partial(handle, found, method, instance, *args, **kwargs))

        patches.wrap(owner, name, around_async if owner.__name__.startswith("Async") else around)

    for prefix, leave in (("", "__exit__"), ("Async", "__aexit__")):
        cursor, connection = getattr(psycopg, f"{prefix}Cursor"), getattr(psycopg, f"{prefix}Connection")
        intercept(cursor, "execute", _execute)
        intercept(cursor, "executemany", _executemany)
        intercept(connection, "commit", lambda found, method, _: found.end(method))
        intercept(getattr(psycopg, f"{prefix}Transaction"), leave, _end_block)
        for name in _UNWATCHED:
            patches.wrap(cursor if name == "copy" else connection, name, partial(_unwatched, connections))


def _unwatched(connections: Connections, original: Any, instance: Any, /, *args: Any, **kwargs: Any) -> Any:
    note_unwatched(connections, getattr(instance, "connection", instance), f"psycopg's {original.__name__}")
    return original(instance, *args, **kwargs)


def _execute(
    found: PostgresqlConnection,
    method: Callable[..., Any],
    cursor: Any,
    query: Any,
    *args: Any,
    **kwargs: Any,
) -> Any:
    return found.execute(query_text(query, cursor), partial(method, query, *args, **kwargs))


def _executemany(
    found: PostgresqlConnection,
    method: Callable[..., Any],
    cursor: Any,
    query: Any,
    params_seq: Any,
    **kwargs: Any,
) -> Any:
    return _execute(found, method, cursor, query, list(params_seq), **kwargs)


def _end_block(found: PostgresqlConnection, method: Callable[..., Any], block: Any, *exc_info: Any) -> Any:
    is_commit = exc_info[0] is None and not block.force_rollback and require(block, "_outer_transaction")
    if not is_commit or not found.in_transaction:
        return method(*exc_info)
    error = found.error(is_committed=False)
    return found.commit(partial(method, *exc_info), partial(method, type(error), error, None))
