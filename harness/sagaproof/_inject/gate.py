"""The gate: the one place where a call, its logical identity and a planned fault meet.

It is synchronous and locked. A tap lets a call `arrive`, gets a `Reply`, and `tell`s the caller; in between
an asynchronous tap may wait, so that calls of one turn overlap as they would in earnest.
"""

from __future__ import annotations

import os
import threading
import traceback
from collections.abc import Callable, Hashable
from typing import Final, NoReturn

from sagaproof._inject.delivery_faults import Deliveries, LateError
from sagaproof._inject.events import Events
from sagaproof._inject.fitting import require_fit
from sagaproof._inject.injector import Injector
from sagaproof._inject.logical_calls import LogicalCalls
from sagaproof._inject.process import Process
from sagaproof._inject.reply import Admission, Delay, Reply, Write, answer, silent
from sagaproof._inject.requested_calls import Wishes
from sagaproof._inject.response_faults import misanswer
from sagaproof._inject.storage_faults import Harms
from sagaproof._inject.store import NO_HOOKS, Store
from sagaproof._inject.whole import Whole
from sagaproof._model.event import Called, Noted, Told
from sagaproof._model.fault import Applied, Fault, Lands, Learnt
from sagaproof._model.operation import Operation
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._sandbox.call_site import caller_site
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._world.delivery import Delivery
from sagaproof._world.keys import LIFETIME_S
from sagaproof._world.system import System
from sagaproof._world.world import World
from sagaproof.errors import UsageError, suggest

__all__ = ["DEFAULT_TIMEOUT_S", "Gate"]

LATENCY_S: Final = 0.01
"""What each call takes, in virtual time."""

_ABOVE: Final = 3
"""Between `_admit` and whoever called a tap: `call` or `admit`, and the tap itself."""

_MISTAKES: Final = (AttributeError, ImportError, NameError, NotImplementedError, TypeError)
"""Exceptions by which no service refuses a call."""

DEFAULT_TIMEOUT_S: Final = 60.0
"""How long a caller without a timeout of its own waits for an answer that does not come."""


class Gate:
    """All calls of one run go through here; a planned fault is put on those that meet its point.

    `closed` says why no further call is taken, `unheard` that a call for help has failed at least once,
    `refused_at` where a store of the saga's own last answered with an error. `suspect_errors` describes the
    exceptions of mocks and wrapped functions that look like mistakes in them.
    """

    def __init__(self, world: World, plan: Plan = EMPTY, *, calls_max: int = 500, sites: bool = True) -> None:
        self.world = world
        self.plan = plan
        self.process = Process(world)
        self.closed = ""
        self.unheard = False
        self.suspect_errors: list[str] = []
        self._calls_max = calls_max
        self._sites = sites
        self._injector = Injector(plan)
        self._faulty = bool(plan)
        self._logical = LogicalCalls()
        self._arrivals = 0
        self._deliveries = Deliveries(world)
        self.harms = Harms(world, self.process)
        self.refused_at: Point | None = None
        self.events = Events(world, self.process, self._fault_at)
        self.whole: Whole | None = None
        self.delay: Delay | None = None
        self.on_pause: Callable[[Point], None] | None = None
        self.after_turn: Callable[[], None] | None = None
        self.on_call: Callable[[Phase, Operation], None] | None = None
        self._writes: dict[str, int] = {}
        self._lock = threading.RLock()

    @property
    def wishes(self) -> Wishes:
        """What the agent asks for, if it is fed: who feeds it says so, for it tells calls apart."""
        return self._logical.wishes

    @property
    def injected(self) -> dict[Injection, int]:
        """How many arrivals each planned fault has met so far."""
        return self._injector.met

    @property
    def late_errors(self) -> list[LateError]:
        """The exceptions that the user's code has raised when a late call arrived."""
        return self._deliveries.errors

    # The two steps of a call ----------------------------------------------------------------------------

    def call(
        self, system: System, delivery: Delivery, timeout_s: float | None = None, *, blocks: bool = False
    ) -> Reply:
        """Arrive and be told at once. A client that `blocks` its thread is never cancelled in a call."""
        self._hand_out_events()
        with self._lock:
            admission = self._admit(system, delivery, timeout_s)
            reply = self._settle(admission, self._resolve(admission), blocks=blocks)
        if admission.fault is not None:
            self.pause_after(admission)
        return reply

    def settle(self, admission: Admission, reply: Reply, *, blocks: bool = False) -> Reply:
        """Tell a caller its reply that does not wait for it in a loop; return what it is to see."""
        with self._lock:
            return self._settle(admission, reply, blocks=blocks)

    def _settle(self, admission: Admission, reply: Reply, *, blocks: bool) -> Reply:
        fault = admission.fault
        if fault is None:
            self._tell(reply)
            return reply
        if reply.learnt is Learnt.CANCELLED:
            reply = self._cancelled(admission, reply, blocks=blocks)
        self._tell(reply)
        if fault.cancels_next:
            self.cancel()
        return reply

    def admit(
        self, system: System, delivery: Delivery, timeout_s: float | None = None, *, awaits: bool = False
    ) -> Admission:
        """Let a call arrive: who is calling, and which fault is planned here."""
        self._hand_out_events()
        with self._lock:
            admission = self._admit(system, delivery, timeout_s)
        return admission._replace(awaits=True) if awaits and admission.fault is not None else admission

    def _admit(self, system: System, delivery: Delivery, timeout_s: float | None) -> Admission:
        self._refuse_if_closed()
        if self._deliveries:
            self._deliveries.land(Lands.NEXT_CALL)
        world = self.world
        clock = world.clock
        operation = self._operation(system, delivery)
        logical = self._logical.identify(operation, delivery, world, self.process.restarts)
        point = Point(operation.full, logical.n, logical.attempts, self.process.restarts)
        fault = self._injector.fault_at(point, operation, logical, clock.elapsed) if self._faulty else None
        world.log.append(
            Called(
                clock.elapsed,
                logical.index,
                point,
                logical.phase,
                delivery.args if delivery.target_key is None else {"by_key": delivery.target_key},
                delivery.key,
                logical.undoes,
                caller_site(_ABOVE) if self._sites else "",
                None if fault is None else fault.name,
                delivery.over_http,
                logical.overtaken,
            )
        )
        clock.elapsed += LATENCY_S
        if self.on_call is not None:
            self.on_call(logical.phase, operation)
        return Admission(system, delivery, operation, logical, point, fault, timeout_s)

    def resolve(self, admission: Admission) -> Reply:
        """Apply a call as its fault says, or as it is, and say what to tell."""
        with self._lock:
            return self._resolve(admission)

    def _resolve(self, admission: Admission) -> Reply:
        if admission.fault is not None:
            reply = self._with_fault(admission.fault, admission)
        else:
            logical = admission.logical
            handled = self.world.deliver(admission.system, admission.delivery, logical.index, logical.undoes)
            reply = answer(admission, handled)
        if self.harms.are_due:
            self.harms.after_call(admission.operation, admission.point)
        return reply

    def resolve_user_code(self, admission: Admission) -> Reply:
        """Resolve a call that the user's own code carries out. An exception of it is noted and raised."""
        try:
            return self.resolve(admission)
        except Exception as error:
            self.raised(admission, error)
            raise

    def raised(self, admission: Admission, error: BaseException) -> None:
        """Note that the called code itself raised, with no effect that we know of."""
        with self._lock:
            world = self.world
            if isinstance(error, _MISTAKES):
                place = traceback.extract_tb(error.__traceback__)[-1]
                self.suspect_errors.append(
                    f"{admission.operation.full} raised {type(error).__name__}: {error} at "
                    f"{place.filename}:{place.lineno}, which counts as a failed call. Check the mock"
                )
            body = {"error": {"code": type(error).__name__, "message": str(error)}}
            world.log.append(
                Told(
                    world.clock.elapsed,
                    admission.logical.index,
                    admission.point,
                    ok=False,
                    learnt="raised",
                    status=None,
                    body=body,
                )
            )

    def tell(self, reply: Reply) -> None:
        """Note what the caller is being told; effects that wait for an undo land after this."""
        with self._lock:
            self._tell(reply)

    def _tell(self, reply: Reply) -> None:
        self.process.refuse_the_dead()
        world = self.world
        call, point, phase, learnt, ok, status, body, _, _, _ = reply
        if ok:
            self._logical.learnt(call)
        elif phase is Phase.ESCALATE:
            self.unheard = True
        world.log.append(Told(world.clock.elapsed, call, point, ok, learnt.value, status, body))
        if phase is Phase.UNDO and self._deliveries:
            self._deliveries.land(Lands.UNDO)
        if world.outbox:
            self.events.soon()

    def begin_write(self, operation: Operation, record: object, store: Store = NO_HOOKS) -> Write:
        """A write into a store of the saga's own that outlives its process: a point like any call."""
        with self._lock:
            self._refuse_if_closed()
            self.harms.before_write()
            n = self._writes[operation.full] = self._writes.get(operation.full, 0) + 1
            point = Point(operation.full, n, 1, self.process.restarts)
            fault = self._fault_at(point)
            before = None if fault is None or fault.harm is None else store.before()
            write = Write(point, record, fault, caller_site() if self._sites else "", store, before)
        if fault is not None and fault.pauses and self.on_pause is not None:
            self.on_pause(point)
        return write

    def _fault_at(self, point: Point) -> Fault | None:
        """The fault for a point that is no call."""
        fault = self._injector.fault_at_write(point) if self._faulty else None
        if fault is not None:
            require_fit(fault, point, self.world.operations[point.operation])
        return fault

    def end_write(self, write: Write, *, kept: bool) -> None:
        """Note the write, `kept` or not; if that is where the process dies, it does so now.

        Raises the error of the store if it answers with one. A write of another thread that was under way
        when the process died is noted too if it was kept: the next process will find it.
        """
        point, record, fault, site, store, before = write
        with self._lock:
            if not kept:
                self.process.refuse_the_dead()
            name = None if fault is None else fault.name
            self.world.log.append(Noted(self.world.clock.elapsed, point, record, kept, site, name))
            self.process.refuse_the_dead()
            if fault is not None and fault.learnt is Learnt.DEATH:
                self._die(point)
            if kept:
                self.harms.kept(point, fault, store, before)
            if fault is not None and fault.errno is not None and kept is write.kept:
                self.refused_at = point
                raise store.fails(OSError(fault.errno, os.strerror(fault.errno)))

    def _die(self, point: Point) -> NoReturn:
        """Be dead from here on, and lose with it what was only said to be kept."""
        self.harms.settle()
        self.process.die(point)

    def arm(self) -> None:
        """Start the saga after a set-up that ran healed: its calls are forgotten, and faults apply again."""
        self.world.end_set_up()
        self._logical = LogicalCalls()
        self._arrivals = 0
        self._writes = {}
        self._faulty = bool(self.plan)

    def heal(self) -> None:
        """Put no more faults on anything: the saga has ended, and what it left undone can be looked at."""
        self._faulty = False

    def turn_away(self) -> None:
        """Count an arrival that means no operation: who repeats it for ever is stopped all the same."""
        with self._lock:
            self._refuse_if_closed()

    def land_everything(self) -> None:
        """Let all that is late arrive now, in the order it was sent."""
        with self._lock:
            self._deliveries.land(None)

    def let_pass(self, seconds: float) -> None:
        """Let time pass. What was sent arrives, if the run then has lasted as long as a key is remembered."""
        with self._lock:
            if self.world.clock.elapsed + seconds >= LIFETIME_S:
                self._deliveries.land_sent()
            self.world.clock.elapsed += seconds

    def pending(self, *, repeats: bool) -> Hashable:
        """What is still to come by itself: late deliveries, faults that last, what the desk has not heard.

        `repeats`: the agent asks for the same again, perhaps under another key.
        """
        lasting = self._injector.lasting(self._logical.calls)
        on_their_way = (self._deliveries.pending(), self.events.pending())
        return (on_their_way, lasting, self._logical.open(keyed_too=repeats), self.unheard)

    def close(self, why: str) -> None:
        """Refuse every further call: whoever makes it is stopped with this reason."""
        self.closed = why

    def _operation(self, system: System, delivery: Delivery) -> Operation:
        operation = self.world.operations.get(f"{system.name}.{delivery.operation}")
        if operation is None:
            known = system.operations()
            raise UsageError(
                f"{system.name} has no operation {delivery.operation!r}",
                advice=suggest(delivery.operation, known),
            )
        return operation

    # Faults ---------------------------------------------------------------------------------------------

    def _with_fault(self, fault: Fault, admission: Admission) -> Reply:
        require_fit(fault, admission.point, admission.operation, over_http=admission.delivery.over_http)
        handled = self._deliveries.apply(fault, admission)
        if fault.outlasts_key:
            self._deliveries.land_sent()
        if fault.learnt is Learnt.DEATH:
            self._die(admission.point)
        wait_s = self._let_time_pass(fault, admission)
        if fault.learnt is Learnt.CANCELLED and handled is not None:
            return answer(admission, handled)._replace(learnt=Learnt.CANCELLED)
        return misanswer(fault, admission, handled, self.world)._replace(wait_s=wait_s)

    def _let_time_pass(self, fault: Fault, admission: Admission) -> float:
        """Advance the clock for a slow or missing response, or return how long its caller has to await it."""
        clock = self.world.clock
        clock.skew += fault.jump_s
        if not fault.delays:
            return 0.0
        wait_s = max(0.0, (admission.timeout_s or DEFAULT_TIMEOUT_S) - LATENCY_S)
        if fault.slow:
            wait_s = max(0.0, wait_s - LATENCY_S)
        if fault.outlasts_key:
            wait_s = max(wait_s, admission.system.key_lifetime_s + 1.0)
        elif admission.awaits and self.delay is not None:
            return wait_s
        clock.elapsed += wait_s
        return 0.0

    def _cancelled(self, admission: Admission, reply: Reply, *, blocks: bool) -> Reply:
        """A call that its task does not wait for: it is cancelled here; any other task is not it.

        Nor is one whose thread is blocked: its task gets to know at its next await.
        """
        if not blocks and (self.whole is None or self.whole.is_current()):
            return silent(reply)
        self.cancel()
        return self.unharmed(admission, reply)

    def unharmed(self, admission: Admission, reply: Reply) -> Reply:
        """The reply to a caller that a cancellation of the saga does not reach."""
        if admission.fault is not None and admission.fault.applied is Applied.NO:
            return self.resolve(admission._replace(fault=None))
        return reply._replace(learnt=Learnt.ANSWER if reply.ok else Learnt.STATUS)

    def pause_after(self, admission: Admission) -> None:
        """Let another process, or other threads, act before the caller goes on, if its fault says so."""
        fault = admission.fault
        if fault is None:
            return
        if fault.pauses and self.on_pause is not None:
            self.on_pause(admission.point)
        elif fault.delays and not admission.awaits and self.delay is not None:
            self.delay.give_way()

    def cancel(self) -> None:
        """Cancel the saga, as its user would: it gets to know of it where it waits, or waits next."""
        if self.whole is not None:
            self.whole.cancel()

    def _hand_out_events(self) -> None:
        """Tell the saga of what systems have sent by now; not under the lock, for its handlers may wait."""
        if self.world.outbox and not self.closed:
            self.process.refuse_the_dead()
            self.events.hand_out()

    def _refuse_if_closed(self) -> None:
        if self.closed:
            raise SagaStopped(self.closed)
        self.process.refuse_the_dead()
        self._arrivals += 1
        if self._arrivals > self._calls_max:
            self.closed = f"made more than {self._calls_max} calls"
            raise SagaStopped(self.closed)
