"""The simulated process of a saga: alive, dead, paused or restarted.

A simulated crash is an exception, so code of the dead process keeps running: `finally` blocks, parallel
tasks, background threads. Every call that such code makes raises `ProcessDied` again.
"""

import threading
from collections.abc import Callable, Collection, Hashable
from contextvars import ContextVar
from typing import Final, NamedTuple, NoReturn
from weakref import WeakSet

from sagaproof._model.event import Died, Paused, Restarted, Woke
from sagaproof._model.point import Point
from sagaproof._sandbox.interrupts import ProcessDied
from sagaproof._world.world import World

RESTART_S: Final = 1.0
"""The duration of a restart, in virtual time."""

AT_REST_S: Final = 3600.0
"""The time between the end of a saga and the extra recovery that looks for unfinished work."""

PAUSE_S: Final = 3600.0
"""The duration of a process pause. It is longer than any reasonable lease."""

_bound_to: Final[ContextVar[tuple[Process, int] | None]] = ContextVar("sagaproof_process", default=None)


class ProcessState(NamedTuple):
    """The state of a `Process`, for transfer to another operating system process."""

    restarts: int
    started: int
    dead: bool
    died_at: float
    restart_state: Hashable
    was_paused: bool
    paused: tuple[int, ...]


class Process:
    """Tracks which process of a saga is running. `restarts` is its number; the first one is 0.

    `on_death` is called at a crash, before any code of the process continues. For a real crash it does not
    return.
    """

    def __init__(self, world: World, on_death: Callable[[], None] | None = None) -> None:
        self.restarts = self._started = 0
        self.dead = False
        self.restart_state: Hashable = None
        """A hash of everything that the last restarted process could find, or None if that is unknown."""
        self.was_paused = False
        self._paused: tuple[int, ...] = ()
        self.after_death: Callable[[], object] | None = None
        """Tells a workflow engine of a crash, since its worker catches every exception."""
        self._on_death = on_death
        self._world = world
        self._died_at = 0.0
        self._stale: WeakSet[threading.Thread] | None = None

    def mark_dead(self, point: Point) -> None:
        """Record the death of a process whose code has already stopped."""
        self.dead = True
        self._died_at = self._world.clock.elapsed
        self._world.log.append(Died(self._died_at, point))

    def die(self, point: Point) -> NoReturn:
        """Crash the process by raising `ProcessDied`."""
        self.mark_dead(point)
        if self._on_death is not None:
            self._on_death()
        if self.after_death is not None:
            self.after_death()
        raise ProcessDied

    def bind_context(self) -> None:
        """Make the current task die with the current process, in whichever threads it does its work."""
        _bound_to.set((self, self.restarts))

    def raise_if_dead(self) -> None:
        """Raise `ProcessDied` in a dead process, and in the tasks and threads that one has left behind."""
        bound_to = _bound_to.get()
        if bound_to is not None:
            is_left_behind = bound_to != (self, self.restarts)
        else:
            is_left_behind = self._stale is not None and threading.current_thread() in self._stale
        if self.dead or is_left_behind:
            raise ProcessDied

    def restart(
        self,
        threads: Collection[threading.Thread] = (),
        *,
        at_rest: bool = False,
        on_disk: tuple[int, ...] = (),
    ) -> None:
        """Start a new process. The old one's `threads` count as dead, and its sleeps after death as void."""
        clock = self._world.clock
        if self.dead:
            clock.elapsed = self._died_at
        if threads:
            self._stale = WeakSet([*(self._stale or ()), *threads])
        self.dead = False
        self._started += 1
        self.restarts = self._started
        clock.elapsed += AT_REST_S if at_rest else RESTART_S
        self._world.log.append(Restarted(clock.elapsed, self.restarts, at_rest, on_disk))

    def pause(self, point: Point) -> None:
        """Pause the process. Calls come from another one until `resume`."""
        self._paused = (*self._paused, self.restarts)
        self._world.log.append(Paused(self._world.clock.elapsed, point, self.restarts))
        self._world.clock.elapsed += PAUSE_S

    def resume(self) -> None:
        """Continue as the process that was paused last."""
        *paused, self.restarts = self._paused
        self._paused = tuple(paused)
        self.was_paused = True
        self.dead = False
        self._world.log.append(Woke(self._world.clock.elapsed, self.restarts))

    def is_alive(self, restart: int) -> bool:
        """Return whether the process with this number is running or paused."""
        return restart in self._paused or (restart == self.restarts and not self.dead)

    def export(self) -> ProcessState:
        """Return the state for `restore`."""
        return ProcessState(
            restarts=self.restarts,
            started=self._started,
            dead=self.dead,
            died_at=self._died_at,
            restart_state=self.restart_state,
            was_paused=self.was_paused,
            paused=self._paused,
        )

    def restore(self, state: ProcessState) -> None:
        """Continue from an exported state."""
        self.restarts, self._started = state.restarts, state.started
        self.dead, self._died_at = state.dead, state.died_at
        self.restart_state = state.restart_state
        self.was_paused, self._paused = state.was_paused, state.paused
