"""Open and reset the declared databases for each run, and keep track of the saga's connections to them."""

import sqlite3
from collections.abc import Callable, Hashable, Iterator
from contextlib import ExitStack, contextmanager
from importlib import import_module
from threading import RLock, current_thread
from types import ModuleType
from typing import Any, Final, NoReturn, Self

from sagaproof._inject.gate import Gate
from sagaproof._intercept.databases.aiosqlite import ask_about
from sagaproof._intercept.databases.backend import Backend, never_committed, statement
from sagaproof._intercept.databases.bookkeeping import is_bookkeeping
from sagaproof._intercept.databases.django_atomic import DjangoBlocks, close_thread_connections
from sagaproof._intercept.databases.postgresql_link import DRIVERS, driver_of
from sagaproof._intercept.databases.replaceable import POOLS, ReplaceableConnections
from sagaproof._intercept.databases.sqlalchemy_sessions import JoinedSessions
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.databases.targets import backend_behind, backend_of
from sagaproof._intercept.databases.transactions import Watched
from sagaproof._intercept.forwarding import is_exempt
from sagaproof._model.event import Applied
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.patching import ImportWatcher
from sagaproof._wire.normalize import Normalizer
from sagaproof._world.world import World
from sagaproof.errors import SagaproofError

_DRIVERS: Final = {
    "sqlite3": "sqlite",
    "aiosqlite": "aiosqlite",
    **{driver: f"{driver}_driver" for driver in DRIVERS},
}
"""For each driver, the module whose `install(library, connections, stack)` intercepts it."""

_DJANGO: Final = ("django.db.transaction", "django.test.testcases")
_SQLALCHEMY: Final = "sqlalchemy.orm.session"


class Databases:
    """The databases of a world. While it is entered, and if there are any, their drivers are intercepted.

    `is_shared` says that two consecutive runs used the same database. `has_commits` says for each database
    whether any fault-free run has committed to it, and is empty before the first. `is_used` says that the
    latest saga has sent a statement to one, apart from its set-up.
    """

    def __init__(
        self, world: World, gate: Callable[[], Gate], normalizer: Normalizer, note: Callable[[str, str], None]
    ) -> None:
        self.all = [system for system in world.systems.values() if isinstance(system, Database)]
        self.is_shared = self.is_used = False
        self.has_commits: dict[str, bool] = {}
        self.note = note
        self._gate = gate
        self._stack = ExitStack()
        self._is_watching = False
        self._django = DjangoBlocks(self)
        self._replaceable = ReplaceableConnections(self._is_in_saga)
        self._sessions = JoinedSessions(self)
        self._automatic = next((database for database in self.all if database.spec.is_automatic), None)
        self._test: ExitStack | None = None
        """Closes the backends when the body of the current test ends."""
        self._seen: dict[int, tuple[Any, Watched | None]] = {}
        self._places: dict[int, tuple[Any, tuple[Database, Backend] | None]] = {}
        self._joined: dict[int, Any] = {}
        self._has_lasting = False
        """Whether the body of a test is running on a database that outlives it."""
        self._refusal: SagaproofError | None = None
        self._placing = RLock()
        self._previous: list[Backend] = []
        self._used: dict[Hashable, Backend] = {}
        self._ids: dict[Hashable, Any] = {}
        for database in self.all:
            database.normalizer = normalizer
        if self.all:
            world.uncommitted = self._uncommitted
            self.all[0].before_run = self._rewind_ids

    def __enter__(self) -> Self:
        if self.all:
            self._stack.enter_context(
                ImportWatcher([*_DRIVERS, *POOLS, *_DJANGO, _SQLALCHEMY], self._install)
            )
        return self

    def _install(self, library: ModuleType) -> None:
        name = library.__name__
        self._replaceable.install(library, self._stack)
        if name in _DJANGO:
            self._django.install(library, self._stack)
        elif name == _SQLALCHEMY:
            self._sessions.install(library, self._stack)
        elif name in _DRIVERS:
            import_module(f"{__package__}.{_DRIVERS[name]}").install(library, self, self._stack)

    def __exit__(self, *exc_info: object) -> None:
        self._stack.close()
        for backend in self._used.values():
            backend.uninstall()

    @contextmanager
    def in_test(self, world: object, fixture: Callable[[str], Any] | None) -> Iterator[None]:
        """Enclose the body of a test. Afterwards, each database has the rows that it had before."""
        if not self.all:
            yield
            return
        self._django.begin_test()
        self._sessions.begin_test()
        self._places, self._joined, self._previous, self._refusal = {}, {}, [], None
        with ExitStack() as stack:
            stack.callback(setattr, self, "_has_lasting", False)  # noqa: FBT003
            for database in self.all:
                database.backends = []
                stack.callback(setattr, database, "backends", None)
                if not database.spec.is_automatic:
                    self._add(database, backend_of(database.spec, world, fixture), stack)
            self._test = stack
            try:
                yield
            except SagaproofError, SagaStopped, KeyboardInterrupt, GeneratorExit:
                raise
            except BaseException:  # pytest's outcomes are no Exception
                # The test has passed as it is. Its assertions do not expect the hooks to have run by now.
                if fixture is None or not self._django.has_run_hooks:
                    raise
            finally:
                self._test = None
                if self._refusal is not None:  # whatever the code under test has made of it
                    raise self._refusal

    def _add(self, database: Database, backend: Backend, stack: ExitStack) -> None:
        assert database.backends is not None
        stack.callback(backend.close)
        database.backends.append(backend)
        self._has_lasting |= backend.is_lasting
        self.is_shared |= backend.identity is not None and backend.identity in self._used
        self._used[backend.identity] = backend
        self._previous.append(backend)

    def _rewind_ids(self) -> None:
        """Before the fixtures of a run are set up, take back the ids that those of the last run drew."""
        backends, self._previous = self._previous, []
        for position, backend in enumerate(backends):
            key = (position, backend.identity)
            self._ids[key] = backend.rewind_ids(self._ids.get(key))

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Enclose all processes of a saga. After a fault-free run, the declarations are checked."""
        for _, backend in self._backends():
            backend.notice_migrations()
        self._is_watching, self.is_used = bool(self.all), False
        self._django.leave_hooks_to_test()
        try:
            yield
        finally:
            self._is_watching = False
        gate = self._gate()
        for database in self.all if not gate.plan else ():
            tables = {
                name: table.columns
                for backend in database.backends or ()
                for name, table in backend.schema().items()
            }
            if database.backends:
                database.spec.validate(tables)
            effects = (event.effect for event in gate.world.log if isinstance(event, Applied))
            has_commits = any(effect.system == database.name for effect in effects)
            self.record_use(database.name, has_commits=has_commits)

    def record_use(self, name: str, *, has_commits: bool) -> None:
        """Note whether a fault-free run has committed to a database. One script may well only read."""
        self.has_commits[name] = has_commits or self.has_commits.get(name, False)

    def unused(self) -> list[str]:
        """Return a note for each database to which no fault-free run has committed so far."""
        return [
            f"without any fault, the saga commits nothing to the database {name!r}. "
            "Check that it is the one that the saga uses"
            for name, has_commits in self.has_commits.items()
            if not has_commits
        ]

    @contextmanager
    def setting_up(self) -> Iterator[None]:
        """Enclose a set-up that runs inside the first process of a saga."""
        for database in self.all:
            database.is_setting_up = True
        try:
            yield
        finally:
            for database in self.all:
                database.is_setting_up = False
            for _, backend in self._backends():
                backend.end_set_up()
            self.is_used = False

    def end_process(self) -> None:
        """Roll back what a process has left open, as the database does when a connection is lost."""
        self._release(lambda _: True)
        if self.all:
            self._replaceable.end_process()
            self._django.end_process()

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
        return self._is_watching and not is_exempt()

    def _is_in_saga(self) -> bool:
        return self.is_watching() and not any(database.is_setting_up for database in self.all)

    def give_up(self, connection: object) -> bool:
        """Return whether a fault may close a connection, and if so see to it that it is replaced."""
        return self._replaceable.give_up(connection)

    def is_active(self) -> bool:
        """Whether statements are of interest: in a saga, to find databases, or to protect a lasting one."""
        return self._is_watching_or_looking() or (self._has_lasting and self.is_in_test())

    def _is_watching_or_looking(self) -> bool:
        is_looking = self._automatic is not None and self._test is not None
        return (self._is_watching or is_looking) and not is_exempt()

    def is_in_test(self) -> bool:
        """Whether the body of a test is running."""
        return self._test is not None

    def is_fault_free(self) -> bool:
        """Whether the current run has no faults."""
        return not self._gate().plan

    def refuse_shared_transaction(self) -> NoReturn:
        """Raise because the transaction of the test has outlived the previous run, and with it its rows."""
        error = self.all[0].spec.error(
            "the transaction of the test is not rolled back between runs",
            "Begin it, or a savepoint in it, in a function-scoped fixture, and roll it back there.",
        )
        self._gate().world.error = self._gate().world.error or error
        raise error

    def require_alive(self) -> None:
        """Raise if the calling code belongs to a process that has crashed."""
        if self.is_watching():
            self._gate().actor.process.raise_if_dead()

    def watched(
        self, connection: Any, make: Callable[[Any, Database, Any, Gate], Watched], sql: str = ""
    ) -> Any:
        """Return the `Watched` of a connection that is about to execute `sql`, or None to leave it alone."""
        if self._automatic is not None and sql and self._is_watching_or_looking():
            self._adopt(self._automatic, connection, sql)
        if self._has_lasting and self.is_in_test():
            self._protect(connection, sql)
        if not self.is_watching():
            return None
        if id(connection) not in self._seen:
            place = self._place_of(connection)
            self._seen[id(connection)] = (connection, place and make(connection, *place, self._gate()))
        if (found := self._seen[id(connection)][1]) is not None:
            found.thread = current_thread()
            self.is_used = True
            if found.outer is None:
                found.outer_autocommit = self._autocommit_of(connection)
        return found

    def _protect(self, connection: Any, sql: str) -> None:
        """Stop a statement that would change a lasting database for good, in a saga or outside one."""
        place = self._place_of(connection)
        if place is not None and place[1].is_lasting and self._autocommit_of(connection) is None:
            try:
                place[1].require_reset(connection, statement(sql))
            except SagaproofError as error:
                self._refusal = self._gate().world.error = self._refusal or error
                raise

    def _adopt(self, database: Database, connection: Any, sql: str) -> None:
        """Take a database over before the first write to it. Between concurrent sagas, reads matter too."""
        if self._test is None or not (statement(sql).writes or self._gate().scheduler.is_active):
            return
        if self._place_of(connection) is not None or self._is_own(connection) or is_bookkeeping():
            return
        is_enclosed = self._autocommit_of(connection) is not None
        try:
            self._add(
                database, backend_behind(database.spec, connection, is_enclosed=is_enclosed), self._test
            )
        except SagaproofError as error:  # the saga might catch it
            self._gate().world.error = self._gate().world.error or error
            raise
        self._places = {key: entry for key, entry in self._places.items() if entry[1] is not None}
        self._seen = {key: entry for key, entry in self._seen.items() if entry[1] is not None}

    def _autocommit_of(self, connection: object) -> Callable[[], bool] | None:
        """Inside the transaction of a test, return what says whether production would commit at once."""
        return (lambda: False) if id(connection) in self._joined else self._django.autocommit_of(connection)

    def known(self, connection: object) -> Watched | None:
        """Return the `Watched` of a connection, if the saga has used it."""
        return self._seen.get(id(connection), (None, None))[1]

    def enclose(self, connection: object) -> bool:
        """Note that a connection is inside the transaction of the test. Return whether it is declared."""
        if not self.is_declared(connection):
            return False
        self._joined[id(connection)] = connection
        if (place := self._place_of(connection)) is not None:
            place[1].enclose(connection)
        return True

    def is_declared(self, connection: object) -> bool:
        """Whether a connection leads to a declared database, or to one that its first write would declare."""
        if not self.all:
            return False
        is_async_sqlite = type(connection).__module__.startswith("aiosqlite.")
        is_supported = is_async_sqlite or isinstance(connection, sqlite3.Connection) or driver_of(connection)
        if self._automatic is not None and is_supported:
            return True
        if is_async_sqlite:
            return ask_about(connection, self.is_declared)
        return self._is_own(connection) or self._place_of(connection) is not None

    def _backends(self) -> Iterator[tuple[Database, Backend]]:
        return ((database, backend) for database in self.all for backend in database.backends or ())

    def _is_own(self, connection: object) -> bool:
        return any(backend.is_own(connection) for _, backend in self._backends())

    def _place_of(self, connection: Any) -> tuple[Database, Backend] | None:
        if id(connection) not in self._places:
            with self._placing:  # threads would share the connection of a backend
                place = next((place for place in self._backends() if place[1].owns(connection)), None)
            self._places[id(connection)] = (connection, place)
        return self._places[id(connection)][1]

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
