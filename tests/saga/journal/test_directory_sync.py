"""A new journal syncs its directory where the system allows that, and reports a failing disk."""

import errno
import os
import stat

import pytest

from sagaproof.saga import JournalError, SqliteJournal


def fail_for_directories(monkeypatch, function, code):
    real = getattr(os, function)

    def failing(target, *args, **kwargs):
        if os.path.isdir(target):  # noqa: PTH112 - a path or a descriptor
            raise OSError(code, os.strerror(code))
        return real(target, *args, **kwargs)

    monkeypatch.setattr(os, function, failing)


def test_the_directory_is_synced(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda handle: synced.append(stat.S_ISDIR(os.fstat(handle).st_mode)))
    SqliteJournal(tmp_path / "sagas.db").close()
    assert synced == [True]


def test_a_journal_is_created_where_directories_cannot_be_opened(tmp_path, monkeypatch):
    fail_for_directories(monkeypatch, "open", errno.EACCES)
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        assert journal.open_sagas() == []


@pytest.mark.parametrize(
    ("function", "code"), [("open", errno.EIO), ("fsync", errno.EIO), ("fsync", errno.EACCES)]
)
def test_other_errors_are_reported(tmp_path, monkeypatch, function, code):
    fail_for_directories(monkeypatch, function, code)
    with pytest.raises(JournalError) as raised:
        SqliteJournal(tmp_path / "sagas.db")
    assert raised.value.__cause__.errno == code
