"""Deliver the events that systems send (webhooks) to the handlers of a saga, with faults.

An event is delivered before the saga's next call, while it sleeps, or at its end, whichever comes first. An
asynchronous saga gets it on the next iteration of its loop. A late call sends its event when it arrives.
With a database, an event waits for open transactions to end, and for an asynchronous saga to call or idle.
Handlers belong to a process: events that are sent after a crash go to the handlers of the next one.
"""

import asyncio
import copy
import inspect
import threading
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Hashable, Iterable, Iterator
from contextlib import contextmanager
from fnmatch import fnmatchcase
from functools import partial
from typing import Any, Final, NamedTuple

from sagaproof._inject.process import Process
from sagaproof._inject.scheduler import Scheduler
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Record
from sagaproof._model.event import HandlerReturned, Notified, Sent
from sagaproof._model.fault import Application, Fault, Lands
from sagaproof._model.point import Point
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._world.delivery import Emission
from sagaproof._world.system import System, dialect_of
from sagaproof._world.world import World
from sagaproof.errors import SagaproofError, UsageError, suggest

TRIES_MAX: Final = 3
"""How often an event is delivered to a handler that raises.

A real sender outlasts the saga. So if these run out before the saga has ended and all other events have
arrived, one more delivery follows then.
"""

NO_SENDER: Final = (
    "None of the declared systems sends events, and observed services never do. Use a bundled fake or a "
    "custom System that sends the event, or call the handler from the test."
)

Handler = Callable[[dict[str, Any]], Any]


class _Message(NamedTuple):
    """A sent event. `point.attempt` counts its deliveries, and a handler receives `body`."""

    point: Point
    type: str
    body: Record


class _Subscription(NamedTuple):
    handler: Handler
    patterns: tuple[str, ...]
    restart: int | None
    """The process that subscribed, or None for a handler that all processes have."""

    def matches(self, type_: str) -> bool:
        return not self.patterns or any(fnmatchcase(type_, pattern) for pattern in self.patterns)


class EventsState(NamedTuple):
    """The undelivered events, for transfer to another process."""

    counts: Counter[str]
    reordered: list[_Message]
    late: list[_Message]
    retries: list[_Message]
    is_after_end: bool
    overtaking: set[Point]
    last_tries: list[_Message]


class Events:
    """The event queues and handlers of one saga. `read_claim` converts what a handler returns."""

    def __init__(
        self,
        world: World,
        process: Process,
        fault_at: Callable[[Point], Fault | None],
        scheduler: Scheduler,
        read_claim: Callable[[Any], Claim | None] | None = None,
    ) -> None:
        self._world = world
        self._process = process
        self._fault_at = fault_at
        self._scheduler = scheduler
        self._read_claim = read_claim
        self._overtaking: set[Point] = set()
        """The events that were sent ahead of their turn."""
        self._before_commit: list[_Message] = []
        self._postponed: list[_Message] = []
        """The retries of early events. A sender waits longer than the saga needs for its next steps."""
        self._subscriptions: list[_Subscription] = []
        self._counts: Counter[str] = Counter()
        self._reordered: list[_Message] = []
        self._late: list[_Message] = []
        self._retries: list[_Message] = []
        self._last_tries: list[_Message] = []
        self._is_draining = False
        self._unacknowledged: list[_Message] = []
        self._tasks: list[asyncio.Task[None]] = []
        self._is_after_end = False
        self._delivering = threading.Lock()

    def subscribe(self, handler: Handler, patterns: tuple[str, ...]) -> None:
        """Deliver matching events to `handler` for as long as the current process lives."""
        known = sorted({kind for system in self._world.systems.values() for kind in system.sends})
        for pattern in patterns:
            if not any(fnmatchcase(kind, pattern) for kind in known):
                raise UsageError(
                    f"no system of this world sends {pattern!r}",
                    advice=suggest(pattern, known) if known else NO_SENDER,
                )
        if not self._subscriptions:
            self._world.outbox.clear()  # these were sent during set-up
        self._subscriptions.append(_Subscription(handler, patterns, self._process.restarts))

    def lacks_sender(self) -> bool:
        """Return whether there is a handler, but no system that could send it an event."""
        return bool(self._subscriptions) and not any(one.sends for one in self._world.systems.values())

    @property
    def is_handling(self) -> bool:
        """Whether a handler is running."""
        return bool(self._unacknowledged)

    def keep_handlers(self) -> None:
        """Let the current handlers serve all later processes too."""
        self._subscriptions = [one._replace(restart=None) for one in self._subscriptions]

    def deliver_before_call(self) -> None:
        """Deliver what is due, unless a handler would run inside a transaction or inside another saga."""
        if not self._scheduler.is_active and not self._world.uncommitted(None):
            self.deliver_due()

    def deliver_while_waiting(self) -> bool:
        """Deliver what a sleeping or idle saga may be waiting for. Return whether there was anything."""
        if self._process.dead or self._scheduler.is_in_handler():
            return False
        waiting, self._before_commit, self._postponed = [*self._before_commit, *self._postponed], [], []
        if not waiting and not self._world.outbox:
            return False
        self.deliver_due(waiting)
        return not self._world.outbox

    def deliver_early(self, points: Collection[Point], *, at_commit: bool) -> None:
        """Send the events at these points ahead of their turn, and deliver those that a commit is due for."""
        counts = self._counts.copy()
        for entry in [*self._world.outbox]:
            system, emission = entry
            if self._subscribers(emission.type) and (point := self._next_point(system, counts)) in points:
                self._world.outbox[:] = [one for one in self._world.outbox if one is not entry]
                self._overtaking.add(point)
                self._send_at(point, system, emission)
                self.deliver_early(points, at_commit=at_commit)
                return
        while at_commit and self._before_commit:
            self._notify(self._before_commit.pop(0), is_early=True)

    def deliver_due(self, first: Iterable[_Message] = ()) -> None:
        """Deliver `first`, then everything that is due. Does nothing inside a handler."""
        if self._process.dead or not self._delivering.acquire(blocking=False):
            return
        try:
            retries, self._retries = self._retries, []
            for message in (*first, *retries):
                self._notify(message)
            while self._world.outbox:
                self._send(*self._world.outbox.pop(0))
        finally:
            self._delivering.release()

    def deliver_soon(self) -> None:
        """Schedule a delivery on the running loop, since the saga may be waiting for just this event."""
        if self._subscribers() and not self._world.has_database and not self._scheduler.is_active:
            try:
                loop = asyncio.get_running_loop()
            except RuntimeError:
                return
            self._tasks.append(loop.create_task(self._deliver_in_task()))

    async def _deliver_in_task(self) -> None:
        self.deliver_due()

    @contextmanager
    def in_another_process(self) -> Iterator[None]:
        """Set the tasks of a paused process aside. They belong to its loop, which does not run meanwhile."""
        paused, self._tasks = self._tasks, []
        try:
            yield
        finally:
            self._tasks = paused

    async def drain(self) -> None:
        """Deliver everything except late events, and wait for the handlers."""
        await self._scheduler.join()
        self._is_draining = True
        try:
            await self._deliver_until_quiet()
            while self._last_tries and not self._late and not self._process.dead:
                self._retries.append(self._last_tries.pop(0))
                await self._deliver_until_quiet()
        finally:
            self._is_draining = False

    async def _deliver_until_quiet(self) -> None:
        self.deliver_due()
        while not self._process.dead and (self._is_due() or self._tasks or self._scheduler.is_active):
            delayed = [*self._before_commit, *self._reordered, *self._postponed]
            self._before_commit, self._reordered, self._postponed = [], [], []
            self.deliver_due(delayed)
            await self._scheduler.join()
            tasks, self._tasks = self._tasks, []
            for outcome in await asyncio.gather(*tasks, return_exceptions=True) if tasks else ():
                # A crash in a handler has marked the process dead already.
                if isinstance(outcome, BaseException) and not isinstance(outcome, _STOPS):
                    raise outcome

    def mark_end(self) -> None:
        """Record later deliveries as arriving after the end of the saga."""
        self._is_after_end = True

    async def deliver_late(self) -> None:
        """Deliver the events that were delayed until after the end, and all others."""
        late, self._late = self._late, []
        self.deliver_due(late)
        await self.drain()

    def has_pending(self) -> bool:
        """Return whether any event is undelivered."""
        return bool(self._late or self._last_tries) or self._is_due()

    def pending(self) -> Hashable:
        """Describe the undelivered events."""
        messages = (*self._reordered, *self._before_commit, *self._postponed, *self._retries, *self._late)
        messages += tuple(self._last_tries)
        queued = tuple((one.point.operation, one.type, repr(one.body["data"])) for one in messages)
        return (queued, tuple((system.name, repr(emission)) for system, emission in self._world.outbox))

    def export(self) -> EventsState:
        """Return the queues of a process that is about to exit. Unacknowledged events are sent again."""
        for message in [*self._unacknowledged]:
            self._retry(message)
        retries = [*self._before_commit, *self._postponed, *self._retries]
        return EventsState(
            self._counts,
            self._reordered,
            self._late,
            retries,
            self._is_after_end,
            self._overtaking,
            self._last_tries,
        )

    def restore(self, state: EventsState) -> None:
        """Continue with the queues of another process."""
        self._counts, self._reordered, self._late = state.counts, state.reordered, state.late
        self._retries, self._is_after_end = state.retries, state.is_after_end
        self._overtaking = state.overtaking
        self._last_tries = state.last_tries

    def _is_due(self) -> bool:
        return bool(
            self._reordered or self._retries or self._world.outbox or self._before_commit or self._postponed
        )

    def _subscribers(self, type_: str | None = None) -> list[_Subscription]:
        """Return the subscriptions of the current process, to one type or to any."""
        current = [one for one in self._subscriptions if one.restart in {None, self._process.restarts}]
        return current if type_ is None else [one for one in current if one.matches(type_)]

    def _send(self, system: System, emission: Emission) -> None:
        if self._subscribers(emission.type):
            self._send_at(self._next_point(system, self._counts), system, emission)

    def _next_point(self, system: System, counts: Counter[str]) -> Point:
        source = f"{system.name}.events"
        counts[source] += 1
        while any(one[:2] == (source, counts[source]) for one in self._overtaking):
            counts[source] += 1
        return Point(source, counts[source], 1, self._process.restarts)

    def _send_at(self, point: Point, system: System, emission: Emission) -> None:
        """Log an event, and deliver it never, once, twice, early or later, as its fault says."""
        body = {"id": f"evt_{system.name}_{point.n}", "type": emission.type, "data": emission.data}
        fault = self._fault_at(point)
        name = None if fault is None else fault.name
        self._world.log.append(Sent(self._world.clock.elapsed, point, emission.type, body, name))
        message = _Message(point, emission.type, body)
        applied = Application.YES if fault is None else fault.applied
        if fault is not None and applied is Application.LATE:
            (self._late if fault.lands is Lands.END else self._reordered).append(message)
            return
        if fault is not None and fault.is_early and point in self._overtaking:
            if fault.lands is Lands.BEFORE_COMMIT:
                self._before_commit.append(message)
            else:
                self._notify(message, is_early=True)
            return
        overtaken, self._reordered = self._reordered, []
        copies = {Application.NO: 0, Application.TWICE: 2}.get(applied, 1)
        for due in (*[message] * copies, *overtaken):
            self._notify(due)

    def _notify(self, message: _Message, *, is_early: bool = False) -> None:
        subscribers = self._subscribers(message.type)
        if subscribers:
            at = self._world.clock.elapsed
            self._world.log.append(Notified(at, message.point, message.type, self._is_after_end))
        # Such a handler must neither share the saga's transaction nor block the saga while it waits for it.
        is_concurrent = is_early or self._scheduler.is_active or bool(self._world.uncommitted(None))
        for subscriber in subscribers:
            if is_concurrent:
                self._scheduler.run_handler(partial(self._call, subscriber.handler, message, beside=True))
            else:
                self._call(subscriber.handler, message)

    def _call(self, handler: Handler, message: _Message, *, beside: bool = False) -> Awaitable[None] | None:
        """Call a handler. The rest of an asynchronous one is returned if it runs `beside` the saga."""
        self._unacknowledged.append(message)
        event = copy.deepcopy(dict(message.body))
        dialect = dialect_of(self._world.systems[message.point.operation.partition(".")[0]])
        try:
            result = handler(event if dialect is None else dialect.webhook(event))
        except BaseException as error:  # noqa: BLE001  # a handler may raise anything
            self._failed(message, error)
            return None
        if not inspect.isawaitable(result):
            self._acknowledge(message, result)
            return None
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise _no_loop(result) from None
        if beside:
            return self._await(result, message)
        self._tasks.append(loop.create_task(self._await(result, message)))
        return None

    async def _await(self, pending: Awaitable[Any], message: _Message) -> None:
        try:
            result = await pending
        except BaseException as error:  # noqa: BLE001  # a handler may raise anything
            self._failed(message, error)
        else:
            self._acknowledge(message, result)

    def _acknowledge(self, message: _Message, result: Any) -> None:
        if self._process.dead:
            self._failed(message, ProcessDied())  # the handler swallowed the crash
        self._unacknowledged.remove(message)
        claim = None if self._read_claim is None else self._read_claim(result)
        if claim is not None:
            self._world.log.append(HandlerReturned(self._world.clock.elapsed, message.point, claim, ""))

    def _failed(self, message: _Message, error: BaseException) -> None:
        """Queue a retry, as a webhook sender would. Exceptions that stop a run are raised again."""
        is_final = not self._retry(message)
        self._process.raise_if_dead()
        if not isinstance(error, _STOPS):
            text = f"{type(error).__name__}: {error}"
            at = self._world.clock.elapsed
            self._world.log.append(HandlerReturned(at, message.point, None, text, is_final))
        if isinstance(error, SagaproofError) or not isinstance(error, Exception):
            raise error

    def _retry(self, message: _Message) -> bool:
        """Queue the next delivery of an event, and return whether there is one."""
        if message in self._unacknowledged:
            self._unacknowledged.remove(message)
        attempt = message.point.attempt
        if attempt < TRIES_MAX:
            queue = self._postponed if message.point in self._overtaking else self._retries
        elif attempt == TRIES_MAX and (not self._is_draining or self.has_pending()):
            queue = self._last_tries
        else:
            return False
        queue.append(message._replace(point=message.point._replace(attempt=attempt + 1)))
        return True


_STOPS: Final = (SagaStopped, asyncio.CancelledError)


def _no_loop(result: Awaitable[Any]) -> UsageError:
    if inspect.iscoroutine(result):
        result.close()
    return UsageError(
        "an event handler returned an awaitable, but the saga under test is not asynchronous",
        advice="Make the handler an ordinary function, or the saga `async def`.",
    )
