"""One pass of the loop that recovers the sagas which other runners have left behind."""

import logging
import math
import traceback
from collections.abc import Awaitable, Callable
from typing import Final

from sagaproof.saga._engine.access import checkpoint
from sagaproof.saga._engine.coordinator import Coordinator
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.recovery import read_partial_state
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import Leased, Parked

EVERY_S: Final = 30.0
"""The default pause between two passes."""

_LOG: Final = logging.getLogger("sagaproof.saga")

_Handler = Callable[[Core], Awaitable[object]]


def check_loop_arguments(coordinator: Coordinator, on_running: object, every_s: object) -> None:
    """Raise `SagaMisuse` unless a recovery loop can run."""
    if not callable(on_running):
        raise SagaMisuse(
            f"on_running={on_running!r} is not a function. Pass one that continues a saga or gives it up"
        )
    if not isinstance(every_s, int | float) or not 0 < every_s < math.inf:
        raise SagaMisuse(f"every_s={every_s!r} is not a positive number. Pass seconds, such as 30")
    if coordinator.config.leases is None:
        raise SagaMisuse(
            "recover_forever needs a LeasedJournal to tell abandoned sagas from running ones. "
            "Use SqliteJournal, or call recover() once when the process starts"
        )


async def sweep(coordinator: Coordinator, on_running: _Handler, is_stopped: Callable[[], bool]) -> None:
    """Recover each abandoned saga, and log any error.

    Unlike `recover`, it claims a saga only when its turn has come, so that no lease runs out in a queue.
    """
    try:
        sagas = await coordinator.open_sagas()
    except Exception:  # noqa: BLE001 - the loop must outlast an outage
        _LOG.exception("the open sagas cannot be listed; the recovery loop will try again")
        return
    for saga in sagas:
        await checkpoint()
        if is_stopped():
            return
        try:
            await _recover(coordinator, saga, on_running)
        except Exception as error:  # noqa: BLE001 - the other sagas must not be stranded
            # Without the saga's records, the text of the error cannot be redacted.
            where = "".join(traceback.format_tb(error.__traceback__))
            _LOG.error(
                "saga %r cannot be read; the recovery loop will try again: %s\n%s",
                saga,
                type(error).__name__,
                where,
            )


async def _recover(coordinator: Coordinator, saga: str, on_running: _Handler) -> None:
    config = coordinator.config
    state, read_error = await config.access.run(read_partial_state, config.journal, saga)
    seen = Core(config, state)
    are_requests_sent = all(question.is_sent for question in state.questions if question.is_open)
    if read_error is None and _awaits_decision(seen) and are_requests_sent:
        return
    try:
        core = await coordinator.claim_abandoned(saga)
        if core is None:
            return
        seen = core
        try:
            if core.state.status is None and not _awaits_decision(core):
                await on_running(core)
        finally:
            await core.release()  # another process may receive the request next
    except (Leased, Parked) as error:
        _LOG.debug("recovery skipped a saga: %s", error)
    except Exception:  # noqa: BLE001 - the other sagas must not be stranded
        seen.log_error("recovery failed; the recovery loop will try again", trace=True)


def _awaits_decision(core: Core) -> bool:
    return not core.is_over and any(question.is_open for question in core.state.questions)
