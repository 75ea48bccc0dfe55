"""Measure how a saga retries: the attempts under a lasting fault, and the wait after a rate limit."""

import math
from bisect import bisect
from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final, NamedTuple

from sagaproof._checks.analysis.wording import call_at, call_text
from sagaproof._checks.protocol import RunName, Verdict, violated
from sagaproof._model.event import Responded, ToolRequested
from sagaproof._model.fault import ERROR_PAGE, Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import ALL, Injection
from sagaproof._model.tool_calls import may_be_of_two_requests

_DATE_S: Final = 2.0
"""How far ahead the fault `429-date` says."""

_ROUNDING_S: Final = 0.001


def too_soon(history: History, call: Call) -> Verdict | None:
    """Return the violation for a retry that came before its Retry-After time."""
    for before, after in pairwise(call.arrivals):
        earliest = due(call, before)
        if earliest is None or after.called.at >= earliest - _ROUNDING_S or before.told is None:
            continue
        if after.position < before.told_position:
            continue  # concurrent
        if before.called.point.restart != after.called.point.restart:
            continue  # a new process has not seen the header
        if any(
            isinstance(event, ToolRequested)
            for event in history.events[before.told_position : after.position]
        ):
            continue  # the agent repeats a request that failed
        if may_be_of_two_requests(history.events, before, after):
            continue
        wait = after.called.at - before.told.at
        return violated(
            f"{call_text(call)} was retried after {wait:.4g} s, "
            f"but Retry-After asked it to wait {_requested_wait(before)}",
            because=f"{call_at(call)} got 429 with a Retry-After header",
            calls=[call.index],
        )
    return None


def due(call: Call, arrival: Arrival) -> float | None:
    """Return the earliest time for the next attempt, if this one got a Retry-After header.

    A date has whole seconds (RFC 9110, 5.6.7), as does the start of each run. The caller of a wrapped tool
    does not see the header.
    """
    fault = None if arrival.called.fault is None else FAULTS[arrival.called.fault]
    if fault is None or fault.retry_after is None or arrival.told is None or call.operation.system == "tools":
        return None
    if fault.retry_after == "date":
        return math.floor(arrival.called.at + _DATE_S)
    return arrival.told.at + float(fault.retry_after)


def _requested_wait(arrival: Arrival) -> str:
    after = FAULTS[arrival.called.fault or ""].retry_after
    return f"until a date {_DATE_S:.0f} s ahead" if after == "date" else f"{after} s"


_PASSING: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if fault.applied is Application.NO and (fault.family in {"outage", ERROR_PAGE} or name == "timeout")
)
"""The transient faults without an effect: 5xx, a refused connection, a timeout and an outage."""


class GivenUp(NamedTuple):
    """A call that had the same fault on every attempt, and that fault."""

    call: Call
    fault: str


class Tries(NamedTuple):
    """A number of attempts, with the run and the call that made them."""

    attempts: int
    run: RunName
    call: int

    def fewer(self, other: Tries | None) -> Tries:
        """Return the one with fewer attempts, else the one with the smaller plan, else the other."""
        if other is None or (self.attempts, len(self.run[1])) < (other.attempts, len(other.run[1])):
            return self
        return other


def given_up(history: History) -> Iterator[GivenUp]:
    """Yield the calls that the saga gave up. A run with a crash or a stop has none."""
    lasting = [injection for injection in history.plan if _lasts(injection)]
    if not lasting or history.ending.how == "hung" or any(i.point.restart for i in lasting):
        return
    for injection in lasting:
        call = _met(history, injection)
        if call is not None and not call.ok and _is_whole(call, injection.fault):
            yield GivenUp(call, injection.fault)


def attempts(history: History, call: Call, *, one_key: bool = False) -> int:
    """Return the most attempts that one process made for one request before the first success.

    Lookups that found nothing do not count, since they may be polling. Neither do attempts that overlap the
    previous one. With `one_key`, attempts with another key belong to another intent.
    """
    counts: Counter[object] = Counter()
    free_at = -1
    for arrival in call.arrivals:
        response, called = arrival.told, arrival.called
        if arrival.position < free_at or (
            call.operation.cls is EffectClass.READ and _found_nothing(response)
        ):
            continue
        free_at = arrival.told_position
        asking = bisect(history.asked_at, arrival.position)
        counts[called.point.restart, called.key if one_key else None, asking] += 1
        if response is not None and response.ok:
            break
    return max(counts.values(), default=0)


def join_fewest[K](known: dict[K, Tries], later: Mapping[K, Tries]) -> list[K]:
    """Merge the minimum for each key, preferring the known entry in a tie. Return the keys that changed."""
    found = []
    for at, tries in later.items():
        fewest = tries.fewer(known.get(at))
        if fewest is tries:
            found.append(at)
        known[at] = fewest
    return found


def _found_nothing(response: Responded | None) -> bool:
    return response is not None and response.status == 404


def _lasts(injection: Injection) -> bool:
    lasts = injection.times == ALL or FAULTS[injection.fault].macro
    return injection.fault in _PASSING and lasts and injection.point.attempt == 1


def _met(history: History, injection: Injection) -> Call | None:
    return next((call for call in history.calls if call.first.point == injection.point), None)


def _is_whole(call: Call, fault: str) -> bool:
    """Return whether every attempt had the fault and saw its error, in one process."""
    return all(
        arrival.called.fault == fault and arrival.called.point.restart == 0 and arrival.told is not None
        for arrival in call.arrivals
    )
