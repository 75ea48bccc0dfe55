"""Finish a campaign: confirm findings by replay, attach their histories and report gaps."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import Facts, RunName
from sagaproof._drivers.advice import advice_for
from sagaproof._model.finding import Finding
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._sandbox.active_run import SECONDS_MAX
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.results import Gap
from sagaproof._search.store import ResultStore
from sagaproof._search.subject import Subject
from sagaproof.errors import NotInjected, SagaproofError

__all__ = ["Conclusion", "reproduces"]


_AFTER_ALL_RUNS_S: Final = 2 * SECONDS_MAX


def reproduces(
    finding: Finding, replay: Callable[[float], History], shows: Callable[[History], bool], campaign: Campaign
) -> bool:
    """Return whether a replay `shows` the finding. If not, report it in the campaign as flaky.

    `replay` takes the number of seconds by which to advance the wall clock.
    """
    where = f"{finding.check} under {finding.plan or 'no fault'}"
    where += "" if finding.script.opaque else f" in script {finding.script.name!r}"
    try:
        history = replay(0.0)
        is_shown = shows(history)
    except NotInjected:
        is_shown = False
    if not is_shown:
        text = (
            f"flaky: {where} did not reproduce. Look for a race between threads, a real timeout, or state "
            f"that outlives a run. It was: {finding.says}"
        )
        # Other plans showed it too, and only the smallest is kept: it may well be a bug.
        (campaign.incomplete if finding.plans > 1 else campaign.notes).append(text)
    elif history.killed and not shows(replay(_AFTER_ALL_RUNS_S)):
        # A fork inherits what earlier runs remembered of a clock that has since been set back.
        campaign.notes.append(
            f"flaky: {where} does not reproduce with a later wall clock. Something remembers the time of an "
            "earlier run, such as a generator of time-ordered ids"
        )
    else:
        return True
    campaign.unchecked.append("flaky findings")
    return False


class Conclusion:
    """Finishes a campaign. `stores` and `baselines` (the fault-free runs) are keyed by script name."""

    def __init__(  # noqa: PLR0917  # the collaborators of one campaign
        self,
        subject: Subject,
        collector: Collector,
        evaluator: Evaluator,
        campaign: Campaign,
        runner: Runner,
        stores: Mapping[str, ResultStore],
        baselines: Mapping[str, History],
    ) -> None:
        self._subject = subject
        self._evaluator = evaluator
        self._collector = collector
        self._judge = collector.judge
        self._campaign = campaign
        self._runner = runner
        self._stores = stores
        self._baselines = baselines
        self._histories: dict[RunName, History] = {}

    def conclude(self) -> None:
        """Record the results that depend on all runs."""
        campaign, evaluator = self._campaign, self._evaluator
        campaign.facts = facts = evaluator.facts.facts()
        campaign.excluded = evaluator.candidates.excluded
        self._collector.conclude(
            self._stores, {script.name: script for script in self._subject.all_scripts()}
        )
        campaign.findings = list(filter(self._reproduces, self._collector.findings()))
        self._attach_all_histories()
        for gap in evaluator.candidates.gaps():
            campaign.miss(gap)
        campaign.notes += [f"advice: {said}" for said in advice_for(self._baselines.values())]
        self._note_unreached(facts)
        self._collector.conclude_sometimes(facts)
        self._note_skipped()

    def conclude_replay(self, plan: Plan, *, compared: bool = False) -> None:
        """Record the findings of a single replayed plan, without checking completeness."""
        self._campaign.findings = self._collector.findings()
        if plan and not compared and not self._campaign.findings:
            self._campaign.notes += filter(None, [self._collector.replay_note()])
        self._attach_all_histories()

    # Gaps -----------------------------------------------------------------------------------------------

    def _note_unreached(self, facts: Facts) -> None:
        for check in self._subject.checks:
            count = self._campaign.checks[check.slug]
            reached = bool(count.held or count.violated)
            count.applies = self._judge.applies(check, facts) or reached
            if count.applies and not reached and not self._campaign.errors:
                self._campaign.miss(self._unreached(check))

    def _unreached(self, check: Check) -> Gap:
        """Return the gap for an unreached check. It is only a note if too few faults were allowed."""
        needed = getattr(check, "faults_needed", 1)
        enough = self._campaign.settings.faults >= needed
        # Correct code often cannot reach a check with the few faults that a `saga=` test starts with.
        is_existing_test = self._subject.host is not None and self._subject.host.is_strict
        faults = "a fault" if needed == 1 else f"{needed} faults"
        why = "applies and was never reached" if enough else f"is only reached with {faults} or more"
        return Gap("check", check.slug, f"check {check.slug} {why}", spoils=enough and not is_existing_test)

    def _note_skipped(self) -> None:
        campaign = self._campaign
        skipped = sum(level.skipped for level in campaign.levels if level.attempted)
        if skipped:
            why = "it ended before them" if campaign.errors else "the budget was used up"
            campaign.incomplete.append(f"{skipped} plans were skipped: {why}")
        elif campaign.settings.faults and not campaign.errors:
            self._note_untested()

    def _note_untested(self) -> None:
        """Report compensations that never ran: declared ones as gaps, others as notes."""
        for gap in self._evaluator.coverage.gaps(getattr(self._subject.driver, "tools", ())):
            self._campaign.miss(gap)

    # Histories ------------------------------------------------------------------------------------------

    def _reproduces(self, finding: Finding) -> bool:
        """Replay a finding. Keep it if the replay ends in a harness error."""

        def replay(ahead_s: float) -> History:
            if not ahead_s:
                return self._history(finding.script, finding.plan)
            with self._runner.clock_ahead(ahead_s):
                return self._runner.run(finding.script, finding.plan, self._baselines[finding.script.name])

        try:
            return reproduces(finding, replay, partial(self._shows, finding), self._campaign)
        except SagaproofError:
            return True

    def _shows(self, finding: Finding, history: History) -> bool:
        """Return whether a replay violates the check or, for a campaign check, ends as before."""
        record, _ = self._judge.judge(history)
        if not finding.over_runs:
            return finding.check in record.violated
        first = self._stores[finding.script.name].record_of(finding.plan)
        return (record.claim, record.violated) == (first.claim, first.violated)

    def _attach_all_histories(self) -> None:
        """Attach histories to the findings. After a harness error, a finding keeps only its text."""
        for finding in self._campaign.findings:
            try:
                self._attach_histories(finding)
            except SagaproofError as error:
                self._campaign.raised(error)

    def _attach_histories(self, finding: Finding) -> None:
        """Rerun a finding's smallest plan and the nearest passing plan to get their histories."""
        finding.history = self._history(finding.script, finding.plan)
        if finding.twin is None:
            finding.twin = self._stores[finding.script.name].nearest_held(finding.plan, finding.check)
        if finding.twin is not None:
            finding.twin_history = self._history(finding.twin_script or finding.script, finding.twin)

    def _history(self, script: Script, plan: Plan) -> History:
        """Run a plan once and cache its history, which several findings may share."""
        if (script.name, plan) not in self._histories:
            self._histories[script.name, plan] = self._runner.run(script, plan, self._baselines[script.name])
        return self._histories[script.name, plan]
