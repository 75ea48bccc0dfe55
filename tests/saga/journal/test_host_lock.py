"""One host at a time uses a journal. Another host is played by a different boot id."""

import errno
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.messages import assert_any_message, raises_message

from sagaproof.saga import JournalError, Runtime, SqliteJournal
from sagaproof.saga._journal import host_lock
from sagaproof.saga._journal.sqlite import JournalReader

OTHER_HOST = """
import platform, sys
from sagaproof.saga import Runtime, SqliteJournal
from sagaproof.saga._journal import host_lock, leases

host_lock.boot_id = leases.boot_id = lambda: "another kernel"
platform.node = lambda: "web-2"
saga = Runtime([], journal=SqliteJournal(sys.argv[1])).start("order")
print("ready", flush=True)
sys.stdin.readline()
"""


@pytest.fixture
def path(tmp_path):
    return tmp_path / "sagas.db"


def test_a_second_host_is_refused_until_the_first_is_killed(path):
    command = [sys.executable, "-c", OTHER_HOST, path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout.readline() == b"ready\n"
        for kind in (SqliteJournal, JournalReader):
            with raises_message(JournalError, "web-2"):
                kind(path)
        other.kill()
    JournalReader(path).close()
    with SqliteJournal(path) as journal:
        assert [saga.id for saga in Runtime([], journal=journal).recover()] == ["order"]


def test_containers_on_one_kernel_share_the_journal_until_the_last_has_left(path, monkeypatch):
    monkeypatch.setattr(host_lock, "boot_id", lambda: "one kernel")
    old = SqliteJournal(path)
    monkeypatch.setattr("platform.node", lambda: "new-container")
    with SqliteJournal(path):
        old.close()
        monkeypatch.setattr(host_lock, "boot_id", lambda: "another kernel")
        with raises_message(JournalError, "(vm)"):
            SqliteJournal(path)
    SqliteJournal(path).close()


def test_the_file_names_the_host_while_others_come_and_go(path):
    def visit(_number):
        lock = host_lock.HostLock(str(path))
        text = path.with_name("sagas.db-host").read_text()
        lock.release()
        return text.partition("\n")[0]

    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(visit, range(300))) == {host_lock._this_host()}


def test_a_file_system_without_locks_gets_a_warning(path, monkeypatch, caplog):
    def unsupported(*_args):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr("fcntl.flock", unsupported)
    SqliteJournal(path).close()
    assert_any_message(caplog.messages, "sagas.db", varying=r"\[Errno.*")
