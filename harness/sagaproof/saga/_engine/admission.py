"""Admit a call: validate it, detect repeats, apply the pivot rules and journal its intent."""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from typing import Any

from sagaproof.saga._engine.access import checkpoint
from sagaproof.saga._engine.approval import approval_fields, require_approval
from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import Core, describe_error, json_copy
from sagaproof.saga._engine.delivery import lost_results
from sagaproof.saga._engine.order import must_be_sent_anew, record_repeated_id
from sagaproof.saga._engine.pivot import Objection, pivot_refusal, unsettled_reason
from sagaproof.saga._engine.unsent import PATCH, possible_retries
from sagaproof.saga._journal.keys import UNDO_SUFFIX, id_problem, key_of_read, keys_of_write
from sagaproof.saga._journal.spent_keys import SpentKey, is_remembered, retired_keys
from sagaproof.saga._journal.state import StepState, UndoState
from sagaproof.saga._tools.result import Outcome, Result, refused
from sagaproof.saga._tools.schema import BadArguments
from sagaproof.saga._tools.serialization import holds_secret, serialize_response
from sagaproof.saga.journal import NotJson
from sagaproof.saga.tool import EffectClass, Tool


@dataclass(slots=True)
class AdmittedCall:
    """A call that may be sent. A read has no step; a resumed call may have been sent before.

    An overtaken call only settles its step. If it succeeds, the request is admitted again.
    """

    tool: Tool
    kwargs: dict[str, Any]
    step: StepState | None = None
    is_resumed: bool = False
    is_overtaken: bool = False
    read_key: str = ""
    read_id: str = ""


def recorded_result(step: StepState) -> Result:
    """Return the result of a step, based only on what the journal records."""
    outcome = step.outcome or Outcome.UNKNOWN
    error = step.error or (None if outcome is Outcome.OK else "no response was recorded")
    return Result(outcome, step.response, error)


async def match_call_id(
    core: Core,
    call_id: str,
    tool: Tool,
    args: dict[str, Any],
    kwargs: dict[str, Any],
    *,
    is_generated: bool = False,
) -> AdmittedCall | Result | None:
    """Handle a call id that was used before, as by a restarted agent. Return None for a new id.

    A finished call returns its recorded result. A call that was interrupted by a crash is resumed: it is sent
    again with its key if the service deduplicates by key, and looked up otherwise.
    """
    step = core.state.step(call_id)
    if step is None:
        return None
    async with core.mutex:
        await checkpoint()
        if step.tool != tool.name or not tool.schema.is_same_call(step.args, args):
            return refused(
                f"call id {call_id!r} was used before, for {step.tool} with {step.args}. Use a unique id "
                "for each call"
            )
        if step.call_id in core.in_flight:
            return Result(Outcome.UNKNOWN, error=f"{tool.name} ({call_id}) is still in flight")
        if step.outcome is Outcome.OK and step.undo_state is UndoState.UNDONE:
            return refused(f"{tool.name} ({call_id}) was undone when saga {core.state.id!r} was given up")
        if not core.is_over:
            await record_repeated_id(core, step, is_generated=is_generated)
            await checkpoint()
        if step.outcome is not None or core.is_over:
            return recorded_result(step)
        core.in_flight.add(step.call_id)
        return AdmittedCall(tool, kwargs, step, is_resumed=True)


async def match_arguments(
    core: Core, call_id: str, tool: Tool, args: dict[str, Any], kwargs: dict[str, Any]
) -> AdmittedCall | Result | None:
    """Handle a call that repeats an earlier one under a new id. Return None if it is a new call.

    It is a repeat if the earlier call's outcome is unknown, or its success was never reported to the agent.
    The original key is kept, since a new one could cause a second effect. A partially applied call is not
    sent again unless it is convergent. See `order` for a repeat that follows another write.
    """
    if not core.state.unsettled and not core.unreported:
        return None
    async with core.mutex:
        if core.is_over:
            return None  # it began to end while this call waited
        for step in _unconfirmed_steps(core):
            if _is_same_turn(core, step.call_id, call_id) or not _is_same_call(core, step, tool, args):
                continue
            is_overtaken = must_be_sent_anew(core, step)
            if step.is_unsettled or not is_overtaken:
                break
        else:
            return None
        # A call that will be sent anew keeps its id free for that.
        await core.write(
            "note", {"call_id": step.call_id if is_overtaken else call_id, "same_as": step.call_id}
        )
        await checkpoint()
        if not step.is_unsettled or (step.partial and step.cls > EffectClass.CONVERGENT):
            return recorded_result(step)
        core.in_flight.add(step.call_id)
        return AdmittedCall(tool, kwargs, step, is_resumed=True, is_overtaken=is_overtaken)


def _unconfirmed_steps(core: Core) -> Iterator[StepState]:
    """Yield the steps whose outcome the agent may not know, except those undone or replaced."""
    yield from core.state.unsettled.values()
    for call_id in lost_results(core):
        step = core.state.steps[call_id]
        if step.undo_state is UndoState.NONE and not step.handled and not step.is_replaced:
            yield step


def _is_same_turn(core: Core, call_id: str, other_id: str) -> bool:
    """Return whether one model response made both calls, so that neither is a retry of the other."""
    origins = core.state.origins | core.origins
    message = origins.get(call_id, {}).get("message")
    return message is not None and message == origins.get(other_id, {}).get("message")


def _is_same_call(core: Core, step: StepState, tool: Tool, args: dict[str, Any]) -> bool:
    return (
        step.tool == tool.name
        and step.call_id not in core.in_flight
        and tool.schema.is_same_call(step.args, args)
    )


@dataclass(frozen=True, slots=True)
class Call:
    """A requested tool call, for `Saga.call_all`.

    Attributes:
        tool: The name of the tool.
        args: Its arguments.
        call_id: An id that is unique within the saga. Defaults to "call_1", "call_2" and so on.
    """

    tool: str
    args: Mapping[str, Any] = field(default_factory=dict)
    call_id: str | None = None


async def admit(core: Core, call: Call, call_id: str, *, alone: bool) -> AdmittedCall | Result:
    """Journal the intent of a call and return it, or return the result to give the agent instead.

    `alone` is true if no other write was requested in the same turn.
    """
    tool = core.config.tools.get(call.tool)
    if tool is None:
        known = ", ".join(sorted(core.config.tools))
        return refused(f"there is no tool {call.tool!r}. Use one of: {known}")
    try:
        kwargs, args = tool.schema.check(call.args, journalled=tool.cls is not EffectClass.READ)
    except BadArguments as error:
        return refused(f"{tool.name} was not called: {error}")
    if (problem := id_problem(call_id)) is not None:
        return refused(f"{tool.name} was not called: the call id {call_id!r} is invalid: {problem}")
    repeated = await match_call_id(core, call_id, tool, args, kwargs, is_generated=call.call_id is None)
    if repeated is not None:
        return repeated
    if tool.cls is EffectClass.READ:
        key = key_of_read(core.state.id, call_id, tool.name, args) if tool.takes_key else ""
        return _refuse_if_over(core) or AdmittedCall(tool, kwargs, read_key=key, read_id=call_id)
    return await _admit_write(core, AdmittedCall(tool, kwargs), args, call_id, alone=alone)


async def _admit_write(
    core: Core, admitted: AdmittedCall, args: dict[str, Any], call_id: str, *, alone: bool
) -> AdmittedCall | Result:
    tool = admitted.tool
    if refusal := _refuse_if_over(core) or _refuse_if_retried(core, tool, args, call_id):
        return refusal
    # Repeats come before the rules: a refusal says "not applied", which may be false for the earlier call.
    if repeated := await match_arguments(core, call_id, tool, args, admitted.kwargs):
        return repeated
    if refusal := await _refuse_if_in_doubt(core, tool, call_id):
        return refusal
    if refusal := await _refuse_by_rules(core, tool, args, call_id):
        return refusal
    if tool.cls is EffectClass.IRREVERSIBLE:
        authorized = await _authorize_irreversible(core, tool, args, call_id, alone=alone)
        if isinstance(authorized, Result):
            return authorized
        call_id = authorized
    return await _prepare(core, admitted, args, call_id)


async def _authorize_irreversible(
    core: Core, tool: Tool, args: dict[str, Any], call_id: str, *, alone: bool
) -> str | Result:
    """Return the id under which an irreversible call may be made now, or its refusal."""
    objection = await pivot_refusal(core, tool, args, alone=alone)
    if objection is not None:
        return await _record_refusal(core, tool, args, call_id, objection)
    return await require_approval(core, tool, args, call_id)


def _refuse_if_over(core: Core) -> Result | None:
    if not core.is_over:
        return None
    how = f"has ended ({core.state.status})" if core.state.status else "is ending"
    return refused(f"saga {core.state.id!r} {how} and accepts no more calls")


def _refuse_if_retried(core: Core, tool: Tool, args: dict[str, Any], call_id: str) -> Result | None:
    """Refuse a call again that was not sent when it was first made, and has been retried under another id."""
    later = (step for step in possible_retries(core.state, call_id) if step.tool == tool.name)
    retry = next((step for step in later if tool.schema.is_same_call(step.args, args)), None)
    if retry is None or not core.config.port.patched(PATCH):
        return None
    return refused(
        f"{tool.name} was not called: {call_id!r} was not sent when it was first requested, and was retried "
        f"as {retry.call_id!r}. Use that id to get the result, or a new id for a second call"
    )


async def _refuse_if_in_doubt(core: Core, tool: Tool, call_id: str) -> Result | None:
    """Refuse a write while the service may remember its key from a deleted run, with an unknown effect.

    The old key could return a charge that was refunded, and a new key could repeat one that was not.
    """
    if not tool.keyed or tool.cls is EffectClass.CONVERGENT:
        return None
    spent = await core.spent_keys()
    retired = retired_keys(spent)
    in_doubt = {key for key in retired if is_remembered(spent[key], tool, core.config.clock())}
    key, _ = keys_of_write(core.state.id, call_id, retired - in_doubt)
    if key not in in_doubt:
        return None
    return refused(
        f"{tool.name} was not called: a deleted run of saga {core.state.id!r} made this call, and it is "
        "unknown whether its effect remains. If this is a new request, use another saga id"
    )


async def _refuse_by_rules(core: Core, tool: Tool, args: dict[str, Any], call_id: str) -> Result | None:
    if over := _refuse_if_over(core):
        return over
    if call_id.endswith(UNDO_SUFFIX):
        return refused(
            f"{tool.name} was not called: {call_id!r} ends in {UNDO_SUFFIX}, which is reserved for the keys "
            "of undos. Use another call id"
        )
    pivot = core.state.pivot
    if pivot is None or tool.forward_only or not tool.cls.is_undone:
        return None
    text = (
        f"{tool.name} is not allowed after the irreversible call {pivot.tool} ({pivot.call_id}), which "
        "was or may have been applied, because the saga can no longer compensate it"
    )
    return await _record_refusal(core, tool, args, call_id, Objection("after-pivot", text))


async def _record_refusal(
    core: Core, tool: Tool, args: dict[str, Any], call_id: str, reason: Objection
) -> Result:
    pivot = core.state.pivot
    body: dict[str, Any] = {"call_id": call_id, "tool": tool.name, "args": args, "why": reason.why}
    body["pivot"] = None if pivot is None else pivot.call_id
    if not any(note.matches(body) for note in core.state.notes):  # a resumed agent repeats its calls
        await core.write("note", {**body, "text": reason.text})
    return refused(reason.text)


async def _prepare(
    core: Core, admitted: AdmittedCall, args: dict[str, Any], call_id: str
) -> AdmittedCall | Result:
    """Run the `before` hook, then journal the intent, so that a later crash leaves a record."""
    tool = admitted.tool
    before, refusal = await read_before(core, tool, args)
    if refusal is not None:
        return refusal
    async with core.mutex:
        await checkpoint()
        # Another thread or task may have written since the rules were checked.
        if repeated := await match_call_id(core, call_id, tool, args, admitted.kwargs):
            return repeated
        if refusal := await _refuse_by_rules(core, tool, args, call_id):
            return refusal
        if tool.cls is EffectClass.IRREVERSIBLE and (reason := unsettled_reason(core)):
            return await _record_refusal(core, tool, args, call_id, reason)
        return await write_intent(
            core, admitted, args, call_id, before=before, more=approval_fields(core, call_id)
        )


async def read_before(core: Core, tool: Tool, args: dict[str, Any]) -> tuple[Any, Result | None]:
    """Run the tool's `before` hook. Return its value, or a refusal of the call if it fails."""
    if tool.before is None:
        return None, None
    attempt = partial(core.config.port.call, tool.before, json_copy(args))
    read = await core.run(
        Attempts(attempt, tool.retry, core.forward_classifier(tool), core.config.clock), "before", tool.name
    )
    if read.error is not None:
        return None, refused(
            f"{tool.name} was not called: its `before` function failed: {describe_error(read.error)}"
        )
    value, _, lost = serialize_response(read.response)
    if lost or holds_secret(read.response):
        why = lost or "it holds a secret type, which would be journalled as asterisks"
        return None, refused(
            f"{tool.name} was not called: the result of its `before` function is not JSON: {why}"
        )
    return value, None


async def write_intent(
    core: Core,
    admitted: AdmittedCall,
    args: dict[str, Any],
    call_id: str,
    *,
    before: Any,
    more: dict[str, Any],
) -> AdmittedCall | Result:
    """Journal the intent of a call, with the extra fields `more`, and mark it as in flight."""
    tool = admitted.tool
    spent = await core.spent_keys()
    key, undo_key = keys_of_write(core.state.id, call_id, retired_keys(spent))
    if "approval" in more:  # use the key that was approved
        key = core.state.questions[more["approval"]].package["question"]["key"]
    body: dict[str, Any] = {
        "call_id": call_id,
        "tool": tool.name,
        "cls": int(tool.cls),
        "args": args,
        "key": key,
        "before": before,
        "undo": {"name": tool.named("undo"), "key": undo_key},
        "at": core.config.clock(),
        **more,
    }
    if tool.cls.is_undone:
        body |= _key_fields(tool, spent.get(key), body["at"])
    if beside := list(takewhile(core.in_flight.__contains__, reversed(core.state.steps))):
        body["beside"] = len(beside)
    if core.unreported:
        # On recovery, an intent implies that the agent received all earlier results but these.
        body["unheard"] = sorted(core.unreported)
    try:
        await core.write("intent", body)
    except NotJson as error:
        return refused(f"{tool.name} was not called: {error}")
    core.in_flight.add(call_id)
    admitted.step = core.state.steps[call_id]
    return admitted


def _key_fields(tool: Tool, earlier: SpentKey | None, now: float) -> dict[str, Any]:
    """Return the intent's fields for `prune`, which has no tools, and for an undo after `earlier` is gone."""
    lifetime = tool.key_lifetime_s if tool.keyed else 0
    fields: dict[str, Any] = {}
    if lifetime is not None and math.isfinite(lifetime):  # JSON has no infinity
        fields["key_lifetime_s"] = lifetime
    if earlier is not None and is_remembered(earlier, tool, now):
        fields["inherited"] = True
    return fields
