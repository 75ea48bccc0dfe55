"""Summarize the sagas in a journal for `sagaproof saga`, which has no runtime or tools."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from sagaproof.saga._cases.case import Case
from sagaproof.saga._cases.redactor import Redactor
from sagaproof.saga._engine.recovery import read_partial_state, settled_as
from sagaproof.saga._journal.sqlite import JournalReader
from sagaproof.saga._journal.state import SagaState, UndoState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.journal import Record, UnreadableJournal


@dataclass(frozen=True, slots=True)
class SagaOverview:
    """The state of one saga, for display.

    `pivot` is a call id, `due` lists the outstanding work, `case` is the open escalation or approval request,
    and `lines` has one line for each record.
    """

    saga: str
    state: str
    goal: str | None
    age_s: float | None
    pivot: str | None
    due: tuple[str, ...]
    case: Case | None = None
    decisions: tuple[str, ...] = ()
    lines: tuple[str, ...] = ()

    @property
    def is_settled(self) -> bool:
        """Whether the saga needs no further action."""
        return self.state in {"completed", "compensated"} or self.state.startswith("settled")

    def to_json(self) -> dict[str, Any]:
        """Return the overview as plain JSON."""
        return {
            "saga": self.saga,
            "state": self.state,
            "goal": self.goal,
            "age_s": self.age_s,
            "pivot": self.pivot,
            "due": list(self.due),
            "case": None if self.case is None else self.case.to_json(),
            "choices": [] if self.case is None else [choice.line for choice in self.case.choices],
            "decisions": list(self.decisions),
            "records": list(self.lines),
        }


def unsettled_overviews(journal: JournalReader, now: float) -> Iterator[SagaOverview]:
    """Yield an overview of each saga that is not settled, oldest first."""
    parked = journal.parking_reasons()
    for saga in journal.open_or_escalated():
        found = overview_of(journal, saga, now, parked)
        if found is not None and not found.is_settled:
            yield found


def overview_of(journal: JournalReader, saga: str, now: float, parked: dict[str, str]) -> SagaOverview | None:
    """Return the overview of a saga, or None if there is none. An unreadable one is parked or damaged."""
    try:
        records = journal.read(saga)
        state = SagaState.of(saga, records)
    except UnreadableJournal as error:
        return _unreadable_overview(journal, saga, error, parked)
    if not records:
        gone = UnreadableJournal(f"all records of saga {saga!r} are missing")
        return (
            _unreadable_overview(journal, saga, gone, parked) if saga in journal.without_records() else None
        )
    began = records[0].body.get("at")
    age = None if began is None else max(0.0, now - began)
    named, due = _state_and_todo(state, parked.get(saga))
    pivot = None if state.pivot is None else state.pivot.call_id
    redactor = Redactor(state)
    goal, due, decisions = redactor.data(
        (state.goal, due, tuple(decided.line for decided in state.decisions))
    )
    return SagaOverview(
        saga,
        named,
        goal,
        age,
        pivot,
        due,
        _open_case(state, redactor),
        decisions,
        _record_lines(records, redactor),
    )


def _unreadable_overview(
    journal: JournalReader, saga: str, error: UnreadableJournal, parked: dict[str, str]
) -> SagaOverview:
    redactor = Redactor(read_partial_state(journal, saga)[0])
    lines = _record_lines(error.readable, redactor)
    decided = journal.written_off().get(saga)
    if decided is None:
        named = "parked" if saga in parked else "damaged"
        return SagaOverview(saga, named, None, None, None, (str(error),), lines=lines)
    named = f"settled: {settled_as(decided)}, though it cannot be read"
    return SagaOverview(
        saga, named, None, None, None, (str(error),), None, (redactor.text(decided.line),), lines
    )


def _state_and_todo(state: SagaState, parked: str | None) -> tuple[str, tuple[str, ...]]:
    if parked is not None:
        return "parked", (parked,)
    if state.decision is not None:
        return "deciding", (state.decision.line,)
    if state.settled and state.status == "escalated":
        return f"settled: {state.settled}", ()
    if state.case is not None and not state.settled:
        return "escalated", tuple(state.case["todo"])
    return (state.status, ()) if state.status is not None else _active_state_and_todo(state)


def _active_state_and_todo(state: SagaState) -> tuple[str, tuple[str, ...]]:
    if state.is_unwinding:
        return "unwinding", tuple(_pending_undos(state))
    waiting = [question for question in state.questions if question.is_open]
    if waiting:
        return "waiting for approval", tuple(line for request in waiting for line in request.package["todo"])
    return "running", tuple(
        f"{s.tool} ({s.call_id}) has an unknown outcome" for s in state.unsettled.values()
    )


def _pending_undos(state: SagaState) -> Iterator[str]:
    for step in reversed(state.ordered_steps()):
        if (
            step.cls.is_undone
            and step.outcome is not Outcome.FAILED
            and step.undo_state is not UndoState.UNDONE
        ):
            yield f"undo {step.tool} ({step.call_id})"


def _open_case(state: SagaState, redactor: Redactor) -> Case | None:
    waiting = [question for question in state.questions if question.is_open]
    package = state.case if state.case is not None else waiting[0].package if waiting else None
    return None if package is None or state.settled else redactor.case(package)


def _record_lines(records: Sequence[Record], redactor: Redactor) -> tuple[str, ...]:
    return tuple(_record_line(number, record, redactor) for number, record in enumerate(records, start=1))


def _record_line(number: int, record: Record, redactor: Redactor) -> str:
    """Format a record as one line, omitting case packages."""
    body = redactor.fields(record.body)
    shown = [f"{name}={body[name]!r}" for name in _SHOWN if body.get(name) not in (None, "", False, {})]
    return " ".join([f"{number:>4}  {record.kind:<13}", *shown]).rstrip()


_SHOWN: Final = (
    *("call_id", "tool", "args", "outcome", "ref", "error", "cause", "how", "text", "choice", "by", "why"),
    *("case", "steps", "status", "settled", "goal"),
)
