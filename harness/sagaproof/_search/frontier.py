"""Hold the plans that are still to run, and yield them as jobs in priority order.

A pending plan is only a parent result and a position in its extensions; it is built when it is run.
"""

from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from operator import itemgetter
from typing import Final, NamedTuple

from sagaproof._model.certainty import says_not_applied
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._search.results import RunResult
from sagaproof._search.settings import Settings

_TURN_SIZE: Final = 200
"""The number of plans that a script runs per turn when the budget is short."""


class Job(NamedTuple):
    """A plan to run: the extension of `parent` at `position`.

    `number` orders the plans of a campaign alike in all shards. `owned`: this shard counts the run. A plan
    that varies its parent without adding a fault has no position.
    """

    plan: Plan
    parent: RunResult
    position: int | None
    number: int
    owned: bool


class Turn(NamedTuple):
    """`size` consecutive jobs of one script, built lazily."""

    script: str
    jobs: Iterator[Job]
    size: int


class _Group(NamedTuple):
    """Pending extensions of one parent."""

    parent: RunResult
    positions: Sequence[int]


class Frontier:
    """The pending plans of a campaign, by number of faults and script name.

    `baselines` holds the fault-free runs, and `undos` returns the compensations known so far. `remaining` has
    the number of this shard's plans that have not run yet, by number of faults.
    """

    def __init__(
        self, settings: Settings, baselines: Mapping[str, History], undos: Callable[[], Iterable[str]]
    ) -> None:
        self._settings = settings
        self._baselines = baselines
        self._undos = undos
        self._groups: dict[int, dict[str, list[_Group]]] = {}
        self._priorities: dict[str, _Priority] = {}
        self._variants: dict[str, list[Job]] = {}
        self._number = 0
        self.remaining: Counter[int] = Counter()

    def add(self, script: str, parent: RunResult) -> None:
        """Queue all extensions of a plan."""
        k, size = len(parent.plan.faults) + 1, len(parent.extensions)
        self._groups.setdefault(k, {}).setdefault(script, []).append(_Group(parent, range(size)))
        if self._settings.owns(script, parent.plan):
            self.remaining[k] += size

    def add_variants(self, script: str, parent: RunResult, number: int, *, owned: bool) -> None:
        """Queue the plans that add a choice or prolong a fault. They stay in the parent's level and shard."""
        plans = [parent.plan.plus(choice) for choice in parent.choices]
        plans += parent.longer
        jobs = [Job(plan, parent, None, number, owned) for plan in plans]
        self._variants.setdefault(script, []).extend(jobs)
        self.remaining[self._settings.faults_counted(parent.plan)] += owned * len(jobs)

    def variant_turns(self) -> Iterator[Turn]:
        """Dequeue the plans from `add_variants`, including those that are added meanwhile."""
        while self._variants:
            script = next(iter(self._variants))
            jobs = self._variants.pop(script)
            yield Turn(script, iter(jobs), len(jobs))

    def lowest_level(self, default: int) -> int:
        """Return the smallest number of faults of any queued plan."""
        return min(self._groups, default=default)

    def turns(self, k: int, runs_left: int) -> Iterator[Turn]:
        """Dequeue the plans with k faults. Call `done` for each job that is run.

        If the search may stop early, the most promising plans come first and the scripts take turns.
        """
        queued = self._groups.pop(k, {})
        size = sum(len(group.positions) for groups in queued.values() for group in groups)
        is_short = self._settings.fail_fast or self._settings.seconds_max is not None or size > runs_left
        scripts = deque(self._turns_of(name, groups, k, is_short=is_short) for name, groups in queued.items())
        while scripts:
            turns = scripts.popleft()
            if (turn := next(turns, None)) is not None:
                yield turn
                scripts.append(turns)

    def done(self, job: Job) -> None:
        """Mark a job as run."""
        self.remaining[self._settings.faults_counted(job.plan)] -= job.owned

    def reserve_numbers(self, plans: int) -> int:
        """Reserve sequence numbers and return the first."""
        self._number += plans
        return self._number - plans + 1

    def _turns_of(self, script: str, groups: list[_Group], k: int, *, is_short: bool) -> Iterator[Turn]:
        if is_short:
            if script not in self._priorities:
                self._priorities[script] = _Priority(self._baselines[script])
            groups = self._priorities[script].sort(groups, self._undos())
        for part in _split(groups, _TURN_SIZE) if is_short and len(self._baselines) > 1 else [groups]:
            selected = []
            for group in part:
                first = self.reserve_numbers(len(group.parent.extensions))
                owned = self._settings.owns(script, group.parent.plan)
                if owned or k < self._settings.faults:
                    selected.append((group, first, owned))
            jobs = (
                Job(parent.plan.plus(parent.extensions[at]), parent, at, first + at, owned)
                for (parent, positions), first, owned in selected
                for at in positions
            )
            yield Turn(script, jobs, sum(len(group.positions) for group, _, _ in selected))


def _split(groups: Iterable[_Group], size: int) -> Iterator[list[_Group]]:
    """Split the extensions into parts of equal size, keeping their order. The last may be smaller."""
    part: list[_Group] = []
    room = size
    for group in groups:
        parent, positions = group
        while len(positions) >= room:
            yield [*part, _Group(parent, positions[:room])]
            part, positions, room = [], positions[room:], size
        if positions:
            part.append(_Group(parent, positions))
            room -= len(positions)
    if part:
        yield part


class _Priority:
    """Orders the plans of one script for a short budget.

    A fault determines what happens to the effect and what the caller observes. At each point, one fault of
    each such combination comes first. Among those, compensations, irreversible calls, journal writes and
    recovery come first (most error-handling bugs are there), then two faults in one step.
    """

    def __init__(self, baseline: History) -> None:
        self._first: dict[Hashable, Injection] = {}
        self._critical = {
            call.operation.full
            for call in baseline.calls
            if call.phase is not Phase.FORWARD or call.operation.cls is EffectClass.IRREVERSIBLE
        }

    def sort(self, groups: Sequence[_Group], undos: Iterable[str]) -> list[_Group]:
        """Sort extensions by priority, breaking ties by trace order."""
        critical = self._critical | set(undos)
        added = dict.fromkeys(parent.extensions[at] for parent, positions in groups for at in positions)
        repeats = {injection: self._repeats(injection) for injection in added}
        ranked: list[tuple[tuple[int, int, Plan], _Group]] = []
        for parent, positions in groups:
            before = sum(map(self._repeats, parent.plan))
            rank_of = cache(partial(self._rank, plan=parent.plan, critical=critical))
            parts: dict[tuple[int, int], list[int]] = {}
            for at in positions:
                injection = parent.extensions[at]
                parts.setdefault((before + repeats[injection], rank_of(injection.point)), []).append(at)
            ranked += [((*rank, parent.plan), _Group(parent, part)) for rank, part in parts.items()]
        return [group for _, group in sorted(ranked, key=itemgetter(0))]

    def _rank(self, point: Point, plan: Plan, critical: set[str]) -> int:
        if point.operation in critical or point.restart:
            return 0
        return 1 if any(point.operation == other.point.operation for other in plan) else 2

    def _repeats(self, injection: Injection) -> bool:
        """Return whether an earlier fault at this point has the same effect and observation."""
        fault = FAULTS[injection.fault]
        observed = fault.learnt if fault.learnt in {Observed.ANSWER, Observed.DEATH} else None
        kind = (fault.applied, observed, says_not_applied(fault), injection.times, fault.outlasts_key)
        return self._first.setdefault((injection.point, kind), injection) != injection
