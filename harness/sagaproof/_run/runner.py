"""Run a script under a plan in a fresh world, and return the history."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Final, Self

from sagaproof._drivers.existing_test import HostedTest
from sagaproof._drivers.protocol import Driver
from sagaproof._inject.events import NO_SENDER
from sagaproof._inject.gate import Hooks
from sagaproof._inject.live import Live
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import AtPoint, HandlerReturned, Rested, Together
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.interleaving import serial_plans
from sagaproof._model.loops import has_repeated_write
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import Script
from sagaproof._model.updates.judge import judged
from sagaproof._run.control_runs import ControlRuns
from sagaproof._run.crash.real_crash import RealCrash
from sagaproof._run.drive import ReadClaim
from sagaproof._run.effective_script import FaultFreeRuns
from sagaproof._run.environment import Environment, Limits, Observer
from sagaproof._run.exception_classes import ExceptionClasses, PlanNotReached
from sagaproof._run.failed_items import FailedItems
from sagaproof._run.held_twins import HeldTwins
from sagaproof._run.invariants import Invariant, by_name, check_system_invariants, check_user_invariants
from sagaproof._run.late_errors import report_late_errors
from sagaproof._run.named_arguments import Fixtures, no_fixtures
from sagaproof._run.rollback_errors import rollback_error
from sagaproof._run.stale_conversation import StaleConversation, require_same_requests
from sagaproof._run.state_reader import StateFunction, watch_state
from sagaproof._run.supervisor import Supervisor
from sagaproof._run.unintercepted_writes import Bypasses
from sagaproof._run.unmodelled import UnmodelledRequests, note_parse_error
from sagaproof._run.usual_results import UsualResults
from sagaproof._sandbox.seeded_data import SeededData
from sagaproof._wire.vendor import NotModelled
from sagaproof.errors import NotInjected, SagaproofError, UsageError, suggest

__all__ = ["Limits", "Runner"]

_LIMITS: Final = Limits()
_OTHER_TIME_S: Final = 90_061.5
"""A day, an hour, a minute and a second and a half: every part of a timestamp changes."""


class Runner:
    """Makes the runs of one campaign. Interceptors and virtual time are active while it is entered.

    `invariants` are checked at the end of each run, `turn_invariants` after each turn of a script. With
    `real`, a crash kills a forked process. With `host`, each run takes place inside a fresh copy of a test.
    `state` and the invariants get their arguments from `fixtures`.
    """

    def __init__(
        self,
        world: WorldHandle,
        driver: Driver,
        *,
        claim: ReadClaim = None,
        invariants: Iterable[Invariant] = (),
        turn_invariants: Iterable[Invariant] = (),
        state: Callable[..., object] | None = None,
        fixtures: Fixtures = no_fixtures,
        limits: Limits = _LIMITS,
        hosts: Mapping[str, tuple[str, ...]] | None = None,
        allow_hosts: Iterable[str] = (),
        real: bool = False,
        host: HostedTest | None = None,
        observer: Observer | None = None,
    ) -> None:
        self.world = world
        self.driver = driver
        self.limits = limits
        self.runs = 0
        self.unmodelled: UnmodelledRequests | None = None
        """If this is set, `NotModelled` is not raised, but yields a history that `is_aborted`."""
        self._claim = claim
        self._invariants = tuple(by_name(one, fixtures) for one in invariants)
        self._turn_invariants = tuple(by_name(one, fixtures) for one in turn_invariants)
        self._state = None if state is None else StateFunction(state, fixtures, has_real_crashes=real)
        self._observer = observer
        self.env = Environment(world, limits, hosts, allow_hosts, observer)
        """What surrounds the runs. It has their notes and leaks."""
        self._fault_free_runs = FaultFreeRuns()
        self._usual_results = UsualResults()
        self._classes = ExceptionClasses()
        self._control_runs = ControlRuns(self.run, self._run_varied, self._classes.variant)
        self.failed_items = FailedItems(self.run)
        self._held_twins = HeldTwins(self.run)
        self._real = RealCrash(self.env) if real else None
        self._host = host
        self._test_data = SeededData()
        self._test_data.is_enabled = self.has_observed_services  # only samples show whether that works
        self._sampled: set[str] = set()
        self._probed: set[str] = set()
        self._repeatable_tools: set[str] = set()
        """The tools whose requests are known not to contain a new conversation id."""
        self._serial: dict[str, tuple[History, ...]] = {}
        """The serial runs of each script that calls `world.together`. They are made when first needed."""
        self._skew_s = self._lag_s = 0.0
        if real and self.env.databases.all:
            raise UsageError(
                'crash="real" does not work with database()',
                advice='Open connections do not survive a fork. Use crash="simulated".',
            )
        if real and (self.env.dispatcher.observed or (host is not None and host.is_strict)):
            raise UsageError(
                'crash="real" does not work with saga= or observed services',
                advice='The state of mocks would die with the process. Use crash="simulated".',
            )

    def __enter__(self) -> Self:
        self.env.__enter__()
        try:
            if self._host is not None:
                self._prepare(self._host)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.env.__exit__(*exc_info)

    def _prepare(self, host: HostedTest) -> None:
        __tracebackhide__ = True
        for system in self.env.dispatcher.observed:
            system.fixture_value = host.runs.fixture
        self.env.dispatcher.scope = host.scope
        host.world = self.world
        host.around_body = partial(self.env.databases.in_test, self.world, host.runs.fixture)
        self._reset(Script("set-up"), EMPTY)
        try:
            with self.env.ctrl_c.kept(), self.env.setting_up():
                host.prepare(self.env.adopt_thread)
        finally:
            self.env.raise_leak()
            if isinstance(error := self.world.state.error, NotModelled):
                raise error from None  # instead of the error in which an SDK has wrapped it

    def note(self, text: str, gap: str = "") -> None:
        """Add a note for the user. `gap` names what was not checked."""
        self.env.note(text, gap)

    @property
    def has_observed_services(self) -> bool:
        """Whether calls reach the user's own mocks, whose varying fields are learned by sampling."""
        return bool(self.env.dispatcher.observed or self.env.databases.all)

    def watching_bypasses(self) -> Bypasses:
        """Return a context in which writes that are not intercepted are reported."""
        return Bypasses(self.env.note, self.env.databases.is_declared, self.env.is_in_saga)

    @property
    def killed(self) -> int:
        """The number of real processes killed so far."""
        return 0 if self._real is None else self._real.killed

    @contextmanager
    def show_output(self) -> Iterator[None]:
        """Show what the saga prints and logs. A campaign suppresses that by default."""
        before, self.env.quiet.show_output = self.env.quiet.show_output, True
        try:
            yield
        finally:
            self.env.quiet.show_output = before

    def keep_output(self) -> None:
        """Have a test with fixtures report the output of the last run, whatever runs follow."""
        if self._host is not None:
            self._host.runs.keep_output()

    @contextmanager
    def clock_ahead(self, seconds: float) -> Iterator[None]:
        """Set the saga's wall clock ahead in the runs inside."""
        before, self._skew_s = self._skew_s, seconds
        try:
            yield
        finally:
            self._skew_s = before

    def run(self, script: Script, plan: Plan, fault_free: History | None = None) -> History:
        """Make one run. `fault_free` is the fault-free run of the script.

        Raises `NotInjected` if the run never reaches the point of a planned fault. Errors name the plan.
        """
        try:
            history = self._run(script, plan, fault_free)
        except StaleConversation:
            self.use_new_conversation_ids()
            history = self._run(script, plan, fault_free)
        if self.env.has_new_conversation_ids and not plan and not history.is_aborted:
            tools = {call.tool for call in script.every_call()}
            if not tools <= self._repeatable_tools:
                require_same_requests(history, self._run(script, plan, fault_free))
                self._repeatable_tools |= tools
        return history

    @contextmanager
    def _varied(self) -> Iterator[None]:
        """Give the runs inside another time and other random values."""
        with self.env.other_randomness(), self.clock_ahead(_OTHER_TIME_S):
            yield

    def _run_varied(self, script: Script, plan: Plan, lag_s: float) -> History:
        self._lag_s = lag_s
        try:
            with self._varied():
                return self.run(script, plan)
        finally:
            self._lag_s = 0.0

    def use_new_conversation_ids(self) -> None:
        """Stop seeding the ids that an agent draws before its first tool call, after `StaleConversation`."""
        self.env.has_new_conversation_ids = True
        self._sampled.clear()  # the error may have interrupted a sample

    def _run(self, script: Script, plan: Plan, fault_free: History | None) -> History:
        def compare(history: History) -> History:
            return judged(history, None) if fault_free is None else self.compared(history, fault_free)

        try:
            if not (plan and self.env.dispatcher.observed):
                return compare(self._run_plan(script, fault_free, plan))
            return self._classes.run(plan, partial(self._run_plan, script, fault_free), compare)
        except SagaproofError as error:
            error.under(script.name, str(plan), opaque=script.opaque)
            raise

    def _run_plan(self, script: Script, fault_free: History | None, plan: Plan) -> History:
        run_once, tasks = self._run_once, self.env.background_tasks
        history = None
        if not plan and self.has_observed_services and script.name not in self._sampled:
            self._sampled.add(script.name)
            history = self._sample_with_test_data(script)
        if history is None:
            tasks.has_given_up = False
            history = run_once(script, self._reset(script, plan), fault_free)
        if tasks.has_given_up and script.name not in self._probed:
            # A fault-free run shows which tasks never end. Run again without waiting for those.
            self._probed.add(script.name)
            if plan:
                run_once(script, self._reset(script, EMPTY), None)
            history = run_once(script, self._reset(script, plan), fault_free)
        if plan and history.is_interleaved:
            history.serial = self._serial_runs(history, run_once)
        return history

    def _sample_with_test_data(self, script: Script) -> History | None:
        """Sample with seeded factories, unless the test needs new data each time, as for a shared table."""
        data = self._test_data
        try:
            first, second, is_final = self._sample(script)
        except UsageError:
            if not data.draws:
                raise
        else:
            is_alike = [one.first.site for one in first.calls] == [one.first.site for one in second.calls]
            if not data.draws or (is_alike and len(data.draws) == 1):
                return second if is_final else None
        data.is_enabled = False
        self._sample(script)
        return None

    def _sample(self, script: Script) -> tuple[History, History, bool]:
        """Find the fields that vary, from two runs at different times with different random values.

        Return both runs, and whether there is no such field, so that the second is an ordinary run.
        """
        normalizer = self.env.dispatcher.normalizer
        first_values = normalizer.start_sample()
        with self._varied():
            first = self._run_once(script, self._reset(script, EMPTY), None)
        second_values = normalizer.start_sample()
        self.env.background_tasks.has_given_up = False
        second = self._run_once(script, self._reset(script, EMPTY), None)
        return first, second, not normalizer.learn(first_values, second_values)

    def _run_once(self, script: Script, supervisor: Supervisor, fault_free: History | None) -> History:
        self._usual_results.begin(fault_free)
        with self.env.ctrl_c.kept():
            if self._host is None:
                history = self._run_alone(script, supervisor, fault_free)
            else:
                history = self._run_in_test(self._host, script, supervisor, fault_free)
        self._usual_results.learn(history)
        return history

    def _serial_runs(
        self, history: History, run_once: Callable[[Script, Supervisor, None], History]
    ) -> tuple[History, ...]:
        script = history.script
        if not self._serial[script.name]:
            plans = serial_plans(next(history.of(Together)).sagas)
            self._serial[script.name] = tuple(
                judged(run_once(script, self._reset(script, one), None), None) for one in plans
            )
        return self._serial[script.name]

    def run_live(self, live: Live, plan: Plan = EMPTY) -> History:
        """Make a run whose script and plan grow as it goes. Pass its history to `compared` or `judged`."""
        try:
            return self._run_once(live.script, self._reset(live.script, plan, live), None)
        except SagaproofError as error:
            error.under(live.script.name, str(self.world.gate.plan), opaque=False)
            raise

    def compared(self, history: History, fault_free: History) -> History:
        """Return a history with the run to compare it with, given the fault-free run of its script."""
        history.twin = fault_free = self._held_twins.twin_of(history, fault_free)
        if history.is_aborted or fault_free.is_aborted:
            return history
        history.refused_steps = fault_free.failed_steps
        history = judged(history, fault_free)
        history.said_anyway = self._control_runs.said_anyway(history, fault_free)
        history.skips_failed_items = self.failed_items.are_skipped(history, fault_free)
        history.rollback_error = rollback_error(history, self.world.state, self.run)
        if history.script.tolerates:
            history = self._fault_free_runs.beside(history, self.run)
        return self._fault_free_runs.in_the_same_order(history, self.run)

    def _after_turn(self) -> None:
        if self.unmodelled is not None and self.unmodelled.collect():
            return
        check_user_invariants(self.world, self._turn_invariants, self.world.gate.plan)

    def _reset(self, script: Script, plan: Plan, live: Live | None = None) -> Supervisor:
        """Reset the world, and return the supervisor of a new run."""
        observer = self._observer
        hooks = Hooks(
            on_call=None if observer is None else partial(observer.on_call, plan),
            after_turn=self._after_turn if self._turn_invariants or self.unmodelled else None,
            live=live,
            usual_troubles=self._usual_results.troubles_of,
        )
        real = self._real if self._kills(plan) else None
        supervisor = Supervisor(
            self.env, self.driver, script, plan, claim=self._claim, hooks=hooks, real=real
        )
        self.world.begin(supervisor.gate)
        self.world.clock.skew, self.world.clock.lag = self._skew_s, self._lag_s
        self.env.journals.begin()
        self.env.error_log.take()
        return supervisor

    def _kills(self, plan: Plan) -> bool:
        """Return whether a plan kills a real process. A paused process must share ours with its successor."""
        if self._real is None:
            return False
        faults = [FAULTS[one.fault] for one in plan]
        return any(fault.learnt is Observed.DEATH for fault in faults) and not any(f.pauses for f in faults)

    def _run_in_test(
        self, host: HostedTest, script: Script, supervisor: Supervisor, fault_free: History | None
    ) -> History:
        """Run the test without faults, and make the run when the test calls its saga."""
        gate, world = supervisor.gate, self.world
        histories = []

        def saga() -> None:
            gate.end_set_up()
            self._test_data.end_set_up()
            try:
                # The assertions of the test may be about what the saga prints or logs.
                with self.show_output() if not gate.plan or host.runs.reads_output else nullcontext():
                    histories.append(self._run_saga(script, supervisor, fault_free))
            finally:
                world.gate, world.state.log = world.fresh_gate(), []

        gate.disable_faults()
        try:
            with self.env.setting_up(), self._test_data.seeded():
                host.run(saga, fault_free=not gate.plan)
        finally:
            self.env.raise_leak()
        for note in host.notes:
            self.env.note(note)
        return histories[0]

    def _run_alone(self, script: Script, supervisor: Supervisor, fault_free: History | None) -> History:
        if self.unmodelled is not None:
            self.unmodelled.begin_run()
        try:
            with self.env.databases.in_test(self.world, None):
                return self._run_saga(script, supervisor, fault_free)
        except SagaproofError:  # after an unmodelled request, any error but a leak may be its consequence
            if self.unmodelled is None or not self.unmodelled.collect():
                raise
        supervisor.gate.close("called after its run had ended")
        self.env.raise_leak()
        return self._aborted(script, supervisor.gate.plan)

    def _aborted(self, script: Script, plan: Plan) -> History:
        state = self.world.state
        return History(
            script, plan, [], operations=state.operations, tables=state.tables, injected={}, is_aborted=True
        )

    def _run_saga(self, script: Script, supervisor: Supervisor, fault_free: History | None) -> History:
        world, gate, host, env = self.world, supervisor.gate, self._host, self.env
        self.runs += 1
        state, kills = world.state, self._kills(gate.plan)
        strict, entry = (False, None) if host is None else (host.is_strict, host.address)
        read_state_at_rest = watch_state(self._state, world, is_set_up=strict)
        with env.dispatcher.observing(strict=strict, entry=entry), (kills and self._real) or nullcontext():
            if script.name in self._serial:
                gate.disable_faults()  # until the set-up is over
            with env.databases.watching():
                supervisor.run()
            read_state_at_rest()
            plan = gate.plan  # that of a live run has grown
            ended_at = state.clock.elapsed
            check_system_invariants(world)
            check_user_invariants(world, self._invariants, plan)
            state.log.append(Rested(ended_at))
        env.finish_run()
        if gate.actor.events.lacks_sender():
            env.note(f"no event was sent to the handler of world.on_event. {NO_SENDER}", "event handlers")
        if not plan:
            # Nobody sees the exception of a handler, and without a fault it is hardly intended.
            for event in state.log:
                if isinstance(event, HandlerReturned) and event.error:
                    env.note(f"an event handler raised without any fault: {event.error}")
        env.raise_leak()
        note_parse_error(state)
        if state.error is not None:
            raise state.error
        world.require_undos()
        missed = [injection for injection, hits in gate.injected.items() if not hits]
        if missed:
            raise _not_injected(plan, missed, script, world)
        logs, remarks = env.error_log.take()
        history = History(
            script,
            plan,
            state.log,
            operations=state.operations,
            tables=state.tables,
            injected=gate.injected,
            twin=fault_free,
            crash_state=gate.actor.process.restart_state,
            killed=kills,
            dated=state.clock.asked or kills,
            timed=state.clock.timed,
            logs=logs,
        )
        history.remarks = remarks
        history.returned = self._returned(history)
        if history.is_interleaved:
            self._serial.setdefault(script.name, ())
        for text in gate.mock_errors:
            env.note(text, "errors in mocks")
        report_late_errors(gate.late_errors, history, env.note, is_test_active=strict)
        return history

    def _returned(self, history: History) -> frozenset[tuple[str, str]]:
        """Read the result of a saga only if it may list the items of a loop."""
        if self._host is None or history.ending.how != "returned":
            return frozenset()
        return self._host.returned() if has_repeated_write(history.twin or history) else frozenset()


def _not_injected(plan: Plan, missed: list[Injection], script: Script, world: WorldHandle) -> NotInjected:
    operation, state = missed[0].point.operation, world.state
    points = [event.point for event in state.log if isinstance(event, AtPoint)]
    reached = [str(point) for point in points if point.operation == operation]
    known = f"This run reached {', '.join(reached[:8])}" if reached else f"This run never called {operation}"
    if operation not in state.operations:
        known += f" (there is no such operation. {suggest(operation, state.operations)})"
    error = PlanNotReached(
        f"{', '.join(map(str, missed))} was planned, but the run never reached that point",
        where=f"plan {plan}, script {script.name}",
        advice=f"{known}. Either the point does not exist under this plan, or the saga is not deterministic.",
    )
    error.reached = Plan(injection for injection in plan if injection not in missed)
    return error
