"""Helpers for the coroutines that drive a saga. For a synchronous saga they never suspend."""

import inspect
import sys
from collections.abc import Coroutine
from typing import Any

from sagaproof._drivers.protocol import Driver
from sagaproof.errors import UsageError


async def result_of(driver: Driver, value: Any) -> Any:
    """Return what a driver method returned, awaited if the saga is asynchronous."""
    if not inspect.isawaitable(value):
        return value
    if driver.asynchronous:
        return await value
    if inspect.iscoroutine(value):
        value.close()
    raise _taken_for_synchronous()


def finish_sync[T](steps: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that never suspends, without an event loop."""
    try:
        steps.send(None)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]  # StopIteration carries the coroutine's value
    steps.close()
    raise _taken_for_synchronous()


def _taken_for_synchronous() -> UsageError:
    return UsageError(
        "a saga that appeared to be synchronous returned an awaitable",
        advice="Declare the test body with `async def`. With agent=, make the dispatcher's methods async and "
        "annotate the return type of its factory.",
    )


def is_outcome(error: BaseException) -> bool:
    """Return whether an exception is a skip, exit or xfail. A failed assertion is not."""
    return is_pytest_outcome(error) and type(error).__name__ != "Failed"


def is_pytest_outcome(error: BaseException) -> bool:
    """Return whether an exception is any pytest outcome. Those of xfail derive from those of fail."""
    pytest = sys.modules.get("pytest")  # if it is not loaded, it has raised nothing
    return pytest is not None and isinstance(
        error, (pytest.skip.Exception, pytest.fail.Exception, pytest.exit.Exception)
    )
