"""A database that is remote, not handed over, hidden by a fixture or wrongly declared is reported."""

import shutil
import sqlite3
from contextlib import closing

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from tests.campaigns import attempt, error_of, explored
from tests.messages import assert_any_message, assert_message

from sagaproof import database, explore
from sagaproof.errors import UsageError

TAKE = "UPDATE products SET stock = stock - 1"


def take(path):
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute(TAKE)


def stock(path):
    with closing(sqlite3.connect(path)) as connection:
        return connection.execute("SELECT min(stock) FROM products").fetchone()[0]


def declaring(declared, saga=lambda: None, **options):
    @explore(systems=[declared], **{"level": "basic", **options})
    def test():
        saga()

    return test


@pytest.fixture
def engine(sqlite_file):
    engine = sa.create_engine(f"sqlite:///{sqlite_file}")
    yield engine
    engine.dispose()


@pytest.mark.parametrize(
    "target",
    [
        lambda _, engine: engine,
        lambda _, engine: Session(engine),
        lambda _, engine: sessionmaker(engine),
        lambda _, engine: scoped_session(sessionmaker(engine)),
        lambda path, _: path,
        lambda path, _: str(path),
        lambda path, _: f"sqlite:///{path}",
        lambda path, _: lambda _world: path,
        lambda *_: "$SHOP_DATABASE",
        lambda *_: None,
    ],
)
def test_each_kind_of_target_leads_to_the_database(sqlite_file, engine, target, monkeypatch):
    monkeypatch.setenv("SHOP_DATABASE", f"sqlite:///{sqlite_file}")
    campaign = explored(declaring(database(target(sqlite_file, engine)), lambda: take(sqlite_file)))
    assert (len(campaign.baseline.commits), stock(sqlite_file)) == (1, 5)


def test_without_a_target_each_database_that_the_test_writes_to_is_watched_and_reset(sqlite_file, tmp_path):
    other = shutil.copy(sqlite_file, tmp_path / "other.db")
    campaign = explored(declaring(database(), lambda: [take(sqlite_file), take(other)], faults=0))
    assert (len(campaign.baseline.commits), campaign.unchecked) == (2, [])
    assert (stock(sqlite_file), stock(other)) == (5, 5)


def test_writes_that_are_never_committed_are_an_error(sqlite_file):
    with closing(sqlite3.connect(sqlite_file)) as connection:
        error = error_of(declaring(database(sqlite_file), lambda: connection.execute(TAKE)))
    assert_message(error, "products")


def test_a_database_that_was_not_handed_over_is_left_alone_and_reported(sqlite_file, tmp_path):
    campaign = attempt(declaring(database(tmp_path / "other.db"), lambda: take(sqlite_file)))
    assert stock(sqlite_file) < 5
    assert campaign.unchecked == ["database writes", "unused databases"]
    assert_any_message(campaign.notes, "database(...)", "systems=")


@pytest.mark.parametrize(
    ("target", "variables"),
    [
        ("postgresql://app@db.example.invalid/shop", {}),
        ("postgresql://localhost,db.example.invalid/shop", {}),
        ("dbname=shop host=db.example.invalid", {}),
        ("postgresql:///shop", {"PGHOST": "db.example.invalid"}),
        ("postgresql:///shop?service=production", {}),
        (sa.create_engine("postgresql+psycopg://app:made-up@db.example.invalid/shop"), {}),
    ],
)
def test_a_remote_database_is_refused_without_connecting(target, variables, monkeypatch):
    monkeypatch.setattr("psycopg.connect", pytest.fail)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    error = error_of(declaring(database(target)))
    assert " local" in error
    assert "made-up" not in error


def test_an_outer_transaction_that_outlives_a_run_is_an_error_with_the_remedy(sqlite_file, engine):
    with engine.connect() as connection, Session(connection) as session:
        connection.begin()

        def saga():
            session.execute(sa.text(TAKE))
            session.commit()

        errors = [error_of(declaring(database(target), saga)) for target in (session, engine)]
    for error in errors:
        assert_message(error, "function-scoped")
    assert stock(sqlite_file) == 5


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"journal": ["outbx"]}, ["journal=", "'outbx'"]),
        ({"cancelled": {"order": {"status": "x"}}}, ["'orders'"]),
        ({"cancelled": {"orders": {"state": "x"}}}, ["'orders.status'"]),
        ({"cancelled": {"products": lambda row: row["count"]}}, ["KeyError", "sku, stock"]),
        ({"ignore": ["attempts"]}, ["ignore=", "'attempts'"]),
    ],
)
def test_a_name_that_matches_nothing_is_an_error(sqlite_file, options, named):
    assert_message(error_of(declaring(database(sqlite_file, **options), lambda: take(sqlite_file))), *named)


@pytest.mark.parametrize(
    ("target", "named"),
    [
        (":memory:", ["':memory:'", "tmp_path"]),
        ("mysql://localhost/shop", ["mysql"]),
        ("$UNSET_DATABASE", ["UNSET_DATABASE"]),
        (7, ["int"]),
        ("/no/such/folder/shop.db", ["OperationalError"]),
    ],
)
def test_an_unusable_target_is_an_error(target, named):
    assert_message(error_of(declaring(database(target))), *named, varying=r"(?<=OperationalError: )[^(]*")


@pytest.mark.parametrize(
    "arguments",
    [{"fixture": "db"}, {"journal": "outbox"}, {"cancelled": {"orders": "failed"}}, {"name": "my db"}],
)
def test_bad_arguments_are_refused_at_once(arguments):
    with pytest.raises(UsageError, match=next(iter(arguments))):
        database("shop.db", **arguments)


def test_real_crashes_are_refused(sqlite_file):
    assert_message(
        error_of(declaring(database(sqlite_file), crash="real", recover=lambda: None)),
        'crash="real"',
        "database()",
    )


def test_workers_do_not_share_a_database(sqlite_file):
    campaign = explored(declaring(database(sqlite_file), lambda: take(sqlite_file), workers=2))
    assert_any_message(campaign.notes, "workers")
    assert (campaign.runs, stock(sqlite_file)) == (2, 5)


def test_workers_run_in_parallel_if_each_run_has_its_own_database():
    @explore(systems=[database(lambda world: world.path / "shop.db")], workers=2, level="standard")
    def test(world):
        world.db.execute("CREATE TABLE products (stock)")
        world.db.execute("INSERT INTO products VALUES (5)")
        take(world.path / "shop.db")

    campaign = explored(test)
    assert not any("without workers" in note for note in campaign.notes)
    assert [str(one.plan) for one in campaign.findings] == ["db.commit.1=commit-lost"]


def test_a_misspelt_fixture_is_not_blamed_on_observed(pytester):
    pytester.makepyfile("""
        from sagaproof import database, explore

        def saga():
            pass

        @explore(saga=saga, systems=[database(fixture="engin")])
        def test_it():
            saga()
    """)
    result = pytester.runpytest_subprocess("-p", "no:asyncio", timeout=60)
    result.stdout.fnmatch_lines(["*systems= names the fixture 'engin'*"])
