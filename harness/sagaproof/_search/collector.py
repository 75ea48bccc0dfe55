"""Write results into a `Campaign`: counts, coverage cells, findings, notes and errors."""

from collections.abc import Container, Iterable, Mapping, Sequence
from functools import lru_cache, partial
from typing import Final

from sagaproof._checks.base import vacuous_mark
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.catalogue import TRAITS, rank
from sagaproof._checks.fate.policy import Escalated
from sagaproof._checks.protocol import Facts, RunCheck, RunName, State, Verdict
from sagaproof._coverage.results import CodeFound
from sagaproof._model.finding import Finding, FindingKey
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, detail, harness_error, incomplete, note
from sagaproof._model.operation import Operation
from sagaproof._model.plan import Plan
from sagaproof._model.point import PointClass
from sagaproof._problems.cause import Cause
from sagaproof._search.campaign import (
    Campaign,
    Cell,
    CheckCount,
    Level,
    Occurrence,
    SometimesCount,
    StandIn,
)
from sagaproof._search.results import Cells, ResultStore, RunResult
from sagaproof.errors import SagaproofError

_BOUNDS: Final = ("exact", "by_rule", "lower")
"""The values of `Level.bound`, from most to least precise."""


class Collector:
    """The only writer of a `Campaign`. It lives in the main process.

    To add a note, an error or a gap to a finished campaign, wrap it in a new collector.
    """

    def __init__(self, campaign: Campaign) -> None:
        self.campaign = campaign
        self._run_checks: list[tuple[str, CheckCount]] = []
        self._findings: dict[FindingKey, Finding] = {}
        self._occurrences: dict[Cause, Occurrence] = {}

    def begin(self, checks: Sequence[Check]) -> None:
        """Create the counters of the levels and the checks."""
        campaign, faults = self.campaign, self.campaign.settings.faults
        if campaign.sample is None:
            beyond = Level(faults + 1, bound="lower", attempted=False)
            campaign.levels = [*map(Level, range(faults + 1)), beyond]
        campaign.checks = {check.slug: CheckCount() for check in checks}
        over_runs = {check.slug for check in checks if not isinstance(check, RunCheck)}
        self._run_checks = [(slug, count) for slug, count in campaign.checks.items() if slug not in over_runs]

    # Notices --------------------------------------------------------------------------------------------

    def add(self, *notices: Notice) -> None:
        """Add notices of any kind."""
        self.campaign.notices.extend(notices)

    def note(self, *texts: str) -> None:
        """Add notes, which do not affect the status."""
        self.add(*map(note, texts))

    def detail(self, *texts: str) -> None:
        """Add information that calls for no action."""
        self.add(*map(detail, texts))

    def incomplete(self, reason: str) -> None:
        """Mark the campaign as incomplete."""
        self.add(incomplete(reason))

    def error(self, text: str, run: RunName | None = None) -> None:
        """Record an error in a check or a sometimes property, and its run if it has one."""
        self.add(Notice("error", "", text, fails=True, run=run))

    def exception(self, error: SagaproofError) -> None:
        """Record an exception that ended a run or the campaign, so that the report can replay that run."""
        run = None if error.run is None else (error.run[0], Plan.parse(error.run[1]))
        self.add(harness_error(error)._replace(run=run))

    # Runs and findings ----------------------------------------------------------------------------------

    def set_baseline(self, history: History) -> None:
        """Keep the first fault-free run."""
        if self.campaign.baseline is None:
            self.campaign.baseline = history

    def record(self, result: RunResult, store: ResultStore) -> None:
        """Count a run's verdicts and cells, and keep the findings that no subset of its plan shows."""
        if result.is_aborted:
            return
        self._count_verdicts(store.script.name, result)
        self.add_findings(result, store)
        if result.row is not None:
            self.campaign.rows.append((store.script.name, result.row))

    def record_required(self, result: RunResult, store: ResultStore) -> None:
        """Record a run outside the search. It covers no cell, since most checks were not applied."""
        for slug, count in self._run_checks:
            count.violated += slug in result.violations
            count.held += slug in result.passed
            count.vacuous += slug in result.passed and vacuous_mark(slug) in result.passed
        self.add_findings(result, store)

    def _count_verdicts(self, script: str, result: RunResult) -> None:
        for slug, count in self._run_checks:
            if slug in result.violations:
                count.violated += 1
            elif slug in result.passed:
                count.held += 1
                count.vacuous += vacuous_mark(slug) in result.passed
            else:
                count.not_reached += 1
        run, failed = (script, result.plan), bool(result.violations)
        for at in result.cells:
            cell = self.campaign.cells.setdefault(at, Cell())
            cell.runs += 1
            cell.violated += failed
            cell.inert += result.inert
            if cell.ran is None or _is_smaller(result.plan, cell.ran[1]):
                cell.ran = run
            if failed and (cell.broke is None or _is_smaller(result.plan, cell.broke[1])):
                cell.broke = run
        for caveat in result.caveats:
            known = self.campaign.warnings.get(caveat, run)
            self.campaign.warnings[caveat] = run if _is_smaller(result.plan, known[1]) else known
            if not isinstance(caveat, Escalated):
                self.campaign.unescalated.add(caveat)

    def add_findings(self, result: RunResult, store: ResultStore, without: Container[Cause] = ()) -> None:
        """Keep the findings of a run that no subset of its plan shows, except those of some causes."""
        for (slug, verdict), first in zip(result.violations.items(), result.causes, strict=True):
            causes = [
                cause
                for cause in self.campaign.settings.to_report(first)
                if cause.alone not in without
                and not store.subset_violates(result.plan, slug, partial(self._would_hide, cause))
            ]
            if causes:
                key = FindingKey(slug, tuple(where for where, _ in result.cells), result.claim)
                found = Finding(key, result.plan, store.script, verdict.claim, verdict.because, verdict.calls)
                self._add_finding(found)
                for cause in causes:
                    self.add_occurrence(cause, found)

    def _would_hide(self, cause: Cause, smaller: Cause) -> bool:
        """Return whether the cause of a smaller plan may be accepted while this one is not."""
        settings, others = self.campaign.settings, (smaller, *smaller.further)
        if settings.accepts(smaller):
            return not settings.accepts(cause) or all(other.mistake != cause.mistake for other in others)
        return settings.has_baseline and all(other.harmed != cause.harmed for other in others)

    def _add_finding(self, found: Finding) -> None:
        """Add a finding, or count another plan for a known one and keep the smaller."""
        known = self._findings.setdefault(found.key, found)
        if known is not found:
            found.plans = known.plans = known.plans + 1
            if plan_size(found.plan) < plan_size(known.plan):
                self._findings[found.key] = found

    def add_occurrence(self, cause: Cause, found: Finding) -> None:
        """Attribute a finding to a cause, and keep the better example."""
        known = self._occurrences.setdefault(cause.alone, Occurrence(cause, found, set()))
        known.cause = known.cause.followed_by(cause)
        known.findings.add(found.key)
        known.example = min(known.example, found, key=lambda one: example_order(one.plan, one.check))

    def record_campaign_check(self, slug: str, verdict: Verdict, stores: Mapping[str, ResultStore]) -> None:
        """Count the verdict of a campaign check. Raise `LookupError` if it names a run that was not made."""
        count = self.campaign.checks[slug]
        count.over_runs = verdict.state
        count.held += verdict.state is State.HELD
        count.violated += verdict.state is State.VIOLATED
        count.not_reached += verdict.state not in {State.HELD, State.VIOLATED}
        if verdict.state is not State.VIOLATED:
            return
        if verdict.run is None:
            raise LookupError("violated() was given no run=")
        name, plan = verdict.run
        run = stores[name].lookup(plan)
        key = FindingKey(slug, tuple(where for where, _ in run.cells), run.claim)
        finding = Finding(
            key, plan, stores[name].script, verdict.claim, verdict.because, verdict.calls, over_runs=True
        )
        if verdict.beside is not None:
            name, finding.twin = verdict.beside
            finding.twin_script = stores[name].script
        self._findings.setdefault(key, finding)

    def findings(self) -> list[Finding]:
        """Return the distinct findings so far, not yet confirmed, smallest plan first."""
        return sorted(self._findings.values(), key=lambda f: (plan_size(f.plan), f.check, str(f.key)))

    def occurrences(self) -> list[Occurrence]:
        """Return the causes of the findings so far, not yet confirmed."""
        return list(self._occurrences.values())

    # Plan counts: reachable = run + pruned + skipped, however the campaign ends -------------------------

    def count_run(self, result: RunResult) -> None:
        """Count a run in its level."""
        levels, k = self.campaign.levels, self.campaign.settings.faults_counted(result.plan)
        levels[k].run += 1
        if k == self.campaign.settings.faults:
            levels[-1].skipped += result.extension_count

    def count_sampled(self, script: str, result: RunResult, reached: Mapping[PointClass, Operation]) -> None:
        """Count a generated run with its verdicts. The number of plans that it was drawn from is unknown."""
        levels, k = self.campaign.levels, len(result.plan)
        levels += [Level(faults, bound="lower") for faults in range(len(levels), k + 1)]
        levels[k].run += 1
        assert self.campaign.sample is not None
        self.campaign.sample.reached.update(reached)
        self._count_verdicts(script, result)

    def count_replay(self, plan: Plan, history: History | None) -> None:
        """Replace the levels with those of a replay, which is no complete search of any level."""
        self.campaign.replayed = history
        if self.campaign.baseline is not None:
            sizes = sorted({0, len(plan.faults)})
            self.campaign.levels = [Level(k, run=1, bound="lower" if k else "exact") for k in sizes]

    def count_audit(self, k: int, *, agrees: bool) -> None:
        """Count an audited plan with k faults."""
        self.campaign.levels[k].audited += 1
        self.campaign.levels[k].mismatched += not agrees

    def count_pruned(self, k: int, rule: str, plans: int) -> None:
        """Count plans with k faults that a rule pruned."""
        if plans:
            pruned_by = self.campaign.levels[k].pruned_by
            pruned_by[rule] = pruned_by.get(rule, 0) + plans
            self._weaken_bounds(k, "by_rule")

    def count_pruned_in_cells(self, cells: Cells, plans: int) -> None:
        """Count pruned plans in their coverage cells."""
        for at in cells:
            self.campaign.cells.setdefault(at, Cell()).pruned += plans

    def count_suspect(self, cells: Cells, plans: int, example: StandIn) -> None:
        """Count pruned plans in these cells whose representative violates a check."""
        for at in cells:
            cell = self.campaign.cells[at]
            cell.suspect += plans
            if cell.stand_in is None or _is_smaller(example.plan, cell.stand_in.plan):
                cell.stand_in = example

    def count_skipped(self, k: int, plans: int) -> None:
        """Count plans with k faults that were neither run nor pruned."""
        if plans:
            self.campaign.levels[k].skipped += plans
            self.mark_unfinished(k)

    def count_after_failure(self, result: RunResult) -> None:
        """Count the extensions of a failing plan as skipped."""
        level = self.campaign.levels[len(result.plan.faults) + 1]
        level.skipped += result.extension_count
        level.after_failure += result.extension_count

    def mark_unfinished(self, k: int) -> None:
        """Mark the counts of plans with k or more faults as lower bounds."""
        self._weaken_bounds(k, "lower")

    def _weaken_bounds(self, k: int, bound: str) -> None:
        for level in self.campaign.levels[k:]:
            level.bound = max(level.bound, bound, key=_BOUNDS.index)

    # Final results --------------------------------------------------------------------------------------

    def set_findings(self, findings: Iterable[Finding], occurrences: Iterable[Occurrence]) -> None:
        """Set the confirmed findings and their causes."""
        self.campaign.findings, self.campaign.occurrences = list(findings), list(occurrences)

    def set_applies(self, slug: str, *, applies: bool) -> None:
        """Record whether a check applies to the saga."""
        self.campaign.checks[slug].applies = applies

    def set_statistics(
        self, facts: Facts, excluded: dict[tuple[str, str], str], sometimes: dict[str, SometimesCount]
    ) -> None:
        """Set the statistics over all runs."""
        self.campaign.facts, self.campaign.excluded, self.campaign.sometimes = facts, excluded, sometimes

    def set_measurements(self, seconds: float, code: CodeFound | None) -> None:
        """Set the real time taken and the coverage of compensation code."""
        self.campaign.seconds, self.campaign.code = seconds, code

    def expect_in_other_shards(self, findings: Iterable[str]) -> None:
        """Record expected findings that this shard lacks. Merging reports them if no shard has them."""
        self.add(*(Notice("expected", line, line, fails=True) for line in findings))


def _is_smaller(plan: Plan, known: Plan) -> bool:
    return len(plan) < len(known) or (len(plan) == len(known) and plan_size(plan) < plan_size(known))


def example_order(plan: Plan, slug: str) -> tuple[object, ...]:
    """Return the sort key for the example of a problem: few faults, actual harm, then simple faults."""
    is_risk = slug in TRAITS and TRAITS[slug].is_risk
    return (len(plan), is_risk, plan_size(plan), rank(slug))


@lru_cache(maxsize=1024)
def plan_size(plan: Plan) -> tuple[int, tuple[tuple[int, int, int], ...], Plan]:
    """Return a sort key that puts fewer, simpler and shorter faults first."""
    return (len(plan), tuple(injection.cost for injection in plan), plan)
