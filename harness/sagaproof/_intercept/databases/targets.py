"""Find the database behind what the user passed to `database(...)`. No library is imported for that."""

from __future__ import annotations

import os
import sqlite3
import sys
from collections.abc import Callable, Mapping
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

from sagaproof._intercept.databases.backend import Backend, never_committed
from sagaproof._intercept.databases.declaration import DatabaseSpec
from sagaproof._intercept.databases.sqlite_backend import SqliteBackend
from sagaproof.errors import SagaproofError

__all__ = ["backend_of", "close_thread_connections", "forget_commit_hooks"]

_SUPPORTED: Final = "Use SQLite (sqlite3 or aiosqlite) or PostgreSQL with psycopg 3."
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


def close_thread_connections() -> None:
    """Close the connections that Django has opened for the calling thread."""
    for connection in _django_connections():
        connection.close()


def forget_commit_hooks() -> None:
    """Drop the `on_commit` callbacks that Django keeps if a crash interrupts a commit."""
    for connection in _django_connections():
        if not connection.in_atomic_block:
            connection.run_on_commit = []


def _django_connections() -> list[Any]:
    if "django.db" not in sys.modules or not sys.modules["django.conf"].settings.configured:
        return []
    return list(sys.modules["django.db"].connections.all(initialized_only=True))


def _package(value: object) -> str:
    packages = (base.__module__.partition(".")[0] for base in type(value).__mro__)
    return next((one for one in packages if one in {"django", "sqlalchemy", "psycopg"}), "")


def _is_function(target: object) -> bool:
    return callable(target) and not _package(target) and not isinstance(target, sqlite3.Connection)


def _backend(spec: DatabaseSpec, target: Any) -> Backend:
    if isinstance(target, str | os.PathLike):
        return _of_text(spec, str(target))
    if isinstance(target, sqlite3.Connection):
        if target.in_transaction:
            raise never_committed(spec, _IN_TRANSACTION)
        return SqliteBackend.of(spec, target)
    of_package = {"django": _of_django, "sqlalchemy": _of_sqlalchemy, "psycopg": _of_psycopg}.get(
        _package(target)
    )
    if of_package is None:
        raise spec.error(
            f"a {type(target).__name__} is not a database",
            "Pass a SQLAlchemy engine or session, django.db.connection, a sqlite3 or psycopg connection, "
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
    if engine in {"postgresql", "postgres"} and driver in {"", "psycopg", "psycopg_async"}:
        return _postgresql(spec, f"postgresql://{rest}")
    raise spec.error(f"{scheme} is not supported", _SUPPORTED)


def _of_path_or_dsn(spec: DatabaseSpec, text: str) -> Backend:
    is_dsn = any(word.startswith(("dbname=", "host=")) for word in text.split())
    return _postgresql(spec, text) if is_dsn else _of_file(spec, text)


def _of_file(spec: DatabaseSpec, name: str) -> Backend:
    if name in {"", ":memory:"} or name.startswith("file:"):
        raise spec.error(f"the database {name or ':memory:'!r} cannot be opened by its name", _USE_A_FILE)
    return SqliteBackend(spec, Path(name))


def _postgresql(spec: DatabaseSpec, conninfo: str = "", parameters: Mapping[str, Any] = {}) -> Backend:
    if find_spec("psycopg") is None:
        raise spec.error(
            "PostgreSQL needs psycopg 3, which is not installed", "Install it: pip install psycopg"
        )
    from sagaproof._intercept.databases.postgresql_backend import PostgresqlBackend  # noqa: PLC0415  # optional

    return PostgresqlBackend(spec, conninfo, parameters)


def _of_psycopg(spec: DatabaseSpec, connection: Any) -> Backend:
    if not hasattr(connection, "pgconn"):
        raise spec.error(f"a {type(connection).__name__} is not a database", "Pass a connection or a URL.")
    info = connection.info
    return _postgresql(spec, info.dsn, {"password": info.password} if info.password else {})


def _of_django(spec: DatabaseSpec, target: Any) -> Backend:
    connections = sys.modules["django.db"].connections
    alias = getattr(target, "alias", "default")
    wrapper = connections[alias]
    if wrapper.in_atomic_block:
        raise never_committed(spec, _IN_TRANSACTION)
    driver = wrapper.Database.__name__.partition(".")[0]
    if driver not in {"sqlite3", "psycopg"}:
        raise spec.error(f"the driver {driver} is not supported", _SUPPORTED)
    if driver == "psycopg":
        from sagaproof._intercept.databases.postgresql_backend import require_local  # noqa: PLC0415  # optional

        require_local(spec, "", wrapper.get_connection_params())
    # pytest-django refuses this unless the test has asked for its test database.
    wrapper.ensure_connection()
    if driver == "psycopg":
        return _of_psycopg(spec, wrapper.connection)
    return SqliteBackend.of(spec, wrapper.connection, lambda other: connections[alias].connection is other)


def _of_sqlalchemy(spec: DatabaseSpec, target: Any) -> Backend:
    target = getattr(target, "session_factory", target)
    bind = target.kw.get("bind") if hasattr(target, "kw") else getattr(target, "bind", target)
    if bind is None or not hasattr(bind, "engine"):
        raise spec.error(f"the {type(target).__name__} is not bound to an engine", "Pass the engine.")
    if hasattr(bind, "in_transaction") and bind.in_transaction():
        raise never_committed(spec, _IN_TRANSACTION)
    engine = getattr(bind.engine, "sync_engine", bind.engine)
    url, dialect = engine.url, engine.dialect
    if dialect.driver not in {"pysqlite", "aiosqlite", "psycopg"}:
        raise spec.error(f"the driver {dialect.driver} is not supported", _SUPPORTED)
    if dialect.driver == "psycopg":
        from sagaproof._intercept.databases.postgresql_backend import require_local  # noqa: PLC0415  # optional

        parameters = dialect.create_connect_args(url)[1]
        require_local(spec, "", parameters)
        if dialect.is_async:
            return _postgresql(spec, "", parameters)
    elif dialect.is_async or (url.database not in {None, "", ":memory:"} and "uri" not in url.query):
        return _of_file(spec, url.database or "")
    pooled = engine.raw_connection()  # it also reflects connect_args= and creator=
    try:
        return _backend(spec, pooled.driver_connection)
    finally:
        pooled.close()
