"""Processes of their own for the saga under test, and their ends: SIGKILL while an answer is withheld.

The parent stays as it was when the run began. Each process is forked from it; where a fault
kills it, it hands over the world through a socket pair and waits for an answer that never comes.
"""

from __future__ import annotations

import gc
import os
import select
import signal
import socket
import struct
import sys
import threading
import warnings
from collections.abc import Callable
from contextlib import suppress
from typing import Final, NoReturn

from sagaproof._run.crash.error_values import as_error, as_value
from sagaproof._sandbox import real_time
from sagaproof._sandbox.alarms import ThreadAlarm
from sagaproof._sandbox.idle_pools import forget_workers, idle_pools
from sagaproof.errors import UsageError

__all__ = ["Child", "bury_all", "in_child", "require_forks"]

_HEAD: Final = struct.Struct("!cQ")
_GRACE_S: Final = 5.0
"""What a process gets beyond its own watchdog, which cannot end what blocks outside of Python."""

_BLOCKED: Final = "Something in it blocks outside of Python, or another program has ended it."


def require_forks() -> None:
    """Raise `UsageError` where a process cannot be forked, or not without leaving threads behind."""
    if not hasattr(os, "fork"):
        raise UsageError(
            "crash='real' forks processes, which this system cannot",
            advice="Leave it out: simulated crashes take the same plans.",
        )
    here = threading.current_thread()
    idle = idle_pools()
    threads = [t for t in threading.enumerate() if t is not here and t.ident not in idle]
    others = [t.name for t in threads if t.name != ThreadAlarm.NAME]
    if others:
        raise UsageError(
            f"crash='real' forks processes, and a fork would leave these threads behind: {', '.join(others)}",
            advice="End them before the test (pytest-xdist has some: pass -n0), or leave out crash='real'.",
        )


class Child:
    """The side of the process: how it hands over what outlives it."""

    def __init__(self, end: socket.socket) -> None:
        self._end = end

    def wait_for_the_dead(self) -> None:
        """Return once the process before this one is gone, with all its files and locks."""
        if not self._end.recv(1):
            os._exit(1)

    def hand_over(self, state: bytes) -> NoReturn:
        """Send what outlives this process and wait for the answer, until the process is no more."""
        _flush()
        self._send(b"k", state)
        self._end.recv(1)  # whoever could answer kills instead, or is gone
        os._exit(1)

    def _send(self, kind: bytes, state: bytes) -> None:
        self._end.sendall(_HEAD.pack(kind, len(state)) + state)

    def run(self, work: Callable[[Child], bytes]) -> None:
        """Do the work and send what comes of it, or its error; for the whole life of the process."""
        try:
            state = work(self)
            _flush()
            self._send(b"e", state)
        except BaseException as error:  # noqa: BLE001  # it is raised again in the parent
            self._send(b"r", as_value(error))


def in_child(
    work: Callable[[Child], bytes], seconds_max: float, read: Callable[[bytes], object], dying: list[int]
) -> bytes:
    """Do `work` in a process of its own. Return what it handed over to be killed, or raise what it raised.

    If it came to its end, `read` gets what it left, and nothing is returned. It does not live on then: it is
    gone as well, without any code that runs at an exit. Raises `UsageError` if it ended by itself, or did
    nothing for `seconds_max` and somewhat more.

    One that was killed is left in `dying`: the system takes it apart while the next one is forked and gets
    ready. So `work` has to `wait_for_the_dead` once, and whoever calls this to `bury_all` in the end.
    """
    require_forks()
    _flush()
    ours, theirs = socket.socketpair()
    with ours, theirs:
        process = _fork()
        if process == 0:
            _live(ours, theirs, work)
        kind, status = b"", 0
        try:
            theirs.close()
            bury_all(dying)
            with suppress(OSError):  # it has ended already, and says why
                ours.send(b"g")
            kind, state = _receive(ours, real_time.monotonic() + seconds_max + _GRACE_S)
            _kill(process)
            if kind == b"e":
                read(state)  # meanwhile the system takes the process apart
        finally:
            if kind == b"k":
                dying.append(process)
            else:
                status = _bury(process)
    if kind == b"r":
        raise as_error(state)
    if not kind:
        raise _ended_by_itself(status, seconds_max)
    return state if kind == b"k" else b""


def bury_all(dying: list[int]) -> None:
    """Wait until these processes are gone, and forget them."""
    while dying:
        _bury(dying.pop())


def _fork() -> int:
    pools = idle_pools().values()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the watchdog's thread is left behind
        process = os.fork()
    if process == 0:
        for pool in filter(None, pools):
            forget_workers(pool)
    return process


def _live(ours: socket.socket, theirs: socket.socket, work: Callable[[Child], bytes]) -> NoReturn:
    try:
        gc.freeze()  # a collection would write into each object of the parent, and so copy all of its memory
        ours.close()
        Child(theirs).run(work)
    finally:
        os._exit(0)


def _receive(end: socket.socket, until: float) -> tuple[bytes, bytes]:
    """Kind and state; nothing at all if the other side is gone, or too late."""
    head = _read(end, _HEAD.size, until)
    if len(head) < _HEAD.size:
        return b"", b""
    kind, size = _HEAD.unpack(head)
    state = _read(end, size, until)
    return (kind, state) if len(state) == size else (b"", b"")


def _read(end: socket.socket, size: int, until: float) -> bytes:
    found = bytearray()
    while len(found) < size:
        left = until - real_time.monotonic()
        if left <= 0 or not select.select([end], [], [], left)[0]:
            break
        try:
            part = end.recv(size - len(found))
        except ConnectionResetError:  # it ended before it had read its word to go on
            break
        if not part:
            break
        found += part
    return bytes(found)


def _kill(process: int) -> None:
    """End the process, if it has not ended by itself; it is not gone before it is buried."""
    with suppress(ProcessLookupError):
        os.kill(process, signal.SIGKILL)


def _bury(process: int) -> int:
    """Have the process gone, with all its files and locks, and return its status."""
    _kill(process)
    return os.waitpid(process, 0)[1]


def _ended_by_itself(status: int, seconds_max: float) -> UsageError:
    code = os.waitstatus_to_exitcode(status)
    if code == -signal.SIGKILL:
        return UsageError(
            f"the process of the saga was silent for {seconds_max + _GRACE_S:g} s, or was killed by others",
            advice=_BLOCKED,
        )
    how = f"signal {signal.Signals(-code).name}" if code < 0 else f"exit code {code}"
    return UsageError(
        f"the process of the saga ended by itself, with {how}, where no fault was",
        advice="A saga under test must not end its own process: what it knew of the world is gone with it.",
    )


def _flush() -> None:
    """Write out what was printed: a fork would print it twice, a kill not at all."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()
