"""A SQLite file that is older than the session is never written to, and one that the tests made is reset."""

import asyncio
import sqlite3
import subprocess
import sys
from contextlib import closing, suppress

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session
from tests.campaigns import attempt, error_of, explored
from tests.databases.conftest import _async, _sync
from tests.databases.test_declaration import TAKE, declaring, stock, take
from tests.messages import assert_message

from sagaproof import database, explore
from sagaproof._intercept.databases import lifetime


@pytest.fixture
def old_file(sqlite_file, monkeypatch):
    monkeypatch.setattr(lifetime, "LOADED_AT", float("inf"))
    return sqlite_file


def by_uri(path):
    with closing(sqlite3.connect(f"{path.as_uri()}?mode=rw", uri=True)) as connection, connection:
        connection.execute(TAKE)


def by_link(path):
    path.with_name("link.db").symlink_to(path)
    take(path.with_name("link.db"))


def by_script(path):
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(f"SELECT 1; {TAKE}")


def by_sqlalchemy(path):
    shop = _sync("sqlalchemy", f"sqlite:///{path}")
    with closing(shop), shop.transaction() as execute:
        execute(TAKE)


def by_aiosqlite(path):
    async def write():
        async with _async("aiosqlite", path).transaction() as execute:
            await execute(TAKE)

    asyncio.run(write())


def in_a_handler(path):
    with suppress(Exception):
        take(path)


@pytest.mark.parametrize("is_named", [True, False], ids=["named", "found"])
@pytest.mark.parametrize(
    "write", [take, by_uri, by_link, by_script, by_sqlalchemy, by_aiosqlite, in_a_handler]
)
def test_a_write_is_refused(old_file, write, is_named):
    before = old_file.read_bytes()
    error = error_of(declaring(database(old_file if is_named else None), lambda: write(old_file)))
    assert "existed before the tests" in error
    assert old_file.read_bytes() == before


@pytest.mark.parametrize("sql", [TAKE, "DROP TABLE products", "SAVEPOINT first"])
def test_so_is_one_before_the_saga_on_an_older_connection_in_wal_mode(old_file, sql):
    def saga():
        pass

    with closing(sqlite3.connect(old_file, isolation_level=None)) as connection:
        connection.execute("PRAGMA journal_mode = WAL")

        @explore(saga=saga, systems=[database(connection)])
        def test():
            with suppress(Exception):
                connection.execute(sql)
            saga()

        assert "existed before the tests" in error_of(test)
    assert stock(old_file) == 5


def test_so_is_one_through_the_world(old_file):
    @explore(systems=[database(old_file)])
    def test(world):
        world.db.execute(TAKE)

    assert_message(error_of(test), "shop.db", "tmp_path")
    assert stock(old_file) == 5


def test_rows_and_ids_of_another_program_survive_a_test_that_only_reads(old_file):
    add = "import sqlite3, sys; sqlite3.connect(sys.argv[1], autocommit=True).execute(sys.argv[2])"
    added = []

    def read():
        command = [sys.executable, "-S", "-c", add, old_file, "INSERT INTO notes DEFAULT VALUES"]
        added.append(subprocess.run(command, check=True))
        stock(old_file)

    with closing(sqlite3.connect(old_file)) as connection:
        connection.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT)")
        attempt(declaring(database(old_file), read))
        counts = connection.execute("SELECT count(*), seq FROM notes, sqlite_sequence").fetchone()
    assert counts == (len(added), len(added)) > (1, 1)


def test_a_test_that_is_rolled_back_may_use_it(old_file):
    engine = sa.create_engine(f"sqlite:///{old_file}", poolclass=sa.NullPool)
    with engine.connect() as connection:

        def saga():
            with Session(connection, join_transaction_mode="create_savepoint") as session:
                session.execute(sa.text(TAKE))
                session.commit()

        def target(_world):
            connection.rollback()
            connection.exec_driver_sql("BEGIN")
            return engine

        # The savepoint of the session begins no transaction, and so commits nothing.
        campaign = explored(declaring(database(target), saga, faults=0))
    assert (len(campaign.baseline.commits), stock(old_file)) == (1, 5)


@pytest.mark.parametrize(("is_temporary", "errors"), [(True, 0), (False, 1)])
def test_without_times_of_creation_only_a_temporary_file_is_reset(
    sqlite_file, monkeypatch, is_temporary, errors
):
    monkeypatch.setattr(lifetime, "_created_at", lambda _: None)
    folder = sqlite_file.parent if is_temporary else sqlite_file.parent / "other"
    folder.mkdir(exist_ok=True)
    monkeypatch.setattr("tempfile.tempdir", str(folder))
    campaign = attempt(declaring(database(sqlite_file), lambda: take(sqlite_file)))
    assert (len(campaign.errors), stock(sqlite_file)) == (errors, 5)


PROJECT = f"""
import shutil, sqlite3
from contextlib import closing
import pytest
from sagaproof import database, explore

shutil.copy("shop.db", "made_at_import.db")

def take(path):
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute({TAKE!r})

@pytest.mark.parametrize("name", ["shop.db", "made_at_import.db", "copy"])
@explore(saga=take, systems=[database()], level="basic")
def test_take(name, tmp_path):
    take(shutil.copy("shop.db", tmp_path) if name == "copy" else name)
"""


@pytest.mark.integration
def test_the_age_of_a_file_decides_and_not_its_folder(pytester, sqlite_file):
    path = sqlite_file.copy_into(pytester.path)
    pytester.makepyfile(PROJECT)
    result = pytester.runpytest_subprocess("-p", "no:asyncio", timeout=120)
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["FAILED *test_take[[]shop.db[]]*"])
    assert (stock(path), stock(pytester.path / "made_at_import.db")) == (5, 5)


DJANGO = f"""
import pytest
from django.db import connection
from sagaproof import database, explore

def take():
    connection.cursor().execute({TAKE!r})

@pytest.mark.django_db(transaction=True)
@explore(saga=take, systems=[database()], level="basic")
def test_take():
    take()
"""


@pytest.mark.integration
def test_the_test_database_of_django_may_be_reused(pytester, sqlite_file):
    default = {"ENGINE": "django.db.backends.sqlite3", "NAME": "dev.db", "TEST": {"NAME": str(sqlite_file)}}
    pytester.makepyfile(settings=f"DATABASES = {{'default': {default!r}}}", test_it=DJANGO)
    result = pytester.runpytest_subprocess("-p", "no:asyncio", "--ds=settings", "--reuse-db", timeout=120)
    result.assert_outcomes(passed=1)
    assert stock(sqlite_file) == 5
