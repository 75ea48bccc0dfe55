"""Let concurrent calls to observed services overlap, as far as the history stays the same in every run."""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager, nullcontext
from typing import Any

from sagaproof._sandbox.call_sites import waits_within_loop
from sagaproof._sandbox.greenlet_bridge import on_suspension


class Turns:
    """The order in which the calls of one event loop reach their backends.

    A call keeps its turn while its backend waits for a socket or a thread, whose timing would otherwise
    decide the order of effects. It passes the turn on when the backend sleeps or waits for another task.
    """

    def __init__(self) -> None:
        self._turn = asyncio.Lock()
        self._by_key: defaultdict[tuple[str, str], asyncio.Lock] = defaultdict(asyncio.Lock)

    @asynccontextmanager
    async def take(self, system: str, key: str | None) -> AsyncIterator[None]:
        """Wait for the turn of a call with this idempotency key. Must run below `bridged`."""
        has_turn = True

        def pass_on(backend: Awaitable[Any] | None = None) -> None:
            nonlocal has_turn
            if has_turn and (backend is None or waits_within_loop(backend)):
                has_turn = False
                self._turn.release()

        # A key is remembered only with its response, so a second call with it has to wait for that.
        async with nullcontext() if key is None else self._by_key[system, key]:
            await self._turn.acquire()
            try:
                with on_suspension(pass_on):
                    yield
            finally:
                pass_on()

    async def let_others_go(self) -> None:
        """Wait until the calls that are waiting have had their turns."""
        async with self._turn:
            pass
