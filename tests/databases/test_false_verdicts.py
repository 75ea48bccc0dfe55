"""Ordinary code on which a coarser rule would miss a bug or report one that is not there."""

import sqlite3
from contextlib import closing

import httpx
import pytest
import respx
import sqlalchemy as sa
from tests.campaigns import explored, found, problems

from sagaproof import database, explore, observed, write


def execute(path, sql, *parameters):
    with closing(sqlite3.connect(path, isolation_level=None)) as db:
        return db.execute(sql, parameters).fetchall()


@pytest.mark.parametrize("is_atomic", [False, True])
def test_two_bookings_of_one_existing_seat_are_a_race(sqlite_file, is_atomic):
    execute(sqlite_file, "CREATE TABLE bookings (id INTEGER PRIMARY KEY, seat_id)")
    free = "SELECT count(*) + 1 FROM bookings"

    def book():
        seat = f"({free})" if is_atomic else execute(sqlite_file, free)[0][0]
        execute(sqlite_file, f"INSERT INTO bookings (seat_id) VALUES ({seat})")

    @explore(systems=[database(sqlite_file)], level="basic", faults=0)
    def test(world):
        world.together(book, book)

    assert problems(explored(test)) == (set() if is_atomic else {"race"})


def test_a_reference_to_an_added_row_may_differ_from_the_serial_runs(sqlite_file):
    execute(sqlite_file, "CREATE TABLE lines (id INTEGER PRIMARY KEY, parent_id, sku)")

    def order(sku):
        with closing(sqlite3.connect(sqlite_file, isolation_level=None)) as db:
            ids = [db.execute("INSERT INTO orders (status) VALUES ('new')").lastrowid for _ in range(2)]
            db.execute("INSERT INTO lines (parent_id, sku) VALUES (?, ?)", [ids[1], sku])

    @explore(systems=[database(sqlite_file)], level="basic", faults=0)
    def test(world):
        world.together(lambda: order("mug"), lambda: order("cup"))

    assert found(explored(test)) == set()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_function_of_a_column_declares_a_soft_delete(sqlite_file, is_deleted):
    execute(sqlite_file, "CREATE TABLE seats (id INTEGER PRIMARY KEY, deleted_at)")

    @explore(systems=[database(sqlite_file, cancelled={"seats": {"deleted_at": bool}})], faults=0)
    def test():
        execute(sqlite_file, "INSERT INTO seats VALUES (1, NULL)")
        if is_deleted:
            execute(sqlite_file, "UPDATE seats SET deleted_at = CURRENT_TIMESTAMP")
        return "compensated"

    assert problems(explored(test)) == (set() if is_deleted else {"rows-left-behind"})


def test_a_best_effort_mail_must_not_be_sent_inside_a_transaction(sqlite_file):
    @explore(systems=["mail", database(sqlite_file)], level="basic", best_effort=["mail.*"])
    def test(world):
        with closing(sqlite3.connect(sqlite_file)) as db, db:
            db.execute("INSERT INTO orders (status) VALUES ('new')")
            world.direct.mail.send(to="ada@example.com", subject="Order", body="Thanks")

    assert ("commit-before-pivot", "db.commit.1=commit-fails") in found(explored(test))


def test_a_pooled_connection_stays_watched_when_the_thread_that_first_used_it_ends(sqlite_file):
    engine = sa.create_engine(f"sqlite:///{sqlite_file}", pool_use_lifo=True)

    def first():
        with engine.begin() as db:
            db.exec_driver_sql("UPDATE products SET stock = stock - 1 WHERE sku = 'mug'")
        with closing(sqlite3.connect(sqlite_file)) as db:
            db.execute("SELECT * FROM products").fetchall()

    def second():
        with engine.begin() as db:
            db.exec_driver_sql("UPDATE products SET stock = stock - 1 WHERE sku = 'cup'")
            db.exec_driver_sql("INSERT INTO orders (status) VALUES ('new')")

    @explore(systems=[database(engine)], level="basic", faults=0)
    def test(world):
        world.together(first, second, preemptions=2)
        assert [row["stock"] for row in world.db.rows("products")] == [4, 4]

    assert found(explored(test)) == set()
    engine.dispose()


@pytest.mark.parametrize("is_declared", [False, True])
def test_a_refund_of_an_earlier_charge_is_checked_as_a_write_or_gets_a_note(is_declared):
    writes = [write("POST /charges", undo="POST /refunds", by="charge")]
    pay = observed("https://pay.test", writes=writes + [write("POST /refunds")] * is_declared)

    def cancel():
        httpx.post("https://pay.test/refunds", json={"charge": "ch_1"}, timeout=5).raise_for_status()

    @explore(saga=cancel, systems=[pay], redeliver=True)
    def test():
        cancel()

    with respx.mock() as mock:
        mock.post("https://pay.test/refunds").respond(201, json={"id": "re_1"})
        campaign = explored(test)
    has_note = any('also declare write("POST /refunds")' in note for note in campaign.notes)
    assert ("duplicate-write" in problems(campaign), has_note) == (is_declared, not is_declared)
