"""Inject the fault of each open cell into the best run that reaches it, until no cell is open.

A run with a fault may reveal further targets, such as a retry or a compensation, and so open more cells.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from math import inf
from typing import Final, NamedTuple

from sagaproof._machine.open_cells import Opening
from sagaproof._machine.session import Promotion, Session
from sagaproof._machine.targets import visits_of
from sagaproof._model.event import Called, ToolReturned
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.overlap import holds_of
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import Script
from sagaproof._search.other_paths import PLAIN_FAULTS, fallbacks_taken
from sagaproof._search.parallel.executor import Run
from sagaproof._search.results import is_single_process
from sagaproof._search.retries import can_prolong, is_retried, longer_plans
from sagaproof.errors import NotInjected

PROMOTED_RUNS_MAX: Final = 4000


class _Job(NamedTuple):
    """A run that adds the fault `injection` to the plan `before`. `level` is the lowest that has both.

    If the tool fails, the script `retrying` has the model call it again.
    """

    script: Script
    before: Plan
    injection: Injection
    level: int
    retrying: Script | None = None

    @property
    def run(self) -> Run:
        return Run(self.script, self.before.plus(self.injection))


class Grid:
    """The systematic runs with faults."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._settings = session.trials.settings
        self._queued: set[tuple[str, Plan]] = set()
        self._repetitions: list[object] = []
        self._points: dict[tuple[str, Plan], frozenset[Point]] = {}
        self._is_generated = False

    def fill(self, level: int, meanwhile: Callable[[], None] | None = None) -> None:
        """Run until no cell is open up to a level.

        `meanwhile` is called once, after the single faults. The workers then already make the next runs.
        """
        session = self._session
        while True:
            self._isolate_faults()
            openings = session.cells.take(level)
            if not openings and meanwhile is None:
                return
            self._is_generated = any(one.stage.is_generated for one in openings)
            jobs = [job for opening in _in_turns(openings) for job in self._jobs_for(opening)]
            if meanwhile is None or (openings and not openings[0].plan):
                self._run(jobs)
            else:
                self._run(jobs, meanwhile)
                meanwhile = None

    def go_on_after_pivots(self, histories: Iterable[History]) -> None:
        """Let the first pivot of each script be rejected or time out, and go on.

        An agent may allow a later step only after the rejection, or after it has looked the pivot up.
        """
        self._is_generated = False
        self._run([job for history in histories for job in self._going_on_after_pivot(history)])

    def _going_on_after_pivot(self, usual: History) -> Iterator[_Job]:
        session, visits = self._session, visits_of(usual)
        for place in session.places(usual):
            visit = visits[place.point]
            if visit.target.where.position == "pivot" and visit.turn is not None:
                script = self._session.reactions.going_on(usual.script, visit.turn)
                timeouts = [one for one in place.fitting if one.fault == "timeout" and one.times == ALL]
                if script is not None:
                    for injection in ((place.plain_failures or place.fitting)[0], *timeouts):
                        yield _Job(script, EMPTY, injection, session.level_of(usual, injection))
                return

    def promote(self, scripts_max: int, runs_max: int = PROMOTED_RUNS_MAX) -> None:
        """Run the shortest of the generated scripts that reached a new cell under every single fault."""
        session = self._session
        chosen = sorted(session.promoted.values(), key=lambda script: len(script.calls))[:scripts_max]
        runs = [
            Run(script, EMPTY.plus(injection))
            for script in chosen
            for place in session.places(session.runs.fault_free(script))
            for injection in place.fitting
        ]
        session.promotion = promotion = Promotion(len(chosen), len(session.promoted), 0, len(runs))
        with closing(session.runs.each_of(runs[:runs_max])) as histories:
            for history in histories:
                session.count_systematic(history, len(session.levels) - 1, is_generated=True)
                promotion.runs, promotion.left = promotion.runs + 1, promotion.left - 1

    def _jobs_for(self, opening: Opening) -> Iterator[_Job]:
        """Yield the runs for a cell, in scripts that end as the cell asks."""
        script, turn, reactions = opening.script, opening.visit.turn, self._session.reactions
        job = _Job(script, opening.plan, opening.injection, opening.stage.level)
        retrying = None
        if turn is not None:
            going_on = reactions.going_on(script, turn)
            if opening.goes_on:
                if going_on is not None and self._reaches(going_on, opening):
                    yield job._replace(script=going_on)
                return
            if opening.may_retry and opening.visit.target.where.phase is Phase.FORWARD:
                retrying = reactions.retrying(script, turn, self._session.vocabulary.routes.turns_max)
            # The point may need what follows its turn, as does the cut response with the model's next call.
            variants = (reactions.giving_up(script, turn), going_on)
            script = next((one for one in variants if one and self._reaches(one, opening)), script)
        yield job._replace(
            script=script, retrying=retrying if retrying and self._reaches(retrying, opening) else None
        )
        is_first_crash = is_single_process(opening.plan) and not is_single_process(Plan.of(job.injection))
        if is_first_crash and (giving_up := reactions.giving_up_after_crash(script)) is not None:
            yield job._replace(script=giving_up)

    def _reaches(self, script: Script, opening: Opening) -> bool:
        """Run another script under the plan of an opening, and return whether it has the same point."""
        session, key = self._session, (repr(script), opening.plan)
        if key not in self._points:
            self._points[key] = frozenset()
            with suppress(NotInjected):
                history = session.runs.of(Run(script, opening.plan))
                level = opening.stage.level if opening.plan else 0
                session.count_systematic(history, level, is_generated=self._is_generated)
                self._points[key] = frozenset(place.point for place in session.places(history))
        return opening.injection.point in self._points[key]

    def _isolate_faults(self) -> None:
        """Try the faults of an example singly if it has reached a new row, where none was left to inject."""
        session = self._session
        while session.unexplained:
            example, level = session.unexplained.pop()
            for plan in example.plan.proper_subsets():
                if plan and session.cells.has_new_row(example):
                    history = session.run_if_possible(example.script, plan)
                    if history is not None:
                        session.count_systematic(history, level, is_generated=True)

    def _run(self, jobs: Sequence[_Job], meanwhile: Callable[[], None] = lambda: None) -> None:
        """Run the jobs that are new, and then their sequels."""
        session = self._session
        sequels: list[_Job] = []
        jobs = [job for job in jobs if self._is_new(job.run)]
        session.runs_due += len(jobs)
        with closing(session.runs.each_of([job.run for job in jobs], meanwhile)) as histories:
            for history, job in zip(histories, jobs, strict=True):
                session.runs_due -= 1
                session.count_systematic(history, job.level, is_generated=self._is_generated)
                sequels += () if history.is_aborted else self._sequels(job, history)
        if sequels:
            self._run(sequels)

    def _is_new(self, run: Run) -> bool:
        count = len(self._queued)
        self._queued.add((repr(run.script), run.plan))
        return len(self._queued) > count

    def _sequels(self, job: _Job, history: History) -> Iterator[_Job]:
        """Yield the runs that differ from one that was made. Without a retry, a longer fault would not."""
        injection, settings = job.injection, self._settings
        longer = [one for plan in longer_plans(history, settings) for one in plan if one not in history.plan]
        can_span = FAULTS[injection.fault].spans and "all" in settings.durations
        if can_span and injection.times == 1 and is_retried(injection, history):
            longer.append(injection._replace(times=ALL))
        for one in longer:
            if one.point == injection.point:
                yield job._replace(injection=one)
        if not job.before and injection.fault in PLAIN_FAULTS:
            # Inside a tool, a concurrent call may still be under way when this one fails.
            for hold in holds_of(Plan(self._session.trials.candidates.choices(history))):
                yield _Job(job.script, history.plan, hold, job.level)
            if (repeating := self._repeating_fallback(job.script, injection, history)) is not None:
                yield _Job(repeating, EMPTY, injection, job.level)
        attempts = _attempts_of_failed_tool(history, injection.point)
        if job.retrying is not None and attempts:
            # The fault ends with the tool call, so that the model's retry can succeed.
            if injection.times == ALL and can_prolong(injection.fault, settings):
                injection = injection._replace(times=attempts)
            yield _Job(job.retrying, job.before, injection, job.level)

    def _repeating_fallback(self, script: Script, injection: Injection, history: History) -> Script | None:
        """Return the script that repeats a tool call which has fallen back. Its first way may work now."""
        if not fallbacks_taken(history, self._settings) or script.calls[-1:] in self._repetitions:
            return None
        turn = visits_of(history)[injection.point].turn
        repeating = None if turn is None else self._session.reactions.repeating(script, turn)
        if repeating is None or len(repeating.calls) > (self._session.vocabulary.routes.turns_max or inf):
            return None
        self._repetitions.append(repeating.calls[-1:])
        return repeating


def _in_turns(openings: Iterable[Opening]) -> list[Opening]:
    """Order cells so that every tool gets a fault before any gets its second."""
    counts: Counter[str] = Counter()

    def number_within_tool(opening: Opening) -> int:
        counts[opening.visit.target.tool] += 1
        return counts[opening.visit.target.tool]

    return sorted(openings, key=number_within_tool)


def _attempts_of_failed_tool(history: History, point: Point) -> int:
    """Return how often the call at a point was tried before its tool failed, or 0 if the tool succeeded."""
    attempts = 0
    for event in history.events:
        if isinstance(event, Called) and event.point[:2] == point[:2]:
            attempts += 1
        elif isinstance(event, ToolReturned) and attempts:
            return 0 if event.outcome == "ok" else attempts
    return 0
