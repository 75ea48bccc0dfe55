"""Tell from an exception of the user's mock or fake whether it has refused a call."""

import sys
import traceback
from collections.abc import Iterator
from typing import Final

from sagaproof._model.certainty import is_final_rejection
from sagaproof._sandbox.call_sites import is_foreign, is_of_user
from sagaproof._words import meaning_of_error

PROGRAMMING_ERRORS: Final = (AttributeError, ImportError, NameError, NotImplementedError, TypeError)
"""Exceptions that no service uses to reject a call."""

_MOCKS: Final = frozenset({"unittest.mock", "mock.mock"})

_PASSING: Final = frozenset({"timeout", "connection", "rate limit", "server status", "outage", "temporary"})


def is_refusal(error: Exception) -> bool:
    """Whether an exception has a class of the user's own, has a 4xx status, or says that it is final."""
    if getattr(error, "non_retryable", None) is True:
        return True
    file = getattr(sys.modules.get(type(error).__module__), "__file__", None)
    is_rejection = any(400 <= status < 500 for status in _statuses(error))
    return is_rejection or (file is not None and not is_foreign(file))


def blames_request(error: Exception) -> bool:
    """Whether a mock that has raised this will raise it again for the same request."""
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    # `Mock(side_effect=[Refused(), None])` fails once, whatever it is passed.
    mocks = (frame.f_locals.get("self") for frame in frames if frame.f_globals.get("__name__") in _MOCKS)
    if any(isinstance(getattr(mock, "side_effect", None), Iterator) for mock in mocks):
        return False
    if isinstance(error, PROGRAMMING_ERRORS):
        # `cancel(room)` does not fit `def cancel(room, reason)`. A typo inside `cancel` is not the saga's.
        return isinstance(error, TypeError) and not any(map(is_of_user, frames))
    if statuses := list(_statuses(error)):
        return all(map(is_final_rejection, statuses))
    if isinstance(error, OSError) or meaning_of_error(type(error).__name__) in _PASSING:
        return False
    # `responses.pop(0)` raises an `IndexError`, so of the built-in exceptions only these two count.
    return is_refusal(error) or isinstance(error, KeyError | ValueError)


def _statuses(error: Exception) -> Iterator[int]:
    for holder in (error, getattr(error, "response", None)):
        for name in ("status", "status_code", "http_status"):
            if isinstance(status := getattr(holder, name, None), int):
                yield status
