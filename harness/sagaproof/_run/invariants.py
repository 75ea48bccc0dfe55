"""Evaluate the invariants of systems and of the user, and log those that are violated."""

from collections.abc import Callable, Iterable

from sagaproof._intercept.forwarding import unintercepted
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called, Ended, InvariantFailed, Wrote
from sagaproof._model.plan import Plan
from sagaproof._run.named_arguments import Fixtures, named_arguments, required_names
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._signatures import signature_of
from sagaproof.errors import SagaproofError, UsageError

Invariant = Callable[..., object]


def by_name(invariant: Invariant, fixtures: Fixtures) -> Invariant:
    """Return an invariant as a function of the world.

    One that can be called with a single positional argument gets the world, whatever its parameter is named.
    Any other gets the world, the outcome and fixtures by name.
    """
    if _takes_one_argument(invariant):
        return invariant
    names, title = required_names(invariant), getattr(invariant, "__name__", "invariant")

    def of_world(world: WorldHandle) -> object:
        endings = (event.ending for event in reversed(world.state.log) if isinstance(event, Ended))
        given = {"world": world, "outcome": next((ending.claim for ending in endings), None)}
        with unintercepted():
            return invariant(**named_arguments(names, given, fixtures, of=f"the invariant {title}"))

    of_world.__name__ = title
    return of_world


def _takes_one_argument(invariant: Invariant) -> bool:
    try:
        signature = signature_of(invariant, follow_wrapped=False)
    except TypeError, ValueError:
        return True
    try:
        signature.bind(None)
    except TypeError:
        return False
    return True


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
        advice = (
            "Read the tables of world.<system> and allow for missing rows. An invariant cannot make calls."
        )
        parameter = next(iter(required_names(invariant)), "world")
        if parameter != "world" and isinstance(error, AttributeError) and error.obj is world:
            advice += f" A single parameter gets the world; for a fixture, write (*, {parameter})."
        raise UsageError(
            f"the invariant {name} raised {type(error).__name__}: {error}",
            where=f"plan {plan}",
            advice=advice,
        ) from error
    if isinstance(result, str):
        return result
    return "" if result is None or result else "returned False"
