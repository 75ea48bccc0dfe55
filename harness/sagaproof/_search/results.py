"""The result of one run, and the compact store of all results of a script.

Most runs have the maximum number of faults and are never extended. The store keeps no `RunResult` for them,
only a slot under their parent that points to one of a few shared summaries.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sagaproof._checks.fate.policy import Caveat
from sagaproof._checks.protocol import Verdict
from sagaproof._model.claim import Claim
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import PointClass
from sagaproof._model.script import Script
from sagaproof._problems.cause import Cause
from sagaproof._search.consequences import Row
from sagaproof._search.fingerprints import Fingerprint

type Cells = tuple[tuple[PointClass, str], ...]
"""The point class and fault name of each injection of a plan."""


class RunResult(NamedTuple):
    """The evaluation of one run. It outlives the history and is small enough to send between processes.

    Attributes:
        plan: The injected faults.
        claim: The outcome that the saga reported.
        violations: The verdicts of the violated checks, by slug.
        passed: The slugs of the checks that passed.
        cells: The coverage cells of the plan.
        stages: The number of stages reached of each sometimes property.
        inert: Whether only the faulted call could distinguish the run from the fault-free one.
        extension_count: The number of faults that can be added to the plan.
        extensions: Those faults in trace order. Empty at the last level.
        fingerprint: The input of the pruning rules. None at the last level, or if pruning is off.
        caveats: The warnings of a run that violates no check.
        causes: The cause of each violation, in the same order.
        choices: The switches and redeliveries that can be added to the plan.
        longer: The plans in which its last fault lasts until a retry gives up, and those with a further fault
            after a fallback. They belong to its own level.
        is_aborted: Whether the run was not judged. It then covers no cell.
        row: Its row of the failure table, if it has one.
    """

    plan: Plan
    claim: Claim | None
    violations: Mapping[str, Verdict]
    passed: frozenset[str]
    cells: Cells
    stages: tuple[int, ...]
    inert: bool
    extension_count: int
    extensions: tuple[Injection, ...] = ()
    fingerprint: Fingerprint | None = None
    caveats: tuple[Caveat, ...] = ()
    causes: tuple[Cause, ...] = ()
    choices: tuple[Injection, ...] = ()
    longer: tuple[Plan, ...] = ()
    is_aborted: bool = False
    row: Row | None = None

    def cause_behind(self, slug: str) -> Cause:
        """Return the cause that violated a check. Its mistake is "" if the run was not diagnosed."""
        return dict(zip(self.violations, self.causes, strict=False)).get(slug, Cause(""))


class _Summary(NamedTuple):
    """The outcome of a run, and the point class of its last fault."""

    claim: Claim | None
    violated: frozenset[str]
    passed: frozenset[str]
    where: PointClass


class _Children(NamedTuple):
    parent: RunResult
    summaries: list[_Summary | None]


class StoredRun(NamedTuple):
    """The part of a result that is available for every run."""

    claim: Claim | None
    violated: frozenset[str]
    cells: Cells
    parent: Plan | None


class ResultStore:
    """The results of one script.

    `base` is the store of an earlier script that is identical until a restart. Its single-process results are
    inherited, not run again. `by_plan` holds the results of extendable plans, and `parents` their parents.
    """

    def __init__(self, script: Script, base: ResultStore | None = None) -> None:
        self.script = script
        self.base = base
        self.by_plan: dict[Plan, RunResult] = {}
        self.parents: dict[Plan, Plan] = {}
        self._new: dict[int, list[RunResult]] = {}
        self._children: dict[Plan, _Children] = {}
        self._interned: dict[Hashable, Any] = {}
        self._without_choices: dict[tuple[str, str, str], set[Cause]] = {}
        """The operation, fault and check of each violation by one fault alone."""
        self.inherit()

    def inherit(self) -> None:
        """Copy the single-process results that `base` has so far."""
        if self.base is not None:
            shared = {plan: result for plan, result in self.base.by_plan.items() if is_single_process(plan)}
            self.by_plan = shared | self.by_plan
            self.parents = self.base.parents | self.parents

    def restrict(self, result: RunResult) -> RunResult:
        """Return a result without the extensions that `base` covers."""
        if self.base is None or not is_single_process(result.plan):
            return result
        return result._replace(extensions=tuple(filter(_restarts, result.extensions)))

    def add(self, result: RunResult, parent: Plan | None = None) -> None:
        """Store the result of an extendable plan, interning the parts that it shares with others."""
        extensions = self._interned.get(result.extensions)
        if extensions is None:
            extensions = self._intern(tuple(map(self._intern, result.extensions)))
        if (fingerprint := result.fingerprint) is not None:
            trace, full_trace = self._intern(fingerprint.trace), self._intern(fingerprint.full_trace)
            fingerprint = fingerprint._replace(trace=trace, full_trace=full_trace)
        result = self.by_plan[result.plan] = result._replace(extensions=extensions, fingerprint=fingerprint)
        self._new.setdefault(len(result.plan.faults), []).append(result)
        if len(result.plan) == len(result.plan.faults) == 1:
            [only] = result.plan
            for slug in result.violations:
                causes = self._without_choices.setdefault((only.point.operation, only.fault, slug), set())
                causes.add(result.cause_behind(slug))
        if parent is not None:
            self.parents[result.plan] = parent

    def take_new(self, faults: int) -> list[RunResult]:
        """Return the results with this many faults that were added since the last call."""
        return self._new.pop(faults, [])

    def add_child(self, parent: RunResult, position: int, result: RunResult) -> None:
        """Store the outcome of the extension of `parent` at `position`."""
        if parent.plan not in self._children:
            self._children[parent.plan] = _Children(parent, [None] * len(parent.extensions))
        where, _ = result.cells[result.plan.faults.index(parent.extensions[position])]
        summary = _Summary(result.claim, frozenset(result.violations), result.passed, where)
        self._children[parent.plan].summaries[position] = self._intern(summary)

    def _intern[H: Hashable](self, value: H) -> H:
        known: H = self._interned.setdefault(value, value)
        return known

    def failing_children(self, parent: Plan) -> Sequence[int]:
        """Return the positions of a plan's extensions that violated a check."""
        known = self._children.get(parent)
        return [at for at, child in enumerate(known.summaries) if child and child.violated] if known else ()

    def lookup(self, plan: Plan) -> StoredRun:
        """Return the outcome of a plan. Raise `KeyError` if it was not run."""
        if plan in self.by_plan:
            result = self.by_plan[plan]
            return StoredRun(result.claim, frozenset(result.violations), result.cells, self.parents.get(plan))
        for at, added in enumerate(plan):
            known = self._children.get(Plan(plan[:at] + plan[at + 1 :]))
            if known is None or added not in known.parent.extensions:
                continue
            parent, found = known.parent, known.summaries[known.parent.extensions.index(added)]
            if found is not None:
                place = plan.faults.index(added)
                cells = (*parent.cells[:place], (found.where, added.fault), *parent.cells[place:])
                return StoredRun(found.claim, found.violated, cells, parent.plan)
        raise KeyError(plan)

    def subset_violates(
        self, plan: Plan, slug: str, ignored: Callable[[Cause], bool] = lambda _: False
    ) -> bool:
        """Return whether a subset of the plan already violates the same check, by a cause not `ignored`.

        A choice renumbers the calls after it, so the fault of such a plan may be at any call of its
        operation.
        """
        causes: set[Cause] = set()
        for injection in plan if plan.has_choices else ():
            causes.update(self._without_choices.get((injection.point.operation, injection.fault, slug), ()))
        for result in map(self.by_plan.get, plan.proper_subsets()):
            if result is not None and slug in result.violations:
                causes.add(result.cause_behind(slug))
        return not all(map(ignored, causes))

    def nearest_passing(self, plan: Plan, slug: str) -> Plan | None:
        """Return the most similar plan that passed the check, with more faults only as a last resort.

        Ties go to the smaller plan, then to one with the same parent.
        """
        faults, points = set(plan), {injection.point for injection in plan}
        parent = self.lookup(plan).parent

        def rank(candidate: tuple[Plan, Plan | None]) -> tuple[int, ...]:
            other, extends = candidate
            distance = (len(faults.symmetric_difference(other)), len(points ^ {one.point for one in other}))
            return (len(other) > len(plan), *distance, len(other), extends != parent)

        near = [(other, self.parents.get(other)) for other, run in self.by_plan.items() if slug in run.passed]
        best = min(near, key=rank, default=None)
        if best is None or rank(best)[:2] > (False, 1):  # else it has one fault less: nothing is nearer
            most = len(plan) if best is not None and len(best[0]) <= len(plan) else None
            child = min(self._passing_children(slug, most), key=rank, default=None)
            best = min(filter(None, (best, child)), key=rank, default=None)
        return None if best is None else best[0]

    def _passing_children(self, slug: str, faults_max: int | None) -> Iterator[tuple[Plan, Plan]]:
        """Yield each plan that passed a check, with its parent."""
        if self.base is not None:
            shared = self.base._passing_children(slug, faults_max)  # noqa: SLF001  # another ResultStore
            yield from (child for child in shared if is_single_process(child[0]))
        for plan, (parent, summaries) in self._children.items():
            if faults_max is None or len(plan) < faults_max:
                for added, found in zip(parent.extensions, summaries, strict=True):
                    if found is not None and slug in found.passed:
                        yield plan.plus(added), plan


def is_crash(injection: Injection) -> bool:
    """Return whether a fault may kill the process."""
    return FAULTS[injection.fault].may_kill


def is_single_process(plan: Plan) -> bool:
    """Return whether no fault of a plan can make another process take over the saga."""
    return not any(map(_restarts, plan))


def _restarts(injection: Injection) -> bool:
    return is_crash(injection) or FAULTS[injection.fault].pauses
