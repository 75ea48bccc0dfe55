"""Retry a call, and classify its outcome."""

import time
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple

from sagaproof import ToolError

Response = Mapping[str, Any]

KEY_LIFETIME_S = 24 * 3600.0
"""How long the services remember a key."""

FAILURES = (ToolError, OSError)
"""The exceptions of a failed call: an error status, or a timeout, reset or refused connection."""


class Result(NamedTuple):
    """The result of all attempts of a call. `code` is the error code of a rejection.

    `state` is done, refused (no attempt was applied), unknown, or expired (unknown, and the service may have
    forgotten the key).
    """

    state: str
    response: Response = MappingProxyType({})
    code: str = ""
    error: str = ""

    @property
    def is_undone(self) -> bool:
        """For an undo, whether the effect is known to be gone."""
        return self.state == "done" or self.code == "not_found" or self.code.startswith("already_")


def send(
    call: Callable[[], Response], attempts: int, *, needs: str = "", since: float | None = None
) -> Result:
    """Retry `call` until it succeeds or is rejected.

    A rejection proves nothing after an attempt that may have been applied. A response without the field
    `needs` counts as unknown. `since` is the `time.monotonic()` of the first attempt; retries stop once the
    key may have expired.
    """
    first_error, wait_s = "", 0.0
    since = time.monotonic() if since is None else since
    for attempt in range(1, attempts + 1):
        if attempt > 1:
            time.sleep(max(wait_s, 2.0**attempt))
        if time.monotonic() - since >= KEY_LIFETIME_S:
            return Result("expired", error=first_error or "its key is too old")
        try:
            response = call()
        except ToolError as error:
            problem, wait_s = str(error), float(error.retry_after or 0)
            if 400 <= error.status < 500 and error.status != 429 and error.code != "key_in_use":
                return Result(
                    "unknown" if first_error else "refused", code=error.code, error=first_error or problem
                )
        except OSError as error:
            problem = f"{type(error).__name__}: {error}"
        else:
            if "error" not in response and (not needs or response.get(needs) is not None):
                return Result("done", response)
            problem = str(response.get("error", f"the response has no {needs}"))
        first_error = first_error or problem
    return Result("unknown", error=first_error)
