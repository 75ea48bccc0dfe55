"""Real crashes: each process of a run is forked from this one, and a crash kills it.

The state that a killed process sends is passed to the next one without being unpickled here, because every
page that this process touches between two forks has to be copied for the second.
"""

import os
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import is_
from pathlib import Path
from typing import Any, Self

from sagaproof._inject.gate import Gate
from sagaproof._run.crash.forks import Child, in_child, reap_all
from sagaproof._run.crash.state_transfer import dump_state, load_state
from sagaproof._run.environment import Environment
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.time_imports import held_by, is_module


class ModuleState:
    """A snapshot of the user's globals, and of the items of dicts, lists and sets among them.

    Runs without a crash take place in the parent. Without a reset, each fork would inherit what they leave in
    globals, and a saga that keeps its keys there would appear to remember them across a crash.
    """

    def __init__(self) -> None:
        self._bound = list(_globals())
        self._contents = [
            (value, list(value.items() if isinstance(value, dict) else value), _members(value))
            for _, _, value in self._bound
            if issubclass(type(value), dict | list | set)
            and value is not sys.modules
            and value is not sys.path
        ]

    def resets(self) -> list[Callable[[], object]]:
        """Return the calls that would revert all changes since the snapshot."""
        rebound = [(held, name, value) for held, name, value in self._bound if held.get(name) is not value]
        return [
            *(partial(held.__setitem__, name, value) for held, name, value in rebound),
            *(
                partial(_refill, value, items)
                for value, items, was in self._contents
                if not _holds(value, was)
            ),
        ]


def _globals() -> Iterator[tuple[dict[str, Any], str, Any]]:
    """Return the globals that are data. Virtual time rebinds functions, and they must stay rebound."""
    modules: list[object] = [*sys.modules.values()]
    for module in modules:
        held = held_by(module) if is_module(module) else {}
        file = held.get("__file__")
        if isinstance(file, str) and not is_foreign(file):
            yield from (
                (held, n, one) for n, one in held.items() if not n.startswith("__") and not callable(one)
            )


def _members(container: Iterable[object]) -> list[object]:
    return [*container, *container.values()] if isinstance(container, dict) else [*container]


def _holds(container: Iterable[object], members: list[object]) -> bool:
    now = _members(container)
    return len(now) == len(members) and all(map(is_, now, members, strict=False))


def _refill(container: Any, items: list[Any]) -> None:
    container.clear()
    if isinstance(container, list):
        container.extend(items)
    else:
        container.update(dict(items) if isinstance(container, dict) else items)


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
        reap_all(self._dying)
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
        self._kill = lambda: child.send_and_block(dump())
        child.wait_for_predecessor()
        process()
        return dump()


def _memory_folder() -> str | None:
    """Return a folder in memory, if there is one. Syncing each record to a disk would dominate a run."""
    shared = "/dev/shm"  # noqa: S108  # only the parent of a private folder
    return shared if os.access(shared, os.W_OK | os.X_OK) else None
