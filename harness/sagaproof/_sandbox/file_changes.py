"""Read from audit events which existing files an operation is about to change."""

import os
import stat
import sys
import tempfile
from collections.abc import Iterable, Iterator
from os import lstat  # by name, because a test may mock these functions in their modules
from os.path import realpath
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import unquote

APPEND: Final = "append to"
CHANGE: Final = "change"
REMOVE: Final = "remove"
_CREATE: Final = "create"

_WRITING: Final = os.O_WRONLY | os.O_RDWR | os.O_TRUNC

_PATHS: Final[dict[str, tuple[tuple[str, int, int | None], ...]]] = {
    "os.chflags": ((CHANGE, 0, None),),
    "os.chmod": ((CHANGE, 0, 2),),
    "os.chown": ((CHANGE, 0, 3),),
    "os.link": ((_CREATE, 1, 3),),
    "os.mkdir": ((_CREATE, 0, 2),),
    "os.remove": ((REMOVE, 0, 1),),
    "os.rename": ((REMOVE, 0, 2), (CHANGE, 1, 3)),
    "os.rmdir": ((REMOVE, 0, 1),),
    "os.symlink": ((_CREATE, 1, 2),),
    "os.truncate": ((CHANGE, 0, None),),
    "os.utime": ((CHANGE, 0, 3),),
    "shutil.rmtree": ((REMOVE, 0, 1),),
}
"""For each path of an event: what happens to it, its position, and that of its `dir_fd`."""

FILE_EVENTS: Final = ("open", "sqlite3.connect", *_PATHS)


class Change(NamedTuple):
    """The effect of an operation on a path."""

    verb: str
    path: Path


class UserFiles:
    """The files outside temporary folders that no guarded run has created.

    A project may itself lie in a temporary folder, and the other way round. The innermost folder decides.
    """

    def __init__(self, projects: Iterable[Path], temporary: Iterable[Path] = ()) -> None:
        folders: list[str | Path] = [tempfile.gettempdir(), *temporary, *filter(None, [sys.pycache_prefix])]
        self._projects = {Path(realpath(folder)) for folder in projects}
        self._temporary = {Path(realpath(folder)) for folder in folders} - self._projects
        self._created: set[Path] = set()

    def changes(self, event: str, args: tuple[Any, ...]) -> list[Change]:
        """Return the changes to the user's files that an event announces, and note the new files."""
        found = []
        for change in _changes(event, args):
            if not self.is_users(change.path):
                continue
            try:
                mode = lstat(change.path).st_mode
            except OSError, ValueError:
                if change.verb != REMOVE:
                    self._created.add(change.path)
                continue
            is_device = stat.S_ISCHR(mode) or stat.S_ISFIFO(mode)  # such as /dev/null
            if change.verb == REMOVE or not (change.verb == _CREATE or is_device):
                found.append(change)
        return found

    def is_users(self, path: Path) -> bool:
        """Whether a real path is neither temporary nor new."""
        if any(project.is_relative_to(path) for project in self._projects):
            return True
        for folder in (path, *path.parents):
            if folder in self._projects:
                return True
            # An import replaces outdated bytecode, and an error path may import what no test has.
            if folder in self._temporary or folder in self._created or folder.name == "__pycache__":
                return False
        return True


def _changes(event: str, args: tuple[Any, ...]) -> Iterator[Change]:
    if event == "open":
        path, _, flags = args
        if flags & _WRITING and not isinstance(path, int):
            verb = _CREATE if flags & os.O_EXCL else APPEND if flags & os.O_APPEND else CHANGE
            yield Change(verb, Path(realpath(os.fsdecode(path))))
    elif event == "sqlite3.connect":
        name, _, options = os.fsdecode(args[0]).removeprefix("file:").partition("?")
        if name not in {"", ":memory:"} and "mode=ro" not in options and "mode=memory" not in options:
            yield Change(CHANGE, Path(realpath(unquote(name))))
    else:
        for verb, position, folder_position in _PATHS[event]:
            folder = None if folder_position is None else args[folder_position]
            # Removing or renaming a link leaves its target alone.
            follows = verb == CHANGE and event != "os.rename"
            if (path := _real_path(args[position], folder, follows=follows)) is not None:
                yield Change(verb, path)


def _real_path(path: Any, folder: int | None, *, follows: bool) -> Path | None:
    """Resolve a path, which may be relative to an open `folder`. Only Linux names an open folder."""
    if isinstance(path, int):
        return None
    given = Path(os.fsdecode(path))
    if folder is not None and folder >= 0 and not given.is_absolute():
        if sys.platform != "linux":
            return None
        given = Path(f"/proc/self/fd/{folder}") / given
    if follows or given.name in {"", ".."}:
        return Path(realpath(given))
    return Path(realpath(given.parent)) / given.name
