"""A PostgreSQL that does not outlive whoever asked for it: `python postgres.py FOLDER` keeps one.

It runs until its standard input is closed, which the kernel sees to even where its parent is killed. If it is
killed itself, the next one that is started sweeps away what it left.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

try:
    import fcntl
    import pwd
except ImportError:  # Windows
    fcntl = pwd = None

DEBIAN = Path("/usr/lib/postgresql")
UNPRIVILEGED = ("postgres", "nobody")
SETTINGS = "-c listen_addresses='' -c fsync=off -c unix_socket_directories={folder}"
PREFIX = "sagas-"
_LOCK = "keeper.lock"


class Missing(Exception):
    """What a cluster needs and this machine does not have."""


def program(name: str) -> str:
    """The path of a program of PostgreSQL's; Debian keeps them by version, off the path."""
    if fcntl is None:
        raise Missing("needs a POSIX system to run postgresql")
    found = shutil.which(name)
    if found is None:
        places = sorted(DEBIAN.glob(f"*/bin/{name}"), key=lambda path: int(path.parts[-3]))
        found = str(places[-1]) if places else None
    if found is None:
        raise Missing(f"needs postgresql: there is no {name}")
    return found


def unprivileged() -> pwd.struct_passwd | None:
    """Who runs it instead of root, as whom PostgreSQL refuses to run."""
    if os.geteuid() != 0:
        return None
    known = {entry.pw_name: entry for entry in pwd.getpwall()}
    for name in UNPRIVILEGED:
        if name in known:
            return known[name]
    raise Missing(f"needs an account to run postgresql under: {' or '.join(UNPRIVILEGED)}")


class Cluster:
    """A cluster in a folder that reaches nobody but this machine: by a socket in the same folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._data = str(folder / "data")
        self._owner = unprivileged()
        self._control = program("pg_ctl")

    def start(self) -> None:
        if self._owner is not None:
            os.chown(self.folder, self._owner.pw_uid, self._owner.pw_gid)
        names = ("-U", "tests", "-A", "trust", "-N", "-E", "UTF8", "--locale=C")
        self._run(program("initdb"), "-D", self._data, *names)
        log, settings = str(self.folder / "log"), SETTINGS.format(folder=self.folder)
        self._run(self._control, "-D", self._data, "-w", "-l", log, "-o", settings, "start")

    def stop(self) -> None:
        self._run(self._control, "-D", self._data, "-m", "immediate", "stop")

    def _run(self, *command: str) -> None:
        owner = self._owner
        whose = {} if owner is None else {"user": owner.pw_uid, "group": owner.pw_gid, "extra_groups": []}
        # No pipes: the server would hold on to them, and who reads them would wait for its end.
        subprocess.run(
            command,
            check=True,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            **whose,  # type: ignore[call-overload]
        )


@contextmanager
def kept(parent: Path | None = None) -> Iterator[str]:
    """The URL of a database that is not there yet, in a cluster for as long as this process is alive.

    Raises `Missing` where there can be none.
    """
    program("initdb"), program("pg_ctl"), unprivileged()
    parent = Path(tempfile.gettempdir()) if parent is None else parent
    sweep(parent)
    folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
    keeper = subprocess.Popen(
        [sys.executable, __file__, str(folder)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,  # what is meant for the tests, such as Ctrl-C, is not for it
    )
    with keeper:
        assert keeper.stdout is not None
        if keeper.stdout.readline() != b"ready\n":
            raise RuntimeError(f"postgresql did not start; {folder / 'log'} may say why")
        yield f"postgresql+psycopg://tests@/sagas?host={folder}"


def sweep(parent: Path) -> None:
    """Stop and remove the clusters whose keeper is gone."""
    for folder in parent.glob(f"{PREFIX}*"):
        with suppress(OSError), (folder / _LOCK).open("rb") as lock:
            if os.fstat(lock.fileno()).st_uid != os.geteuid():
                continue
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)  # a keeper that lives has it
            _end(Cluster(folder))


def keep(folder: Path) -> None:
    """Run a cluster until nobody has the other end of the standard input any more."""
    new = folder / f"{_LOCK}.new"
    with new.open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        new.rename(folder / _LOCK)  # nobody sees it before it is taken
        cluster = Cluster(folder)
        try:
            cluster.start()
            sys.stdout.write("ready\n")
            sys.stdout.flush()
            sys.stdin.buffer.read()
        finally:
            _end(cluster)


def _end(cluster: Cluster) -> None:
    with suppress(subprocess.CalledProcessError):  # it may have ended, or never begun
        cluster.stop()
    shutil.rmtree(cluster.folder, ignore_errors=True)


if __name__ == "__main__":
    keep(Path(sys.argv[1]))
