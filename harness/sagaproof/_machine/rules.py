"""The state machine: its built-in rules act on a live run, and `teardown` judges that run."""

import sys
from collections.abc import Mapping
from typing import Any, Final

from hypothesis import currently_in_test_context, reject
from hypothesis import strategies as st
from hypothesis.errors import HypothesisException
from hypothesis.stateful import RuleBasedStateMachine, rule

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._machine.choices import Call
from sagaproof._machine.drawing import Draw, drawn_by, select_rules_by_weight, weight
from sagaproof._machine.live_run import ArmedFault
from sagaproof._machine.session import Session
from sagaproof._model.plan import Plan
from sagaproof._model.point import Phase
from sagaproof._model.script import AfterRestart, IfFailed, OtherWrite, ToolCall, Wait, calls_of
from sagaproof.errors import UsageError, suggest

_WAITS: Final = (1.0, 60.0, 3600.0, 6 * 3600.0)
_WAITS_MAX: Final = 3
"""Keeps a run shorter than the lifetime of an idempotency key, after which no saga can be sure of a call."""

_ARMED_MAX: Final = 2
_RESTARTS: Final = {"resume": AfterRestart.GO_ON, "give up": AfterRestart.GIVE_UP}
_SKIP: Final = drawn_by(lambda _, draw: draw.weighted({0: 4, 1: 2, 2: 1, 3: 1, 5: 1}))
_PLAUSIBLE: Final = drawn_by(lambda self, draw: self._choices.plausible_call(draw, self._run))
_VARIED: Final = drawn_by(lambda self, draw: self._choices.varied_call(draw, self._run))
_PARALLEL: Final = drawn_by(lambda self, draw: self._choices.parallel_call(draw, self._run))
_LATE: Final = drawn_by(
    lambda self, draw: self._choices.varied_call(draw, self._run, self._choices.vocabulary.tools)
)


class AgentRules(RuleBasedStateMachine):
    """One example. The saga has started, and is waiting for its first tool call."""

    def __init__(self, session: Session) -> None:
        super().__init__()
        self._session = session
        self._choices = session.choices
        self._outer_error = sys.exception()
        self._steps: list[str] = []
        self._rule_of: dict[str, str] = {}
        scripts = session.vocabulary.scripts
        self._known_turns = list(scripts[0].calls if scripts else ())
        if not select_rules_by_weight(self, self._steps.append):
            session.trials.runner.note(
                "rules were drawn without weights and not counted, because this version of Hypothesis is not "
                "fully supported. The search may need more examples"
            )
        self._run = session.start_run()
        self.world: WorldHandle = session.trials.runner.world
        """The world of this example."""

    @property
    def is_running(self) -> bool:
        """Whether the saga still takes tool calls."""
        return self._run.is_running

    def call(self, tool: str, /, **args: Any) -> Any:
        """Make a tool call as the agent, after the handoffs that lead to the tool.

        Return its result, or None if it failed, the tool cannot be reached or the saga has ended.
        """
        vocabulary = self._session.vocabulary
        offered = vocabulary.offered
        if offered and tool not in (*offered, *vocabulary.tools, *vocabulary.unmodelled):
            raise UsageError(f"the agent has no tool {tool!r}", advice=suggest(tool, offered))
        call = self._request((tool, args))
        return self._run.progress.results.get(call.call_id)

    def teardown(self) -> None:
        """End the saga, wait for late effects, and apply the checks."""
        error = sys.exception()
        if error is None or error is self._outer_error:
            self._session.finish_run(self._steps, self._rule_of)
        else:
            is_failure = isinstance(error, Exception) and not isinstance(error, HypothesisException)
            if is_failure and self._session.unmodelled.collect() and currently_in_test_context():
                # The user's rule or invariant has seen the half of a tool call.
                self._session.abandon_run()
                reject()
            self._session.abandon_run(error if is_failure else None)

    def _request(self, request: Call) -> ToolCall:
        """Make a call with a new id. If the same request has just failed, this is its retry."""
        self._run.record_writes()
        is_reached = self._reach(request[0])
        call, failed = self._new_call(request), self._run.failed_call
        if not is_reached:
            return call
        if failed is not None and failed[:2] == call[:2]:
            self._run.retry(call._replace(if_failed=IfFailed.GO_ON))
        else:
            self._run.take_turn(call)
        return call

    def _reach(self, tool: str) -> bool:
        """Make the handoffs to a tool. The call of one that no probe has seen waits for a request with it."""
        offers = self._session.vocabulary.routes.offers
        return self._run.reach(tool) or not any(tool in offer for offer in offers)

    def _new_call(self, call: Call) -> ToolCall:
        args = self._choices.with_references(call, self._run)
        return self._counted(self._run.draft.new_call(call[0], args))

    def _counted(self, call: ToolCall) -> ToolCall:
        self._rule_of.setdefault(call.call_id, self._steps[-1] if self._steps else "")
        return call

    # Conditions

    def _has_called(self) -> bool:
        return self._run.is_running and bool(self._run.draft.calls)

    def _can_call(self, *, irreversible: bool = False) -> bool:
        vocabulary = self._session.vocabulary
        return any(map(self._run.can_call, vocabulary.irreversible if irreversible else vocabulary.tools))

    def _can_follow_script(self) -> bool:
        if not self._run.is_running or not self._known_turns:
            return False
        if any(call.tool in self._session.vocabulary.unmodelled for call in calls_of(self._known_turns[0])):
            return False
        tools = self._session.vocabulary.tools
        return all(
            self._run.can_call(call.tool) for call in calls_of(self._known_turns[0]) if call.tool in tools
        )

    def _can_retry(self) -> bool:
        failed = self._run.failed_call
        return failed is not None and self._run.can_call(failed.tool)

    def _inclination_to_repeat(self) -> float:
        """A repetition tests little if it is known to have no effect."""
        calls, working = self._run.draft.calls, self._session.vocabulary.working
        if not calls or not self._run.can_call(calls[-1].tool):
            return 0
        return 1 if calls[-1].tool not in working or working[calls[-1].tool].is_repeatable else 0.25

    def _can_arm(self) -> bool:
        run = self._run
        return run.is_running and len(run.armed) < min(_ARMED_MAX, run.faults_left)

    def _inclination_to_arm(self) -> float:
        """An example without a fault tests little, so the first one comes sooner than the second."""
        if not self._can_arm():
            return 0
        return 0.4 if self._run.armed or self._run.faults_left < self._session.trials.settings.faults else 1

    def _can_wait(self) -> bool:
        waits = sum(isinstance(turn, Wait) for turn in self._run.draft.script.calls)
        return self._run.is_running and waits < _WAITS_MAX

    def _inclination_to_give_up(self) -> float:
        if not self._has_called():
            return 0
        is_armed = any(armed.phase is Phase.UNDO for armed in self._run.armed)
        if not self._can_call():  # the agent allows no more turns
            return 0.2
        return 1 if self._run.progress.failed else 0.4 if is_armed else 0.05

    # Tool calls

    @rule(call=_PLAUSIBLE)
    @weight(6, _can_call)
    def call_tool(self, call: Call) -> None:
        """Call a tool with plausible arguments."""
        self._request(call)

    @rule()
    @weight(12, _can_follow_script)
    def follow_script(self) -> None:
        """Play the next turn of the first known script."""
        if self._known_turns:
            turn = self._known_turns.pop(0)
            for call in calls_of(turn):
                self._counted(call)
            if all(self._reach(call.tool) for call in calls_of(turn)):
                self._run.take_turn(turn)

    @rule(call=_VARIED)
    @weight(6, _can_call, optional=True)
    def call_with_other_arguments(self, call: Call) -> None:
        """Call a tool with other ids, an unknown id, an extreme amount or a value from its schema."""
        self._request(call)

    @rule(call=drawn_by(lambda self, draw: self._choices.plausible_call(draw, self._run, irreversible=True)))
    @weight(3, lambda self: self._can_call(irreversible=True), optional=True)
    def call_irreversible_tool(self, call: Call) -> None:
        """Call an irreversible tool, however early it is."""
        self._request(call)

    @rule()
    @weight(16, _can_retry)
    def retry_failed_call(self) -> None:
        """Request the call that has just failed again, with a new call id."""
        failed = self._run.failed_call
        if failed is not None:
            self._request((failed.tool, failed.args))

    def _draw_same_id(self, draw: Draw) -> bool:
        # MCP has no call ids. Only a server that is written as a saga can be expected to read ours.
        knows_ids = not self._session.plays_model and self._run.has_give_up
        return knows_ids and draw.one_of((False, False, True))

    @rule(back=st.sampled_from(range(4)), same_id=drawn_by(_draw_same_id))
    @weight(4, _inclination_to_repeat, optional=True)
    def repeat_call(self, back: int, *, same_id: bool) -> None:
        """Repeat the last call, or the one `back` calls before it."""
        calls = self._run.draft.calls
        if not calls:
            return
        earlier = calls[-1 - back % len(calls)]
        # No server can recognize a call that failed without a trace and was then retried under another id.
        if same_id and not isinstance(earlier.if_failed, tuple):
            self._run.take_turn(earlier._replace(if_failed=IfFailed.GO_ON))
        elif self._run.can_call(earlier.tool):
            self._request((earlier.tool, earlier.args))

    @rule(first=_PARALLEL, second=_PARALLEL)
    @weight(4, lambda self: self._can_call() and self._session.trials.is_orderly, optional=True)
    def call_in_parallel(self, first: Call, second: Call) -> None:
        """Make two calls in one turn. Two identical requests count as one.

        The second is dropped if it cannot share the turn: it belongs to another agent, or one is a handoff.
        """
        if not self._reach(first[0]):
            return
        offer, tools = self._run.offer, {first[0], second[0]}
        handoffs = self._session.vocabulary.routes.handoffs
        can_share = offer is None or (tools <= offer and tools.isdisjoint(handoffs))
        call = self._new_call(first)
        self._run.take_turn((call, self._new_call(second)) if can_share and first != second else call)

    # Endings

    @rule()
    @weight(20, _inclination_to_give_up)
    def give_up(self) -> None:
        """Abandon the task, so that the saga compensates."""
        self._run.end(gives_up=True)

    @rule()
    @weight(2, _has_called, optional=True)
    def finish(self) -> None:
        """Declare the task complete, even if the last call failed."""
        self._run.end(gives_up=False)

    @rule(call=_LATE)
    @weight(1, lambda self: self._run.accepts_late_call and not self._session.plays_model, optional=True)
    def call_after_end(self, call: Call) -> None:
        """Call a tool although the saga has ended."""
        self._run.call_after_end(self._new_call(call))

    # Faults

    def _arm(self, fault: str, skip: int, phase: Phase | None = None) -> None:
        (injection,) = Plan.parse(f"next.call.1={fault}")
        self._run.armed.append(ArmedFault(injection.fault, injection.times, skip, phase))

    @rule(fault=drawn_by(lambda self, draw: draw.weighted(self._choices.faults)), skip=_SKIP)
    @weight(16, lambda self: self._choices.faults and self._inclination_to_arm())
    def fail_next_call(self, fault: str, skip: int = 0) -> None:
        """Inject a fault at the next point where it can occur, after `skip` such points."""
        self._arm(fault, skip)

    @rule(fault=drawn_by(lambda self, draw: draw.weighted(self._choices.compensation_faults)), skip=_SKIP)
    @weight(4, lambda self: self._can_arm() and self._has_called() and self._choices.compensation_faults)
    def fail_next_compensation(self, fault: str, skip: int = 0) -> None:
        """Inject a fault into the next compensation where it can occur, after `skip` of them."""
        self._arm(fault, skip, Phase.UNDO)

    def _draw_reaction(self, draw: Draw) -> str | Call:
        # It is not known which agent the restart begins with, so the call must be one that all of them offer.
        vocabulary = self._session.vocabulary
        tools = [
            tool for tool in vocabulary.tools if all(tool in offer for offer in vocabulary.routes.offers)
        ]
        reaction = draw.one_of(("resume", "resume", "give up", "" if tools else "give up"))
        return reaction or self._choices.varied_call(draw, self._run, tools)

    @rule(
        fault=drawn_by(lambda self, draw: draw.weighted(self._choices.crashes)),
        skip=_SKIP,
        then=drawn_by(_draw_reaction),
    )
    @weight(2, lambda self: self._can_arm() and self._choices.crashes)
    def crash(self, fault: str, skip: int = 0, then: str | Call = "resume") -> None:
        """Crash the process at an upcoming point. `then` is "resume", "give up" or a call to make instead."""
        if not isinstance(then, str):
            self._run.after_restart((self._counted(self._run.draft.new_call(*then, tolerant=True)),))
        elif then in _RESTARTS:
            self._run.after_restart(_RESTARTS[then])
        else:
            raise UsageError(f"then={then!r} is not valid", advice=suggest(then, _RESTARTS))
        self._arm(fault, skip)

    # The environment

    @rule(seconds=st.sampled_from(_WAITS))
    @weight(1, _can_wait)
    def let_time_pass(self, seconds: float) -> None:
        """Advance the virtual clock."""
        self._run.take_turn(Wait(seconds))

    @rule(write=drawn_by(lambda self, draw: self._choices.concurrent_write(draw, self._run)))
    @weight(2, lambda self: self._run.is_running and self._session.vocabulary.writes)
    def write_concurrently(self, write: tuple[str, Mapping[str, Any]]) -> None:
        """Call an operation of a service as another client."""
        self._run.take_turn(OtherWrite(*write))

    @rule()
    @weight(1, lambda self: not self._run.is_running)
    def idle(self) -> None:
        """Do nothing. Hypothesis needs a rule that applies after the saga has ended."""
