"""Run a saga without declarations, and keep what the guesses need beside each history."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, Final, NamedTuple

import pytest

from sagaproof._drivers.existing_test import (
    HostedSaga,
    TestRuns,
    described,
    failure_of,
    keyword_only_parameters,
    not_repeatable,
)
from sagaproof._drivers.reported_outcome import read_claim
from sagaproof._drivers.saga_call import EntryPoint
from sagaproof._inference.actions import Action
from sagaproof._inference.outcomes import snapshot_of_result, states_of
from sagaproof._inference.reactions import Reactions, Trace
from sagaproof._inference.recording import REJECTION, Form, Repetition, Run
from sagaproof._inference.repeated_test import RepeatedTest
from sagaproof._inference.snapshots import Snapshot, snapshot
from sagaproof._inference.undeclared import UndeclaredServices
from sagaproof._inference.write_watcher import WriteWatcher
from sagaproof._intercept.databases.declaration import database
from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.function_calls import chosen_forms
from sagaproof._intercept.mocks.sequences import rewindable_responses
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.operation import Operation
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import OPAQUE
from sagaproof._model.updates.judge import judged
from sagaproof._run.runner import Runner
from sagaproof._sandbox.asyncio_compat import require_asyncio_loop, running_loop
from sagaproof._search.consequences import first_attempt
from sagaproof._wire.declarations import ObservedService
from sagaproof.errors import SagaproofError

ATTEMPTS: Final = 25
"""A fault ends after this many attempts, so that code which retries forever still returns."""


class Recorded(NamedTuple):
    """The target: the call of `entry` with this `number`, in the `runs` of a test's `body`.

    An explored test also has `services`, whose names and errors apply, and may have a `claim`.
    """

    item: pytest.Function
    body: Callable[..., Any]
    runs: TestRuns
    entry: Any
    number: int
    name: str
    may_commit: bool
    services: Sequence[ObservedService] = ()
    claim: Callable[..., object] | None = None

    @classmethod
    def of(cls, test: RepeatedTest, action: Action) -> Recorded:
        """Describe an action of an ordinary test."""
        return cls(test.item, test.body, test, action.entry, action.number, action.name, action.may_commit)


class RecordedRuns:
    """The runner of a saga without declarations, and the observer of its runs."""

    def __init__(self, recorded: Recorded) -> None:
        self._subject = recorded
        self._watcher = WriteWatcher(recorded.item)
        self._reactions = Reactions(self._watcher.is_application)
        self.host = _Host(recorded, self._keep_result, self._reactions)
        self.errors: list[str] = []
        self.endings: list[Snapshot] = []
        """The `ending` of each fault-free run."""
        self._usual = Trace()
        self._start: Snapshot = {}
        self._was_repeated = False
        self._rewind: Callable[[], None] = lambda: None
        self._first: Callable[..., Run] | None = None
        """Makes the `Run` of the first attempt, once that has ended."""
        self._results: list[Any] = []
        self._earlier_states: frozenset[str] = frozenset()

    @contextmanager
    def started(self, *, with_database: bool) -> Iterator[None]:
        """Set the runner up, which runs the test once."""
        self._world = WorldHandle({"db": Database(database())} if with_database else {})
        self._runner = Runner(
            self._world,
            self.host.driver,
            claim=self.host.claim,
            host=self.host,
            observer=self,
            dispatcher=self._dispatcher,
        )
        try:
            with LeakGuard(is_outer=True, discards_mail=True), self._runner:
                self._runner.watch_logs(keep_errors=True)
                yield
        finally:
            self._world.close()

    def _dispatcher(self, *arguments: Any) -> Dispatcher:
        self._services = UndeclaredServices(self._watcher, self._reactions, self._around_saga, *arguments)
        self._services.declared = {service.target: service for service in self._subject.services}
        return self._services

    def run(self, plan: Plan) -> Run:
        """Make a run."""
        with nullcontext() if plan else self._runner.watching_bypasses():
            return self._recorded(self._runner.run(OPAQUE, plan))

    def notices(self) -> list[Notice]:
        """Return what the user should know about the runs so far."""
        return self._runner.notices()

    def repeat_actions(self, *, is_on: bool) -> None:
        """Say whether each further run calls the action a second time, without faults."""
        driver = self.host.driver
        driver.always_redelivers, driver.repeats_failures = True, False
        driver.redeliver = self._call_again if is_on and not self.host.entry.is_block else None

    def _call_again(self, world: WorldHandle) -> Any:
        self._end_first_attempt()
        self._results, self._was_repeated = [], True
        world.gate.disable_faults()
        self._rewind()
        return self.host.driver.body(world)

    def attempt(self, plan: Plan, form: Form | None = None, *, fails_the_rest: bool = False) -> Iterator[Run]:
        """Yield the run of a plan, unless it ends in an error."""
        history = None
        self._services.form = form
        try:
            if fails_the_rest:
                history = judged(self._runner.run_live(_RejectsAfterFault(self._world), plan), None)
            else:
                history = self._runner.run(OPAQUE, plan)
        except SagaproofError as error:
            self.errors.append(error.what)
            self._runner.forget_leaks()
        if self._was_repeated and (history is None or history.is_aborted):
            # The second attempt may be to blame, and must not cost the first its result.
            self.repeat_actions(is_on=False)
            self._was_repeated = False
            yield from self.attempt(plan, form, fails_the_rest=fails_the_rest)
        elif history is not None:
            if self._was_repeated and history.ending.how == "hung":
                self.repeat_actions(is_on=False)  # each of them could take the whole time limit
            yield self._recorded(history)

    def _recorded(self, history: History) -> Run:
        assert self._first is not None
        trace = self._reactions.trace
        if not history.plan:
            self._usual = trace
        first = first_attempt(history)
        calls, again = self._services.calls_of(first), None
        if first is not history:
            again = Repetition(history, self._services.calls_of(history)[len(calls) :], self._results)
        attempts = list(first.of(Called))
        is_last = not any(called.fault for called in attempts[:-1])
        is_raised = first.ending.how == "raised" and trace.lines.keys() <= self._usual.lines.keys()
        meets_handler = trace.may_catch or not (is_last and is_raised)
        return self._first(first, calls, meets_handler=meets_handler, again=again)

    @contextmanager
    def _around_saga(self) -> Iterator[None]:
        if (loop := running_loop()) is not None:
            require_asyncio_loop(loop)
        self._results, self._earlier_states = [], states_of(self.host.entry.arguments)
        self._start, self._was_repeated = self._arguments(), False
        with rewindable_responses() as self._rewind, self._reactions.watching():
            yield
        if not self._was_repeated:
            self._end_first_attempt()

    def _end_first_attempt(self) -> None:
        self._reactions.stop()
        ending = self._arguments()
        for result in self._results:
            ending |= snapshot_of_result(result)
        if not self._world.gate.plan:
            self.endings.append(ending)
        self._first = partial(
            Run,
            returned=self._results,
            trace=self._reactions.trace,
            ending=ending,
            stored=tuple(text for path, text in ending.items() if text != self._start.get(path)),
            denies_success=self._denies_success(),
            passed_by=tuple(self._services.passed_by),
            form=self._services.form,
            states=states_of(self.host.entry.arguments),
            earlier_states=self._earlier_states,
            mocked_as=tuple(sorted(chosen_forms())),
        )

    def _arguments(self) -> dict[str, str]:
        return snapshot({f"argument {name}": value for name, value in self.host.entry.arguments.items()})

    def _denies_success(self) -> bool:
        """Whether the test's own `claim=` reads a failure. The campaign reports a claim that raises."""
        claim, arguments = self._subject.claim, self.host.entry.arguments
        if claim is None or not self._results:
            return False
        with suppress(Exception):
            named = {name: arguments[name] for name in keyword_only_parameters(claim)}
            said = claim(**named) if named else claim(self._results[0])
            return read_claim(None, lambda _: said) is not Claim.COMPLETED
        return False

    def _keep_result(self, result: object) -> bool:
        """Stand in for `claim=`, which is guessed from these results afterwards."""
        self._results.append(result)
        return True

    def on_call(self, _plan: Plan, _phase: Phase, _operation: Operation) -> None:
        """Note a call that has just been logged."""
        called = self._world.state.log[-1]
        assert isinstance(called, Called)
        if called.fault is not None:
            self._reactions.begin_failure(FAULTS[called.fault])
            self._earlier_states = states_of(self.host.entry.arguments)

    def begin_in_fork(self) -> None:
        """Do nothing, since a recording has no real crashes."""

    def export(self) -> None:
        """Return nothing, for the same reason."""

    def restore(self, state: Any) -> None:
        """Do nothing, for the same reason."""


class _Host(HostedSaga):
    """The test around a saga that is recorded."""

    def __init__(self, recorded: Recorded, claim: Callable[[Any], object], reactions: Reactions) -> None:
        super().__init__(recorded.body, recorded.runs, recorded.entry, claim, None)
        self.choose_call(recorded.number)
        self._reactions = reactions

    @property
    def entry(self) -> EntryPoint:
        return self._entry

    def prepare(self, adopt_thread: Callable[[], None]) -> None:
        def adopt() -> None:
            adopt_thread()
            self._reactions.adopt_thread()

        failure = failure_of(partial(super().prepare, adopt))
        has_run_before = isinstance(self.runs, RepeatedTest)
        if failure is not None and (isinstance(failure, SagaproofError) or not has_run_before):
            raise failure
        if failure is not None:
            raise not_repeatable(f"failed with {described(failure)}") from failure


class _RejectsAfterFault:
    """Rejects every request that follows the planned fault, to show what failed compensations lead to."""

    script = OPAQUE

    def __init__(self, world: WorldHandle) -> None:
        self._world = world

    def injection_at(self, point: Point, called: Called | None) -> Injection | None:
        gate = self._world.gate
        if called is None or gate.world.operations[point.operation].is_commit:
            return None
        # Code that goes on for ever, with a new request each time, gets its way in the end.
        is_failing = any(gate.injected.values()) and len(gate.plan) < ATTEMPTS and point.attempt == 1
        return Injection(point, REJECTION, ATTEMPTS) if is_failing else None

    def extend(self, progress: object) -> None:
        """Do nothing, since there is no agent."""

    def note_offer(self, tools: frozenset[str]) -> None:
        """Do nothing, since there is no agent."""
