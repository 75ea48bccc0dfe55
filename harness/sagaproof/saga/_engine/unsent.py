"""Journal the writes that were never sent, so that a handler which runs again does not apply them twice.

A call leaves no step if it is refused, as when its `before` hook fails, or is cancelled early. Suppose the
handler retries "charge-1" as "charge-2", and is later run again from the top. If "charge-1" were sent this
time, it would be a second charge. So the next call's record lists it, and it is refused again.
"""

import threading
from collections.abc import Iterator
from itertools import takewhile
from typing import Final

from sagaproof.saga._engine.in_flight import Delivery
from sagaproof.saga._journal.keys import id_problem
from sagaproof.saga._journal.state import SagaState, StepState
from sagaproof.saga._tools.result import Outcome

PATCH: Final = "retried-unsent-calls"


class UnsentCalls:
    """The ids of the writes that were requested of this process and are not in the journal, oldest first."""

    __slots__ = ("_deliveries", "_ids", "_lock", "_state")

    def __init__(self, state: SagaState, deliveries: list[Delivery], lock: threading.RLock) -> None:
        self._state = state
        self._deliveries = deliveries
        self._lock = lock
        self._ids: dict[str, None] = {}

    def add(self, call_id: str) -> None:
        """Remember a request until the journal has it."""
        if id_problem(call_id) is None and not self._is_journalled(call_id):
            with self._lock:
                self._ids[call_id] = None

    def before(self, call_id: str) -> list[str]:
        """Return the requests that this one may retry: those that are older, and no longer awaited."""
        with self._lock:
            if call_id not in self._ids:
                return []
            older = list(takewhile(call_id.__ne__, self._ids))
            for one in filter(self._is_journalled, older):
                del self._ids[one]
            return [one for one in older if one in self._ids and not self._is_awaited(one)]

    def _is_journalled(self, call_id: str) -> bool:
        return self._state.step(call_id) is not None or call_id in self._state.unsent

    def _is_awaited(self, call_id: str) -> bool:
        return any(call_id in delivery.call_ids for delivery in self._deliveries)


def possible_retries(state: SagaState, call_id: str) -> Iterator[StepState]:
    """Yield the steps that were requested after this call was left unsent, and may have been applied."""
    if call_id not in state.unsent:
        return
    for step in list(state.steps.values()):  # a copy: other threads add to it
        if step.requested >= state.unsent[call_id] and step.outcome is not Outcome.FAILED:
            yield step
