"""Count a result as reported only once its caller has it.

Until then, an equal call is a repeat if the caller has left, and a second call if it is still waiting.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.in_flight import Delivery
from sagaproof.saga._engine.shared_fields import ANY_TOOLS

PATCH: Final = "reported-on-delivery"


@contextmanager
def delivering(core: Core, tools: Iterable[str]) -> Iterator[Delivery]:
    """Report the successes if the block ends normally. Nothing may suspend between it and the caller."""
    delivery = Delivery(tools)
    with core.lock:
        core.deliveries.append(delivery)
    try:
        yield delivery
        mark_reported(core, delivery)
    finally:
        with core.lock:
            core.deliveries.remove(delivery)
        core.changed.notify_all()


def mark_reported(core: Core, delivery: Delivery) -> None:
    """Note that the caller knows of the successes, so that an equal call is a new one."""
    with core.lock:
        core.unreported -= _step_ids(core, delivery.successes)


def lost_results(core: Core) -> list[str]:
    """Return the ids of the successful steps that were not reported, and that no caller is waiting for."""
    with core.lock:
        awaited = [call_id for delivery in core.deliveries for call_id in delivery.call_ids]
        return sorted(core.unreported - _step_ids(core, awaited))


def _step_ids(core: Core, call_ids: Iterable[str]) -> set[str]:
    return {core.state.same_as.get(call_id, call_id) for call_id in call_ids}


async def await_abandoned(core: Core, tools: Iterable[str]) -> None:
    """Wait for cancelled writes to end, since a call of these tools may repeat or overtake one of them.

    After `task.cancel()`, the task's call is in flight for a moment, and on Temporal until its activity ends.
    """
    names = list(tools)
    while True:
        with core.lock:
            abandoned = [name for other in core.deliveries if other.is_abandoned for name in other.tools]
            patch = PATCH if any(name in abandoned for name in names) else ANY_TOOLS
            if not (names and abandoned and core.config.port.patched(patch)):
                return
            latch = core.changed.subscribe()
        await latch.wait()
