"""Columns whose values differ between runs: what counts as left behind, and what does not."""

import itertools
import sqlite3
from contextlib import closing, suppress

import pytest
from tests.campaigns import explored, found, problems, text_of

from sagaproof import database, explore, observed, write
from sagaproof._wire.normalize import Normalizer

NUMBERS = itertools.count(1000)
LEFT = {"rows-left-behind"}
ERRORS = {"status": ValueError, "connection": ConnectionRefusedError, "timeout": TimeoutError}


def new_id():
    return f"id_{next(NUMBERS)}"


def new_number():
    return next(NUMBERS)


def new_time():
    return 1.8e9 + next(NUMBERS)


def execute(path, sql, *parameters):
    with closing(sqlite3.connect(path, isolation_level=None)) as db:
        return db.execute(sql, parameters).fetchall()


class Desk:
    def register(self):
        return {"id": new_id()}

    def confirm(self, order_id):
        return {"order_id": order_id}


def booking(path, column, start, draw, undo, **options):
    """Return a test that writes to a column, and after a refusal writes `undo(old value)` to it."""
    execute(path, f"CREATE TABLE rooms (id INTEGER PRIMARY KEY, status, {column})")
    desk = observed(Desk, errors=ERRORS, writes=[write("confirm")])

    def book(old):
        new = draw()
        execute(path, f"UPDATE rooms SET {column} = ?", new)
        try:
            Desk().confirm(new)
        except ValueError:
            if undo is not None:
                execute(path, f"UPDATE rooms SET {column} = ?", undo(old))
            raise

    @explore(saga=book, systems=[desk, database(path, **options)], level="basic", families=["rejection"])
    def test():
        old = start()
        execute(path, "INSERT INTO rooms VALUES (1, 'open', ?)", old)
        book(old)

    return test


KINDS = {
    "an id for NULL": ("guest_id", lambda: None, new_id),
    "an id for an empty text": ("guest", lambda: "", new_id),
    "an id for zero": ("guest_id", lambda: 0, new_number),
    "an id for a constant": ("guest_id", lambda: "nobody", new_id),
    "an id for another": ("guest_id", new_id, new_id),
    "NULL for an id": ("guest_id", new_id, lambda: None),
    "a time for NULL": ("held_at", lambda: None, new_time),
    "a secret for NULL": ("password", lambda: None, new_id),
}


@pytest.mark.parametrize("kind", KINDS.values(), ids=KINDS)
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_varying_value_is_left_behind_unless_it_is_restored(sqlite_file, kind, is_restored):
    test = booking(sqlite_file, *kind, undo=(lambda old: old) if is_restored else None)
    assert problems(explored(test)) == (set() if is_restored else LEFT)


@pytest.mark.parametrize("is_ignored", [False, True])
def test_a_third_id_restores_nothing(sqlite_file, is_ignored):
    ignore = ["rooms.guest_id"] * is_ignored
    test = booking(sqlite_file, "guest_id", new_id, new_id, lambda _old: new_id(), ignore=ignore)
    assert problems(explored(test)) == (set() if is_ignored else {"ineffective-compensation"})


@pytest.mark.parametrize(
    ("column", "draw"),
    [
        ("sequence_number", new_number),
        ("visits", new_number),
        ("seen_at", new_time),
        ("etag", new_id),
        ("last_request_id", new_id),
    ],
)
@pytest.mark.parametrize("is_written_again", [False, True])
def test_counters_times_and_ids_of_attempts_may_move_on(sqlite_file, column, draw, is_written_again):
    test = booking(sqlite_file, column, draw, draw, (lambda _old: draw()) if is_written_again else None)
    assert found(explored(test)) == set()


def test_a_replaced_id_is_reported_alike_in_a_replay(sqlite_file):
    test = booking(sqlite_file, "guest_id", new_id, new_id, None)
    campaign = explored(test)
    [plan] = {str(finding.plan) for finding in campaign.findings}
    for one in (campaign, explored(test, plan)):
        assert "guest_id: '<old id>' -> '<varies>'" in " ".join(text_of(one).split())


def test_a_retry_may_draw_another_id(sqlite_file):
    execute(sqlite_file, "CREATE TABLE rooms (id INTEGER PRIMARY KEY, guest_id)")

    def book():
        for _attempt in range(3):
            with suppress(sqlite3.Error):
                return execute(sqlite_file, "UPDATE rooms SET guest_id = ?", new_id())
        raise RuntimeError("not booked")

    @explore(saga=book, systems=[database(sqlite_file)], level="standard", families=["commit"], faults=1)
    def test():
        execute(sqlite_file, "INSERT INTO rooms VALUES (1, ?)", new_id())
        book()

    assert found(explored(test)) == set()


@pytest.mark.parametrize("is_optional", [False, True])
def test_a_row_may_keep_the_varying_id_of_an_object_that_may_stay(sqlite_file, is_optional):
    execute(sqlite_file, "CREATE TABLE guests (id INTEGER PRIMARY KEY, account_id)")
    execute(sqlite_file, "INSERT INTO guests VALUES (1, NULL)")
    writes = [write("register"), write("confirm")]
    systems = [observed(Desk, errors=ERRORS, writes=writes), database(sqlite_file)]

    def book():
        with suppress(ValueError):
            execute(sqlite_file, "UPDATE guests SET account_id = ?", Desk().register()["id"])
        Desk().confirm("o-7")

    best_effort = ["desk.register"] * is_optional

    @explore(saga=book, systems=systems, level="basic", families=["rejection"], best_effort=best_effort)
    def test():
        book()

    assert bool(problems(explored(test))) is not is_optional


def learned(first, second):
    normalizer, samples = Normalizer(), []
    for row in (first, second):
        samples.append(normalizer.start_sample())
        normalizer.row("db.rooms", row)
    normalizer.learn(*samples)
    return normalizer


def test_null_shows_inside_a_json_column():
    normalizer = learned({"data": {"guest": "a"}}, {"data": {"guest": "b"}})
    assert normalizer.row("db.rooms", {"data": {"guest": None}}) == {"data": {"guest": None}}
    assert normalizer.row("db.rooms", {"data": {"guest": "c"}}) == {"data": {"guest": "<varies>"}}


def test_a_column_that_is_set_in_only_some_fault_free_runs_stays_masked():
    normalizer = learned({"cached": None}, {"cached": "b"})
    assert normalizer.row("db.rooms", {"cached": None}) == normalizer.row("db.rooms", {"cached": "c"})
