"""Know which connections a fault may close, because the next run will get new ones.

Those are the connections that the saga has opened, and those of a pool or of Django. Any other belongs to a
fixture or a module, and no driver can open it again.
"""

from collections.abc import Callable
from contextlib import ExitStack
from types import ModuleType
from typing import Any, Final
from weakref import WeakSet

from sagaproof._intercept.databases.django_atomic import django_connections
from sagaproof._intercept.databases.postgresql_link import driver_of
from sagaproof._sandbox.patching import Patches

POOLS: Final = ("psycopg2.pool", "sqlalchemy.pool")
"""The modules whose pools leave no mark on their connections."""


class ReplaceableConnections:
    """The replaceable connections to PostgreSQL. `is_in_saga` says who opens a connection."""

    def __init__(self, is_in_saga: Callable[[], bool]) -> None:
        self._is_in_saga = is_in_saga
        self._opened: WeakSet[Any] = WeakSet()
        self._pooled: WeakSet[Any] = WeakSet()
        self._broken: list[tuple[Any, Any]] = []
        """Django's wrappers, each with the connection that it has lost."""

    def install(self, library: ModuleType, stack: ExitStack) -> None:
        """Watch where a driver or one of `POOLS` hands out connections."""
        patches = Patches()
        stack.callback(patches.restore)
        match library.__name__:
            case "psycopg":
                patches.wrap(library.BaseConnection, "__init__", self._on_init)
            case "asyncpg":
                patches.wrap(library.Connection, "__init__", self._on_init)
            case "psycopg2":
                patches.wrap(library, "_connect", self._on_connect)
            case "psycopg2.pool":
                patches.wrap(library.SimpleConnectionPool, "getconn", self._on_checkout)
                patches.wrap(library.ThreadedConnectionPool, "getconn", self._on_checkout)
            case "sqlalchemy.pool":
                patches.wrap(library.Pool, "connect", self._on_checkout)

    def _on_init(self, original: Callable[..., None], connection: Any, /, *args: Any, **kwargs: Any) -> None:
        original(connection, *args, **kwargs)
        if self._is_in_saga():
            self._opened.add(connection)

    def _on_connect(self, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        connection = original(*args, **kwargs)
        if self._is_in_saga():
            self._opened.add(connection)
        return connection

    def _on_checkout(self, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        handle = original(*args, **kwargs)
        connection = getattr(handle, "driver_connection", handle)
        if driver_of(connection):
            self._pooled.add(connection)
        return handle

    def give_up(self, connection: Any) -> bool:
        """Return whether a connection may be closed, and if so see to it that it is replaced."""
        for wrapper in django_connections():
            if wrapper.connection is connection:
                self._broken.append((wrapper, connection))
                return True
        # The pools of asyncpg and psycopg set these while a connection is checked out.
        is_marked = any(getattr(connection, mark, None) is not None for mark in ("_proxy", "_pool"))
        return is_marked or connection in self._pooled or connection in self._opened

    def end_process(self) -> None:
        """Let Django connect again, as at the end of a request. What the saga has kept is no longer new."""
        self._opened.clear()
        broken, self._broken = self._broken, []
        for wrapper, connection in broken:
            if wrapper.connection is connection:
                wrapper.inc_thread_sharing()
                try:
                    wrapper.close()
                finally:
                    wrapper.dec_thread_sharing()
