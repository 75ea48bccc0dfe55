"""Real crashes: each process of a run is forked from this one, with the globals that it had at first.

What a killed process hands over goes unread to the next one. Here it is only passed on, for whatever this
process touches between two forks has to be copied for the second one.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self

from sagaproof._drivers.journal import Journals
from sagaproof._inject.gate import Gate
from sagaproof._intercept.handle import WorldHandle
from sagaproof._run.crash.forks import Child, bury_all, in_child
from sagaproof._run.crash.handover import Handover, adopt, unpack
from sagaproof._run.crash.module_state import ModuleState
from sagaproof._run.environment import Surroundings

__all__ = ["Apart", "RealCrash"]

Apart = Callable[[Gate, Callable[[], None]], None]
"""Lets one process of a run do its work, from its start to its end or its death."""


def _memory() -> str | None:
    """Where files live in memory, if they can: what outlives a process need not outlive the power as well.

    A journal that is synced at each record would spend more time waiting for the disk than in all else.
    """
    shared = "/dev/shm"  # noqa: S108  # only as the parent of a folder of our own
    return shared if os.access(shared, os.W_OK | os.X_OK) else None


class RealCrash:
    """Entered for one run: its journal and its folder are real, and outlive the processes that use them.

    `killed` counts the processes that were killed so far.
    """

    def __init__(self, world: WorldHandle, around: Surroundings, journals: Journals) -> None:
        self.killed = 0
        self._world = world
        self._around = around
        self._journals = journals
        self._folder: tempfile.TemporaryDirectory[str] | None = None
        self._unread = b""
        self._dying: list[int] = []
        self._modules = ModuleState()
        self._resets: list[Callable[[], object]] = []

    def __enter__(self) -> Self:
        self._resets = self._modules.resets()
        _ = self._world.path  # it is there before the first process, and so belongs to all of them
        self._folder = tempfile.TemporaryDirectory(prefix="sagaproof-journal-", dir=_memory())
        self._journals.use_file(Path(self._folder.name) / "journal.sqlite")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._unread = b""
        bury_all(self._dying)
        self._journals.use_file(None)
        self._world.close()
        if self._folder is not None:
            self._folder.cleanup()

    def __call__(self, gate: Gate, work: Callable[[], None]) -> None:
        """Do the work in a process of its own. Unless that is killed, have here what it leaves behind."""
        self._around.look_before_fork()
        self._unread = in_child(
            partial(self._work, gate, work), self._around.seconds_max, partial(self._read, gate), self._dying
        )
        if self._unread:
            self.killed += 1
            gate.process.dead = True

    def _read(self, gate: Gate, left: bytes) -> None:
        state = unpack(left, self._world.state)
        adopt(state, self._world.state, gate)
        self._around.adopt(state["besides"])

    def _work(self, gate: Gate, work: Callable[[], None], child: Child) -> bytes:
        self._around.begin_in_fork()
        for reset in self._resets:
            reset()
        leaves = Handover(self._world.state, gate)
        if self._unread:
            self._read(gate, self._unread)
        gate.process.at_death = lambda: child.hand_over(leaves.pack(self._around.state()))
        child.wait_for_the_dead()
        work()
        return leaves.pack(self._around.state())
