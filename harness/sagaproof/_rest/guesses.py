"""The notes that say where a verdict rests on what a REST fake has guessed."""

from collections.abc import Sequence

from sagaproof._model.effect import Effect, Record
from sagaproof._rest.openapi import Document
from sagaproof._rest.operations import cancels_object
from sagaproof._rest.orders import Act, Order
from sagaproof._rest.routes import Route
from sagaproof._words import withdraws


class Guesses:
    """Collects the `notes` about one service, each of them once."""

    def __init__(self, service: str, document: Document | None) -> None:
        self.notes: list[str] = []
        self._service = service
        self._document = document
        self._has_undocumented = False

    def _note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def note_conventions(self) -> None:
        """Say that the fake is not the vendor."""
        if not self.notes:
            source = (
                "REST conventions" if self._document is None else "its OpenAPI document and REST conventions"
            )
            self._note(
                f"the fake of {self._service} follows {source}, not the vendor, so a problem or a pass "
                "may not hold for the real service. Correct a route with writes=, reads= or key= of rest()"
            )

    def note_undocumented(self, order: Order) -> None:
        """Name the first request that the document lacks, and each such undo."""
        route = order.route
        if self._document is not None and (not self._has_undocumented or order.step is not None):
            self._has_undocumented = True
            self._note(
                f"the OpenAPI document of {self._service} has no {route.text}, so such requests follow "
                f"the conventions. Its paths look like {self._document.example}. If the base path is "
                "another, add it to the address in rest()"
            )

    def note_ignored_key(self, route: Route, sent: str, honoured: Sequence[str]) -> None:
        """Say why a key does not prevent a duplicate."""
        takes = f"takes its key in {' or '.join(honoured)}" if honoured else "takes no idempotency key"
        self._note(
            f"{route.text} of {self._service} {takes}, so {sent} is ignored. If the real service honours it, "
            f"pass key={sent!r}"
        )

    def note_assumed_key(self, name: str) -> None:
        """Say that a key has prevented a duplicate, although nobody has said that the service takes it."""
        self._note(
            f"{self._service} is assumed to honour the idempotency key in {name}, without which a request "
            f"would be applied twice. If it does, pass key={name!r} to rest(); if not, key=False to write()"
        )

    def note_action(self, order: Order, args: Record, effects: Sequence[Effect]) -> None:
        """Say what a POST is taken for, if only its words make it an undo or its repetition harmless."""
        route, name = order.route, order.operations[0].name
        if order.step is not None and cancels_object(route) and not withdraws(route.verb.removesuffix("s")):
            self._note(
                f"{route.text} of {self._service} is assumed to undo the creation of its {route.collection}. "
                "Declare it in writes= of rest(), as that undo or as a write of its own"
            )
        may_repeat = order.act is Act.UPDATE or order.is_once
        if may_repeat and order.step is None and not cancels_object(route):
            self._note_repetition(route, name, args, effects)

    def _note_repetition(self, route: Route, name: str, args: Record, effects: Sequence[Effect]) -> None:
        if any((effect.operation, effect.args) == (name, args) for effect in effects):
            self._note(
                f"{route.text} of {self._service} is assumed to change nothing when it is repeated. "
                "Declare it in writes= of rest(), with idempotent=True or False"
            )
