"""Keep sagaproof's own errors from the code under test, which would take them for failures of a service."""

import functools
import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, cast

from sagaproof._inject.gate import Gate
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._versions import OldLibrary
from sagaproof._world.own_errors import internal_error, is_own_bug
from sagaproof.errors import InternalError

_running: Final[list[Gate]] = []


@contextmanager
def stopping_at_own_errors(gate: Gate) -> Iterator[None]:
    """During a run, let an error of ours stop the saga. The world keeps it, whatever the saga catches."""
    _running.append(gate)
    try:
        yield
    except SagaStopped:  # from a call outside the saga, as in an invariant
        if isinstance(gate.world.error, InternalError | OldLibrary):
            raise gate.world.error from gate.world.error.__cause__
        raise
    finally:
        _running.remove(gate)


def guarded[Function: Callable[..., Any]](function: Function) -> Function:
    """Decorate a function through which the user's code enters sagaproof."""

    def call(*args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        try:
            return function(*args, **kwargs)
        except Exception as error:
            _stop_if_own(error)
            raise

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        try:
            return await function(*args, **kwargs)
        except Exception as error:
            _stop_if_own(error)
            raise

    wrapper = call_async if inspect.iscoroutinefunction(function) else call
    return cast("Function", functools.wraps(function)(wrapper))


def _stop_if_own(error: Exception) -> None:
    if not isinstance(error, InternalError | OldLibrary):
        if not is_own_bug(error):
            return
        error = internal_error(error)
    if not _running:
        raise error
    gate = _running[-1]
    gate.world.error = gate.world.error or error
    gate.close(error.what)
    raise SagaStopped(error.what) from error
