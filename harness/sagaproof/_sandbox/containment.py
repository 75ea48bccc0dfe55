"""Keep the error paths of an ordinary test from doing harm that its fault-free run does not do.

Nobody wrote such a test for faults, so its error paths may be as real as those of production. This prevents
accidents and is no sandbox: it sees what CPython audits, and the few functions that are wrapped here.
"""

import _thread
import errno
import multiprocessing.process
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import thread as thread_pools
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any, Final, NoReturn, Self
from weakref import WeakSet

from sagaproof._sandbox.audit_hook import listening
from sagaproof._sandbox.call_sites import caller_site, frames_of, is_foreign
from sagaproof._sandbox.file_changes import FILE_EVENTS, REMOVE, Change, UserFiles
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.interrupts import WAKE_UP, SagaStopped
from sagaproof._sandbox.patching import ImportWatcher, Patches, patched_type

_COMMANDS: Final = {
    "os.posix_spawn": 1,
    "os.spawn": 2,
    "os.startfile": 0,
    "os.system": 0,
    "subprocess.Popen": 1,
}
"""The events that start a program, with the position of the command."""

_SIGNALS: Final = ("os.kill", "os.killpg", "signal.pthread_kill")
_PROCESS_EVENTS: Final = (*_COMMANDS, *_SIGNALS, "os.exec", "os.fork", "os.forkpty")

_ENDINGS: Final[tuple[tuple[ModuleType, str], ...]] = (
    (os, "_exit"),
    (os, "abort"),
    (signal, "raise_signal"),
    (_thread, "interrupt_main"),
)
"""The functions that end this process, or may, without an audit event."""

_LOOP_METHODS: Final = (
    *("create_connection", "create_datagram_endpoint", "getaddrinfo", "sock_connect"),
    *("subprocess_exec", "subprocess_shell"),
)
_UNGUARDED: Final = {
    "uvloop": [f"Loop.{method}" for method in _LOOP_METHODS],
    "pycurl": ["Curl.perform", "CurlMulti.add_handle"],
    "curl_cffi": ["Curl.perform", "AsyncCurl.add_handle"],
    "grpc._channel": ["_UnaryUnaryMultiCallable._prepare"],
    "grpc.aio._channel": ["UnaryUnaryMultiCallable.__call__"],
}
"""The methods with which native libraries make connections that no audit event shows."""

_ROOTED: Final = re.compile(r"(?P<option>(?:[^/]*=)?)(?P<path>(?:/|[A-Za-z]:[/\\]).*)", re.DOTALL)
"""An absolute path of POSIX or Windows, alone or as the value of an option."""

_VARYING: Final = re.compile(r"\b[0-9a-f-]{8,}\b|\d+")

_active: Final[list[Containment]] = []


class Containment:
    """Guards the runs inside `of_test`, and the threads that they leave for as long as it is entered.

    Everything before the test's first fault is allowed, and shows what its later runs may do. From then on,
    anything else is refused in a faulted saga, and wherever the application's code runs, as in a teardown.

    `attempts` describes what was refused in the current test. `unguarded` names a native library that it has
    used even without a fault.
    """

    def __init__(self, files: UserFiles) -> None:
        self.attempts: dict[str, None] = {}
        self.late_attempts: dict[str, None] = {}
        """The stopped attempts of threads that have outlived their runs, in any test."""
        self.unguarded = ""
        self._files = files
        self._stack = ExitStack()
        self._is_installed = False
        self._pid = os.getpid()
        self._is_application: Callable[[FrameType], bool] | None = None
        self._has_faulted = False
        self._on_stop: Callable[[str], None] | None = None
        """Is set during a faulted saga."""
        self._usual: set[object] = set()
        self._children: set[int] = set()
        self._left_threads: WeakSet[threading.Thread] = WeakSet()

    def __enter__(self) -> Self:
        _active.append(self)
        self._stack.callback(_active.clear)
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._stack.close()

    @contextmanager
    def of_test(self, is_application: Callable[[FrameType], bool]) -> Iterator[None]:
        """Enclose all runs of one test."""
        if not self._is_installed:  # only now, so that the suite itself has run without any of it
            self._install()
        self.attempts, self.unguarded, self._usual, self._children = {}, "", set(), set()
        self._is_application = is_application
        try:
            yield
        finally:
            self._is_application, self._has_faulted = None, False

    @contextmanager
    def faulted_saga(self, on_stop: Callable[[str], None]) -> Iterator[None]:
        """Enclose a saga that gets a fault. `on_stop` is called for each attempt that is refused."""
        self._has_faulted, self._on_stop = True, on_stop
        try:
            yield
        finally:
            self._on_stop = None

    def keep_guarding(self, threads: Iterable[threading.Thread]) -> None:
        """Guard the threads that outlive a faulted saga for good, and do not wait for them at exit."""
        for thread in threads:
            self._left_threads.add(thread)
            getattr(thread_pools, "_threads_queues", {}).pop(thread, None)

    # Decisions ------------------------------------------------------------------------------------------

    def _check(self, action: object, what: str) -> None:
        """Let an action pass, or refuse it."""
        if self._is_left_thread():
            self._refuse(what)
        if self._is_application is None or action in self._usual:
            return
        if not self._has_faulted:
            self._usual.add(action)
        elif self._on_stop is not None or any(map(self._is_application, frames_of(sys._getframe()))):  # noqa: SLF001
            self._refuse(what)

    def _is_left_thread(self) -> bool:
        return bool(self._left_threads) and threading.current_thread() in self._left_threads

    def _refuse(self, what: str) -> NoReturn:
        site = caller_site().partition(" < ")[0]
        text = f"{what} at {site}" if site else what
        if self._is_left_thread():
            self.late_attempts[text] = None
            raise SystemExit  # which ends a thread quietly
        self.attempts[text] = None
        # pytest goes on with a teardown only after an `Exception`, and a finalizer is no part of the run.
        if self._on_stop is None or is_finalizing():
            raise PermissionError(errno.EPERM, f"sagaproof has stopped an attempt to {what}")
        self._on_stop(text)
        raise SagaStopped(f"tried to {text}")

    def _on_file_event(self, event: str, args: tuple[Any, ...]) -> None:
        for change in self._files.changes(event, args):
            # What the fault-free run removes as a whole may be changed in any way.
            if not any(Change(REMOVE, folder) in self._usual for folder in change.path.parents):
                self._check(change, f"{change.verb} {change.path}")

    def _on_process_event(self, event: str, args: tuple[Any, ...]) -> None:
        if event in _COMMANDS:
            command = args[_COMMANDS[event]]
            parts = command if isinstance(command, list | tuple) else [command]
            words = [word for part in parts for word in os.fsdecode(part).split()]
            # The arguments are not named, since they may hold credentials. So may a leading `NAME=value`.
            program = next((Path(word).name for word in words if "=" not in word), "a shell")
            self._check(tuple(map(self._steady, words)), f"start {program}")
        elif event in _SIGNALS:
            receiver, number = args
            # Signal 0 only asks whether a process exists.
            if number not in {0, WAKE_UP} and receiver not in self._children:
                self._check((event, receiver, number), f"send signal {number:d} with {event}")
        elif event == "os.exec":
            self._check_ending(event)
        else:
            self._check(event, "fork the process")

    def _steady(self, word: str) -> str:
        """Return a word of a command without what differs between equal runs: ids and temporary files."""
        rooted = _ROOTED.fullmatch(word)
        if (
            rooted
            and os.path.isabs(rooted["path"])  # noqa: PTH117  # beside realpath
            and not self._files.is_users(Path(os.path.realpath(rooted["path"])))
        ):
            return rooted["option"]
        return _VARYING.sub("#", word)

    def _check_ending(self, name: str, *args: object) -> None:
        if os.getpid() == self._pid:  # a child process may end
            self._check((name, *args), f"end the process with {name}")

    # Hooks ----------------------------------------------------------------------------------------------

    def _install(self) -> None:
        patches, self._is_installed = Patches(), True
        self._stack.callback(patches.restore)
        self._stack.enter_context(listening(FILE_EVENTS, self._on_file_event))
        self._stack.enter_context(listening(_PROCESS_EVENTS, self._on_process_event))
        users = list(_modules_of_user())
        for module, name in _ENDINGS:
            original = getattr(module, name)
            for owner, alias in [(module, name), *_imported_as(original, users)]:
                patches.wrap(owner, alias, partial(self._end, f"{module.__name__}.{name}"))
        patches.wrap(subprocess.Popen, "__init__", self._popen)
        patches.wrap(multiprocessing.process.BaseProcess, "start", self._start_process)
        patches.wrap(threading.Thread, "start", self._start_thread)
        self._stack.enter_context(ImportWatcher(list(_UNGUARDED), partial(self._wrap_native, patches)))

    def _end(self, name: str, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        self._check_ending(name, *args)
        return original(*args, **kwargs)

    def _popen(self, original: Callable[..., Any], process: Any, /, *args: Any, **kwargs: Any) -> None:
        original(process, *args, **kwargs)
        self._children.add(process.pid)

    def _start_process(self, original: Callable[..., Any], process: Any) -> None:
        target = getattr(process, "_target", None) or type(process)
        name = getattr(target, "__qualname__", type(target).__qualname__)
        self._check(("process", name), f"start a process for {name}")
        original(process)
        self._children.add(process.pid)

    def _start_thread(self, original: Callable[..., Any], thread: threading.Thread) -> None:
        is_left = self._is_left_thread()
        if (self._on_stop is not None or is_left) and thread.ident is None:
            thread.daemon = True  # or pytest would never exit if it never ends
        if is_left:
            self._left_threads.add(thread)
        original(thread)

    def _wrap_native(self, patches: Patches, library: ModuleType) -> None:
        around = partial(self._use_native, library.__name__.partition(".")[0])
        for path in _UNGUARDED[library.__name__]:
            owner, _, method = path.partition(".")
            if not hasattr(getattr(library, owner, None), method):  # another version of the library
                continue
            try:
                patches.wrap(getattr(library, owner), method, around)
            except TypeError:  # the class is written in C
                self._stack.enter_context(patched_type(getattr(library, owner), {method: around}))

    def _use_native(self, library: str, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._has_faulted or self._is_left_thread():
            self._refuse(f"use {library}, whose connections cannot be guarded,")
        if self._is_application is not None:
            self.unguarded = library
            raise OSError(errno.ENETUNREACH, f"sagaproof cannot guard the connections of {library}")
        return original(*args, **kwargs)


def active_containment() -> Containment | None:
    """Return the containment if the runs of an ordinary test are in progress."""
    return _active[0] if _active and _active[0]._is_application is not None else None  # noqa: SLF001


def _modules_of_user() -> Iterator[ModuleType]:
    for module in list(sys.modules.values()):
        if type(module) is ModuleType and not is_foreign(vars(module).get("__file__") or "<"):
            yield module


def _imported_as(function: object, modules: Iterable[ModuleType]) -> Iterator[tuple[ModuleType, str]]:
    """Yield the names that these modules have for a function, as after `from os import _exit`."""
    for module in modules:
        yield from ((module, name) for name, value in vars(module).copy().items() if value is function)
