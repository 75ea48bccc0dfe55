"""The gate applies the faults of a plan to the calls of a run.

An interceptor takes a call through three steps. `admit` identifies the call and finds its fault, `resolve`
applies it to the world and returns a `Reply`, and `reply` or `reply_async` logs what the caller receives.
`call` does all three. Each step is synchronous and locked. An asynchronous caller yields before the last
one, so that parallel calls overlap as they would in production.
"""

import asyncio
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final, NamedTuple

from sagaproof._inject.actor import Actor, ActorState
from sagaproof._inject.attempts import AttemptCalls, current_attempt
from sagaproof._inject.delivery_faults import Deliveries, LateError
from sagaproof._inject.injector import Injector, require_applicable
from sagaproof._inject.live import Live
from sagaproof._inject.refusals import PROGRAMMING_ERRORS, blames_request
from sagaproof._inject.reply import Admission, Delay, Reply, service_reply, without_response
from sagaproof._inject.response_faults import faulty_reply
from sagaproof._inject.retriers import Retriers
from sagaproof._inject.scheduler import Scheduler
from sagaproof._inject.siblings import Siblings
from sagaproof._inject.storage_faults import NO_HOOKS, Store, Write
from sagaproof._model.certainty import IS_FINAL
from sagaproof._model.claim import Claim
from sagaproof._model.event import Applied, Called, Choice, Relayed, Responded
from sagaproof._model.fault import ACTIVITY, Application, Fault, Lands, Observed
from sagaproof._model.fault_table import FAULTS, HELD
from sagaproof._model.operation import Operation
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._sandbox.call_sites import caller_places, caller_site, site_of
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._world.delivery import Delivery
from sagaproof._world.keys import LIFETIME_S
from sagaproof._world.system import System
from sagaproof._world.world import World
from sagaproof.errors import UsageError, suggest

LATENCY_S: Final = 0.01
"""The duration of each call, in virtual time."""

DEFAULT_TIMEOUT_S: Final = 60.0
"""How long a caller without a timeout waits for a response that never comes."""

_FRAMES_TO_CALLER: Final = 4
"""The frames up to the calling code: `_log_attempt`, `_admit`, `call` or `admit`, and the interceptor."""

_STACK_RESERVE: Final = 120
"""The frames that a call needs below the gate, and the saga to get to its next call."""

_SHALLOW_CALLS: Final = 12
"""The stack is checked only after this many calls, since most runs have fewer and cannot have filled it."""

_CANCEL_ITERATIONS: Final = 4
"""How many loop iterations a cancellation may need to get from the saga to one of its tasks."""


class Hooks(NamedTuple):
    """Callbacks from a run to the code that supervises it."""

    delay: Delay | None = None
    on_call: Callable[[Phase, Operation], None] | None = None
    on_pause: Callable[[Point], None] | None = None
    on_death: Callable[[], None] | None = None
    after_turn: Callable[[], None] | None = None
    read_claim: Callable[[Any], Claim | None] | None = None
    live: Live | None = None
    together: Callable[[Sequence[Any], int | None], Any] | None = None
    set_up: Callable[[], AbstractContextManager[None]] = nullcontext
    note: Callable[[str, str], None] = lambda _text, _gap: None
    usual_troubles: Callable[[str], Counter[int] | None] = lambda _tool: None


_NO_HOOKS: Final = Hooks()


class GateState(NamedTuple):
    """The state of a `Gate`, for transfer to another operating system process."""

    actor: ActorState
    injector: Injector
    deliveries: Deliveries
    has_faults: bool
    arrivals: int
    closed: str
    mock_errors: list[str]


class Gate:
    """All calls and durable writes of one run pass through here."""

    def __init__(
        self,
        world: World,
        plan: Plan = EMPTY,
        *,
        hooks: Hooks = _NO_HOOKS,
        calls_max: int = 500,
    ) -> None:
        self.world = world
        self.plan = plan
        self.hooks = hooks
        self.scheduler = Scheduler(world, self.choose, self.close)
        self.actor = Actor(
            world, self._fault_at, self.scheduler, on_death=hooks.on_death, read_claim=hooks.read_claim
        )
        self.closed = ""
        """Why no further call is accepted."""
        self.mock_errors: list[str] = []
        """Exceptions of mocks and wrapped functions that look like programming errors."""
        self._calls_max = calls_max
        self._injector = Injector(plan)
        self._has_faults = bool(plan) or hooks.live is not None
        self._early = {injection.point for injection in plan if FAULTS[injection.fault].is_early}
        """The points of the events that are delivered early: before a response or a commit."""
        self._arrivals = 0
        self._resolving = 0
        """The depth of `resolve`. A mock or a wrapped function that it runs may call the gate again."""
        self._deliveries = Deliveries(world)
        self._retriers = Retriers()
        self._siblings = Siblings()
        self._lock = threading.RLock()

    @property
    def injected(self) -> dict[Injection, int]:
        """How many attempts each planned fault has hit so far."""
        return self._injector.hits

    @property
    def late_errors(self) -> list[LateError]:
        """The exceptions that the user's code raised when a late call arrived."""
        return self._deliveries.errors

    # Calls

    def call(
        self, system: System, delivery: Delivery, timeout_s: float | None = None, *, blocks: bool = False
    ) -> Reply:
        """Admit, resolve and reply without releasing the lock, unless the caller has to wait."""
        _refuse_finalizer(delivery)
        if self.world.watch is not None:
            self.world.watch.refuse_call(f"{system.name}.{delivery.operation}")
        self.step()
        self._deliver_events()
        with self._lock:
            admission = self._admit(system, delivery, timeout_s)
            reply = self._resolve(admission)
            # A delay, a hold and the handler of an early event let other threads run, which need the lock.
            must_wait = reply.wait_s or admission.is_held or self._early
            if not must_wait:
                reply = self._reply(admission, reply, blocks=blocks)
        if must_wait:
            return self.reply(admission, reply, blocks=blocks)
        self._yield_to_others(admission)
        return reply

    def admit(
        self, system: System, delivery: Delivery, timeout_s: float | None = None, *, awaits: bool = False
    ) -> Admission:
        """Log the arrival of a call, and find its logical call and its fault.

        A caller that `awaits` its response has to await `step_async` first.
        """
        _refuse_finalizer(delivery)
        if self.world.watch is not None:
            self.world.watch.refuse_call(f"{system.name}.{delivery.operation}")
        if not awaits:
            self.step()
        self._deliver_events()
        with self._lock:
            admission = self._admit(system, delivery, timeout_s)
        if awaits and admission.fault is not None:  # only a fault makes a caller wait
            return admission._replace(awaits=True)
        return admission

    def admit_commit(self, system: System, delivery: Delivery) -> Admission:
        """Like `admit`, for a commit that has made its `step`. Only early events are delivered before it."""
        self._deliver_early(at_commit=True)
        with self._lock:
            return self._admit(system, delivery, None)

    def resolve(self, admission: Admission, *, user_code: bool = False) -> Reply:
        """Apply a call as its fault says. With `user_code`, an exception is logged as a failed call."""
        with self._lock:
            self._resolving += 1
            try:
                return self._resolve(admission)
            except Exception as error:
                if user_code:
                    self._log_exception(admission, error)
                raise
            finally:
                self._resolving -= 1

    def reply(self, admission: Admission, reply: Reply, *, blocks: bool = False) -> Reply:
        """Log and return what a caller receives that does not await its response.

        A caller that `blocks` its thread cannot be cancelled during the call.
        """
        self._deliver_early()
        if reply.wait_s and not admission.awaits and self.hooks.delay is not None:
            self.hooks.delay.block(reply.wait_s)
        elif admission.is_held and not self._resolving and self.hooks.delay is not None:
            is_wanted = self.hooks.delay.hold_thread(admission.timeout_s or DEFAULT_TIMEOUT_S, self.world.log)
            if not is_wanted:  # the task in `to_thread` was cancelled, so only the thread gets the response
                self.actor.process.raise_if_dead()
                return reply
        with self._lock:
            reply = self._reply(admission, reply, blocks=blocks)
        self._yield_to_others(admission)
        return reply

    async def reply_async(self, admission: Admission, reply: Reply) -> Reply:
        """Let parallel calls arrive, then log and return what the caller receives.

        Raises `CancelledError` if the saga is cancelled during this call, unless the call is shielded.
        """
        if self._early:
            await bridged(self._deliver_early)
        if reply.learnt is Observed.CANCELLED:
            reply = await self._cancel_at_await(admission, reply)
        elif reply.wait_s and self.hooks.delay is not None:
            try:
                await self.hooks.delay.wait(reply.wait_s)
            except asyncio.CancelledError:  # the caller's own deadline has passed
                with self._lock:
                    self._log_reply(without_response(reply)._replace(learnt=Observed.TIMEOUT))
                raise
        elif admission.is_held and self.hooks.delay is not None:
            await self.hooks.delay.hold(admission.timeout_s or DEFAULT_TIMEOUT_S)
        else:
            await asyncio.sleep(0)
        with self._lock:
            self._finish(admission, reply)
        self._yield_to_others(admission)
        return reply

    def note_raised(self, call: int, error: Exception) -> None:
        """Record the exception that a driver raises for the last response to a call."""
        with self._lock:
            log = self.world.log
            for position in reversed(range(len(log))):
                event = log[position]
                if isinstance(event, Responded) and event.call == call:
                    log[position] = event._replace(raised=str(error))
                    return

    def count_unrouted(self) -> None:
        """Count a request that matches no operation, so that an endless retry of it is stopped too."""
        with self._lock:
            self._count_arrival()

    def begin_attempt(self, activity: str) -> AttemptCalls:
        """Attribute the calls of the current task to a new attempt of an activity."""
        attempt = AttemptCalls(activity, self.world, self.actor.process, self._injector.end_lasting)
        current_attempt.set(attempt)
        self.actor.process.bind_context()
        return attempt

    # Schedules and redeliveries

    def step(self) -> None:
        """Let another saga run first if the plan says so. Precedes each call, write and statement."""
        if self.scheduler.is_active and not self._resolving:  # what a backend does is part of its call
            self.scheduler.step()

    async def step_async(self) -> None:
        """Like `step`, for a caller in an event loop."""
        if self.scheduler.is_active:
            await bridged(self.step)

    def choose(self, point: Point, option: str, preempts: bool = False) -> bool:  # noqa: FBT001, FBT002
        """Log a choice, and return whether the plan takes its option."""
        is_taken = self._has_faults and self._injector.takes(point, option)
        taken, site = None, ""
        if is_taken:
            taken = option
            if preempts:
                site = caller_site()
        # A choice that is not taken is logged too: that is how the search learns of it.
        self.world.log.append(Choice(self.world.clock.elapsed, point, option, taken, preempts, site))
        return is_taken

    # The model of an agent

    def relay(self, operation: Operation, since: int) -> bool:
        """Pass the results of a turn on to the model, and return whether they arrive.

        The turn began at position `since` of the log. If it wrote nothing, there is no point for a fault.
        """
        with self._lock:
            self.actor.process.raise_if_dead()
            log = self.world.log
            if not any(isinstance(event, Applied) for event in log[since:]):
                return True
            earlier = (event.point.operation for event in log if isinstance(event, Relayed))
            number = 1 + sum(name == operation.full for name in earlier)
            point = Point(operation.full, number, restart=self.actor.process.restarts)
            fault = self._fault_at(point)
            log.append(Relayed(self.world.clock.elapsed, point, None if fault is None else fault.name))
            return fault is None

    def relay_again(self) -> bool:
        """Repeat the relay that has just failed, and return whether its fault has ended."""
        with self._lock:
            failed = next(event for event in reversed(self.world.log) if isinstance(event, Relayed))
            if not self._injector.hits_again(failed.point):
                return True
            self._count_arrival()  # which stops an endless retry
            return False

    # Durable writes

    def begin_write(self, operation: Operation, record: object, store: Store = NO_HOOKS) -> Write:
        """Find the point and the fault of a write to one of the saga's own stores."""
        self.step()
        with self._lock:
            self._count_arrival()
            point = self.actor.storage.next_point(operation)
            fault = self._fault_at(point)
            before = None
            if fault is not None and fault.harm is not None:
                before = store.before()  # to damage a record, the store needs its state before the write
            write = Write(point, record, fault, caller_site(), store, before)
        # Another process runs during the pause, and its calls need the lock.
        if fault is not None and fault.pauses and self.hooks.on_pause is not None:
            self.hooks.on_pause(point)
        return write

    def end_write(self, write: Write, *, stored: bool) -> None:
        """Log a write. Raises `ProcessDied` or the store's error if its fault says so."""
        with self._lock:
            self.actor.storage.after_write(write, stored=stored)

    # Control of the run

    def end_set_up(self) -> None:
        """Start the saga after a set-up without faults: forget the calls so far, and enable the faults."""
        self.world.end_set_up()
        self.actor.forget_calls()
        self._retriers.forget()
        self._siblings = Siblings()
        self._arrivals = 0
        self._has_faults = bool(self.plan) or self.hooks.live is not None

    def disable_faults(self) -> None:
        """Inject no more faults."""
        self._has_faults = False

    def deliver_late_calls(self) -> None:
        """Deliver all delayed calls now, in the order in which they were sent."""
        with self._lock:
            self._deliveries.deliver_delayed(None)

    def advance_time(self, seconds: float) -> None:
        """Advance the clock. Delayed calls arrive first if idempotency keys would expire meanwhile."""
        with self._lock:
            if self.world.clock.elapsed + seconds >= LIFETIME_S:
                self._deliveries.deliver_delayed_requests()
            self.world.clock.elapsed += seconds

    def close(self, why: str) -> None:
        """Stop any code that makes another call, with this reason."""
        self.closed = why
        self._retriers.forget()

    def pending(self, *, repeats: bool) -> Hashable:
        """Describe what will still affect the run: delayed deliveries, lasting faults and open calls.

        `repeats` says that the agent may request the same again, perhaps with another key.
        """
        actor = self.actor
        lasting = self._injector.lasting(actor.calls.all)
        in_flight = (self._deliveries.pending(), actor.events.pending())
        return (in_flight, lasting, actor.calls.open(keyed_too=repeats), actor.escalation_failed)

    def export(self) -> GateState:
        """Return the state for the next process."""
        return GateState(
            actor=self.actor.export(),
            injector=self._injector,
            deliveries=self._deliveries,
            has_faults=self._has_faults,
            arrivals=self._arrivals,
            closed=self.closed,
            mock_errors=self.mock_errors,
        )

    def restore(self, state: GateState) -> None:
        """Continue from the state that another process exported."""
        self.actor.restore(state.actor)
        self._injector, self._deliveries = state.injector, state.deliveries
        self._has_faults, self._arrivals = state.has_faults, state.arrivals
        self.closed, self.mock_errors = state.closed, state.mock_errors

    # Admission

    def _deliver_events(self) -> None:
        """Deliver due events. The lock is not held for that, because handlers may wait."""
        with self._lock:
            self.world.catch_up()
        if self.world.outbox and not self.closed:
            self.actor.process.raise_if_dead()
            self.actor.events.deliver_before_call()

    def _deliver_early(self, *, at_commit: bool = False) -> None:
        if self._early and self._has_faults and not self.closed and not self._resolving:
            self.actor.events.deliver_early(self._early, at_commit=at_commit)
            self.actor.process.raise_if_dead()

    def _count_arrival(self) -> None:
        if self.closed:
            raise SagaStopped(self.closed)
        self.actor.process.raise_if_dead()
        self._arrivals += 1
        if self._arrivals > self._calls_max:
            # The gate stays closed, in case the saga catches the exception and goes on calling.
            self.closed = f"made more than {self._calls_max} calls"
            raise SagaStopped(self.closed)
        if self._arrivals > _SHALLOW_CALLS and not _has_stack_for(_STACK_RESERVE):
            # An overflow inside a fake or a mock would look like their failure.
            self.closed = "made calls recursively until the stack was full"
            raise SagaStopped(self.closed)

    def _admit(self, system: System, delivery: Delivery, timeout_s: float | None) -> Admission:
        self._count_arrival()
        try:
            return self._log_attempt(system, delivery, timeout_s)
        except BaseException:
            # The saga may catch it and go on, and then no number may be missing from the history.
            self.actor.calls.forget_unlogged(self.world.log)
            raise

    def _operation_of(self, system: System, delivery: Delivery) -> Operation:
        operation = self.world.operations.get(f"{system.name}.{delivery.operation}")
        if operation is None:
            raise UsageError(
                f"{system.name} has no operation {delivery.operation!r}",
                advice=suggest(delivery.operation, system.operations()),
            )
        if operation.shown_name:  # a REST fake declares it only now, after the plan was parsed
            self.plan = self._injector.respell(operation)
        return operation

    def _log_attempt(self, system: System, delivery: Delivery, timeout_s: float | None) -> Admission:
        if self._deliveries:
            self._deliveries.deliver_delayed(Lands.NEXT_CALL)
        world, restarts = self.world, self.actor.process.restarts
        clock = world.clock
        operation = self._operation_of(system, delivery)
        saga = self.scheduler.saga()
        logical = self.actor.calls.identify(operation, delivery, world, restarts, saga)
        point = Point(operation.full, logical.n, logical.attempts, restarts)
        fault = None
        if self._has_faults:
            fault = self._injector.fault_at(point, operation, logical, clock.elapsed)
        places = caller_places(_FRAMES_TO_CALLER)
        site, callers = site_of(places), places[2:]
        activity = ""
        attempt = current_attempt.get()
        if attempt is not None:
            attempt.note_call(logical, fault)
            if attempt.site:
                site, callers = attempt.site, ()
            activity = attempt.activity
        args = delivery.args
        if delivery.target_key is not None:
            args = {"by_key": delivery.target_key}
        # An engine runs activities in tasks of its own, which say nothing about their order.
        beside = () if attempt is not None else self._siblings.beside(point, saga)
        called = Called(
            clock.elapsed,
            logical.index,
            point,
            logical.phase,
            args,
            delivery.key,
            logical.undoes,
            site,
            None if fault is None else fault.name,
            delivery.over_http,
            logical.overtaken,
            world.uncommitted(saga),
            self._retriers.identify(logical, delivery, restarts, _FRAMES_TO_CALLER),
            delivery.credentials,
            self.actor.calls.requested.tool_on_stack(),
            activity,
            callers=callers,
            resembles=logical.resembles,
            sets=delivery.sets,
            beside=beside,
            cancelled=self._siblings.cancelled(beside, saga),
            formerly=delivery.formerly,
        )
        # A live run chooses its fault by the event, so that has to be built first.
        if fault is None and self._adds_fault(point, called):
            fault = self._injector.fault_at(point, operation, logical, clock.elapsed)
            called = called._replace(fault=None if fault is None else fault.name)
        if self._has_faults and operation.is_commit:
            called = self._injector.at_commit(called, logical, delivery.request, world.log)
            fault = None if called.fault is None else FAULTS[called.fault]
        world.log.append(called)
        is_held = self._has_faults and self._injector.takes(point, HELD)
        if is_held:
            world.log.append(Choice(clock.elapsed, point, HELD, HELD))
        clock.elapsed += LATENCY_S + clock.lag
        if self.hooks.on_call is not None:
            self.hooks.on_call(logical.phase, operation)
        return Admission(system, delivery, operation, logical, point, fault, timeout_s, is_held=is_held)

    def _fault_at(self, point: Point) -> Fault | None:
        """Return the fault of a point that is no call."""
        if not self._has_faults:
            return None
        fault = self._injector.fault_at_write(point)
        if fault is None and self._adds_fault(point, None):
            fault = self._injector.fault_at_write(point)
        if fault is not None:
            require_applicable(fault, point, self.world.operations[point.operation])
        return fault

    def _adds_fault(self, point: Point, called: Called | None) -> bool:
        """Let a live run add a fault at this point to the plan, and return whether it did."""
        live = self.hooks.live
        if live is None or not self._has_faults:
            return False
        injection = live.injection_at(point, called)
        if injection is None:
            return False
        self.plan = self.plan.plus(injection)
        self._injector.add(injection)
        return True

    # Resolution

    def _resolve(self, admission: Admission) -> Reply:
        if admission.fault is not None:
            reply = self._resolve_with_fault(admission.fault, admission)
        else:
            logical = admission.logical
            handled = self.world.deliver(admission.system, admission.delivery, logical.index, logical.undoes)
            reply = service_reply(admission, handled)
        self.actor.storage.after_call(admission.operation, admission.point)
        return reply

    def _resolve_with_fault(self, fault: Fault, admission: Admission) -> Reply:
        try:
            require_applicable(
                fault, admission.point, admission.operation, over_http=admission.delivery.over_http
            )
        except UsageError as error:  # the code under test may catch it
            self.world.error = self.world.error or error
            raise
        # A fault has two independent halves: what reaches the service, and what the caller observes. The
        # service comes first, so that a crash after a call leaves its effect. `handled` is None if the
        # service has not seen the request.
        handled = self._deliveries.apply(fault, admission)
        if fault.outlasts_key:
            # No request is in flight for longer than its key lives. No saga could be safe against that.
            self._deliveries.deliver_delayed_requests()
        if fault.learnt is Observed.DEATH:
            self.actor.storage.crash(admission.point)
        if fault.family == ACTIVITY and handled is not None and (attempt := current_attempt.get()):
            attempt.cut_off()  # the attempt gets its response, and the workflow the timeout
            return service_reply(admission, handled)
        wait_s = self._delay_response(fault, admission)
        if fault.learnt is Observed.CANCELLED and handled is not None:
            # Keep the service's response, because the call may turn out to be shielded.
            return service_reply(admission, handled)._replace(learnt=Observed.CANCELLED)
        return faulty_reply(fault, admission, handled, self.world)._replace(wait_s=wait_s)

    def _delay_response(self, fault: Fault, admission: Admission) -> float:
        """Advance the clock for a slow or missing response, or return how long its caller has to await it."""
        clock = self.world.clock
        clock.skew += fault.jump_s
        if not fault.delays:
            return 0.0
        # `_admit` has already advanced the clock by the latency.
        wait_s = max(0.0, (admission.timeout_s or DEFAULT_TIMEOUT_S) - LATENCY_S)
        if fault.slow:  # the response arrives just before the timeout
            wait_s = max(0.0, wait_s - LATENCY_S)
        if fault.outlasts_key:
            wait_s = max(wait_s, admission.system.key_lifetime_s + 1.0)
        elif self.hooks.delay is not None and (admission.awaits or self.hooks.delay.is_awaited_thread()):
            return wait_s  # a jump of the clock would pass over deadlines such as `asyncio.timeout`
        clock.elapsed += wait_s
        return 0.0

    def _log_exception(self, admission: Admission, error: Exception) -> None:
        """Log that the called code raised, with no known effect."""
        if isinstance(error, PROGRAMMING_ERRORS):
            place = traceback.extract_tb(error.__traceback__)[-1]
            self.mock_errors.append(
                f"{admission.operation.full} raised {type(error).__name__}: {error} at "
                f"{place.filename}:{place.lineno}, which counts as a failed call. Check the mock"
            )
        body: dict[str, Any] = {"error": {"code": type(error).__name__, "message": str(error)}}
        if admission.operation.undoes and blames_request(error):
            body[IS_FINAL] = True
        at, call = self.world.clock.elapsed, admission.logical.index
        self.world.log.append(
            Responded(at, call, admission.point, ok=False, learnt="raised", status=None, body=body)
        )

    # Replies

    def _reply(self, admission: Admission, reply: Reply, *, blocks: bool) -> Reply:
        if reply.learnt is Observed.CANCELLED:
            if not blocks and self.actor.is_root_caller():
                reply = without_response(reply)
            else:  # the saga notices the cancellation at its next await
                self.actor.cancel()
                reply = self._uncancelled(admission, reply)
        self._finish(admission, reply)
        return reply

    async def _cancel_at_await(self, admission: Admission, reply: Reply) -> Reply:
        self.actor.cancel()
        try:
            for _ in range(_CANCEL_ITERATIONS):
                await asyncio.sleep(0)
        except asyncio.CancelledError:
            with self._lock:
                self._finish(admission, without_response(reply))
            raise
        # The cancellation did not arrive: the call is shielded, or is in a task that was not cancelled.
        is_skipped = admission.fault is not None and admission.fault.applied is Application.NO
        if is_skipped and "immediate" in self.world.operations[admission.point.operation].traits:
            raise asyncio.CancelledError  # only the interceptor can run an async callable
        return self._uncancelled(admission, reply)

    def _uncancelled(self, admission: Admission, reply: Reply) -> Reply:
        """Return the reply for a caller that the cancellation of the saga did not reach."""
        if admission.fault is not None and admission.fault.applied is Application.NO:
            # The request was held back for the cancellation, so it still has to be sent.
            return self.resolve(admission._replace(fault=None))
        return reply._replace(learnt=Observed.ANSWER if reply.ok else Observed.STATUS)

    def _finish(self, admission: Admission, reply: Reply) -> None:
        self._log_reply(reply)
        if admission.fault is not None and admission.fault.cancels_next:
            self.actor.cancel()

    def _log_reply(self, reply: Reply) -> None:
        """Log what the caller receives. Calls that were delayed until an undo arrive after this."""
        world, actor = self.world, self.actor
        actor.process.raise_if_dead()
        call, point, phase, observed, ok, status, body, _, _, _, _, _ = reply
        response = Responded(world.clock.elapsed, call, point, ok, observed.value, status, body)
        if (attempt := current_attempt.get()) is not None:
            response = attempt.as_saga_learns(response)
        if response.ok:
            actor.calls.mark_succeeded(call)
        elif phase is Phase.ESCALATE:
            actor.escalation_failed = True
        world.log.append(response)
        # This is the worst moment for a late request: the saga believes that it has cleaned up.
        if phase is Phase.UNDO and self._deliveries:
            self._deliveries.deliver_delayed(Lands.UNDO)
        if world.outbox:
            actor.events.deliver_soon()

    def _yield_to_others(self, admission: Admission) -> None:
        """Let another process or other threads act before the caller continues, if its fault says so."""
        fault, hooks = admission.fault, self.hooks
        if fault is None:
            return
        if fault.pauses and hooks.on_pause is not None:
            hooks.on_pause(admission.point)
        elif fault.delays and not admission.awaits and hooks.delay is not None:
            hooks.delay.give_way()


def _refuse_finalizer(delivery: Delivery) -> None:
    if is_finalizing():
        msg = f"{delivery.operation}: a call from a finalizer during a garbage collection is part of no run"
        raise ConnectionRefusedError(msg)


def _has_stack_for(frames: int) -> bool:
    """Try it out, because calls through C and greenlets count towards the limit without a visible frame."""
    try:
        return frames == 0 or _has_stack_for(frames - 1)
    except RecursionError:
        return False
