"""Inject the fault of each open cell into the best run that reaches it, until no cell is open.

A run with a fault may reveal further targets, such as a retry or a compensation, and so open more cells.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from math import inf
from typing import Final, NamedTuple

from sagaproof._machine.codegen import source_of
from sagaproof._machine.open_cells import Opening
from sagaproof._machine.reactions import Reactions
from sagaproof._machine.run_script import Place
from sagaproof._machine.session import Promotion, Session
from sagaproof._machine.targets import visits_of
from sagaproof._model.event import Called, ToolReturned
from sagaproof._model.history import History
from sagaproof._model.overlap import holds_of
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import Script
from sagaproof._search.frontier import Frontier, Job, Turn
from sagaproof._search.other_paths import PLAIN_FAULTS, fallbacks_taken
from sagaproof._search.parallel.executor import Run
from sagaproof._search.results import RunResult, is_single_process
from sagaproof._search.retries import can_prolong, is_retried, longer_plans
from sagaproof.errors import NotInjected

PROMOTED_RUNS_MAX: Final = 4000


class _Sequel(NamedTuple):
    """The possible follow-ups of a run that adds the fault `injection` to the plan `before`.

    If the code retries, the fault gets its `longer` durations. If the tool fails, the script `retrying` has
    the model call it again.
    """

    before: Plan
    injection: Injection
    longer: tuple[Injection, ...] = ()
    retrying: Script | None = None


class Grid:
    """The systematic runs with faults of one level. The explorer's `Frontier` queues and orders them."""

    def __init__(self, session: Session, reactions: Reactions) -> None:
        self._session = session
        self._reactions = reactions
        self._settings = session.trials.settings
        self._scripts: dict[str, Script] = {}
        self._baselines: dict[str, History] = {}
        self._frontier = Frontier(self._settings, self._baselines, lambda: ())
        self._sequels: dict[tuple[str, Plan], _Sequel] = {}
        self._queued: set[tuple[str, Plan]] = set()
        self._repetitions: list[object] = []
        self._points: dict[tuple[str, Plan], frozenset[Point]] = {}
        self._is_generated = False

    def fill(self) -> None:
        """Run until no cell is open, or the search has to stop."""
        session = self._session
        while not session.is_over:
            self._isolate_faults()
            if not session.cells:
                self._is_generated = False
                return
            openings = session.cells.take()
            stage = openings[0].stage
            self._is_generated = stage.is_generated
            extensions: dict[tuple[str, Plan], list[Injection]] = {}
            for opening in openings:
                for script, retrying in self._scripts_for(opening):
                    name, (first, *longer) = self._name(script), opening.durations
                    if self._queue(name, _Sequel(opening.plan, first, tuple(longer), retrying)):
                        extensions.setdefault((name, opening.plan), []).append(first)
            for (name, plan), injections in extensions.items():
                self._frontier.add(name, _parent(plan, extensions=tuple(injections)))
            self._run(self._jobs(self._frontier.turns(stage.faults + 1, session.runs.runs_left)))

    def probe_rollback(self, usual: History) -> None:
        """End a script in each way that may start a rollback: its last tool fails, or the model after it."""
        visits, last = visits_of(usual), len(usual.script.calls) - 1
        places = [one for one in self._places(usual) if visits[one.point].turn == last]
        steps = [one for one in places if visits[one.point].target.where.phase is Phase.FORWARD]
        of_model = [one for place in places for one in place.fitting if one.fault == "model-fails"]
        self._run_each(usual.script, [*map(_plainest_failure, steps[:1]), *of_model[:1]])

    def go_on_after_pivot(self, usual: History) -> None:
        """Let the pivot of a script be rejected or time out, and go on.

        An agent may allow a later step only after the rejection, or after it has looked the pivot up.
        """
        visits = visits_of(usual)
        for place in self._places(usual):
            visit = visits[place.point]
            if visit.target.where.position == "pivot" and visit.turn is not None:
                if (script := self._reactions.going_on(usual.script, visit.turn)) is not None:
                    self._run_each(script, [_plainest_failure(place), *_lasting_timeout(place)])
                return

    def _places(self, usual: History) -> list[Place]:
        return self._session.trials.places(usual) if self._settings.faults and not usual.is_aborted else []

    def _run_each(self, script: Script, injections: Iterable[Injection]) -> None:
        for injection in injections:
            self._add_variant(script, _Sequel(EMPTY, injection))
        self._run([])

    def promote(self, scripts_max: int, runs_max: int = PROMOTED_RUNS_MAX) -> None:
        """Run the shortest of the generated scripts that reached a new cell under every single fault."""
        session = self._session
        chosen = sorted(session.promoted.values(), key=lambda script: len(script.calls))[:scripts_max]
        self._is_generated = True
        for script in chosen if self._settings.faults else ():
            name = self._name(script)
            injections = session.trials.candidates.of(self._baselines[name])
            self._frontier.add(name, _parent(EMPTY, extensions=injections))
        jobs = self._jobs(self._frontier.turns(1, runs_max))
        made = self._run(jobs[:runs_max])
        session.promotion = Promotion(len(chosen), len(session.promoted), made, len(jobs) - made)

    # Scripts

    def _scripts_for(self, opening: Opening) -> Iterator[tuple[Script, Script | None]]:
        """Yield the scripts in which to inject a fault, each with the one that retries a failed tool call."""
        script, turn, reactions = opening.script, opening.visit.turn, self._reactions
        retrying = None
        if turn is not None:
            going_on = reactions.going_on(script, turn)
            if opening.goes_on:
                if going_on is not None and self._reaches(going_on, opening):
                    yield going_on, None
                return
            if opening.may_retry and opening.visit.target.where.phase is Phase.FORWARD:
                retrying = reactions.retrying(script, turn, self._session.vocabulary.routes.turns_max)
            # The point may need what follows its turn, as does the cut response with the model's next call.
            variants = (reactions.giving_up(script, turn), going_on)
            script = next((one for one in variants if one and self._reaches(one, opening)), script)
        yield script, retrying if retrying and self._reaches(retrying, opening) else None
        is_first_crash = is_single_process(opening.plan) and not is_single_process(Plan(opening.durations))
        if is_first_crash and (giving_up := reactions.giving_up_after_crash(script)) is not None:
            yield giving_up, None

    def _reaches(self, script: Script, opening: Opening) -> bool:
        """Run another script under the plan of an opening, and return whether it has the same point."""
        key = (source_of(script), opening.plan)
        if key not in self._points:
            try:
                history = self._session.runs.of(Run(script, opening.plan))
            except NotInjected:
                history = None
            self._points[key] = frozenset()
            if history is not None and not history.is_aborted:
                self._session.count_systematic(history, is_generated=self._is_generated)
                self._points[key] = frozenset(
                    one.point for one in self._session.trials.candidates.of(history)
                )
        return opening.durations[0].point in self._points[key]

    def _isolate_faults(self) -> None:
        """Try the faults of an example singly if it has reached a new row, where none was left to inject."""
        session = self._session
        while session.unexplained:
            example = session.unexplained.pop()
            for plan in example.plan.proper_subsets():
                if plan and session.cells.has_new_row(example):
                    history = session.run_if_possible(example.script, plan)
                    if history is not None:
                        session.count_systematic(history, is_generated=True)

    # The frontier

    def _name(self, script: Script) -> str:
        """Return the name of a script in the frontier. Their own names are all the same."""
        name = source_of(script)
        if name not in self._scripts:
            self._scripts[name], self._baselines[name] = script, self._session.runs.fault_free(script)
        return name

    def _queue(self, name: str, sequel: _Sequel) -> bool:
        """Note that a run is due. Return False if it has been before."""
        key = (name, sequel.before.plus(sequel.injection))
        if key in self._queued:
            return False
        self._queued.add(key)
        self._sequels[key] = sequel
        return True

    def _add_variant(self, script: Script, sequel: _Sequel) -> None:
        name, plan = self._name(script), sequel.before.plus(sequel.injection)
        if self._queue(name, sequel):
            self._frontier.add_variants(name, _parent(plan, longer=(plan,)), 0, owned=True)

    @staticmethod
    def _jobs(turns: Iterable[Turn]) -> list[tuple[str, Job]]:
        return [(turn.script, job) for turn in turns for job in turn.jobs]

    def _run(self, jobs: Sequence[tuple[str, Job]]) -> int:
        """Run jobs and then their sequels. Return how many of the jobs themselves were run."""
        made = self._run_batch(jobs)
        while variants := self._jobs(self._frontier.variant_turns()):
            self._run_batch(variants)
        return made

    def _run_batch(self, jobs: Sequence[tuple[str, Job]]) -> int:
        session = self._session
        runs = [Run(self._scripts[name], job.plan) for name, job in jobs]
        sequels: list[tuple[Script, _Sequel]] = []
        made = 0
        with closing(session.runs.each_of(runs)) as histories:
            while not session.is_over and (result := next(histories, None)) is not None:
                number, history = result
                name, job = jobs[number]
                made += 1
                session.count_systematic(history, is_generated=self._is_generated)
                session.report_progress(len(job.plan), len(jobs) - made)
                sequel = self._sequels.pop((name, job.plan), None)
                if sequel is not None and not history.is_aborted:
                    sequels += self._after(runs[number].script, sequel, history)
        session.is_cut_short |= made < len(jobs)
        # Queueing a sequel may take a fault-free run, for which no pool may be open.
        for script, sequel in sequels:
            self._add_variant(script, sequel)
        return made

    def _after(self, script: Script, sequel: _Sequel, history: History) -> Iterator[tuple[Script, _Sequel]]:
        """Yield the runs that differ from one that was made. Without a retry, a longer fault would not."""
        injection = sequel.injection
        longer = list(sequel.longer) if is_retried(injection, history) else []
        for plan in longer_plans(history, self._settings):
            longer += [one for one in plan if one.point == injection.point and one != injection]
        for one in longer:
            yield script, sequel._replace(injection=one, longer=())
        if not sequel.before and injection.fault in PLAIN_FAULTS:
            # Inside a tool, a concurrent call may still be under way when this one fails.
            for hold in holds_of(Plan(self._session.trials.candidates.choices(history))):
                yield script, _Sequel(history.plan, hold)
            if (repeating := self._repeating_fallback(script, injection, history)) is not None:
                yield repeating, _Sequel(EMPTY, injection)
        attempts = _attempts_of_failed_tool(history, injection.point)
        if sequel.retrying is not None and attempts:
            # The fault ends with the tool call, so that the model's retry can succeed.
            if injection.times == ALL and can_prolong(injection.fault, self._settings):
                injection = injection._replace(times=attempts)
            yield sequel.retrying, _Sequel(sequel.before, injection)

    def _repeating_fallback(self, script: Script, injection: Injection, history: History) -> Script | None:
        """Return the script that repeats a tool call which has fallen back. Its first way may work now."""
        if not fallbacks_taken(history, self._settings) or script.calls[-1:] in self._repetitions:
            return None
        turn = visits_of(history)[injection.point].turn
        repeating = None if turn is None else self._reactions.repeating(script, turn)
        if repeating is None or len(repeating.calls) > (self._session.vocabulary.routes.turns_max or inf):
            return None
        self._repetitions.append(repeating.calls[-1:])
        return repeating


def _parent(
    plan: Plan, *, extensions: tuple[Injection, ...] = (), longer: tuple[Plan, ...] = ()
) -> RunResult:
    """Return what the frontier needs of a run."""
    result = RunResult(plan, None, {}, frozenset(), (), (), inert=False, extension_count=len(extensions))
    return result._replace(extensions=extensions, longer=longer)


def _plainest_failure(place: Place) -> Injection:
    return (place.plain_failures or place.fitting)[0]


def _lasting_timeout(place: Place) -> list[Injection]:
    return [one for one in place.fitting if one.fault == "timeout" and one.times == ALL]


def _attempts_of_failed_tool(history: History, point: Point) -> int:
    """Return how often the call at a point was tried before its tool failed, or 0 if the tool succeeded."""
    attempts = 0
    for event in history.events:
        if isinstance(event, Called) and event.point[:2] == point[:2]:
            attempts += 1
        elif isinstance(event, ToolReturned) and attempts:
            return 0 if event.outcome == "ok" else attempts
    return 0
