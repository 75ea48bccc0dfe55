"""Revert the files that a process writes after its simulated crash.

A simulated crash is an exception, so `finally` blocks still run and buffered files are still flushed.
"""

import os
import shutil
import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

from sagaproof._intercept.world_handle import WorldHandle, folder_of
from sagaproof._model.event import StoreWrite
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.audit_hook import listening
from sagaproof._sandbox.call_sites import frames_of, is_of_user, place
from sagaproof._sandbox.finalizers import is_finalizing

_GAP: Final = "files written after a simulated crash"
_ADVICE: Final = 'Keep such files below world.path, or pass crash="real"'
_FILE_EVENTS: Final = ("open", "os.remove", "os.rename", "os.truncate")
_WRITING: Final = os.O_WRONLY | os.O_RDWR
_NOT_STATE: Final = ("importlib", "logging", "sagaproof._run.supervisor", "sagaproof._run.runner")


class DeadProcess:
    """Restores `world.path` for the next process, and reports writes to other files with `note`."""

    def __init__(self, world: WorldHandle, note: Callable[[str, str], None]) -> None:
        self._world = world
        self._note = note
        self._files: dict[Path, bytes | None] | None = None
        self._events_before = 0
        self._watch = ExitStack()

    def died(self) -> None:
        """Remember the files as a killed process would have left them."""
        self._files = _contents(folder_of(self._world))
        self._events_before = len(self._world.state.log)
        self._watch.close()
        self._watch.enter_context(listening(_FILE_EVENTS, self._file_event))

    def clean_up(self) -> None:
        """Put the files back, once the code of the dead process has stopped."""
        self._watch.close()
        files, self._files = self._files, None
        if files is None or (now := _contents(folder_of(self._world))) == files:
            return
        if any(
            isinstance(one, StoreWrite) and one.kept for one in self._world.state.log[self._events_before :]
        ):
            self._note('a write to a store overlapped a simulated crash; pass crash="real"', _GAP)
        else:
            _restore(files, now)

    def _file_event(self, event: str, args: tuple[Any, ...]) -> None:
        if (event == "open" and not args[2] & _WRITING) or isinstance(args[0], int) or not run_of_thread():
            return
        if is_finalizing():
            return
        path, folder = Path(os.fsdecode(args[0])).absolute(), folder_of(self._world)
        if folder is not None and path.is_relative_to(folder):
            return
        for frame in frames_of(sys._getframe(1)):  # noqa: SLF001
            if str(frame.f_globals.get("__name__")).startswith(_NOT_STATE):
                return
            if is_of_user(frame):
                self._note(f"a file was written at {place(frame)} after a simulated crash. {_ADVICE}", _GAP)
                return


def _contents(folder: Path | None) -> dict[Path, bytes | None]:
    """Return the bytes of each file, and None for each directory."""
    found: dict[Path, bytes | None] = {}
    for path in () if folder is None else folder.rglob("*"):
        try:
            if path.is_file() or path.is_dir():
                found[path] = path.read_bytes() if path.is_file() else None
        except FileNotFoundError:  # another thread has removed it
            continue
    return found


def _restore(wanted: dict[Path, bytes | None], now: dict[Path, bytes | None]) -> None:
    for path in sorted(now.keys() - wanted.keys()):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    for path, data in sorted(wanted.items()):
        if data is None:
            path.mkdir(exist_ok=True)
        elif now.get(path) != data:
            # In place: a connection that outlives the simulated process may have the file open or mapped.
            with path.open("r+b" if path.exists() else "wb") as file:
                file.write(data)
                file.truncate()
