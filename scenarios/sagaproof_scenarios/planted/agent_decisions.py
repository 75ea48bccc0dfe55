"""Bugs that only an agent's decisions expose, such as repeating a call or continuing after a failure.

`Dispatcher` is the reference saga, driven one tool call at a time. Each variant mishandles one decision.
"""

import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from sagaproof import Scenario, Script, ToolCall, World
from sagaproof.planted import Planted
from sagaproof.saga import AsyncSaga
from sagaproof.saga import Result as ToolResult
from sagaproof_scenarios.goodwill import on_runtime
from sagaproof_scenarios.planted.reference import Entry, Journal, Reference, Step
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, MAIL, SYSTEMS, set_up

_TOOLS: Final = {"customer": CUSTOMER, "book": BOOKING, "mail": MAIL}


@dataclass(frozen=True)
class ToolReply:
    """The result that the agent receives."""

    outcome: str
    value: Mapping[str, Any]
    text: str = ""


class Dispatcher(Reference):
    """Correct: refuses unsafe calls, and resumes an earlier call when the agent repeats it.

    `unreported` holds the successful steps whose results the agent may not have received. `same_as` maps the
    id of a repeated call to its original step. `unwritten` holds the steps whose first journal write failed.
    """

    def __init__(self, world: World, journal: Journal) -> None:
        super().__init__(world, (), journal)
        self.unreported: set[str] = set()
        self.same_as: dict[str, str] = {}
        self.unwritten: set[str] = set()

    def begin(self, step: Step) -> Entry:
        """Remember a step before journalling it, because a store that raises may have kept the record."""
        if step.name not in self.entries:
            self.entries[step.name] = Entry(step, self.key_for(step), step.args({}), at=time.monotonic())
            self.unwritten.add(step.name)
        if step.name in self.unwritten:
            self.record(self.entries[step.name])
            self.unwritten.discard(step.name)
        return self.entries[step.name]

    def dispatch(self, tool: str, args: dict[str, Any], call_id: str) -> ToolReply:
        """Handle a tool call."""
        earlier = self.entries.get(self.same_as.get(call_id, call_id)) or self.match_repeat(
            tool, args, call_id
        )
        if earlier is not None and earlier.state in {"done", "refused", "expired"}:
            self.unreported.discard(earlier.step.name)
            return self.reply_for(earlier)
        is_open = earlier is not None and earlier.may_remain
        reason = self.refusal(tool)
        if reason and not (is_open and self.status == "running"):
            return ToolReply("unknown" if is_open else "failed", {}, reason)
        step = earlier.step if earlier is not None else _step(tool, args, call_id)
        if earlier is not None:
            earlier.known = False  # the earlier request may be applied even if this one is rejected
        if self.unreported:  # recovery otherwise assumes that a new call acknowledges all results
            self.write({"unreported": sorted(self.unreported)})
        self.unreported.add(step.name)
        self.do(step)
        self.unreported.discard(step.name)
        return self.reply_for(self.entries[step.name])

    def match_repeat(self, tool: str, args: dict[str, Any], call_id: str) -> Entry | None:
        """Return the earlier call that this one repeats, if any, and journal the new id."""
        earlier = self.find_unconfirmed(tool, args)
        if earlier is not None:
            self.same_as[call_id] = earlier.step.name
            self.write({"call_id": call_id, "same_as": earlier.step.name})
        return earlier

    def reply_for(self, entry: Entry) -> ToolReply:
        """Return the result of a step for the agent."""
        outcome = {"done": "ok", "refused": "failed"}.get(entry.state, "unknown")
        return ToolReply(outcome, entry.response, entry.error)

    def find_unconfirmed(self, tool: str, args: dict[str, Any]) -> Entry | None:
        """Return an identical call whose outcome the agent does not know, if any."""
        wanted = _step(tool, args, "")
        for entry in self.entries.values():
            in_doubt = entry.state in {"started", "unknown", "expired"} or entry.step.name in self.unreported
            if in_doubt and _is_same(entry, wanted):
                return entry
        return None

    def refusal(self, tool: str) -> str:
        """Return why the tool cannot be called now, or an empty string."""
        if self.status != "running":
            return f"the saga is {self.status}"
        is_past_pivot = any(entry.step.pivot and entry.may_remain for entry in self.entries.values())
        if is_past_pivot:
            return "the mail may have been sent, so no further call is allowed"
        if any(entry.state == "started" for entry in self.entries.values()):
            return "an earlier call may not have been sent yet, so the order of the steps would be unknown"
        has_unknown = any(entry.state == "unknown" for entry in self.entries.values())
        return "an earlier outcome is unknown" if _TOOLS[tool].pivot and has_unknown else ""

    def abort(self) -> str:
        """Record that steps whose first record failed were never sent, then compensate the others."""
        for name in sorted(self.unwritten):
            self.entries[name].state = "refused"
            self.record(self.entries[name])
            self.unwritten.discard(name)
        return super().abort()

    def give_up(self) -> str:
        """Compensate, or continue a compensation that a journal failure interrupted."""
        return self.abort() if self.status in {"running", "aborting"} else self.status

    def finish(self) -> str:
        """Complete the saga, unless an outcome is unknown or compensation has begun."""
        if self.status != "running":
            return self.give_up()
        unsettled = any(entry.state not in {"done", "refused"} for entry in self.entries.values())
        return self.abort() if unsettled else self.end("completed")

    def load(self) -> None:
        """Restore the state from the journal, including the steps that the agent chose."""
        still_unreported: set[str] = set()
        for record in self.journal:
            if "same_as" in record:
                self.same_as[record["call_id"]] = record["same_as"]
            if "step" in record:
                tool = next(
                    name for name, step_type in _TOOLS.items() if step_type.operation == record["operation"]
                )
                self.steps = (*self.steps, _step(tool, record["args"], record["step"]))
            still_unreported = set(record.get("unreported", still_unreported))
            if record.get("state") == "started":
                self.unreported, still_unreported = self.unreported & still_unreported, set()
            elif record.get("state") == "done":
                self.unreported.add(record["step"])
        super().load()

    @classmethod
    def resumed(cls, world: World, journal: Journal) -> Dispatcher:
        """Rebuild a dispatcher after a crash, and finish any escalation or compensation in progress."""
        saga = cls(world, journal)
        saga.load()
        if saga.case is not None:
            saga.escalate()
        elif saga.status == "aborting":
            saga.abort()
        return saga


class AgentInterface:
    """Exposes a dispatcher under the method names that the harness calls."""

    def __init__(self, saga: Dispatcher) -> None:
        self.call, self.give_up, self.finish = saga.dispatch, saga.give_up, saga.finish


def _step(tool: str, args: Mapping[str, Any], name: str) -> Step:
    return _TOOLS[tool]._replace(name=name, args=lambda _: dict(args))


def _is_same(entry: Entry, step: Step) -> bool:
    return entry.step.operation == step.operation and entry.args == step.args({})


# The bugs ---------------------------------------------------------------------------------------------------


class KeyPerCallId(Dispatcher):
    """Treats each call id as a new intent, even if it repeats a call with an unknown outcome."""

    def find_unconfirmed(self, _tool: str, _args: dict[str, Any]) -> Entry | None:
        """Never recognize a repeat."""
        return None


class ReportsUnknownAsFailed(Dispatcher):
    """Reports an unknown outcome to the agent as "failed"."""

    def reply_for(self, entry: Entry) -> ToolReply:
        """Report anything but a success as a failure."""
        return ToolReply("ok" if entry.state == "done" else "failed", entry.response, entry.error)


class CompensatesAndContinues(Dispatcher):
    """Compensates after each failed call without clearing its stack, and lets the agent continue."""

    def dispatch(self, tool: str, args: dict[str, Any], call_id: str) -> ToolReply:
        """Handle a tool call, and undo all steps if it fails."""
        reply = super().dispatch(tool, args, call_id)
        if reply.outcome != "ok":
            for entry in self.to_undo():
                self.undo_call(entry)
        return reply


class PopsOnFailure(Dispatcher):
    """Pops its undo stack when a call is rejected, although that call was never pushed."""

    def do(self, step: Step) -> bool:
        """Run a step. If it is rejected, forget the last successful one."""
        done = super().do(step)
        if self.entries[step.name].state == "refused":
            succeeded = [entry for entry in self.entries.values() if entry.state == "done"]
            if succeeded:
                succeeded[-1].state = "refused"
        return done


class IgnoresPivot(Dispatcher):
    """Allows the mail at any point, and still compensates after it."""

    def refusal(self, _tool: str) -> str:
        """Allow every call while the saga is running."""
        return "" if self.status == "running" else f"the saga is {self.status}"

    def abort(self) -> str:
        """Compensate without checking for the pivot."""
        self.enter("aborting")
        return self.compensate()

    def to_undo(self) -> list[Entry]:
        """Skip the mail, which has no undo."""
        return [entry for entry in super().to_undo() if not entry.step.pivot]


class ForgetsStepsOnRestart(Dispatcher):
    """After a restart, forgets the steps that the agent does not repeat."""

    def load(self) -> None:
        """Keep the status, and wait for the agent to name the steps."""
        super().load()
        self.entries.clear()


class ReordersResults:
    """Returns the results of parallel calls in completion order, with failures last."""

    def __init__(self, saga: AsyncSaga) -> None:
        self._saga = saga

    async def call(self, tool: str, args: dict[str, Any], call_id: str) -> ToolResult:
        """Make one call."""
        return await self._saga.call(tool, args, call_id)

    async def call_all(self, calls: Any) -> list[ToolResult]:
        """Make the calls of a turn, and reorder their results."""
        results = await self._saga.call_all(calls)
        return sorted(results, key=lambda result: result.outcome != "ok")

    async def give_up(self) -> Any:
        """Compensate the saga."""
        return await self._saga.give_up()

    async def finish(self) -> Any:
        """Complete the saga."""
        return await self._saga.finish()


# As scenarios -----------------------------------------------------------------------------------------------

_BOOK = {"debit": "receivables", "credit": "sales", "amount": 250000, "reference": "4921"}
_AGENT = Script(
    "customer, booking, mail",
    (
        ToolCall("customer", {"name": "Kim", "email": "kim@example.test", "reference": "4921"}, "call_1"),
        ToolCall("book", _BOOK, "call_2"),
        ToolCall("mail", {"to": "kim@example.test", "subject": "Order 4921", "body": "Ready."}, "call_3"),
    ),
)


def _scenario(name: str, story: str, saga_class: type[Dispatcher]) -> Scenario:
    journal: Journal = []

    def start(world: World) -> AgentInterface:
        journal.clear()
        set_up(world)
        return AgentInterface(saga_class(world, journal))

    def recover(world: World) -> AgentInterface:
        return AgentInterface(saga_class.resumed(world, journal))

    return Scenario(name, story, SYSTEMS, agent=start, recover=recover, scripts=(_AGENT,))


def _reordering_scenario(name: str, story: str) -> Scenario:
    def start(world: World) -> ReordersResults:
        world.billing.add_customer("cus_7", email="kim@example.test")
        world.ledger.add_account("goodwill", kind="expense")
        world.ledger.add_account("receivables")
        return ReordersResults(on_runtime.start(world))

    turn = (
        ToolCall("issue_credit", {"customer": "cus_7", "amount": 2000}, "call_1"),
        ToolCall("book", {"amount": 2000}, "call_2"),
    )
    return Scenario(name, story, SYSTEMS, agent=start, scripts=(Script("two at once", (turn,)),))


def _plant(name: str, bug: str, story: str, saga_class: type[Dispatcher], *expect: str) -> Planted:
    return Planted(name, bug, story, _scenario(name, story, saga_class), expect, faults=2)


_CONTROL_STORY = "A correct dispatcher: no decision of the agent causes harm."
_REORDERED_STORY = "The results of one turn are returned in the order of completion."

DECIDING = (
    _plant("A01", "unsafe-retry", "A call that is requested again with a new id is treated as a new call.",
           KeyPerCallId, "applied-once", "one-key-per-intent"),
    _plant("A02", "wrong-tool-result", "An unknown outcome is reported to the agent as 'failed'.",
           ReportsUnknownAsFailed, "truthful-to-agent", "applied-once"),
    _plant("A03", "double-undo",
           "Everything is compensated when a call fails, and again when the next one does.",
           CompensatesAndContinues, "undone-once", "truthful-claim", "completed-is-complete",
           "no-forward-in-unwind", "empty-undo-succeeds", "full-picture"),
    _plant("A04", "skipped-undo", "A rejected call pops the previous step off the undo stack.",
           PopsOnFailure, "no-silent-residue", "compensated-is-clean"),
    _plant("A05", "ignored-pivot", "A mail is sent in the middle, and the steps before it are compensated.",
           IgnoresPivot, "no-unwind-past-pivot", "ambiguous-pivot-is-pivot"),
    _plant("A06", "recovery",
           "After a restart the agent changes its plan, and its earlier effects are forgotten.",
           ForgetsStepsOnRestart, "nothing-forgotten", "no-silent-residue", "compensated-is-clean"),
    Planted("A07", "wrong-tool-result", _REORDERED_STORY, _reordering_scenario("A07", _REORDERED_STORY),
            ("truthful-to-agent",), 2),
    Planted("A00", "control", _CONTROL_STORY, _scenario("A00", _CONTROL_STORY, Dispatcher), faults=2),
)  # fmt: skip
"""For an `AgentMachine`, which generates the decisions. `agent_scripts.py` adds scripts for the explorer."""
