"""What is printed of a finding of a machine: the finding, and the test that shows it again."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from sagaproof._machine.codegen import as_test, test_name
from sagaproof._machine.trials import Kind, Trial, Trials, kind_of
from sagaproof._model.event import Answered, Asked, Restarted
from sagaproof._model.script import Answer, OtherWrite, Script, ToolCall
from sagaproof._printable import printable
from sagaproof._report.formatting import to_json_value
from sagaproof._report.redactor import Redactor
from sagaproof.errors import SagaproofError

__all__ = ["program_of", "report_of"]

_UNTOLD = "no answer"


def report_of(trials: Trials, trial: Trial, kind: Kind, program: str) -> str:
    """The report of a trial that violates a check, with the `program` that shows it again."""
    redactor = Redactor(trials.settings.redact, [trial.history])
    verdict = trial.violated[kind.check]
    because = f"\n  because {verdict.because}" if verdict.because else ""
    others = [slug for slug in trial.violated if slug != kind.check]
    also = f"\n  also violated: {', '.join(others)}" if others else ""
    steps = "\n".join(_steps(trial, redactor))
    plan = str(trial.plan) or "no fault"
    return printable(
        f"{kind.check}: {redactor.text(verdict.claim + because)}{also}\n\n{steps}\n  plan {plan}\n\n"
        f"Paste this into a test:\n\n{program}"
    )


def program_of(machine: type, trials: Trials, trial: Trial, kind: Kind) -> str:
    """A test that shows the finding again. It keeps its credentials only if it does not fail without them."""
    redactor = Redactor(trials.settings.redact, [trial.history])
    script = trial.script
    redacted = replace(
        script,
        **{name: _turn(getattr(script, name), redactor) for name in ("calls", "after_restart", "afterwards")},
    )
    if redacted != script and _shows(trials, redacted, trial, kind):
        script = redacted
    return as_test(machine, script, trial.plan, test_name(*kind))


def _turn(turn: Any, redactor: Redactor) -> Any:
    if isinstance(turn, ToolCall):
        turn = turn._replace(if_failed=_turn(turn.if_failed, redactor))
    if isinstance(turn, ToolCall | OtherWrite):
        given = {name: value for name, value in turn.args.items() if not isinstance(value, Answer)}
        hidden = {
            name: to_json_value(new) for name, new in redactor.data(given).items() if new is not given[name]
        }
        return turn._replace(args={**turn.args, **hidden})
    return tuple(_turn(one, redactor) for one in turn) if type(turn) is tuple else turn


def _shows(trials: Trials, script: Script, trial: Trial, kind: Kind) -> bool:
    try:
        return kind_of(trials.of(script, trial.plan)) == kind
    except SagaproofError:  # the plan no longer meets its points
        return False


def _steps(trial: Trial, redactor: Redactor) -> list[str]:
    """Each call of the agent with what it was told; each process counts its steps from 1."""
    lines: list[str] = []
    waiting: dict[int, int] = {}
    for event in trial.history.events:
        if isinstance(event, Asked):
            waiting[event.step] = len(lines)
            lines.append(f"  {event.step} {event.tool} {dict(redactor.data(event.args))}  {_UNTOLD}")
        elif isinstance(event, Answered) and event.step in waiting:
            at = waiting.pop(event.step)
            lines[at] = lines[at].removesuffix(_UNTOLD) + event.outcome
        elif isinstance(event, Restarted) and not event.at_rest:
            lines.append(f"  restart {event.restart}")
    ending = trial.history.ending
    return [*lines, f"  the saga {ending.how}, and said {trial.history.claim}"]
