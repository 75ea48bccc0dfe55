"""Collect run results into a campaign: counts, coverage cells and findings."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache

from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import Facts, RunCheck, State, Verdict
from sagaproof._model.finding import Finding, FindingKey
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.point import PointClass
from sagaproof._model.script import Script
from sagaproof._search.campaign import Campaign, Cell, CheckCount, StandIn
from sagaproof._search.campaign_checks import finding_over_runs
from sagaproof._search.candidates import cells_of
from sagaproof._search.judge import Judge
from sagaproof._search.results import Record, RunResult
from sagaproof._search.store import ResultStore
from sagaproof._sometimes.protocol import Sometimes

__all__ = ["Collector", "plan_size"]


class Collector:
    """Records results in a `Campaign`. Lives in the main process only; workers have just a `Judge`."""

    def __init__(
        self, checks: Sequence[Check], campaign: Campaign, sometimes: Sequence[Sometimes] = ()
    ) -> None:
        self.judge = Judge(checks, campaign.settings, sometimes, campaign.fail)
        self._campaign = campaign
        self._over_runs = frozenset(check.slug for check in checks if not isinstance(check, RunCheck))
        self._findings: dict[FindingKey, Finding] = {}
        self._counts = campaign.checks = {check.slug: CheckCount() for check in checks}

    def keep(
        self,
        history: History,
        record: Record,
        violated: dict[str, Verdict],
        store: ResultStore,
        *,
        inert: bool,
    ) -> None:
        """Record a run that was judged outside the search."""
        self.judge.compare(history)
        record.cells = cells_of(history)
        self.count(RunResult(record, violated, inert, self.judge.met(history)), history.script, store)

    def count(self, result: RunResult, script: Script, store: ResultStore, *, number: int = 0) -> None:
        """Count the `number`-th run, and keep the findings that no subset of its plan shows."""
        record = result.record
        self.judge.sometimes.count(result.met, (script.name, record.plan), number)
        for slug, count in self._counts.items():
            if slug in record.violated:
                count.violated += 1
            elif slug in record.held:
                count.held += 1
            elif slug not in self._over_runs:
                count.not_reached += 1
        self._mark_cells(record, script.name, bad=bool(result.violated), inert=result.inert)
        for slug, verdict in result.violated.items():
            if not store.subset_violates(record.plan, slug):
                self._note(slug, result.record, script, verdict)

    def _mark_cells(self, record: Record, script: str, *, bad: bool, inert: bool) -> None:
        for at in record.cells:
            cell = self._campaign.cells.setdefault(at, Cell())
            cell.runs += 1
            cell.violated += bad
            cell.inert += inert
            if cell.ran is None or _is_smaller(record.plan, cell.ran[1]):
                cell.ran = (script, record.plan)
            if bad and (cell.broke is None or _is_smaller(record.plan, cell.broke[1])):
                cell.broke = (script, record.plan)

    def mark_pruned(self, cells: Iterable[tuple[PointClass, str]], plans: int) -> None:
        """Count pruned plans in these cells."""
        for at in cells:
            cell = self._campaign.cells.setdefault(at, Cell())
            cell.pruned += plans

    def mark_suspect(self, cells: Iterable[tuple[PointClass, str]], plans: int, stand_in: StandIn) -> None:
        """Count pruned plans in these cells whose representative violates a check."""
        for at in cells:
            cell = self._campaign.cells[at]
            cell.stand_in = _smaller(stand_in, cell.stand_in if cell.suspect else None)
            cell.suspect += plans

    def _note(self, slug: str, record: Record, script: Script, verdict: Verdict) -> None:
        key = FindingKey(slug, tuple(where for where, _ in record.cells), record.claim)
        known = self._findings.get(key)
        if known is not None:
            known.plans += 1
            if plan_size(record.plan) >= plan_size(known.plan):
                return
        self._findings[key] = Finding(
            key,
            record.plan,
            script,
            verdict.claim,
            verdict.because,
            verdict.calls,
            plans=1 if known is None else known.plans,
        )

    def conclude(self, stores: Mapping[str, ResultStore], scripts: Mapping[str, Script]) -> None:
        """Record the verdicts and findings of the campaign checks."""
        for check, verdict in self.judge.folds.conclude():
            self._counts[check.slug].add(verdict.state)
            self._counts[check.slug].over_runs = verdict.state
            if verdict.state is not State.VIOLATED:
                continue
            try:
                finding = finding_over_runs(check.slug, verdict, stores, scripts)
            except (LookupError, TypeError, ValueError) as error:
                self.judge.note_broken(check, "at the end: it names a run that was not made", error)
            else:
                self._findings.setdefault(finding.key, finding)

    def conclude_sometimes(self, facts: Facts) -> None:
        """Record the sometimes counts. A missed required property makes the campaign incomplete."""
        self._campaign.sometimes = self.judge.sometimes.conclude(facts)
        for gap in (*self.judge.sometimes.missed(), *self.judge.sometimes.idle()):
            self._campaign.miss(gap)

    def replay_note(self) -> str:
        """Return the note that a replay skips campaign checks, or an empty string if there are none."""
        slugs = [check.slug for check in self.judge.folds.checks]
        return f"runs are not compared in a replay: not judged by {', '.join(slugs)}" if slugs else ""

    def findings(self) -> list[Finding]:
        """Return the distinct findings so far, smallest plan first."""
        return sorted(self._findings.values(), key=lambda f: (plan_size(f.plan), f.check, str(f.key)))


def _smaller(one: StandIn, known: StandIn | None) -> StandIn:
    return one if known is None or _is_smaller(one.plan, known.plan) else known


def _is_smaller(plan: Plan, known: Plan) -> bool:
    return len(plan) < len(known) or (len(plan) == len(known) and plan_size(plan) < plan_size(known))


@lru_cache(maxsize=1024)
def plan_size(plan: Plan) -> tuple[int, tuple[tuple[int, int, int], ...], Plan]:
    """Return a sort key that puts fewer, simpler and shorter faults first."""
    return (len(plan), tuple(injection.cost for injection in plan), plan)
