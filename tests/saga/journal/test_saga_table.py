"""The work of opening, resuming and recovering does not depend on the number of finished sagas."""

import sqlite3
from contextlib import closing

import pytest

from sagaproof.saga import Record, Runtime, SqliteJournal, UnreadableJournal
from sagaproof.saga._journal import database
from sagaproof.saga._journal.sqlite import _APPEND, JournalReader, _row

FINISHED = [Record("started", {"at": 0.0}), Record("ended", {"status": "completed"}), Record("closed", {})]

OPERATIONS = {
    "open": lambda _runtime: None,
    "resume a new saga": lambda runtime: runtime.resume("new").finish(),
    "resume a finished saga": lambda runtime: runtime.resume("old-3"),
    "recover": lambda runtime: runtime.recover(),
    "send cases": lambda runtime: runtime.send_cases(),
}


def insert(path, sagas, records):
    """Write records as a release does that knows nothing of the saga table."""
    rows = [_row(saga, number, record) for saga in sagas for number, record in enumerate(records, start=1)]
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.executemany(_APPEND, rows)


def with_history(path, count):
    SqliteJournal(path).close()
    insert(path, [f"old-{number}" for number in range(count)], FINISHED)
    return path


@pytest.mark.parametrize("operation", OPERATIONS)
def test_sqlite_takes_the_same_steps_whatever_the_history(tmp_path, monkeypatch, operation):
    paths = [with_history(tmp_path / f"{count}.db", count) for count in (50, 1000)]
    connect, steps = database._connect, []

    def count_step():
        steps[-1] += 1

    def counting(path):
        connection = connect(path)
        connection.set_progress_handler(count_step, 1)
        return connection

    monkeypatch.setattr(database, "_connect", counting)
    for path in paths:
        steps.append(0)
        with SqliteJournal(path) as journal:
            OPERATIONS[operation](Runtime([], journal=journal))
    assert steps[0] == steps[1] > 0


def test_an_earlier_journal_gets_the_table_and_an_earlier_release_keeps_it_correct(tmp_path):
    path = with_history(tmp_path / "sagas.db", 2)
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(
            "DROP TRIGGER appended; DROP TRIGGER deleted; DROP TRIGGER repaired; DROP TABLE saga"
        )
    insert(path, ["running"], FINISHED[:1])
    insert(path, ["reopened"], [*FINISHED, Record("decision", {})])
    with SqliteJournal(path) as journal:
        assert journal.open_sagas() == ["running", "reopened"]
        insert(path, ["finished later"], FINISHED)
        insert(path, ["reopened later"], [*FINISHED, Record("decision", {})])
        assert journal.open_sagas() == ["running", "reopened", "reopened later"]


def test_damage_in_the_history_is_found_by_the_command_line_and_on_use(tmp_path):
    path = with_history(tmp_path / "sagas.db", 1000)
    page = path.read_bytes().rindex(b"old-500\x02ended") // 4096
    with path.open("r+b") as file:
        file.seek(page * 4096)
        file.write(b"\xa5" * 4096)
    with pytest.raises(UnreadableJournal):
        JournalReader(path)
    with SqliteJournal(path) as journal, pytest.raises(UnreadableJournal):
        journal.read("old-500")
