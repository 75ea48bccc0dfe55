"""What is printed of a finding of a machine: the finding, and the test that shows it again."""

from __future__ import annotations

from sagaproof._machine.found import Kind
from sagaproof._machine.program import as_test, test_name
from sagaproof._machine.trials import Trial
from sagaproof._model.event import Answered, Asked, Restarted

__all__ = ["report_of"]

_UNTOLD = "no answer"


def report_of(machine: type, trial: Trial, kind: Kind) -> str:
    """The report of a trial that violates a check."""
    verdict = trial.violated[kind.check]
    because = f"\n  because {verdict.because}" if verdict.because else ""
    others = [slug for slug in trial.violated if slug != kind.check]
    also = f"\n  also violated: {', '.join(others)}" if others else ""
    steps = "\n".join(_steps(trial))
    plan = str(trial.plan) or "no fault"
    return (
        f"{kind.check}: {verdict.claim}{because}{also}\n\n{steps}\n  plan {plan}\n\n"
        f"Paste this into a test:\n\n{as_test(machine, trial.script, trial.plan, test_name(*kind))}"
    )


def _steps(trial: Trial) -> list[str]:
    """Each call of the agent with what it was told; each process counts its steps from 1."""
    lines: list[str] = []
    waiting: dict[int, int] = {}
    for event in trial.history.events:
        if isinstance(event, Asked):
            waiting[event.step] = len(lines)
            lines.append(f"  {event.step} {event.tool} {dict(event.args)}  {_UNTOLD}")
        elif isinstance(event, Answered) and event.step in waiting:
            at = waiting.pop(event.step)
            lines[at] = lines[at].removesuffix(_UNTOLD) + event.outcome
        elif isinstance(event, Restarted) and not event.at_rest:
            lines.append(f"  restart {event.restart}")
    ending = trial.history.ending
    return [*lines, f"  the saga {ending.how}, and said {trial.history.claim}"]
