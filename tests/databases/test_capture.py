"""Every way to write and commit yields exactly the rows that changed, and the reset takes them back."""

import sqlite3
from contextlib import closing, suppress

import psycopg
import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st
from tests.campaigns import explored

from sagaproof import database, explore

TAKE = "UPDATE products SET stock = stock - 1 WHERE sku = 'mug'"


def changes(target, saga, plan=""):
    """The commits of one run, each as the table, key and new row of its changes."""

    @explore(systems=[database(target)], faults=0, skip_checks={"rows-match-outcome": "only the rows matter"})
    def test():
        saga()

    campaign = explored(test, plan)
    assert campaign.unchecked in ([], ["unused databases"])
    return [
        [(one.table, one.key, one.after) for one in effect.changes] for effect in campaign.replayed.effects
    ]


def mug(stock):
    return [("products", "mug", {"sku": "mug", "stock": stock})]


def by_method(connection):
    connection.execute(TAKE)
    connection.commit()


def by_block(connection):
    with connection:
        connection.cursor().execute(TAKE)


def by_statement(connection):
    connection.execute(f"/* a comment */ {TAKE}")
    connection.execute("commit")


def by_autocommit(connection):
    connection.isolation_level = None
    connection.execute(TAKE)


def by_returning(connection):
    connection.isolation_level = None
    cursor = connection.execute(f"{TAKE} RETURNING stock")
    assert (cursor.fetchall(), cursor.rowcount) == ([(4,)], 1)


def by_many(connection):
    with connection:
        connection.executemany(TAKE.replace("'mug'", "?"), iter([("mug",), ("none",)]))


def by_script(connection):
    connection.executescript(f"SELECT ';'; BEGIN; {TAKE}; COMMIT")


def by_release(connection):
    for sql in ("SAVEPOINT a", "SAVEPOINT b", TAKE, "RELEASE b", "RELEASE SAVEPOINT a"):
        connection.execute(sql)


def by_with_clause(connection):
    connection.execute(f"WITH unused AS (SELECT 1) {TAKE}")


def by_replace(connection):
    with connection:
        connection.execute("INSERT OR REPLACE INTO products VALUES ('mug', 4)")


@pytest.mark.parametrize(
    "write",
    [
        by_method,
        by_block,
        by_statement,
        by_autocommit,
        by_returning,
        by_many,
        by_script,
        by_release,
        by_with_clause,
        by_replace,
    ],
)
def test_each_way_to_commit_with_sqlite3_is_one_commit(sqlite_file, write):
    with closing(sqlite3.connect(sqlite_file)) as connection:  # it is older than the campaign

        def saga():
            write(connection)

        assert changes(connection, saga) == [mug(4)]
        assert changes(connection, saga, "db.commit.1=commit-fails") == []
        assert changes(connection, saga, "db.commit.1=commit-lost") == [mug(4)]
        assert not connection.in_transaction
        assert connection.execute("SELECT stock FROM products").fetchall() == [(5,), (5,)]
        assert connection.execute("SELECT * FROM sqlite_temp_master").fetchall() == []
    assert type(vars(sqlite3.Cursor)["execute"]).__name__ == "method_descriptor"


def test_a_database_in_memory_is_watched_and_reset():
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(
            "CREATE TABLE products (sku PRIMARY KEY, stock); INSERT INTO products VALUES ('mug', 5)"
        )
        connection.row_factory, connection.text_factory = lambda *_: None, bytes
        assert changes(connection, lambda: by_method(connection)) == [mug(4)]


def test_indirect_changes_odd_names_and_wide_tables_are_seen(sqlite_file):
    wide = ", ".join(f"c{n}" for n in range(150))
    with closing(sqlite3.connect(sqlite_file)) as connection:
        connection.executescript(f"""
            PRAGMA foreign_keys = ON;
            CREATE TABLE "it's ""odd"" " (sku REFERENCES products ON DELETE CASCADE);
            CREATE TABLE wide ({wide});
            CREATE TRIGGER audit AFTER DELETE ON "it's ""odd"" " BEGIN DELETE FROM wide; END;
            INSERT INTO "it's ""odd"" " VALUES ('mug');
            INSERT INTO wide (c149) VALUES (x'ff');
        """)

        def saga():
            with connection:
                connection.execute("DELETE FROM products WHERE sku = 'mug'")

        [commit] = changes(connection, saga)
    assert sorted(commit) == [('it\'s "odd" ', "1", None), ("products", "mug", None), ("wide", "1", None)]


def test_a_table_that_the_saga_creates_is_watched(shop):
    def saga():
        with shop.transaction() as execute:
            execute("CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY)")
            execute("INSERT INTO notes VALUES (7)")

    assert changes(shop.target, saga) == [[("notes", "7", {"id": 7})]]


@pytest.mark.parametrize("is_named", [True, False], ids=["named", "found"])
def test_what_the_test_migrates_before_its_saga_is_watched(shop, is_named):
    def execute(*statements):
        with shop.transaction() as run:
            for sql in statements:
                run(sql)

    def saga():
        execute("UPDATE notes SET text = 'held'")

    @explore(saga=saga, systems=[database(shop.target) if is_named else database()], faults=0)
    def test():
        execute(TAKE)
        execute("DROP TABLE IF EXISTS notes", "CREATE TABLE notes (id INTEGER PRIMARY KEY)")
        execute("ALTER TABLE notes ADD COLUMN text TEXT", "INSERT INTO notes VALUES (7, NULL)")
        saga()

    [commit] = explored(test, "").replayed.effects

    assert [(one.table, one.after) for one in commit.changes] == [("notes", {"id": 7, "text": "held"})]


def test_random_ids_and_times_do_not_make_runs_differ(shop):
    random = "hex(randomblob(8))" if shop.is_sqlite else "gen_random_uuid()::text"

    def saga():
        with shop.transaction() as execute:
            execute(f"INSERT INTO products VALUES ({random}, 1)")
            execute("INSERT INTO orders (status) VALUES ('new')")

    assert changes(shop.target, saga) == [
        [
            ("products", "<key 1>", {"sku": "<varies>", "stock": 1}),
            ("orders", "1", {"id": 1, "status": "new", "updated_at": "<time>"}),
        ]
    ]


SKUS = st.sampled_from(["mug", "cup", "jar"])
STATEMENTS = st.one_of(
    st.builds(
        "INSERT OR {} INTO products VALUES ('{}', {})".format,
        st.sampled_from(["REPLACE", "IGNORE", "ROLLBACK"]),
        SKUS,
        st.integers(4, 6),
    ),
    st.builds("UPDATE OR REPLACE products SET sku = '{}' WHERE sku = '{}'".format, SKUS, SKUS),
    st.builds("UPDATE products SET stock = stock + {}".format, st.integers(-1, 1)),
    st.builds("DELETE FROM products WHERE sku = '{}'".format, SKUS),
    st.sampled_from(
        ["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT a", "ROLLBACK TO a", "RELEASE a", "DELETE FROM products"]
    ),
)


def test_the_effects_of_any_statements_add_up_to_the_final_rows(sqlite_file):
    @seed(0)
    @settings(max_examples=60, deadline=None, database=None)
    @given(st.lists(STATEMENTS, max_size=10), st.sampled_from([None, ""]))
    def check(statements, isolation_level):
        final = {}

        def saga():
            with closing(sqlite3.connect(sqlite_file, isolation_level=isolation_level)) as connection:
                for sql in (TAKE, "COMMIT", *statements):
                    with suppress(sqlite3.OperationalError, sqlite3.IntegrityError):
                        connection.execute(sql)
                connection.commit()
                final.clear()
                final.update(connection.execute("SELECT * FROM products"))

        rows = {"mug": 5, "cup": 5}
        for _, key, after in (change for commit in changes(sqlite_file, saga) for change in commit):
            rows[key] = after and after["stock"]
        assert {key: stock for key, stock in rows.items() if stock is not None} == final

    check()


@pytest.mark.sampled(2)
@pytest.mark.integration
@pytest.mark.parametrize("how", ["method", "block", "statement", "autocommit", "many", "function"])
def test_each_way_to_commit_with_psycopg_is_one_commit(postgres_url, how):
    with psycopg.connect(postgres_url, autocommit=True) as connection:
        connection.execute(f"CREATE FUNCTION take() RETURNS void LANGUAGE sql AS $$ {TAKE} $$")
        connection.autocommit = how in {"autocommit", "function"}

        def saga():
            if how == "block":
                with connection.transaction(), connection.transaction():
                    connection.execute(TAKE)
            elif how == "many":
                connection.cursor().executemany(TAKE.replace("'mug'", "%s"), iter([("mug",), ("none",)]))
            else:
                connection.execute("SELECT take()" if how == "function" else TAKE)
            if how == "statement":
                connection.execute("COMMIT")
            connection.commit()

        assert changes(connection, saga) == [mug(4)]
        assert changes(connection, saga, "db.commit.1=commit-fails") == []
        assert changes(connection, saga, "db.commit.1=commit-lost") == [mug(4)]
        assert connection.execute("SELECT sum(stock) FROM products").fetchone() == (10,)


@pytest.mark.integration
def test_the_reset_of_postgresql_handles_cascades_generated_columns_and_tables_without_keys(postgres_url):
    tables = ("products", "lines", "other.tags", "parts")
    with psycopg.connect(postgres_url, autocommit=True) as connection:
        connection.execute("""
            CREATE SCHEMA other;
            CREATE TABLE other.tags (tag text, data json);
            CREATE TABLE parts (n int PRIMARY KEY) PARTITION BY RANGE (n);
            CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10);
            CREATE TABLE high PARTITION OF parts FOR VALUES FROM (10) TO (20);
            CREATE TABLE lines (
                id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
                sku text REFERENCES products ON DELETE CASCADE,
                price numeric(6, 2), twice numeric GENERATED ALWAYS AS (price * 2) STORED
            );
            INSERT INTO lines (sku, price) VALUES ('mug', 1.50);
            INSERT INTO other.tags VALUES ('a', '{"k":  1}'), ('a', NULL);
            INSERT INTO parts VALUES (1);
        """)

        def dump():
            return [sorted(map(repr, connection.execute(f"SELECT * FROM {table}"))) for table in tables]

        def saga():
            connection.execute("DELETE FROM products WHERE sku = 'mug'")
            connection.execute("TRUNCATE other.tags")
            connection.execute("INSERT INTO other.tags VALUES ('b'), ('b')")
            connection.execute("UPDATE parts SET n = 11")

        before = dump()
        commits = changes(postgres_url, saga)
        assert dump() == before
    assert [sorted(table for table, _, _ in commit) for commit in commits] == [
        ["lines", "products"], ["other.tags"] * 2, ["other.tags"] * 2, ["parts"] * 2,
    ]  # fmt: skip
