"""Keep what the results of each tool say without a fault, so that the model can tell news from data."""

from collections import Counter

from sagaproof._model.event import ToolRequested, ToolReturned
from sagaproof._model.history import History


class UsualResults:
    """A run asks its own fault-free run. One that is made without, such as a live one, asks all so far."""

    def __init__(self) -> None:
        self._seen: dict[str, Counter[int]] = {}
        self._fault_free: History | None = None

    def begin(self, fault_free: History | None) -> None:
        """Prepare for the next run."""
        self._fault_free = fault_free

    def learn(self, history: History) -> None:
        """Take note of a run, if it had no fault."""
        if not history.plan:
            _add_results(self._seen, history)

    def troubles_of(self, tool: str) -> Counter[int] | None:
        """Return the `troubles` that a success of a tool has anyway, or None if none has been seen."""
        if self._fault_free is None:
            return self._seen.get(tool)
        own: dict[str, Counter[int]] = {}
        _add_results(own, self._fault_free)
        return own.get(tool)


def _add_results(troubles: dict[str, Counter[int]], history: History) -> None:
    tools: dict[int, str] = {}
    for event in history.events:
        if isinstance(event, ToolRequested):
            tools[event.step] = event.tool
        elif isinstance(event, ToolReturned) and event.outcome == "ok" and event.step in tools:
            tool = tools[event.step]
            troubles[tool] = troubles.get(tool, Counter()) | Counter(event.troubles)
