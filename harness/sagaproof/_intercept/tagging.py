"""Record in an exception which call of the history raised it."""

from sagaproof._model.claim import CALL_HEADER
from sagaproof._wire.messages import Response


def tags_of(response: Response) -> dict[str, str]:
    """Return the header to add to a backend's own response. Only an error has to be traced to its call."""
    return {name: value for name, value in response.headers if name == CALL_HEADER and response.status >= 400}


def tagged[E: BaseException](error: E, call: int | None) -> E:
    """Link an exception to the call whose failure it is."""
    error.sagaproof_call = call  # type: ignore[attr-defined]
    return error
