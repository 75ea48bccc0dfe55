"""Find the database behind what the user passed to `database(...)`. No library is imported for that."""

import os
import sqlite3
import sys
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from sagaproof._intercept.databases.backend import Backend, never_committed
from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.databases.django_atomic import django_connections
from sagaproof._intercept.databases.postgresql_backend import PostgresqlBackend
from sagaproof._intercept.databases.postgresql_link import DRIVERS, link_of, local_parameters
from sagaproof._intercept.databases.sqlite_backend import SqliteBackend
from sagaproof.errors import SagaproofError

_SUPPORTED: Final = "Use SQLite (sqlite3 or aiosqlite) or PostgreSQL (psycopg, psycopg2 or asyncpg)."
_USE_A_FILE: Final = "Put it in a file, for example below tmp_path."
_IN_TRANSACTION: Final = "the test begins inside a transaction"


def backend_of(spec: DatabaseSpec, world: object, fixture: Callable[[str], Any] | None) -> Backend:
    """Connect to a declared database. Raises `UsageError` if it is unsupported, remote or unreachable."""
    target = spec.target
    if spec.fixture is not None:
        if fixture is None:
            raise spec.error(
                f"fixture={spec.fixture!r} is not available",
                "Add it to the arguments of the test. If it is not function-scoped, pass saga= too.",
            )
        target = fixture(spec.fixture)
    try:
        return _backend(spec, target(world) if _is_function(target) else target)  # type: ignore[operator]
    except SagaproofError:
        raise
    except Exception as error:
        raise spec.error(
            f"the database cannot be opened: {type(error).__name__}: {error}",
            "It has to exist once the fixtures of the test are set up.",
        ) from error


def backend_behind(spec: DatabaseSpec, connection: Any, *, is_enclosed: bool) -> Backend:
    """Connect to the database that a driver's connection leads to."""
    link = link_of(connection)
    if link is not None:
        return _postgresql(spec, "", link.parameters(), connection if is_enclosed else None)
    aliases = [wrapper.alias for wrapper in django_connections() if wrapper.connection is connection]

    def shares_memory(other: object) -> bool:
        return any(sys.modules["django.db"].connections[alias].connection is other for alias in aliases)

    return SqliteBackend.of(spec, connection, shares_memory, is_enclosed=is_enclosed)


def _package(value: object) -> str:
    packages = (base.__module__.partition(".")[0] for base in type(value).__mro__)
    return next((one for one in packages if one in {"django", "sqlalchemy", *DRIVERS}), "")


def _is_function(target: object) -> bool:
    return callable(target) and not _package(target) and not isinstance(target, sqlite3.Connection)


def _backend(spec: DatabaseSpec, target: Any) -> Backend:
    if isinstance(target, str | os.PathLike):
        return _of_text(spec, str(target))
    if isinstance(target, sqlite3.Connection):
        if target.in_transaction:
            raise never_committed(spec, _IN_TRANSACTION)
        return SqliteBackend.of(spec, target)
    openers = {"django": _of_django, "sqlalchemy": _of_sqlalchemy, **dict.fromkeys(DRIVERS, _of_driver)}
    of_package = openers.get(_package(target))
    if of_package is None:
        raise spec.error(
            f"an object of type {type(target).__name__} is not a database",
            "Pass a SQLAlchemy engine or session, django.db.connection, a connection of a driver, "
            "a path or a URL.",
        )
    return of_package(spec, target)


def _of_text(spec: DatabaseSpec, text: str) -> Backend:
    if text.startswith("$"):
        if not os.environ.get(text[1:]):
            raise spec.error(f"the environment variable {text[1:]} is not set", "Set it in a fixture.")
        text = os.environ[text[1:]]
    scheme, is_url, rest = text.partition("://")
    engine, _, driver = scheme.partition("+")
    if not is_url:
        return _of_path_or_dsn(spec, text)
    if engine == "sqlite" and driver in {"", "pysqlite", "aiosqlite"}:
        return _of_file(spec, unquote(rest[1:].partition("?")[0]))
    if engine in {"postgresql", "postgres"} and driver in {"", "psycopg_async", *DRIVERS}:
        return _postgresql(spec, f"postgresql://{rest}")
    raise spec.error(f"{scheme} is not supported", _SUPPORTED)


def _of_path_or_dsn(spec: DatabaseSpec, text: str) -> Backend:
    is_dsn = any(word.startswith(("dbname=", "host=")) for word in text.split())
    return _postgresql(spec, text) if is_dsn else _of_file(spec, text)


def _of_file(spec: DatabaseSpec, name: str) -> Backend:
    if name in {"", ":memory:"} or name.startswith("file:"):
        raise spec.error(f"the database {name or ':memory:'!r} cannot be opened by its name", _USE_A_FILE)
    return SqliteBackend(spec, Path(name))


def _postgresql(
    spec: DatabaseSpec, conninfo: str = "", parameters: Mapping[str, Any] = {}, enclosed: Any = None
) -> Backend:
    return PostgresqlBackend(spec, conninfo, parameters, enclosed)


def _of_driver(spec: DatabaseSpec, connection: Any) -> Backend:
    if link_of(connection) is None:
        raise spec.error(
            f"an object of type {type(connection).__name__} is not a database", "Pass a connection or a URL."
        )
    return backend_behind(spec, connection, is_enclosed=False)


def _of_django(spec: DatabaseSpec, target: Any) -> Backend:
    wrapper = sys.modules["django.db"].connections[getattr(target, "alias", "default")]
    driver = wrapper.Database.__name__.partition(".")[0]
    if driver != "sqlite3" and driver not in DRIVERS:
        raise spec.error(f"the driver {driver} is not supported", _SUPPORTED)
    if driver in DRIVERS:
        local_parameters(spec, "", wrapper.get_connection_params())
    # pytest-django refuses this unless the test has asked for its test database.
    wrapper.ensure_connection()
    return backend_behind(spec, wrapper.connection, is_enclosed=wrapper.in_atomic_block)


def _of_sqlalchemy(spec: DatabaseSpec, target: Any) -> Backend:
    target = getattr(target, "session_factory", target)
    bind = target.kw.get("bind") if hasattr(target, "kw") else getattr(target, "bind", target)
    if bind is None or not hasattr(bind, "engine"):
        raise spec.error(f"the {type(target).__name__} is not bound to an engine", "Pass the engine.")
    engine = getattr(bind.engine, "sync_engine", bind.engine)
    url, dialect = engine.url, engine.dialect
    if dialect.driver not in {"pysqlite", "aiosqlite", *DRIVERS}:
        raise spec.error(f"the driver {dialect.driver} is not supported", _SUPPORTED)
    if dialect.driver in DRIVERS:
        parameters = local_parameters(spec, "", dialect.create_connect_args(url)[1])
        if dialect.is_async:
            return _postgresql(spec, "", parameters)
    elif dialect.is_async or (url.database not in {None, "", ":memory:"} and "uri" not in url.query):
        return _of_file(spec, url.database or "")
    # Returning the only connection of a pool would roll back the transaction of the test.
    if hasattr(bind, "in_transaction"):
        return backend_behind(spec, bind.connection.driver_connection, is_enclosed=False)
    if isinstance(engine.pool, sys.modules["sqlalchemy.pool"].StaticPool):
        return backend_behind(spec, engine.pool.connection.driver_connection, is_enclosed=False)
    with closing(engine.raw_connection()) as pooled:  # it also reflects connect_args= and creator=
        return backend_behind(spec, pooled.driver_connection, is_enclosed=False)
