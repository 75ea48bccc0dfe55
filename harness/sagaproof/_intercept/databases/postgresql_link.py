"""The interface that hides the differences between psycopg, psycopg2 and asyncpg."""

import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from typing import Any, ClassVar, Final, Self

from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.socket_addresses import is_loopback

DRIVERS: Final = ("psycopg", "psycopg2", "asyncpg")
"""Each has a module `NAME_driver`, with a `LINK` class. The harness connects with the first one installed."""


class Link(ABC):
    """A connection of one of the drivers. Its methods are synchronous, and are not intercepted."""

    errors: ClassVar[tuple[type[Exception], ...]]
    """The base classes of the driver's exceptions."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection

    @classmethod
    @abstractmethod
    def parse(cls, conninfo: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
        """Merge a connection string and parameters into libpq's keywords. Other parameters are dropped."""

    @classmethod
    @abstractmethod
    def connect(cls, parameters: Mapping[str, Any]) -> Self:
        """Open a connection in autocommit mode."""

    @staticmethod
    @abstractmethod
    def sqlstate(error: BaseException) -> str | None:
        """Return the code of an error that the server has sent."""

    @staticmethod
    @abstractmethod
    def source_function(error: BaseException) -> str | None:
        """Return the function of the server that has raised an error."""

    @abstractmethod
    def parameters(self) -> dict[str, Any]:
        """Return the keywords that open another connection to the same database."""

    @property
    @abstractmethod
    def pid(self) -> int | None:
        """The id of the server's process. None if the connection is closed."""

    @property
    @abstractmethod
    def in_transaction(self) -> bool:
        """Whether a transaction is open, also one that has failed."""

    @abstractmethod
    def is_autocommit(self) -> bool:
        """Outside a transaction, return whether the next statement would be committed at once."""

    @abstractmethod
    def begin(self) -> None:
        """Begin the transaction that the driver would begin for the next statement."""

    @abstractmethod
    def run(self, sql: str) -> None:
        """Execute statements."""

    @abstractmethod
    def value(self, sql: str) -> str | None:
        """Execute a query for one text."""

    @abstractmethod
    def rows(self, sql: str, parameters: Sequence[Any] | Mapping[str, Any]) -> list[dict[str, Any]]:
        """Execute a statement with the driver's placeholders, and return its rows."""

    @abstractmethod
    def commit_error(self, *, is_committed: bool) -> Exception:
        """Return what the driver raises for a commit that failed, or whose outcome it does not know."""

    def roll_back(self) -> None:
        """Roll the open transaction back."""
        self.run("ROLLBACK")

    def break_off(self) -> None:
        """Have the server end the session, so that the driver is in the state that follows a real loss."""
        with suppress(*self.errors):
            # Only the user who has logged in may end the session.
            self.run("SET ROLE NONE; SELECT pg_terminate_backend(pg_backend_pid())")

    def close(self) -> None:
        """Close a connection that `connect` has opened."""
        self.connection.close()


def driver_of(connection: object) -> str | None:
    """Return the driver that a connection belongs to, if it is one for PostgreSQL."""
    packages = (base.__module__.partition(".")[0] for base in type(connection).__mro__)
    return next((package for package in packages if package in DRIVERS), None)


def link_of(connection: object) -> Link | None:
    """Return the link for a connection of the user's. None if it is anything else."""
    driver = driver_of(connection)
    if driver is None:
        return None
    module = import_module(f"{__package__}.{driver}_driver")
    return module.LINK(connection) if isinstance(connection, module.CONNECTIONS) else None


def own_link_type(spec: DatabaseSpec) -> type[Link]:
    """Return the class of the harness's own connections."""
    for driver in DRIVERS:
        if sys.modules.get(driver) is not None or (driver not in sys.modules and find_spec(driver)):
            found: type[Link] = import_module(f"{__package__}.{driver}_driver").LINK
            return found
    raise spec.error("no driver for PostgreSQL is installed", "Install psycopg, psycopg2 or asyncpg.")


def local_parameters(spec: DatabaseSpec, conninfo: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keywords of a connection, or raise `UsageError` if it may lead to another machine."""
    given = {name: value for name, value in parameters.items() if value}
    if "database" in given:
        given["dbname"] = given.pop("database")
    for name in ("host", "port"):
        if isinstance(given.get(name), list | tuple):
            given[name] = ",".join(map(str, given[name]))
    known = own_link_type(spec).parse(conninfo or given.pop("dsn", ""), given)
    service, *hosts = (
        str(known.get(name) or os.environ.get(f"PG{name.upper()}", ""))
        for name in ("service", "host", "hostaddr")
    )
    remote = [host for host in ",".join(hosts).split(",") if not is_local(host)]
    if remote or service:
        raise spec.error(
            f"the database on {remote[0]} is not local"
            if remote
            else f"the service {service!r} may not be local",
            "sagaproof writes to it and resets it. Use a test database on localhost or a Unix socket.",
        )
    return known


def is_local(host: str | None) -> bool:
    """Whether a host of libpq is a Unix socket or a loopback address."""
    return not host or host.startswith(("/", "@")) or is_loopback(host)


def query_text(query: Any, cursor: Any) -> str:
    """Return the SQL of a query of psycopg or psycopg2."""
    if isinstance(query, str | bytes):
        return query if isinstance(query, str) else query.decode(errors="replace")
    # A template string is not rendered, because that would adapt its values.
    return (
        str(query.as_string(cursor))
        if hasattr(query, "as_string")
        else " ".join(getattr(query, "strings", ()))
    )
