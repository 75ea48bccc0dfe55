"""What surrounds the runs of a campaign: taps, leak guard, time, randomness, watchdog, threads."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any, Protocol, Self

from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.handle import WorldHandle
from sagaproof._intercept.leaks import LeakGuard
from sagaproof._run.bypasses import traffic_gap
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.loop import LoopReport
from sagaproof._sandbox.quiet import Quiet
from sagaproof._sandbox.randomness import Randomness
from sagaproof._sandbox.stragglers import ThreadsOfRun
from sagaproof._sandbox.virtual_time import SECONDS_MAX, VirtualTime
from sagaproof._sandbox.watchdog import Watchdog
from sagaproof.errors import LeakError

__all__ = ["Companion", "Limits", "Surroundings"]

_NOTES_MAX = 20
_HANGS_PATIENT = 2
_IMPATIENT_S = 1.0
"""After two runs that hung, the others are stopped sooner: a saga that hangs does so under many plans."""


class Companion(Protocol):
    """Watches the runs of a campaign from within their processes."""

    def begin_in_fork(self) -> None:
        """A new process begins; what was seen before belongs to another one."""

    def state(self) -> object:
        """What was seen in this process, to be handed over."""

    def adopt(self, state: Any) -> None:
        """Take in what was seen in another process."""


@dataclass(frozen=True, slots=True)
class Limits:
    """When a saga counts as one that would not end: calls, virtual seconds, real seconds of one run."""

    calls_max: int = 500
    virtual_s_max: float = SECONDS_MAX
    real_s_max: float = 10.0


class Surroundings:
    """Entered once for a campaign; `begin` and `end` enclose each process of the saga in each run.

    `notes` gathers what a user should know and no check judges: clients that would hang, real waits,
    threads and tasks that outlived their run, requests that no operation answers.
    """

    def __init__(
        self,
        world: WorldHandle,
        limits: Limits,
        hosts: Mapping[str, tuple[str, ...]] | None,
        allow_hosts: Iterable[str],
    ) -> None:
        self._world = world
        allow_hosts = allow_hosts if isinstance(allow_hosts, str) else tuple(allow_hosts)
        self._tap = Dispatcher(world.state.systems, lambda: world.gate, hosts, allow_hosts)
        self._leaks = LeakGuard(allow_hosts=allow_hosts, sites=self._tap.passed, faked=self._tap.faked)
        self._time = VirtualTime(seconds_max=limits.virtual_s_max)
        self._randomness = Randomness()
        self._watchdog = Watchdog(limits.real_s_max)
        self._threads = ThreadsOfRun()
        self.quiet = Quiet()
        self.companion: Companion | None = None
        self._stack = ExitStack()
        self._hangs = 0
        self._noted: dict[str, str] = {}
        self._tap.on_passed_write = self._passed_write
        self._kept_chance: object = None
        self._is_setting_up = False
        self.has_completed_run = False

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            for part in (self._tap, self._leaks, self._time, self._randomness, self._watchdog):
                stack.enter_context(part)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._stack.close()

    @property
    def dispatcher(self) -> Dispatcher:
        """Handles the intercepted requests."""
        return self._tap

    @contextmanager
    def setting_up(self) -> Iterator[None]:
        """Enclose a whole test. Outside its saga, it reads the virtual wall clock but waits in real time.

        Its random ids are seeded only for fakes: observed services mask them, and a shared database may need
        them to be unique.
        """
        self._is_setting_up = True
        self._time.prepare(self._world.clock)
        if len(self._tap.observed) < len(self._world.state.systems.keys() - {"tools"}):
            self._randomness.begin(set_up=True)
        try:
            yield
        finally:
            self._is_setting_up = False
            self._time.pause()
            self._randomness.pause()

    @contextmanager
    def other_randomness(self) -> Iterator[None]:
        """Give the runs inside other random values than usual."""
        self._randomness.variant = 1
        try:
            yield
        finally:
            self._randomness.variant = 0

    def adopt_thread(self) -> None:
        """Give the calling thread virtual time although it is older than the run."""
        self._time.adopt()

    def begin(self, on_sleep: Callable[[float], None], *, anew: bool = True) -> None:
        """The saga's part of a run begins; not `anew`: it goes on in another process."""
        self.quiet.begin()
        self._threads.begin()
        self._randomness.begin(anew=anew)
        if self._kept_chance is not None and not anew:
            self._randomness.adopt(self._kept_chance)
        self._kept_chance = None
        self._time.begin(self._world.clock, on_sleep)
        self._watchdog.begin(above=1)  # whoever called this

    def end(self, loop: LoopReport | None, *, died: bool = False) -> None:
        """It is over: real time for the harness again, and a look at what the run left behind.

        Whoever `died` leaves things behind, and nobody is to be told of that.
        """
        self._watchdog.end()
        if self._watchdog.hung_at:
            self._hangs += 1
            if self._hangs >= _HANGS_PATIENT:
                self._watchdog.limit_s = min(self._watchdog.limit_s, _IMPATIENT_S)
        if self._is_setting_up:
            self._time.prepare(self._world.clock)
        else:
            self._time.pause()
        self._randomness.pause()
        self.quiet.end()
        stragglers = self._threads.end()
        for straggler in () if died else stragglers:
            text = f"thread {straggler.name} ({straggler.target}) outlived its run, at {straggler.site}"
            self.note(text, "unfinished threads")
        for task in loop.left if loop is not None and not died else ():
            self.note(f"task {task.name} was left behind by its run, at {task.site}", "unfinished tasks")

    @property
    def threads_left(self) -> tuple[threading.Thread, ...]:
        """The threads that outlived the last part."""
        return self._threads.alive

    @property
    def seconds_max(self) -> float:
        """How long, really, one process may take before it is stopped."""
        return self._watchdog.limit_s

    @property
    def hung_at(self) -> str:
        """Where the watchdog had to stop the last run; empty if it had not."""
        return self._watchdog.hung_at

    def notes(self) -> list[str]:
        """All there is to say so far, each once."""
        said = sorted(self._noted, key=lambda text: not self._noted[text])
        said += [f"a client without a timeout would wait for ever at {site}" for site in self._tap.would_hang]
        said += [f"no operation answers {request}" for request in self._tap.unrouted]
        said += [f"waits in real time: {wait}" for wait in self._watchdog.real_waits]
        for system in self._tap.observed:
            if self.has_completed_run and (uncalled := ", ".join(map(str, system.uncalled()))):
                said.append(f"declared for {system.name} but never called: {uncalled}")
        return said[:_NOTES_MAX]

    def said(self) -> tuple[Any, ...]:
        """What `notes` is made of, to be taken in elsewhere by `hear`."""
        return (dict(self._noted), [*self._tap.would_hang], [*self._tap.unrouted], self._watchdog.real_waits)

    def hear(self, said: tuple[Any, ...]) -> None:
        """Take in what is to be noted of runs that were made in another process."""
        noted, would_hang, unrouted, waits = said
        self._noted.update(noted)
        for known, more in ((self._tap.would_hang, would_hang), (self._tap.unrouted, unrouted)):
            known.extend(text for text in more if text not in known)
        self._watchdog.note_waits(waits)

    def note(self, text: str, gap: str = "") -> None:
        """Keep something that a user should know, once. `gap` names what was not checked because of it."""
        self._noted.setdefault(text, gap)

    def gaps(self) -> dict[str, str]:
        """The names of the gaps that were noted, each with its first note."""
        return dict(sorted({gap: text for text, gap in reversed(self._noted.items()) if gap}.items()))

    def _passed_write(self, host: str, site: str) -> None:
        if run_of_thread() is not None:
            where = f" at {site}" if site else ""
            self.note(
                f"the saga writes to {host}{where}. These requests get no faults and their effects are "
                "not checked. Declare the service with observed(...)",
                traffic_gap(host),
            )

    # From one process to another ------------------------------------------------------------------------

    def look_before_fork(self) -> None:
        """Do once what each process would else have to do."""
        self._time.look()

    def begin_in_fork(self) -> None:
        """Be as complete in a new process as in the one that it was forked from, before the fork."""
        self._watchdog.begin_in_fork()
        if self.companion is not None:
            self.companion.begin_in_fork()

    def state(self) -> tuple[object, ...]:
        """What a process leaves to the next one and to the report: how far chance has come, and notes."""
        return (
            self._randomness.state(),
            self._noted,
            (self._tap.would_hang, self._tap.unrouted, self._tap.passed),
            (self._watchdog.real_waits, self._watchdog.hung_at),
            self._leaks.leaks,
            None if self.companion is None else self.companion.state(),
        )

    def adopt(self, state: tuple[Any, ...]) -> None:
        """Go on from what another process left."""
        chance, self._noted, of_tap, (waits, self._watchdog.hung_at), self._leaks.leaks[:], seen = state
        self._randomness.adopt(chance)
        self._kept_chance = chance  # for the next process: CPython seeds `random` anew in each fork
        self._tap.would_hang[:], self._tap.unrouted[:], passed = of_tap
        self._tap.passed.update(passed)
        self._watchdog.note_waits(waits)
        if self.companion is not None:
            self.companion.adopt(seen)

    def keep_chance(self) -> None:
        """Have the next process draw on from here, whatever the code of this one draws yet, which is dead."""
        self._kept_chance = self._randomness.state()

    def raise_leak(self) -> None:
        """Raise for a connection that tried to leave the world, also if the saga caught the error."""
        for leak in self._leaks.leaks:
            raise LeakError(
                f"the saga tried to reach {leak.host}", where=leak.site, advice=self._leaks.advice(leak)
            )
