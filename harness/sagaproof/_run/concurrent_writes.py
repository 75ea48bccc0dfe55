"""Apply the `OtherWrite` turns of a script."""

from collections.abc import Callable
from typing import Any

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import OtherWrite
from sagaproof._rest.fake import RestFake
from sagaproof._wire.observed import ObservedSystem
from sagaproof._world.delivery import Delivery
from sagaproof.errors import UsageError, suggest


def apply_concurrent_write(world: WorldHandle, write: OtherWrite, turn: int) -> None:
    """Call an operation as another client, ignoring a rejection, or call a set-up method.

    An agent repeats its turns after a restart. A set-up method is called only the first time.
    """
    state, actor = world.state, world.gate.actor
    actor.process.raise_if_dead()
    name, _, operation = write.operation.partition(".")
    system, where = state.systems.get(name), f"turn {turn}"
    if isinstance(system, RestFake) and not hasattr(system, operation.partition(".")[0]):
        system.write_as_other(operation, write.args, where)
    elif isinstance(system, ObservedSystem) and write.operation in state.operations:
        raise UsageError(
            f"another writer calls {write.operation!r}, but the state of an observed service is in your mock",
            where=where,
            advice="Let the mock make the change itself, or declare the service with rest().",
        )
    elif write.operation in state.operations:
        handled = state.systems[name].handle(Delivery(operation, dict(write.args)))
        for change in handled.changes:
            state.systems[name].on_outside_write(change)
    elif turn not in actor.calls.set_up_turns:
        actor.calls.set_up_turns.add(turn)
        _set_up_method(world, write.operation)(**write.args)


def _set_up_method(world: WorldHandle, path: str) -> Callable[..., Any]:
    """Return the method at a path such as `crm.add_ticket` or `crm.tickets.patch`."""
    system, *names = path.split(".")
    found: Any = world.state.systems.get(system)
    for name in names:
        found = None if name.startswith("_") else getattr(found, name, None)
    if not names or not callable(found):
        raise UsageError(
            f"another writer calls {path!r}, which is not an operation of the world",
            advice=suggest(path, world.state.operations),
        )
    method: Callable[..., Any] = found
    return method
