"""Intercept asyncpg. Its transactions are plain statements, such as `COMMIT`."""

import asyncio
import shlex
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import ExitStack
from contextvars import ContextVar
from functools import partial
from pathlib import PurePath
from types import ModuleType
from typing import Any, Final, Self
from urllib.parse import parse_qsl, unquote, urlsplit

import asyncpg
from asyncpg.prepared_stmt import PreparedStatement

from sagaproof._intercept.databases.postgresql import note_unwatched, watched_for
from sagaproof._intercept.databases.postgresql_link import Link
from sagaproof._intercept.databases.private_loop import run_privately
from sagaproof._intercept.databases.transactions import Connections
from sagaproof._sandbox.greenlet_bridge import bridged, is_bridged, wait
from sagaproof._sandbox.patching import Patches, require

CONNECTIONS: Final = (asyncpg.Connection,)

STATEMENTS: Final = (
    (asyncpg.Connection, "execute"),
    (asyncpg.Connection, "_execute"),
    (asyncpg.Connection, "_executemany"),
    (PreparedStatement, "_PreparedStatement__do_execute"),
)
"""The methods through which all statements go."""

_KEYWORDS: Final = frozenset({"host", "hostaddr", "port", "user", "password", "dbname", "service"})

_is_passing: ContextVar[bool] = ContextVar("sagaproof_asyncpg", default=False)
"""Set while a statement is on its way, because one of these methods may call another."""


def statement_of(owner: Any, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> tuple[Any, str]:
    """Return the connection and the SQL of a call to one of `STATEMENTS`."""
    if isinstance(owner, PreparedStatement):
        return require(owner, "_connection"), str(require(owner, "_query"))
    return owner, str(args[0] if args else kwargs.get("query", ""))


async def _passing(statement: Awaitable[Any]) -> Any:
    with _is_passing.set(True):
        return await statement


class _Link(Link):
    errors = (asyncpg.PostgresError, asyncpg.InterfaceError, OSError)
    _is_own = False

    @classmethod
    def parse(cls, conninfo: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
        if "://" in conninfo:
            url = urlsplit(conninfo)
            parts = {"host": url.hostname, "port": url.port, "user": url.username, "password": url.password}
            parts["dbname"] = url.path.removeprefix("/")
            found = {name: unquote(str(value)) for name, value in parts.items() if value}
            found.update(parse_qsl(url.query))
        else:
            found = dict(word.partition("=")[::2] for word in shlex.split(conninfo))
        return {name: value for name, value in {**found, **parameters}.items() if name in _KEYWORDS}

    @classmethod
    def connect(cls, parameters: Mapping[str, Any]) -> Self:
        given = {name: parameters.get(name) for name in ("port", "user", "password")}
        host = parameters.get("hostaddr") or parameters.get("host")
        link = cls(run_privately(asyncpg.connect(host=host, database=parameters.get("dbname"), **given)))
        link._is_own = True
        return link

    @staticmethod
    def sqlstate(error: BaseException) -> str | None:
        return getattr(error, "sqlstate", None)

    @staticmethod
    def source_function(error: BaseException) -> str | None:
        return getattr(error, "server_source_function", None)

    def parameters(self) -> dict[str, Any]:
        address, given = require(self.connection, "_addr"), require(self.connection, "_params")
        if isinstance(address, str):  # a socket such as /run/postgresql/.s.PGSQL.5432
            address = (str(PurePath(address).parent), address.rpartition(".")[2])
        password = given.password if isinstance(given.password, str) else None
        place = {"host": address[0], "port": address[1], "dbname": given.database}
        return {**place, "user": given.user, "password": password}

    @property
    def pid(self) -> int | None:
        return None if self.connection.is_closed() else int(self.connection.get_server_pid())

    @property
    def in_transaction(self) -> bool:
        return not self.connection.is_closed() and bool(self.connection.is_in_transaction())

    def is_autocommit(self) -> bool:
        return True

    def begin(self) -> None:
        self.run("BEGIN")

    def _wait(self, statement: Awaitable[Any]) -> Any:
        if self._is_own:
            return run_privately(_passing(statement))
        if is_bridged():
            return wait(_passing(statement))
        loop: asyncio.AbstractEventLoop = require(self.connection, "_loop")
        if loop.is_closed() or loop.is_running():
            getattr(statement, "close", lambda: None)()
            raise asyncpg.InterfaceError("the connection cannot be used outside its event loop")
        return loop.run_until_complete(_passing(statement))

    def run(self, sql: str) -> None:
        self._wait(self.connection.execute(sql))

    def value(self, sql: str) -> str | None:
        found: str | None = self._wait(self.connection.fetchval(sql))
        return found

    def rows(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        return [dict(row) for row in self._wait(self.connection.fetch(sql, *parameters))]

    def commit_error(self, *, is_committed: bool) -> Exception:
        error: Exception = (
            asyncpg.ConnectionDoesNotExistError("connection was closed in the middle of operation")
            if is_committed
            else asyncpg.DiskFullError("could not write to file: No space left on device")
        )
        return error

    def close(self) -> None:
        self._wait(self.connection.close())


LINK: Final = _Link


def install(_library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept statements."""

    async def execute(original: Callable[..., Any], owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        if _is_passing.get() or not connections.is_active():
            return await original(owner, *args, **kwargs)
        connection, sql = statement_of(owner, args, kwargs)
        found = watched_for(connections, connection, sql)
        if found is None:
            return await original(owner, *args, **kwargs)
        return await bridged(
            partial(found.execute, sql, lambda: wait(_passing(original(owner, *args, **kwargs))))
        )

    async def copy(original: Callable[..., Any], connection: Any, /, *args: Any, **kwargs: Any) -> Any:
        note_unwatched(connections, connection, f"asyncpg's {original.__name__}")
        return await original(connection, *args, **kwargs)

    patches = Patches()
    stack.callback(patches.restore)
    for owner, name in STATEMENTS:
        patches.wrap(owner, name, execute)
    for name in ("copy_to_table", "copy_records_to_table"):
        patches.wrap(asyncpg.Connection, name, copy)
