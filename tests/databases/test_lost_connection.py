"""After `commit-lost`, each client behaves as it does when its session really ends during a commit."""

import asyncio
from contextlib import closing, suppress

import asyncpg
import psycopg
import psycopg2.pool
import pytest
import sqlalchemy as sa
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy.ext.asyncio import create_async_engine
from tests.campaigns import explored

from sagaproof import database, explore

pytestmark = pytest.mark.integration

LOST = "db.commit.1=commit-lost"
TAKE = "UPDATE products SET stock = stock - 1 WHERE sku = 'mug'"
END_SESSION_AT_COMMIT = """
CREATE FUNCTION quit() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); PERFORM pg_sleep(1); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER quit AFTER UPDATE ON products INITIALLY DEFERRED
    FOR EACH ROW EXECUTE FUNCTION quit();
"""


def error_of(action):
    try:
        action()
    except Exception as error:  # noqa: BLE001
        return type(error)
    return None


async def error_in(action):
    [result] = await asyncio.gather(action, return_exceptions=True)
    return type(result) if isinstance(result, Exception) else None


def compare(url, saga, is_async=False):
    """Return what a saga observes after the fault, which must be what it observes after a real loss."""
    seen = []

    def test():
        seen.append(saga())

    async def async_test():
        seen.append(await saga())

    campaign = explored(explore(systems=[database(url)])(async_test if is_async else test), LOST)
    assert (len(campaign.replayed.effects), campaign.unchecked) == (1, [])
    with psycopg.connect(url) as admin:
        admin.execute(END_SESSION_AT_COMMIT)
    assert seen[-1] == (asyncio.run(saga()) if is_async else saga())
    return seen[-1]


@pytest.mark.parametrize("driver", [psycopg, psycopg2])
@pytest.mark.parametrize("autocommit", [False, True])
def test_a_driver(postgres_url, driver, autocommit):
    def saga():
        with closing(driver.connect(postgres_url)) as connection:
            connection.autocommit = autocommit
            cursor = connection.cursor()
            with suppress(driver.OperationalError):
                cursor.execute(TAKE)
                connection.commit()
            actions = (lambda: cursor.execute("SELECT 1"), connection.commit, connection.rollback)
            return connection.closed, getattr(connection, "broken", None), *map(error_of, actions)

    assert compare(postgres_url, saga)[0]


def test_async_psycopg(postgres_url):
    async def saga():
        async with await psycopg.AsyncConnection.connect(postgres_url) as connection:
            with suppress(psycopg.OperationalError):
                async with connection.transaction():
                    await connection.execute(TAKE)
            return connection.broken, await error_in(connection.execute("SELECT 1"))

    assert compare(postgres_url, saga, is_async=True) == (True, psycopg.OperationalError)


def test_asyncpg(postgres_url):
    async def saga():
        connection = await asyncpg.connect(postgres_url)
        with suppress(asyncpg.ConnectionDoesNotExistError):
            async with connection.transaction():
                await connection.execute(TAKE)
        state = connection.is_closed(), await error_in(connection.execute("SELECT 1"))
        await connection.close()
        return state

    assert compare(postgres_url, saga, is_async=True) == (True, asyncpg.InterfaceError)


def test_the_pool_of_asyncpg_connects_again(postgres_url):
    async def saga():
        async with asyncpg.create_pool(postgres_url, min_size=1, max_size=1) as pool:
            return await error_in(pool.execute(TAKE)), await pool.fetchval("SELECT 1")

    assert compare(postgres_url, saga, is_async=True) == (asyncpg.ConnectionDoesNotExistError, 1)


def test_a_pool_of_psycopg2_that_is_older_than_the_test(postgres_url):
    pool = psycopg2.pool.SimpleConnectionPool(1, 1, postgres_url)

    def saga():
        connection = pool.getconn()
        with suppress(psycopg2.OperationalError), connection:
            connection.cursor().execute(TAKE)
        pool.putconn(connection)
        return connection.closed

    assert compare(postgres_url, saga)


def commit_and_recover(connection):
    connection.exec_driver_sql(TAKE)
    try:
        connection.commit()
    except sa.exc.DBAPIError as error:
        too_early = error_of(lambda: connection.exec_driver_sql("SELECT 1"))
        connection.rollback()
        return error.connection_invalidated, too_early, connection.exec_driver_sql("SELECT 1").scalar()
    return None


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_sqlalchemy(postgres_url, driver):
    engine = sa.create_engine(postgres_url.replace("postgresql:", f"postgresql+{driver}:"))

    def saga():
        with engine.connect() as connection:
            return commit_and_recover(connection)

    assert compare(postgres_url, saga) == (True, sa.exc.PendingRollbackError, 1)
    engine.dispose()


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
def test_async_sqlalchemy(postgres_url, driver):
    url = postgres_url.replace("postgresql:", f"postgresql+{driver}:")
    engine = create_async_engine(url, poolclass=sa.NullPool)

    async def saga():
        async with engine.connect() as connection:
            return await connection.run_sync(commit_and_recover)

    assert compare(postgres_url, saga, is_async=True) == (True, sa.exc.PendingRollbackError, 1)


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("block", "error"), [("atomic", "None"), ("nullcontext", "OperationalError")])
def test_django(postgres_url, pytester, request, block, error):
    place = conninfo_to_dict(postgres_url)
    default = {"ENGINE": "django.db.backends.postgresql", "NAME": place["dbname"]}
    default |= {"USER": place["user"], "HOST": place["host"]}
    script = pytester.makepyfile(f"""
        import sys
        from contextlib import nullcontext, suppress
        from django.conf import settings
        from django.db import OperationalError, connection
        from django.db.transaction import atomic

        sys.path.insert(0, {str(request.config.rootpath)!r})
        from tests.databases.test_lost_connection import TAKE, compare, error_of

        settings.configure(DATABASES={{"default": {default!r}}})

        def saga():
            cursor, before = connection.cursor(), connection.connection
            with suppress(OperationalError), {block}():
                cursor.execute(TAKE)
            return before.closed, error_of(lambda: connection.cursor().execute("SELECT 1"))

        assert compare({postgres_url!r}, saga) == (True, {error})
    """)
    assert pytester.runpython(script).ret == 0


@pytest.mark.parametrize(("reads_again", "gaps"), [(False, []), (True, ["lost connections"])])
def test_a_connection_of_the_test_stays_open(postgres_url, reads_again, gaps):
    @explore(systems=[database(postgres_url)])
    def test():
        with suppress(psycopg.OperationalError):
            connection.execute(TAKE)
        if reads_again:
            connection.execute("SELECT 1")

    with psycopg.connect(postgres_url, autocommit=True) as connection:
        assert explored(test, LOST).unchecked == gaps
        assert not connection.closed
