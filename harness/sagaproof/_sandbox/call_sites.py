"""Locate the user's code in a stack or a task: the site of a call, a hang or a wait."""

import ast
import asyncio
import inspect
import linecache
import os
import sys
import sysconfig
import warnings
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from io import FileIO
from os.path import normpath
from pathlib import Path
from types import CodeType, FrameType
from typing import Any, Final

from greenlet import getcurrent

_HERE: Final = str(Path(__file__).resolve().parent.parent)
_DECORATOR_FRAMES_MAX: Final = 2
_CALLERS_MAX: Final = 8
_PLACES_MAX: Final = 4096
_LOOP_WAITS: Final = frozenset({"asyncio.locks", "asyncio.queues", "asyncio.tasks"})
_FOREIGN: Final = tuple(
    {
        _HERE,
        str(Path(_HERE).with_name("_sagaproof_pytest.py")),  # each import in a saga passes its finder
        *(sysconfig.get_paths()[name] for name in ("purelib", "platlib", "stdlib", "platstdlib")),
        sysconfig.get_path("scripts") + os.sep,  # the launcher of pytest is at the bottom of every stack
    }
)


def caller_site(above: int = 0) -> str:
    """Return `file:line` of the innermost frame outside sagaproof and installed libraries.

    If the user's code called that function too, its caller follows after ` < `. Otherwise a saga that sends
    everything through one helper would have one site for all calls.
    """
    return site_of(caller_places(above + 1, most=2))


def site_of(places: Sequence[str]) -> str:
    """Return the site of a call that came through these places."""
    if len(places) > 1:
        return _places[places[0], places[1]]
    return places[0] if places else ""


def caller_places(above: int = 0, most: int = _CALLERS_MAX) -> tuple[str, ...]:
    """Return `file:line` of the user's frames that call each other, directly or through a decorator.

    The innermost comes first. Frames are classified by their module's file, because each access to `f_code`
    is an audit event. The caller and the `above` frames beyond it are known to be sagaproof's.
    """
    frame: FrameType | None = sys._getframe(1 + above)  # noqa: SLF001  # documented
    places: list[str] = []
    stack, skipped = getcurrent(), 0
    while frame is not None and len(places) < most:
        if not _verdicts[frame.f_globals.get("__file__")]:
            file = frame.f_code.co_filename
            if not _verdicts[file] and (here := _places[file, frame.f_lineno]) not in places:
                places.append(here)
                skipped = 0
        elif places:
            skipped += 1
            if skipped > _DECORATOR_FRAMES_MAX or frame.f_globals["__file__"].startswith(_HERE):
                break  # a framework, or sagaproof, called this function
        frame = frame.f_back
        if frame is None and stack.parent is not None:  # a greenlet's stack continues in its parent
            stack = stack.parent
            frame = stack.gr_frame
    return tuple(places)


def running_functions() -> set[str]:
    """Return the names of the user's functions on the current stack, which continues in parent greenlets."""
    frames = list(frames_of(sys._getframe(1)))  # noqa: SLF001  # documented
    stack = getcurrent().parent
    while stack is not None:
        frames += frames_of(stack.gr_frame)
        stack = stack.parent
    return {frame.f_code.co_name for frame in frames if is_of_user(frame)}


def call_path() -> frozenset[str]:
    """Return the functions of the saga through which a call is made. A retry has the same ones."""
    names = set()
    frame: FrameType | None = sys._getframe(1)  # noqa: SLF001  # documented
    stack = getcurrent()
    while frame is not None and frame.f_globals.get("__name__") != "sagaproof._run.supervisor":
        if not _verdicts[frame.f_globals.get("__file__")]:
            names.add(frame.f_code.co_qualname)
        frame = frame.f_back
        if frame is None and stack.parent is not None:
            stack = stack.parent
            frame = stack.gr_frame
    return frozenset(names)


class _Verdicts(dict[str | None, bool]):
    """Caches whether a file is foreign. A module without a file is not."""

    def __missing__(self, file: str | None) -> bool:
        foreign = self[file] = is_foreign(str(file))
        return foreign


class _Places(dict[tuple[str, int | str], str]):
    """Caches formatted sites, which a campaign repeats."""

    def __missing__(self, at: tuple[str, int | str]) -> str:
        inner, outer = at
        text = f"{inner} < {outer}" if isinstance(outer, str) else f"{inner}:{outer}"
        if len(self) >= _PLACES_MAX:
            self.clear()
        self[at] = text
        return text


_verdicts: Final = _Verdicts({None: False})
_places: Final = _Places()


def with_slashes(filename: str) -> str:
    """Return a file name with `/` between its parts, also on Windows, to match it against a known path."""
    return filename.replace("\\", "/")


def is_foreign(filename: str) -> bool:
    """Whether a source file belongs to the standard library, an installed package or sagaproof itself."""
    # A layered environment, as from `uv run --with` or Nix, has more such folders than sysconfig knows.
    return normpath(filename).startswith((*_FOREIGN, "<")) or "/site-packages/" in with_slashes(filename)


_is_foreign = lru_cache(maxsize=4096)(is_foreign)


def source_of(filename: str) -> str | bytes:
    """Return the source in a file, or nothing. `linecache` calls `os.stat`, which a test may have mocked."""
    if filename in linecache.cache:
        return "".join(linecache.getlines(filename))
    try:
        with FileIO(filename) as file:
            return file.readall()
    except OSError:
        return ""


def tree_of(source: str | bytes) -> ast.Module:
    """Parse the user's source. The tree is empty if the file has become invalid since it was imported."""
    try:
        with warnings.catch_warnings(action="ignore"):  # about invalid escapes, for example
            return ast.parse(source)
    except SyntaxError, ValueError:
        return ast.Module([], [])


def names_in(code: CodeType) -> Iterator[str]:
    """Yield the global names and attributes that a function and its inner functions use."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from names_in(constant)


def place(frame: FrameType) -> str:
    """`file:line` of a frame."""
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"


def defined_at(function: Callable[..., Any]) -> str:
    """`file:line` at which a function or a method is defined, if that is known."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    return "" if code is None else f"{code.co_filename}:{code.co_firstlineno}"


def stacks() -> dict[int, FrameType]:
    """The innermost frame of each thread, by ident: also of threads that `threading` does not know."""
    return sys._current_frames()  # noqa: SLF001  # documented, in spite of its name


def is_in_foreign_module(frame: FrameType) -> bool:
    """Rule out most frames quickly, without the audit event of an access to `f_code`."""
    return _verdicts[frame.f_globals.get("__file__")]


def is_of_user(frame: FrameType) -> bool:
    """Whether a frame belongs to neither sagaproof, nor the standard library, nor an installed package."""
    return not _is_foreign(frame.f_code.co_filename)


def frames_of(frame: FrameType | None, until: FrameType | None = None) -> Iterator[FrameType]:
    """The frames of a stack, innermost first, without `until` and what called it."""
    while frame is not None and frame is not until:
        yield frame
        frame = frame.f_back


def site_of_frame(frame: FrameType, until: FrameType | None = None) -> str:
    """Return `file:line` of the user's innermost frame, or of the tasks that a loop in the stack awaits.

    Falls back to the innermost frame.
    """
    for inner in frames_of(frame, until):
        if is_of_user(inner):
            return place(inner)
        if inner.f_code.co_name == "run_forever":
            loop = inner.f_locals.get("self")
            sites = sites_of_loop(loop) if isinstance(loop, asyncio.AbstractEventLoop) else ""
            if sites:
                return sites
    return place(frame)


def site_of_error(error: BaseException) -> str:
    """Return `file:line` of the innermost frame of the user's code, or else of the innermost frame."""
    trace, found, is_users = error.__traceback__, "", False
    while trace is not None:
        of_user = is_of_user(trace.tb_frame)
        if of_user or not is_users:
            found, is_users = f"{trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}", of_user
        trace = trace.tb_next
    return found


def sites_of_loop(loop: asyncio.AbstractEventLoop, first: asyncio.Future[Any] | None = None) -> str:
    """Return the `file:line` of each task of a loop, joined by commas, starting with `first`."""
    sites = {site_of_task(task) for task in asyncio.all_tasks(loop)} - {""}
    front = site_of_task(first) if isinstance(first, asyncio.Task) and not first.done() else ""
    return ", ".join(sorted(sites, key=lambda site: (site != front, site)))


def site_of_task(task: asyncio.Task[Any]) -> str:
    """Return `file:line` of the user's innermost `await` in a task, or else of its outermost one."""
    frames = list(_awaiting(task.get_coro()))
    for frame in reversed(frames):
        if is_of_user(frame):
            return place(frame)
    return place(frames[0]) if frames else ""


def tasks_of_user(loop: asyncio.AbstractEventLoop) -> list[asyncio.Task[Any]]:
    """The tasks of a loop that are suspended in the user's code."""
    return [task for task in asyncio.all_tasks(loop) if any(map(is_of_user, _awaiting(task.get_coro())))]


def waits_within_loop(coroutine: Any) -> bool:
    """Whether a suspended coroutine sleeps, or waits for other tasks on behalf of the user's code.

    If not, it may be waiting for a socket or a thread. Libraries use asyncio's events for that too.
    """
    frames = list(_awaiting(coroutine))
    if not frames or frames[-1].f_globals.get("__name__") not in _LOOP_WAITS:
        return False
    if frames[-1].f_code is asyncio.sleep.__code__:
        return True
    callers = [frame for frame in frames if frame.f_globals.get("__name__") not in _LOOP_WAITS]
    return bool(callers) and is_of_user(callers[-1])


def _awaiting(coroutine: Any) -> Iterator[FrameType]:
    """The suspended frames of a coroutine and of what it awaits, outermost first."""
    while coroutine is not None:
        for kind, inner in (("cr", "cr_await"), ("gi", "gi_yieldfrom"), ("ag", "ag_await")):
            frame = getattr(coroutine, f"{kind}_frame", None)
            if isinstance(frame, FrameType):
                yield frame
                coroutine = getattr(coroutine, inner)
                break
        else:
            return
