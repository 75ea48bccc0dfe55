"""What the SQLite journal has acknowledged is there, once, in order; anything else it says loudly."""

import multiprocessing
import os
import signal
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
from tests.messages import assert_message, raises_message

from sagaproof.saga._journal.database import APPLICATION_ID, VERSION, open_memory
from sagaproof.saga._journal.sqlite import SqliteJournal
from sagaproof.saga.journal import (
    KINDS,
    Journal,
    JournalError,
    NotJson,
    Record,
    Superseded,
    UnreadableJournal,
)

STARTED = Record("started", {"goal": "credit order 4921"})
INTENT = Record("intent", {"call_id": "call_1", "args": {"customer": "Zoë\n\x00\ud800", "amount": 250000}})
CLOSED = Record("closed", {})


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "sagas.db"


@pytest.fixture(params=["memory", "file"])
def journal(request: pytest.FixtureRequest, path: Path) -> Iterator[SqliteJournal]:
    with SqliteJournal(":memory:" if request.param == "memory" else path) as journal:
        yield journal


def fill(journal: Journal, saga: str, *records: Record) -> None:
    for number, record in enumerate(records, start=1):
        journal.append(saga, number, record)


def test_records_round_trip_in_order_by_saga(journal: SqliteJournal) -> None:
    assert isinstance(journal, Journal)
    fill(journal, "a", *(Record(kind, {"n": n, **INTENT.body}) for n, kind in enumerate(KINDS)))
    fill(journal, "b", STARTED)
    assert journal.read("a") == [Record(kind, {"n": n, **INTENT.body}) for n, kind in enumerate(KINDS)]
    assert journal.read("b") == [STARTED]
    assert journal.read("no such saga") == []


def test_open_sagas_are_those_started_and_not_closed_oldest_first(journal: SqliteJournal) -> None:
    assert journal.open_sagas() == []
    for saga in ("zebra", "ant", "bee"):
        fill(journal, saga, STARTED, INTENT)
    fill(journal, "cat", STARTED, CLOSED)
    journal.append("ant", 3, CLOSED)
    assert journal.open_sagas() == ["zebra", "bee"]


def test_a_number_in_use_supersedes_the_later_writer(journal: SqliteJournal) -> None:
    fill(journal, "order-1", STARTED)
    with pytest.raises(Superseded, match=r"'order-1'.*record 1 "):
        journal.append("order-1", 1, INTENT)
    assert journal.read("order-1") == [STARTED]
    journal.append("order-2", 1, STARTED)


def test_a_body_that_is_not_json_leaves_nothing(journal: SqliteJournal) -> None:
    with pytest.raises(NotJson):
        journal.append("a", 1, Record("intent", {"args": object()}))
    assert journal.read("a") == []
    journal.append("a", 1, STARTED)


def test_clear_empties_the_journal(journal: SqliteJournal) -> None:
    fill(journal, "a", STARTED, INTENT)
    journal.clear()
    assert (journal.read("a"), journal.open_sagas()) == ([], [])
    fill(journal, "a", STARTED)


def test_a_closed_journal_refuses(journal: SqliteJournal) -> None:
    journal.close()
    journal.close()
    asked: list[Callable[[], object]] = [
        lambda: journal.append("a", 1, STARTED),
        lambda: journal.read("a"),
        journal.open_sagas,
        journal.clear,
    ]
    for ask in asked:
        with pytest.raises(JournalError, match="closed"):
            ask()


def test_each_append_is_a_transaction_of_its_own(journal: SqliteJournal) -> None:
    journal.append("a", 1, STARTED)
    assert not journal._connection.in_transaction


def test_file_uses_wal_and_syncs_each_commit(path: Path) -> None:
    for _ in ("new", "opened again"):
        with SqliteJournal(path) as journal:
            asked = {
                pragma: journal._connection.execute(f"PRAGMA {pragma}").fetchone()[0]
                for pragma in ("journal_mode", "synchronous", "application_id", "user_version", "fullfsync")
            }
        assert asked == {
            "journal_mode": "wal",
            "synchronous": 2,
            "application_id": APPLICATION_ID,
            "user_version": VERSION,
            "fullfsync": 1,
        }
    assert [entry.name for entry in path.parent.iterdir()] == [path.name], "nothing is left beside it"


DIES = """
import os, sys
from sagaproof.saga.journal import Record
from sagaproof.saga._journal.sqlite import SqliteJournal

journal = SqliteJournal(sys.argv[1])
for number in range(1, 6):
    journal.append("order-1", number, Record("started" if number == 1 else "intent", {"n": number}))
os._exit(9)
"""


def test_acknowledged_records_survive_a_kill(path: Path) -> None:
    died = subprocess.run([sys.executable, "-c", DIES, str(path)], check=False, timeout=60)
    assert died.returncode == 9
    assert Path(f"{path}-wal").exists(), "it died without tidying up"
    with SqliteJournal(path) as journal:
        assert [record.body["n"] for record in journal.read("order-1")] == [1, 2, 3, 4, 5]
        assert journal.open_sagas() == ["order-1"]


def test_two_journals_on_one_file_see_and_supersede_each_other(path: Path) -> None:
    with SqliteJournal(path) as one, SqliteJournal(path) as other:
        one.append("a", 1, STARTED)
        assert other.read("a") == [STARTED]
        other.append("a", 2, INTENT)
        with pytest.raises(Superseded):
            one.append("a", 2, CLOSED)
        assert one.read("a") == [STARTED, INTENT]


def test_each_number_goes_to_one_thread(journal: SqliteJournal) -> None:
    won: list[tuple[int, int]] = []
    lost: list[int] = []

    def race(runner: int) -> None:
        for number in range(1, 51):
            try:
                journal.append("a", number, Record("note", {"by": runner}))
                won.append((number, runner))
            except Superseded:
                lost.append(number)

    threads = [threading.Thread(target=race, args=(runner,)) for runner in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(number for number, _ in won) == list(range(1, 51))
    assert len(lost) == 7 * 50
    assert [(n, record.body["by"]) for n, record in enumerate(journal.read("a"), start=1)] == sorted(won)


@pytest.mark.soak
def test_a_hundred_thousand_records_are_all_there() -> None:
    with SqliteJournal(":memory:") as journal:
        for saga in range(1000):
            journal.append(f"order-{saga}", 1, STARTED)
            for number in range(2, 100):
                journal.append(f"order-{saga}", number, INTENT)
            journal.append(f"order-{saga}", 100, CLOSED if saga % 10 else INTENT)
        assert journal.open_sagas() == [f"order-{saga}" for saga in range(0, 1000, 10)]
        assert sum(len(journal.read(f"order-{saga}")) for saga in range(1000)) == 100_000


# Threads of pytest-xdist or of earlier tests are alive. From Python 3.15 on, this warning can fail a test.
forks = pytest.mark.filterwarnings("ignore:This process .* is multi-threaded:DeprecationWarning")


def _append_in_fork(journal: SqliteJournal, answers: multiprocessing.Queue[str]) -> None:
    try:
        journal.append("a", 1, STARTED)
    except JournalError as error:
        answers.put(str(error))
    else:
        answers.put("taken")
    answers.close()
    answers.join_thread()
    os._exit(0)  # without closing the connection that is its parent's


@forks
def test_a_journal_is_not_carried_over_a_fork(path: Path) -> None:
    fork = multiprocessing.get_context("fork")
    answers = fork.Queue()
    with SqliteJournal(path) as journal:
        child = fork.Process(target=_append_in_fork, args=(journal, answers))
        child.start()
        assert_message(answers.get(timeout=60), "SqliteJournal", "fork", varying=r"(?<=process )\d+")
        child.join()
        assert journal.read("a") == []


@forks
def test_fork_is_detected_even_while_the_parent_writes(path: Path) -> None:
    """In the fork that thread is not there, and its lock is never let go of."""
    with SqliteJournal(path) as journal:
        with journal._lock:
            child = os.fork()
            if not child:
                _look_and_end(journal)
            _, status = os.waitpid(child, 0)
        assert os.waitstatus_to_exitcode(status) == 0
        assert journal.read("a") == []


def _look_and_end(journal: SqliteJournal) -> None:
    signal.alarm(20)  # ends a process that hangs
    told = 0
    for ask in (journal.open_sagas, lambda: journal.read("a"), lambda: journal.append("a", 1, STARTED)):
        try:
            ask()
        except JournalError:
            told += 1
    os._exit(3 - told)


# --- files that are no whole journal ---------------------------------------------------------------------


def _spoil(path: Path, statement: str) -> None:
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute(statement)


def _full(path: Path) -> Path:
    with SqliteJournal(path) as journal:
        fill(journal, "a", STARTED, *[INTENT] * 60)
    return path


def _empty(path: Path) -> None:
    path.touch()


def _text(path: Path) -> None:
    path.write_text("sagas: none\n" * 100)


def _other_database(path: Path) -> None:
    _spoil(path, "CREATE TABLE customers (id)")


def _cut_off(path: Path) -> None:
    os.truncate(_full(path), 8192)


def _scribbled_over(path: Path) -> None:
    with _full(path).open("r+b") as file:
        file.seek(4096)
        file.write(b"\xa5" * 4096)


def _with_a_broken_name(path: Path) -> None:
    """SQLite quotes it as it is, and it is no text."""
    path.write_bytes(_full(path).read_bytes().replace(b"CREATE TABLE lease", b"CREATE TABLE l\xffase"))


def _of_the_future(path: Path) -> None:
    _spoil(_full(path), f"PRAGMA user_version = {VERSION + 1}")


def _only_its_log(path: Path) -> None:
    Path(f"{path}-wal").write_bytes(b"\x37\x7f\x06\x82" + bytes(4096))


@pytest.mark.parametrize(
    ("spoil", "named"),
    [
        (_empty, ["application_id"]),
        (_text, ["file is not a database"]),
        (_other_database, ["application_id"]),
        (_cut_off, ["corrupt"]),
        (_scribbled_over, ["corrupt"]),
        (_with_a_broken_name, ["corrupt"]),
        (_of_the_future, [VERSION + 1, VERSION]),
        (_only_its_log, ["sagas.db-wal"]),
    ],
)
def test_invalid_file_is_refused_and_unchanged(
    path: Path, spoil: Callable[[Path], None], named: list[str]
) -> None:
    spoil(path)
    before = {entry.name: entry.read_bytes() for entry in path.parent.iterdir()}
    with pytest.raises(UnreadableJournal) as caught:
        SqliteJournal(path)
    assert_message(str(caught.value), *named, varying=r"(database disk|malformed database)[^.]*")
    assert str(path) in str(caught.value)
    after = {entry.name: entry.read_bytes() for entry in path.parent.iterdir()}
    assert after == before


@pytest.mark.parametrize(
    ("statement", "named"),
    [
        ("DELETE FROM record WHERE number = 2", ["record 2", "'a'"]),
        ("UPDATE record SET number = 300 WHERE number = 30", ["record 30", "'a'"]),
        ("UPDATE record SET body = '{}' WHERE number = 3", ["record 3", "'a'"]),
        ("UPDATE record SET kind = 'undone' WHERE number = 3", ["record 3", "'a'"]),
        ("UPDATE record SET body = 'torn' WHERE number = 3", ["record 3", "'a'"]),
    ],
)
def test_missing_or_altered_record_raises(path: Path, statement: str, named: list[str]) -> None:
    _spoil(_full(path), statement)
    with SqliteJournal(path) as journal, raises_message(UnreadableJournal, *named):
        journal.read("a")


def test_corruption_while_open_raises(path: Path) -> None:
    with SqliteJournal(_full(path)) as journal:
        with path.open("r+b") as file:
            file.seek(0)
            file.write(b"\xa5" * path.stat().st_size)
        journal._connection.execute("PRAGMA shrink_memory")  # what is cached is still right
        with raises_message(UnreadableJournal, "sagas.db"):
            journal.read("a")


@pytest.mark.parametrize("is_replaced", [False, True], ids=["removed", "replaced"])
def test_write_to_a_removed_file_raises(path: Path, *, is_replaced: bool) -> None:
    with SqliteJournal(path) as journal:
        lease = journal.begin("a", STARTED, 60.0)
        for end in ("", "-wal", "-shm"):
            Path(f"{path}{end}").unlink()
        if is_replaced:
            SqliteJournal(path).close()
        for ask in (
            lambda: journal.append("a", 2, INTENT, lease),
            lambda: journal.append("a", 2, INTENT),
            lambda: journal.claim("a", 60.0),
            lambda: journal.read("a"),
            journal.open_sagas,
        ):
            with raises_message(UnreadableJournal, "sagas.db"):
                ask()


def test_a_journal_is_the_same_in_another_working_directory(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(path.parent)
    with SqliteJournal(path.name) as journal:
        monkeypatch.chdir("/")
        fill(journal, "a", STARTED)
        assert journal.read("a") == [STARTED]


def test_missing_directory_is_named(tmp_path: Path) -> None:
    with pytest.raises(JournalError, match="no_folder") as caught:
        SqliteJournal(tmp_path / "no_folder" / "sagas.db")
    assert not isinstance(caught.value, UnreadableJournal)


def test_write_lock_is_not_reported_as_corruption(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sagaproof.saga._journal.database._WAIT_FOR_LOCK_S", 0.0)
    with SqliteJournal(path) as journal, closing(sqlite3.connect(path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        with raises_message(JournalError, "record 1", "'a'", "database is locked") as caught:
            journal.append("a", 1, STARTED)
        assert not isinstance(caught.value, UnreadableJournal | Superseded)
        other.execute("ROLLBACK")
        journal.append("a", 1, STARTED)


def test_exclusive_lock_on_open_is_not_reported_as_corruption(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sagaproof.saga._journal.database._WAIT_FOR_LOCK_S", 0.0)
    _full(path)
    with closing(sqlite3.connect(path, isolation_level=None)) as other:
        other.execute("PRAGMA locking_mode = EXCLUSIVE")
        other.execute("BEGIN EXCLUSIVE")
        with raises_message(JournalError, "database is locked") as caught:
            SqliteJournal(path)
        assert not isinstance(caught.value, UnreadableJournal)
    with SqliteJournal(path) as journal:
        assert len(journal.read("a")) == 61


def test_file_without_wal_support_is_refused(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    _full(path)
    in_memory = open_memory()  # keeps its mode, as does a file where no memory can be shared
    monkeypatch.setattr("sagaproof.saga._journal.database._connect", lambda _: in_memory)
    with raises_message(JournalError, "'memory'", "WAL"):
        SqliteJournal(path)


def test_concurrent_creation_succeeds_for_both(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link = os.link

    def second(source: Path, target: Path) -> None:
        link(source, target)
        link(source, target)

    monkeypatch.setattr(os, "link", second)
    with SqliteJournal(path) as journal:
        journal.append("a", 1, STARTED)
    assert [entry.name for entry in path.parent.iterdir()] == [path.name]


@pytest.mark.parametrize(
    ("statement", "said"),
    [
        ("DROP TABLE record", "no such table"),
        ("ALTER TABLE record RENAME COLUMN saga TO sag", "no (such )?column"),
    ],
)
def test_missing_table_is_not_treated_as_empty(path: Path, statement: str, said: str) -> None:
    with SqliteJournal(path) as journal:
        _spoil(path, statement)
        with pytest.raises(UnreadableJournal, match=said):
            journal.open_sagas()
        with pytest.raises(UnreadableJournal, match=said):
            journal.append("s", 1, Record("started", {}))


def test_journal_is_created_at_the_target_of_a_symlink(path: Path) -> None:
    path.symlink_to("elsewhere.db")
    with SqliteJournal(path) as journal:
        fill(journal, "a", STARTED)
    assert path.is_symlink()
    with SqliteJournal(path.with_name("elsewhere.db")) as journal:
        assert journal.read("a") == [STARTED]
