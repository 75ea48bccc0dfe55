"""Cases, which hold what a person needs to settle a saga, and the desks that receive them."""

import json
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final, Literal, Protocol, Self, runtime_checkable

from sagaproof.saga._cases.steps import (
    CaseStep,
    numbered,
    pivot_line,
    sections,
    shortened,
    todo_lines,
    undo_failure_line,
)
from sagaproof.saga._text import on_one_line
from sagaproof.saga.decision import Choice, approval_choices, escalation_choices
from sagaproof.saga.journal import as_json

__all__ = ["CallableDesk", "Case", "CaseStep", "Desk", "LogDesk", "UndoFailure", "build_case"]


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoFailure:
    """An undo that was abandoned: one entry in the audit trail."""

    call_id: str
    undo: str
    error: str
    attempts: int

    @property
    def line(self) -> str:
        """The name of the undo, the number of attempts and the last error."""
        return undo_failure_line(self.undo, self.error, self.attempts)


class _StoredTitle:
    """A slot that is not a dataclass field, so that `asdict`, `replace` and `==` ignore it."""

    __slots__ = ("_stored_title",)


@dataclass(frozen=True, slots=True, kw_only=True)
class Case(_StoredTitle):
    """A request for a person's attention, with a snapshot of the saga. Credentials are redacted.

    Attributes:
        saga: The id of the saga.
        goal: The goal with which it was started.
        cause: The original error.
        gave_up: True if the saga was being compensated, False if it was being completed.
        pivot: The id of the first irreversible call that was, or may have been, applied.
        steps: The journalled calls, in call order.
        todo: Instructions for the person, in the order in which to follow them.
        undo_failures: The undos that were abandoned.
        notes: The reasons for which calls were refused, and other remarks.
        number: Counts the cases of the saga from 1. A decision that cannot be carried out opens a new one.
        decisions: The earlier decisions, one line each.
        missed: The calls that were refused after the pivot and never made.
        kind: "escalation"; "approval" for an approval request; "parked" for a saga that must be retried
            before its calls can be decided on.
        question: For an approval request, the `call_id`, `tool`, `args` and `key` of the call.
    """

    saga: str
    goal: str | None
    cause: str | None
    gave_up: bool
    pivot: str | None
    steps: tuple[CaseStep, ...]
    todo: tuple[str, ...]
    undo_failures: tuple[UndoFailure, ...] = ()
    notes: tuple[str, ...] = ()
    number: int = 1
    decisions: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    kind: Literal["escalation", "approval", "parked"] = "escalation"
    question: Mapping[str, Any] | None = None

    @property
    def choices(self) -> tuple[Choice, ...]:
        """The decisions that are possible, and those that are not, with the reason."""
        if self.kind == "approval":
            return approval_choices()
        if self.kind == "parked":
            return ()
        return escalation_choices(self.steps, self._pivot, self.missed)

    @property
    def _pivot(self) -> CaseStep | None:
        return next((step for step in self.steps if step.call_id == self.pivot), None)

    @property
    def title(self) -> str:
        """A one-line summary that is the same each time the case is sent."""
        return on_one_line(getattr(self, "_stored_title", None) or self._title)

    @property
    def _title(self) -> str:
        if self.question is not None:
            return (
                f"Saga {self.saga}: {self.question['tool']} ({self.question['call_id']}) waits for approval"
            )
        undos = [step.undo for step in self.steps if not step.handled]
        unknown = sum(step.is_unknown for step in self.steps)
        owed = sum(step.owed for step in self.steps)
        reasons = [
            f"{count} {what}"
            for count, what in (
                (undos.count("failed"), "could not be undone"),
                (unknown, "unknown"),
                (owed, "outstanding"),
            )
            if count
        ]
        passed = ["past its pivot"] if self.pivot else []
        again = f" (case {self.number})" if self.number > 1 else ""
        return f"Saga {self.saga}{again}: " + (", ".join([*reasons, *passed]) or "needs attention")

    def to_json(self) -> dict[str, Any]:
        """Return the case as plain JSON, which `from_json` reads back."""
        whole = json.dumps(as_json({"title": self.title, **asdict(self)}), ensure_ascii=False)
        # Replace lone surrogates from errors or responses, which would make delivery to the desk fail.
        found: dict[str, Any] = json.loads(whole.encode("utf-8", "replace"))
        return found

    @classmethod
    def from_json(cls, package: Mapping[str, Any]) -> Self:
        """Rebuild a case from the output of `to_json`."""
        fields = {name: value for name, value in package.items() if name != "title"}
        fields["steps"] = tuple(CaseStep(**step) for step in package["steps"])
        fields["undo_failures"] = tuple(UndoFailure(**failure) for failure in package["undo_failures"])
        lists = {"todo", "notes", "decisions", "missed"} & fields.keys()
        fields |= {name: tuple(fields[name]) for name in lists}
        case = cls(**fields)
        # Another release may have worded the title, and a desk may reject a known key with a new body.
        object.__setattr__(case, "_stored_title", package.get("title"))
        return case

    def text(self) -> str:
        """Return the case as readable text, without a trailing newline."""
        head = [
            self.title,
            "",
            f"goal   {self.goal or 'not given'}",
            f"cause  {shortened(self.cause or 'not given')}",
            f"pivot  {pivot_line(self._pivot, is_parked=self.kind == 'parked')}",
        ]
        abandoned = [f"{undo.call_id}  {undo.line}" for undo in self.undo_failures]
        parts = [("What to do", numbered(self.todo))]
        parts += [("Available decisions", [choice.line for choice in self.choices])]
        parts += [("Earlier decisions", list(self.decisions)), *sections(self.steps)]
        parts += [("Abandoned undos", abandoned), ("Notes", list(self.notes))]
        for title, lines in parts:
            if lines:
                head += ["", title, *(f"  {line}" for line in lines)]
        return "\n".join(map(on_one_line, head))


def build_case(
    *,
    saga: str,
    goal: str | None,
    cause: str | None,
    gave_up: bool,
    steps: Iterable[CaseStep],
    pivot: str | None,
    undo_failures: Iterable[UndoFailure] = (),
    notes: Iterable[str] = (),
    number: int = 1,
    decisions: Iterable[str] = (),
    missed: Sequence[Mapping[str, Any]] = (),
) -> Case:
    """Build a case, including its to-do list, from steps in call order.

    `pivot` is the id of the first irreversible call that was not definitely rejected. `missed` are the calls
    refused after it, each with its `call_id`, `tool`, `args` and the `text` of the refusal.
    """
    all_steps = tuple(steps)
    pivot_step = next((step for step in all_steps if step.call_id == pivot), None)
    return Case(
        saga=saga,
        goal=goal,
        cause=cause,
        gave_up=gave_up,
        pivot=pivot,
        steps=all_steps,
        todo=todo_lines(all_steps, pivot_step, missed, gave_up=gave_up),
        undo_failures=tuple(undo_failures),
        notes=tuple(notes),
        number=number,
        decisions=tuple(decisions),
        missed=tuple(f"{call['tool']} ({call['call_id']})" for call in missed),
    )


type Opened = str | Awaitable[str | None] | None
"""The desk's own reference for a case, if it has one; an awaitable of that for an async desk."""

_LOG: Final = logging.getLogger("sagaproof.saga.desk")


@runtime_checkable
class Desk(Protocol):
    """Receives cases and notifies a person, for example through a ticket system.

    A case is sent again, with the same key, until `open` has returned without an error.
    """

    def open(self, case: Case, key: str) -> Opened:
        """Notify a person of a case. Raise an exception if nobody was notified.

        Args:
            case: The case.
            key: An idempotency key. Do nothing if it has been seen before.

        Returns:
            The desk's own reference for the case, such as a ticket number, or None.
        """


class CallableDesk:
    """Adapts a function to the `Desk` protocol.

    Args:
        fn: Called as `fn(case, key)`; see `Desk.open`. It may be async in an `AsyncRuntime`.
    """

    def __init__(self, fn: Callable[[Case, str], Opened]) -> None:
        # Not wrapped, so that an async function is recognized as one and not run in a thread.
        self.open = fn


class LogDesk:
    """Logs cases as errors. It is the default desk; replace it with one that notifies a person.

    A case that is sent again is logged again, with the same key.

    Args:
        logger: Defaults to "sagaproof.saga.desk", which writes to stderr if logging is not configured.
    """

    def __init__(self, logger: logging.Logger | None = None) -> None:
        self._logger = logger or _LOG

    def open(self, case: Case, key: str) -> None:
        """Log the full text of the case; see `Desk.open`."""
        self._logger.error("case %s\n%s", key, case.text())
