"""The state of a saga, folded from its records in the same way before and after a restart."""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final, Self

from sagaproof.saga._journal.keys import escape_part
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.journal import Record, UnreadableJournal
from sagaproof.saga.tool import EffectClass


@dataclass(frozen=True, slots=True, kw_only=True)
class Decided:
    """A journalled decision.

    Attributes:
        id: The id passed to `Runtime.decide`, or "decision-N".
        number: Counts the decisions of the saga from 1.
        choice: See `Decision.choice`.
        by: Who decided.
        why: The explanation.
        at: When, in seconds since the epoch.
        case: The number of the case that it decides; 0 for an approval or rejection.
        call_id: The call that it approves or rejects.
        anyway: Whether it allows undoing after the pivot.
        steps: What was done manually, by call id.
    """

    id: str
    number: int
    choice: str
    by: str
    why: str
    at: float
    case: int = 0
    call_id: str | None = None
    anyway: bool = False
    steps: dict[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, body: dict[str, Any]) -> Self:
        """Read a decision from the body of its record."""
        return cls(**body)

    @property
    def is_answer(self) -> bool:
        """Whether this answers an approval request rather than an escalation."""
        return self.choice in {"approve", "reject"}

    @property
    def line(self) -> str:
        """Who decided what, and why, on one line."""
        why = "; ".join(
            [*filter(None, [self.why]), *(f"{step}: {done}" for step, done in self.steps.items())]
        )
        what = f"{self.choice}, anyway" if self.anyway else self.choice
        about = f" {self.call_id}" if self.call_id is not None else ""
        return f"{self.by} decided: {what}{about}{f' ({why})' if why else ''}"


def case_name(number: int) -> str:
    """Return the name, within its saga, of the `number`-th case."""
    return "case" if number == 1 else f"case-{number}"


def question_name(call_id: str, number: int) -> str:
    """Return the name, within its saga, of the `number`-th approval request for a call."""
    return f"approval/{escape_part(call_id)}" + (f"/{number}" if number > 1 else "")


@dataclass(slots=True)
class Question:
    """An approval request for one use of exactly this tool, these arguments and this key."""

    call_id: str
    tool: str
    args: dict[str, Any]
    number: int
    at: float
    package: dict[str, Any]
    lifetime_s: float | None = None
    key: str | None = None  # at the desk; see `desk_key_field`
    is_sent: bool = False
    is_used: bool = False
    decision: Decided | None = None

    @property
    def is_open(self) -> bool:
        """Whether the request is undecided."""
        return self.decision is None

    @property
    def desk_key(self) -> str:
        """The name of the request within its saga, from which its key at the desk is derived."""
        return question_name(self.call_id, self.number)

    def is_granted(self, now: float) -> bool:
        """Return whether the call is approved, and the approval is neither used nor expired."""
        decision = self.decision
        return (
            decision is not None
            and decision.choice == "approve"
            and not self.is_used
            and not self.is_over(now)
        )

    def is_over(self, now: float) -> bool:
        """Return whether an unused approval has expired."""
        decision = self.decision
        if decision is None or decision.choice != "approve" or self.is_used or self.lifetime_s is None:
            return False
        return now - decision.at >= self.lifetime_s


class UndoState(StrEnum):
    """The progress of a step's undo."""

    NONE = ""
    UNDOING = "undoing"
    UNDONE = "undone"
    FAILED = "failed"
    UNKNOWN = "unknown"


@dataclass(slots=True)
class StepState:
    """The journalled state of one call."""

    call_id: str
    tool: str
    cls: EffectClass
    args: dict[str, Any]
    key: str
    undo: str | None
    undo_key: str
    before: Any
    at: float
    outcome: Outcome | None = None  # None: sent or about to be sent, with no response yet
    partial: bool = False
    is_paused: bool = False  # the tool has paused its framework, which may call it again
    response: Any = None
    ref: Any = None
    error: str | None = None
    undo_state: UndoState = UndoState.NONE
    undo_error: str | None = None
    undo_attempts: int = 0
    how: str = ""
    undoing_at: float = 0.0
    is_resolved_late: bool = False  # the outcome became known too late to report it to the agent
    handled: str = ""  # what a person did about it manually
    decision: int = 0  # the number of the decision that caused this call
    again: str | None = None  # the id of the call that this one reissues
    is_replaced: bool = False  # reissued as another step on a person's decision
    place: int = 0  # its place in the order of effects, as a count of records
    unordered_until: int = 0  # it may have been applied after any step with a place below this
    settled: float = math.inf  # it was applied before this place, if at all
    undone: int = 0  # the place of its undo
    is_unanswered: bool = False  # one of its requests got no response that says whether it was applied
    is_incomplete: bool = False  # the tool was refused after a first write, so a lookup finds only a part
    has_yielded: bool = False  # the tool has passed control to its framework instead of returning
    may_undo_late: bool = False  # a request of its undo has no key and was lost, so it may still arrive
    requested: int = 0  # when the agent last asked for it, as a count of records
    is_repeated: bool = False  # the agent has asked for it more than once
    index: int = 0  # the number of steps before it
    beside: int = 0  # how many of the steps just before it were in flight when it began
    key_lifetime_s: float | None = None  # 0: the service ignores keys; None: no limit, or not recorded
    outcome_at: float | None = None  # recorded only with a `key_lifetime_s`
    is_inherited: bool = False  # the service may have returned an effect that a deleted run kept

    @property
    def is_unsettled(self) -> bool:
        """Whether the call's outcome is unknown or partial."""
        return self.outcome is None or self.outcome is Outcome.UNKNOWN


@dataclass(frozen=True, slots=True)
class Note:
    """A call that the pivot rules refused. `after` is the number of steps at that time."""

    body: dict[str, Any]
    after: int

    def matches(self, fields: dict[str, Any]) -> bool:
        """Return whether the note has these fields. A note of 0.1.0 has no `why`, and matches any."""
        body = {"why": fields["why"], **self.body}
        return all(body.get(name) == value for name, value in fields.items())


# A dict lookup is ten times faster than calling the enum, and every fold needs these.
_CLASSES: Final = {int(cls): cls for cls in EffectClass}
_OUTCOMES: Final = {outcome.value: outcome for outcome in Outcome}


@dataclass(slots=True)
class SagaState:
    """The state of one saga. `apply` folds in one record at a time.

    `unreported` holds the successful steps that the agent may not know of, because it has made no call since.
    `irregular` holds those that may have been applied or undone in another order than they were requested.
    """

    id: str
    number: int = 0
    goal: str | None = None
    redact: tuple[str, ...] = ()
    steps: dict[str, StepState] = field(default_factory=dict)
    unsettled: dict[str, StepState] = field(default_factory=dict)
    unreported: dict[str, StepState] = field(default_factory=dict)
    irreversible: dict[str, StepState] = field(default_factory=dict)
    irregular: dict[str, StepState] = field(default_factory=dict)
    same_as: dict[str, str] = field(default_factory=dict)
    unsent: dict[str, int] = field(default_factory=dict)  # the record that lists each call without a step
    origins: dict[str, dict[str, Any]] = field(default_factory=dict)  # see `Core.origins`
    notes: list[Note] = field(default_factory=list)
    is_unwinding: bool = False
    cause: str | None = None
    case: dict[str, Any] | None = None
    case_number: int = 0
    case_key: str | None = None  # see `desk_key_field`
    case_sent: bool = False
    status: str | None = None
    settled: str = ""
    decision: Decided | None = None
    decisions: list[Decided] = field(default_factory=list)
    questions: list[Question] = field(default_factory=list)
    handled: dict[str, str] = field(default_factory=dict)
    is_closed: bool = False

    @classmethod
    def of(cls, saga: str, records: Iterable[Record]) -> SagaState:
        """Fold records into a new state."""
        state = cls(saga)
        for record in records:
            state.apply(record)
        return state

    @property
    def pivot(self) -> StepState | None:
        """The first irreversible call that was, or may have been, applied."""
        return next(iter(self.irreversible.values()), None)

    def step(self, call_id: str) -> StepState | None:
        """Return the step for a call id, including an id under which an earlier call was repeated."""
        return self.steps.get(self.same_as.get(call_id, call_id))

    def ordered_steps(self) -> list[StepState]:
        """Return the steps in the order in which they were applied, as far as that is known."""
        return sorted(self.steps.values(), key=lambda step: step.place)

    def apply(self, record: Record) -> None:
        """Fold in the next record. Raise `UnreadableJournal` if it is unknown or inconsistent."""
        fold = _FOLDS.get(record.kind)
        if fold is None:
            raise UnreadableJournal(
                f"saga {self.id!r} has a record of kind {record.kind!r}, which this version does not know. "
                "Recover it with the version that wrote it"
            )
        try:
            fold(self, record.body)
            if "origin" in record.body:
                self.origins[record.body["call_id"]] = record.body["origin"]
            for call_id in record.body.get("unsent", ()):
                self.unsent.setdefault(call_id, self.number)
        except (KeyError, TypeError) as error:
            raise UnreadableJournal(
                f"record {self.number + 1} of saga {self.id!r}, {record.kind}, is incomplete or "
                f"inconsistent with earlier records: {error!r}. Settle this saga manually"
            ) from error
        self.number += 1


def _started(state: SagaState, body: dict[str, Any]) -> None:
    state.goal, state.redact = body.get("goal"), tuple(body.get("redact", ()))


def _intent(state: SagaState, body: dict[str, Any]) -> None:
    undo = body["undo"]
    step = StepState(
        call_id=body["call_id"],
        tool=body["tool"],
        cls=_CLASSES[body["cls"]],
        args=body["args"],
        key=body["key"],
        undo=undo["name"],
        undo_key=undo["key"],
        before=body["before"],
        at=body["at"],
        decision=body.get("decision", 0),
        again=body.get("again"),
        place=state.number,
        requested=state.number,
        index=len(state.steps),
        beside=body.get("beside", 0),
        key_lifetime_s=body.get("key_lifetime_s"),
        is_inherited=body.get("inherited", False),
    )
    state.steps[step.call_id] = state.unsettled[step.call_id] = step
    if state.unreported:  # a new call implies that earlier results arrived, except those that it lists
        still = body.get("unheard", ())
        state.unreported = {call_id: step for call_id, step in state.unreported.items() if call_id in still}
    if step.cls is EffectClass.IRREVERSIBLE:
        state.irreversible[step.call_id] = step
    if "approval" in body:
        state.questions[body["approval"]].is_used = True
    if step.again in state.steps:
        state.steps[step.again].is_replaced = True


def _outcome(state: SagaState, body: dict[str, Any]) -> None:
    step = state.steps[body["call_id"]]
    step.outcome = _OUTCOMES[body["outcome"]]
    step.response, step.ref, step.error = body["answer"], body["ref"], body["error"]
    step.partial, step.outcome_at = body.get("partial", False), body.get("at")
    goes_on = state.decision is not None and state.decision.choice == "go on"
    step.is_resolved_late = body.get("untold", False) or goes_on
    if step.outcome is not Outcome.UNKNOWN:
        state.unsettled.pop(step.call_id, None)
        step.settled = state.number
    step.is_incomplete |= body.get("incomplete", False)
    step.is_unanswered |= "unanswered" in body or (step.outcome is Outcome.UNKNOWN and "open" not in body)
    if step.is_unanswered and (step.index < len(state.steps) - 1 or step.cls is EffectClass.CONVERGENT):
        state.irregular[step.call_id] = step
    if step.outcome is Outcome.OK:
        state.unreported[step.call_id] = step
    if step.outcome is Outcome.FAILED:
        state.irreversible.pop(step.call_id, None)
    step.is_paused = body.get("paused", False)
    if body.get("open", False):  # the tool has not returned, so the same id resumes the call
        step.outcome, step.has_yielded = None, True


def _unwinding(state: SagaState, body: dict[str, Any]) -> None:
    state.is_unwinding = True
    state.cause = body["cause"]


def _undoing(state: SagaState, body: dict[str, Any]) -> None:
    step = state.steps[body["call_id"]]
    step.undo_state, step.undoing_at = UndoState.UNDOING, body["at"]


def _undone(state: SagaState, body: dict[str, Any]) -> None:
    step = state.steps[body["call_id"]]
    step.undo_state, step.how = UndoState.UNDONE, body["how"]
    step.undo_attempts, step.undone = body["attempts"], state.number
    step.settled = min(step.settled, step.undone)  # an undo by key also fences its call
    step.may_undo_late = body.get("unanswered", False)
    if step.may_undo_late:
        state.irregular[step.call_id] = step


def _undo_failed(state: SagaState, body: dict[str, Any]) -> None:
    step = state.steps[body["call_id"]]
    step.undo_state = UndoState.UNKNOWN if body["unknown"] else UndoState.FAILED
    step.undo_error, step.undo_attempts = body["error"], body["attempts"]
    state.irregular[step.call_id] = step  # a retry would follow the undos of earlier steps


def _note(state: SagaState, body: dict[str, Any]) -> None:
    if body.get("order") == "last":
        state.steps[body["call_id"]].place = state.number
    elif body.get("order") == "unknown":
        step = state.irregular[body["call_id"]] = state.steps[body["call_id"]]
        step.unordered_until = state.number
    elif "same_as" in body:
        state.same_as[body["call_id"]] = body["same_as"]
        if body["same_as"] in state.steps:  # a call that awaits approval has no step
            step = state.irregular[body["same_as"]] = state.steps[body["same_as"]]
            step.requested, step.is_repeated = state.number, True
    else:
        state.notes.append(Note(body, len(state.steps)))


def _case(state: SagaState, body: dict[str, Any]) -> None:
    state.case, state.case_key = body["package"], body.get("key")
    state.cause = body["cause"]
    state.case_number += 1
    state.case_sent, state.decision = False, None


def _case_sent(state: SagaState, _body: dict[str, Any]) -> None:
    state.case_sent = True


def _ended(state: SagaState, body: dict[str, Any]) -> None:
    state.status = body["status"]
    if state.decision is not None:
        state.settled, state.decision = body["settled"], None


def _decision(state: SagaState, body: dict[str, Any]) -> None:
    decided = Decided.of(body)
    if decided.is_answer:
        next(q for q in reversed(state.questions) if q.call_id == decided.call_id).decision = decided
    else:
        state.decision, state.is_closed = decided, False
        _apply_decision_to_steps(state, decided)
    state.decisions.append(decided)


def _apply_decision_to_steps(state: SagaState, decided: Decided) -> None:
    """Mark handled steps, set the saga's direction, and reopen abandoned undos for a retry."""
    state.handled |= decided.steps
    handled = dict(decided.steps)
    for step in state.steps.values():
        if step.again in handled and step.outcome is not Outcome.OK:
            handled.setdefault(step.call_id, handled[step.again])  # also covers its reissues
        step.handled = handled.get(step.call_id, step.handled)
    if decided.choice == "go on":
        state.is_unwinding = False
    elif decided.choice == "retry":
        state.is_unwinding = True
        for step in state.steps.values():
            if step.undo_state in {UndoState.FAILED, UndoState.UNKNOWN} and not step.handled:
                # An unknown undo may have been applied, so it is sent again only if it is repeatable.
                was_sent = step.undo_state is UndoState.UNKNOWN and step.undoing_at
                step.undo_state = UndoState.UNDOING if was_sent else UndoState.NONE


def _question(state: SagaState, body: dict[str, Any]) -> None:
    state.questions.append(Question(**body))


def _question_sent(state: SagaState, body: dict[str, Any]) -> None:
    state.questions[body["question"]].is_sent = True


def _closed(state: SagaState, _body: dict[str, Any]) -> None:
    state.is_closed = True


_FOLDS: Final[dict[str, Callable[[SagaState, dict[str, Any]], None]]] = {
    "started": _started,
    "intent": _intent,
    "outcome": _outcome,
    "unwinding": _unwinding,
    "undoing": _undoing,
    "undone": _undone,
    "undo-failed": _undo_failed,
    "note": _note,
    "case": _case,
    "case-sent": _case_sent,
    "ended": _ended,
    "closed": _closed,
    "decision": _decision,
    "question": _question,
    "question-sent": _question_sent,
}
