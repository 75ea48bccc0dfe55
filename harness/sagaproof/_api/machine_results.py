"""The statistics and the campaign of an `AgentMachine`, and the report and regression test of a problem."""

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from typing import Any, Final

from sagaproof._machine import outcome
from sagaproof._machine.codegen import as_test, test_name
from sagaproof._machine.hidden_arguments import Variables, with_arguments
from sagaproof._machine.learning.rest_fakes import Lessons, RestFakes, lessons_about
from sagaproof._machine.run_script import Kind, ScriptRun, ScriptRuns
from sagaproof._machine.session import Session, Violation
from sagaproof._machine.untested_tools import why_no_effect
from sagaproof._machine.vacuous import VacuousMachine
from sagaproof._model.history import History
from sagaproof._model.notice import incomplete, skipped_checks
from sagaproof._model.redacted_names import shown_names, with_shown_names
from sagaproof._model.script import Script
from sagaproof._printable import printable
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.formatting import listed, plural, to_json_value
from sagaproof._report.redactor import Redactor
from sagaproof._report.text.card import problem_card
from sagaproof._search.campaign import Campaign, RegressionTest
from sagaproof._search.collector import Collector
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import SagaproofError

__all__ = ["RESULTS", "MachineResult", "VacuousMachine", "failure_report", "regression_test"]

_GAPS_MAX: Final = 4
_HOW_TO_KEEP: Final = (
    "   keep    pytest --saga-keep=FILE writes a regression test; Verbosity.verbose prints it"
)


@dataclass(slots=True)
class MachineResult:
    """The result of running one machine."""

    name: str
    machine: type
    session: Session
    programs: dict[Kind, str]
    error: Exception | None = None
    """The exception that ended the search. It is reported even if the test catches it."""
    kept: dict[Kind, str] = field(default_factory=dict)
    """The `programs` with the credentials that they need and that no environment variable has."""

    def require_not_vacuous(self) -> None:
        """Raise `VacuousMachine` if no call took effect or no fault was injected."""
        __tracebackhide__ = True
        tables = self.session.tables
        why = next(iter(self._blocked_rules().values()), "")
        raised = self.session.vocabulary.raised
        if raised:
            why = f"Without any call it raises {self._redacted(raised)}. {why}"
        gaps = self._gaps()
        why += gaps
        if not tables.effects:
            what = "took effect" if tables.calls else "was intercepted"
            headline = f"{self.name}: no call {what} in {tables.examples} examples, so nothing was tested."
            reason = "" if raised else why_no_effect(self.session.vocabulary, tables)
            raise VacuousMachine(" ".join(filter(None, (headline, reason, why))))
        if not tables.steps and self.session.trials.settings.faults:
            raise VacuousMachine(f"{self.name}: no fault was injected, so nothing was tested{gaps}")

    def require_judged_rules(self) -> None:
        """Raise `VacuousMachine` if the tools allow one of the three rules, and no run has judged it."""
        __tracebackhide__ = True
        session = self.session
        unjudged = outcome.unjudged_rules(session)
        if not unjudged:
            return
        slugs, limit = listed(list(unjudged)), session.vocabulary.routes.turns_max
        if session.budget.is_used_up:
            text = f"the budget was used up before each tool was judged by {slugs}"
            raise VacuousMachine(f"{self.name}: {text}. Raise runs or seconds.")
        text = f"{self.name}: no run judged {slugs}: {'; '.join(unjudged.values())}."
        if limit is not None:
            text += f" The agent stops after {plural(limit, 'turn')}."
        raise VacuousMachine(
            f"{text}\nAdd such a run to `scripts`. If the agent never allows one, set "
            f'skip_checks = {{"{next(iter(unjudged))}": "the reason"}}.{self._gaps()}'
        )

    def _gaps(self) -> str:
        unchecked = self.session.trials.runner.env.unchecked()
        gaps = "".join(f"\n{self._redacted(gap.text)}" for gap in unchecked[:_GAPS_MAX])
        if unchecked[_GAPS_MAX:]:
            gaps += f"\n{plural(len(unchecked) - _GAPS_MAX, 'more gap')} with -v"
        return gaps

    def campaign(self, name: str) -> Campaign:
        """Return the campaign of the finished machine under a name, with a test for each failing example."""
        trials, found = self.session.trials, self.session.found
        if trials.campaign is None or trials.campaign.sample is None:
            return Campaign(name, trials.settings, (), notices=[incomplete("the machine did not finish")])
        shown = (*trials.campaign.findings, *(one.example for one in trials.campaign.occurrences))
        programs = {found[kind].history: program for kind, program in self.programs.items() if kind in found}
        tests = {
            one.script.name: _named(programs.get(one.history) or self._program(one.history, one.script.name))
            for one in shown
            if one.history is not None
        }
        examples, tools = self.session.tables.examples, outcome.tool_answers(self.session)
        sample = replace(trials.campaign.sample, examples=examples, tests=tests, tools=tools)
        notes = [notice for notice in trials.campaign.notices if not notice.fails]
        campaign = replace(trials.campaign, name=name, sample=sample, notices=notes)
        collector = Collector(campaign)
        collector.add(*self.session.notices)
        collector.add(*skipped_checks(getattr(self.machine, "skip_checks", {})))
        return campaign

    def ranked(self, failures: Sequence[Exception]) -> list[Exception]:
        """Order failures like the problems of the report, and drop those that it takes for symptoms."""
        if not self.programs:
            return list(failures)
        problems = build_scenario(Outcome(self.campaign(self.name))).problems
        order = [Kind(problem.id) for problem in problems]
        shrunk: dict[Kind, Exception] = {}
        others = []
        for failure in failures:
            if isinstance(failure, Violation) and failure.kind in self.programs:
                shrunk[failure.kind] = failure
            else:
                others.append(failure)
        self.session.found = {kind: self.session.found[kind] for kind in order if kind in shrunk}
        return [*(shrunk[kind] for kind in self.session.found), *others]

    def _program(self, history: History, name: str) -> str:
        """Return the test for an example that was not shrunk. It reads credentials from the environment."""
        settings = self.session.trials.settings
        script = _with_variables(history.script, Redactor(settings.redact, [history]))
        lessons = RestFakes(self.session.trials.runner.world.state).lessons
        return as_test(self.machine, script, history.plan, test_name(name), settings.level, lessons=lessons)

    def _blocked_rules(self) -> dict[str, str]:
        return {rule: self._redacted(why) for rule, why in self.session.tables.never().items()}

    def _redacted(self, text: str) -> str:
        return Redactor(self.session.trials.settings.redact).text(text)

    def as_json(self) -> dict[str, Any]:
        """Return the statistics and findings as JSON data."""
        tables = self.session.tables
        sometimes = self.session.trials.sometimes
        data = {
            "name": self.name,
            "level": self.session.trials.settings.level,
            "examples": tables.examples,
            "runs": self.session.budget.runs,
            "rules": {name: asdict(count) for name, count in sorted(tables.rules.items())},
            "never_went_through": self._blocked_rules(),
            "unchecked": {
                gap.subject: self._redacted(gap.text) for gap in self.session.trials.runner.env.unchecked()
            },
            "write_tools": {name: asdict(count) for name, count in sorted(tables.write_tools.items())},
            "steps": {name: asdict(count) for name, count in sorted(tables.steps.items())},
            "sometimes": {slug: count.count for slug, count in sometimes.items()},
            "promoted": None if self.session.promotion is None else asdict(self.session.promotion),
            "findings": [
                {
                    "problem": kind.problem,
                    "check": trial.problems[kind][0],
                    "operation": trial.problems[kind][1].operation,
                    "plan": str(trial.plan),
                    "calls": len(trial.script.calls),
                    "example": self.session.level.first.get(kind, 0),
                    "program": self.programs[kind],
                }
                for kind, trial in self.session.found.items()
                if kind in self.programs  # missing if the run was interrupted
            ],
        }
        return dict(json.loads(_renamed(json.dumps(data), self.session.trials)))

    def tests_to_keep(self) -> list[dict[str, str]]:
        """Return the plan and the test of each problem, for a file of the user's rather than a report."""
        found = self.session.found
        return [
            {"plan": str(found[kind].plan), "program": self.kept[kind]} for kind in found if kind in self.kept
        ]


RESULTS: Final[list[MachineResult]] = []
"""The results of the machines that ran in this process, in order."""


def _named(program: str) -> RegressionTest:
    return RegressionTest(re.findall(r"^def (\w+)\(", program, re.MULTILINE)[-1], program)


def failure_report(
    trials: ScriptRuns, trial: ScriptRun, kind: Kind, program: str, *, brief: bool = False
) -> str:
    """Return the card of a trial's problem. Unless `brief`, it ends with the regression test `program`."""
    campaign = trials.campaign_of(trial)
    assert campaign.sample is not None
    campaign.sample.tests = dict.fromkeys(campaign.sample.shrunk, _named(program))
    problems = build_scenario(Outcome(campaign)).problems
    problem = next((one for one in problems if one.id == kind.problem), problems[0])
    headline = _renamed(f"{problem.id} under {trial.plan or 'no fault'}", trials)
    card = problem_card(problem, verbose=not brief)
    if brief:
        card.append(_HOW_TO_KEEP)
    headline += f" (level {trials.settings.level})"
    return printable("\n".join([headline, "", *card, ""]))


def regression_test(
    machine: type, trials: ScriptRuns, trial: ScriptRun, kind: Kind, *, is_kept: bool = False
) -> str:
    """Return the source of a test that reproduces a problem at the level at which it was found.

    Credentials are redacted. If the test needs them to fail, it reads them from the environment. Only a test
    that `is_kept` in the user's own file has the values that are in no variable.
    """
    redactor = Redactor(trials.settings.redact, [trial.history])
    script = _redact_script(trial.script, redactor)
    if script != trial.script and not _reproduces(trials, script, trial, kind):
        script = _with_variables(trial.script, redactor, keeps_literals=is_kept)
    name, lessons = test_name(kind.problem), _lessons_of(trials, trial)
    return _renamed(
        as_test(machine, script, trial.plan, name, trials.settings.level, lessons=lessons), trials
    )


def _lessons_of(trials: ScriptRuns, trial: ScriptRun) -> Lessons:
    """Return the lessons about the responses that a trial gets. A large agent has hundreds of others."""
    fakes = RestFakes(trials.runner.world.state)
    if not fakes.lessons:
        return {}
    with fakes.recording() as served, suppress(SagaproofError):
        trials.of(trial.script, trial.plan)
        return lessons_about(fakes.lessons, served)
    return fakes.lessons


def _renamed(text: str, trials: ScriptRuns) -> str:
    return with_shown_names(text, shown_names(trials.runner.world.state.operations))


def _redact_script(script: Script, redactor: Redactor) -> Script:
    def hidden(args: dict[str, Any]) -> dict[str, Any]:
        return {
            name: to_json_value(new) for name, new in redactor.data(args).items() if new is not args[name]
        }

    return with_arguments(script, hidden)


def _with_variables(script: Script, redactor: Redactor, *, keeps_literals: bool = False) -> Script:
    variables = Variables(keeps_literals=keeps_literals)
    return with_arguments(script, lambda args: variables.replaced(args, redactor.data(args)))


def _reproduces(trials: ScriptRuns, script: Script, trial: ScriptRun, kind: Kind) -> bool:
    try:
        return kind in trials.of(script, trial.plan).problems
    except SagaproofError:  # the calls that the plan names are no longer made
        return False
