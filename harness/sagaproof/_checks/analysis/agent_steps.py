"""Relate an agent's tool calls to the calls that they caused and the results that it received."""

import re
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from sagaproof._checks.analysis.crash import has_died
from sagaproof._model.event import Died, GaveUp, Restarted, ToolRequested, ToolReturned
from sagaproof._model.history import Arrival, Call, History, once_per_history
from sagaproof._model.mentions import mentions, mentions_call_id
from sagaproof._model.point import Phase
from sagaproof._model.tool_calls import possible_makers

_URL: Final = re.compile(r"\S*/\S+")


def can_roll_back(history: History) -> bool:
    """Return whether the agent had a `give_up` at each of its tool calls."""
    return all(request.can_roll_back for request in history.of(ToolRequested))


def said_to_model(result: object) -> str:
    """Return the text of a tool's error without its URLs, which nobody reads as a record of an object."""
    return _URL.sub("", result.text) if isinstance(result, ToolReturned) else ""


def got_over(history: History) -> frozenset[int]:
    """Return the positions of failed calls in steps that succeeded anyway, or that the agent tolerated.

    None of them caused the ending. If the steps of a turn overlap, this must hold for all of them.
    """
    failed = [
        arrival.told_position
        for call in history.calls
        for arrival in call.arrivals
        if arrival.told is not None and not arrival.told.ok
    ]
    steps = list(_steps(history)) if failed else []
    around = {at: [over for began, ended, over in steps if began < at < ended] for at in failed}
    return frozenset(at for at, over in around.items() if over and all(over))


def _steps(history: History) -> Iterator[tuple[int, int, bool]]:
    """Yield the start and end of each step, and whether the agent continued after it."""
    tolerant = {call.call_id for call in history.script.every_call() if call.tolerates}
    requested: dict[int, tuple[int, str]] = {}
    for at, event in enumerate(history.events):
        if isinstance(event, ToolRequested):
            requested[event.step] = (at, event.call_id)
        elif isinstance(event, Died | Restarted):
            requested.clear()
        elif isinstance(event, ToolReturned) and event.step in requested:
            began, call_id = requested.pop(event.step)
            yield began, at, event.outcome == "ok" or call_id in tolerant


def steps_without_result(history: History) -> list[ToolStep]:
    """Return the steps whose result the agent never received, so that it may take their work for done.

    A crash leaves a step without a result. So does "unknown", if the agent finishes without giving up or
    makes different calls after a restart.
    """
    nothing = {""} if history.restarted else set()
    if GaveUp not in history.kinds or (history.restarted and history.decided_otherwise):
        nothing.add("unknown")
    return [
        step for step in steps_of(history) if all(request.outcome in nothing for request in step.requests)
    ]


def meant_again(history: History) -> frozenset[int]:
    """Return the calls for requests that the agent repeated with a new id, knowing that they had succeeded.

    Only requests that the fault-free run lacks are included: it continues differently after a restart, and
    omits a failed step. Each request accounts for one call.
    """
    if not history.asked_at:
        return frozenset()
    steps = steps_of(history)
    usual = steps_of(history.twin or history)
    again = [step for step in steps if _is_beyond(history, steps, usual, step)]
    if history.decided_otherwise:
        died = next(at for at, event in enumerate(history.events) if isinstance(event, Died | Restarted))
        again += (step for step in steps if step.requests[0].since > died and _had_succeeded(steps, step))
    of_others = {call.index for step in steps if all(step is not one for one in again) for call in step.calls}
    own = ([call.index for call in step.calls if call.index not in of_others] for step in again)
    return frozenset(calls[0] for calls in own if calls)


def _is_beyond(history: History, steps: list[ToolStep], usual: list[ToolStep], again: ToolStep) -> bool:
    """Return whether this request had already succeeded as often as the fault-free run makes it."""
    since = again.requests[0].since
    granted = sum(
        any(
            request.outcome == "ok" and request.until < since and not has_died(history, request.until, since)
            for request in step.requests
        )
        for step in steps
        if (step.tool, step.args) == (again.tool, again.args)
    )
    return granted >= sum((step.tool, step.args) == (again.tool, again.args) for step in usual) > 0


def _had_succeeded(steps: list[ToolStep], again: ToolStep) -> bool:
    return any(
        step.tool == again.tool
        and step.args == again.args
        and any(
            request.outcome == "ok" and request.until < again.requests[0].since for request in step.requests
        )
        for step in steps
        if step is not again
    )


_KINDS: Final = frozenset({ToolRequested, ToolReturned, Died, Restarted})


@dataclass(slots=True)
class StepRequest:
    """One request of a step. `until` is the position of its result, or of the crash."""

    since: int
    until: int
    outcome: str = ""
    is_inferred: bool = False


@dataclass(slots=True)
class ToolStep:
    """A step with its requests (several after a restart) and its forward writes.

    `shared` are calls that another step made too, so that their effects cannot be attributed.
    """

    tool: str
    call_id: str
    args: Mapping[str, Any] = field(default_factory=dict)
    requests: list[StepRequest] = field(default_factory=list)
    calls: list[Call] = field(default_factory=list)
    shared: set[int] = field(default_factory=set)

    @property
    def name(self) -> str:
        """The tool and its call id, for findings."""
        return f"{self.tool} ({self.call_id})" if self.call_id else self.tool

    def is_named_in(self, words: frozenset[str]) -> bool:
        """Return whether the words identify this step: by its call id, or by its tool if it has none."""
        return mentions_call_id(words, self.call_id) if self.call_id else mentions(words, self.tool)

    def is_at_work(self, at: int) -> bool:
        """Return whether the step was pending at this position."""
        return any(request.since < at < request.until for request in self.requests)


@once_per_history
def steps_of(history: History) -> list[ToolStep]:
    """Return the steps in the order of their first requests."""
    steps = _requested_steps(history)
    makers: dict[int, list[ToolStep]] = {}
    for call in history.calls:
        if not call.operation.writes or call.operation.escalates or call.phase is not Phase.FORWARD:
            continue
        for arrival in call.arrivals:
            step = _maker(steps, arrival)
            known = makers.setdefault(call.index, [])
            if step is not None and not any(other is step for other in known):
                known.append(step)
                step.calls.append(call)
    for index, shared_by in makers.items():
        if len(shared_by) > 1:
            for step in shared_by:
                step.shared.add(index)
    return steps


def step_of(steps: list[ToolStep], call: Call) -> ToolStep | None:
    """Return the step that made a call of any kind. Of parallel steps that may have, return the first."""
    known = (step for step in steps if call in step.calls)
    pending = _possible_makers(steps, call.arrivals[0])
    return next(known, None) or next(iter(pending), None)


def _requested_steps(history: History) -> list[ToolStep]:
    steps: dict[Hashable, ToolStep] = {}
    waiting: dict[int, StepRequest] = {}
    for at, event in enumerate(history.events):
        if event.__class__ not in _KINDS:
            continue
        if isinstance(event, ToolRequested):
            who = (event.call_id or event.step, event.tool, repr(event.args))
            waiting[event.step] = StepRequest(at, len(history.events))
            step = steps.setdefault(who, ToolStep(event.tool, event.call_id, event.args))
            step.requests.append(waiting[event.step])
        elif isinstance(event, ToolReturned):
            request = waiting.pop(event.step, None)
            if request is not None:  # otherwise the process had died, and the agent received nothing
                request.until, request.outcome, request.is_inferred = at, event.outcome, event.is_inferred
        elif isinstance(event, Died | Restarted):
            for left in waiting.values():
                left.until = at
            waiting.clear()
    return list(steps.values())


def _maker(steps: list[ToolStep], arrival: Arrival) -> ToolStep | None:
    """Return the step that made an attempt, if only one can have."""
    working = _possible_makers(steps, arrival)
    return working[0] if len(working) == 1 else None


def _possible_makers(steps: list[ToolStep], arrival: Arrival) -> Sequence[ToolStep]:
    pending = [step for step in steps if step.is_at_work(arrival.position)]
    return possible_makers(pending, arrival.called.key, arrival.called.tool)


def failed_step_of(steps: list[ToolStep], call: Call) -> ToolStep | None:
    """Return a step that may have made a call, and that did not report success."""
    makers = _possible_makers(steps, call.arrivals[0])
    return next((step for step in makers if step.requests[-1].outcome != "ok"), None)


def is_of_failed_tool(history: History, undo: Call) -> bool:
    """Return whether a tool call undid a write of its own, and then told the model that it had failed."""
    if not history.asked_at or undo.undoes is None or undo.undoes.call is None:
        return False
    began = history.calls[undo.undoes.call].started
    requests = (request for step in steps_of(history) for request in step.requests)
    return any(
        request.since < began < undo.started < request.until and request.outcome in {"failed", "unknown"}
        for request in requests
    )


def is_after_the_end(history: History, call: Call) -> bool:
    """Return whether the agent requested a call after its saga had ended."""
    return history.script_ended_at < call.started < history.ended_at
