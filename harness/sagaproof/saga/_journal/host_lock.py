"""Keep a second host away from a journal that is in use.

SQLite's write-ahead log needs shared memory, and leases need one clock, so all users of a journal must run on
one kernel. Each holds a shared lock on a file beside the journal, which names that kernel. A lock ends with
its process, so any host can take over a journal that nobody has open.
"""

import logging
import os
import platform
import sys
import weakref
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from sagaproof.saga._journal.leases import boot_id
from sagaproof.saga.journal import JournalError

if sys.platform != "win32":
    import fcntl

_LOG: Final = logging.getLogger("sagaproof.saga")


class HostLock:
    """This host's claim on a journal, until it is released or collected.

    Raises `JournalError` if another host has the journal open. Take it before SQLite touches the file.
    """

    def __init__(self, journal: str, *, read_only: bool = False) -> None:
        self._held = ExitStack()
        weakref.finalize(self, self._held.close)
        if sys.platform == "win32":
            return
        self._journal = Path(os.path.realpath(journal))
        self._path = Path(f"{self._journal}-host")
        try:
            if read_only:
                self._inspect()
            else:
                while not self._acquire():
                    continue
        except OSError as error:
            if not read_only and self._journal.parent.is_dir():
                _LOG.warning("a second host that uses the journal %s cannot be detected: %s", journal, error)

    def release(self) -> None:
        """End the claim. Releasing it again does nothing."""
        self._held.close()

    def _acquire(self) -> bool:
        """Take the shared lock. Return False if the file changed meanwhile."""
        with ExitStack() as opened:
            file = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o600)
            opened.callback(os.close, file)
            if _lock_exclusively(file):
                self._write_host(file)
            # The conversion is not atomic, so even the writer has to read the file.
            fcntl.flock(file, fcntl.LOCK_SH)
            if not _is_at(file, self._path) or not os.fstat(file).st_size:
                return False
            self._refuse_other_host(file)
            opened.callback(_remove_if_last, file, self._path, os.getpid())
            self._held.push(opened.pop_all())
        return True

    def _inspect(self) -> None:
        with self._path.open("r+b") as file:  # NFS grants an exclusive lock only to a writer
            if not _lock_exclusively(file.fileno()):
                fcntl.flock(file, fcntl.LOCK_SH)
                self._refuse_other_host(file.fileno())

    def _write_host(self, file: int) -> None:
        os.ftruncate(file, 0)
        os.write(file, f"{_this_host()}\n{platform.node()}".encode())
        with suppress(OSError):  # whoever may use the journal must be able to lock this file
            journal = self._journal.stat()
            os.fchmod(file, journal.st_mode & 0o666)
            os.fchown(file, journal.st_uid, journal.st_gid)

    def _refuse_other_host(self, file: int) -> None:
        host, _, name = os.pread(file, 1024, 0).decode(errors="replace").partition("\n")
        if host and host != _this_host():
            raise JournalError(
                f"the journal {self._journal} is in use on another host ({name}), and SQLite can lose "
                "records if two hosts share a file. Stop the processes there first, or run the sagas on "
                "Temporal"
            )


def _this_host() -> str:
    """Identify the kernel. Containers on one machine share it, whatever their host names."""
    return boot_id() or platform.node()


def _lock_exclusively(file: int) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _is_at(file: int, path: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(file), path.stat())
    except FileNotFoundError:
        return False


def _remove_if_last(file: int, path: Path, owner: int) -> None:
    if os.getpid() != owner:
        return  # a fork shares the lock of its parent
    with suppress(OSError):
        if _lock_exclusively(file) and _is_at(file, path):
            path.unlink()
        fcntl.flock(file, fcntl.LOCK_UN)  # closing is not enough while a fork has the descriptor
