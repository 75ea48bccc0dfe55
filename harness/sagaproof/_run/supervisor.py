"""Run the processes of one saga: start it, restart it after each crash, and wait until the world is quiet."""

import asyncio
import copy
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass
from typing import Any, Final

from sagaproof._drivers.protocol import Driver, engine_of
from sagaproof._drivers.reported_outcome import read_claim
from sagaproof._drivers.steps import finish_sync
from sagaproof._inject.gate import Gate, Hooks
from sagaproof._model.certainty import is_definite
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.event import Applied, Called, Ended, Event, Redelivered, Responded, Slept, StoreWrite
from sagaproof._model.fault_table import REDELIVERED
from sagaproof._model.mentions import mentions, words_of
from sagaproof._model.plan import Plan
from sagaproof._model.point import Point
from sagaproof._model.script import Script
from sagaproof._run.crash.real_crash import RealCrash
from sagaproof._run.crash.restart_state import restart_state
from sagaproof._run.drive import ReadClaim, drive, drive_after_crash, drive_again, recover_only
from sagaproof._run.environment import Environment
from sagaproof._run.together import together
from sagaproof._sandbox.asyncio_compat import outside_loop
from sagaproof._sandbox.greenlet_bridge import is_bridged
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._sandbox.virtual_loop import LoopReport, run_async, run_on_current_loop

Steps = Coroutine[Any, Any, Ending]

REQUEST_END: Final = Point("request.end", 1)
_DELIVERIES_MAX: Final = 4

_PRECEDENCE: Final = {None: 3, Claim.COMPLETED: 2, Claim.ESCALATED: 1}
"""Of the outcomes of several deliveries the highest counts, and otherwise the first. None is a hang."""


@dataclass(slots=True)
class _Instance:
    """A running instance of the saga. `successor` is the ending of one that took over during its pause."""

    driver: Driver
    successor: Ending | None = None


class Supervisor:
    """Runs one script under one plan, and creates the gate for that run.

    With `real`, each process of the saga is forked, and a crash kills it.
    """

    def __init__(
        self,
        environment: Environment,
        driver: Driver,
        script: Script,
        plan: Plan,
        *,
        claim: ReadClaim,
        hooks: Hooks,
        real: RealCrash | None,
    ) -> None:
        self._env = environment
        self._world = environment.world
        self._driver = driver
        self._script = script
        self._claim = claim
        self._real = real
        self._instance = _Instance(driver)
        hooks = hooks._replace(
            delay=environment.delay,
            on_pause=self._pause,
            on_death=environment.simulate_death if real is None else real.kill,
            read_claim=self._claim_of_handler,
            together=self._together,
            set_up=environment.preparing_agent,
            note=environment.note,
        )
        self.gate = Gate(self._world.state, plan, hooks=hooks, calls_max=environment.limits.calls_max)
        self._actor = self.gate.actor
        self._redelivers = getattr(driver, "redeliver", None) is not None
        self._recovers = getattr(driver, "recovers", driver.restarts)
        self.gate.scheduler.on_thread_end = environment.databases.end_thread

    def run(self) -> None:
        """Run the saga to its end, through any number of crashes, and close the gate."""
        if self._redelivers:
            self._actor.events.keep_handlers()
        self._spawn(self._run_process)
        while self._actor.process.dead:
            self._spawn(self._restart)
        if self._needs_final_recovery():
            self.gate.disable_faults()
            self._actor.process.restart(self._env.threads_left, at_rest=True)
            self._spawn(self._recover_at_rest)
        self.gate.close("called after its run had ended")

    def _spawn(self, process: Callable[[], None]) -> None:
        if self._real is None:
            process()
        else:
            self._real.fork(self.gate, process)

    def _restart(self) -> None:
        process, state = self._actor.process, self._world.state
        if not self._recovers:
            state.log.append(Redelivered(state.clock.elapsed, None))
        process.restart(self._env.threads_left, on_disk=self._effects_on_disk())
        process.restart_state = restart_state(self.gate, self._env.stored, repeats=self._script.repeats)
        self._run_process(drive_after_crash)

    def _effects_on_disk(self) -> tuple[int, ...]:
        """Return the effects that the saga has recorded in files whose writes the harness does not see."""
        log = self._world.state.log
        if any(isinstance(event, StoreWrite) for event in log):
            return ()
        files = (self._world.path / name for name, _ in self._world.files())
        words = words_of([file.read_bytes().decode(errors="replace") for file in files])
        applied = (event.effect for event in log if isinstance(event, Applied))
        return tuple(effect.id for effect in applied if mentions(words, effect.ref))

    def _run_process(self, begin: Callable[..., Steps] = drive) -> None:
        """Run one process until it dies, or until it ends and has received its late calls and events."""
        actor, state = self._actor, self._world.state
        self._instance = _Instance(self._driver)
        ending = self._in_environment(begin(self._driver, self._world, self._script, self._claim))
        if actor.process.was_paused:
            actor.process.restart_state = None  # the memory of a paused process is unknown
        if actor.process.dead:
            return
        actor.storage.lose_unsynced()
        if self._dies_of_store_error(ending):
            return
        ending = self._instance.successor or ending
        if self._is_redelivered(ending):
            state.log.append(Redelivered(state.clock.elapsed, ending))
            actor.process.restart(self._env.threads_left)
            self._run_process(drive_again)
            return
        best = self._of_all_deliveries(ending)
        state.log.append(Ended(state.clock.elapsed, best, None if best is ending else ending))
        actor.events.mark_end()
        self._deliver_late()

    def _is_redelivered(self, ending: Ending) -> bool:
        """Return whether a request is delivered again: after a transient failure, or once by the plan."""
        if not self._redelivers or ending.how in {"hung", "failed-assertion"}:
            return False
        log = self._world.state.log
        earlier = [at for at, event in enumerate(log) if isinstance(event, Redelivered)]
        is_repeated = ending.claim is Claim.RAISED and getattr(self._driver, "repeats_failures", True)
        if is_repeated and _may_succeed_later(log[max(earlier, default=0) :]):
            return len(earlier) + 1 < _DELIVERIES_MAX
        if earlier:
            return False
        return self.gate.choose(REQUEST_END, REDELIVERED)

    def _of_all_deliveries(self, last: Ending) -> Ending:
        if not self._redelivers:
            return last
        earlier = [one.ending for one in self._world.state.log if isinstance(one, Redelivered) and one.ending]
        return max([*earlier, last], key=lambda ending: _PRECEDENCE.get(ending.claim, 0))

    def _together(self, sagas: Sequence[Any], preemptions: int | None) -> Any:
        self._redelivers = False
        return together(self.gate, self._claim, sagas, preemptions)

    def _dies_of_store_error(self, ending: Ending) -> bool:
        """Mark the process dead if an error of its store ended it, since it would be restarted."""
        process, at = self._actor.process, self._actor.storage.error_at
        if (
            not self._driver.restarts
            or ending.how != "raised"
            or at is None
            or at.restart != process.restarts
        ):
            return False
        process.mark_dead(at)
        return True

    def _needs_final_recovery(self) -> bool:
        if not getattr(self._driver, "recovers_at_rest", True):
            return False
        actor = self._actor
        has_store_failed = actor.storage.was_damaged or actor.storage.error_at is not None
        return self._recovers and bool(actor.process.restarts or actor.escalation_failed or has_store_failed)

    def _recover_at_rest(self) -> None:
        """Run the recovery once more, without faults. At most an unsent escalation should be left."""
        ending = self._in_environment(recover_only(self._driver, self._world))
        if ending.how != "returned" and not self._actor.storage.was_damaged:
            why = next((f"{error.type}: {error.text}" for error in ending.errors), ending.where)
            self._env.note(f"recovery of a finished saga did not return ({ending.how}: {why})")
        self._deliver_late()

    def _deliver_late(self) -> None:
        """Deliver late calls and events. The calls that handlers make get no faults."""
        gate = self.gate
        gate.deliver_late_calls()
        if gate.closed or not self._actor.events.has_pending():
            return
        gate.disable_faults()
        ending = self._in_environment(self._late_events())
        if ending.how == "hung":
            self._env.note(f"a finished saga received an event and did not stop: {ending.where}")
        gate.deliver_late_calls()

    async def _late_events(self) -> Ending:
        await self._actor.events.deliver_late()
        return Ending("returned", None)

    def _claim_of_handler(self, result: Any) -> Claim | None:
        """Return the outcome that an event handler reports, if its return value is one."""
        if result is None:
            return None
        try:
            return read_claim(result, self._claim)
        except Exception:  # noqa: BLE001  # the user's claim= may not know what handlers return
            return None

    # Process pauses

    def _pause(self, point: Point) -> None:
        """Pause the process while another one takes its saga over and runs to the end.

        This models a pause that outlasts a lease, and two workers that were given the same saga.
        """
        paused, process, log = self._instance, self._actor.process, self._world.state.log
        logged = len(log)
        process.pause(point)
        process.restart()
        with outside_loop(), self._actor.events.in_another_process():
            # The new process shares neither the driver's state nor context variables with the paused one.
            ending = Context().run(self._run_successor, copy.copy(paused.driver))
        self._instance = paused
        process.resume()
        if any(
            isinstance(event, Called | StoreWrite) for event in log[logged:]
        ):  # else it found nothing to do
            paused.successor = ending

    def _run_successor(self, driver: Driver) -> Ending:
        """Run a process, and its restarts, inside the environment of a paused one."""
        while True:
            self._instance = instance = _Instance(driver)
            ending = self._execute(
                drive_after_crash(driver, self._world, self._script, self._claim), LoopReport()
            )
            if not self._actor.process.dead and not self._dies_of_store_error(ending):
                return instance.successor or ending
            self._env.dead_process.clean_up()
            self._actor.process.restart()

    # Running the code of one process

    def _in_environment(self, steps: Steps) -> Ending:
        """Run `steps` in virtual time and under the watchdog. The result is void if the process dies."""
        process = self._actor.process
        loop = LoopReport() if self._driver.asynchronous else None
        self._env.begin(self._on_sleep, self._on_idle, anew=process.restarts == 0)
        try:
            return self._execute(steps, loop)
        finally:
            self.gate.scheduler.stop(ProcessDied())
            self._env.end(loop, died=process.dead)

    def _execute(self, steps: Steps, loop: LoopReport | None) -> Ending:
        try:
            if not self._driver.asynchronous:
                ending = finish_sync(steps)
                finish_sync(self._actor.events.drain())
                return ending
            if is_bridged():
                return run_on_current_loop(self._root_task(steps), loop or LoopReport())
            return run_async(
                self._root_task(steps),
                self._world.clock,
                self._on_sleep,
                seconds_max=self._env.limits.virtual_s_max,
                report=loop,
                on_stop=lambda stop: None if self._actor.process.dead else self.gate.close(stop.why),
            )
        except SagaStopped as stop:
            return Ending("hung", None, where=stop.why)

    async def _root_task(self, steps: Steps) -> Ending:
        """Run an asynchronous saga, then wait for the tasks and event handlers that it leaves running."""
        gate, process = self.gate, self._actor.process
        older = asyncio.all_tasks()
        with self._actor.as_root_task():
            ending = await steps
        log = self._world.state.log  # the end of a set-up replaces it
        returned_at = len(log) if self._actor.closed_at is None else self._actor.closed_at
        with suppress(asyncio.CancelledError):  # a cancellation after the end has no effect
            await asyncio.sleep(0)
        # An engine's driver has waited for its activities. Other tasks are the test's and the worker's.
        if ending.how != "hung" and not engine_of(self._driver):
            await self._env.background_tasks.finish(
                older, lambda: process.dead or bool(gate.closed), is_fault_free=not gate.plan
            )
        if ending.how != "hung" and len(log) > returned_at:
            ending = ending._replace(background=returned_at)
        await self._actor.events.drain()
        return ending

    def _on_sleep(self, seconds: float) -> None:
        self._actor.process.raise_if_dead()
        state = self._world.state
        if not self._env.delay.is_due():
            state.log.append(Slept(state.clock.elapsed, seconds))
        if self.gate.scheduler.is_active:
            self.gate.scheduler.slept()
        if not self._driver.asynchronous:
            self._actor.events.deliver_while_waiting()

    def _on_idle(self, loop: object, has_timer: bool) -> bool:  # noqa: FBT001  # a callback
        """Before an event loop waits, let another saga run, or deliver an event that was held back."""
        scheduler = self.gate.scheduler
        if scheduler.is_active and scheduler.idle(loop, has_timer=has_timer):
            return True
        is_waiting = self._driver.asynchronous and self._actor.is_root_loop(loop) and not self.gate.closed
        return is_waiting and self._actor.events.deliver_while_waiting()


def _may_succeed_later(delivery: Sequence[Event]) -> bool:
    """Whether a call of a delivery failed, and none was rejected for good."""
    failures = [event for event in delivery if isinstance(event, Responded) and not event.ok]
    return bool(failures) and not any(is_definite(one) and one.status not in {None, 429} for one in failures)
