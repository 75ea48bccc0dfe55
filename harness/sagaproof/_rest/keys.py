"""Decide which idempotency key of a request a REST fake honours."""

from typing import Any

from sagaproof._model.field_paths import read_path
from sagaproof._rest.guesses import Guesses
from sagaproof._rest.openapi import Document, Match
from sagaproof._rest.routes import Route
from sagaproof._wire.endpoints import Endpoint
from sagaproof._wire.messages import Request, header
from sagaproof._words import is_idempotency_key


class Keys:
    """The keys of one service. `key` is the one that the user has declared for all its routes."""

    def __init__(self, key: str | None, document: Document | None, guesses: Guesses) -> None:
        self._key = key
        self._document = document
        self._guesses = guesses
        self._assumed: dict[str, str] = {}
        """By route, the name of the key that it is only assumed to take."""

    def take(
        self,
        fields: dict[str, Any],
        request: Request,
        route: Route,
        match: Match | None,
        declared: Endpoint | None,
    ) -> str | None:
        """Return the key of a request that counts. Remove any key from its fields."""
        # A key is no field of the object, whether or not the service honours it.
        likely = {name: fields.pop(name) for name in list(fields) if is_idempotency_key(name)}
        likely |= {name: value for name, value in request.headers if is_idempotency_key(name)}
        sent = next((name for name, value in likely.items() if value), None)
        names = self._honoured(match, declared, is_sent=sent is not None)
        if names is None:
            if sent is not None:
                self._assumed[route.text] = sent
            return None if sent is None else str(likely[sent])
        for name in names:
            value = header(request.headers, name) or likely.get(name) or fields.pop(name, None)
            if value := value or read_path(fields, name):
                return str(value)
        if sent is not None and not request.target.is_read:
            self._guesses.note_ignored_key(route, sent, names)
        return None

    def _honoured(
        self, match: Match | None, declared: Endpoint | None, *, is_sent: bool
    ) -> tuple[str, ...] | None:
        """Return the headers and fields in which a route takes a key, or None if nobody has said."""
        own = None if declared is None or declared.write is None else declared.write.key
        if own is False:
            return ()
        if isinstance(own, str) or self._key is not None:
            return (own if isinstance(own, str) else str(self._key),)
        if self._document is None or match is None or match.endpoint is None:
            return None
        # Many documents mention keys only in their prose, so one that has none at all proves nothing.
        return match.endpoint.keys if match.endpoint.keys or not is_sent or self._document.has_keys else None

    def note_replay(self, route: Route) -> None:
        """Say so if a key that is only assumed to work has kept a request from being applied twice."""
        if route.text in self._assumed:
            self._guesses.note_assumed_key(self._assumed[route.text])
