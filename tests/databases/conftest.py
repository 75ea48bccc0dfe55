"""Each supported driver behind one small interface, on SQLite and on PostgreSQL."""

import sqlite3
import uuid
from contextlib import asynccontextmanager, closing, contextmanager
from types import SimpleNamespace

import aiosqlite
import asyncpg
import psycopg
import psycopg2
import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import create_async_engine
from tests.scenarios.conftest import postgres  # noqa: F401  # a fixture

SCHEMA = """
CREATE TABLE products (sku TEXT PRIMARY KEY, stock INTEGER NOT NULL);
CREATE TABLE orders (
    id {serial} PRIMARY KEY, status TEXT NOT NULL, updated_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP
);
CREATE TABLE outbox (id {serial} PRIMARY KEY, sent INTEGER NOT NULL DEFAULT 0);
INSERT INTO products VALUES ('mug', 5), ('cup', 5);
"""


@pytest.fixture
def sqlite_file(tmp_path):
    path = tmp_path / "shop.db"
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(SCHEMA.format(serial="INTEGER"))
    return path


@pytest.fixture
def postgres_url(postgres):  # noqa: F811
    """A new database with the tables of the shop."""
    name, server = f"shop_{uuid.uuid4().hex}", postgres.replace("+psycopg", "")
    with psycopg.connect(server.replace("/sagas?", "/postgres?"), autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
        url = server.replace("/sagas?", f"/{name}?")
        with psycopg.connect(url) as connection:
            connection.execute(SCHEMA.format(serial="SERIAL"))
        yield url
        admin.execute(f"DROP DATABASE {name} WITH (FORCE)")


def _rows(result):
    has_rows = result.returns_rows if hasattr(result, "returns_rows") else result.description
    return result.fetchall() if has_rows else []


def _sync(driver, place):
    if driver == "sqlalchemy":
        engine = sa.create_engine(place)

        @contextmanager
        def transaction():
            with engine.begin() as connection:
                yield lambda sql: _rows(connection.exec_driver_sql(sql))

        return SimpleNamespace(target=engine, transaction=transaction, close=engine.dispose)

    @contextmanager
    def with_psycopg2():
        def execute(sql):
            cursor.execute(sql)
            return _rows(cursor)

        with closing(psycopg2.connect(place)) as connection, connection, connection.cursor() as cursor:
            yield execute

    if driver == "psycopg2":
        return SimpleNamespace(target=place, transaction=with_psycopg2, close=lambda: None)

    @contextmanager
    def transaction():
        connection = (sqlite3 if driver == "sqlite3" else psycopg).connect(place)
        with closing(connection), connection if driver == "sqlite3" else connection.transaction():
            yield lambda sql: _rows(connection.execute(sql))

    return SimpleNamespace(target=place, transaction=transaction, close=lambda: None)


def _async(driver, place):
    engine = create_async_engine(place, poolclass=sa.NullPool) if driver == "sqlalchemy" else None

    @asynccontextmanager
    async def with_engine():
        async with engine.begin() as connection:

            async def execute(sql):
                return _rows(await connection.exec_driver_sql(sql))

            yield execute

    @asynccontextmanager
    async def with_driver():
        opening = (
            aiosqlite.connect(place)
            if driver == "aiosqlite"
            else await psycopg.AsyncConnection.connect(place)
        )
        async with opening as connection:

            async def execute(sql):
                cursor = await connection.execute(sql)
                return await cursor.fetchall() if cursor.description else []

            yield execute
            await connection.commit()

    @asynccontextmanager
    async def with_asyncpg():
        connection = await asyncpg.connect(place)
        try:
            async with connection.transaction():
                yield connection.fetch
        finally:
            await connection.close()

    transaction = {"sqlalchemy": with_engine, "asyncpg": with_asyncpg}.get(driver, with_driver)
    return SimpleNamespace(target=engine or place, transaction=transaction)


def _place(request, sqlite_scheme):
    driver, _, engine = request.param.partition(" on ")
    if engine == "postgresql":
        url = request.getfixturevalue("postgres_url")
        driver, _, below = driver.partition("+")
        return driver, url.replace("postgresql:", f"postgresql+{below}:") if below else url
    path = request.getfixturevalue("sqlite_file")
    return driver, f"{sqlite_scheme}:///{path}" if driver == "sqlalchemy" else path


def _drivers(fixture, usual, others):
    """Return a fixture's parameters, of which CI runs the `usual`, and a mark with which it runs all."""

    def params(names, *marks):
        integration = [pytest.mark.integration]
        return [pytest.param(one, marks=[*marks, *integration * ("postgresql" in one)]) for one in names]

    every = pytest.mark.parametrize(fixture, params([*usual, *others]), indirect=True)
    return [*params(usual), *params(others, pytest.mark.soak)], every


_DRIVERS, every_driver = _drivers(
    "shop",
    ["sqlite3", "sqlalchemy+psycopg on postgresql"],
    [
        "sqlalchemy on sqlite",
        "psycopg on postgresql",
        "psycopg2 on postgresql",
        "sqlalchemy+psycopg2 on postgresql",
    ],
)
_ASYNC_DRIVERS, every_async_driver = _drivers(
    "async_shop",
    ["aiosqlite", "asyncpg on postgresql"],
    [
        "sqlalchemy on sqlite",
        "psycopg on postgresql",
        "sqlalchemy+psycopg on postgresql",
        "sqlalchemy+asyncpg on postgresql",
    ],
)


@pytest.fixture(params=_DRIVERS)
def shop(request):
    """`target` is for `database`, and `transaction()` yields a function that executes SQL."""
    found = _sync(*_place(request, "sqlite"))
    found.is_sqlite = "postgresql" not in request.param
    yield found
    found.close()


@pytest.fixture(params=_ASYNC_DRIVERS)
def async_shop(request):
    """Like `shop`, with `async with` and `await`."""
    return _async(*_place(request, "sqlite+aiosqlite"))
