"""Intercept psycopg2, whose classes are written in C."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from types import ModuleType
from typing import Any, Final, Self

import psycopg2
from psycopg2 import errors, extensions

from sagaproof._intercept.databases.postgresql import note_unwatched, watched_for
from sagaproof._intercept.databases.postgresql_link import Link, query_text
from sagaproof._intercept.databases.transactions import Connections
from sagaproof._sandbox.patching import Around, native_method, patched_type

CONNECTIONS: Final = (extensions.connection,)

_EXECUTE: Final = native_method(extensions.cursor, "execute")
_ROLLBACK: Final = native_method(extensions.connection, "rollback")
_OPEN: Final = frozenset(
    {
        extensions.TRANSACTION_STATUS_ACTIVE,
        extensions.TRANSACTION_STATUS_INTRANS,
        extensions.TRANSACTION_STATUS_INERROR,
    }
)


class _Link(Link):
    errors = (psycopg2.Error,)

    @classmethod
    def parse(cls, conninfo: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
        known = {name: value for name, value in parameters.items() if _is_keyword(name)}
        return {**extensions.parse_dsn(conninfo), **known}

    @classmethod
    def connect(cls, parameters: Mapping[str, Any]) -> Self:
        connection = psycopg2.connect("", **parameters)
        connection.autocommit = True
        return cls(connection)

    @staticmethod
    def sqlstate(error: BaseException) -> str | None:
        return getattr(error, "pgcode", None)

    @staticmethod
    def source_function(error: BaseException) -> str | None:
        return getattr(getattr(error, "diag", None), "source_function", None)

    def parameters(self) -> dict[str, Any]:
        info = self.connection.info
        place = {"dbname": info.dbname, "host": info.host, "port": info.port}
        return {**place, "user": info.user, "password": info.password, "options": info.options}

    @property
    def pid(self) -> int | None:
        return None if self.connection.closed else int(self.connection.info.backend_pid)

    @property
    def in_transaction(self) -> bool:
        return not self.connection.closed and self.connection.info.transaction_status in _OPEN

    def is_autocommit(self) -> bool:
        if not self.connection.autocommit:
            return False
        self.begin()  # `with connection` begins a transaction even then, and no attribute shows that
        return not self.in_transaction

    def begin(self) -> None:
        self.run("SHOW lock_timeout")  # unlike SELECT, it takes no snapshot

    def _execute(self, sql: str, parameters: Any = None) -> Any:
        cursor = extensions.cursor(self.connection)
        _EXECUTE(cursor, sql, parameters)
        return cursor

    def run(self, sql: str) -> None:
        self._execute(sql)

    def value(self, sql: str) -> str | None:
        found: str | None = self._execute(sql).fetchone()[0]
        return found

    def rows(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        cursor = self._execute(sql, parameters or None)
        if cursor.description is None:
            return []
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor]

    def commit_error(self, *, is_committed: bool) -> Exception:
        error: Exception = (
            psycopg2.OperationalError("server closed the connection unexpectedly")
            if is_committed
            else errors.DiskFull("could not write to file: No space left on device")
        )
        return error

    def roll_back(self) -> None:
        # The driver keeps track of the transactions that it has begun.
        if self.connection.status == extensions.STATUS_BEGIN:
            _ROLLBACK(self.connection)
        else:
            self.run("ROLLBACK")


LINK: Final = _Link


def _is_keyword(name: str) -> bool:
    try:
        extensions.parse_dsn(f"{name}=''")
    except psycopg2.ProgrammingError:
        return False
    return True


def install(_library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept statements and commits. `with connection` calls `commit` by its name."""

    def execute(original: Callable[..., Any], cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
        if not connections.is_active() or cursor.connection.async_:
            return original(cursor, *args, **kwargs)
        query = args[0] if args else kwargs.get("query", "")
        sql = "CALL" if original.__name__ == "callproc" else query_text(query, cursor)
        found = watched_for(connections, cursor.connection, sql)
        if found is None:
            return original(cursor, *args, **kwargs)
        if original.__name__ == "executemany" and len(args) == 2:
            args = (query, list(args[1]))  # it may be sent again
        return found.execute(sql, partial(original, cursor, *args, **kwargs))

    def commit(original: Callable[..., Any], connection: Any, /) -> Any:
        found = watched_for(connections, connection, "")
        if found is None or connection.status != extensions.STATUS_BEGIN:
            return original(connection)
        return found.end(partial(original, connection))

    def unwatched(original: Callable[..., Any], owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        note_unwatched(connections, getattr(owner, "connection", owner), f"psycopg2's {original.__name__}")
        return original(owner, *args, **kwargs)

    of_cursors: dict[str, Around] = dict.fromkeys(("execute", "executemany", "callproc"), execute)
    of_cursors |= dict.fromkeys(("copy_from", "copy_expert"), unwatched)
    stack.enter_context(patched_type(extensions.cursor, of_cursors))
    stack.enter_context(patched_type(extensions.connection, {"commit": commit, "tpc_begin": unwatched}))
