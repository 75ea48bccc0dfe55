"""Notice writes that no interceptor sees: to a database, or over a socket that is not intercepted.

Connections are often older than the run, so calls are watched with a profile function. That is too slow for
every run; one fault-free run of each script is watched.
"""

import asyncio
import socket
import sqlite3
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Any, Final, Self
from weakref import WeakKeyDictionary

from sagaproof._intercept.databases.postgresql_link import DRIVERS
from sagaproof._intercept.socket_addresses import is_loopback, normal
from sagaproof._sandbox.call_sites import frames_of, is_of_user, place
from sagaproof._sandbox.thread_pools import Job, current_job

_SOCKET: Final = socket.SocketType
"""The class of all real sockets. A test may replace `socket.socket` with a mock."""

_STATEMENTS: Final = frozenset({"execute", "executemany", "executescript"})
_FETCHES: Final = frozenset({"fetchone", "fetchmany", "fetchall"})
"""SQLite counts the changes of a statement with RETURNING only when its rows have been fetched."""

_ASYNCPG: Final = frozenset({"_execute", "__do_execute"})
"""The methods behind `fetch` and the like, which may write too."""

_SENDS: Final = frozenset({"send", "sendall", "sendmsg", "write"})
_READ_ONLY: Final = ("select", "show", "set", "pragma", "begin", "savepoint", "release", "rollback", "commit")

_ACCOUNTED_FOR: Final = (
    *(
        "sagaproof._intercept.tools",
        "sagaproof._intercept.durable",
        "sagaproof._world",
        "sagaproof._drivers.engines",
    ),
    *("sagaproof._intercept.forwarding", "sagaproof._drivers.journal", "dbos", "langgraph.checkpoint"),
    *("socketserver", "logging", "http.client", "httpcore", "aiohttp"),
)
"""Modules whose I/O is intercepted, is a server's response or a log line, or is judged by the dispatcher."""

_PASSES_ON: Final = "sagaproof._intercept.databases"
"""The package that passes on the statements for databases that are not declared."""

_DECLARE_CLIENT: Final = "Declare the client object with observed(...), or wrap its functions with world.tool"
_DECLARE_DATABASE: Final = "Add database(...) to systems="

_RUN_MODULES: Final = ("sagaproof._run.supervisor", "sagaproof._run.runner")
_JOB_GLOBALS: Final = Job.__init__.__globals__


class Bypasses:
    """While entered, reports each kind of bypass with `note`, or that another profiler hides them.

    `is_declared` says whether a connection leads to a database that the test has declared, and
    `is_in_saga` whether the calling thread works for the saga.
    """

    def __init__(
        self,
        note: Callable[[str, str], None],
        is_declared: Callable[[object], bool],
        is_in_saga: Callable[[], bool],
    ) -> None:
        self._note = note
        self._is_declared = is_declared
        self._is_in_saga = is_in_saga
        self._is_watching = False
        self._found: set[str] = set()
        self._changes_before: dict[int, int] = {}
        self._started_at: WeakKeyDictionary[object, str | None] = WeakKeyDictionary()
        """For each task and each job of a pool, the result of `_site` for the code that started it."""

    def __enter__(self) -> Self:
        self._is_watching = sys.getprofile() is None and threading.getprofile() is None
        if self._is_watching:
            threading.setprofile(self._on_profile_event)
            sys.setprofile(self._on_profile_event)
        else:
            self._note(
                "database and socket writes cannot be detected under a profiler",
                "writes hidden by a profiler",
            )
        return self

    def __exit__(self, *_: object) -> None:
        if self._is_watching:
            self._is_watching = False
            sys.setprofile(None)
            threading.setprofile(None)

    def _on_profile_event(self, frame: FrameType, event: str, function: Any) -> None:
        if not self._is_watching:
            sys.setprofile(None)  # a thread that outlives the run
        elif event == "call":
            name = frame.f_code.co_name  # read once, because each access to `f_code` is an audit event
            if name in _STATEMENTS:
                self._python_statement(frame)
            elif name in _ASYNCPG and _driver(frame.f_globals.get("__name__")) == "asyncpg":
                self._asyncpg_statement(frame)
        elif event == "return":
            if frame.f_globals is _JOB_GLOBALS or hasattr(type(function), "get_coro"):
                self._note_start(frame, function)
        elif event in {"c_call", "c_return"}:
            name = getattr(function, "__name__", "")
            if name in _STATEMENTS or name in _FETCHES:
                self._native_statement(frame, getattr(function, "__self__", None), event)
            elif name in _SENDS and event == "c_call":
                self._send(frame, getattr(function, "__self__", None))

    def _note_start(self, frame: FrameType, result: object) -> None:
        """Remember who started a task or a job, since its own stack will not show that."""
        code = frame.f_code
        if code.co_name == "create_task" and asyncio.isfuture(result):
            self._started_at[result] = self._site(frame)
        elif code is Job.__init__.__code__:
            self._started_at[frame.f_locals["self"]] = self._site(frame)

    def _python_statement(self, frame: FrameType) -> None:
        driver = _driver(frame.f_globals.get("__name__"))
        texts = (value for value in frame.f_locals.values() if isinstance(value, str)) if driver else iter(())
        if driver and not next(texts, "").lstrip().lower().startswith(_READ_ONLY):
            self._database(frame, driver, frame.f_locals.get("self"))

    def _asyncpg_statement(self, frame: FrameType) -> None:
        owner = frame.f_locals.get("self")  # a connection or a prepared statement
        sql = frame.f_locals.get("query") or getattr(owner, "_query", "")
        if not str(sql).lstrip().lower().startswith(_READ_ONLY):
            self._database(frame, "asyncpg", owner)

    def _native_statement(self, frame: FrameType, owner: object, event: str) -> None:
        if not isinstance(owner, sqlite3.Connection | sqlite3.Cursor):
            if driver := _driver(type(owner).__module__):
                self._database(frame, driver, owner)
            return
        with suppress(sqlite3.Error):  # it is closed
            changes = (owner.connection if isinstance(owner, sqlite3.Cursor) else owner).total_changes
            if event == "c_call":
                self._changes_before[id(owner)] = changes
            elif self._changes_before.pop(id(owner), changes) != changes:
                self._database(frame, "sqlite3", owner)

    def _database(self, frame: FrameType, driver: str, owner: object) -> None:
        module = str(frame.f_globals.get("__name__"))
        if module == "asyncpg.pool":
            return  # it passes the statement on to a connection, which tells the database
        is_ours = module.startswith("sagaproof.") and not module.startswith(_PASSES_ON)
        connection = getattr(owner, "_connection" if driver == "asyncpg" else "connection", owner)
        if not is_ours and not self._is_declared(connection):
            advice = _DECLARE_DATABASE if driver in {"sqlite3", *DRIVERS} else _DECLARE_CLIENT
            self._report(frame, "database writes", f"writes to a database with {driver}", advice)

    def _send(self, frame: FrameType, owner: object) -> None:
        if not isinstance(owner, _SOCKET) or owner.family not in {socket.AF_INET, socket.AF_INET6}:
            return
        # A database driver's own traffic is reported by its statements.
        if any(_driver(one.f_globals.get("__name__")) for one in frames_of(frame)):
            return
        with suppress(OSError):  # it is not connected
            host = normal(owner.getpeername()[0])
            self._report(
                frame, traffic_gap(host), f"sends data to {host} with a client that is not intercepted"
            )

    def _report(self, frame: FrameType, gap: str, what: str, advice: str = _DECLARE_CLIENT) -> None:
        if what in self._found or not self._is_in_saga():
            return
        site = self._site(frame)
        if site is None and _current_work() is not None:
            site = place(frame)
        if site:
            self._found.add(what)
            self._note(
                f"the saga {what} at {site}. These calls get no faults and their effects are not checked. "
                f"{advice}",
                gap,
            )

    def _site(self, frame: FrameType) -> str | None:
        """Return the user's line that leads to a frame; empty if its I/O is no bypass, None if neither.

        A library may do the work of a call in a task or a job.
        Such work belongs to the code that started it.
        """
        site = ""
        for outer in frames_of(frame):
            module = str(outer.f_globals.get("__name__"))
            if module in _RUN_MODULES:
                break
            if module.startswith(_ACCOUNTED_FOR):
                return ""
            if not site and is_of_user(outer):
                site = place(outer)
        work = _current_work()
        return site or (None if work is None else self._started_at.get(work))


def traffic_gap(host: str) -> str:
    """Return the name of the gap for unchecked traffic to a host."""
    return "loopback traffic" if is_loopback(host) else "traffic to allowed hosts"


def _driver(module: object) -> str:
    """Return the package of a module if it is a database driver. PEP 249 requires `paramstyle`."""
    package = str(module).partition(".")[0]
    is_driver = package in DRIVERS or "paramstyle" in getattr(sys.modules.get(package), "__dict__", ())
    return package if is_driver else ""


def _current_work() -> object:
    """Return the running task or job of a pool. A callback and a library's own thread have neither."""
    with suppress(RuntimeError):  # no loop runs in this thread
        return asyncio.current_task()
    return current_job()
