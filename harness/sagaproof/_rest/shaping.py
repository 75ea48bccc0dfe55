"""Give a successful response of a REST fake its final form."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from sagaproof._rest.declaration import RestRequest, RestService
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response
from sagaproof._world.world import World
from sagaproof.errors import UsageError


class Shaping:
    """Applies the `respond=` of a service."""

    def __init__(self, service: RestService, world: Callable[[], World]) -> None:
        self._service = service
        self._world = world

    def response(self, request: RestRequest, route: str, status: int, body: Any) -> Response:  # noqa: ARG002
        """Return the response to a request. `route` is such as `POST /invoices/{id}/send`."""
        respond = self._service.respond
        if respond is None:
            return json_response(status, body)
        try:
            # The hook gets a copy, since the body shares its values with the rows.
            shaped = respond(request, copy := json.loads(json.dumps(body)))
            if type(shaped) is tuple:
                return json_response(int(shaped[0]), shaped[1])
            return json_response(status, copy if shaped is None else shaped)
        except Exception as error:
            mistake = UsageError(
                f"respond= raised {type(error).__name__}: {error}, for {request.method} {request.path}",
                where=f"rest service {self._service.name!r}",
                advice="It is called for each success. Return None for a response that it does not change.",
            )
            self._world().error = self._world().error or mistake  # the code under test may catch it
            raise mistake from error
