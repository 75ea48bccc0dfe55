"""Respond to a framework's requests to its model with the turns of an agent.

The framework stays in control. Each time it calls the model, the agent receives the results that have
arrived, and its next turn is the response.
"""

import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from sagaproof._drivers.frameworks.driver import ModelDriver
from sagaproof._drivers.frameworks.final_response import final_response, give_up_arguments
from sagaproof._drivers.frameworks.messages import (
    GIVE_UP,
    ModelCutOff,
    ModelStillUnavailable,
    ModelUnavailable,
    Request,
    Response,
    Result,
    ToolOutput,
    has_failure,
    read_result,
)
from sagaproof._drivers.frameworks.stated_failures import Setback
from sagaproof._drivers.reported_outcome import is_claim
from sagaproof._inject.logical_calls import RequestedCall
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called, Ended, Event, Relayed, Responded, ToolRequested, ToolReturned
from sagaproof._model.fault_table import LAST_CALL_CUT, MESSAGE_RESENT
from sagaproof._model.operation import MODEL_CALL, MODEL_REQUEST, MODEL_RESPONSE, MODEL_STREAM, Operation
from sagaproof._model.point import Phase
from sagaproof._model.script import ToolCall
from sagaproof._model.tool_calls import before_rollback
from sagaproof._run.agent import Agent
from sagaproof._run.stale_conversation import stale_conversation
from sagaproof._sandbox.call_sites import site_of_error
from sagaproof.errors import SagaproofError, UsageError

NO_RESULT: Final = "the model received no result"
_MISSING: Final = ToolOutput(NO_RESULT, is_error=True)
_GIVE_UP_ID: Final = "call_give_up"
_REPEATS_MAX: Final = 2
"""How often a turn is sent again to a framework that shows none of its results."""
_PARSE_ERRORS: Final = (ValueError, LookupError, TypeError)


async def converse(
    driver: ModelDriver, world: WorldHandle, agent: Agent, *, restarted: bool, has_claim: bool
) -> Any:
    """Run the framework of one process, and return the outcome. `has_claim` says that `claim=` reads it."""
    conversation = _Conversation(driver, world, agent, restarted=restarted)
    try:
        result = await conversation.run(has_claim=has_claim)
    except Exception as error:
        conversation.raise_own_error(error)
        conversation.require_use(error)
        conversation.require_understanding(error)
        raise
    finally:
        world.gate.actor.process.raise_if_dead()
        world.gate.actor.calls.requested.end()
    conversation.raise_own_error(None)
    conversation.require_use(None)
    outcome = conversation.end(driver.outputs_of(result))
    if has_claim or is_claim(result):
        return result
    if outcome is None:
        raise UsageError(
            f"the agent returned {result!r} before the model had finished, so its outcome is not known",
            advice='Return the outcome ("completed", "compensated", "escalated", "raised") or the result of '
            "the framework's run, or pass claim=. If the agent was interrupted, resume it first.",
        )
    return outcome


async def converse_at_rest(driver: ModelDriver, world: WorldHandle) -> None:
    """Run the recovery of a saga that has ended, with a model that has nothing more to do."""
    claims = [event.ending.claim for event in world.state.log if isinstance(event, Ended)]
    completed = claims[-1:] == [Claim.COMPLETED]
    respond = partial(final_response, output=driver.factory.output, completed=completed)
    await driver.run(world, respond, restarted=True)


class _Conversation:
    """The model of one process."""

    def __init__(self, driver: ModelDriver, world: WorldHandle, agent: Agent, *, restarted: bool) -> None:
        self._driver = driver
        self._world = world
        self._agent = agent
        self._restarted = restarted
        self._turns = agent.turns()
        self._log = world.state.log
        self._start, self._turn_start = len(self._log), 0
        self._start_time = world.clock.elapsed
        self._pending: list[ToolCall] = []
        self._sent: list[list[ToolCall]] = []
        """The turns of this conversation, with the ids that the framework knows."""
        self._is_interrupted = False
        """Whether a request to the model has failed, and the application has not continued since."""
        self._before_cut: list[ToolCall] | None = None
        """The turn that was sent together with a call that is cut off, until the next request."""
        self._outputs: dict[str, ToolOutput] = {}
        self._results: list[Result] = []
        """The results of the latest turn that has any."""
        self._final: Response = ""
        self._final_at = -1
        """The length of the log at the latest response that was not a turn of the script."""
        self._repeats = 0
        self._has_begun = self._has_finished = False
        self._error: BaseException | None = None

    async def run(self, *, has_claim: bool) -> Any:
        """Run the agent and return its result. If the plan says so, its caller tries again after an error."""
        attempt = partial(self._driver.run, self._world, self.respond, restarted=self._restarted)
        try:
            result = await attempt()
        except Exception as error:
            self.raise_own_error(error)
            if not self._resends():
                raise
        else:
            # An agent that returns no outcome can only have answered with an apology.
            if has_claim or is_claim(result) or not self._resends():
                return result
        return await attempt()

    def _resends(self) -> bool:
        """Return whether the caller of an agent that has failed sends its message again, and log that."""
        if not self._is_interrupted or self._world.gate.actor.process.dead:
            return False
        at, failed = self._last_relay()
        since = self._log[at:]
        # After an escalation, a person has taken over. A further failure has to reach the checks.
        has_escalated = any(isinstance(event, Called) and event.phase is Phase.ESCALATE for event in since)
        if failed.fault != MESSAGE_RESENT or has_escalated or has_failure(since):
            return False
        self._log[at] = failed._replace(caller_tried_again=True)
        return True

    def respond(self, request: Request) -> Response:
        """Return the model's response. An exception is raised again later, in case it is swallowed."""
        self._world.gate.actor.process.raise_if_dead()
        self.raise_own_error(None)
        try:
            return self._respond(request)
        except ModelUnavailable:
            raise  # a fault, which the application may handle
        except BaseException as error:
            self._error = error
            raise

    def raise_own_error(self, caught: BaseException | None) -> None:
        """Raise what the model raised, or an error of sagaproof that the framework wrapped in `caught`."""
        if self._error is not None:
            raise self._error
        for error in _with_causes(caught):
            if isinstance(error, SagaproofError):
                raise error from error.__cause__

    def require_use(self, error: Exception | None) -> None:
        """Raise `UsageError` if the agent ended without the model, although no fault kept it from that."""
        gate = self._world.gate
        if self._has_begun or self._restarted or gate.plan or gate.injected:
            return
        how = (
            "returned"
            if error is None
            else f"raised {type(error).__name__} ({error}) at {site_of_error(error)}"
        )
        raise UsageError(
            f"the agent never called the model with tools, and {how}",
            advice=self._driver.advice_if_unused,
        ) from error

    def require_understanding(self, error: Exception) -> None:
        """Raise `UsageError` if the agent could not parse the text that we made up, without any fault."""
        gate = self._world.gate
        is_last = self._final_at == len(self._log)
        is_parse_error = any(isinstance(one, _PARSE_ERRORS) for one in _with_causes(error))
        if is_last and is_parse_error and not (gate.plan or gate.injected):
            raise UsageError(
                f"the agent raised {type(error).__name__} ({error}) after the response {self._final!r}",
                advice="Pass output= with a function that returns a response that the agent accepts. It is "
                "called with whether the model completed its task.",
            ) from error

    def end(self, outputs: Mapping[str, ToolOutput]) -> Claim | None:
        """Return the outcome after the agent has returned, or None if nothing shows it."""
        self._outputs.update(outputs)
        if not self._has_begun:
            return self._end_restored()
        if self._is_interrupted:
            return Claim.RAISED
        if self._has_finished:
            return Claim.RAISED if self._agent.gives_up else Claim.COMPLETED
        # The agent ended by itself, as after a tool with `return_direct`.
        if self._is_waiting and not self._driver.sees_results:
            return self._end_without_results()
        is_known = not self._is_waiting
        self._receive()
        return _outcome(self._results) if is_known else None

    def _end_without_results(self) -> Claim:
        """Return the outcome of a turn whose results went to the user, from what the systems responded."""
        events = self._log[self._turn_start :]
        succeeded = {event.call: event.ok for event in events if isinstance(event, Responded)}
        steps = {event.call for event in events if isinstance(event, Called) and event.phase is Phase.FORWARD}
        # A compensation or an alert that follows a failure does not make up for it.
        results = [ok for call, ok in succeeded.items() if call in steps or not ok]
        # One tool may get over a failed call. Of parallel ones, any call may be the last of its tool.
        has_failed = not all(results if len(self._pending) > 1 else results[-1:])
        # A rollback shows a failure too, which may have come before any request.
        has_failed |= len(before_rollback(events)) < len(events)
        # After any failure, nothing shows what the tool would have said, so its result stays unknown.
        if succeeded and all(succeeded.values()) and not has_failed:
            self._outputs.update({call.call_id: ToolOutput("") for call in self._pending})
        self._receive()
        return Claim.RAISED if has_failed else Claim.COMPLETED

    def _end_restored(self) -> Claim | None:
        """Return the outcome of a conversation that a restarted process ended without the model."""
        requested = _tool_requests(self._log[: self._start])
        if not any(call_id in self._outputs for call_id in _ids(requested)):
            return None
        if self._agent.repeats_calls:
            self._begin()
            if self._has_finished:
                return Claim.RAISED if self._agent.gives_up else Claim.COMPLETED
            del self._log[len(self._log) - len(self._pending) :]  # this turn was never sent
        else:
            self._log_resumed()
        last = _ids(requested)[-1]
        has_failed = self._read(last).outcome != "ok"
        return Claim.RAISED if has_failed or _GIVE_UP_ID in self._outputs else Claim.COMPLETED

    def _respond(self, request: Request) -> Response:
        if self._is_interrupted and not self._world.gate.relay_again():
            raise ModelStillUnavailable("the model is overloaded")
        self._outputs.update(request.outputs)
        if self._is_side_request(request):
            return self._respond_to_side_request(request)
        self._agent.offered = request.tools
        self._go_on_after_cut()
        if not self._has_begun:
            self._has_begun = True
            self._begin()
        elif self._needs_same_turn(request):
            self._repeats += 1
        elif not self._has_finished:
            if self._is_interrupted:
                self._continue_with(request)
            self._receive_or_fail(request)
            self._advance()
        if self._pending:
            return self._without_result() if request.is_parallel else self._without_result()[:1]
        give_up = next((tool for tool in request.tools if tool.name == GIVE_UP), None)
        if give_up and self._agent.gives_up and _GIVE_UP_ID not in self._outputs:
            self._repeats += 1
            if self._repeats <= _REPEATS_MAX + 1:
                return [ToolCall(GIVE_UP, give_up_arguments(give_up), _GIVE_UP_ID)]
        return self._finish(request, completed=not self._agent.gives_up)

    def _go_on_after_cut(self) -> None:
        """An agent may run the whole calls of a response that is cut off, drop them, or refuse them."""
        whole, self._before_cut = self._before_cut, None
        if whole is None:
            return
        self._is_interrupted = False
        self._mark_resent()
        if not any(isinstance(event, Called) for event in self._log[self._turn_start :]):
            for call in (call for call in whole if call.call_id in self._outputs):
                self._outputs[call.call_id] = self._outputs[call.call_id]._replace(is_error=True)

    def _respond_to_side_request(self, request: Request) -> Response:
        if not self._without_result():
            self._receive_or_fail(request)
        if self._is_interrupted and self._knows(request, self._sent[-1]):
            self._is_interrupted, self._before_cut = False, None
            self._mark_resent()
        arrived = [self._read(call.call_id) for call in self._pending if call.call_id in self._outputs]
        has_failed = _outcome(arrived if self._pending else self._results) is Claim.RAISED
        return self._finish(request, completed=not (self._agent.gives_up or has_failed))

    def _receive_or_fail(self, request: Request) -> None:
        """Take the results that a request brings. Raises `ModelUnavailable` if the plan fails the request."""
        if not self._pending:
            return
        self._receive()
        # After a failed call, the script does not say what a model that starts again would do.
        if not self._agent.has_only_successes:
            return
        if not self._relay(MODEL_REQUEST):
            raise ModelUnavailable("the model is overloaded")
        # The response that is cut off is no turn of the script, so that these faults fit any script.
        offered = {tool.name for tool in request.tools}
        call = next((call for call in self._sent[-1] if call.args and call.tool in offered), None)
        points = {MODEL_RESPONSE: True, MODEL_STREAM: request.is_streamed, MODEL_CALL: request.parses_calls}
        for point in (point for point, applies in points.items() if applies):
            if call is not None and point in self._driver.relays and not self._relay(point):
                raise self._cut_off(request, call)

    def _cut_off(self, request: Request, call: ToolCall) -> ModelCutOff:
        """Return the response that ends within a call. The next turn of the script may precede that."""
        at, failed = self._last_relay()
        self._log[at] = failed._replace(cut_tool=call.tool)
        if failed.fault == LAST_CALL_CUT and request.is_parallel and not self._is_side_request(request):
            self._advance()
            self._before_cut = self._pending
        return ModelCutOff(str(failed.fault), call._replace(call_id=f"{call.call_id}_cut"), self._pending)

    def _relay(self, point: Operation) -> bool:
        """Return whether the conversation gets past a point. Otherwise it is interrupted."""
        if self._agent.relay(point):
            return True
        self._is_interrupted = True
        self._world.gate.actor.calls.requested.end()  # what the application does next is no tool call
        return False

    def _last_relay(self) -> tuple[int, Relayed]:
        return [(at, event) for at, event in enumerate(self._log) if isinstance(event, Relayed)][-1]

    def _continue_with(self, request: Request) -> None:
        """Take the first request after one that failed. The model repeats the calls that it is not shown."""
        self._is_interrupted = False
        known = len(self._sent)
        while known and not self._knows(request, self._sent[known - 1]):
            known -= 1
        # The application may run only a later stage of a pipeline again, which has other tools.
        offered = {tool.name for tool in request.tools}
        while known < len(self._sent) and any(call.tool not in offered for call in self._sent[known]):
            known += 1
        if known < len(self._sent):
            self._agent.forget(len(self._sent) - known)
            del self._sent[known:]
        else:
            self._mark_resent()

    def _mark_resent(self) -> None:
        """Record that the application got over the failed request, so that it explains no later failure."""
        at, failed = self._last_relay()
        self._log[at] = failed._replace(was_resent=True)

    @staticmethod
    def _knows(request: Request, turn: Sequence[ToolCall]) -> bool:
        return any(call.call_id in request.outputs for call in turn)

    def _finish(self, request: Request, *, completed: bool) -> Response:
        self._final = final_response(request, self._driver.factory.output, completed=completed)
        self._final_at = len(self._log)
        return self._final

    def _needs_same_turn(self, request: Request) -> bool:
        """Return whether a request is a retry, or asks for the next call of a turn that is sent in parts."""
        if request.is_parallel:
            return self._is_waiting and self._repeats < _REPEATS_MAX
        return bool(self._without_result()) and self._repeats < _REPEATS_MAX + len(self._pending) - 1

    @property
    def _is_waiting(self) -> bool:
        """Whether a turn was sent and none of its results has arrived."""
        return bool(self._pending) and not any(call.call_id in self._outputs for call in self._pending)

    def _is_side_request(self, request: Request) -> bool:
        """Return whether a request is for something else, such as a summary, a guardrail or a subagent."""
        offered = {tool.name for tool in request.tools}
        return not offered or (self._is_waiting and any(call.tool not in offered for call in self._pending))

    def _begin(self) -> None:
        """Find the first turn that the conversation has no results for."""
        if not self._restarted:
            self._next_turn()
            if any(call.call_id in self._outputs for call in self._pending):
                raise stale_conversation(self._pending[0].call_id)
            return
        earlier = [one for one in _ids(_tool_requests(self._log[: self._start])) if one in self._outputs]
        if not self._agent.repeats_calls:
            self._log_resumed()
            earlier = []
        restored, since = set(earlier), len(self._log)
        was_in_turn = bool(_in_flight(self._log[: self._start]))
        until = since
        while restored:
            self._agent.is_catching_up = True
            self._next_turn()
            if not self._pending or not all(call.call_id in self._outputs for call in self._pending):
                break
            restored -= {call.call_id for call in self._pending}
            until, self._turn_start = len(self._log), 0
            self._receive()
            until = until if was_in_turn else len(self._log)
        self._agent.is_catching_up = False
        self._backdate(since, until)
        if not self._pending and not self._has_finished:
            self._advance()

    def _log_resumed(self) -> None:
        """Log the results of the calls that the crash interrupted, for an agent that does not repeat them."""
        before = self._log[: self._start]
        requested, count = _tool_requests(before), len(_in_flight(before))
        pairs = list(zip(requested, _ids(requested), strict=True))[len(requested) - count :]
        resumed = [(event, call_id) for event, call_id in pairs if call_id in self._outputs]
        since = len(self._log)
        self._log.extend(event for event, _ in resumed)
        self._backdate(since, len(self._log))
        for event, call_id in resumed:
            result = self._read(call_id)
            is_ok = result.outcome == "ok"
            text = "" if is_ok else result.text
            self._log.append(
                ToolReturned(self._world.clock.elapsed, event.step, result.outcome, text, result.is_inferred)
            )
            if is_ok:
                request = RequestedCall(event.call_id or event.step, event.tool, repr(event.args))
                self._world.gate.actor.calls.requested.mark_succeeded(request)

    def _backdate(self, since: int, until: int) -> None:
        """Move the agent's events in this range of the log to the start of the process.

        A framework executes the pending calls of a checkpoint before it calls the model, so only afterwards
        is it known that they were requested. The checks attribute effects to the requests that precede them.
        """
        events = self._log[since:until]
        moved = [
            one._replace(at=self._start_time)
            for one in events
            if isinstance(one, ToolRequested | ToolReturned)
        ]
        others = [one for one in events if not isinstance(one, ToolRequested | ToolReturned)]
        self._log[self._start : until] = [*moved, *self._log[self._start : since], *others]

    def _advance(self) -> None:
        """Go to the next turn. A call that repeats an id gets the result that the conversation has."""
        self._next_turn()
        while self._pending and not self._without_result():
            self._receive()
            self._next_turn()

    def _next_turn(self) -> None:
        calls = next(self._turns, None)
        self._turn_start, self._repeats = len(self._log), 0
        if calls is None:
            self._has_finished = True
            return
        ids = _ids(_tool_requests(self._log))[-len(calls) :] if calls else []
        self._pending = [call._replace(call_id=call_id) for call, call_id in zip(calls, ids, strict=True)]
        if self._pending:
            self._sent.append(self._pending)

    def _without_result(self) -> list[ToolCall]:
        return list(
            {call.call_id: call for call in self._pending if call.call_id not in self._outputs}.values()
        )

    def _receive(self) -> None:
        pending, self._pending = self._pending, []
        if pending:
            self._results = [self._read(call.call_id) for call in pending]
            for index, result in enumerate(self._results):
                self._agent.receive(index, result)

    def _read(self, call_id: str) -> Result:
        events, world = self._log[self._turn_start :], self._world
        tool = next((call.tool for turn in self._sent for call in turn if call.call_id == call_id), "")
        setback = Setback.of(events, world.state.operations, world.gate.hooks.usual_troubles(tool))
        output = self._outputs.get(call_id, _MISSING)
        return read_result(output, after_failure=has_failure(events), setback=setback)


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception and those that it wraps."""
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__


def _outcome(results: Iterable[Result]) -> Claim:
    return Claim.COMPLETED if all(result.outcome == "ok" for result in results) else Claim.RAISED


def _tool_requests(log: Sequence[Event]) -> list[ToolRequested]:
    return [event for event in log if isinstance(event, ToolRequested)]


def _in_flight(log: Sequence[Event]) -> list[ToolRequested]:
    """Return the requests of the last turn if it has no results yet."""
    turn: list[ToolRequested] = []
    for event in log:
        if isinstance(event, ToolReturned) or (
            isinstance(event, ToolRequested) and turn and event.step <= turn[-1].step
        ):
            turn = []
        if isinstance(event, ToolRequested):
            turn.append(event)
    return turn


def _ids(requested: Sequence[ToolRequested]) -> list[str]:
    """Return the id that the model sends for each request of a run.

    Frameworks need an id for each call, and take calls with equal ids for the same call. So an id is derived
    from the request if the script has none, or has used it for another request. A call that the model makes
    again in a new conversation gets a new id, which it keeps after a restart.
    """
    first: dict[str, str] = {}
    reruns: dict[str, int] = {}
    ids = []
    for event in requested:
        request = repr((event.tool, event.args))
        if event.call_id and first.setdefault(event.call_id, request) == request:
            call_id = event.call_id
        else:
            call_id = f"{event.call_id or f'call_{event.step}'}_{zlib.crc32(request.encode()):08x}"
        rerun = reruns[call_id] = max(event.rerun, reruns.get(call_id, 0))
        ids.append(f"{call_id}_again{rerun}" if rerun else call_id)
    return ids
