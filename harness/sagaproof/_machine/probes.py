"""Make tool calls in fault-free runs that are not judged, in order to learn how the agent works."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import pairwise
from typing import Any, Final, NamedTuple

from sagaproof._intercept.databases.system import Database
from sagaproof._intercept.dispatcher import UndeclaredWrites
from sagaproof._machine.learning.attempts import Call
from sagaproof._machine.learning.learner import Learner
from sagaproof._machine.learning.watched_json import root_of
from sagaproof._machine.live_run import LiveRun, MadeCall
from sagaproof._machine.routes import Handoff, Routes
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.tool_effects import Activity, count_effects
from sagaproof._model.event import Applied, ToolReturned
from sagaproof._rest.shaping import Served
from sagaproof._run.unmodelled import UnusableResponse
from sagaproof._wire.normalize import leaves
from sagaproof._wire.vendor import NotModelled
from sagaproof._words import is_id, mentions_trouble
from sagaproof.errors import LeakError, UsageError

_CALLS_MAX: Final = 600
"""The search for arguments ends after this many calls in all, unless the agent has many tools."""

_CALLS_PER_TOOL: Final = 24
"""Enough for a tool that fails alone to be tried after others too."""


class Probed(NamedTuple):
    """The outcome of a call. `made` is None unless the model received a successful result."""

    made: MadeCall | None = None
    activity: Activity = Activity()
    error: str = ""


class Prober:
    """Makes the probe runs of one machine, and collects what they show.

    Attributes:
        routes: The offers to the model, and the ways between them.
        writers: The tools that sent a write, even one that changed nothing.
        proven: The tools that succeeded with an effect, or succeeded and are known to read.
        ids_served: The ids in the responses of REST fakes to each tool that has got any.
        callers: The tools that made any call or sent any statement.
        errors: The tools that reach for a host or a route that the test lacks, with that error.
    """

    def __init__(
        self, trials: ScriptRuns, routes: Routes, learner: Learner, is_write: Callable[[str], bool | None]
    ) -> None:
        self.routes = routes
        self._learner = learner
        self._is_write = is_write
        self._served: list[Served] = []
        self.writers: set[str] = set()
        self.proven: set[str] = set()
        self.ids_served: dict[str, set[str]] = {}
        self.callers: set[str] = set()
        self.errors: dict[str, UsageError] = {}
        self._trials = trials
        self._calls: Counter[str] = Counter()
        self._last_tool = ""
        self._closing_statements: Counter[str] = Counter()
        """The statements that the application sends at the end of a run without any tool call."""
        systems = trials.runner.world.state.systems.values()
        self.databases = [system for system in systems if isinstance(system, Database)]

    @property
    def is_exhausted(self) -> bool:
        """Whether the budget of calls is used up."""
        return self._calls.total() >= max(_CALLS_MAX, _CALLS_PER_TOOL * len(self._calls))

    def has_called(self, tool: str) -> bool:
        """Return whether any probe has called a tool."""
        return tool in self._calls

    @contextmanager
    def run(self) -> Iterator[LiveRun]:
        """Enclose a run. If it reaches for something that the test lacks, its last tool gets the error."""
        self._last_tool = ""
        self._trials.before_probe()
        run = LiveRun(self._trials, self.routes, fault_free=True)
        if run.offer is not None:
            self.routes.add_offer(run.offer)
        try:
            with self._learner.fakes.recording() as self._served:
                yield run
            self.finish(run)
        except (LeakError, NotModelled, UndeclaredWrites) as error:
            if not self._last_tool:
                raise
            self.errors[self._last_tool] = error
        finally:
            run.abandon()
            self._trials.runner.env.forget_leaks()

    def repair_responses(self) -> list[str]:
        """After a run, learn from the calls that failed on a response. Return the tools to call again."""
        tools = self._learner.repair_responses()
        for tool in tools:
            self.forget_unusable_response(tool)
        return tools

    def forget_unusable_response(self, tool: str) -> None:
        """Let a tool be called again, although it has failed on a response."""
        if isinstance(self.errors.get(tool), UnusableResponse):
            del self.errors[tool]

    def finish(self, run: LiveRun) -> int:
        """End a run, and note the later stages of a pipeline. Return the number of its effects."""
        stage = max(len(run.offers) - 1, 0)
        statements, is_idle = self._statements(), run.is_running and not self._last_tool
        run.end(gives_up=False)
        history = run.finish()
        if is_idle:
            self._closing_statements = self._statements() - statements
        for before, after in pairwise(run.offers[stage:]):
            self.routes.add(before, after, None)
        return count_effects(history)

    def call(self, run: LiveRun, tool: str, args: Mapping[str, Any]) -> Probed:
        """Call a tool, after the handoffs that lead to it."""
        if not run.reach(tool):
            return Probed()
        self._calls[tool] += 1
        self._last_tool = tool
        call = run.draft.new_call(tool, args)
        runner = self._trials.runner
        before, logged = self._statements(), len(runner.world.state.log)
        earlier, served = _earlier_calls(run, tool), len(self._served)
        try:
            run.take_turn(call)
        finally:
            if isinstance(error := runner.world.state.error, UnusableResponse):
                failed = Call(tool, args, earlier, must_write=bool(self._is_write(tool)))
                self._learner.note_failure(failed, self._served[served:], str(error))
        if runner.env.has_leaked or isinstance(runner.world.state.error, NotModelled):
            if Applied in map(type, runner.world.state.log[logged:]):
                self.writers.add(tool)
            run.finish()  # raises, before a later call could be blamed
        self.routes.has_give_up |= run.has_give_up and bool(run.activity)
        activity = run.activity.get(call.call_id, Activity())
        statements = self._statements() - before
        if not run.is_running:
            statements -= self._closing_statements
        if activity.tried_write or statements["writes"]:
            self.writers.add(tool)
        if activity.has_call or statements["all"]:
            self.callers.add(tool)
        if run.is_running and len(run.offers) > 1 and tool in run.offers[-2]:
            self.routes.add(run.offers[-2], run.offers[-1], Handoff(tool, args))
        made = next((made for made in run.made() if made.call_id == call.call_id), None)
        results = (
            event.text for event in reversed(runner.world.state.log) if isinstance(event, ToolReturned)
        )
        probed = Probed(made, activity, "" if made is not None else next(results, ""))
        must_write = bool(self._is_write(tool))
        self._note_outcome(Call(tool, args, earlier, must_write), probed, self._served[served:])
        if made is not None and activity.has_effect and run.has_give_up:
            self._learner.note_step(Call(tool, args, earlier))
        return probed

    def _note_outcome(self, call: Call, probed: Probed, served: Sequence[Served]) -> None:
        for one in served:
            ids = (value for path, value in leaves(root_of(one).value) if is_id(path))
            self.ids_served.setdefault(call.tool, set()).update(ids)
        said = probed.error if probed.made is None else str(probed.made.result)
        works = probed.made is not None and (probed.activity.has_effect or not call.must_write)
        if works and (probed.activity.has_effect or self._is_write(call.tool) is False):
            self.proven.add(call.tool)
        if works:
            self._learner.note_working(call, served)
        # A tool may refuse, or report an exception, in words that do not begin like an error.
        is_idle = self._is_write(call.tool) is None and not probed.activity.has_call
        if not works or is_idle or (served and mentions_trouble(said)):
            self._learner.note_failure(call, served, said)

    def _statements(self) -> Counter[str]:
        return Counter(
            all=sum(database.statements for database in self.databases),
            writes=sum(database.write_statements for database in self.databases),
        )


def _earlier_calls(run: LiveRun, tool: str) -> tuple[tuple[str, Mapping[str, Any]], ...]:
    """Return the calls of a run on which the next one may depend. Other tries of the tool left nothing."""
    return tuple((made.tool, made.args) for made in run.made() if made.tool != tool or made.has_effect)
