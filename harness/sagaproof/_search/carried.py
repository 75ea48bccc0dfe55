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

from collections.abc import Hashable, Iterable
from itertools import count
from typing import Final, NamedTuple

from sagaproof._model.fault import Harm
from sagaproof._model.faults import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Point
from sagaproof._search.record import Record
from sagaproof._search.shown import Looks

__all__ = ["EVIDENCE", "Carried", "Evidence", "Task"]

EVIDENCE: Final = 2
"""Under how many plans faults have to look alike before that is carried over to others."""


class Task(NamedTuple):
    """A plan to run: a record, and the fault that is added to its plan."""

    parent: Record
    injection: Injection

    @property
    def plan(self) -> Plan:
        """The plan of this run."""
        return self.parent.plan.plus(self.injection)


class Carried(NamedTuple):
    """A plan that is left out, and the one that is run in its stead: they differ in the added fault."""

    task: Task
    instead: Task


class Evidence:
    """What each fault at each point has looked like so far, in the runs of one script."""

    def __init__(self) -> None:
        self._seen: dict[Point, list[Plan]] = {}
        self._ways: dict[Plan, tuple[Point, ...]] = {}
        self._looks: dict[Injection, dict[Plan, tuple[int, int]]] = {}
        self._numbers: dict[Hashable, int] = {}
        self._count = count()
        self._alone: set[Injection] = set()

    def wanted(self, parents: Iterable[Record]) -> list[Task]:
        """The plans that have to be run to know what looks alike at the points that these come to."""
        found: list[Task] = []
        for parent in parents:
            wanted = [one for one in parent.extensions if self._is_evidence(parent.plan, one.point)]
            if wanted:
                self._ways[parent.plan] = _way(parent)
            found += [Task(parent, injection) for injection in wanted]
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

    def divide(
        self, parents: Iterable[Record], made: frozenset[Plan], *, last: bool
    ) -> tuple[list[Task], list[Carried]]:
        """What of the plans not made yet is to be run, and what is left out for which of them.

        `last`: no more faults are added to these.
        """
        run: list[Task] = []
        left: list[Carried] = []
        for parent in parents:
            way = _way(parent)
            known = {point: self._is_known_after(point, way) for point in way}
            first: dict[Hashable, Task] = {}
            alone = any(map(_is_under_way, parent.plan))
            for injection in parent.extensions:
                task = Task(parent, injection)
                shown = last and not _dies_after(injection, parent.plan)
                kind = injection if alone else self._kind(injection, last=shown)
                if not known[injection.point]:
                    kind = (kind, injection.times, FAULTS[injection.fault].wake)
                instead = first.setdefault(kind, task)
                if not self._is_as_near(instead.injection, injection, way):
                    instead = first[kind] = task
                if task.plan in made:
                    continue
                if instead is task:
                    run.append(task)
                else:
                    left.append(Carried(task, instead))
        return run, left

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


def _dies_after(injection: Injection, plan: Plan) -> bool:
    """Whether a fault of the plan ends the process that this one meets: the next one may ask again."""
    same = (other for other in plan if other.point.restart == injection.point.restart)
    return any(FAULTS[other.fault].may_kill for other in same)


def _is_under_way(injection: Injection) -> bool:
    """Whether something of a fault ends, or lands, while other processes or calls go on."""
    fault = FAULTS[injection.fault]
    lands = fault.may_kill and fault.lands is not None
    return lands or fault.lasts_s is not None or fault.stored or fault.outlasts_key


def _way(parent: Record) -> tuple[Point, ...]:
    """The points at which a plan can be extended, in the order of its trace."""
    return tuple(dict.fromkeys(injection.point for injection in parent.extensions))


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
