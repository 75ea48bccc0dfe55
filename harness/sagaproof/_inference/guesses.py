"""Guessed declarations. They can be written as source code, or be used as they are."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from sagaproof._inference.recording import RecordedRequest
from sagaproof._wire.declarations import ObservedService, Route, name_for, observed, write


def unique_name(address: str, taken: Iterable[str]) -> str:
    """Return the name of a new service. `db` is reserved for the database."""
    name = name_for(address)
    similar = {other for other in (*taken, "db") if other.startswith(name)}
    return f"{name}_{len(similar) + 1}" if name in similar else name


@dataclass
class WriteGuess:
    """The options of one `write(...)`, and their reason. `is_undo_unseen` if no failure led to its undo."""

    options: dict[str, Any] = field(default_factory=dict)
    comment: str = ""
    is_undo_unseen: bool = False
    is_usually_repeated: bool = False
    """It is an upsert only because the fault-free run repeats it."""
    is_unexplained: bool = False
    """Only an error path makes it. The audit allows that it is an alert, since it cannot ask."""

    @property
    def written_options(self) -> dict[str, Any]:
        """The options for a generated test. An alert would excuse every failure that it follows."""
        return {"effect": "convergent"} if self.is_unexplained else self.options


@dataclass
class ServiceGuess:
    """The arguments of one `observed(...)`, with writes by route."""

    writes: dict[str, WriteGuess] = field(default_factory=dict)
    reads: list[str] = field(default_factory=list)
    key: str | None = None
    canned: bool = False
    errors: dict[str, list[str]] = field(default_factory=dict)
    """What other tests have shown about the failures of its mocked functions."""
    id_words: set[str] = field(default_factory=set)
    """The path segments that may be ids although they look like words."""

    def route_of(self, call: RecordedRequest) -> str | None:
        """Return the declared write, undo or read that a call matches."""
        undos = [str(guess.options["undo"]) for guess in self.writes.values() if "undo" in guess.options]
        method = call.request.target.method
        # `/orders/{order_id}` also matches `/orders/cancel`, which is a route of its own.
        names = set(call.route.split("/")) - self.id_words
        for route in sorted([*self.writes, *undos, *self.reads], key=lambda route: route.count("{")):
            parameters = Route.parse(route).match(method, call.path)
            if parameters is not None and names.isdisjoint(parameters.values()):
                return route
        return None

    def adopt(self, route: str, call: RecordedRequest) -> str:
        """Note that a call has this route, whatever its ids look like, and return the route."""
        self.id_words.update((Route.parse(route).match(call.request.target.method, call.path) or {}).values())
        return route

    def write_of(self, call: RecordedRequest) -> WriteGuess | None:
        """Return the declared write that a call matches."""
        return self.writes.get(self.route_of(call) or "")

    def declared(self, address: str, name: str) -> ObservedService:
        """Return the declaration."""
        writes = [write(route, **guess.options) for route, guess in self.writes.items()]
        return observed(
            address,
            name=name,
            writes=writes,
            reads=self.reads,
            key=self.key,
            canned=self.canned,
            errors=self.errors or None,
        )
