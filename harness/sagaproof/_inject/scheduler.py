"""Let one saga or event handler run at a time, and switch between them where the plan says so.

Each runs in a `_Lane`: a thread, or a task of the running loop. A lane keeps its turn until it ends or
blocks. Before each of its steps it can be preempted, and a lane that is next in line can be passed over. Both
are choices, whose points are `saga-N.step.M`; the attempt counts how often the lane had its turn at that
step.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack
from contextvars import ContextVar, copy_context
from enum import Enum, auto
from typing import Any, Final, NoReturn

from sagaproof._model.event import Blocked, Switched
from sagaproof._model.fault_table import SWITCH
from sagaproof._model.interleaving import DEADLOCK, step_point
from sagaproof._model.point import Point
from sagaproof._sandbox.asyncio_compat import running_loop
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.interrupts import SagaStopped, raise_in, stop_because
from sagaproof._sandbox.locks import cooperative_locks
from sagaproof._sandbox.parking import Sleeper, can_park
from sagaproof._world.world import World

_SLEEPS_PER_TURN: Final = 10
"""A saga that sleeps this often may be polling for the work of another one, and gives way."""

_UNWIND_S: Final = 1.0
"""How long a stopped thread may take to end, before it is interrupted and again afterwards."""


class _State(Enum):
    READY = auto()
    BLOCKED = auto()
    AWAY = auto()
    """It lost its turn while it awaited something else. It runs on by itself up to its next step."""
    JOINING = auto()
    DONE = auto()


class _Lane:
    """A saga, or with the number 0 the test or a handler. `parent` is the lane that a handler interrupted."""

    def __init__(self, scheduler: Scheduler, saga: int, parent: _Lane | None = None) -> None:
        self.scheduler = scheduler
        self.saga = saga
        self.parent = parent
        self.loop = running_loop()
        self.state = _State.READY
        self.runner: threading.Thread | asyncio.Task[None] | None = None
        self.sleepers: list[Sleeper] = []
        self.steps = self.offers = self.sleeps = 0
        self.has_stepped = False
        """Whether it has made a step since it got its turn."""
        self.waits_for: Blocked | None = None
        self.blocked_since = 0
        self.may_give_up = self.gives_up = False

    @property
    def name(self) -> str:
        if self.saga:
            return f"saga {self.saga}"
        if self.parent is not None:
            return "an event handler"
        return "the saga"


_lane: ContextVar[_Lane | None] = ContextVar("sagaproof_lane", default=None)


class Scheduler:
    """The lanes of one run. It does nothing unless it `is_active`.

    `choose` logs a choice and returns whether to take it. `close` stops all further calls of the run.
    `on_thread_end` is called in the thread of a lane that has ended.
    """

    def __init__(
        self, world: World, choose: Callable[[Point, str, bool], bool], close: Callable[[str], None]
    ) -> None:
        self.is_active = False
        self.on_thread_end: Callable[[], None] = lambda: None
        self._world = world
        self._choose = choose
        self._close = close
        self._lanes: list[_Lane] = []
        self._holder: _Lane | None = None
        """The lane whose turn it is."""
        self._logged_saga = 0
        self._progress = 0
        """Counts whatever may have released a lock. A blocked lane tries again only after it has grown."""
        self._stop: BaseException | None = None
        self._mutex = threading.RLock()
        self._patches = ExitStack()

    def current(self) -> _Lane | None:
        """Return the lane of the caller. A thread that inherits none works for the lane whose turn it is."""
        lane = _lane.get()
        # A context can outlive its lane and even its run, in a task or thread that the saga left behind.
        if lane is not None and lane.scheduler is self and lane.state is not _State.DONE:
            return lane
        return self._holder

    def saga(self) -> int:
        """Return the number of the caller's saga, or 0."""
        if not self.is_active:
            return 0
        lane = self.current()
        return 0 if lane is None else lane.saga

    def is_in_handler(self) -> bool:
        """Whether the caller is an event handler that runs beside a saga."""
        if not self.is_active:
            return False
        lane = self.current()
        return lane is not None and lane.parent is not None

    # Starting and ending lanes

    def start(self, sagas: Sequence[Callable[[], Any]]) -> None:
        """Add a lane for each saga. They run during `join`. In an event loop, each returns an awaitable."""
        self._activate()
        for number, saga in enumerate(sagas, 1):
            self._spawn(_Lane(self, number), saga)

    def run_handler(self, call: Callable[[], Awaitable[None] | None]) -> None:
        """Run an event handler in a lane of its own, until it ends or has to wait."""
        handler: Callable[[], Any] = call
        if running_loop() is not None:
            awaitable = call()
            if awaitable is None:
                return  # the handler is synchronous, and has already finished
            handler = lambda: awaitable  # noqa: E731
        self._activate()
        parent = self.current()
        lane = _Lane(self, 0, parent)
        self._spawn(lane, handler)
        # A caller that cannot wait keeps its turn, and the handler runs at the next hand-over.
        if can_park() and parent is not None and parent is self._holder:
            with self._mutex:
                self._give_turn(lane)
            self._wait_for_turn(parent)

    async def join(self) -> None:
        """Wait until all lanes have ended. Outside an event loop, this never suspends."""
        if not self.is_active:
            return
        if running_loop() is None:
            self._join()
        else:
            await bridged(self._join)

    def stop(self, error: BaseException) -> None:
        """End all lanes by raising this error in them."""
        if not self.is_active:
            return
        # `_fail` tells the lanes that wait for their turn. The running one may be anywhere in the user's
        # code, unless it has stopped the run itself, as the last saga to enter a deadlock does.
        unaware = self._holder if self._stop is None else None
        self._fail(error)
        for lane in self._lanes:
            if isinstance(lane.runner, threading.Thread):
                if lane is not unaware:
                    lane.runner.join(_UNWIND_S)  # an interrupt would cut its `finally` blocks short
                if lane.state is not _State.DONE and lane.runner.ident:
                    raise_in(lane.runner.ident, stop_because(str(error)))
                lane.runner.join(_UNWIND_S)
            elif lane.runner is not None and not lane.runner.get_loop().is_closed():
                lane.runner.cancel()
        self._deactivate()

    def _activate(self) -> None:
        if not self.is_active:
            self._holder, self._stop = _Lane(self, 0), None
            self._lanes = [self._holder]
            self._patches.enter_context(cooperative_locks(self))
            self.is_active = True

    def _deactivate(self) -> None:
        self.is_active = False
        self._patches.close()

    def _spawn(self, lane: _Lane, function: Callable[[], Any]) -> None:
        self._lanes.append(lane)
        context = copy_context()
        context.run(_lane.set, lane)
        if lane.loop is not None:
            lane.runner = lane.loop.create_task(
                self._run_task(lane, function), name=lane.name, context=context
            )
        else:
            lane.runner = threading.Thread(
                target=context.run, args=(self._run_thread, lane, function), name=lane.name, daemon=True
            )
            lane.runner.start()

    def _run_thread(self, lane: _Lane, function: Callable[[], Any]) -> None:
        try:
            try:
                self._wait_for_turn(lane)
                function()
            finally:
                self.on_thread_end()
        except BaseException as error:  # noqa: BLE001  # it is raised again in all other lanes
            self._fail(error)
        self._end(lane)

    async def _run_task(self, lane: _Lane, function: Callable[[], Any]) -> None:
        try:
            await bridged(lambda: self._wait_for_turn(lane))
            await function()
        except BaseException as error:  # noqa: BLE001  # as above
            self._fail(error)
        self._end(lane)

    def _end(self, lane: _Lane) -> None:
        with self._mutex:
            lane.state = _State.DONE
            self._progress += 1
            if lane is self._holder and self._stop is None and not self._hand_over(lane):
                self._resolve_deadlock()

    def _join(self) -> None:
        main = self._lanes[0]
        try:
            with self._mutex:
                main.state = _State.JOINING
                self._progress += 1
                if main is self._holder and not self._hand_over(main) and not self._can_run(main):
                    self._resolve_deadlock()
            self._wait_for_turn(main)
        except BaseException as error:
            self.stop(error)
            raise
        for lane in self._lanes:
            if isinstance(lane.runner, threading.Thread):
                lane.runner.join()
        self._deactivate()

    # Taking turns

    def step(self) -> None:
        """Wait for the caller's turn before one of its steps, after offering the turn to another saga."""
        lane = self.current()
        assert lane is not None
        if can_park():
            self._wait_for_turn(lane)
            with self._mutex:
                # Preempting a lane that has just got its turn is the same schedule as passing it over.
                may_switch = lane.has_stepped and any(waiting.saga for waiting in self._waiting(lane))
                if may_switch and self._offer(lane, preempts=True):
                    self._hand_over(lane)
            self._wait_for_turn(lane)
        with self._mutex:
            lane.steps += 1
            lane.offers = 0
            lane.has_stepped = True
            self._progress += 1
            self._log_switch(lane)

    def blocked(self, what: str, *, may_give_up: bool = False) -> bool:
        """Let the others run until it is worth trying again.

        If nobody else can run, return False for a caller that `may_give_up`, and stop the run otherwise.
        """
        lane = self.current()
        assert lane is not None
        site = caller_site()
        if not can_park():
            self._raise(
                self._deadlock(f"{lane.name} blocks its event loop while it waits for {what} at {site}")
            )
        self._wait_for_turn(lane)
        with self._mutex:
            if lane.waits_for is None:  # log a wait once, however often the lane tries again
                lane.waits_for = Blocked(self._world.clock.elapsed, lane.saga, what, site)
                self._world.log.append(lane.waits_for)
            lane.state, lane.blocked_since = _State.BLOCKED, self._progress
            lane.may_give_up, lane.gives_up = may_give_up, False
            if not self._hand_over(lane):
                self._resolve_deadlock()
        self._wait_for_turn(lane)
        if lane.gives_up:
            self.unblocked()
        return not lane.gives_up

    def unblocked(self) -> None:
        """Note that the caller no longer waits."""
        lane = self.current()
        assert lane is not None
        if lane.waits_for is not None:
            # The end of a wait counts as a step, so the lane can be preempted before its next one.
            lane.waits_for, lane.has_stepped = None, True
            self._progress += 1

    def slept(self) -> None:
        """Note a sleep of a thread, and let the others run if it may be waiting for them."""
        lane = self.current()
        if lane is None or lane is not self._holder or running_loop() is not None:
            return
        # The saga may have released the lock since. A real handler would go on during the sleep.
        has_blocked_handler = any(
            child.parent is lane and child.state is _State.BLOCKED for child in self._lanes
        )
        if self._gives_way(lane) or has_blocked_handler:
            with self._mutex:
                if has_blocked_handler:
                    self._progress += 1
                self._hand_over(lane)
            self._wait_for_turn(lane)

    def idle(self, loop: object, *, has_timer: bool) -> bool:
        """Pass the turn on if its holder awaits something that may need another lane. Return whether so."""
        lane = self._holder
        if lane is None or lane.loop is not loop:
            return False
        if has_timer and not self._gives_way(lane):
            return False  # the timer may end its wait without the help of another lane
        with self._mutex:
            # A lane that is away does not wait for the turn, so giving it the turn would wake nothing.
            if lane.sleepers or all(waiting.state is _State.AWAY for waiting in self._waiting(lane)):
                return False
            lane.state = _State.AWAY
            return self._hand_over(lane, wakes=True)

    def _gives_way(self, lane: _Lane) -> bool:
        """Count a sleep, and return whether it ends the lane's turn. That of a handler always does."""
        lane.sleeps += 1
        if lane.parent is None and lane.sleeps % _SLEEPS_PER_TURN != 0:
            return False
        self._progress += 1
        return True

    def _waiting(self, besides: _Lane) -> list[_Lane]:
        """Return the other lanes that can run, sagas first."""
        lanes = [lane for lane in self._lanes if lane is not besides and self._can_run(lane)]
        return sorted(lanes, key=lambda lane: not lane.saga)

    def _can_run(self, lane: _Lane) -> bool:
        if lane.state is _State.JOINING:
            return all(peer is lane or peer.state is _State.DONE for peer in self._lanes)
        if lane.state is _State.BLOCKED:
            # Otherwise two lanes in a deadlock would pass the turn back and forth forever.
            return lane.blocked_since < self._progress
        return lane.state is not _State.DONE

    def _hand_over(self, previous: _Lane, *, wakes: bool = False) -> bool:
        """Give the turn to the next lane that is not passed over. With `wakes`, it must be waiting for it."""
        lanes = self._waiting(previous)
        if wakes:
            lanes = [lane for lane in lanes if lane.state is not _State.AWAY]
        if not lanes:
            return False
        if previous.parent in lanes:
            lanes = [previous.parent]  # a handler returns the turn to the lane that it interrupted
        # A choice is yes or no, so one of several sagas is selected by passing over those before it.
        while len(lanes) > 1 and lanes[1].saga and self._offer(lanes[0], preempts=False):
            del lanes[0]
        self._give_turn(lanes[0])
        return True

    def _offer(self, lane: _Lane, *, preempts: bool) -> bool:
        """Return whether the plan switches away from a lane before its next step."""
        lane.offers += 1
        if not lane.saga:
            return False  # the test and the handlers have no points in a plan
        point = step_point(lane.saga, lane.steps + 1, lane.offers)
        return self._choose(point, SWITCH, preempts)

    def _give_turn(self, lane: _Lane) -> None:
        self._holder = lane
        lane.has_stepped = False
        lane.state = _State.READY
        self._log_switch(lane)
        self._wake(lane)

    def _log_switch(self, lane: _Lane) -> None:
        if lane.saga != self._logged_saga:
            self._logged_saga = lane.saga
            self._world.log.append(Switched(self._world.clock.elapsed, lane.saga))

    @staticmethod
    def _wake(lane: _Lane) -> None:
        sleepers, lane.sleepers = lane.sleepers, []
        for sleeper in sleepers:
            sleeper.wake()

    def _wait_for_turn(self, lane: _Lane) -> None:
        while True:
            with self._mutex:
                if self._stop is not None:
                    self._raise(self._stop)
                if lane is self._holder:
                    return
                if lane.state is _State.AWAY:
                    lane.state = _State.READY
                # It is registered under the mutex, so that a hand-over before `sleep` is not missed.
                sleeper = Sleeper()
                lane.sleepers.append(sleeper)
            try:
                sleeper.sleep()
            except asyncio.CancelledError:  # a deadline of the saga has passed, and its code goes on
                with self._mutex:
                    if sleeper in lane.sleepers:
                        lane.sleepers.remove(sleeper)
                    lane.waits_for = None
                    if lane is not self._holder:
                        lane.state = _State.AWAY
                raise

    # Stopping

    def _resolve_deadlock(self) -> None:
        """Let a wait time out if one can, and otherwise stop the run."""
        blocked = [lane for lane in self._lanes if lane.state is _State.BLOCKED]
        waits = []
        for lane in blocked:
            if lane.may_give_up:
                lane.gives_up = True
                self._give_turn(lane)
                return
            if lane.waits_for is not None:
                waits.append(f"{lane.name} waits for {lane.waits_for.what} at {lane.waits_for.site}")
        why = ", and ".join(waits)
        if len(blocked) == 1:
            why += " that is never released"
        self._deadlock(why)

    def _deadlock(self, why: str) -> SagaStopped:
        stop = SagaStopped(f"{DEADLOCK}: {why}")
        # Close the gate before the lanes unwind: in a real deadlock, no `finally` block makes a call.
        self._close(stop.why)
        self._fail(stop)
        return stop

    def _fail(self, error: BaseException) -> None:
        with self._mutex:
            self._stop = self._stop or error  # later errors are consequences of the first
            for lane in self._lanes:
                self._wake(lane)

    def _raise(self, error: BaseException) -> NoReturn:
        """Raise the error that stops the run. Only the first lane gets the object itself."""
        if isinstance(error, SagaStopped) or _lane.get() is None:
            raise error
        raise SagaStopped(str(error))
