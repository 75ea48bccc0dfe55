"""Make one fault-free run with a tool call under close watch, and say how far that call got."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple

from sagaproof._machine.learning.rest_fakes import Lessons, RestFakes
from sagaproof._machine.learning.tracing import Line, Raised, Tracer, original_of
from sagaproof._machine.learning.watched_json import Read, watching_json
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.routes import Routes
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.tool_effects import activity_in
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called, Event, Responded, ToolReturned
from sagaproof._rest.shaping import Served
from sagaproof._run.unmodelled import UnusableResponse
from sagaproof.errors import SagaproofError

_REPEATS_MAX: Final = 25
"""More requests to one route are a loop that a guess has made endless, such as a made-up `next_page`."""


class Call(NamedTuple):
    """A tool call, after the `earlier` ones. If it `must_write`, a success without an effect is a failure.

    If it `is_undone`, the model gives up after it, and what is watched is the rollback. Without a `tool`, it
    is the start of the agent, up to its first turn.
    """

    tool: str
    args: Mapping[str, Any]
    earlier: tuple[tuple[str, Mapping[str, Any]], ...] = ()
    must_write: bool = False
    is_undone: bool = False


class Progress(NamedTuple):
    """How far a call got, by what the services saw. A greater one is further."""

    works: bool
    has_effect: bool
    accepted_requests: int
    requests: int


@dataclass(frozen=True)
class Attempt:
    """A call under some lessons.

    Attributes:
        call: The call.
        lessons: The lessons.
        result: What the tool returned, or the text of its failure.
        progress: How far it got.
        raised: The exceptions in the user's code, in order, unless the call works.
        lines: The lines of the user's code that ran, with their globals.
        served: The responses to it that lessons may change.
        reads: The uses of the responses of the run. A client may keep one from signing in.
        changes_nothing: Whether it succeeded with a write that had no effect.
        is_blocked: Whether it reached for a host or a route that the test lacks, or never ended.
    """

    call: Call
    lessons: Lessons
    result: Any
    progress: Progress
    raised: Sequence[Raised]
    lines: Mapping[Line, Mapping[str, Any]]
    served: Sequence[Served]
    reads: Sequence[Read]
    changes_nothing: bool
    is_blocked: bool

    @cached_property
    def error(self) -> Raised | None:
        """The exception behind the failure, if there is one."""
        return original_of(list(self.raised))

    @property
    def is_looping(self) -> bool:
        """Whether it sent one request again and again."""
        return any(count > _REPEATS_MAX for count in Counter(one.route for one in self.served).values())


class Attempts:
    """Makes the attempts of one machine. `counts` has their number for each tool."""

    def __init__(self, trials: ScriptRuns, routes: Routes) -> None:
        self.counts: Counter[str] = Counter()
        self.fakes = RestFakes(trials.runner.world.state)
        self._trials = trials
        self._routes = routes

    def make(self, call: Call, lessons: Lessons) -> Attempt:
        """Make a call with these lessons, which apply only meanwhile."""
        self.counts[call.tool] += 1
        adopted, self.fakes.lessons = self.fakes.lessons, lessons
        try:
            with self.fakes.recording() as served, watching_json(served) as reads:
                tracer = Tracer(reads)
                with tracer.tracing():
                    return self._watched(call, tracer, served, reads)
        finally:
            self.fakes.lessons = adopted
            self._trials.runner.env.forget_leaks()

    def _watched(self, call: Call, tracer: Tracer, served: list[Served], reads: list[Read]) -> Attempt:
        runner = self._trials.runner
        if call.tool:  # without a run that starts, there is no vocabulary and so no report
            self._trials.before_probe()
        run, result, is_ok = None, None, False
        start = None if call.tool else (0, 0)
        try:
            with suppress(SagaproofError):  # the world has it too, if it is about a request
                run = LiveRun(self._trials, self._routes, fault_free=True)
                if not call.tool:
                    is_ok = run.is_running
                elif _prepare(run, call):
                    # An undo reads its id from the response to the step.
                    start = (len(runner.world.state.log), 0 if call.is_undone else len(served))
                    tracer.begin_call()
                    result, is_ok = _give_up(run) if call.is_undone else _call(run, call)
            state = runner.world.state
            events = [] if start is None else state.log[start[0] :]
            if not is_ok:
                result = "".join([event.text for event in events if isinstance(event, ToolReturned)][-1:])
            is_ok = is_ok and not _reports(result, tracer.raised)
            activity = activity_in(events, state.operations, state.tables, succeeded=is_ok or call.is_undone)
            is_blocked = runner.env.has_leaked or not isinstance(state.error, UnusableResponse | None)
            works = is_ok and not is_blocked and (activity.has_effect or not call.must_write)
            return Attempt(
                call=call,
                lessons=self.fakes.lessons,
                result=result,
                progress=Progress(works, activity.has_effect, *_count_requests(events)),
                raised=() if works else tuple(tracer.raised),
                lines=dict(tracer.lines),
                served=[] if start is None else served[start[1] :],
                reads=tuple(reads),
                changes_nothing=is_ok and activity.tried_write and not activity.has_effect,
                is_blocked=is_blocked,
            )
        finally:
            if run is not None:
                run.abandon()


def _prepare(run: LiveRun, call: Call) -> bool:
    """Make the calls that come before what is watched. Return whether that can follow."""
    for tool, args in (*call.earlier, (call.tool, call.args)) if call.is_undone else call.earlier:
        if run.reach(tool):
            run.take_turn(run.draft.new_call(tool, args))
    return run.is_running if call.is_undone else run.reach(call.tool)


def _call(run: LiveRun, call: Call) -> tuple[Any, bool]:
    turn = run.draft.new_call(call.tool, call.args)
    run.take_turn(turn)
    made = next((one for one in run.made() if one.call_id == turn.call_id), None)
    return (None, False) if made is None else (made.result, True)


def _give_up(run: LiveRun) -> tuple[Any, bool]:
    run.end(gives_up=True)
    return None, run.finish().claim is Claim.COMPENSATED


def _reports(result: Any, raised: Sequence[Raised]) -> bool:
    """Return whether a result that looks like a success quotes an exception, as `f"Sorry: {error}"` does."""
    text = repr(result) + str(result)
    # A result may have the key `'name'` although the code has got over a `KeyError` for it.
    quotes = (str(one.error).partition("\n")[0] for one in raised)
    return any(quote and text.count(quote) > text.count(f"{quote}:") for quote in quotes)


def _count_requests(events: Sequence[Event]) -> tuple[int, int]:
    """Return the number of different requests that succeeded, and of all. A loop does not add any."""
    called = [event for event in events if isinstance(event, Called)]
    kinds = {
        event.call: (event.point.operation, event.site, str(event.args.get("request"))) for event in called
    }
    accepted = {kinds.get(event.call) for event in events if isinstance(event, Responded) and event.ok}
    return len(accepted), len(set(kinds.values()))
