"""Where in the user's code a call was made."""

from __future__ import annotations

import sys
import sysconfig
from pathlib import Path
from types import FrameType
from typing import Final

from greenlet import getcurrent

__all__ = ["caller_site", "is_foreign"]

_HERE: Final = str(Path(__file__).resolve().parent.parent)
_PLACES_MAX: Final = 4096
_FOREIGN: Final = tuple(
    {_HERE, *(sysconfig.get_paths()[name] for name in ("purelib", "platlib", "stdlib", "platstdlib"))}
)


def caller_site(above: int = 0) -> str:
    """`file:line` of the innermost frame that belongs to neither sagaproof nor an installed library.

    If the user's code called it from somewhere else of the user's, that place follows after ` < `: a saga
    that sends everything through one function would otherwise have one place for all of its calls.
    Frames are told apart by the file of their module and only those that are left are asked for their code:
    each look at the code of a frame is an audit event. The caller and those `above` it are known to be
    sagaproof's, and are not looked at.
    """
    frame: FrameType | None = sys._getframe(1 + above)  # noqa: SLF001  # made for this
    stack, place = getcurrent(), ""
    while frame is not None:
        if not _verdicts[frame.f_globals.get("__file__")]:
            file = frame.f_code.co_filename
            if not _verdicts[file]:
                here = _places[file, frame.f_lineno]
                if place and here != place:
                    return _places[place, here]
                place = here
        elif place:
            return place  # called back by a library: who started that is another story
        frame = frame.f_back
        if frame is None and stack.parent is not None:  # a greenlet's stack continues in its parent
            stack = stack.parent
            frame = stack.gr_frame
    return place


class _Verdicts(dict[str | None, bool]):
    """Whether a file is foreign, found out when it is first asked; a module without a file is not."""

    def __missing__(self, file: str | None) -> bool:
        foreign = self[file] = is_foreign(str(file))
        return foreign


class _Places(dict[tuple[str, int | str], str]):
    """A line of a file in words, and a place that was called from another; a campaign repeats them."""

    def __missing__(self, at: tuple[str, int | str]) -> str:
        inner, outer = at
        text = f"{inner} < {outer}" if isinstance(outer, str) else f"{inner}:{outer}"
        if len(self) >= _PLACES_MAX:
            self.clear()
        self[at] = text
        return text


_verdicts: Final = _Verdicts({None: False})
_places: Final = _Places()


def is_foreign(filename: str) -> bool:
    """Whether a source file belongs to the standard library, an installed package or sagaproof itself."""
    return filename.startswith((*_FOREIGN, "<"))
