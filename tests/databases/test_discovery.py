"""`watching_commits` reports each commit that production would make, on the stack that makes it."""

import asyncio
import sqlite3
import traceback
from contextlib import closing, contextmanager, suppress

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session
from tests.campaigns import explored

from sagaproof import database, explore
from sagaproof._intercept.databases.discovery import watching_commits

TAKE = "UPDATE products SET stock = stock - 1"


@contextmanager
def committers():
    """Yield a list that gets, for each commit, the innermost function of this file."""
    names = []

    def on_commit():
        names.append([frame.name for frame in traceback.extract_stack() if frame.filename == __file__][-2])

    with watching_commits(on_commit):
        yield names


def test_only_commits_that_wrote_rows_are_reported(shop):
    def run(sql, *, fails=False):
        with suppress(KeyError), shop.transaction() as execute:
            execute(sql)
            if fails:
                raise KeyError

    with committers() as names:
        run("SELECT * FROM products")
        run(f"{TAKE} WHERE sku = 'none'")
        run(TAKE, fails=True)
        run("SELECT * FROM products")
        assert names == []
        run(TAKE)
    run(TAKE)
    assert names == ["run"]


@pytest.mark.parametrize("shop", ["sqlite3"], indirect=True)
def test_a_block_that_rolls_back_leaves_nothing_for_the_next_connection(shop):
    with committers() as names:
        with suppress(KeyError), shop.transaction() as execute:
            execute(TAKE)
            raise KeyError
        with shop.transaction():
            pass
    assert names == []


def test_an_async_commit_is_reported_in_its_task(async_shop):
    async def run(sql):
        async with async_shop.transaction() as execute:
            await execute(sql)

    with committers() as names:
        asyncio.run(run("SELECT * FROM products"))
        asyncio.run(run(TAKE))
    assert names == ["run"]


@pytest.mark.parametrize("mode", ["create_savepoint", "rollback_only"])
def test_the_commit_of_a_joined_session_is_reported(sqlite_file, mode):
    def take(session):
        with session.begin_nested():
            session.execute(sa.text(TAKE))
        assert names == []
        session.commit()

    engine = sa.create_engine(f"sqlite:///{sqlite_file}", poolclass=sa.NullPool)
    with committers() as names, engine.connect() as connection:
        connection.exec_driver_sql("BEGIN")
        with Session(connection, join_transaction_mode=mode) as session:
            take(session)
    assert names == ["take"]


def test_a_campaign_does_not_end_the_watch(sqlite_file):
    def take():
        with closing(sqlite3.connect(sqlite_file, isolation_level=None)) as connection:
            connection.execute(TAKE)

    with committers() as found:
        take()
        campaign = explored(explore(systems=[database()], faults=0)(take))
        found.clear()
        take()
    assert len(campaign.baseline.commits) == len(found) == 1


@pytest.mark.integration
def test_django_reports_the_outermost_block_of_the_application_and_writes_outside_one(pytester):
    pytester.makepyfile(
        settings="""
        DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
        INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
        """,
        test_it="""
        from contextlib import suppress

        import pytest
        from django.contrib.auth.models import Group
        from django.db import transaction

        from sagaproof._intercept.databases.discovery import watching_commits

        @pytest.fixture
        def own_block(db):
            with transaction.atomic():
                yield

        @pytest.mark.parametrize("fixture", ["db", "own_block", "transactional_db"])
        def test_it(request, django_db_setup, fixture):
            found = []
            with watching_commits(lambda: found.append(True)):
                request.getfixturevalue(fixture)
                Group.objects.create(name="alone")
                assert len(found) == 1
                with transaction.atomic():
                    with transaction.atomic():
                        Group.objects.create(name="inner")
                    Group.objects.create(name="outer")
                    assert len(found) == 1
                with suppress(KeyError), transaction.atomic():
                    Group.objects.create(name="never")
                    raise KeyError
                with transaction.atomic():
                    Group.objects.count()
            assert len(found) == 2

        @pytest.mark.django_db
        def test_that_makes_pytest_django_create_the_database():
            pass
        """,
    )
    pytester.runpytest_subprocess("--ds=settings", timeout=120).assert_outcomes(passed=4)
