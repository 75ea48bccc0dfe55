"""Give the threads of DBOS their own time and randomness, apart from those of the saga.

The saga's waits are virtual: the backoff between the attempts of a step, and `DBOS.sleep`. The waits of DBOS
itself are real, because it polls a real database and compares with that database's clock. Its threads poll an
unpredictable number of times, so they must not draw from the run's random numbers.
"""

import asyncio
import os
import random
import time
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager
from threading import Event
from types import ModuleType
from typing import Any, Final

from sagaproof._drivers.engines.dbos.compat import replacing_globals
from sagaproof._sandbox import real_time
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.idle_threads import polling

POLL_S: Final = 0.002
"""The real time between two polls. DBOS asks for a second."""

_never: Final = Event()
_random: Final = random.Random()  # noqa: S311  # ids of claims on a queue, and jitter


def real_sleep(seconds: float = POLL_S) -> None:
    """Wait in real time, even while `time.sleep` is patched."""
    _never.wait(seconds)


def own_clock(raise_if_stopped: Callable[[], None]) -> AbstractContextManager[None]:
    """Return a context in which DBOS has real time and its own randomness. Workflow ids stay seeded."""

    def poll(seconds: float) -> None:
        if caller_site():  # the user's code waits for a workflow, which may have been stopped
            raise_if_stopped()
        with polling():
            real_sleep(min(seconds, POLL_S))

    return replacing_globals(
        {
            "real_time": _overlay(time, time=_now, sleep=poll),
            "real_sleep": _overlay(time, sleep=poll),
            "asyncio": _overlay(asyncio, sleep=_virtual_sleep),
            "random": _random,
            "uuid": _overlay(uuid, uuid4=_uuid4),
            "generate_uuid": lambda: str(_uuid4()),
            "os": _overlay(os, urandom=_random.randbytes),
        }
    )


def _overlay(module: ModuleType, **replacements: Any) -> ModuleType:
    """Return a proxy of a module with some names replaced."""
    proxy = ModuleType(module.__name__, module.__doc__)
    vars(proxy).update(replacements)
    proxy.__getattr__ = lambda name: getattr(module, name)  # type: ignore[method-assign]
    return proxy


async def _virtual_sleep(seconds: float) -> None:
    """Sleep in the event loop of DBOS, without waiting for its polling threads."""
    time.sleep(seconds)  # noqa: ASYNC251  # advances the virtual clock


def _now() -> float:
    if not hasattr(time, "clock_gettime"):  # Windows
        return real_time.time()
    return time.clock_gettime(time.CLOCK_REALTIME)


def _uuid4() -> uuid.UUID:
    return uuid.UUID(int=_random.getrandbits(128), version=4)
