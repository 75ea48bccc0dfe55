"""Report a wait for a lock or a semaphore that another saga holds, instead of blocking in it."""

import _thread
import asyncio
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, Final, Protocol

from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.patching import Patches, patched_type

_INFRASTRUCTURE: Final = ("threading", "queue", "logging", "concurrent.futures", "sagaproof.", "asyncio.")
"""Modules that hold a lock only for a moment, or that use one as a signal."""

_UNKNOWN_HOLDER_S: Final = 0.05
"""How long to wait for a lock that was taken before the sagas began. Its holder may be any thread."""


class Turns(Protocol):
    """Lets one saga run at a time."""

    def current(self) -> object:
        """Return the saga of the caller."""

    def blocked(self, what: str, *, may_give_up: bool = False) -> bool:
        """Let the others run until it is worth trying again. Return False if the caller should give up."""

    def unblocked(self) -> None:
        """Note that the caller got what it waited for."""


@contextmanager
def cooperative_locks(turns: Turns) -> Iterator[None]:
    """Intercept the locks and semaphores of `threading` and `asyncio`, including those that exist already."""
    locks, patches = _Locks(turns), Patches()
    with ExitStack() as stack:
        stack.callback(locks.stop)
        stack.callback(patches.restore)
        for native in (_thread.LockType, type(threading.RLock())):
            acquire = partial(locks.acquire, native.acquire)
            stack.enter_context(patched_type(native, {"acquire": acquire, "__enter__": acquire}))
        acquire = partial(locks.acquire, threading.Semaphore.acquire)
        for name in ("acquire", "__enter__"):
            patches.wrap(threading.Semaphore, name, acquire)
        for owner in (asyncio.Lock, asyncio.Semaphore):
            patches.wrap(owner, "acquire", locks.acquire_async)
        yield


class _Locks:
    """Remembers which sagas have taken each lock. Only the last one can hold a lock that is no semaphore."""

    def __init__(self, turns: Turns) -> None:
        self._turns = turns
        self._takers: dict[Any, set[object]] = {}
        self._is_active = True

    def stop(self) -> None:
        self._is_active = False
        self._takers = {}

    def acquire(
        self,
        take: Callable[..., bool],
        original: Callable[..., bool],
        lock: Any,
        /,
        *args: Any,
        **kwargs: Any,
    ) -> bool:
        caller = sys._getframe(1).f_back  # noqa: SLF001  # documented
        if (
            not self._is_active
            or caller is None
            or str(caller.f_globals.get("__name__")).startswith(_INFRASTRUCTURE)
        ):
            return original(lock, *args, **kwargs)
        blocking = args[0] if args else kwargs.get("blocking", True)
        timeout = args[1] if len(args) > 1 else kwargs.get("timeout")
        saga, has_waited = self._turns.current(), False
        while not take(lock, False):  # noqa: FBT003
            takers = self._takers.get(lock)
            if not blocking or takers == {saga}:
                if original(lock, *args, **kwargs):
                    break
                return False
            if takers is None and not has_waited and take(lock, True, _UNKNOWN_HOLDER_S):  # noqa: FBT003
                break
            has_waited = True
            if not self._turns.blocked("a lock", may_give_up=timeout is not None and timeout >= 0):
                return False
        self._taken(lock, saga, has_waited=has_waited)
        return True

    async def acquire_async(self, original: Callable[..., Any], lock: Any) -> Any:
        saga, has_waited = self._turns.current(), False
        while self._is_active and lock.locked() and self._takers.get(lock) != {saga}:
            has_waited = True
            await bridged(partial(self._turns.blocked, "a lock"))
        result = await original(lock)
        self._taken(lock, saga, has_waited=has_waited)
        return result

    def _taken(self, lock: Any, saga: object, *, has_waited: bool) -> None:
        is_shared = isinstance(lock, threading.Semaphore | asyncio.Semaphore)
        self._takers[lock] = {saga, *(self._takers.get(lock, ()) if is_shared else ())}
        if has_waited:
            self._turns.unblocked()
