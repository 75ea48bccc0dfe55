"""The advice for a test with a database suggests only what applies to commits."""

import sqlite3
from contextlib import closing, suppress

import pytest
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.messages import assert_any_message

from sagaproof import database, explore


def take(path):
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("UPDATE products SET stock = stock - 1")


def words_of(campaign):
    return " ".join(text_of(campaign).split())


@pytest.mark.parametrize("is_together", [False, True])
def test_commits_are_not_convergent_writes(sqlite_file, is_together):
    @explore(systems=[database(sqlite_file)], level="basic", faults=0)
    def test(world):
        if is_together:
            world.together(*[lambda: take(sqlite_file)] * 2)
        else:
            take(sqlite_file)

    assert not any(note.startswith("advice") for note in explored(test).notes)


def test_reporting_the_failure_is_not_a_fix_for_rows_that_are_left_behind(sqlite_file):
    @explore(systems=["billing", database(sqlite_file)], level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        take(sqlite_file)
        world.direct.billing.charge(customer="cus_7", amount=900, key="order-1")

    campaign = explored(test)
    assert problems(campaign) == {"rows-left-behind"}
    assert_any_message(fixes_of(campaign), "cancelled=")
    assert "ERROR" not in words_of(campaign)


def test_a_commit_is_never_suggested_as_best_effort(sqlite_file):
    @explore(systems=[database(sqlite_file)], level="basic")
    def test():
        with suppress(sqlite3.Error):
            take(sqlite_file)

    campaign = explored(test)
    assert problems(campaign) == {"ignored-failure"}
    assert_any_message(fixes_of(campaign), "db.commit")
    assert "best_effort=" not in words_of(campaign)
    assert "recover=" not in words_of(campaign)


def test_a_recovery_that_claims_a_missing_commit_is_advised_to_check_the_rows(sqlite_file):
    @explore(systems=[database(sqlite_file)], level="standard", recover=lambda: None)
    def test():
        take(sqlite_file)

    campaign = explored(test, "db.commit.1=crash-before")
    assert_any_message(fixes_of(campaign), "recover=")
    assert "best_effort=" not in words_of(campaign)
