"""Evaluate the invariants of systems and of the user, and log those that are violated."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called, InvariantFailed, Wrote
from sagaproof._model.plan import Plan
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof.errors import SagaproofError, UsageError

Invariant = Callable[[WorldHandle], object]


def check_system_invariants(world: WorldHandle) -> None:
    """Check the systems that were written to outside the saga's calls. Calls check their own commits."""
    state = world.state
    began = next((i for i, event in enumerate(state.log) if event.__class__ is Called), len(state.log))
    for name in sorted({event.system for event in state.log[began:] if isinstance(event, Wrote)}):
        broken = state.systems[name].broken()
        state.log.extend(
            InvariantFailed(state.clock.elapsed, name, invariant, detail) for invariant, detail in broken
        )


def check_user_invariants(world: WorldHandle, invariants: Iterable[Invariant], plan: Plan) -> None:
    """Check invariants that return a bool or a message, or that assert."""
    at = world.clock.elapsed
    for invariant in invariants:
        name = getattr(invariant, "__name__", "invariant")
        if message := _violation(invariant, name, world, plan):
            world.state.log.append(InvariantFailed(at, "", name, message))


def _violation(invariant: Invariant, name: str, world: WorldHandle, plan: Plan) -> str:
    try:
        result = invariant(world)
    except AssertionError as error:
        return str(error) or "the assertion failed"
    except SagaproofError:
        raise
    except (Exception, SagaStopped) as error:
        raise UsageError(
            f"the invariant {name} raised {type(error).__name__}: {error}",
            where=f"plan {plan}",
            advice="Read the tables of world.<system> and allow for missing rows. An invariant cannot make "
            "calls.",
        ) from error
    if isinstance(result, str):
        return result
    return "" if result is None or result else "returned False"
