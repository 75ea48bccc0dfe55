"""Journal the outcomes of calls, and resolve unknown ones with the `lookup` and `fence` hooks."""

from functools import partial as bound
from typing import Any, Final, Literal

from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import Core, describe_error
from sagaproof.saga._journal.state import StepState
from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga._tools.serialization import serialize_response
from sagaproof.saga.journal import JournalError, NotJson
from sagaproof.saga.tool import ABSENT, Found, Hook, Tool, Unseen

PATCH: Final = "rejected-lookups"


async def resolve(
    core: Core, step: StepState, *, fence: bool, error: str | None = None, is_late: bool = False
) -> None:
    """Find out whether an unsettled step was applied, and journal the outcome if it becomes known.

    An absent call counts as failed only if it was fenced, which `fence` allows; otherwise it may still
    arrive. `error` is journalled if the outcome stays unknown. `is_late` means that the agent will not see
    the result.
    """
    if step.is_paused and not fence:
        return None  # it can still be resumed, whatever it has written so far
    tool = core.tool(step)
    if tool is not None and (not step.partial or core.state.is_unwinding):
        found: Found | Unseen | None = await _lookup(core, tool, step)
        if found is ABSENT and fence and not step.partial and core.is_key_valid(tool, step.at):
            found = await _fence(core, tool, step)
        if isinstance(found, Found) and step.is_paused and not core.state.is_unwinding:
            return await record_partial(
                core, step, found.answer, "it wrote, then paused, and was not resumed"
            )
        if isinstance(found, Found) and step.is_incomplete and not core.state.is_unwinding:
            return await record_partial(core, step, found.answer, f"it wrote, and then failed: {step.error}")
        if isinstance(found, Found):
            return await record_applied(
                core, step, found.answer, from_lookup=True, is_unanswered=not step.has_yielded
            )
        if found is None:
            why = f"{error or step.error or 'its response was lost'}; fenced, so it can no longer be applied"
            return await record_outcome(
                core, step, Outcome.FAILED, error=why, flag="untold" if is_late else None
            )
    if error is not None:
        await record_outcome(core, step, Outcome.UNKNOWN, error=error)
    return None


async def is_absent(core: Core, tool: Tool, step: StepState) -> bool:
    """Return whether the tool's lookup shows that a call has not been applied so far."""
    if tool.lookup is None:
        return False
    return await _lookup(core, tool, step) is ABSENT and core.is_key_valid(tool, step.at)


async def _lookup(core: Core, tool: Tool, step: StepState) -> Found | Unseen:
    """Run the lookup. Without one, return ABSENT, which a fence can still make certain."""
    if tool.lookup is None:
        return ABSENT
    # For example, `resume` has just asked, and an irreversible call or `finish` would now ask again.
    # Only one lookup is skipped, so that a caller who renews its credentials and retries gets through.
    was_just_rejected = core.rejected_lookups.pop(step.call_id, None) == core.state.number
    if was_just_rejected and core.config.port.patched(PATCH):
        return Unseen.IN_FLIGHT
    lookup = await call_hook(core, tool, tool.lookup, step)
    if lookup.error is None and isinstance(lookup.response, Found | Unseen):
        return lookup.response
    if lookup.error is None:
        core.log_error(
            f"the outcome of {tool.name} ({step.call_id}) remains unknown: its lookup returned "
            f"{lookup.response!r}. Return Found, ABSENT or IN_FLIGHT"
        )
    else:
        _keep_hook_error(core, step, "lookup", lookup.error)
        if lookup.verdict is Verdict.DEFINITE:
            core.rejected_lookups[step.call_id] = core.state.number
    return Unseen.IN_FLIGHT


async def _fence(core: Core, tool: Tool, step: StepState) -> Found | Unseen | None:
    """Run the fence. None means that the call had not arrived and will now be rejected."""
    if tool.fence is None:
        return ABSENT
    fenced = await call_hook(core, tool, tool.fence, step)
    if fenced.error is not None:
        _keep_hook_error(core, step, "fence", fenced.error)
        return Unseen.IN_FLIGHT
    if isinstance(fenced.response, Found):
        return fenced.response
    if fenced.response is None or fenced.response is True:
        return None
    core.log_error(
        f"the outcome of {tool.name} ({step.call_id}) remains unknown: its fence returned "
        f"{fenced.response!r}. Return None or Found"
    )
    return Unseen.IN_FLIGHT


def _keep_hook_error(core: Core, step: StepState, hook: str, error: Exception) -> None:
    """Add a hook's latest error to that of an unknown step, in memory only, so that a case can quote it."""
    separator = f"; its {hook} failed: "
    own = (step.error or "no response was recorded").partition(separator)[0]
    step.error = f"{own}{separator}{core.redactor.text(describe_error(error))}"


async def call_hook(core: Core, tool: Tool, hook: Hook, step: StepState) -> Attempts:
    """Call a hook that is safe to repeat, with retries."""
    attempt = bound(core.send, hook, core.step_view(step))
    # During compensation, hooks get as many attempts as the undo.
    retry = tool.undo_retry if core.state.is_unwinding else tool.retry
    attempts = Attempts(attempt, retry, core.classifier(tool), core.config.clock)
    operation = next(name for name in ("lookup", "fence", "still_stands") if getattr(tool, name) is hook)
    return await core.run(attempts, operation, step.tool, step.call_id, limit=("hook", step.call_id))


async def record_applied(
    core: Core, step: StepState, response: Any, *, is_unanswered: bool, from_lookup: bool = False
) -> None:
    """Journal that a call was applied, with the reference that its undo needs."""
    record_ok = bound(record_outcome, core, step, Outcome.OK, flag="unanswered" if is_unanswered else None)
    tool = core.tool(step)
    value, ref, error = serialize_response(response, None if tool is None else tool.ref)
    if tool is None or tool.ref is None:
        return await record_ok(response=value, error=error)
    if ref is None and not from_lookup and tool.lookup is not None:
        lookup = await call_hook(core, tool, tool.lookup, step)
        if lookup.error is None and isinstance(lookup.response, Found):
            ref = serialize_response(lookup.response.answer, tool.ref).ref
    if ref is not None or tool.undo_by_key or not tool.cls.is_undone:
        return await record_ok(response=value, ref=ref, error=error)
    missing = f"the response has no {tool.ref!r}, which the undo needs"
    return await record_outcome(
        core, step, Outcome.UNKNOWN, response=value, error=f"{missing}; {error}" if error else missing
    )


async def record_partial(core: Core, step: StepState, response: object, error: str) -> None:
    """Journal a partial effect. The agent sees it as unknown; compensation treats it as applied."""
    tool = core.tool(step)
    value, ref, _ = serialize_response(response, None if tool is None else tool.ref)
    await record_outcome(core, step, Outcome.UNKNOWN, response=value, ref=ref, error=error, flag="partial")


async def record_open(core: Core, step: StepState, error: str | None, *, paused: bool = False) -> None:
    """Journal that a tool has not returned. Unless its call is resumed, it is settled like an unknown one."""
    body = {"call_id": step.call_id, "outcome": Outcome.UNKNOWN.value, "answer": None, "ref": None}
    await core.write("outcome", body | {"error": error, "open": True, "paused": paused})


async def record_rejection(core: Core, tool: Tool, step: StepState, error: str) -> None:
    """Journal that a tool has declined its work, unless its lookup shows that it wrote before it did so."""
    found = await _lookup(core, tool, step)
    if isinstance(found, Found):
        return await record_partial(core, step, found.answer, error)
    return await record_outcome(
        core, step, Outcome.FAILED if found is ABSENT else Outcome.UNKNOWN, error=error
    )


async def record_outcome(
    core: Core,
    step: StepState,
    outcome: Outcome,
    *,
    response: Any = None,
    ref: Any = None,
    error: str | None = None,
    flag: Literal["partial", "incomplete", "unanswered", "untold"] | None = None,
) -> None:
    """Journal the outcome of a step. `flag` names a field of the record to set; see `StepState`."""
    body: dict[str, Any] = {
        "call_id": step.call_id,
        "outcome": outcome.value,
        "answer": response,
        "ref": ref,
        "error": error,
    }
    if flag is not None:
        body[flag] = True
    if step.key_lifetime_s:
        body["at"] = core.config.clock()  # see `spent_keys_of`
    try:
        await _write_outcome(core, body)
    except JournalError:
        if outcome is not Outcome.OK:
            # Not journalled, but kept in memory so that a case can quote it.
            step.error = error and core.redactor.text(error)
        raise
    if outcome is Outcome.OK:
        core.unreported.add(step.call_id)  # until the result is reported


async def _write_outcome(core: Core, body: dict[str, Any]) -> None:
    try:
        await core.write("outcome", body)
    except NotJson as error:
        reason = f"its response cannot be journalled: {error}"
        await core.write("outcome", {**body, "answer": None, "error": body["error"] or reason})
