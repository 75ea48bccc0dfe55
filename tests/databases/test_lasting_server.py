"""A PostgreSQL database that is older than the session keeps what others write, and nothing of a test."""

import signal
import subprocess
import sys
from contextlib import closing

import psycopg
import pytest
from tests.campaigns import attempt, error_of, explored
from tests.databases.test_declaration import TAKE, declaring
from tests.messages import assert_message

from sagaproof import database, explore
from sagaproof._intercept.databases import postgresql_backend

pytestmark = pytest.mark.integration

ORDER = "INSERT INTO orders (status) VALUES ('new')"
STATE = """
SELECT (SELECT sum(stock) FROM products), (SELECT count(*) FROM orders),
    pg_sequence_last_value('orders_id_seq'),
    (SELECT count(*) FROM pg_trigger WHERE NOT tgisinternal), to_regnamespace('sagaproof')
"""
UNTOUCHED = (10, 0, None, 0, None)


@pytest.fixture(autouse=True)
def _every_database_is_old(monkeypatch):
    monkeypatch.setattr(postgresql_backend, "LOADED_AT", float("inf"))


@pytest.fixture
def other(postgres_url):
    """Executes a statement as another program: on a connection that sagaproof does not see."""
    with psycopg.connect(postgres_url, autocommit=True) as connection:
        yield lambda sql: connection.pgconn.exec_(sql.encode())


def commit(url, sql):
    with closing(psycopg.connect(url)) as connection, connection.transaction():
        connection.execute(sql)


def state(url):
    with psycopg.connect(url) as connection:
        return connection.execute(STATE).fetchone()


def on_postgresql(fixture, *drivers):
    return pytest.mark.parametrize(fixture, [f"{driver} on postgresql" for driver in drivers], indirect=True)


@on_postgresql("shop", "psycopg2", "sqlalchemy+psycopg")
def test_what_the_body_and_the_saga_write_is_reset(shop, postgres_url):
    def saga():
        with shop.transaction() as execute:
            execute(TAKE)

    def body():
        with shop.transaction() as execute:
            execute(ORDER)
        saga()

    campaign = explored(explore(saga=saga, systems=[database(shop.target)], level="basic")(body))
    assert (len(campaign.baseline.commits), state(postgres_url)) == (1, UNTOUCHED)


@on_postgresql("async_shop", "psycopg", "asyncpg")
def test_so_it_is_with_async_drivers(async_shop, postgres_url):
    async def saga():
        async with async_shop.transaction() as execute:
            await execute(TAKE)

    async def body():
        async with async_shop.transaction() as execute:
            await execute(ORDER)
        await saga()

    campaign = explored(explore(saga=saga, systems=[database(async_shop.target)], level="basic")(body))
    assert (len(campaign.baseline.commits), state(postgres_url)) == (1, UNTOUCHED)


@pytest.mark.parametrize("sql", [ORDER, TAKE, "TRUNCATE products"])
def test_another_program_gets_an_error_during_a_run(postgres_url, other, sql):
    answers = set()

    def saga():
        commit(postgres_url, TAKE)
        answers.add(other(sql).error_field(psycopg.pq.DiagnosticField.SQLSTATE))

    explored(declaring(database(postgres_url), saga))
    assert (answers, state(postgres_url)) == ({b"55006"}, UNTOUCHED)


def test_what_it_writes_between_runs_stays(postgres_url, other):
    answers = []

    def target(_world):
        answers.append(other(ORDER).status)
        return postgres_url

    explored(declaring(database(target), lambda: commit(postgres_url, TAKE)))
    assert set(answers) == {psycopg.pq.ExecStatus.COMMAND_OK}
    assert state(postgres_url) == (10, len(answers), len(answers), 0, None)


def test_a_number_that_its_open_transaction_has_drawn_is_not_handed_out_again(postgres_url, other):
    drawn = []

    def target(_world):
        other("COMMIT")
        return postgres_url

    def saga():
        commit(postgres_url, TAKE)
        drawn.append(int(other("BEGIN; SELECT nextval('orders_id_seq')").get_value(0, 0)))

    explored(declaring(database(target), saga))
    other("COMMIT")
    assert drawn == list(range(1, len(drawn) + 1))
    assert state(postgres_url)[2] == len(drawn) > 1


def test_nothing_is_written_while_its_open_transaction_keeps_the_triggers_out(postgres_url, other):
    def saga():
        commit(postgres_url, TAKE)

    other("BEGIN; INSERT INTO outbox DEFAULT VALUES")
    error = error_of(explore(saga=saga, systems=[database(postgres_url)])(lambda: saga()))  # noqa: PLW0108
    assert_message(error, "open transaction")
    assert state(postgres_url) == UNTOUCHED


def test_a_second_process_is_refused(postgres_url, other):
    other("SELECT pg_advisory_lock(1396787009, 1)")
    error = error_of(declaring(database(postgres_url), lambda: commit(postgres_url, TAKE)))
    assert_message(error, "another process")
    assert state(postgres_url) == UNTOUCHED


def test_a_schema_of_the_user_with_our_name_is_not_dropped(postgres_url, other):
    other("CREATE SCHEMA sagaproof; CREATE TABLE sagaproof.results AS SELECT 7")
    other("BEGIN; INSERT INTO outbox DEFAULT VALUES")
    attempt(declaring(database(postgres_url)))
    assert other("COMMIT; SELECT * FROM sagaproof.results").get_value(0, 0) == b"7"


def test_a_fixture_may_drop_the_database_after_each_run(postgres_url):
    name = psycopg.conninfo.conninfo_to_dict(postgres_url)["dbname"]
    url = postgres_url.replace(name, f"{name}_copy")
    with psycopg.connect(postgres_url, dbname="postgres", autocommit=True) as admin:

        def target(_world):
            admin.execute(f"DROP DATABASE IF EXISTS {name}_copy")
            admin.execute(f"CREATE DATABASE {name}_copy TEMPLATE {name}")
            return url

        campaign = explored(declaring(database(target), lambda: commit(url, TAKE)))
        admin.execute(f"DROP DATABASE {name}_copy")
    assert len(campaign.baseline.commits) == 1


KILLED = f"""
import os, sys
from contextlib import closing
import pytest
from sagaproof import database, explore
from sagaproof._intercept.databases import postgresql_backend

URL, DRIVER, WHERE, VISIT, SIGNAL = os.environ["STORY"].split()
if VISIT == "1":  # the first run on a database that the session has made has no guard
    postgresql_backend.LOADED_AT = 0
sys.modules.update(dict.fromkeys({{"psycopg", "psycopg2", "asyncpg"}} - {{DRIVER}}))
driver = __import__(DRIVER)
visits = []

def visit(where):
    visits.append(where)
    if where == WHERE and visits.count(where) == int(VISIT):
        os.kill(os.getpid(), int(SIGNAL))

@pytest.fixture(autouse=True)
def between_runs():
    visit("fixture")

async def order():
    sql = "{ORDER}; {TAKE}"
    if DRIVER == "asyncpg":
        connection = await driver.connect(URL)
        await connection.execute(sql)
        await connection.close()
    else:
        with closing(driver.connect(URL)) as connection, connection:
            connection.cursor().execute(sql)
    visit("saga")

@explore(saga=order, systems=[database()])
async def test_order():
    await order()
"""


@pytest.fixture
def kill(postgres_url, tmp_path, monkeypatch):
    def kill(driver, where, visit, how):
        (tmp_path / "test_order.py").write_text(KILLED, encoding="utf-8")
        monkeypatch.setenv("STORY", f"{postgres_url} {driver} {where} {visit} {how:d}")
        command = [sys.executable, "-m", "pytest", "-p", "no:asyncio"]
        assert subprocess.run(command, cwd=tmp_path, check=False, timeout=120).returncode == (
            pytest.ExitCode.INTERRUPTED if how == signal.SIGTERM else -how
        )

    return kill


@pytest.mark.parametrize(
    ("driver", "where", "how"),
    [
        ("psycopg", "saga", signal.SIGKILL),
        ("psycopg", "fixture", signal.SIGTERM),
        ("psycopg2", "saga", signal.SIGTERM),
        ("asyncpg", "saga", signal.SIGKILL),
    ],
)
def test_a_killed_process_leaves_nothing(postgres_url, other, kill, driver, where, how):
    kill(driver, where, 3, how)
    other("SET lock_timeout = '60s'; SELECT pg_advisory_lock(1396787009, 1)")  # the server has finished
    assert state(postgres_url) == UNTOUCHED


@pytest.mark.parametrize(("sql", "left"), [("SELECT 1", UNTOUCHED), (ORDER, (8, 2, 2, 0, None))])
def test_the_next_test_resets_an_unguarded_run_unless_a_program_has_written_since(
    postgres_url, other, kill, sql, left
):
    kill("psycopg", "saga", 1, signal.SIGKILL)
    other("SET lock_timeout = '60s'; SELECT pg_advisory_xact_lock(1396787010, 0)")  # its session has ended
    other(sql)
    explored(declaring(database(postgres_url), lambda: commit(postgres_url, TAKE)))
    assert state(postgres_url) == left


def test_the_owner_of_the_tables_need_not_be_a_superuser(postgres_url, other):
    name = psycopg.conninfo.conninfo_to_dict(postgres_url)["dbname"]
    other(f"""
        CREATE ROLE {name} LOGIN;
        GRANT SET ON PARAMETER session_replication_role TO {name};
        GRANT CREATE ON DATABASE {name} TO {name};
        ALTER TABLE products OWNER TO {name}; ALTER TABLE orders OWNER TO {name};
        ALTER TABLE outbox OWNER TO {name};
        CREATE SCHEMA closed; CREATE SEQUENCE closed.numbers;
    """)
    url = postgres_url.replace("tests@", f"{name}@")
    campaign = explored(declaring(database(url), lambda: commit(url, ORDER), workers=2))
    assert (len(campaign.baseline.commits), state(postgres_url)) == (1, UNTOUCHED)
