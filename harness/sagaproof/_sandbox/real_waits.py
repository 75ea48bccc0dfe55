"""Waits that took real time inside of a run, noticed by looking at its thread now and then."""

from __future__ import annotations

import threading
from types import FrameType
from typing import Final, NamedTuple

from sagaproof._sandbox.processor import Share, share_of
from sagaproof._sandbox.where import frames_of, is_of_user, site_of_frame

__all__ = ["RealWait", "WaitSampler"]

_ASLEEP: Final = 0.2
"""A thread that had or wanted a processor for less of the time between two looks was not at work."""

_ENGINES: Final = "sagaproof._drivers.engines"
"""Whose waits are left out."""


class RealWait(NamedTuple):
    """A place that waited in real time: `file:line` of the user's, and what was called there, if known."""

    site: str
    call: str

    def __str__(self) -> str:
        return f"{self.call} at {self.site}" if self.call else self.site


class _Look(NamedTuple):
    run: int
    frame: int
    instruction: int
    at: float
    used: float


class WaitSampler:
    """Notes a wait if two looks at a run find its thread at the same instruction, and it did not work."""

    def __init__(self) -> None:
        self.found: dict[RealWait, None] = {}
        self._last = _Look(0, 0, 0, 0.0, 0.0)

    def look(self, run: int, thread: int, frame: FrameType, until: FrameType | None, at: float) -> Share:
        """Look at a thread of a run, which is alive; `until` is the frame that called the run.

        Returns what the thread had of the processors so far.
        """
        # The id, not the frame itself: to hold it would keep the user's objects alive.
        share = share_of(thread)
        # Waiting for a worker thread or a loopback server that is at work is no idle wait.
        others = (share_of(one.ident) for one in threading.enumerate() if one.ident and one.ident != thread)
        look = _Look(run, id(frame), frame.f_lasti, at, sum(share) + sum(map(sum, others)))
        last, self._last = self._last, look
        is_asleep = look[:3] == last[:3] and 0 <= look.used - last.used < _ASLEEP * (look.at - last.at)
        if is_asleep and not _is_for_engine(frame, until):
            self.found.setdefault(RealWait(site_of_frame(frame, until), _called_by_user(frame, until)))
        return share


def _is_for_engine(frame: FrameType, until: FrameType | None) -> bool:
    """Whether a driver of ours waits for an engine that has threads of its own: no doing of the saga."""
    for inner in frames_of(frame, until):
        if is_of_user(inner):
            return False
        if str(inner.f_globals.get("__name__")).startswith(_ENGINES):
            return True
    return False


def _called_by_user(frame: FrameType, until: FrameType | None) -> str:
    call = ""
    for inner in frames_of(frame, until):
        if is_of_user(inner):
            return call
        call = inner.f_code.co_qualname
        if call.endswith(".run_forever"):
            return "event loop"
    return ""
