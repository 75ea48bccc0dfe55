"""Decide which plans need no extending, audit those decisions, and count the plans that they save.

A pruned plan has been run itself, but no further faults are added to it. Both rules are heuristics; their
limits are described in docs/guides/levels.md.

`SAME_TRACE`: of the faults at one point whose runs have the same trace, only one is extended. This is wrong
for a saga that remembers which error it got and acts on that only after a further fault.

`NO_EFFECT`: a fault that changes nothing observable and has no delayed effect is not extended. This is wrong
for a saga that measures time in a way that the harness does not detect.

The audit runs a seeded sample of the saved plans. One mismatch turns the rule off for the whole campaign, and
everything that it pruned, in any script and at any level, is extended after all.
"""

import random
from collections.abc import Callable, Generator, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache
from typing import Final, NamedTuple

from sagaproof._model.fault import Application, Fault, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._search.campaign import StandIn
from sagaproof._search.collector import Collector
from sagaproof._search.fingerprints import Fingerprint, signature
from sagaproof._search.judge import Judge
from sagaproof._search.results import ResultStore, RunResult, is_single_process
from sagaproof._search.subject import Subject
from sagaproof.errors import NotInjected

SAME_TRACE: Final = "R1"
NO_EFFECT: Final = "R4"

RULES: Final = {SAME_TRACE: "heuristic", NO_EFFECT: "heuristic"}
"""The report key of each rule, and whether it is sound or heuristic. Older reports also have R2 and R5."""

_NO_WAKE: Final = Fault("", 0, "", Application.YES, Observed.ANSWER, "").wake
_TRANSIENT: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if not fault.may_kill and replace(fault, jump_s=0.0).wake == _NO_WAKE
)
"""Faults with no delayed effect other than a clock jump."""


class Pair(NamedTuple):
    """A `plan` that a rule saves, and the `representative` that it should behave like."""

    plan: Plan
    representative: Plan


type Compare = Callable[[str, Sequence[Pair]], Generator[bool]]
"""Applies `behave_alike` lazily to pairs of the named script."""


def behave_alike(pair: Pair, run: Callable[[Plan], History], judge: Judge) -> bool:
    """Run both plans and return whether they have the same signature and violations."""
    expected = run(pair.representative)
    try:
        actual = run(pair.plan)
    except NotInjected:
        return False
    violated = [judge.judge(history).violations.keys() for history in (expected, actual)]
    has_extra_fault = len(pair.plan) > len(pair.representative)
    reference = signature(expected, faulted_in=actual if has_extra_fault else None)
    return reference == signature(actual) and violated[0] == violated[1]


class _Pruned(NamedTuple):
    """A result that is not extended. Under `NO_EFFECT`, its representative is its parent."""

    rule: str
    result: RunResult
    representative: RunResult

    def counterparts(self) -> tuple[Injection, ...]:
        """Return, for each extension of the result, the matching fault to add to the representative."""
        return self.result.extensions if self.rule == NO_EFFECT else self.representative.extensions

    def pair(self, position: int) -> Pair:
        """Return the extension at `position` with the plan that represents it."""
        plan = self.result.plan.plus(self.result.extensions[position])
        return Pair(plan, self.representative.plan.plus(self.counterparts()[position]))


class Pruner:
    """Applies and audits the pruning rules. `stores` has the results of each script by name."""

    def __init__(self, subject: Subject, collector: Collector, stores: Mapping[str, ResultStore]) -> None:
        self._subject = subject
        self._settings = collector.campaign.settings
        self._collector = collector
        self._stores = stores
        self._random = random.Random(self._settings.seed)  # noqa: S311  # a seeded sample, not a secret
        self._enabled = set(RULES) if self._settings.prunes else set()
        self._pruned: dict[str, dict[Plan, _Pruned]] = {}
        self._unaudited: dict[str, list[_Pruned]] = {}

    def select(self, results: Mapping[str, list[RunResult]]) -> Iterator[tuple[str, RunResult]]:
        """Yield the results to extend, out of the new results of one level by script.

        A script with a base also takes over its decisions about the results that they share.
        """
        decisions: dict[str, tuple[list[RunResult], list[_Pruned]]] = {}
        for script, store in self._stores.items():
            selected, pruned = decisions[script] = self._apply_rules(store, results[script])
            if store.base is not None:
                base_selected, base_pruned = decisions[store.base.script.name]
                selected += [store.restrict(one) for one in base_selected if is_single_process(one.plan)]
                pruned += [
                    _Pruned(rule, store.restrict(result), store.restrict(representative))
                    for rule, result, representative in base_pruned
                    if is_single_process(result.plan) and is_single_process(representative.plan)
                ]
            self._pruned.setdefault(script, {}).update({one.result.plan: one for one in pruned})
            self._unaudited[script] = pruned
            yield from ((script, result) for result in selected)

    def _apply_rules(
        self, store: ResultStore, results: list[RunResult]
    ) -> tuple[list[RunResult], list[_Pruned]]:
        """Divide one script's results into those to extend and those to prune."""
        if not self._enabled or not results or not results[0].plan.faults:
            return list(results), []
        rules = _Rules(self._subject, store)
        classes: dict[Hashable, list[RunResult]] = {}
        pruned = []
        for result in results:
            parent = store.by_plan[store.parents[result.plan]]
            if NO_EFFECT in self._enabled and rules.has_no_effect(result, parent):
                pruned.append(_Pruned(NO_EFFECT, result, parent))
            else:
                key = rules.trace_key(result, parent) if SAME_TRACE in self._enabled else result.plan
                classes.setdefault(key, []).append(result)
        pruned += [_Pruned(SAME_TRACE, one, first) for first, *others in classes.values() for one in others]
        return [first for first, *_ in classes.values()], pruned

    # Audit ----------------------------------------------------------------------------------------------

    def audit(self, compare: Compare, exhausted: Callable[[], bool]) -> Iterator[tuple[str, RunResult]]:
        """Audit the latest `select` until the budget is `exhausted`, and yield results to extend after all.

        Every shard audits the same sample, so that all prune alike.
        """
        for script, decisions in self._unaudited.items():
            for rule in RULES:
                active = [one for one in decisions if one.rule == rule and rule in self._enabled]
                if (wrong := self._find_mismatch(script, active, compare, exhausted)) is not None:
                    self._collector.detail(
                        f"'{wrong.result.plan}' was wrongly pruned as equivalent to "
                        f"'{wrong.representative.plan}', so {rule} is disabled for this campaign"
                    )
                    yield from self._disable(rule)

    def _disable(self, rule: str) -> Iterator[tuple[str, RunResult]]:
        """Turn a rule off, and yield every result that it has pruned."""
        self._enabled.remove(rule)
        for script, decisions in self._pruned.items():
            for plan in [plan for plan, pruned in decisions.items() if pruned.rule == rule]:
                yield script, decisions.pop(plan).result

    def _find_mismatch(
        self, script: str, decisions: Iterable[_Pruned], compare: Compare, exhausted: Callable[[], bool]
    ) -> _Pruned | None:
        """Run a sample of the plans that these decisions save. Return the first decision that was wrong."""
        sample = [
            (pruned, pruned.pair(position))
            for pruned in decisions
            for position in range(min(len(pruned.result.extensions), len(pruned.counterparts())))
            if self._random.random() < self._settings.audit
        ]
        with closing(compare(script, [pair for _, pair in sample])) as comparisons:
            for pruned, pair in sample:
                if exhausted():
                    break
                agrees = next(comparisons)
                if self._settings.owns(script, EMPTY):
                    self._collector.count_audit(len(pair.plan), agrees=agrees)
                if not agrees:
                    return pruned
        return None

    # Counts ---------------------------------------------------------------------------------------------

    def report(self) -> None:
        """Pass the numbers of saved plans to the collector. Call this once, after the search."""
        for script, decisions in self._pruned.items():
            store = self._stores[script]
            count = _descendant_counter(store, decisions)
            for plan, pruned in decisions.items():
                if not self._settings.owns(script, pruned.representative.plan):
                    continue
                for k in range(len(plan) + 1, self._settings.faults + 1):
                    plans, is_exact = count(plan, k - len(plan))
                    self._collector.count_pruned(k, pruned.rule, plans)
                    if not is_exact:
                        self._collector.mark_unfinished(k)
                cells = pruned.result.cells
                self._collector.count_pruned_in_cells(cells, len(pruned.result.extensions))
                if pruned.rule == SAME_TRACE and (bad := store.failing_children(pruned.representative.plan)):
                    saved, instead = pruned.pair(bad[0])
                    self._collector.count_suspect(
                        cells, len(bad), StandIn(saved, script, SAME_TRACE, instead)
                    )


def _descendant_counter(
    store: ResultStore, decisions: Mapping[Plan, _Pruned]
) -> Callable[[Plan, int], tuple[int, bool]]:
    """Return a function that counts the plans with `depth` more faults than a plan, and says if that is all.

    The descendants of a pruned plan were never run, so they are counted through their representatives.
    """

    @cache
    def count(plan: Plan, depth: int) -> tuple[int, bool]:
        result = store.by_plan.get(plan)
        if result is None:
            return 0, False
        if depth == 1:
            return len(store.restrict(result).extensions), True
        pruned = decisions.get(plan)
        if pruned is not None and pruned.rule == SAME_TRACE:
            return count(pruned.representative.plan, depth)
        parent = plan if pruned is None else pruned.representative.plan
        counts = [count(parent.plus(added), depth - 1) for added in result.extensions]
        return sum(plans for plans, _ in counts), all(is_exact for _, is_exact in counts)

    return count


class _Rules:
    """The two rules, given the behavior that the saga has shown in any stored run of a script."""

    def __init__(self, subject: Subject, store: ResultStore) -> None:
        results = [one for one in store.by_plan.values() if one.fingerprint and not one.plan.has_choices]
        fingerprints = [_fingerprint(result) for result in results]
        self._restarts = subject.driver.restarts  # a new process may repeat abandoned calls
        self._cancels = subject.driver.asynchronous  # a deadline may cancel it without a clock being read
        self._reads_time = self._cancels or any(one.reads_time for one in fingerprints)
        self._reads_date = any(one.reads_date for one in fingerprints)
        self._escalates = any(one.escalated for one in fingerprints)
        self._repeated = _repeated_operations(results, store.by_plan[EMPTY])

    def has_no_effect(self, result: RunResult, parent: RunResult) -> bool:
        """Return whether the added fault had no observable effect and has no delayed one."""
        added = _added(result, parent)
        fault = FAULTS[added.fault]
        return (
            added.fault in _TRANSIENT
            and (added.times == 1 or fault.learnt is Observed.STALE)  # a read with a response is not retried
            and not self._delay_matters(fault)
            and not (self._reads_date and fault.jump_s)
            and _fingerprint(result).full_trace == _fingerprint(parent).full_trace
            and result.violations.keys() == parent.violations.keys()
        )

    def trace_key(self, result: RunResult, parent: RunResult) -> Hashable:
        """Return the key that results must share to represent each other.

        A fault's duration already shows in the trace, unless the call may be made again later.
        """
        added, fingerprint = _added(result, parent), _fingerprint(result)
        fault = FAULTS[added.fault]
        may_repeat = self._restarts or added.point.operation in self._repeated
        return (
            (parent.plan, added.point, may_repeat and added.times, fault.wake, self._delay_matters(fault)),
            (fingerprint.trace, self._escalates and fingerprint.cause),
            (frozenset(result.violations), len(result.extensions)),
        )

    def _delay_matters(self, fault: Fault) -> bool:
        return bool(self._reads_time and fault.slow) or (self._cancels and fault.learnt is Observed.TIMEOUT)


def _added(result: RunResult, parent: RunResult) -> Injection:
    return next(injection for injection in result.plan if injection not in parent.plan)


def _fingerprint(result: RunResult) -> Fingerprint:
    assert result.fingerprint is not None
    return result.fingerprint


def _repeated_operations(results: Iterable[RunResult], fault_free: RunResult) -> frozenset[str]:
    """Return the operations that a fault elsewhere caused to be called again, as when a saga starts over."""
    known = {injection.point for injection in fault_free.extensions}
    found: set[str] = set()
    for result in results:
        more = {injection.point for injection in result.extensions} - known
        faulted = {(one.point.operation, one.point.n) for one in result.plan}
        found |= {point.operation for point in more if (point.operation, point.n) not in faulted}
    return frozenset(found)
