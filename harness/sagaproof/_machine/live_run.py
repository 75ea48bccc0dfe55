"""A run that is in progress while a state machine decides its turns and faults.

The run is an ordinary one: it follows a script, and suspends itself whenever it reaches the end of the script
so far. Each armed fault enters the plan at the point where it is injected. The final script and plan
therefore replay the run, and the same checks judge it.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from sagaproof._inject.live import Progress
from sagaproof._machine.routes import Offer, Routes
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.script_draft import Draft
from sagaproof._machine.tool_effects import Activity, activity_in, without_closing_calls
from sagaproof._model.event import Called, ToolRequested, Wrote
from sagaproof._model.history import History
from sagaproof._model.plan import Injection
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import AfterRestart, IfFailed, OtherWrite, Script, ToolCall, Turn, calls_of
from sagaproof._sandbox.suspendable import InGreenlet, InThread, Suspendable
from sagaproof.errors import SagaproofError, UsageError

_AFTERWARDS_MAX: Final = 3


class ArmedFault(NamedTuple):
    """A fault for the next point where it can occur, after `skip` such points and optionally in one phase."""

    fault: str
    times: int
    skip: int = 0
    phase: Phase | None = None


class MadeCall(NamedTuple):
    """A call that has succeeded, with its arguments as they were sent."""

    call_id: str
    tool: str
    args: Mapping[str, Any]
    result: Any
    has_effect: bool


class LiveRun:
    """One run. Each action extends the script, and returns when the run is waiting for the next one.

    If `routes.needs_thread`, the run has its own thread. Otherwise it ends early if another thread asks for a
    turn, which sets `was_cut_short`. A run that is `fault_free` injects no fault, even if one is armed.

    `offers` has the tools of each request to the model so far, and `activity` what happened in the turn of
    each call.
    """

    def __init__(self, trials: ScriptRuns, routes: Routes, *, fault_free: bool = False) -> None:
        self.draft = Draft()
        self.armed: list[ArmedFault] = []
        self.progress = Progress({})
        self.was_cut_short = False
        self.offers: list[Offer] = []
        self.activity: dict[str, Activity] = {}
        self._sent: dict[str, Mapping[str, Any]] = {}
        self._routes = routes
        self._trials = trials
        self._faults_max = 0 if fault_free else trials.settings.faults
        self._world = trials.runner.world
        self._function: Suspendable = InThread(self._run) if routes.needs_thread else InGreenlet(self._run)
        self._history: History | None = None
        self._is_final = self._has_returned = False
        self._logged = 0
        self._ids: dict[str, int] = {}
        self._resume()

    # State

    @property
    def is_running(self) -> bool:
        """Whether the saga still takes turns."""
        return not (self._has_returned or self.draft.has_ending)

    @property
    def offer(self) -> Offer | None:
        """The tools that the model can call now, or None if the agent has no model."""
        return self.offers[-1] if self.offers else None

    @property
    def turns(self) -> int:
        """How many turns of calls the script has, counting each retry."""
        turns = filter(None, map(calls_of, self.draft.script.calls))
        return sum(1 + isinstance(calls[0].if_failed, tuple) for calls in turns)

    def can_call(self, tool: str) -> bool:
        """Return whether a tool can be reached and called within the turns that the agent allows."""
        if not self.is_running:
            return False
        path, limit = self._routes.path_to(self.offer, tool), self._routes.turns_max
        return path is not None and (limit is None or self.turns + len(path) < limit)

    def made(self) -> list[MadeCall]:
        """Return the calls that have succeeded so far, in order."""
        results = self.progress.results
        return [
            MadeCall(
                call.call_id,
                call.tool,
                self._sent.get(call.call_id, call.args),
                results[call.call_id],
                self.activity.get(call.call_id, Activity()).has_effect,
            )
            for call in (self.draft.script.every_call() if results else ())
            if call.call_id in results
        ]

    @property
    def accepts_late_call(self) -> bool:
        """Whether the saga has ended, and its dispatcher can be called nevertheless."""
        script = self.draft.script
        return not (
            self._has_returned
            or self.is_running
            or not self.has_give_up
            or len(script.afterwards) >= _AFTERWARDS_MAX
            or (self._has_restarted and script.after_restart is not AfterRestart.GO_ON)
        )

    @property
    def has_give_up(self) -> bool:
        """Whether the agent has a way to give up. An ordinary MCP server never learns that a task ends."""
        return all(event.can_roll_back for event in self._world.state.log if isinstance(event, ToolRequested))

    @property
    def failed_call(self) -> ToolCall | None:
        """The call that has just failed, if it was alone in its turn."""
        last = self.draft.script.calls[-1] if self.is_running and self.progress.failed else None
        return last if isinstance(last, ToolCall) else None

    @property
    def faults_left(self) -> int:
        """How many more faults the run may have."""
        return self._faults_max - len(self._world.gate.plan)

    @property
    def _has_restarted(self) -> bool:
        return self._world.gate.actor.process.restarts > 0 or self._world.gate.actor.process.was_paused

    # Actions. Those that no longer apply do nothing.

    def take_turn(self, turn: Turn) -> None:
        """Play a turn. If the last one failed, the agent continues nevertheless."""
        self.record_writes()
        if self.is_running:
            self._append(turn)
            self._resume()

    def reach(self, tool: str) -> bool:
        """Make the handoffs that lead to a tool. Return whether it can then be called."""
        for _ in range(len(self._routes.offers) + 1):
            before = self.offer
            path = self._routes.path_to(before, tool)
            if not path or not self.is_running:
                return path is not None and self.is_running
            self.take_turn(self.draft.new_call(*path[0]))
            if self.offer == before:  # the handoff has failed
                break
        return False

    def retry(self, call: ToolCall) -> None:
        """Make a call in place of the one that has just failed."""
        self.record_writes()
        if self.failed_call is not None:
            self.draft.if_last_turn_fails((call,))
            self._resume()

    def call_after_end(self, call: ToolCall) -> None:
        """Call the dispatcher of a saga that has ended."""
        self.record_writes()
        if self.accepts_late_call:
            self.draft.append_afterwards(call)
            self._resume()

    def end(self, *, gives_up: bool) -> None:
        """Finish the saga, or give it up. To some agents both are the same, unless a call has failed."""
        self.record_writes()
        if not self.is_running or (gives_up and not self.draft.script.calls):
            return
        if not gives_up:
            self._tolerate_failure()
        elif not self.progress.failed and self._routes.may_give_up:
            self.draft.give_up()
        self.draft.has_ending = True
        self._resume()

    def after_restart(self, reaction: AfterRestart | tuple[ToolCall, ...]) -> None:
        """Decide what the agent does after a crash. A script has one reaction for all of its crashes."""
        if not self._has_restarted:
            self.draft.after_restart(reaction)

    def record_writes(self) -> None:
        """Add to the script what was written to the world while the run was waiting."""
        state = self._world.state
        events, self._logged = state.log[self._logged :], len(state.log)
        for event in events:
            if isinstance(event, Called):
                raise UsageError(
                    f"a rule or an invariant called {event.point.operation}, which would count as a call of "
                    "the saga",
                    where=event.site,
                    advice="Call a tool with self.call(...). Read and change services with the tables and "
                    "set-up methods of self.world.",
                )
        if not self.is_running:
            return
        writes = [event for event in events if isinstance(event, Wrote)]
        before, self._ids = self._ids, dict(state.ids.state())
        for prefix, number in self._ids.items():
            for _ in range(number - before.get(prefix, 0)):
                self._append_applied(f"{next(iter(state.systems))}.ids.next", {"prefix": prefix})
        for wrote in writes:
            table, key, _, row = wrote.change
            if row is None:
                self._append_applied(f"{wrote.system}.{table}.drop", {"key": key})
            else:
                self._append_applied(f"{wrote.system}.{table}.put", {"key": key, "row": dict(row)})

    def finish(self) -> History:
        """Let the run end, and return its history, without a fault-free run to compare with."""
        self.record_writes()
        self._is_final = True
        self._resume()
        assert self._history is not None
        return self._history

    def abandon(self) -> None:
        """Let the run end without further faults, and ignore the result."""
        self._is_final = True
        self.armed.clear()
        with suppress(SagaproofError):
            self._resume()

    def _append(self, turn: Turn) -> None:
        self._tolerate_failure()
        self.draft.append(turn)

    def _append_applied(self, method: str, args: Mapping[str, Any]) -> None:
        self._append(OtherWrite(method, args))
        self._world.gate.actor.calls.set_up_turns.add(len(self.draft.script.calls))

    def _tolerate_failure(self) -> None:
        if self.progress.failed:
            self.draft.if_last_turn_fails(IfFailed.GO_ON)
            self.progress = self.progress._replace(failed=False)

    def _resume(self) -> None:
        if not self._has_returned:
            self._function.resume()
            self._note_activity()
        self._logged, self._ids = len(self._world.state.log), dict(self._world.state.ids.state())

    def _note_activity(self) -> None:
        state = self._world.state
        events = state.log[self._logged :]
        if not self.is_running:
            turn = slice(self._logged, len(state.log))
            events = without_closing_calls(state.log, turn, state.operations, self._routes.application_calls)
        requests = [event for event in events if isinstance(event, ToolRequested)]
        for request in requests:
            if request.call_id not in self.activity:  # or else it is repeated after a restart
                succeeded = request.call_id in self.progress.results
                activity = activity_in(events, state.operations, state.tables, succeeded=succeeded)
                self.activity[request.call_id], self._sent[request.call_id] = activity, request.args

    # The side of the run

    def _run(self) -> None:
        try:
            self._history = self._trials.runner.run_live(self)
            if not self._has_restarted:
                self.draft.after_restart(AfterRestart.GO_ON)
            self._history.script = self.draft.script
        finally:
            self._has_returned = True

    @property
    def script(self) -> Script:
        """The script so far."""
        return self.draft.script

    def extend(self, progress: Progress) -> None:
        """Wait for the next action."""
        self.draft.has_ending |= progress.ended
        if self._is_final or (self.draft.has_ending and not progress.ended):
            return
        if not self._function.can_suspend():
            self._is_final = self.was_cut_short = True
            return
        self.progress = progress
        with self._trials.runner.env.suspended():
            self._function.suspend()

    def note_offer(self, tools: Offer) -> None:
        """Note the tools of a request to the model."""
        self.offers.append(tools)

    def injection_at(self, point: Point, called: Called | None) -> Injection | None:
        """Return the first armed fault that is due at this point."""
        if not self.armed or self.faults_left <= 0:
            return None
        state, is_first = self._world.state, not self._world.gate.plan
        phase, possible = self._trials.candidates.in_progress(point, called, state, is_first=is_first)
        for index, armed in enumerate(self.armed):
            if armed.phase not in {None, phase} or (armed.fault, armed.times) not in possible:
                continue
            if not armed.skip:
                del self.armed[index]
                return Injection(point, armed.fault, armed.times)
            self.armed[index] = armed._replace(skip=armed.skip - 1)
        return None
