"""The statistics of an `AgentMachine` run, and the report and regression test of each finding."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from sagaproof._machine.codegen import as_test, test_name
from sagaproof._machine.run_script import Kind, Trial, Trials, kind_of
from sagaproof._machine.session import Session
from sagaproof._model.event import Answered, Asked, Restarted
from sagaproof._model.script import Answer, OtherWrite, Script, ToolCall
from sagaproof._printable import printable
from sagaproof._problems.diagnosis import Cause
from sagaproof._report.formatting import to_json_value
from sagaproof._report.redactor import Redactor
from sagaproof.errors import SagaproofError
from sagaproof.saga.redaction import redact_text

__all__ = ["RESULTS", "MachineResult", "VacuousMachine", "failure_report", "regression_test"]


class VacuousMachine(AssertionError):
    """A machine found nothing because it exercised nothing."""


@dataclass(slots=True)
class MachineResult:
    """The result of running one machine."""

    name: str
    machine: type
    session: Session
    programs: dict[Kind, str]

    def require_not_vacuous(self) -> None:
        """Raise `VacuousMachine` if no call took effect or no fault was injected."""
        tables = self.session.tables
        why = "; ".join(dict.fromkeys(self._blocked_rules().values()))
        raised = self.session.vocabulary.raised
        if raised:
            why = f"Without any call it raises {self._redacted(raised)}. {why}"
        if not tables.calls:
            raise VacuousMachine(
                f"{self.name}: no call was intercepted in {tables.examples} examples, so nothing was "
                f"tested. {why}"
            )
        if not tables.effects:
            raise VacuousMachine(f"{self.name}: no call took effect, so nothing was tested. {why}")
        if not tables.steps:
            raise VacuousMachine(f"{self.name}: no fault was injected, so nothing was tested")

    def _blocked_rules(self) -> dict[str, str]:
        return {rule: self._redacted(why) for rule, why in self.session.tables.never().items()}

    def _redacted(self, text: str) -> str:
        return redact_text(text, self.session.trials.settings.redact)

    def as_json(self) -> dict[str, Any]:
        """Return the statistics and findings as JSON data."""
        tables = self.session.tables
        sometimes = self.session.trials.sometimes
        return {
            "name": self.name,
            "examples": tables.examples,
            "runs": self.session.trials.runs,
            "rules": {name: asdict(count) for name, count in sorted(tables.rules.items())},
            "never_went_through": self._blocked_rules(),
            "unchecked": {
                gap: self._redacted(note) for gap, note in self.session.trials.runner.gaps().items()
            },
            "steps": {name: asdict(count) for name, count in sorted(tables.steps.items())},
            "sometimes": {slug: count.count for slug, count in sometimes.items()},
            "promoted": None if self.session.promotion is None else asdict(self.session.promotion),
            "findings": [
                {
                    "problem": kind.problem,
                    "check": _worst(trial)[0],
                    "operation": _worst(trial)[1].operation,
                    "plan": str(trial.plan),
                    "calls": len(trial.script.calls),
                    "example": self.session.first[kind],
                    "program": self.programs[kind],
                }
                for kind, trial in self.session.found.items()
                if kind in self.programs  # missing if the run was interrupted
            ],
        }


RESULTS: Final[list[MachineResult]] = []
"""The results of the machines that ran in this process, in order."""


_NO_RESPONSE = "no response"


def _worst(trial: Trial) -> tuple[str, Cause]:
    assert trial.worst is not None
    return trial.worst


def failure_report(trials: Trials, trial: Trial, kind: Kind, program: str) -> str:
    """Return the report of a trial that violates a check, ending with the regression test `program`."""
    redactor = Redactor(trials.settings.redact, [trial.history])
    verdict = trial.violated[check := _worst(trial)[0]]
    because = f"\n  because {verdict.because}" if verdict.because else ""
    others = [slug for slug in trial.violated if slug != check]
    also = f"\n  also violated: {', '.join(others)}" if others else ""
    steps = "\n".join(_step_lines(trial, redactor))
    plan = str(trial.plan) or "no fault"
    return printable(
        f"{check} [{kind.problem}]: {redactor.text(verdict.claim + because)}{also}\n\n"
        f"{steps}\n  plan {plan}\n\n"
        f"Paste this into a test:\n\n{program}"
    )


def regression_test(machine: type, trials: Trials, trial: Trial, kind: Kind) -> str:
    """Return the source of a test that reproduces a finding.

    Credentials are redacted unless the test needs them to fail.
    """
    redactor = Redactor(trials.settings.redact, [trial.history])
    script = trial.script
    redacted = replace(
        script,
        **{
            name: _redact_turn(getattr(script, name), redactor)
            for name in ("calls", "after_restart", "afterwards")
        },
    )
    if redacted != script and _reproduces(trials, redacted, trial, kind):
        script = redacted
    return as_test(machine, script, trial.plan, test_name(kind.problem), trials.settings.level)


def _redact_turn(turn: Any, redactor: Redactor) -> Any:
    if isinstance(turn, ToolCall):
        turn = turn._replace(if_failed=_redact_turn(turn.if_failed, redactor))
    if isinstance(turn, ToolCall | OtherWrite):
        given = {name: value for name, value in turn.args.items() if not isinstance(value, Answer)}
        hidden = {
            name: to_json_value(new) for name, new in redactor.data(given).items() if new is not given[name]
        }
        return turn._replace(args={**turn.args, **hidden})
    return tuple(_redact_turn(one, redactor) for one in turn) if type(turn) is tuple else turn


def _reproduces(trials: Trials, script: Script, trial: Trial, kind: Kind) -> bool:
    try:
        return kind_of(trials.of(script, trial.plan)) == kind
    except SagaproofError:  # the calls that the plan names are no longer made
        return False


def _step_lines(trial: Trial, redactor: Redactor) -> list[str]:
    """Return a line for each tool call with its outcome. Each process numbers its steps from 1."""
    lines: list[str] = []
    waiting: dict[int, int] = {}
    for event in trial.history.events:
        if isinstance(event, Asked):
            waiting[event.step] = len(lines)
            lines.append(f"  {event.step} {event.tool} {dict(redactor.data(event.args))}  {_NO_RESPONSE}")
        elif isinstance(event, Answered) and event.step in waiting:
            at = waiting.pop(event.step)
            lines[at] = lines[at].removesuffix(_NO_RESPONSE) + event.outcome
        elif isinstance(event, Restarted) and not event.at_rest:
            lines.append(f"  restart {event.restart}")
    ending = trial.history.ending
    return [*lines, f"  the saga {ending.how}; reported outcome: {trial.history.claim}"]
