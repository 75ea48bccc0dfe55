"""Run a function that can suspend itself, while its caller does something else."""

import contextvars
import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue
from typing import Final, Protocol

from greenlet import getcurrent, greenlet

from sagaproof._sandbox.asyncio_compat import outside_loop
from sagaproof._sandbox.call_sites import site_of_frame, stacks
from sagaproof.errors import UsageError

_BLOCKED_S: Final = 120.0
"""The watchdog cannot interrupt a blocking call in another thread. After this long, the caller gives up."""


class Suspendable(Protocol):
    """Only one side runs at a time. An exception of the function is raised by `resume`."""

    def resume(self) -> None:
        """Start or continue the function, until it suspends itself or returns."""

    def can_suspend(self) -> bool:
        """Return whether the calling thread can suspend the function."""

    def suspend(self) -> None:
        """Return from `resume`, and wait for the next one."""


class InGreenlet:
    """Runs the function in the caller's thread, so that objects bound to a thread keep working."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._greenlet = greenlet(function)
        self._greenlet.gr_context = contextvars.copy_context()
        self._caller = self._suspended = self._greenlet
        self._thread = threading.get_ident()

    def resume(self) -> None:
        """Start or continue the function."""
        self._caller = self._greenlet.parent = getcurrent()
        self._suspended.switch()

    def can_suspend(self) -> bool:
        """Return whether this is the caller's thread."""
        return threading.get_ident() == self._thread

    def suspend(self) -> None:
        """Switch to the caller, who must not see the function's event loop."""
        self._suspended = getcurrent()
        with outside_loop():
            self._caller.switch()


class InThread:
    """Runs the function in a new thread, so that any thread can suspend it."""

    def __init__(self, function: Callable[[], None]) -> None:
        self._function = function
        self._resumed: SimpleQueue[None] = SimpleQueue()
        self._stopped: SimpleQueue[BaseException | None] = SimpleQueue()
        self._has_returned = False
        context = contextvars.copy_context()
        self._thread = threading.Thread(target=context.run, args=(self._run,), name="saga", daemon=True)

    def _run(self) -> None:
        result: BaseException | None = None
        try:
            self._function()
        except BaseException as error:  # noqa: BLE001  # raised again in the caller
            result = error
        self._has_returned = True
        self._stopped.put(result)

    def resume(self) -> None:
        """Start or continue the function."""
        if self._thread.ident is None:
            self._thread.start()
        else:
            self._resumed.put(None)
        try:
            error = self._stopped.get(timeout=_BLOCKED_S)
        except Empty:
            raise UsageError(
                f"the saga has been blocked for {_BLOCKED_S:g} s of real time",
                where=site_of_frame(stacks()[self._thread.ident or 0]),
                advice="Give that wait a timeout.",
            ) from None
        if self._has_returned:
            self._thread.join()
        if error is not None:
            raise error

    def can_suspend(self) -> bool:
        """Return True: any thread can."""
        return True

    def suspend(self) -> None:
        """Wake the caller, and block."""
        self._stopped.put(None)
        self._resumed.get()
