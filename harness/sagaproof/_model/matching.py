"""Match the effects of a run with those of the fault-free run, although their timestamps differ."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import NamedTuple

from sagaproof._model.timestamps import Drift, same_request, without_timestamps

__all__ = ["Request", "match_requests"]


class Request(NamedTuple):
    """An effect's operation and masked arguments, when it was applied, and the meaning it counts under."""

    effect: int
    operation: str
    args: Hashable
    at: float
    meaning: Hashable


def match_requests(
    requests: Iterable[Request], usual: Sequence[Request], drift_at: Callable[[float], Drift]
) -> dict[int, Request]:
    """Give each request the meaning of the first equivalent one in `usual` that is not matched yet.

    Failing that, it takes the meaning of any equivalent request seen before, or keeps its own.
    """
    unmatched = list(usual)
    matched: dict[int, Request] = {}
    for request in requests:
        matched[request.effect] = request
        if without_timestamps(request.args) == request.args:
            continue
        for other in (*unmatched, *usual, *matched.values()):
            drift = drift_at(max(request.at, other.at))
            if other.operation == request.operation and same_request(request.args, other.args, drift):
                matched[request.effect] = request._replace(meaning=other.meaning)
                unmatched = [one for one in unmatched if one is not other]
                break
    return matched
