"""Keep the activities of a run within Temporal's default limits, at which it would terminate the workflow.

The figures decide when activities are scheduled, so they are workflow code. See CONTRIBUTING.md.
"""

import asyncio
from dataclasses import dataclass
from typing import Final, Literal

from temporalio import workflow

from sagaproof.saga._temporal.port import until

PATCH: Final = "sagaproof-limits"
FULL: Final = "the workflow's history is close to Temporal's limit"

type Purpose = Literal["call", "ending", "case"]
"""A call must leave room for the endings of all sagas, and an ending for a case. A case is always sent."""


@dataclass(frozen=True, slots=True)
class Room:
    """An amount of event history."""

    size: int = 0
    events: int = 0

    def __add__(self, other: Room) -> Room:
        return Room(self.size + other.size, self.events + other.events)

    def __mul__(self, times: int) -> Room:
        return Room(self.size * times, self.events * times)


_HISTORY: Final = Room(50 * 2**20, 51_200)
_FOR_CASE: Final = Room(2_500_000, 500)
_FOR_RETRIES: Final = Room(4_000_000, 2000)
"""Also covers the latest events, which the size that the server reports may not include yet."""

_ACTIVITY: Final = Room(2000, 6)
"""An activity without its payloads, and the workflow task that follows it."""

_REQUESTS_MAX: Final = 2_000_000
"""The commands of a task share one gRPC message of 4 MiB. The rest is for codecs and the workflow's own."""


@dataclass(frozen=True, slots=True)
class Demand:
    """The needs of an activity. `repeats` counts the activities of a rollback that get its data again."""

    purpose: Purpose
    request_size: int
    result_max: int
    is_write: bool = False
    repeats: int = 0

    def room(self, result_size: int) -> Room:
        """Return what the activity adds to the history if its result has this size."""
        return _ACTIVITY + Room(self.request_size + result_size)

    @property
    def worst_case(self) -> Room:
        """The most that the activity and its rollback add to the history."""
        return self.room(self.result_max) * (1 + self.repeats)


class Limits:
    """Admits the activities of all sagas of one run, in order.

    Each running activity counts with its largest possible result. That also keeps their number far below
    Temporal's limit of 2,000.
    """

    def __init__(self) -> None:
        self._queue = asyncio.Lock()
        self._running = Room()
        self._requests = 0
        self._rollbacks: dict[str, Room] = {}

    async def admit(self, demand: Demand) -> bool:
        """Wait until an activity may be scheduled. Return False if the history has no room for it."""
        async with self._queue:
            # Unless it has to wait, this does not suspend, so the histories of earlier releases replay.
            if not self._fits(demand) and workflow.patched(PATCH):
                await until(lambda: self._fits(demand) or not self._requests)
                if not self._fits(demand):
                    return False
            self._running += demand.worst_case
            self._requests += demand.request_size
        return True

    def release(self, demand: Demand) -> None:
        """Note that an admitted activity has ended, and is part of the history."""
        self._running += demand.worst_case * -1
        self._requests -= demand.request_size

    def reserve(self, saga: str, room: Room) -> None:
        """Keep more room for the rollback of a saga that has written."""
        self._rollbacks[saga] = self._rollbacks.get(saga, Room()) + room

    def forget(self, saga: str) -> None:
        """Free the room of a saga that has ended."""
        self._rollbacks.pop(saga, None)

    @property
    def is_full(self) -> bool:
        """Whether the history has grown into the room that is kept for rollbacks."""
        return bool(self._rollbacks) and not _history_has(self._for_endings())

    def _fits(self, demand: Demand) -> bool:
        # Those that one task schedules are all running at its end, so this bounds the task.
        if self._requests + demand.request_size > _REQUESTS_MAX:
            return False
        if demand.purpose == "case":
            return True
        kept = self._for_endings() if demand.purpose == "call" else _FOR_CASE
        return _history_has(self._running + demand.worst_case + kept)

    def _for_endings(self) -> Room:
        if not self._rollbacks:
            return _FOR_CASE
        return sum(self._rollbacks.values(), _FOR_CASE + _FOR_RETRIES)


def _history_has(room: Room) -> bool:
    info = workflow.info()
    total = room + Room(info.get_current_history_size(), info.get_current_history_length())
    return total.size <= _HISTORY.size and total.events <= _HISTORY.events
