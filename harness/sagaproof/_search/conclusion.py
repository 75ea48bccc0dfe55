"""Finish a campaign: confirm findings by replay, attach their histories and report gaps."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import Facts, RunCheck, RunName, violated
from sagaproof._drivers.simpler_alternatives import advice_for
from sagaproof._model.finding import Finding
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, skipped_plans
from sagaproof._model.plan import Plan
from sagaproof._model.script import Script
from sagaproof._problems.cause import Cause
from sagaproof._sandbox.active_run import SECONDS_MAX
from sagaproof._search.campaign import Occurrence
from sagaproof._search.collector import Collector
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.missed_calls import missed_subject
from sagaproof._search.parallel.executor import Worker
from sagaproof._search.results import ResultStore
from sagaproof._search.uncalled_services import uncalled_services
from sagaproof._wire.observed import ObservedSystem
from sagaproof.errors import NotInjected, SagaproofError

_AFTER_ALL_RUNS_S: Final = 2 * SECONDS_MAX


class Conclusion:
    """Finishes a campaign. `worker` reruns plans in this process, and `stores` is keyed by script name."""

    def __init__(
        self, worker: Worker, evaluator: Evaluator, collector: Collector, stores: Mapping[str, ResultStore]
    ) -> None:
        self._worker = worker
        self._subject = worker.subject
        self._evaluator = evaluator
        self._judge = evaluator.judge
        self._collector = collector
        self._campaign = collector.campaign
        self._stores = stores
        self._histories: dict[RunName, History] = {}

    def conclude(self) -> None:
        """Record the results that depend on all runs."""
        collector, evaluator = self._collector, self._evaluator
        facts = evaluator.facts.facts()
        self.conclude_campaign_checks()
        self._publish(list(filter(self._reproduces, collector.findings())))
        collector.add(*evaluator.candidates.gaps())
        collector.detail(*(f"advice: {text}" for text in advice_for(self._worker.baselines.values())))
        self._report_unreached(facts)
        collector.set_statistics(facts, evaluator.candidates.excluded, self._judge.sometimes.conclude(facts))
        collector.add(*self._judge.sometimes.gaps())
        self._report_untested()
        self._report_uncalled(facts)
        self._report_state()

    def conclude_replay(self, plan: Plan, *, compared: bool) -> None:
        """Record the findings of a single replayed plan, without checking completeness."""
        findings = self._collector.findings()
        slugs = ", ".join(check.slug for check in self._judge.campaign_checks.checks)
        if plan and slugs and not compared and not findings:
            self._collector.detail(f"a replay skips the checks that compare runs: {slugs}")
        self._publish(findings)

    def conclude_sample(self, histories: Mapping[RunName, History]) -> None:
        """Record the findings of generated runs, which are not run again. What they missed is not a gap.

        Campaign checks compare the runs of one script, so they do not apply.
        """
        collector, facts = self._collector, self._evaluator.facts.facts()
        self._histories.update(histories)
        self._publish(collector.findings())
        for check in self._subject.checks:
            is_expected = isinstance(check, RunCheck) and self._is_expected(check, facts)
            collector.set_applies(check.slug, applies=is_expected or self._was_reached(check))
        collector.set_statistics(
            facts, self._evaluator.candidates.excluded, self._judge.sometimes.conclude(facts)
        )
        if self._campaign.sample is not None and self._campaign.sample.reach.has_tried_tools:
            self._report_uncalled(facts)
            self._report_state()

    def conclude_campaign_checks(self) -> None:
        """Record the verdicts and findings of the checks that compare runs."""
        for check, verdict in self._judge.campaign_checks.conclude():
            try:
                self._collector.record_campaign_check(check.slug, verdict, self._stores)
            except (LookupError, TypeError, ValueError) as error:
                self._judge.check_raised(check, "at the end: it names a run that was not made", error)

    # Gaps -----------------------------------------------------------------------------------------------

    @property
    def _failed_fast(self) -> bool:
        campaign = self._campaign
        was_cut = any(level.unfinished for level in campaign.levels)
        return campaign.settings.fail_fast and bool(campaign.findings) and was_cut

    def _is_expected(self, check: Check, facts: Facts) -> bool:
        return not self._campaign.settings.profile.is_lenient and self._judge.applies(check, facts)

    def _was_reached(self, check: Check) -> bool:
        count = self._campaign.checks[check.slug]
        return bool(count.held or count.violated)

    def _report_unreached(self, facts: Facts) -> None:
        for check in self._subject.checks:
            reached, is_expected = self._was_reached(check), self._is_expected(check, facts)
            self._collector.set_applies(check.slug, applies=is_expected or reached)
            if is_expected and not reached and not self._campaign.errors and not self._failed_fast:
                self._collector.add(self._unreached(check))

    def _unreached(self, check: Check) -> Notice:
        """Return the gap for an unreached check. It is only a note if the faults were narrowed."""
        needed = getattr(check, "faults_needed", 1)
        settings, fails = self._campaign.settings, False
        if settings.faults < needed:
            why = f"is only reached with {'a fault' if needed == 1 else f'{needed} faults'} or more"
        elif self._campaign.baseline is not None and self._campaign.baseline.is_interleaved:
            why = "was never reached; explore each saga by itself too"
        elif settings.is_narrowed:
            why = "was never reached with the selected faults; allow more faults to test it"
        else:
            fails = True
            why = (
                "applies and was never reached. Add a case that reaches it, or pass "
                f'skip_checks={{"{check.slug}": "the reason"}}'
            )
        return Notice("check", check.slug, f"check {check.slug} {why}", fails=fails)

    def _report_uncalled(self, facts: Facts) -> None:
        campaign = self._campaign
        if campaign.errors:
            return
        is_cut = any(level.unfinished for level in campaign.levels)
        is_whole = bool(campaign.settings.faults) and not is_cut
        systems = self._worker.runner.world.state.systems.values()
        self._collector.add(*uncalled_services(systems, facts.called, is_whole=is_whole))
        if is_whole and campaign.settings.shard is None:
            self._report_missed_subject(facts)

    def _report_missed_subject(self, facts: Facts) -> None:
        runner, settings = self._worker.runner, self._campaign.settings
        services = [
            one.spec for one in runner.world.state.systems.values() if isinstance(one, ObservedSystem)
        ]
        unobserved = runner.env.dispatcher.unobserved.found()
        has_no_rollback = not (facts.undos or self._campaign.findings or settings.exclude or settings.when)
        self._collector.add(
            *missed_subject(services, facts.called, unobserved, has_no_rollback=has_no_rollback)
        )

    def _report_state(self) -> None:
        """Record what the state of `state=` has not shown."""
        coverage = self._evaluator.coverage
        if self._subject.state is None or coverage.has_state_changed:
            self._campaign.unverified_steps = coverage.unverified_steps()
        elif not self._campaign.errors:
            text = (
                "no run changed what state= returns, so it verified nothing. Check that it reads the objects "
                "that the saga's calls change, and not a copy"
            )
            self._collector.add(Notice("unchecked", "unchanged state", text))

    def _report_untested(self) -> None:
        """Report skipped plans or, after a complete search, the compensations that never ran."""
        campaign = self._campaign
        skipped = sum(level.unfinished for level in campaign.levels)
        if skipped:
            why = "the campaign ended early" if campaign.errors else "the budget was used up"
            why = "fail-fast stopped at the first problem" if self._failed_fast else why
            self._collector.add(skipped_plans(skipped, why))
        elif campaign.settings.faults and not campaign.errors:
            for gap in self._evaluator.coverage.gaps(getattr(self._subject.driver, "tools", ())):
                self._collector.add(gap._replace(fails=False) if campaign.settings.is_narrowed else gap)

    # Findings -------------------------------------------------------------------------------------------

    def _reproduces(self, finding: Finding) -> bool:
        """Replay a finding and report it as flaky if it does not recur. Keep it after a harness error."""
        where = f"{finding.check} under {finding.plan or 'no fault'}"
        where += "" if finding.script.opaque else f" in script {finding.script.name!r}"
        try:
            history = self._replay(finding)
            if history is None:
                # If other plans showed it too, it may well be a bug: only the smallest plan is kept.
                fails = finding.plans > 1
                text = (
                    f"flaky: {where} did not reproduce. Look for a race between threads, a real timeout, or "
                    f"state that outlives a run. It was: {finding.says}"
                )
            elif history.killed and not self._shows(finding, self._replay_later(finding)):
                # A fork inherits what earlier runs remembered of a clock that has since been set back.
                fails = False
                text = (
                    f"flaky: {where} does not reproduce with a later wall clock. Something remembers the "
                    "time of an earlier run, such as a generator of time-ordered ids"
                )
            else:
                return True
        except SagaproofError:
            return True
        self._collector.add(Notice("unchecked", "flaky findings", text, fails=fails))
        return False

    def _replay(self, finding: Finding) -> History | None:
        """Return the history of a finding's plan, or None if it no longer shows the finding."""
        try:
            history = self._history(finding.script, finding.plan)
        except NotInjected:
            return None
        return history if self._shows(finding, history) else None

    def _replay_later(self, finding: Finding) -> History:
        with self._worker.runner.clock_ahead(_AFTER_ALL_RUNS_S):
            return self._worker.history(finding.script.name, finding.plan)

    def _shows(self, finding: Finding, history: History) -> bool:
        """Return whether a replay violates the check or, for a campaign check, ends as before."""
        slugs = frozenset(self._judge.judge(history).violations)
        if not finding.over_runs:
            return finding.check in slugs
        first = self._stores[finding.script.name].lookup(finding.plan)
        return (history.claim, slugs) == (first.claim, first.violated)

    def _publish(self, findings: list[Finding]) -> None:
        """Attach the histories of each finding's plan and of the nearest passing plan, and record them.

        After a harness error, a finding keeps only its text.
        """
        for finding in findings:
            try:
                finding.history = self._history(finding.script, finding.plan)
                if finding.twin is None:
                    store = self._stores[finding.script.name]
                    finding.twin = store.nearest_passing(finding.plan, finding.check)
                if finding.twin is not None:
                    finding.twin_history = self._history(finding.twin_script or finding.script, finding.twin)
            except SagaproofError as error:
                self._collector.exception(error)
        self._collector.set_findings(findings, self._occurrences(findings))

    def _occurrences(self, findings: list[Finding]) -> Iterator[Occurrence]:
        """Yield the causes of the confirmed findings, each with the history of its example."""
        confirmed = {finding.key: finding for finding in findings}
        for finding in findings:
            if finding.over_runs:  # no single run violates its check, so it has not been diagnosed yet
                self._collector.add_occurrence(self._cause_of(finding), finding)
        for one in self._collector.occurrences():
            if keys := one.findings & confirmed.keys():
                example = self._replayed(one.example) or next(f for f in findings if f.key in keys)
                yield Occurrence(one.cause, example, keys)

    def _cause_of(self, finding: Finding) -> Cause:
        if finding.history is None:
            return Cause(finding.check)
        violations = self._judge.judge(finding.history).violations
        verdict = violated(finding.says, calls=finding.calls)
        violations = {**violations, finding.check: verdict}
        return dict(zip(violations, self._judge.diagnose(finding.history, violations), strict=True))[
            finding.check
        ]

    def _replayed(self, example: Finding) -> Finding | None:
        """Return an example with its history, or None if it does not reproduce."""
        if example.history is None:
            with suppress(SagaproofError):
                example.history = self._replay(example)
        return None if example.history is None else example

    def _history(self, script: Script, plan: Plan) -> History:
        """Run a plan once and cache its history, which several findings may share."""
        if (script.name, plan) not in self._histories:
            self._histories[script.name, plan] = self._worker.history(script.name, plan)
        return self._histories[script.name, plan]
