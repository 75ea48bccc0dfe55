"""Allow an irreversible call only when the outcome of every earlier call is known, and so is their order."""

from dataclasses import dataclass
from typing import Any, NamedTuple

from sagaproof.saga._engine.core import Core, describe_error, json_copy
from sagaproof.saga._engine.doubts import unsettled_overwrites
from sagaproof.saga._engine.outcomes import resolve
from sagaproof.saga._journal.state import SagaState, StepState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.tool import EffectClass, Step, Tool


@dataclass(frozen=True, slots=True)
class PivotView:
    """A requested irreversible call, as passed to the `before_pivot` and `approval` callbacks.

    Attributes:
        saga: The id of the saga.
        goal: The goal with which it was started.
        tool: The name of the irreversible tool.
        args: The arguments of the call.
        done: The successful writes so far, in call order.
    """

    saga: str
    goal: str | None
    tool: str
    args: dict[str, Any]
    done: tuple[Step, ...]


class Objection(NamedTuple):
    """The reason for refusing a call.

    `why` identifies it in the journal and must not change between releases. `text` may be reworded.
    """

    why: str
    text: str


async def pivot_refusal(core: Core, tool: Tool, args: dict[str, Any], *, alone: bool) -> Objection | None:
    """Return why an irreversible call may not be made now; None if it may."""
    if not alone:
        text = f"{tool.name} is irreversible: call it alone, after the other calls of this turn have returned"
        return Objection("not-alone", text)
    if core.in_flight:
        return unsettled_reason(core)
    open_before = unknown_steps(core.state)
    for step in open_before:
        await resolve(core, step, fence=True)
    objection = unsettled_reason(core) or _newly_failed(open_before) or await doubt_reason(core)
    return objection or await _run_before_pivot(core, tool, args)


async def doubt_reason(core: Core) -> Objection | None:
    """Describe the calls that an earlier one may have overwritten; None if there are none."""
    doubts = await unsettled_overwrites(core, is_ending=False)
    names = ", ".join(dict.fromkeys(f"{step.tool} ({step.call_id})" for _, step, _ in doubts))
    if not names:
        return None
    return Objection(
        f"overwritten: {names}",
        f"an irreversible call is not allowed, because a call that got no response may have overwritten: "
        f"{names}. Do not repeat them. Finish, so that a person checks them, or give up",
    )


def unsettled_reason(core: Core) -> Objection | None:
    """Describe the in-flight or unknown calls that block an irreversible call; None if there are none."""
    if core.in_flight:
        names = ", ".join(core.in_flight)
        return Objection(f"in-flight: {names}", f"still in flight: {names}. Wait for their results")
    names = ", ".join(f"{step.tool} ({step.call_id})" for step in unknown_steps(core.state))
    if not names:
        return None
    return Objection(
        f"unknown: {names}",
        f"an irreversible call must wait until the outcome of these calls is known: {names}. "
        "Repeat them with the same arguments, or give up",
    )


def _newly_failed(steps: list[StepState]) -> Objection | None:
    """Describe the unknown calls that turned out to have failed, which the agent must learn first."""
    names = ", ".join(f"{step.tool} ({step.call_id})" for step in steps if step.outcome is Outcome.FAILED)
    if not names:
        return None
    return Objection(
        f"failed: {names}",
        f"these earlier calls were not applied after all: {names}. "
        "Decide whether to repeat them before making an irreversible call",
    )


def unknown_steps(state: SagaState) -> list[StepState]:
    """Return the steps of unknown outcome, except convergent ones that were repeated successfully."""
    return [
        step
        for step in state.unsettled.values()
        if step.cls is not EffectClass.CONVERGENT or not succeeded_later(state, step)
    ]


def succeeded_later(state: SagaState, step: StepState) -> bool:
    """Return whether a later step made the same call successfully."""
    later = False
    for other in state.steps.values():
        if later and is_successful_call(other, step.tool, step.args):
            return True
        later = later or other is step
    return False


def is_successful_call(step: StepState, tool: str, args: dict[str, Any]) -> bool:
    """Return whether a step is a successful call of this tool with these arguments."""
    return step.tool == tool and step.outcome is Outcome.OK and step.args == args


def pivot_view(core: Core, tool: Tool, args: dict[str, Any]) -> PivotView:
    """Describe a requested call for the user's callbacks."""
    done = tuple(core.step_view(s) for s in core.state.steps.values() if s.outcome is Outcome.OK)
    return PivotView(core.state.id, core.state.goal, tool.name, json_copy(args), done)


async def _run_before_pivot(core: Core, tool: Tool, args: dict[str, Any]) -> Objection | None:
    """Run the `before_pivot` callback, and return its objection if it has one."""
    check = core.config.before_pivot
    if check is None:
        return None
    view = pivot_view(core, tool, args)
    try:
        objection = await core.config.port.call(check, view)
    except Exception as error:  # a failing check counts as a refusal
        if core.flow_of(error) is not None:
            raise
        objection = describe_error(error)
    if objection is None:
        return None
    return Objection(f"before-pivot: {objection}", f"{tool.name} was blocked: {objection}")
