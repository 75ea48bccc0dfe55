"""The ways from one set of tools that a model is offered to another: handoffs, and stages of a pipeline."""

from collections import Counter, deque
from collections.abc import Mapping
from typing import Any, NamedTuple

Offer = frozenset[str]
"""The names of the tools in one request to the model."""


class Handoff(NamedTuple):
    """A call after which the model is offered other tools."""

    tool: str
    args: Mapping[str, Any]


class Routes:
    """The requests to a model that probe runs have observed. For an agent without a model it is empty.

    Attributes:
        offers: The offers so far, starting with that of the first request.
        handoffs: The tools that change the offer.
        turns_max: How many turns of calls the agent allows, or None if no limit was found.
        has_give_up: Whether the agent has a `give_up`: the method of a dispatcher, or a tool for the model.
        may_give_up: Whether the model stops without a failure. It need not if a failure starts a rollback.
        needs_thread: Whether the framework calls its model from a worker thread.
        application_calls: The calls that the application makes even if the model calls no tool.
    """

    def __init__(self) -> None:
        self.offers: list[Offer] = []
        self.handoffs: set[str] = set()
        self.turns_max: int | None = None
        self.has_give_up = self.needs_thread = False
        self.may_give_up = True
        self.application_calls: Counter[str] = Counter()
        self._edges: dict[Offer, dict[Offer, Handoff | None]] = {}
        self._paths: dict[Offer, dict[Offer, tuple[Handoff, ...]]] = {}

    def add_offer(self, offer: Offer) -> None:
        """Note an offer."""
        if offer not in self.offers:
            self.offers.append(offer)

    def add(self, before: Offer, after: Offer, handoff: Handoff | None) -> None:
        """Note that one offer follows another: after a call, or without one if the model responds in text."""
        if before == after:
            return
        self.add_offer(after)
        self._edges.setdefault(before, {}).setdefault(after, handoff)
        self._paths.clear()
        if handoff is not None:
            self.handoffs.add(handoff.tool)

    def paths_from(self, start: Offer) -> Mapping[Offer, tuple[Handoff, ...]]:
        """Return the handoffs that lead to each offer that can be reached, the nearest first.

        The next stage of a pipeline takes none: a call waits for the request that offers its tool.
        """
        if start not in self._paths:
            paths: dict[Offer, tuple[Handoff, ...]] = {start: ()}
            queue = deque([start])
            while queue:
                offer = queue.popleft()
                for following, handoff in self._edges.get(offer, {}).items():
                    if following not in paths:
                        paths[following] = paths[offer] if handoff is None else (*paths[offer], handoff)
                        queue.append(following)
            self._paths[start] = paths
        return self._paths[start]

    def path_to(self, start: Offer | None, tool: str) -> tuple[Handoff, ...] | None:
        """Return the handoffs that lead to a tool, or None if no known way does."""
        if start is None or tool in start:
            return ()
        return next((path for offer, path in self.paths_from(start).items() if tool in offer), None)
