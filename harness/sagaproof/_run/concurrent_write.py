"""A write by another client while the agent is at work. It is not a call of the saga and gets no faults."""

from __future__ import annotations

from sagaproof._intercept.handle import WorldHandle
from sagaproof._model.event import Wrote
from sagaproof._model.script import OtherWrite
from sagaproof._world.delivery import Delivery
from sagaproof.errors import UsageError, suggest

__all__ = ["apply_concurrent_write"]


def apply_concurrent_write(world: WorldHandle, write: OtherWrite) -> None:
    """Call an operation as another client. A rejection is ignored."""
    state = world.state
    world.gate.actor.process.raise_if_dead()
    if write.operation not in state.operations:
        raise UsageError(
            f"another writer calls {write.operation!r}, which is no operation of the world",
            advice=suggest(write.operation, state.operations),
        )
    name, _, operation = write.operation.partition(".")
    handled = state.systems[name].handle(Delivery(operation, dict(write.args)))
    state.log.extend(Wrote(state.clock.elapsed, name, change) for change in handled.changes)
