"""Compensate a saga: undo its calls, newest first, journalling and verifying each undo."""

from functools import partial
from typing import Final

from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import Core, describe_error
from sagaproof.saga._engine.doubts import is_compensation_in_doubt
from sagaproof.saga._engine.escalation import close_saga, escalate
from sagaproof.saga._engine.order import record_order_of_undo
from sagaproof.saga._engine.outcomes import call_hook, resolve
from sagaproof.saga._journal.state import SagaState, StepState, UndoState
from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga._tools.key_parameter import KEY
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga._tools.traffic import classify_write
from sagaproof.saga.errors import NothingToUndo
from sagaproof.saga.tool import Tool

PATCH: Final = "not-found-after-a-refusal"


class _EffectRemains(Exception):
    """The undo reported success, but the effect still exists."""


class _NotVerified(Exception):
    """The undo reported success, but the check that the effect is gone failed."""


class _Contradiction(Exception):
    """The service cannot find an effect that it acknowledged. A wrong URL would look the same."""


async def undo(core: Core, step: StepState) -> None:
    """Undo a step, or journal why it could not be undone. Safe to repeat after a crash at any point."""
    tool = core.tool(step)
    if tool is None or tool.undo is None:
        return await _record_undo_failure(
            core, step, f"no tool {step.tool!r} with an undo is registered", 0, is_unknown=False
        )
    was_sent = step.undo_state is UndoState.UNDOING
    if was_sent and not _may_be_sent_again(core, tool, step):
        return await _verify_after_crash(core, tool, step)
    if not was_sent:
        if not await _needs_undo(core, tool, step):
            return None
        await core.write("undoing", {"call_id": step.call_id, "at": core.config.clock()})
    return await _attempt_undo(core, tool, step, was_sent=was_sent)


def _may_be_sent_again(core: Core, tool: Tool, step: StepState) -> bool:
    if not tool.undo_repeatable:
        return False
    return not tool.undo_takes_key or core.is_key_valid(tool, step.undoing_at)


async def _needs_undo(core: Core, tool: Tool, step: StepState) -> bool:
    """Return whether to send the undo: the effect exists, or an undo by key would fence it."""
    if step.is_inherited and core.state.decision is None:  # a person who decides was warned by the case
        why = "the effect may belong to a deleted run of this saga, which kept it"
        await _record_undo_failure(core, step, why, 0, is_unknown=False)
        return False
    cannot_verify = tool.still_stands is None or step.is_unsettled
    # After the key has expired, an undo by key finds nothing even if the effect exists.
    if tool.undo_by_key and not core.is_key_valid(tool, step.at) and cannot_verify:
        await _record_undo_failure(
            core, step, "the undo needs the call's idempotency key, which may have expired", 0
        )
        return False
    if step.is_unsettled and tool.undo_by_key and tool.before is None:
        await record_order_of_undo(core, tool, step)
    can_undo_part = step.partial and (step.ref is not None or tool.ref is None)
    if not step.is_unsettled or tool.undo_by_key or can_undo_part:
        return True
    await resolve(core, step, fence=True)
    if step.is_unsettled:
        why = step.error or "no response was recorded"
        await _record_undo_failure(core, step, f"the outcome of the call is still unknown ({why})", 0)
    return step.outcome is Outcome.OK


async def _attempt_undo(core: Core, tool: Tool, step: StepState, *, was_sent: bool) -> None:
    default = core.classifier(tool, partial(classify_write, undo=True))

    def is_first() -> bool:
        """Return whether the effect is known to exist and no earlier undo can have reached it."""
        is_untouched = step.outcome is Outcome.OK and not attempts.maybe_applied
        return is_untouched and (attempts.count == 1 or core.config.port.patched(PATCH))

    async def once() -> str:
        how = "undone"
        try:
            await core.send_write(_bind_undo(core, tool, step))
        except Exception as error:
            if default(error) is not Verdict.NOTHING:
                raise
            if not isinstance(error, NothingToUndo) and tool.still_stands is None and is_first():
                raise _Contradiction(
                    f"the call was applied, but its undo found nothing ({describe_error(error)})"
                ) from error
            how = f"nothing to undo ({describe_error(error)})"
        await _verify_undone(core, tool, step)
        return how

    def classifier(error: Exception) -> Verdict:
        if isinstance(error, _NotVerified | _Contradiction):
            return Verdict.DEFINITE
        return Verdict.AMBIGUOUS if isinstance(error, _EffectRemains) else default(error)

    attempts = Attempts(
        once,
        tool.undo_retry,
        classifier,
        core.config.clock,
        repeatable=tool.undo_repeatable,
        is_key_valid=lambda: _may_be_sent_again(core, tool, step),
    )
    attempts.maybe_applied = was_sent
    await core.run(attempts, "undo", step.tool, step.call_id, limit=("undo", step.call_id))
    await _record_attempts(core, tool, step, attempts)


def _bind_undo(core: Core, tool: Tool, step: StepState) -> partial[object]:
    assert tool.undo is not None
    view = core.step_view(step)
    keyed = {KEY: view.undo_key} if tool.undo_takes_key else {}
    return partial(tool.undo, view, **keyed)


async def _verify_undone(core: Core, tool: Tool, step: StepState) -> None:
    remains = await _effect_remains(core, tool, step)
    if remains is True:
        raise _EffectRemains("the undo reported success, but the effect is still in place")
    if remains is not False and tool.still_stands is not None:
        raise _NotVerified(f"the undo reported success, but could not be verified: {remains}")


async def _effect_remains(core: Core, tool: Tool, step: StepState) -> bool | str | None:
    """Return whether the effect exists; None without a `still_stands` hook, text if it failed."""
    if tool.still_stands is None:
        return None
    check = await call_hook(core, tool, tool.still_stands, step)
    if check.error is not None:
        return describe_error(check.error)
    return check.response if isinstance(check.response, bool) else f"still_stands returned {check.response!r}"


async def _record_attempts(core: Core, tool: Tool, step: StepState, attempts: Attempts) -> None:
    error = attempts.error
    is_unanswered = attempts.maybe_applied and not (tool.undo_takes_key or tool.undo_by_key)
    if error is None:
        return await _record_undone(
            core, step, attempts.response, attempts.count, is_unanswered=is_unanswered
        )
    skip_verification = isinstance(error, _EffectRemains | _NotVerified) or step.is_unsettled
    if not skip_verification and await _effect_remains(core, tool, step) is False:
        return await _record_undone(
            core,
            step,
            f"the effect is gone, although the undo raised {describe_error(error)}",
            attempts.count,
            is_unanswered=is_unanswered
            and attempts.count > 1,  # a single request has just been seen to arrive
        )
    if isinstance(error, _EffectRemains):
        is_unknown = False  # the hook has just seen the effect
    else:
        is_unknown = attempts.maybe_applied or isinstance(error, _NotVerified | _Contradiction)
    return await _record_undo_failure(
        core, step, describe_error(error), attempts.count, is_unknown=is_unknown
    )


async def _verify_after_crash(core: Core, tool: Tool, step: StepState) -> None:
    """Check an undo that a crash interrupted and that is not safe to send twice."""
    if not step.is_unsettled and await _effect_remains(core, tool, step) is False:
        return await _record_undone(
            core, step, "the effect was found to be gone when compensation resumed", 0
        )
    why = "an earlier attempt of the undo has an unknown outcome, and a retry could apply it twice"
    return await _record_undo_failure(core, step, why, 0)


async def _record_undone(
    core: Core, step: StepState, how: str, attempts: int, *, is_unanswered: bool = False
) -> None:
    body = {"call_id": step.call_id, "how": how, "attempts": attempts}
    await core.write("undone", body | {"unanswered": True} if is_unanswered else body)


async def _record_undo_failure(
    core: Core, step: StepState, error: str, attempts: int, *, is_unknown: bool = True
) -> None:
    await core.write(
        "undo-failed",
        {"call_id": step.call_id, "error": error, "attempts": attempts, "unknown": is_unknown},
    )


async def unwind(core: Core) -> None:
    """Undo the remaining steps and end the saga, or escalate past the pivot. Resumes after a crash.

    An abandoned undo is retried only on a person's decision, since a later retry would undo out of order.
    """
    state = core.state
    anyway = state.decision is not None and state.decision.anyway
    for step in list(state.irreversible.values()):
        if step.is_unsettled:
            await resolve(core, step, fence=True)
    if state.pivot is not None and not anyway:
        return await escalate(core)
    for step in reversed(state.ordered_steps()):
        if _is_undo_pending(step):
            await undo(core, step)
        elif step.is_unsettled and not step.cls.is_undone:
            # It has no undo, but a fence can stop it from being applied after the saga ends.
            await resolve(core, step, fence=True)
    if _has_failed_undo(state) or await is_compensation_in_doubt(core):
        return await escalate(core)
    if state.pivot is not None:
        return await close_saga(core, "escalated", "undone, but for the pivot")
    if any(step.handled for step in state.steps.values()):
        return await close_saga(core, "escalated", "undone, in part by hand")
    return await close_saga(core, "compensated")


def _is_undo_pending(step: StepState) -> bool:
    return (
        step.cls.is_undone
        and step.outcome is not Outcome.FAILED
        and step.undo_state in {UndoState.NONE, UndoState.UNDOING}
        and not step.handled
    )


def _has_failed_undo(state: SagaState) -> bool:
    abandoned = {UndoState.FAILED, UndoState.UNKNOWN}
    return any(s.undo_state in abandoned and not s.handled for s in state.steps.values())
