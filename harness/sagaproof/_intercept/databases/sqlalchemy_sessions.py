"""Find the commits of a SQLAlchemy session that has joined the transaction of a test.

Such a session releases a savepoint at `commit()`, or sends nothing at all. Its `rollback()` may roll the
whole test back, and its `close()` may keep what it has flushed.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from types import ModuleType
from typing import Any

from sagaproof._intercept.databases.transactions import Connections, Watched
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.patching import Patches, require


def joined_connections(transaction: Any) -> Iterator[Any]:
    """Yield the connections on which the outermost transaction of a session does not really commit."""
    if transaction.parent is not None:
        return
    for connection, joined, should_commit, is_own in set(require(transaction, "_connections").values()):
        is_savepoint = isinstance(joined, sys.modules["sqlalchemy.engine"].NestedTransaction)
        is_usable = not connection.closed and not connection.invalidated
        if not is_own and is_usable and (is_savepoint or not should_commit):
            yield connection


def driver_connection(connection: Any) -> Any:
    """Return the connection of sqlite3 or of a PostgreSQL driver below one of SQLAlchemy."""
    found = connection.connection.driver_connection
    return require(found, "_connection") if connection.dialect.driver == "aiosqlite" else found


class JoinedSessions:
    """Makes such sessions commit, roll back and close as they would in production."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self._begun: set[Any] = set()
        """The transactions of connections that the saga itself has begun."""
        self._of_body: set[Any] = set()
        """Those that were begun after the fixtures were set up."""
        self._outer: set[Any] = set()
        self._known: set[Any] = set()
        self._earlier: set[tuple[Any, Any]] = set()
        self._writers: dict[Any, Any] = {}
        """For each connection, the transaction of the session that has made its uncommitted changes."""

    def install(self, library: ModuleType, stack: ExitStack) -> None:
        """Intercept `sqlalchemy.orm.session`."""
        patches = Patches()
        stack.callback(patches.restore)
        root = sys.modules["sqlalchemy.engine"].RootTransaction
        patches.wrap(root, "__init__", self._begin)
        patches.wrap(root, "rollback", self._roll_back_connection)
        patches.wrap(library.SessionTransaction, "_connection_for_bind", self._use)
        patches.wrap(library.SessionTransaction, "_prepare_impl", self._commit)
        patches.wrap(library.SessionTransaction, "rollback", self._roll_back)
        patches.wrap(library.SessionTransaction, "close", self._close)

    def begin_test(self) -> None:
        """Forget the previous run."""
        self._earlier = {(known.session, outer) for known in self._known for outer in self._outer}
        self._begun, self._of_body, self._outer, self._known = set(), set(), set(), set()
        self._writers = {}

    def _begin(self, original: Callable[..., None], transaction: Any, *args: Any, **kwargs: Any) -> None:
        original(transaction, *args, **kwargs)
        self._of_body.add(transaction)
        if self._connections.is_watching():
            self._begun.add(transaction)

    def _joined(self, transaction: Any) -> list[Any]:
        """Return the connections of a session that are inside the transaction of the test."""
        if not self._connections.is_watching():
            self._note_fixtures(transaction)
            return []
        chain = [transaction]
        while chain[-1].parent is not None:
            chain.append(chain[-1].parent)
        found = []
        for connection in joined_connections(chain[-1]):
            outer = connection.get_transaction()
            if outer is None or outer in self._begun:
                continue
            if outer in self._outer or _with_driver(connection, self._connections.enclose):
                if (transaction.session, outer) in self._earlier and not _has_own_savepoint(
                    connection, chain
                ):
                    self._connections.refuse_shared_transaction()
                self._outer.add(outer)
                found.append(connection)
        if found and chain[-1] not in self._known:
            self._known.add(chain[-1])
            # What the set-up has flushed counts as committed, so a rollback must not expunge its objects.
            for level in chain:
                require(level, "_new").clear()
                require(level, "_deleted").clear()
        return found

    def _note_fixtures(self, transaction: Any) -> None:
        """Outside the saga nothing is changed, but the reset has to leave the rows to the fixture."""
        for connection in joined_connections(transaction) if self._connections.is_in_test() else ():
            if connection.get_transaction() not in self._of_body:
                _with_driver(connection, self._connections.enclose)

    def _use(self, original: Callable[..., Any], transaction: Any, *args: Any, **kwargs: Any) -> Any:
        if self._outer:
            self._connections.require_alive()  # inside a statement, a crash would close the connection
        result = original(transaction, *args, **kwargs)
        for connection in self._joined(transaction):
            watched = self._connections.known(driver_connection(connection))
            if watched is None or not watched.written:
                self._writers[connection] = _outermost(transaction)
        return result

    def _commit(self, original: Callable[..., None], transaction: Any) -> None:
        original(transaction)  # it flushes
        for connection in self._joined(transaction) if transaction.parent is None else ():
            try:
                self._on_watched(connection, Watched.commit_inner)
            except Exception as error:
                raise _translated(connection, error) from error

    def _roll_back(self, original: Callable[..., None], transaction: Any, *args: Any, **kwargs: Any) -> None:
        self._joined(transaction)
        original(transaction, *args, **kwargs)

    def _roll_back_connection(self, original: Callable[..., None], transaction: Any) -> None:
        if transaction in self._outer and self._connections.is_watching():
            self._on_watched(transaction.connection, lambda watched: watched.roll_back())
        else:
            original(transaction)

    def _close(self, original: Callable[..., None], transaction: Any, *args: Any, **kwargs: Any) -> None:
        for connection in self._joined(transaction) if transaction.parent is None else ():
            if self._writers.get(connection) is transaction:
                self._on_watched(connection, lambda watched: watched.roll_back())
        original(transaction, *args, **kwargs)

    def _on_watched(self, connection: Any, action: Callable[[Watched], object]) -> None:
        watched = self._connections.known(driver_connection(connection))
        if watched is not None:
            _with_driver(connection, lambda _: action(watched))


def _has_own_savepoint(connection: Any, chain: list[Any]) -> bool:
    """Whether the test may have a savepoint to roll back to, besides the one with which its session joins."""
    savepoint = connection.get_nested_transaction()
    if savepoint is None:
        return False
    joined = require(chain[-1], "_connections")[connection][1]
    return savepoint is not joined or getattr(savepoint, "_previous_nested", None) is not None


def _outermost(transaction: Any) -> Any:
    return transaction if transaction.parent is None else _outermost(transaction.parent)


def _with_driver(connection: Any, function: Callable[[Any], Any]) -> Any:
    """Call a function with the driver's connection, in a place where it may use that connection."""
    call = partial(function, driver_connection(connection))
    if not connection.dialect.is_async:
        return call()
    await_only = sys.modules["sqlalchemy.util"].await_only
    if connection.dialect.driver == "aiosqlite":
        return await_only(require(connection.connection.driver_connection, "_execute")(call))
    return await_only(bridged(call))


def _translated(connection: Any, error: Exception) -> BaseException:
    """Return the exception that SQLAlchemy raises for an error of the driver."""
    dialect = connection.dialect
    if dialect.driver == "asyncpg":
        try:
            require(connection.connection.dbapi_connection, "_handle_exception")(error)
        except Exception as adapted:  # noqa: BLE001  # it raises its result
            error = adapted
    base = dialect.loaded_dbapi.Error
    if not isinstance(error, base):
        raise error
    wrapped: BaseException = sys.modules["sqlalchemy.exc"].DBAPIError.instance(
        None, None, error, base, dialect=dialect
    )
    return wrapped
