"""Apply the rules to a recording, and put their verdicts into a campaign."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from sagaproof._checks.fate.cost import names_money
from sagaproof._checks.fate.record import State
from sagaproof._checks.mistakes import Mistake, Severity, severity_of
from sagaproof._checks.rules.catalogue import Ruling, rulings_of
from sagaproof._checks.rules.scope import Ruled
from sagaproof._inference.recorded_rows import RecordedConsequences, shortest_plan
from sagaproof._inference.recording import Recording, Run
from sagaproof._inference.trials import TrialBuilder
from sagaproof._model.finding import Finding, FindingKey
from sagaproof._model.notice import Notice, incomplete, note
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._problems.cause import Cause
from sagaproof._search.campaign import Campaign
from sagaproof._search.candidates import cells_of
from sagaproof._search.collector import Collector, plan_size
from sagaproof._search.consequences import Row
from sagaproof._search.results import ResultStore, RunResult
from sagaproof._search.settings import Settings
from sagaproof._wire.declarations import ObservedService


class Comparison:
    """The verdicts of the rules on one action. With a `plan`, only those on its runs count."""

    def __init__(
        self,
        recording: Recording,
        services: Sequence[ObservedService],
        settings: Settings,
        plan: Plan | None = None,
    ) -> None:
        self.recording, self._settings, self._plan = recording, settings, plan
        builder = TrialBuilder(recording, services, settings)
        self._trials, self._runs = builder.trials(), builder.runs
        self._why_harmless = builder.why_harmless
        self._unlinked = {
            step.name for trial in self._trials.faulted for step in builder.unlinked_removals(trial)
        }
        rulings = [one for one in rulings_of(self._trials) if self._is_selected(self._runs[one.trial])]
        self._rulings = sorted(rulings, key=_simplicity)

    def _is_selected(self, run: Run) -> bool:
        is_allowed = len(run.history.plan) <= self._settings.faults
        return is_allowed and self._plan in {None, run.history.plan, shortest_plan(run.history)}

    @property
    def has_runs(self) -> bool:
        """Whether any run has a verdict."""
        return any(map(self._is_selected, self._runs.values()))

    @property
    def problems(self) -> list[Ruling]:
        """The simplest run of each problem at each place."""
        simplest: dict[object, Ruling] = {}
        for ruling in self._rulings:
            if ruling.is_problem:
                simplest.setdefault(_cause_of(ruling)._replace(known_severity=None), ruling)
        return list(simplest.values())

    @property
    def warnings(self) -> list[Ruling]:
        """The simplest run of each warning about a step, unless the same mistake is a problem there."""
        first: dict[object, Ruling] = {}
        for ruling in (*self.problems, *self._rulings):
            first.setdefault((ruling.rule.mistake, ruling.harm.step.name), ruling)
        return [ruling for ruling in first.values() if not ruling.is_problem]

    def examples(self) -> list[Run]:
        """Return the runs that show the problems."""
        return [self._runs[trial] for trial in dict.fromkeys(ruling.trial for ruling in self.problems)]

    def ruled(self, *, is_task: bool, is_guessed: bool = False) -> Ruled:
        """Return what the checks of a campaign that follows leave to the rules.

        If its declarations are guessed, a write that only error paths make may be an unknown undo.
        """
        judged: set[tuple[str, str]] = set()
        if is_guessed:
            names = {step.name for trial in self._trials.faulted for step in trial.error_path}
            names -= {step.name for step in self._trials.usual}
            judged.update((Mistake.RESUMED_AFTER_ROLLBACK.value, name) for name in names)
        for trial in self._trials.faulted:
            judged.update(
                (Mistake.DUPLICATE_WRITE.value, one.step.name) for one in trial.retries if one.copies
            )
            for step in trial.before if trial.error_path else ():
                if step.state is State.UNDONE:
                    judged.add((Mistake.MISSING_COMPENSATION.value, step.name))
        writes = [call for call in self.recording.fault_free.calls if call.is_write]
        if is_task:
            # Only the checks see a worker retry a task, but its copies are weighed like those of any retry.
            writes = [replace(call, is_queued=True) for call in writes]
        repeatable = (call.point.operation for call in writes if self._why_harmless(call))
        return Ruled(frozenset(judged), frozenset(repeatable))

    def rows(self, *, with_warnings: bool) -> Iterator[Row]:
        """Yield the row of each run that has one. A run with a warning always does."""
        warnings = [(self._runs[ruling.trial], ruling.warning) for ruling in self.warnings if with_warnings]
        for run in self.recording.faulted:
            texts = tuple(text for shown_by, text in warnings if shown_by is run)
            if run.history.is_aborted or (run.form and not texts):
                continue
            row = RecordedConsequences(run, self.recording.fault_free).row(is_required=bool(texts))
            if row is not None:
                yield row._replace(warnings=texts)

    def campaign(self, name: str) -> Campaign:
        """Return the recorded runs as a campaign without checks."""
        recording, store = self.recording, ResultStore(OPAQUE)
        collector = Collector(Campaign(name, self._settings, (OPAQUE.name,)))
        collector.begin(())
        collector.set_baseline(recording.fault_free.history)
        runs = [run for run in self._runs.values() if self._is_selected(run) and not run.form]
        for run in (recording.fault_free, *runs):
            history = run.history
            plan, cells = shortest_plan(history), cells_of(history)
            result = RunResult(
                plan, history.claim, {}, frozenset(), cells, (), inert=False, extension_count=0
            )
            collector.count_run(result)
            collector.record(result, store)
        collector.count_skipped(1, len(recording.skipped))
        if not recording.skipped:
            collector.exclude_untried("the action has neither a rollback nor a handler that depends on it")
        collector.add(*recording.notices)
        if self._plan is not None:
            collector.count_replay(self._plan, (runs or [recording.fault_free])[0].history)
        return collector.campaign

    def add_to(self, campaign: Campaign) -> None:
        """Add the problems to a finished campaign of the same action."""
        collector = Collector(campaign)
        for name in sorted(self._unlinked):
            text = f"{name} follows a failure, but is linked to no write, so order and pivot are unchecked"
            collector.add(Notice("unchecked", "clean-ups of unknown writes", text))
        if not self._trials.succeeds:
            text = "the action fails without a fault, so the rules that compare with a success do not apply"
            collector.add(Notice("unchecked", "actions that fail without a fault", text))
        for trial in (one.trial for one in self._rulings if one.is_problem):
            collector.mark_violated(OPAQUE.name, shortest_plan(trial.history))
        for ruling in self.problems:
            finding = self._finding(ruling)
            if self._settings.owns(OPAQUE.name, finding.plan):
                collector.add_confirmed(_cause_of(ruling), finding)

    def notices(self) -> Iterator[Notice]:
        """Yield the warnings and the gaps for an explored test, which has a failure table of its own."""
        recording = self.recording
        yield from (note(ruling.warning) for ruling in self.warnings)
        yield from (notice for notice in recording.notices if notice.subject == "flaky findings")
        if recording.skipped:
            yield incomplete(f"the time ran out before {len(recording.skipped)} runs could be compared")
        for error in filter(None, [recording.database_error, *recording.errors[:1]]):
            yield incomplete(f"not all runs could be compared: {error}")

    def _finding(self, ruling: Ruling) -> Finding:
        rule, trial, harm = ruling
        history, usual = trial.history.bare(), self.recording.fault_free
        # Its timeline and its leftovers have the same undos as the row of its run.
        history.events = RecordedConsequences(self._runs[trial], usual).events_with_undos()
        history.plan, history.twin = shortest_plan(history), usual.history
        hits = {injection.point: count for injection, count in history.injected.items()}
        history.injected = {injection: hits[injection.point] for injection in history.plan}
        key = FindingKey(rule.slug, tuple(where for where, _ in cells_of(history)), history.claim)
        calls = tuple(dict.fromkeys((harm.step.call.index, trial.failed.call.index)))
        return Finding(key, history.plan, OPAQUE, harm.says, "", calls, history=history)

    def guesses_behind(self, mistake: str) -> Iterator[str]:
        """Yield what the first example of a problem assumes."""
        for _, trial, harm in [one for one in self.problems if one.rule.mistake == mistake][:1]:
            if harm.guess:
                yield harm.guess
            if trial.form:
                yield f"{trial.failed.name} can raise {trial.form}, which a handler around it names"


def _simplicity(ruling: Ruling) -> tuple[object, ...]:
    return bool(ruling.trial.form), plan_size(shortest_plan(ruling.trial.history))


def _cause_of(ruling: Ruling) -> Cause:
    call = ruling.harm.step.call
    name, site = call.operation.full, ruling.harm.place or call.first.site
    return Cause(ruling.rule.mistake.value, name, site, name, known_severity=_severity_of(ruling))


def _severity_of(ruling: Ruling) -> Severity:
    rule, trial, harm = ruling
    if rule.mistake is Mistake.ORIGINAL_ERROR_LOST:
        # The crash skips the rest of the handler, which may be the rollback of what stays.
        return "high" if any(step.stays for step in trial.before) else "medium"
    is_costly = names_money(harm.step.call.first.args) or harm.step.is_message  # a message is irreversible
    return severity_of(rule.mistake, is_costly=is_costly)
