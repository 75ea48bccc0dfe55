"""The steps of a case, and the report sections and to-do list that are derived from them."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from sagaproof.saga._text import on_one_line
from sagaproof.saga.journal import to_text

type StepOutcome = Literal["ok", "failed, not applied", "unknown", "partial"]

type UndoOutcome = Literal[
    "undone",
    "failed",  # abandoned: the effect remains
    "unknown",  # it was sent, and may or may not have worked
    "not needed",  # convergent or irreversible, or nothing was applied
    "not tried",  # reversible or compensable, and no undo has started
]


@dataclass(frozen=True, slots=True, kw_only=True)
class CaseStep:
    """One call, as shown in a `Case` or an `Ending`.

    Attributes:
        call_id: The id of the call.
        tool: The name of the tool.
        cls: Its effect class, as a number.
        args: The arguments.
        key: The idempotency key.
        outcome: "ok", "failed, not applied", "unknown" or "partial".
        ref: The reference of the effect, if known.
        before: The value that the tool's `before` hook returned.
        answer: The response.
        error: The error of the call.
        undo: "undone", "failed", "unknown", "not needed" or "not tried".
        undo_name: The name of the tool's undo.
        undo_key: The idempotency key of the undo.
        undo_error: The last error of the undo.
        undo_attempts: How often the undo was attempted.
        undo_how: How the effect is known to be gone.
        lookup_name: The name of the tool's lookup.
        owed: Whether the call must still be completed, because the saga passed its pivot or tried to finish.
        note: Why the undo was not tried, unless the reason is the pivot: "no tool".
        handled: What a person did about the call manually. If set, nothing is left to do.
    """

    call_id: str
    tool: str
    cls: int
    args: Mapping[str, Any]
    key: str
    outcome: StepOutcome
    ref: Any = None
    before: Any = None
    answer: Any = None
    error: str | None = None
    undo: UndoOutcome = "not needed"
    undo_name: str | None = None
    undo_key: str | None = None
    undo_error: str | None = None
    undo_attempts: int = 0
    undo_how: str = ""
    lookup_name: str | None = None
    owed: bool = False
    note: str = ""
    handled: str = ""

    @property
    def call(self) -> str:
        """The call in Python syntax, such as `issue_credit(customer="c_1", amount=250000)`."""
        return f"{self.tool}({shortened(arguments_text(self.args))})"

    @property
    def effect(self) -> str:
        """How to find the effect in the service: its reference, if known, and its key."""
        return f"key {self.key}" if self.ref is None else f"{_plain(self.ref)} (key {self.key})"

    @property
    def is_applied(self) -> bool:
        """Whether the call is known to have changed something."""
        return self.outcome in {"ok", "partial"}

    @property
    def stands(self) -> bool:
        """Whether its effect is known to still exist."""
        return self.is_applied and self.undo in {"failed", "not needed", "not tried"}

    @property
    def is_unknown(self) -> bool:
        """Whether it is unknown if its effect exists."""
        if self.handled:
            return False
        return self.undo == "unknown" or (self.outcome == "unknown" and self.undo != "undone")

    @property
    def undo_order(self) -> str:
        """Instructions for undoing it manually, as the end of a sentence."""
        if self.undo_name is None:
            return f"revert {self.effect} in the service, as the tool has no undo"
        key = f", with the undo key {self.undo_key}" if self.undo_key else ""
        before = "" if self.before is None else f"; the previous value was {shortened(to_text(self.before))}"
        return f"{self.undo_name} for {self.effect}{key}{before}"


def arguments_text(args: Mapping[str, Any]) -> str:
    """Format arguments as in a call: `customer="c_1", amount=250000`."""
    return ", ".join(f"{name}={to_text(value)}" for name, value in args.items())


def shortened(text: str, longest: int = 200) -> str:
    """Put text on one line and truncate it. The JSON form of a case keeps the full text."""
    line = on_one_line(" ".join(text.split()))
    return line if len(line) <= longest else line[: longest - 3] + "..."


def _plain(ref: object) -> str:
    return ref if isinstance(ref, str) else to_text(ref)


def sections(steps: Sequence[CaseStep]) -> list[tuple[str, list[str]]]:
    """Return the title and lines of each report section about the steps."""
    failed = [step for step in steps if step.undo == "failed" or (step.undo == "not tried" and step.note)]
    return [
        ("Calls, in order", [line for step in steps for line in _history_lines(step)]),
        (
            "Effects still in place",
            [_remaining_line(step) for step in steps if step.stands] or ["none known"],
        ),
        ("Handled manually", [f"{step.call_id}  {step.handled}" for step in steps if step.handled]),
        ("Undone", [_undone_line(step) for step in steps if step.undo == "undone"] or ["nothing"]),
        ("Effects that could not be undone", [_not_undone_line(step) for step in failed]),
        ("Unknown outcomes", [_unknown_line(step) for step in steps if step.is_unknown]),
    ]


def pivot_line(pivot: CaseStep | None, *, is_parked: bool) -> str:
    """Describe the pivot: not reached, passed or possibly passed. A parked saga may have an unseen one."""
    if pivot is None:
        if is_parked:
            return "none known"
        return "not reached: no irreversible call was applied"
    known = "may have been applied" if pivot.outcome == "unknown" else "was applied"
    return f"{pivot.tool} ({pivot.call_id}) {known}, so earlier calls are not undone automatically"


def numbered(lines: Iterable[str]) -> list[str]:
    """Number lines from 1."""
    return [f"{number}. {line}" for number, line in enumerate(lines, start=1)]


def undo_failure_line(undo: str, error: str, attempts: int) -> str:
    """Describe an abandoned undo and its last error."""
    if not attempts:
        return f"{undo} was not sent: {shortened(error)}"
    times = "1 attempt" if attempts == 1 else f"{attempts} attempts"
    return f"{undo} was abandoned after {times}: {shortened(error)}"


def _history_lines(step: CaseStep) -> list[str]:
    line = f"{step.call_id}  {step.call}: {step.outcome}"
    if step.outcome != "failed, not applied":
        line += f", {step.effect}"
    return [line, f"  {shortened(step.error)}"] if step.error else [line]


def _remaining_line(step: CaseStep) -> str:
    if step.handled:
        why = f"handled manually: {step.handled}"
    elif step.cls == 2:
        why = "convergent, so it needs no undo"
    elif step.cls == 5:
        why = "irreversible"
    else:
        why = "could not be undone" if step.undo == "failed" else "no undo was attempted"
    part = " (partially applied)" if step.outcome == "partial" else ""
    return f"{step.call_id}  {step.tool}, {step.effect}{part}: {why}"


def _undone_line(step: CaseStep) -> str:
    how = "" if step.undo_how in {"", "undone"} else f": {step.undo_how}"
    return f"{step.call_id}  {step.tool}, {step.effect}, by {step.undo_name or 'its undo'}{how}"


def _not_undone_line(step: CaseStep) -> str:
    why = step.note
    if step.undo == "failed":
        why = undo_failure_line(
            step.undo_name or "its undo", step.undo_error or "no error was recorded", step.undo_attempts
        )
    return f"{step.call_id}  {step.tool}, {step.effect}: {why}"


def _unknown_line(step: CaseStep) -> str:
    what = "whether its undo worked" if step.undo == "unknown" else "whether it was applied"
    how = f"run {step.lookup_name}" if step.lookup_name else "search the service"
    error = step.undo_error if step.undo == "unknown" else step.error
    detail = f" ({shortened(error)})" if error else ""
    return f"{step.call_id}  {step.tool}{detail}: to find out {what}, {how} for {step.effect}"


def todo_lines(
    steps: Sequence[CaseStep], pivot: CaseStep | None, missed: Sequence[Mapping[str, Any]], *, gave_up: bool
) -> tuple[str, ...]:
    """Return the to-do list in working order: the pivot, owed calls, then undos, newest first.

    An unknown pivot comes first, because what must be undone depends on it.
    """
    lines = []
    if pivot is not None and pivot.outcome == "unknown" and not pivot.handled:
        lines.append(_unknown_pivot_todo(pivot, gave_up=gave_up))
    lines += [
        _owed_todo(step) + _superseded_warning(step, steps)
        for step in steps
        if step.owed and step is not pivot
    ]
    lines += map(_missed_todo, missed)
    left = [step for step in reversed(steps) if _needs_attention(step, pivot)]
    return (*lines, *(f"{step.call_id}: {_undo_todo(step, pivot, gave_up=gave_up)}" for step in left))


def _needs_attention(step: CaseStep, pivot: CaseStep | None) -> bool:
    """Return whether the step has, or may have, an effect that a person must decide on."""
    if step is pivot or step.owed or step.undo == "undone" or step.handled:
        return False
    if step.undo == "not needed":
        return step.cls == 5 and step.outcome == "unknown"
    return step.outcome != "failed, not applied"


def _unknown_pivot_todo(pivot: CaseStep, *, gave_up: bool) -> str:
    lookup = f"{pivot.call_id}: {_lookup_todo(pivot)} It is irreversible. "
    if gave_up:
        return f"{lookup}If it was applied, keep the other effects. If not, undo them, newest first."
    return f"{lookup}If it was not applied, make the call, or undo the other effects, newest first."


def _owed_todo(step: CaseStep) -> str:
    if step.outcome == "unknown" and step.cls != 2:
        return f"{step.call_id}: {_lookup_todo(step)} If it was not, make the call."
    return f"{step.call_id}: make the outstanding call {step.call} (key {step.key})."


def _superseded_warning(step: CaseStep, steps: Sequence[CaseStep]) -> str:
    """Warn if the agent later called the same tool successfully: it may have changed its mind."""
    later = [
        other for other in steps[steps.index(step) + 1 :] if other.tool == step.tool and other.outcome == "ok"
    ]
    return f" Skip it if the later call {later[-1].call_id} replaced it: {later[-1].call}." if later else ""


def _missed_todo(call: Mapping[str, Any]) -> str:
    """Describe a missed call with all its arguments: they appear nowhere else, and "go on" sends them."""
    wanted = f"{call['tool']}({arguments_text(call['args'])})"
    return (
        f"{call['call_id']}: refused and never sent ({call['text']}). If it is still needed, make it once: "
        f"{wanted}."
    )


def _undo_todo(step: CaseStep, pivot: CaseStep | None, *, gave_up: bool) -> str:
    if step.cls == 5:
        return f"{_lookup_todo(step)} It is irreversible."
    if step.undo == "unknown":
        return f"check whether {step.effect} is still in place. If it is: {step.undo_order}."
    if step.outcome == "unknown":
        if_applied = "If it was" if gave_up else "If it was, and is not wanted"
        late = "If it was not, make sure that it cannot be applied later."
        return f"{_lookup_todo(step)} {if_applied}: {step.undo_order}. {late}"
    if step.undo == "failed" or pivot is None:
        note = f" ({step.note})" if step.note else ""
        return f"undo it manually{note}: {step.undo_order}."
    if pivot.outcome == "unknown":
        return f"only if {pivot.call_id} was not applied: {step.undo_order}."
    return f"left in place, because {pivot.call_id} is irreversible. To undo it anyway: {step.undo_order}."


def _lookup_todo(step: CaseStep) -> str:
    means = f" with {step.lookup_name}" if step.lookup_name else ""
    return f"check{means} whether {step.call} was applied (key {step.key})."
