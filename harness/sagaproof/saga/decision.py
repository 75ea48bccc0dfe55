"""Which decisions a case leaves open, and why not the others."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, Self, TypeAlias

from sagaproof.saga._cases.steps import CaseStep
from sagaproof.saga._journal.state import Decided
from sagaproof.saga.errors import SagaError, SagaMisuse

__all__ = [
    "Choice",
    "ChoiceName",
    "Decision",
    "DecisionRefused",
    "Reason",
    "approval_choices",
    "escalation_choices",
]


ChoiceName: TypeAlias = Literal["retry", "go on", "accept", "handled", "approve", "reject"]

Reason: TypeAlias = Literal["late", "double", "contradictory", "impossible"]


class DecisionRefused(SagaError):
    """A decision was not taken: nothing was written down, nothing done.

    `reason`: late (the saga is settled or has ended, or the case was followed by another one), double (the
    id is that of a decision that said something else), contradictory (another decision about this case or
    question is under way or done), impossible (it does not fit how the saga stands).
    """

    def __init__(self, reason: Reason, text: str) -> None:
        self.reason: Reason = reason
        super().__init__(f"{reason}: {text}")


@dataclass(frozen=True, slots=True)
class Decision:
    """One of six answers; make it with the method of its name. `why` is kept in the journal as it is."""

    choice: ChoiceName
    why: str = ""
    anyway: bool = False
    steps: Mapping[str, str] = field(default_factory=dict)
    call_id: str | None = None

    @classmethod
    def retry(cls, why: str = "", *, anyway: bool = False) -> Self:
        """Undo what is not undone, newest first, each undo with all its attempts.

        `anyway`: also what stands before a pivot that was passed, which itself cannot be taken back.
        """
        return cls("retry", why, anyway)

    @classmethod
    def go_on(cls, why: str = "") -> Self:
        """Make the calls that are still to be done: what is unknown under its key, what is not there anew."""
        return cls("go on", why)

    @classmethod
    def accept(cls, why: str) -> Self:
        """Leave all as it is, for this reason. Raises `SagaMisuse` without one."""
        return cls("accept", _require_explanation(why, "accept"))

    @classmethod
    def handled(cls, what: str = "", *, steps: Mapping[str, str] | None = None) -> Self:
        """It was settled by hand: `what` was done, or what for which call id.

        With `steps` only those are settled; for what is left then, a new case is opened. Raises `SagaMisuse`
        if nothing is said.
        """
        done = {
            call_id: _require_explanation(text, f"handled of {call_id}")
            for call_id, text in (steps or {}).items()
        }
        return cls("handled", what if done else _require_explanation(what, "handled"), steps=done)

    @classmethod
    def approve(cls, call_id: str | None = None, *, why: str = "") -> Self:
        """Let one call pass, once: the one that waits, or that with this id where several do."""
        return cls("approve", why, call_id=call_id)

    @classmethod
    def reject(cls, why: str = "", *, call_id: str | None = None) -> Self:
        """Have one call refused: the one that waits, or that with this id where several do."""
        return cls("reject", why, call_id=call_id)

    @property
    def is_answer(self) -> bool:
        """Whether it answers the question for an approval, and not a case of an escalated saga."""
        return self.choice in {"approve", "reject"}

    def says(self, decided: Decided) -> bool:
        """Whether that decision said the same; who said it, and why, does not matter."""
        mine = (self.choice, self.anyway, dict(self.steps))
        same = mine == (decided.choice, decided.anyway, decided.steps)
        return same and (self.call_id is None or self.call_id == decided.call_id)


def _require_explanation(text: str, what: str) -> str:
    if not text.strip():
        raise SagaMisuse(f"{what} without a word: say why, or what was done, for whoever looks later")
    return text


@dataclass(frozen=True, slots=True)
class Choice:
    """One decision. `note` is what it would do, or why it cannot be taken; `needs_anyway` holds for retry."""

    name: ChoiceName
    is_possible: bool
    note: str
    needs_anyway: bool = False

    @property
    def line(self) -> str:
        """The choice for reading."""
        if not self.is_possible:
            return f"{self.name}: not possible, {self.note}"
        return f"{self.name}{' (only with anyway)' if self.needs_anyway else ''}: {self.note}"


def escalation_choices(
    steps: Sequence[CaseStep], pivot: CaseStep | None, missed: Sequence[str]
) -> tuple[Choice, ...]:
    """The four decisions about an escalated saga, those that are not possible included."""
    return (
        _retry_choice(steps, pivot),
        _go_on_choice(steps, pivot, missed),
        Choice("accept", True, "leave all as it is, with a reason"),  # noqa: FBT003
        Choice("handled", True, "it was settled by hand: say what was done"),  # noqa: FBT003
    )


def approval_choices() -> tuple[Choice, ...]:
    """The two answers to a question."""
    return (
        Choice("approve", True, "this call may be made, once"),  # noqa: FBT003
        Choice("reject", True, "it is refused"),  # noqa: FBT003
    )


def _retry_choice(steps: Sequence[CaseStep], pivot: CaseStep | None) -> Choice:
    left = [step.call_id for step in reversed(steps) if _can_be_undone(step)]
    if not left and (pivot is None or pivot.outcome != "unknown"):
        return Choice("retry", False, "there is nothing that an undo could take back")  # noqa: FBT003
    names = ", ".join(left) or "nothing"
    if pivot is None:
        return Choice("retry", True, f"undo {names}")  # noqa: FBT003
    if pivot.outcome == "unknown":
        note = f"look again whether {pivot.call_id} happened; if it did not, undo {names}"
        return Choice("retry", True, note)  # noqa: FBT003
    note = f"undo {names}, although {pivot.call_id} has happened and stays"
    return Choice("retry", True, note, needs_anyway=True)  # noqa: FBT003


def _can_be_undone(step: CaseStep) -> bool:
    if step.handled:
        return False
    return step.undo in {"failed", "unknown", "not tried"} and step.undo_name is not None


def _go_on_choice(steps: Sequence[CaseStep], pivot: CaseStep | None, missed: Sequence[str]) -> Choice:
    begun = [step.call_id for step in steps if step.undo in {"undone", "failed", "unknown"}]
    if begun:
        return Choice("go on", False, f"undos have been made or tried: {', '.join(begun)}")  # noqa: FBT003
    due = [step.call_id for step in steps if step.owed]
    if pivot is not None and pivot.outcome == "unknown" and not pivot.owed:
        due.insert(0, pivot.call_id)
    if not due and not missed:
        return Choice("go on", False, "no call is still to be done")  # noqa: FBT003
    return Choice("go on", True, f"make what is still to be done: {', '.join([*due, *missed])}")  # noqa: FBT003
