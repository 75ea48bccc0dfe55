"""`world.journal`: the production journal, in memory, with its writes as fault points."""

import sys
from collections.abc import Callable, Hashable
from contextlib import closing
from importlib import import_module
from pathlib import Path
from sqlite3 import Connection, connect
from typing import Any

from sagaproof._inject.storage_faults import Store
from sagaproof._intercept.builtin_stores import database
from sagaproof._intercept.world_handle import WorldHandle
lazy from sagaproof.saga._journal import sqlite as sqlite_journal
lazy from sagaproof.saga._journal.leases import Lease
lazy from sagaproof.saga._journal.sqlite import SqliteJournal
lazy from sagaproof.saga.journal import Journal, JournalError, Record

_NEW = "WHERE id > ?"


def journal_store(journal: Journal) -> Store:
    """Return the storage faults of a `SqliteJournal`. Any other journal can only refuse a write."""
    connection: Connection | None = getattr(journal, "_connection", None)
    if connection is None:
        return Store(fails=_refused)
    ask = connection.execute
    whole = database(connection)

    def before() -> tuple[Any, int]:
        return whole.before(), int(ask("SELECT coalesce(max(id), 0) FROM record").fetchone()[0])

    def altered(column: str, to: str) -> Callable[[tuple[Any, int]], Any]:
        return lambda old: ask(f"UPDATE record SET {column} = {to} {_NEW}", (old[1],))  # noqa: S608  # ours

    def outdate(old: tuple[Any, int]) -> None:
        """Write a valid record of a kind that this release does not know."""
        rows = ask(f"SELECT id, saga, number, body FROM record {_NEW}", (old[1],)).fetchall()  # noqa: S608
        for row, saga, number, body in rows:
            sum_ = sqlite_journal._checksum(saga, number, _KIND, body)  # noqa: SLF001  # as that release would
            ask("UPDATE record SET kind = ?, checksum = ? WHERE id = ?", (_KIND, sum_, row))

    return Store(
        before,
        lose=lambda old: whole.harm("lose", old[0]),  # and the lease that came in its transaction
        tear=altered("body", "substr(body, 1, length(body) / 2)"),
        garble=altered("body", "replace(body, 'a', 'e') || ' '"),
        outdate=outdate,
        fails=_refused,
    )


_KIND = "of-a-later-release"


def _refused(error: OSError) -> BaseException:
    """Convert a disk error as the journal does."""
    known = JournalError(f"the journal world.journal: the record was not kept: {error.strerror}")
    known.__cause__ = error
    return known


_LEASES = "SELECT saga, epoch, attempts, parked, told, settled FROM lease ORDER BY saga"


def _while_alive(name: str) -> Callable[..., Any]:
    """Return a method of `WorldJournal` that calls the one of its journal, unless the process is dead."""
    return lambda self, *args, **kwargs: getattr(self._alive(), name)(*args, **kwargs)


class WorldJournal:
    """Wraps a journal. Each write is a point, and a dead process cannot read or write."""

    blocking = False  # a thread would make the order of the writes vary

    def __init__(self, journal: SqliteJournal, world: WorldHandle) -> None:
        journal.machine = WorldMachine(world)
        self._journal = journal
        self._world = world
        self._seconds: dict[str, float] = {}
        self._leases: dict[tuple[str, int], Lease] = {}
        self._append = world.durable(self._keep, store=journal_store(journal))

    def begin(self, saga: str, record: Record, seconds: float) -> Lease:
        """Write the first record, and claim the saga with it."""
        self._seconds[saga] = seconds
        lease: Lease = self._append(saga, 1, record)
        return lease

    def append(self, saga: str, number: int, record: Record, lease: Lease | None = None) -> None:
        """Write a record, as the journal inside does."""
        if lease is not None:
            self._leases[saga, number] = lease
        self._append(saga, number, record)

    def _keep(self, saga: str, number: int, record: Record) -> Lease | None:
        """Make a write. The history records the record and its position, but no lease."""
        seconds = self._seconds.pop(saga, None)
        if seconds is not None:
            return self._journal.begin(saga, record, seconds)
        self._journal.append(saga, number, record, self._leases.pop((saga, number), None))
        return None

    claim = _while_alive("claim")
    confirm = _while_alive("confirm")
    settle = _while_alive("settle")
    release = _while_alive("release")
    park = _while_alive("park")
    parked = _while_alive("parked")
    told = _while_alive("told")
    write_off = _while_alive("write_off")
    written_off = _while_alive("written_off")
    read = _while_alive("read")
    open_sagas = _while_alive("open_sagas")

    def _alive(self) -> SqliteJournal:
        self._world.gate.actor.process.raise_if_dead()
        return self._journal


class WorldMachine:
    """The clock and the processes of a world, for leases."""

    def __init__(self, world: WorldHandle) -> None:
        self._world = world

    def now(self) -> float:
        """Seconds of the run."""
        return self._world.clock.elapsed

    def process(self) -> str:
        """The number of the restart."""
        return str(self._world.gate.actor.process.restarts)

    def is_alive(self, process: str) -> bool:
        """Whether it is running or paused."""
        return self._world.gate.actor.process.is_alive(int(process))


class Journals:
    """Provides the journal of each run. Opening one is slow, so one is emptied and reused.

    After `use_file`, each process opens that file instead, as a real crash requires.
    """

    def __init__(self) -> None:
        if "sagaproof.saga.journal" in sys.modules:  # the test has a runtime; a run must not import
            import_module("sagaproof.saga._journal.sqlite")
        self._file: Path | None = None
        self._empty = b""
        self._journal: SqliteJournal | None = None
        self._is_lent = False

    def begin(self) -> None:
        """Start a run."""
        self._is_lent = False

    def __call__(self, world: WorldHandle) -> WorldJournal:
        """An empty journal for the current run."""
        self._is_lent = True
        if self._file is not None:
            return WorldJournal(_opened(self._file), world)
        if self._journal is None:
            self._journal = _opened(":memory:")
        self._journal.clear()
        return WorldJournal(self._journal, world)

    def use_file(self, path: Path | None) -> None:
        """Keep the journal in this new file, or in memory again if None."""
        self._file = path
        if path is None or self._journal is None:
            return  # the first saga that asks for the journal creates the file
        if not self._empty:  # creating it takes longer than the writes of a short saga
            type(self._journal)(path).close()
            self._empty = path.read_bytes()
        path.write_bytes(self._empty)

    def leases(self) -> Hashable:
        """Return the failed takeovers of each lease, without its owner."""
        if self._file is None:
            journal = self._journal
            if journal is None or not self._is_lent:
                return ()
            return tuple(journal._connection.execute(_LEASES))  # noqa: SLF001  # ours as well
        if not self._file.exists():
            return ()
        # Read-only, so that closing it does not checkpoint what the dead process left behind.
        with closing(connect(f"{self._file.as_uri()}?mode=ro", uri=True)) as connection:
            return tuple(connection.execute(_LEASES))

    def close(self) -> None:
        """Close the journal."""
        if self._journal is not None:
            self._journal.close()
            self._journal = None


def _opened(path: Path | str) -> SqliteJournal:
    """Open a journal whose errors do not mention its path, since histories contain their text."""
    journal = SqliteJournal(path)
    journal.path = "world.journal"
    return journal
