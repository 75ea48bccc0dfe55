"""Decisions that a person makes about a case, and the choices that a case offers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, Self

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


ChoiceName = Literal["retry", "go on", "accept", "handled", "approve", "reject"]

Reason = Literal["late", "double", "contradictory", "impossible"]


class DecisionRefused(SagaError):
    """A decision was refused. Nothing was journalled or done.

    Attributes:
        reason: "late" (the saga is settled or has ended, or the approval has expired), "double" (the id
            belongs to a different decision), "contradictory" (another decision about this case is in progress
            or done) or "impossible" (it does not fit the state of the saga).
    """

    def __init__(self, reason: Reason, text: str) -> None:
        self.reason: Reason = reason
        self._text = text
        super().__init__(f"{reason}: {text}")


@dataclass(frozen=True, slots=True)
class Decision:
    """A person's response to a case, for `Runtime.decide`. Create it with one of the class methods.

    Attributes:
        choice: "retry", "go on", "accept", "handled", "approve" or "reject".
        why: The explanation, journalled verbatim.
        anyway: For "retry": undo even though the pivot has passed.
        steps: For "handled": what was done manually, by call id.
        call_id: For "approve" and "reject": the call in question.
    """

    choice: ChoiceName
    why: str = ""
    anyway: bool = False
    steps: Mapping[str, str] = field(default_factory=dict)
    call_id: str | None = None

    @classmethod
    def retry(cls, why: str = "", *, anyway: bool = False) -> Self:
        """Retry the outstanding undos, newest first, each with its full retry policy.

        Args:
            why: The explanation.
            anyway: Undo the calls before the pivot even though the pivot has passed. The pivot itself
                remains.
        """
        return cls("retry", why, anyway)

    @classmethod
    def go_on(cls, why: str = "") -> Self:
        """Make the outstanding calls: unknown ones with their original key, failed ones with a new key."""
        return cls("go on", why)

    @classmethod
    def accept(cls, why: str) -> Self:
        """Accept the current state without further action. Raise `SagaMisuse` if `why` is blank."""
        return cls("accept", _require_explanation(why, "accept"))

    @classmethod
    def handled(cls, what: str = "", *, steps: Mapping[str, str] | None = None) -> Self:
        """Record that the saga, or some of its calls, was settled manually.

        Args:
            what: What was done. Required unless `steps` is given.
            steps: What was done, by call id. Only these calls are settled; a new case is opened for any
                others.

        Raises:
            SagaMisuse: If a required description is blank.
        """
        done = {
            call_id: _require_explanation(text, f"handled for {call_id}")
            for call_id, text in (steps or {}).items()
        }
        return cls("handled", what if done else _require_explanation(what, "handled"), steps=done)

    @classmethod
    def approve(cls, call_id: str | None = None, *, why: str = "") -> Self:
        """Allow a waiting call to be made once. `call_id` is required if several are waiting."""
        return cls("approve", why, call_id=call_id)

    @classmethod
    def reject(cls, why: str = "", *, call_id: str | None = None) -> Self:
        """Refuse a waiting call. `call_id` is required if several are waiting."""
        return cls("reject", why, call_id=call_id)

    @property
    def is_answer(self) -> bool:
        """Whether this answers an approval request rather than an escalation."""
        return self.choice in {"approve", "reject"}

    def says(self, decided: Decided) -> bool:
        """Return whether a journalled decision is the same as this one, ignoring author and explanation."""
        mine = (self.choice, self.anyway, dict(self.steps))
        same = mine == (decided.choice, decided.anyway, decided.steps)
        return same and (self.call_id is None or self.call_id == decided.call_id)


def _require_explanation(text: str, what: str) -> str:
    if not text.strip():
        raise SagaMisuse(f"the decision '{what}' needs an explanation. Give the reason, or say what was done")
    return text


@dataclass(frozen=True, slots=True)
class Choice:
    """A decision that a case offers or rules out.

    Attributes:
        name: The `Decision.choice` that selects it.
        is_possible: Whether it would be accepted.
        note: What it would do, or why it is not possible.
        needs_anyway: Whether it requires `Decision.retry(anyway=True)`.
    """

    name: ChoiceName
    is_possible: bool
    note: str
    needs_anyway: bool = False

    @property
    def line(self) -> str:
        """The choice as one line of text."""
        if not self.is_possible:
            return f"{self.name}: not possible, {self.note}"
        return f"{self.name}{' (only with anyway)' if self.needs_anyway else ''}: {self.note}"


def escalation_choices(
    steps: Sequence[CaseStep], pivot: CaseStep | None, missed: Sequence[str]
) -> tuple[Choice, ...]:
    """Return the four choices for an escalated saga, including those that are not possible."""
    return (
        _retry_choice(steps, pivot),
        _go_on_choice(steps, pivot, missed),
        Choice("accept", True, "leave everything as it is, and give a reason"),  # noqa: FBT003
        Choice("handled", True, "record what was done manually"),  # noqa: FBT003
    )


def approval_choices() -> tuple[Choice, ...]:
    """Return the two choices for an approval request."""
    return (
        Choice("approve", True, "allow this call once"),  # noqa: FBT003
        Choice("reject", True, "refuse this call"),  # noqa: FBT003
    )


def _retry_choice(steps: Sequence[CaseStep], pivot: CaseStep | None) -> Choice:
    left = [step.call_id for step in reversed(steps) if _can_be_undone(step)]
    if not left and (pivot is None or pivot.outcome != "unknown"):
        return Choice("retry", False, "there is nothing to undo")  # noqa: FBT003
    names = ", ".join(left) or "nothing"
    if pivot is None:
        return Choice("retry", True, f"undo {names}")  # noqa: FBT003
    if pivot.outcome == "unknown":
        note = f"check again whether {pivot.call_id} was applied; if it was not, undo {names}"
        return Choice("retry", True, note)  # noqa: FBT003
    note = f"undo {names}, although the irreversible {pivot.call_id} stays in place"
    return Choice("retry", True, note, needs_anyway=True)  # noqa: FBT003


def _can_be_undone(step: CaseStep) -> bool:
    if step.handled:
        return False
    return step.undo in {"failed", "unknown", "not tried"} and step.undo_name is not None


def _go_on_choice(steps: Sequence[CaseStep], pivot: CaseStep | None, missed: Sequence[str]) -> Choice:
    begun = [step.call_id for step in steps if step.undo in {"undone", "failed", "unknown"}]
    if begun:
        return Choice("go on", False, f"compensation has begun for {', '.join(begun)}")  # noqa: FBT003
    due = [step.call_id for step in steps if step.owed]
    if pivot is not None and pivot.outcome == "unknown" and not pivot.owed:
        due.insert(0, pivot.call_id)
    if not due and not missed:
        return Choice("go on", False, "no call is outstanding")  # noqa: FBT003
    return Choice("go on", True, f"make the outstanding calls: {', '.join([*due, *missed])}")  # noqa: FBT003
