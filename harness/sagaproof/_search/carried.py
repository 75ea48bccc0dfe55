"""Rule R5: faults that went on alike twice are put, at the same point, as one of them from then on.

At each point all faults are tried under the first `EVIDENCE` plans that come to it. Those that looked alike
there each time are taken to look alike under every other plan: of them one is run. That is a heuristic, for
what a plan does before the point may tell them apart after all; the audit samples what it leaves out.

It is only trusted where the run that is made has an `echo` that this fault had under one of those plans.
Else the saga has gone on in a way of which the evidence says nothing, and the others are run after all.

A process that dies after one point leaves the same as one that dies before the next. Under another plan that
is taken to hold only if the saga comes from the one to the other by the same points: what it calls on the way
would be left as well. So it is with a record that gets lost, of which a process dies only at the next point.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import count
from typing import Final, NamedTuple

from sagaproof._checks.builtin.full_picture import FullPicture
from sagaproof._checks.builtin.original_error_kept import OriginalErrorKept
from sagaproof._model.certainty import says_not_applied
from sagaproof._model.fault import Harm, Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Point
from sagaproof._search.record import Record, is_crash
from sagaproof._search.shown import Looks
from sagaproof._search.task import Lot, Task

__all__ = ["EVIDENCE", "Division", "Evidence"]

EVIDENCE: Final = 2
"""Under how many plans faults have to look alike before that is carried over to others."""

_ERRORS: Final = frozenset({Learnt.STATUS, Learnt.REFUSED, Learnt.TIMEOUT, Learnt.RESET, Learnt.TORN})
_BY_WORDS: Final = frozenset({OriginalErrorKept.slug, FullPicture.slug})


class Division(NamedTuple):
    """The extensions of a record by their numbers: those to `run`, and those `left` out for which other."""

    run: Sequence[int]
    left: Mapping[int, int]


class _Ground(NamedTuple):
    """All of a record on which its division depends.

    `made` are the extensions that were run as evidence, `failed` the operations that have met a fault.
    `told` are the statuses met so far of which sagas keep count. `timed`: it matters how long a call takes.
    `worded`: cases may lack the error that began the unwind, which a later one with the same words hides.
    """

    extensions: tuple[Injection, ...]
    way: tuple[Point, ...]
    made: tuple[int, ...]
    failed: frozenset[str]
    told: frozenset[int | None]
    timed: bool
    worded: bool

    def manner(self, injection: Injection) -> Hashable:
        """What counts of a fault here, whatever it looked like elsewhere.

        At an operation that has failed before other code is at work, which may know what the first did not.
        """
        fault = FAULTS[injection.fault]
        answer = None if fault.learnt in _ERRORS else fault.learnt
        return (
            fault.status in self.told,
            (self.timed or 429 in self.told) and fault.slow,
            self.timed and fault.learnt is Learnt.TIMEOUT,
            self.worded and (fault.learnt, fault.status),
            injection.point.operation in self.failed and (fault.applied, says_not_applied(fault), answer),
        )


class Evidence:
    """What each fault at each point has looked like so far, in the runs of one script."""

    def __init__(self) -> None:
        self._seen: dict[Point, list[Plan]] = {}
        self._ways: dict[Plan, tuple[Point, ...]] = {}
        self._looks: dict[Injection, dict[Plan, tuple[int, int]]] = {}
        self._numbers: dict[Hashable, int] = {}
        self._echoes: dict[Injection, frozenset[Hashable]] = {}
        self._count = count()
        self._loses_errors = False
        self._alone: set[Injection] = set()
        self._made: dict[Plan, tuple[int, ...]] = {}

    def wanted(self, parents: Iterable[Record]) -> list[Lot]:
        """The plans that have to be run to know what looks alike at the points that these come to."""
        found: list[Lot] = []
        for parent in parents:
            reached = {one.point for one in parent.extensions}
            points = {point for point in reached if self._is_evidence(parent.plan, point)}
            if points:
                numbers = tuple(at for at, one in enumerate(parent.extensions) if one.point in points)
                self._ways[parent.plan], self._made[parent.plan] = parent.way, numbers
                found.append(Lot(parent, numbers))
        return found

    def _is_evidence(self, plan: Plan, point: Point) -> bool:
        seen = self._seen.setdefault(point, [])
        if plan not in seen and len(seen) < EVIDENCE:
            seen.append(plan)
        return plan in seen

    def add(self, task: Task, looks: Looks, record: Record) -> None:
        """Keep what a run that was wanted looked like; looks are compared under one and the same plan."""
        seen = (self._number(looks.shows), self._number(looks.goes_on))
        self._looks.setdefault(task.injection, {})[task.parent.plan] = seen
        self._echoes[task.injection] = self.echoes(task.injection) | {record.echo}
        if record.escalated and not _BY_WORDS.isdisjoint(record.violated):
            self._loses_errors = True

    def _number(self, look: Hashable) -> int:
        number = self._numbers.get(look)
        if number is None:
            number = self._numbers[look] = next(self._count)
        return number

    def forget(self) -> None:
        """Let go of the looks of a size of plan that is done; what was alike is kept."""
        self._numbers.clear()

    def differ(self, injections: Iterable[Injection]) -> None:
        """Never take these faults for others again, each at its point."""
        self._alone.update(injections)

    def divide(self, parents: Iterable[Record], *, last: bool) -> list[tuple[Record, Division]]:
        """What of the plans not made yet is to be run, and what is left out for which of them.

        `last`: no more faults are added to these. Parents that go on by the same points share a division.
        """
        divided = cache(partial(self._divide, cache(partial(self._kind, last=last))))
        return [(parent, divided(self._ground(parent))) for parent in parents]

    def echoes(self, injection: Injection) -> frozenset[Hashable]:
        """With which echoes a run of this fault stands for those that looked like it."""
        return self._echoes.get(injection, frozenset())

    def _ground(self, parent: Record) -> _Ground:
        faults = [FAULTS[one.fault] for one in parent.plan]
        return _Ground(
            parent.extensions,
            parent.way,
            self._made.get(parent.plan, ()),
            frozenset(one.point.operation for one in parent.plan if not is_crash(one)),
            frozenset(fault.status for fault in faults) & {401, 429},
            timed=any(fault.slow or fault.lasts_s for fault in faults),
            worded=self._loses_errors and bool(parent.cause),
        )

    def _divide(self, kind_of: Callable[[Injection], Hashable], ground: _Ground) -> Division:
        extensions, made = ground.extensions, set(ground.made)
        first: dict[Hashable, int] = {}
        left: dict[int, int] = {}
        for number, injection in enumerate(extensions):
            kind = (kind_of(injection), ground.manner(injection))
            instead = first.setdefault(kind, number)
            if not self._is_as_near(extensions[instead], injection, ground.way):
                first[kind] = number
            elif instead != number and number not in made:
                left[number] = instead
        return Division([at for at in range(len(extensions)) if at not in left and at not in made], left)

    def _kind(self, injection: Injection, *, last: bool) -> Hashable:
        """Two faults with the same kind are alike; what is not known well enough is like nothing else."""
        looks = self._looks.get(injection, {})
        if injection in self._alone or len(looks) < EVIDENCE:
            return injection
        return frozenset((plan, shows if last else goes_on) for plan, (shows, goes_on) in looks.items())

    def _is_as_near(self, one: Injection, other: Injection, way: tuple[Point, ...]) -> bool:
        """Whether what lies between the points of two faults that looked alike is what lay there then."""
        if one == other or (one.point == other.point and not (_lingers(one) or _lingers(other))):
            return True
        between = _between(way, one, other)
        if between and _lingers(other) and between[-1].operation.endswith(".events"):
            return False  # no process dies at an event: it gets further than is looked here
        return any(between == _between(self._ways[plan], one, other) for plan in self._looks[one])


def _between(way: tuple[Point, ...], one: Injection, other: Injection) -> tuple[Point, ...] | None:
    """The points between two faults, and the one after them if that is where a process dies of one.

    None if the second comes first.
    """
    beyond = 2 if _lingers(one) or _lingers(other) else 0
    begin, end = way.index(one.point), way.index(other.point)
    return way[begin + 1 : end + beyond] if begin <= end else None


def _lingers(injection: Injection) -> bool:
    """Whether a process goes on after its record has come to harm, and dies of it only later, if at all."""
    return FAULTS[injection.fault].harm in {Harm.LOST, Harm.CORRUPT}
