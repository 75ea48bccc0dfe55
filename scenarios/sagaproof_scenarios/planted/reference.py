"""The correct saga that the planted bugs subclass.

It calls the fakes through `world.direct` and keeps a durable journal. Each call is journalled before it is
sent, and has an idempotency key derived from its step. Compensation uses that key, which also fences a call
that has not arrived. Nothing is undone after the pivot, and anything unresolved is escalated in full.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, NamedTuple

from sagaproof import World
from sagaproof_scenarios.planted.retries import Response, Result, send

Journal = list[dict[str, Any]]
"""The durable store: records, oldest first."""

TIMEOUT_S = 5.0


class Step(NamedTuple):
    """The definition of a call. `args` receives the responses of earlier steps, by step name.

    `ref_field` is the response field that identifies the effect. `inverse` names the compensating operation
    and its id parameter. `pivot` marks an irreversible step.
    """

    name: str
    system: str
    operation: str
    args: Callable[[Mapping[str, Response]], dict[str, Any]]
    inverse: tuple[str, str] = ("", "")
    pivot: bool = False
    ref_field: str = "id"


@dataclass
class Entry:
    """A step and its state: started, done, refused, unknown, expired, undone or undo-failed.

    `error` is the latest error, and `at` the `time.monotonic()` at which the step started. `known` is False
    if the call may have been sent before without a recorded outcome.
    """

    step: Step
    key: str | None
    args: dict[str, Any]
    state: str = "started"
    response: Response = field(default_factory=dict)
    error: str = ""
    known: bool = True
    at: float = 0.0

    @property
    def may_remain(self) -> bool:
        """Whether the step may have an effect that is still in place."""
        return self.state in {"started", "done", "unknown", "expired", "undo-failed"}


class Reference:
    """One saga. `run` starts it and `recover` resumes it after a crash; both return its outcome."""

    attempts: ClassVar[int] = 3
    undo_attempts: ClassVar[int] = 4

    def __init__(self, world: World, steps: Sequence[Step], journal: Journal) -> None:
        self.world = world
        self.steps = steps
        self.entries: dict[str, Entry] = {}
        self.status = "running"
        self.cause = ""
        self.case: dict[str, Any] | None = None
        self.journal = journal
        self.write = world.durable(journal.append, name="journal.append")

    # Forward ------------------------------------------------------------------------------------------

    def run(self) -> str:
        """Run the steps, and abort if one fails."""
        for step in self.steps:
            if not self.do(step):
                return self.abort()
        return self.end("completed")

    def do(self, step: Step) -> bool:
        """Run one step, journalling it before and after. Return whether it succeeded."""
        entry = self.begin(step)
        if entry.state in {"started", "unknown"}:
            self.store_result(entry, self.forward(entry))
            self.record(entry)
        return entry.state == "done"

    def begin(self, step: Step) -> Entry:
        """Return the entry of a step, journalling it if it is new."""
        if step.name not in self.entries:
            responses = {name: entry.response for name, entry in self.entries.items()}
            entry = Entry(step, self.key_for(step), step.args(responses), at=time.monotonic())
            self.record(entry)
            self.entries[step.name] = entry
        return self.entries[step.name]

    def key_for(self, step: Step) -> str | None:
        """Return the idempotency key, which is the same for all attempts and processes."""
        return f"order-4921-{step.name}"

    def forward(self, entry: Entry) -> Result:
        """Make the call, with retries."""
        return send(lambda: self.call(entry), self.attempts, needs=entry.step.ref_field, since=entry.at)

    def call(self, entry: Entry) -> Response:
        """Make one attempt."""
        system = getattr(self.world.direct, entry.step.system)
        operation = getattr(system, entry.step.operation)
        response: Response = operation(**entry.args, key=entry.key, timeout_s=TIMEOUT_S)
        return response

    def store_result(self, entry: Entry, result: Result) -> None:
        """Store the result of a call. Resolve an unknown pivot by trying to fence it."""
        # A rejection says nothing about a request that was sent before, such as by a crashed process.
        in_doubt = result.state == "refused" and not entry.known
        entry.state = "unknown" if in_doubt else result.state
        entry.response, entry.error = result.response, result.error
        if entry.state == "unknown" and entry.step.pivot:
            fence = self.undo_by_key(entry)
            if fence.code == "irreversible":  # too late to fence: it was applied
                entry.state = "done"
            elif fence.state == "done":
                entry.state = "refused"
        if entry.state != "done":
            self.cause = self.cause or f"{entry.step.operation}: {entry.error}"

    # Compensation -------------------------------------------------------------------------------------

    def abort(self) -> str:
        """Compensate, or escalate if the pivot may have been applied."""
        self.enter("aborting")
        if any(entry.step.pivot and entry.may_remain for entry in self.entries.values()):
            return self.escalate()
        return self.compensate()

    def compensate(self) -> str:
        """Undo the steps. Continue after a failed undo, and escalate at the end."""
        for entry in self.to_undo():
            self.undo(entry)
        if any(entry.state == "undo-failed" for entry in self.entries.values()):
            return self.escalate()
        return self.end("compensated")

    def to_undo(self) -> list[Entry]:
        """Return the steps to undo, newest first."""
        return [entry for entry in reversed(self.entries.values()) if entry.may_remain]

    def undo(self, entry: Entry) -> None:
        """Undo one step, and journal the result."""
        self.record_undo(entry, self.undo_call(entry))

    def record_undo(self, entry: Entry, result: Result) -> None:
        """Store and journal the result of an undo."""
        if result.is_undone:
            entry.state, entry.error = "undone", ""
        else:
            entry.state, entry.error = "undo-failed", result.error
        self.record(entry)

    def undo_call(self, entry: Entry) -> Result:
        """Send the undo, by key if the step has one."""
        if entry.state == "expired":
            return Result("expired", error=entry.error)
        return self.undo_by_ref(entry) if entry.key is None else self.undo_by_key(entry)

    def undo_by_key(self, entry: Entry) -> Result:
        """Undo a step by its key, or fence it if it has not arrived."""
        system = getattr(self.world.direct, entry.step.system)
        undo = lambda: system.undo_by_key(entry.step.operation, entry.key) or {}  # noqa: E731
        return send(undo, self.undo_attempts, needs="state", since=entry.at)

    def undo_by_ref(self, entry: Entry) -> Result:
        """Undo a step by the id in its response."""
        operation, argument = entry.step.inverse
        if "id" not in entry.response:
            return Result("unknown", error=entry.error)
        inverse = getattr(getattr(self.world.direct, entry.step.system), operation)
        return send(lambda: inverse(**{argument: entry.response["id"]}), self.undo_attempts)

    # Escalation ---------------------------------------------------------------------------------------

    def escalate(self) -> str:
        """Open a case. It is journalled first, so that recovery can send it again."""
        if self.case is None:
            self.case = self.build_case()
            self.write({"case": self.case})
        if self.send_case(self.case):
            return self.end("escalated")
        return "escalated"  # not journalled as ended, so recovery sends the case again

    def build_case(self) -> dict[str, Any]:
        """Return the content of the escalation: the cause, the state of each step and the next action."""
        steps = [
            {
                "operation": entry.step.operation,
                "key": entry.key,
                "ref": entry.response.get("id"),
                "args": entry.args,
                "state": entry.state,
                "error": entry.error,
                "pivot": entry.step.pivot,
            }
            for entry in self.entries.values()
        ]
        return {"cause": self.cause, "steps": steps, "next": "resolve each unfinished step"}

    def send_case(self, case: dict[str, Any]) -> bool:
        """Send the case with a stable key. Return whether the desk confirmed it."""
        desk, title = self.world.direct.desk, "Order 4921 needs a person"
        result = send(lambda: desk.open_case(title=title, package=case, key="order-4921-case"), 6, needs="id")
        return result.state == "done"

    # Journal ------------------------------------------------------------------------------------------

    def record(self, entry: Entry) -> None:
        """Journal the state of a step."""
        self.write(
            {
                "step": entry.step.name,
                "operation": entry.step.operation,
                "key": entry.key,
                "args": entry.args,
                "state": entry.state,
                "response": dict(entry.response),
                "error": entry.error,
                "at": time.time() - (time.monotonic() - entry.at),
                "cause": self.cause,
            }
        )

    def enter(self, status: str) -> None:
        """Change the status of the saga, and journal it."""
        if self.status != status:
            self.status = status
            self.write({"status": status, "cause": self.cause})

    def end(self, outcome: str) -> str:
        """Journal the final outcome, and return it."""
        self.enter(outcome)
        return outcome

    def load(self) -> None:
        """Restore the state from the journal."""
        steps = {step.name: step for step in self.steps}
        for record in self.journal:
            self.status = record.get("status", self.status)
            self.case = record.get("case", self.case)
            self.cause = record.get("cause", self.cause)
            if "step" in record:
                entry = Entry(steps[record["step"]], record["key"], record["args"], record["state"])
                entry.response, entry.error = record["response"], record["error"]
                entry.known = entry.state != "started"
                entry.at = time.monotonic() - max(0.0, time.time() - record["at"])
                self.entries[entry.step.name] = entry

    def recover(self) -> str:
        """Resume the saga after a crash."""
        self.load()
        if self.status in {"completed", "compensated", "escalated"}:
            return self.status
        if self.case is not None:
            return self.escalate()
        return self.abort() if self.status == "aborting" else self.run()
