"""What the machines of a session came to."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any, Final

from sagaproof._machine.session import Session
from sagaproof._machine.trials import Kind
from sagaproof.saga.redaction import redact_text

__all__ = ["RESULTS", "MachineResult", "VacuousMachine"]


class VacuousMachine(AssertionError):
    """A machine that found nothing, because nothing happened."""


@dataclass(slots=True)
class MachineResult:
    """One machine after it was played."""

    name: str
    machine: type
    session: Session
    programs: dict[Kind, str]

    def require_substance(self) -> None:
        """Raise `VacuousMachine`, with the reason, if no call came through or no fault met one."""
        tables = self.session.tables
        why = "; ".join(dict.fromkeys(self._never().values()))
        raised = self.session.vocabulary.raised
        if raised:
            why = f"With no call at all it raises {self._redacted(raised)}. {why}"
        if not tables.calls:
            raise VacuousMachine(
                f"{self.name}: {tables.examples} examples made no call that any tap saw, "
                f"so that nothing was tested. {why}"
            )
        if not tables.effects:
            raise VacuousMachine(f"{self.name}: no call took effect, so that nothing was tested. {why}")
        if not tables.steps:
            raise VacuousMachine(f"{self.name}: no fault met any call, so that none was tested")

    def _never(self) -> dict[str, str]:
        return {rule: self._redacted(why) for rule, why in self.session.tables.never().items()}

    def _redacted(self, text: str) -> str:
        return redact_text(text, self.session.trials.settings.redact)

    def as_json(self) -> dict[str, Any]:
        """The tables as plain JSON."""
        tables = self.session.tables
        sometimes = self.session.trials.sometimes
        return {
            "name": self.name,
            "examples": tables.examples,
            "runs": self.session.trials.runs,
            "rules": {name: asdict(count) for name, count in sorted(tables.rules.items())},
            "never_went_through": self._never(),
            "unchecked": {
                gap: self._redacted(note) for gap, note in self.session.trials.runner.gaps().items()
            },
            "steps": {name: asdict(count) for name, count in sorted(tables.steps.items())},
            "sometimes": {slug: count.count for slug, count in sometimes.items()},
            "promoted": None if self.session.promotion is None else asdict(self.session.promotion),
            "findings": [
                {
                    "check": kind.check,
                    "operation": kind.operation,
                    "plan": str(trial.plan),
                    "calls": len(trial.script.calls),
                    "example": self.session.first[kind],
                    "program": self.programs[kind],
                }
                for kind, trial in self.session.found.items()
                if kind in self.programs  # not if it was interrupted meanwhile
            ],
        }


RESULTS: Final[list[MachineResult]] = []
"""Every machine that was played in this process, in turn."""
