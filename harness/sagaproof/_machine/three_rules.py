"""Judge the order of a rollback, the pivot and failing compensations before anything else.

It takes a few runs for each tool, so a budget reaches them, and a failing machine answers in seconds.
"""

from collections.abc import Hashable, Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from itertools import chain, islice
from typing import Final

from sagaproof._machine.run_script import Place
from sagaproof._machine.sequences import Sequences
from sagaproof._machine.session import Session
from sagaproof._machine.targets import visits_of
from sagaproof._model.claim import Claim
from sagaproof._model.fault import Application, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import Injection
from sagaproof._model.point import Phase
from sagaproof._search.parallel.executor import Run

_ENDINGS_PROBED: Final = 2
_FURTHER_FAILURES: Final = ("500-applied", "model-fails", "crash-after")
_UNDO_FAILURES: Final = 3
"""Rejected, down and timed out. After a lost response the compensation has worked."""


def judge_three_rules(session: Session, sequences: Sequences) -> None:
    """Start a rollback in each way, and then fail each compensation that has shown."""
    rules, routes, stacks = _Rules(session), session.vocabulary.routes, []
    # Most agents have no `give_up`, and roll back when a tool fails. That is enough.
    routes.may_give_up = routes.has_give_up or _notices_giving_up(session, sequences)
    for history in sequences.stacks():
        rules.count(history)
        stacks.append(history)
    all_steps, around_pivots = list[History](), list[History]()
    for history in sequences.all_steps():
        rules.start_rollbacks(history, in_each_way=not all_steps)
        all_steps.append(history)
    for history in sequences.around_pivots():
        rules.start_rollbacks(history, in_each_way=True)
        around_pivots.append(history)
    rules.fail_compensations()
    for history in chain(
        sequences.scripted(), sequences.mixed_steps(), sequences.repeated_steps(), sequences.dependent_steps()
    ):
        rules.start_rollbacks(history)
    rules.fail_compensations()
    if not (routes.may_give_up or session.rules.has_undone_steps):
        routes.may_give_up = True
        for history in stacks:
            rules.give_up(history)
    if session.failing is None:
        rules.fail_in_rarer_ways(ending_with_pivot=around_pivots[1:2])
        for history in around_pivots[:1] + all_steps[:1]:
            rules.fail_model(history)
    session.has_tried_rules = True
    for history in sequences.twice():
        rules.start_rollbacks(history)


def _notices_giving_up(session: Session, sequences: Sequences) -> bool:
    """Without a `give_up`, an agent may still tell from the last response that its model gave up."""
    for finished in islice(sequences.single_writes(), _ENDINGS_PROBED):
        script = finished.script
        given_up = session.runs.fault_free(replace(script, give_up_after=len(script.calls)))
        has_outcome = given_up.claim in {Claim.COMPENSATED, Claim.ESCALATED}
        if has_outcome or len(given_up.calls) != len(finished.calls):
            return True
    return False


class _Rules:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._compensations: dict[Hashable, tuple[tuple[bool, int], History, Place]] = {}
        """The best run for each compensation: others follow it there, and it has no other fault."""
        self._failed: set[Hashable] = set()
        self._made: set[tuple[History, Injection]] = set()

    def count(self, history: History, level: int = 0) -> None:
        """Judge a run, and note its compensations. The grid prefers its own scripts, which are shorter."""
        session = self._session
        session.count_systematic(history, level, is_generated=True)
        # The fault that starts a rollback does not count against `faults=1` if nothing else can start one.
        needs_fault = session.rules.has_undone_steps and not session.reactions.gives_up
        faults_max = 1 if session.trials.settings.faults > 1 or needs_fault else 0
        if level or len(history.plan) > faults_max or not history.compensations:
            return
        visits = visits_of(history)
        for place in self._session.places(history):
            visit = visits[place.point]
            if visit.target.where.phase is Phase.UNDO and place.point.attempt == 1:
                target = visit.target.in_code
                rank = (not visit.earlier_steps, len(history.plan))
                if target not in self._compensations or rank < self._compensations[target][0]:
                    self._compensations[target] = (rank, history, place)

    def start_rollbacks(self, usual: History, *, in_each_way: bool = False) -> None:
        """Judge a run that finishes, and those in which the model gives up or its last write fails."""
        self.count(usual)
        self.give_up(usual)
        if in_each_way or not self._session.reactions.gives_up:
            failures = list(self._last_failures(usual))
            self._run((usual, one) for one in (failures if in_each_way else failures[:1]))

    def give_up(self, usual: History) -> None:
        """Judge the run in which the model gives up at the end of a script, if it may."""
        session, script = self._session, usual.script
        if session.reactions.gives_up and usual.asked_at:
            self.count(session.runs.fault_free(session.reactions.giving_up(script, len(script.calls) - 1)))

    def _last_places(self, usual: History) -> list[Place]:
        """Return the place of the last step, and those that follow it."""
        if not usual.asked_at:
            return []
        steps = {
            call.first.point
            for call in usual.calls
            if call.phase is Phase.FORWARD and call.operation.writes and call.started > usual.asked_at[-1]
        }
        places = self._session.places(usual)
        return places[max((at for at, one in enumerate(places) if one.point in steps), default=len(places)) :]

    def _last_failures(self, usual: History) -> Iterator[Injection]:
        """Yield the ways in which the last step can fail for good, and the model after it."""
        trials, places = self._session.trials, self._last_places(usual)
        for place in places[:1]:
            yield from (trials.lasting(one, place) for one in place.plain_failures if one.times == 1)
        for fault in _FURTHER_FAILURES:
            fitting = ((one, place) for place in places for one in place.fitting if one.fault == fault)
            if found := next(fitting, None):
                yield trials.lasting(*found)

    def fail_in_rarer_ways(self, *, ending_with_pivot: Iterable[History]) -> None:
        """Fail one compensation and a pivot in each other way. Tools mostly share their error handling."""
        self._fail_in_each_way((known[1:] for known in self._compensations.values()), is_applied=False)
        pivots = ((run, place) for run in ending_with_pivot for place in self._last_places(run)[:1])
        self._fail_in_each_way(pivots, is_applied=True)

    def fail_model(self, usual: History) -> None:
        """Inject each fault of the model as late as it fits. A response that is cut off has its own path."""
        session = self._session
        latest = {
            injection.fault: session.trials.lasting(injection, place)
            for place in session.places(usual)
            for injection in place.fitting
            if Phase.MODEL in FAULTS[injection.fault].phases and injection.times == 1
        }
        self._run((usual, injection) for injection in latest.values())

    def _fail_in_each_way(self, places: Iterable[tuple[History, Place]], *, is_applied: bool) -> None:
        """Inject one fault of each family for each thing that the caller can observe, where it first fits."""
        ways: dict[Hashable, tuple[History, Injection]] = {}
        for history, place in places:
            for injection in place.fitting:
                fault, lasting = FAULTS[injection.fault], self._session.trials.lasting(injection, place)
                if fault.learnt is not Observed.ANSWER and is_applied != (fault.applied is Application.NO):
                    ways.setdefault((fault.family, fault.learnt), (history, lasting))
        self._run(ways.values())

    def fail_compensations(self) -> None:
        """Let each new compensation fail for good, all in one way before any in the next."""
        new = [known for target, known in self._compensations.items() if target not in self._failed]
        self._failed.update(self._compensations)
        self._run(
            (history, self._session.trials.lasting(injection, place))
            for way in range(_UNDO_FAILURES)
            for _, history, place in new
            for injection in [one for one in place.plain_failures if one.times == 1][way : way + 1]
        )

    def _run(self, extensions: Iterable[tuple[History, Injection]]) -> None:
        session, pairs = self._session, [pair for pair in extensions if pair not in self._made]
        self._made.update(pairs)
        runs = []
        for history, injection in pairs:
            giving_up = session.reactions.giving_up_after_crash(history.script)
            script = giving_up if giving_up and session.trials.kills(injection.fault) else history.script
            runs.append(Run(script, history.plan.plus(injection)))
        with closing(session.runs.each_of(runs)) as histories:
            for history, pair in zip(histories, pairs, strict=True):
                self.count(history, session.level_of(*pair))
