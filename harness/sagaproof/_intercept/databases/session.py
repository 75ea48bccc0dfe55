"""Open and reset the declared databases for each run, and keep track of the saga's connections to them."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module
from threading import current_thread
from types import ModuleType
from typing import Any, Final, Self

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.aiosqlite import ask_about
from sagaproof._intercept.databases.backend import Backend, never_committed
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.databases.targets import backend_of, close_thread_connections, forget_commit_hooks
from sagaproof._intercept.databases.transactions import Watched
from sagaproof._intercept.forwarding import is_forwarding
from sagaproof._model.event import Applied
from sagaproof._sandbox.patching import ImportWatcher
from sagaproof._wire.normalize import Normalizer
from sagaproof._world.world import World

__all__ = ["Databases"]

_DRIVERS: Final = {"sqlite3": "sqlite", "aiosqlite": "aiosqlite", "psycopg": "postgresql"}
"""For each driver, the module whose `install(library, connections, stack)` intercepts it."""


class Databases:
    """The databases of a world. While it is entered, and if there are any, their drivers are intercepted.

    `is_shared` says that two consecutive runs used the same database.
    """

    def __init__(
        self, world: World, gate: Callable[[], Gate], normalizer: Normalizer, note: Callable[[str, str], None]
    ) -> None:
        self.all = [system for system in world.systems.values() if isinstance(system, Database)]
        self.is_shared = False
        self.note = note
        self._gate = gate
        self._stack = ExitStack()
        self._is_watching = False
        self._seen: dict[int, tuple[Any, Watched | None]] = {}
        self._last: dict[str, Hashable] = {}
        self._used: dict[Hashable, Backend] = {}
        for database in self.all:
            database.normalizer = normalizer
        if self.all:
            world.uncommitted = self._uncommitted

    def __enter__(self) -> Self:
        def install(library: ModuleType) -> None:
            import_module(f"{__package__}.{_DRIVERS[library.__name__]}").install(library, self, self._stack)

        if self.all:
            self._stack.enter_context(ImportWatcher(list(_DRIVERS), install))
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._stack.close()
        for backend in self._used.values():
            backend.uninstall()

    @contextmanager
    def in_test(self, world: object, fixture: Callable[[str], Any] | None) -> Iterator[None]:
        """Enclose the body of a test. Afterwards, each database has the rows that it had before."""
        with ExitStack() as stack:
            for database in self.all:
                backend = database.backend = backend_of(database.spec, world, fixture)
                stack.callback(setattr, database, "backend", None)
                stack.callback(backend.close)
                self.is_shared |= backend.identity is not None and backend.identity == self._last.get(
                    database.name
                )
                self._last[database.name] = backend.identity
                self._used[backend.identity] = backend
            yield

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Enclose all processes of a saga. After a fault-free run, the declarations are checked."""
        self._is_watching = bool(self.all)
        try:
            yield
        finally:
            self._is_watching = False
        gate = self._gate()
        for database in self.all if not gate.plan else ():
            assert database.backend is not None
            database.spec.validate({name: table.columns for name, table in database.backend.schema().items()})
            if not any(
                isinstance(one, Applied) and one.effect.system == database.name for one in gate.world.log
            ):
                self.note(
                    f"without any fault, the saga commits nothing to the database {database.name!r}. "
                    "Check that it is the one that the saga uses",
                    "unused databases",
                )

    def end_process(self) -> None:
        """Roll back what a process has left open, as the database does when a connection is lost."""
        self._release(lambda _: True)
        if self.all:
            forget_commit_hooks()

    def end_thread(self) -> None:
        """Do the same for a thread that is about to end. No other thread may use its SQLite connections."""
        if self.all:
            self._release(lambda watched: watched.thread is current_thread() and watched.is_of_one_thread)
            close_thread_connections()

    def _release(self, selects: Callable[[Watched], bool]) -> None:
        gate = self._gate()
        for key, (_, watched) in list(self._seen.items()):
            if watched is None or not selects(watched):
                continue
            del self._seen[key]
            if watched.in_transaction and watched.written and not gate.plan and not gate.closed:
                what = f"the saga's writes to {', '.join(watched.written)} were never committed"
                gate.world.error = gate.world.error or never_committed(watched.database.spec, what)
            watched.release()

    # For the interceptors

    def is_watching(self) -> bool:
        """Whether the calling code is part of a saga."""
        return self._is_watching and not is_forwarding()

    def watched(self, connection: Any, make: Callable[[Any, Database, Any, Gate], Watched]) -> Any:
        """Return the `Watched` of a connection, or None if it is to be left alone."""
        if not self.is_watching():
            return None
        if id(connection) not in self._seen:
            database = self._database_of(connection)
            made = None if database is None else make(connection, database, database.backend, self._gate())
            self._seen[id(connection)] = (connection, made)
        if (found := self._seen[id(connection)][1]) is not None:
            found.thread = current_thread()
        return found

    def is_declared(self, connection: object) -> bool:
        """Whether a connection is known to lead to a declared database."""
        if self.all and type(connection).__module__.startswith("aiosqlite."):
            return ask_about(connection, self.is_declared)
        is_ours = any(one.backend is not None and one.backend.is_own(connection) for one in self.all)
        if is_ours or not self.all:
            return is_ours
        seen = self._seen.get(id(connection))
        return self._database_of(connection) is not None if seen is None else seen[1] is not None

    def _database_of(self, connection: Any) -> Database | None:
        return next(
            (one for one in self.all if one.backend is not None and one.backend.owns(connection)), None
        )

    def _uncommitted(self, saga: int | None) -> tuple[str, ...]:
        return tuple(
            f"{watched.database.name}.{table}"
            for _, watched in list(self._seen.values())
            if watched is not None
            and watched.written
            and saga in {None, watched.saga}
            and watched.in_transaction
            for table in watched.written
        )
