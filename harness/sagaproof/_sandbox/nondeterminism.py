"""Detect sources of randomness that cannot be patched, with a profile function during one run.

An unseeded `Random()` and the generators of numpy read the system's entropy in C.
"""

from __future__ import annotations

import random
import sys
from types import FrameType
from typing import Any, Final, Self

from sagaproof._sandbox.call_sites import frames_of, is_of_user, place

__all__ = ["NondeterminismDetector"]

_SEED_CODE: Final = random.Random.__init__.__code__
_LIBRARY: Final = "numpy.random"


class NondeterminismDetector:
    """Watches the calls of the user's code while it is entered, unless another profiler is active.

    Calls that libraries make for their own purposes are ignored.
    """

    def __init__(self) -> None:
        self._found: dict[str, None] = {}
        self._watches = False

    def __enter__(self) -> Self:
        self._watches = sys.getprofile() is None
        if self._watches:
            sys.setprofile(self._look)
        return self

    def __exit__(self, *_: object) -> None:
        if self._watches:
            sys.setprofile(None)

    def notes(self) -> list[str]:
        """Return a note for each site that used such a source."""
        return [*self._found]

    def _look(self, frame: FrameType, event: str, arg: Any) -> None:
        if event == "c_call":
            what = _chance(arg)
            if what and is_of_user(frame):
                self._note(what, frame)
        elif event == "call" and frame.f_code is _SEED_CODE and _is_unseeded(frame):
            caller = next(frames_of(frame.f_back), None)
            if caller is not None and is_of_user(caller):
                self._note("draws on chance that has no seed: random.Random()", caller)

    def _note(self, what: str, frame: FrameType) -> None:
        self._found.setdefault(f"{what} at {place(frame)}: no two runs have to be the same")


def _chance(function: Any) -> str:
    owner = type(getattr(function, "__self__", None))
    if owner.__module__.startswith(_LIBRARY):
        return f"draws on chance that is not that of the run: {_LIBRARY}"
    return ""


def _is_unseeded(frame: FrameType) -> bool:
    made = frame.f_locals.get("self")
    return frame.f_locals.get("x") is None and type(made) is random.Random
