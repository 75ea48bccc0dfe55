"""The equivalent-faults rule: faults that behaved alike twice at a point are run as one from then on.

All faults at a point are run under the first `EVIDENCE` plans that reach it. Those that behaved alike each
time are assumed to do so under every other plan. This is a heuristic, since an earlier fault may make the
saga distinguish them; the audit samples what it prunes.

The assumption is used only if the representative's `echo` also occurred under one of those plans. Otherwise
the saga took a path that the evidence does not cover, and the other faults are run too.

A crash after one point leaves the same state as a crash before the next. Under another plan this is assumed
only if the saga passes the same points in between. The same applies to a lost journal record, which crashes
the process only at the next point.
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
from sagaproof._search.frontier import Extension, ExtensionGroup
from sagaproof._search.results import FaultFingerprints, Record, is_crash

__all__ = ["EVIDENCE", "Evidence", "Partition"]

EVIDENCE: Final = 2
"""The number of plans under which faults must behave alike to be considered equivalent."""

_ERRORS: Final = frozenset({Learnt.STATUS, Learnt.REFUSED, Learnt.TIMEOUT, Learnt.RESET, Learnt.TORN})
_BY_WORDS: Final = frozenset({OriginalErrorKept.slug, FullPicture.slug})


class Partition(NamedTuple):
    """A record's extensions by index: those to `run`, and those pruned (`left`) with their representative."""

    run: Sequence[int]
    left: Mapping[int, int]


class _Context(NamedTuple):
    """The properties of a record that determine its partition.

    `made`: the extensions already run as evidence. `failed`: the operations that had a fault. `told`: the
    statuses seen so far that sagas tend to count. `timed`: call duration matters. `worded`: escalations may
    omit the original error, which a later error with the same text would hide.
    """

    extensions: tuple[Injection, ...]
    way: tuple[Point, ...]
    made: tuple[int, ...]
    failed: frozenset[str]
    told: frozenset[int | None]
    timed: bool
    worded: bool

    def manner(self, injection: Injection) -> Hashable:
        """Return the properties of a fault that matter here, whatever the evidence says.

        An operation that has already failed is handled by other code, which may draw finer distinctions.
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
    """The fingerprints of each fault at each point so far, for one script."""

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

    def wanted(self, parents: Iterable[Record]) -> list[ExtensionGroup]:
        """Return the extensions that must be run as evidence for the points that these parents reach."""
        found: list[ExtensionGroup] = []
        for parent in parents:
            reached = {one.point for one in parent.extensions}
            points = {point for point in reached if self._is_evidence(parent.plan, point)}
            if points:
                numbers = tuple(at for at, one in enumerate(parent.extensions) if one.point in points)
                self._ways[parent.plan], self._made[parent.plan] = parent.way, numbers
                found.append(ExtensionGroup(parent, numbers))
        return found

    def _is_evidence(self, plan: Plan, point: Point) -> bool:
        seen = self._seen.setdefault(point, [])
        if plan not in seen and len(seen) < EVIDENCE:
            seen.append(plan)
        return plan in seen

    def add(self, extension: Extension, looks: FaultFingerprints, record: Record) -> None:
        """Store the fingerprints of an evidence run. They are compared only under the same parent."""
        seen = (self._number(looks.shows), self._number(looks.goes_on))
        self._looks.setdefault(extension.injection, {})[extension.parent.plan] = seen
        self._echoes[extension.injection] = self.echoes(extension.injection) | {record.echo}
        if record.escalated and not _BY_WORDS.isdisjoint(record.violated):
            self._loses_errors = True

    def _number(self, look: Hashable) -> int:
        number = self._numbers.get(look)
        if number is None:
            number = self._numbers[look] = next(self._count)
        return number

    def forget(self) -> None:
        """Release the fingerprints of a finished level, keeping the equivalences."""
        self._numbers.clear()

    def differ(self, injections: Iterable[Injection]) -> None:
        """Exempt these injections from this rule for the rest of the campaign."""
        self._alone.update(injections)

    def divide(self, parents: Iterable[Record], *, last: bool) -> list[tuple[Record, Partition]]:
        """Partition the remaining extensions of each parent into run and pruned.

        `last`: they will not be extended further. Parents with the same context share a partition.
        """
        divided = cache(partial(self._divide, cache(partial(self._kind, last=last))))
        return [(parent, divided(self._context(parent))) for parent in parents]

    def echoes(self, injection: Injection) -> frozenset[Hashable]:
        """Return the echoes with which a run of this fault may represent its equivalents."""
        return self._echoes.get(injection, frozenset())

    def _context(self, parent: Record) -> _Context:
        faults = [FAULTS[one.fault] for one in parent.plan]
        return _Context(
            parent.extensions,
            parent.way,
            self._made.get(parent.plan, ()),
            frozenset(one.point.operation for one in parent.plan if not is_crash(one)),
            frozenset(fault.status for fault in faults) & {401, 429},
            timed=any(fault.slow or fault.lasts_s for fault in faults),
            worded=self._loses_errors and bool(parent.cause),
        )

    def _divide(self, kind_of: Callable[[Injection], Hashable], context: _Context) -> Partition:
        extensions, made = context.extensions, set(context.made)
        first: dict[Hashable, int] = {}
        left: dict[int, int] = {}
        for number, injection in enumerate(extensions):
            kind = (kind_of(injection), context.manner(injection))
            instead = first.setdefault(kind, number)
            if not self._same_path_between(extensions[instead], injection, context.way):
                first[kind] = number
            elif instead != number and number not in made:
                left[number] = instead
        return Partition([at for at in range(len(extensions)) if at not in left and at not in made], left)

    def _kind(self, injection: Injection, *, last: bool) -> Hashable:
        """Return the equivalence class of a fault. Without enough evidence it is in a class of its own."""
        looks = self._looks.get(injection, {})
        if injection in self._alone or len(looks) < EVIDENCE:
            return injection
        return frozenset((plan, shows if last else goes_on) for plan, (shows, goes_on) in looks.items())

    def _same_path_between(self, one: Injection, other: Injection, way: tuple[Point, ...]) -> bool:
        """Return whether the points between two equivalent faults are the same as in the evidence."""
        if one == other or (one.point == other.point and not (_crashes_later(one) or _crashes_later(other))):
            return True
        between = _between(way, one, other)
        if between and _crashes_later(other) and between[-1].operation.endswith(".events"):
            return False  # no process crashes at an event, so it runs past the points compared here
        return any(between == _between(self._ways[plan], one, other) for plan in self._looks[one])


def _between(way: tuple[Point, ...], one: Injection, other: Injection) -> tuple[Point, ...] | None:
    """Return the points between two faults, or None if the second comes first.

    Includes the following point if one of the faults crashes the process there.
    """
    beyond = 2 if _crashes_later(one) or _crashes_later(other) else 0
    begin, end = way.index(one.point), way.index(other.point)
    return way[begin + 1 : end + beyond] if begin <= end else None


def _crashes_later(injection: Injection) -> bool:
    """Return whether the process survives this storage fault and crashes only later, if at all."""
    return FAULTS[injection.fault].harm in {Harm.LOST, Harm.CORRUPT}
