"""Notice the commits of a test that is not explored, in order to declare its database.

Nothing is sent to the database. A connection is dirty from a write until its transaction ends, and inside the
transaction of a test that end is where production would commit.
"""

import re
import sqlite3
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar, copy_context
from importlib import import_module
from types import ModuleType
from typing import Any, Final
from weakref import WeakSet

from sagaproof._intercept.databases.backend import statement
from sagaproof._intercept.databases.bookkeeping import is_bookkeeping
from sagaproof._intercept.databases.django_atomic import django_connections
from sagaproof._intercept.databases.postgresql_link import link_of, query_text
from sagaproof._intercept.databases.sqlalchemy_sessions import driver_connection, joined_connections
from sagaproof._sandbox.call_sites import frames_of
from sagaproof._sandbox.patching import Around, ImportWatcher, Patches, patched_type

_MAY_MATTER: Final = re.compile(r"\s*(?!select\b|savepoint\b|pragma\b)\S", re.IGNORECASE)
_SQLITE_STATEMENTS: Final = ("execute", "executemany", "executescript")

_deferred: ContextVar[list[object] | None] = ContextVar("sagaproof_commits", default=None)
"""In the thread of an aiosqlite connection, has an entry for each commit that its caller has to report."""


@contextmanager
def watching_commits(on_commit: Callable[[], None]) -> Iterator[None]:
    """Call `on_commit`, on the stack of the committing code, after each commit that has written rows."""
    commits = _Commits(on_commit)
    with ExitStack() as stack:
        hooks = _Hooks(commits, stack)
        stack.enter_context(ImportWatcher(list(hooks.installers), hooks.install))
        yield


class _Commits:
    """The state of the connections. `fixture_blocks` has the atomic blocks that pytest's fixtures opened."""

    def __init__(self, report: Callable[[], None]) -> None:
        self.report = report
        self.fixture_blocks: WeakSet[Any] = WeakSet()
        self._dirty: set[int] = set()
        """The ids of the dirty connections. A reference would keep an abandoned one alive."""

    def before(self, connection: Any) -> None:
        """Forget a transaction that has ended unnoticed, as when its connection was closed."""
        if id(connection) in self._dirty and not _in_transaction(connection):
            self.discard(connection)

    def executed(self, connection: Any, sql: str, *, has_rows: bool) -> None:
        if not _MAY_MATTER.match(sql):
            return
        parsed = statement(sql)
        if parsed.verb in {"rollback", "abort"}:
            if parsed.savepoint is None:
                self.discard(connection)
            return
        if parsed.writes and has_rows:
            self._dirty.add(id(connection))
        if id(connection) not in self._dirty:
            return
        # Django releases the savepoint of a block after it has left the block, also to roll it back.
        if not _in_transaction(connection) or (parsed.savepoint is None and self._is_autocommit(connection)):
            self.committed(connection)

    def _is_autocommit(self, connection: Any) -> bool:
        wrappers = (wrapper for wrapper in django_connections() if wrapper.connection is connection)
        return any(self.is_only_in_test(wrapper) for wrapper in wrappers)

    def is_only_in_test(self, wrapper: Any) -> bool:
        """Whether Django's connection is inside blocks of the test, and in none of the application."""
        blocks = getattr(wrapper, "atomic_blocks", [])  # since Django 4.1
        return bool(blocks) and self.is_of_test(blocks[-1])

    def is_of_test(self, block: Any) -> bool:
        return getattr(block, "_from_testcase", False) or block in self.fixture_blocks

    def committed(self, connection: Any) -> None:
        if id(connection) not in self._dirty:
            return
        self.discard(connection)
        if (deferred := _deferred.get()) is not None:
            deferred.append(connection)
        elif not is_bookkeeping():
            self.report()

    def discard(self, connection: Any) -> None:
        self._dirty.discard(id(connection))


def _in_transaction(connection: Any) -> bool:
    if isinstance(connection, sqlite3.Connection):
        with suppress(sqlite3.ProgrammingError):  # it is closed
            return connection.in_transaction
        return False
    link = link_of(connection)
    return link is not None and link.in_transaction


class _Hooks:
    """Patches each library, once it is imported, to tell `_Commits` what it does."""

    def __init__(self, commits: _Commits, stack: ExitStack) -> None:
        self._commits = commits
        self._stack = stack
        self._patches = Patches()
        stack.callback(self._patches.restore)
        self.installers: dict[str, Callable[[Any], None]] = {
            "sqlite3": self._sqlite,
            "aiosqlite": self._aiosqlite,
            "psycopg": self._psycopg,
            "psycopg2": self._psycopg2,
            "asyncpg": self._asyncpg,
            "django.db.transaction": self._django,
            "sqlalchemy.orm.session": self._sqlalchemy,
        }

    def install(self, library: ModuleType) -> None:
        self.installers[library.__name__](library)

    # What the DB-API has in common

    def _execute(self, original: Callable[..., Any], owner: Any, /, *args: Any, **kwargs: Any) -> Any:
        connection = getattr(owner, "connection", owner)
        self._commits.before(connection)
        result = original(owner, *args, **kwargs)
        self._executed(connection, owner if result is None else result, original, args, kwargs)
        return result

    def _executed(
        self, connection: Any, cursor: Any, method: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> None:
        sql = query_text(args[0] if args else kwargs.get("query", ""), cursor)
        if method.__name__ == "executescript":
            for part in sorted(sql.split(";"), key=lambda part: statement(part).writes)[-1:]:
                self._commits.executed(connection, part, has_rows=True)
            return
        # SQLite counts the rows of RETURNING only as they are fetched.
        is_uncounted = isinstance(cursor, sqlite3.Cursor) and cursor.description is not None
        self._commits.executed(connection, sql, has_rows=is_uncounted or cursor.rowcount != 0)

    def _commit(self, original: Callable[..., Any], owner: Any, /, *exc_info: Any) -> Any:
        """Wrap `commit`, or the `__exit__` of a connection or a transaction."""
        connection = getattr(owner, "connection", owner)
        self._commits.before(connection)
        result = original(owner, *exc_info)
        self._ended(connection, owner, exc_info)
        return result

    def _ended(self, connection: Any, owner: Any, exc_info: tuple[Any, ...]) -> None:
        is_rollback = any(exc_info[:1]) or getattr(owner, "force_rollback", False)
        if is_rollback:
            self._commits.before(connection)  # now, because a later connection may get the same id
        elif not exc_info or not _in_transaction(connection):
            self._commits.committed(connection)

    # The libraries

    def _sqlite(self, _: Any) -> None:
        statements: dict[str, Around] = dict.fromkeys(_SQLITE_STATEMENTS, self._execute)
        self._stack.enter_context(patched_type(sqlite3.Cursor, statements))
        ends: dict[str, Around] = dict.fromkeys(("commit", "__exit__"), self._commit)
        self._stack.enter_context(patched_type(sqlite3.Connection, statements | ends))

    def _aiosqlite(self, library: Any) -> None:
        async def execute(original: Any, connection: Any, function: Any, /, *args: Any, **kwargs: Any) -> Any:
            def in_thread() -> Any:
                context = copy_context()
                context.run(_deferred.set, deferred)
                return context.run(function, *args, **kwargs)

            deferred: list[object] = []
            result = await original(connection, in_thread)
            for _ in deferred if deferred and not is_bookkeeping() else ():
                self._commits.report()
            return result

        self._patches.wrap(library.Connection, "_execute", execute)

    def _psycopg(self, library: Any) -> None:
        async def execute(original: Any, cursor: Any, /, *args: Any, **kwargs: Any) -> Any:
            self._commits.before(cursor.connection)
            result = await original(cursor, *args, **kwargs)
            self._executed(cursor.connection, cursor, original, args, kwargs)
            return result

        async def commit(original: Any, owner: Any, /, *exc_info: Any) -> Any:
            connection = getattr(owner, "connection", owner)
            self._commits.before(connection)
            result = await original(owner, *exc_info)
            self._ended(connection, owner, exc_info)
            return result

        for name in ("execute", "executemany"):
            self._patches.wrap(library.Cursor, name, self._execute)
            self._patches.wrap(library.AsyncCursor, name, execute)
        self._patches.wrap(library.Connection, "commit", self._commit)
        self._patches.wrap(library.Transaction, "__exit__", self._commit)
        self._patches.wrap(library.AsyncConnection, "commit", commit)
        self._patches.wrap(library.AsyncTransaction, "__aexit__", commit)

    def _psycopg2(self, library: Any) -> None:
        statements: dict[str, Around] = dict.fromkeys(("execute", "executemany"), self._execute)
        self._stack.enter_context(patched_type(library.extensions.cursor, statements))
        self._stack.enter_context(patched_type(library.extensions.connection, {"commit": self._commit}))

    def _asyncpg(self, _: Any) -> None:
        driver = import_module(f"{__package__}.asyncpg_driver")

        async def execute(original: Any, owner: Any, /, *args: Any, **kwargs: Any) -> Any:
            connection, sql = driver.statement_of(owner, args, kwargs)
            self._commits.before(connection)
            result = await original(owner, *args, **kwargs)
            is_passed_on = original.__name__ == "execute" and len(args) > 1  # to `_execute`
            if not is_passed_on:
                has_rows = not (isinstance(result, str) and result.endswith(" 0"))
                self._commits.executed(connection, sql, has_rows=has_rows)
            return result

        for owner, name in driver.STATEMENTS:
            self._patches.wrap(owner, name, execute)

    def _django(self, library: Any) -> None:
        commits = self._commits

        def enter(original: Any, block: Any) -> Any:
            if _is_in_fixture():
                commits.fixture_blocks.add(block)
            return original(block)

        def leave(original: Any, block: Any, *exc_info: Any) -> Any:
            wrapper = library.get_connection(block.using)
            is_commit = exc_info[0] is None and not wrapper.needs_rollback and not commits.is_of_test(block)
            result = original(block, *exc_info)
            if commits.is_only_in_test(wrapper) and is_commit:
                commits.committed(wrapper.connection)
            elif commits.is_only_in_test(wrapper):
                commits.discard(wrapper.connection)
            return result

        self._patches.wrap(library.Atomic, "__enter__", enter)
        self._patches.wrap(library.Atomic, "__exit__", leave)

    def _sqlalchemy(self, library: Any) -> None:
        commits = self._commits

        def commit(original: Any, transaction: Any) -> None:
            original(transaction)  # it flushes
            for connection in joined_connections(transaction):
                commits.committed(driver_connection(connection))

        def close(original: Any, transaction: Any, *args: Any, **kwargs: Any) -> None:
            for connection in joined_connections(transaction):
                commits.discard(driver_connection(connection))
            original(transaction, *args, **kwargs)

        self._patches.wrap(library.SessionTransaction, "_prepare_impl", commit)
        self._patches.wrap(library.SessionTransaction, "close", close)


def _is_in_fixture() -> bool:
    """Whether the `with` statement that enters an atomic block is in the body of a pytest fixture."""
    for frame in frames_of(sys._getframe(1)):  # noqa: SLF001  # documented
        if not str(frame.f_globals.get("__name__")).startswith("sagaproof."):
            return frame.f_back is not None and frame.f_back.f_globals.get("__name__") == "_pytest.fixtures"
    return False
