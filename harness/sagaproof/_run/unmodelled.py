"""Find out which of an agent's tools made a request that a dialect does not model."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._model.event import ToolRequested
from sagaproof._wire.vendor import NotModelled
from sagaproof._world.world import World


class UnmodelledRequests:
    """Collects the errors of a machine's runs. `by_tool` has the first one of each tool.

    An SDK may wrap the error and the tool may catch it, so it is read from the world after each turn.
    """

    def __init__(self, world: World) -> None:
        self.by_tool: dict[str, NotModelled] = {}
        self._by_site: dict[str, NotModelled] = {}
        self._sites_of_tools: set[str] = set()
        self._world = world
        self._turn_began = 0
        self._latest: NotModelled | None = None

    def begin_run(self) -> None:
        """Forget the turns of the previous run."""
        self._turn_began = 0

    def collect(self) -> bool:
        """At the end of a turn or of a run, return whether the run has made such a request."""
        error, log = self._world.error, self._world.log
        if not isinstance(error, NotModelled):
            self._turn_began = len(log)
            return False
        if error is not self._latest:
            self._latest = error
            self._by_site.setdefault(error.where, error)
            tools = {event.tool for event in log[self._turn_began :] if isinstance(event, ToolRequested)}
            if len(tools) == 1:
                self.by_tool.setdefault(tools.pop(), error)
                self._sites_of_tools.add(error.where)
        return True

    def without_tool(self) -> Iterator[NotModelled]:
        """Yield the errors that occurred only between turns, as in a rollback, or in parallel calls."""
        for site, error in self._by_site.items():
            if site not in self._sites_of_tools:
                yield error
