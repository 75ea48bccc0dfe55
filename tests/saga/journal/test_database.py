"""With a SQLite that has the WAL-reset bug, no connection can write while the journal checkpoints."""

import sqlite3
from contextlib import closing

import pytest

from sagaproof.saga import Record, SqliteJournal
from sagaproof.saga._journal.database import has_wal_reset_bug

LARGE = Record("note", {"text": "x" * 500_000})


@pytest.mark.parametrize(
    ("affected", "fixed"), [((3, 44, 5), (3, 44, 6)), ((3, 50, 6), (3, 50, 7)), ((3, 51, 2), (3, 51, 3))]
)
def test_versions_around_each_fix(affected, fixed):
    assert has_wal_reset_bug(affected)
    assert not has_wal_reset_bug(fixed)


def test_backport_does_not_cover_the_next_series():
    assert has_wal_reset_bug((3, 45, 7))
    assert not has_wal_reset_bug((3, 53, 0))


@pytest.mark.parametrize(("version", "automatic"), [((3, 40, 1), False), ((3, 51, 3), True)])
def test_automatic_checkpoints_are_off_on_affected_versions_only(tmp_path, monkeypatch, version, automatic):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", version)
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        assert bool(journal._connection.execute("PRAGMA wal_autocheckpoint").fetchone()[0]) is automatic


def test_two_writers_checkpoint_under_the_write_lock_and_the_log_stays_small(tmp_path, monkeypatch):
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 40, 1))
    path, log, attempts, sizes = tmp_path / "sagas.db", tmp_path / "sagas.db-wal", [], []

    def try_to_write(_statement):
        with closing(sqlite3.connect(path, timeout=0, isolation_level=None)) as other:
            try:
                other.execute("BEGIN IMMEDIATE")
            except sqlite3.OperationalError as error:
                attempts.append(str(error))
            else:
                attempts.append("got the lock")

    with SqliteJournal(path) as first, SqliteJournal(path) as second:
        for journal in (first, second):
            journal._guard._helper.set_trace_callback(try_to_write)
        for number in range(1, 21):
            (first, second)[number % 2].append("s", number, LARGE)
            sizes.append(log.stat().st_size)
    assert attempts == ["database is locked"] * 2
    assert max(sizes) < 5_000_000
    assert not log.exists()
    with SqliteJournal(path) as journal:
        assert journal.read("s") == [LARGE] * 20
