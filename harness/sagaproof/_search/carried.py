"""Rule R5: faults that went on alike twice are put, at the same point, as one of them from then on.

At each point all faults are tried under the first `EVIDENCE` plans that come to it. Those that looked alike
there each time are taken to look alike under every other plan: of them one is run. That is a heuristic, for
what a plan does before the point may tell them apart after all; the audit samples what it leaves out.

Where no more faults are added, it is enough that all showed the same, unless the process dies after it. It is
not carried to a plan with a fault that ends by the clock or with the key of a call: there it matters how long
another one takes, and that it meets the same call. Nor is it where an effect lands after its caller has died:
the next process may ask for it before or after.

A process that dies after one point leaves the same as one that dies before the next. Under another plan that
is taken to hold only if the saga comes from the one to the other by the same points: what it calls on the way
would be left as well. So it is with a record that gets lost, of which a process dies only at the next point.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import cache, partial
from itertools import count
from typing import Final, NamedTuple

from sagaproof._model.fault import Harm
from sagaproof._model.faults import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Point
from sagaproof._search.record import Record
from sagaproof._search.shown import Looks
from sagaproof._search.task import Lot, Task

__all__ = ["EVIDENCE", "Division", "Evidence"]

EVIDENCE: Final = 2
"""Under how many plans faults have to look alike before that is carried over to others."""


class Division(NamedTuple):
    """The extensions of a record by their numbers: those to `run`, and those `left` out for which other."""

    run: Sequence[int]
    left: Mapping[int, int]


class _Ground(NamedTuple):
    """All of a record on which its division depends.

    `alone`: nothing is carried to it. `shown` are the processes in which it is enough that faults showed the
    same, `made` the extensions that were run as evidence.
    """

    extensions: tuple[Injection, ...]
    alone: bool
    shown: frozenset[int]
    made: tuple[int, ...]


class Evidence:
    """What each fault at each point has looked like so far, in the runs of one script."""

    def __init__(self) -> None:
        self._seen: dict[Point, list[Plan]] = {}
        self._ways: dict[Plan, tuple[Point, ...]] = {}
        self._looks: dict[Injection, dict[Plan, tuple[int, int]]] = {}
        self._numbers: dict[Hashable, int] = {}
        self._count = count()
        self._alone: set[Injection] = set()
        self._made: dict[Plan, tuple[int, ...]] = {}

    def wanted(self, parents: Iterable[Record]) -> list[Lot]:
        """The plans that have to be run to know what looks alike at the points that these come to."""
        found: list[Lot] = []
        for parent in parents:
            way = _way(parent.extensions)
            points = {point for point in way if self._is_evidence(parent.plan, point)}
            if points:
                numbers = tuple(at for at, one in enumerate(parent.extensions) if one.point in points)
                self._ways[parent.plan], self._made[parent.plan] = way, numbers
                found.append(Lot(parent, numbers))
        return found

    def _is_evidence(self, plan: Plan, point: Point) -> bool:
        seen = self._seen.setdefault(point, [])
        if plan not in seen and len(seen) < EVIDENCE:
            seen.append(plan)
        return plan in seen

    def add(self, task: Task, looks: Looks) -> None:
        """Keep what a run that was wanted looked like; looks are compared under one and the same plan."""
        seen = (self._number(looks.shows), self._number(looks.goes_on))
        self._looks.setdefault(task.injection, {})[task.parent.plan] = seen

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
        divided = cache(partial(self._divide, cache(self._kind)))
        return [(parent, divided(self._ground(parent, last=last))) for parent in parents]

    def _ground(self, parent: Record, *, last: bool) -> _Ground:
        """After a process that a fault of the plan ends, the next one may ask again."""
        dying = {one.point.restart for one in parent.crashes}
        shown = frozenset(range(len(parent.plan) + 1 if last else 0)) - dying
        alone = any(map(_is_under_way, parent.plan))
        return _Ground(parent.extensions, alone, shown, self._made.get(parent.plan, ()))

    def _divide(self, kind_of: Callable[..., Hashable], ground: _Ground) -> Division:
        extensions, made = ground.extensions, set(ground.made)
        way = _way(extensions)
        known = {point: self._is_known_after(point, way) for point in way}
        first: dict[Hashable, int] = {}
        left: dict[int, int] = {}
        for number, injection in enumerate(() if ground.alone else extensions):
            kind = kind_of(injection, last=injection.point.restart in ground.shown)
            if not known[injection.point]:
                kind = (kind, injection.times, FAULTS[injection.fault].wake)
            instead = first.setdefault(kind, number)
            if not self._is_as_near(extensions[instead], injection, way):
                first[kind] = number
            elif instead != number and number not in made:
                left[number] = instead
        return Division([at for at in range(len(extensions)) if at not in left and at not in made], left)

    def _is_known_after(self, point: Point, way: tuple[Point, ...]) -> bool:
        """Whether the same calls of the system came next when faults were compared: some reach on to them."""
        after = _after(way, point)
        return any(after == _after(self._ways[plan], point) for plan in self._seen[point])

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
        return any(between == _between(self._ways[plan], one, other) for plan in self._looks[one])


def _is_under_way(injection: Injection) -> bool:
    """Whether something of a fault ends, or lands, while other processes or calls go on."""
    fault = FAULTS[injection.fault]
    lands = fault.may_kill and fault.lands is not None
    return lands or fault.lasts_s is not None or fault.stored or fault.outlasts_key


def _way(extensions: Iterable[Injection]) -> tuple[Point, ...]:
    """The points at which a plan can be extended, in the order of its trace."""
    return tuple(dict.fromkeys(injection.point for injection in extensions))


def _after(way: tuple[Point, ...], point: Point) -> tuple[Point, ...]:
    """The later points at the same system."""
    system = point.operation.partition(".")[0] + "."
    return tuple(one for one in way[way.index(point) + 1 :] if one.operation.startswith(system))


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
