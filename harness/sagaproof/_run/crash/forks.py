"""Run work in a forked process that can be killed with SIGKILL.

The parent stays as it was when the run began. At a crash, the child sends its state through a socket pair and
blocks until the parent kills it.
"""

import gc
import os
import pickle
import select
import signal
import socket
import struct
import sys
import threading
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final, NoReturn

from sagaproof._sandbox import real_time
from sagaproof._sandbox.idle_threads import forget_workers, idle_pools
from sagaproof._sandbox.system_proxies import read_system_proxies, use_system_proxies
from sagaproof._sandbox.watchdog import ThreadAlarm
from sagaproof.errors import InternalError, SagaproofError, UsageError


def as_value(error: BaseException) -> bytes:
    """Serialize an exception, with its class by name."""
    formatted = "".join(traceback.format_exception(error))
    kind = type(error)
    name = (kind.__module__, kind.__qualname__)
    text = f"{kind.__name__}: {error}"
    try:
        value = pickle.dumps((name, error.args, vars(error), text, formatted))
        pickle.loads(value)  # noqa: S301  # our own bytes
    except Exception:  # noqa: BLE001  # a user's exception may raise anything here
        return pickle.dumps((None, (), {}, text, formatted))
    return value


def as_error(value: bytes) -> BaseException:
    """Rebuild an exception if its class is known here, or else return one of ours with its text."""
    name, args, attributes, text, formatted = pickle.loads(value)  # noqa: S301  # our own bytes
    kind = next((k for k in _kinds(BaseException) if (k.__module__, k.__qualname__) == name), None)
    if kind is None:
        return InternalError(f"a process of the saga ended with {text}", advice=formatted)
    error = kind.__new__(kind, *args)
    vars(error).update(attributes)
    if not isinstance(error, SagaproofError):
        error.add_note(formatted)
    return error


def _kinds(base: type[BaseException]) -> Iterator[type[BaseException]]:
    """Yield an exception class and its subclasses. Some, such as pytest's, misreport their module."""
    yield base
    for kind in base.__subclasses__():
        yield from _kinds(kind)


_HEAD: Final = struct.Struct("!cQ")
_GRACE_S: Final = 5.0
"""The extra time that a child gets beyond its own watchdog, which cannot interrupt C code."""

_BLOCKED: Final = "It is blocked outside Python, or another program killed it."


def require_forks() -> None:
    """Raise `UsageError` if this process cannot fork, or has threads that a fork would lose."""
    if not hasattr(os, "fork"):
        raise UsageError(
            "crash='real' needs fork(), which this platform does not have",
            advice="Remove it; simulated crashes use the same plans.",
        )
    here = threading.current_thread()
    idle = idle_pools()
    threads = [t for t in threading.enumerate() if t is not here and t.ident not in idle]
    others = [t.name for t in threads if t.name != ThreadAlarm.NAME]
    if others:
        raise UsageError(
            f"crash='real' forks processes, and a fork would leave these threads behind: {', '.join(others)}",
            advice="Stop them before the test (for pytest-xdist, pass -n0), or remove crash='real'.",
        )


class Child:
    """The child's end of the connection."""

    def __init__(self, end: socket.socket) -> None:
        self._end = end

    def wait_for_predecessor(self) -> None:
        """Wait until the previous process has exited and released its files and locks."""
        if not self._end.recv(1):
            os._exit(1)

    def send_and_block(self, state: bytes) -> NoReturn:
        """Send the state to the parent, and block until this process is killed."""
        _flush()
        self._send(b"k", state)
        self._end.recv(1)  # the parent never responds
        os._exit(1)

    def _send(self, kind: bytes, state: bytes) -> None:
        self._end.sendall(_HEAD.pack(kind, len(state)) + state)

    def run(self, work: Callable[[Child], bytes]) -> None:
        """Do the work, and send its result or its error."""
        try:
            state = work(self)
            _flush()
            self._send(b"e", state)
        except BaseException as error:  # noqa: BLE001  # it is raised again in the parent
            self._send(b"r", as_value(error))


def in_child(
    work: Callable[[Child], bytes], seconds_max: float, read: Callable[[bytes], object], dying: list[int]
) -> bytes:
    """Run `work` in a fork. Return the state that it sent at a crash, or raise its exception.

    If it finishes, its result is passed to `read`, the child exits without exit handlers, and empty bytes are
    returned. Raises `UsageError` if it exits by itself or stays silent beyond `seconds_max`.

    A killed child is added to `dying`, so that it exits while the next one starts. `work` must therefore call
    `wait_for_predecessor` once, and the caller must call `reap_all` at the end.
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
            reap_all(dying)
            with suppress(OSError):  # it has ended already, and says why
                ours.send(b"g")
            kind, state = _receive(ours, real_time.monotonic() + seconds_max + _GRACE_S)
            _kill(process)
            if kind == b"e":
                read(state)  # the kernel tears the process down meanwhile
        finally:
            if kind == b"k":
                dying.append(process)
            else:
                status = _reap(process)
    if kind == b"r":
        raise as_error(state)
    if not kind:
        raise _ended_by_itself(status, seconds_max)
    return state if kind == b"k" else b""


def reap_all(dying: list[int]) -> None:
    """Reap these processes, and clear the list."""
    while dying:
        _reap(dying.pop())


def _fork() -> int:
    pools, proxies = idle_pools().values(), read_system_proxies()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the watchdog's thread is left behind
        process = os.fork()
    if process == 0:
        use_system_proxies(proxies)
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
    """Return a message's kind and state, or nothing if the other end is closed or too slow."""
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
        except ConnectionResetError:  # it exited before reading the go-ahead
            break
        if not part:
            break
        found += part
    return bytes(found)


def _kill(process: int) -> None:
    """Kill a process unless it has exited. It still has to be reaped."""
    with suppress(ProcessLookupError):
        os.kill(process, signal.SIGKILL)


def _reap(process: int) -> int:
    """Reap a process, and return its status."""
    _kill(process)
    return os.waitpid(process, 0)[1]


def _ended_by_itself(status: int, seconds_max: float) -> UsageError:
    code = os.waitstatus_to_exitcode(status)
    if code == -signal.SIGKILL:
        return UsageError(
            f"the process of the saga did not respond for {seconds_max + _GRACE_S:g} s, or was killed "
            "externally",
            advice=_BLOCKED,
        )
    how = f"signal {signal.Signals(-code).name}" if code < 0 else f"exit code {code}"
    return UsageError(
        f"the process of the saga exited with {how}, although no crash was injected",
        advice="A saga under test must not exit its process, because the state of the world is lost with it.",
    )


def _flush() -> None:
    """Flush buffered output, which a fork would duplicate and a kill would lose."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()
