"""Real crashes: each process of a run is forked from this one, and a crash kills it.

The state that a killed process sends is passed to the next one without being unpickled here, because every
page that this process touches between two forks has to be copied for the second.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Self

from sagaproof._inject.gate import Gate
from sagaproof._run.crash.forks import Child, bury_all, in_child
from sagaproof._run.crash.module_state import ModuleState
from sagaproof._run.crash.transfer import dump_state, load_state
from sagaproof._run.environment import Environment

__all__ = ["RealCrash"]


class RealCrash:
    """Entered for one run. Its journal and its folder are real files that outlive its processes."""

    def __init__(self, environment: Environment) -> None:
        self.killed = 0
        """The number of processes killed so far."""
        self._env = environment
        self._folder: tempfile.TemporaryDirectory[str] | None = None
        self._state_at_crash = b""
        self._dying: list[int] = []
        self._modules = ModuleState()
        self._resets: list[Callable[[], object]] = []
        self._kill: Callable[[], object] | None = None

    def __enter__(self) -> Self:
        self._resets = self._modules.resets()
        _ = self._env.world.path  # create it before the first fork, so that all processes share it
        self._folder = tempfile.TemporaryDirectory(prefix="sagaproof-journal-", dir=_memory_folder())
        self._env.journals.use_file(Path(self._folder.name) / "journal.sqlite")
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._state_at_crash = b""
        bury_all(self._dying)
        self._env.journals.use_file(None)
        self._env.world.close()
        if self._folder is not None:
            self._folder.cleanup()

    def fork(self, gate: Gate, process: Callable[[], None]) -> None:
        """Run `process` in a fork. Unless it is killed, continue here from its final state."""
        self._env.prepare_fork()
        self._state_at_crash = in_child(
            partial(self._run_child, gate, process),
            self._env.seconds_max,
            partial(load_state, gate, self._env),
            self._dying,
        )
        if self._state_at_crash:
            self.killed += 1
            gate.actor.process.dead = True

    def kill(self) -> None:
        """In a fork, send the state to the parent and wait to be killed."""
        if self._kill is not None:
            self._kill()

    def _run_child(self, gate: Gate, process: Callable[[], None], child: Child) -> bytes:
        self._env.begin_in_fork()
        for reset in self._resets:
            reset()
        dump = partial(dump_state, gate, self._env, logged=len(gate.world.log))
        if self._state_at_crash:
            load_state(gate, self._env, self._state_at_crash)
        self._kill = lambda: child.hand_over(dump())
        child.wait_for_the_dead()
        process()
        return dump()


def _memory_folder() -> str | None:
    """Return a folder in memory, if there is one. Syncing each record to a disk would dominate a run."""
    shared = "/dev/shm"  # noqa: S108  # only the parent of a private folder
    return shared if os.access(shared, os.W_OK | os.X_OK) else None
