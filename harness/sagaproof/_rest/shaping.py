"""Give a successful response of a REST fake its final form."""

import json
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from sagaproof._rest.bodies import content_of
from sagaproof._rest.declaration import RestRequest, RestService
from sagaproof._rest.lessons import Lesson, apply_lessons, query_key, shown_fields
from sagaproof._rest.routes import collection_of
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response
from sagaproof._wire.url_credentials import path_tokens
from sagaproof._world.world import World
from sagaproof.errors import UsageError


class Served(NamedTuple):
    """A response whose form is a guess. `content` is its object or list, and `query` a `query_key`."""

    service: str
    route: str
    query: str
    content: Any
    response: Response


class Shaping:
    """Applies the `respond=` of a service, and `lessons` to the responses that the user has not shaped.

    While `served` is a list, it collects those responses.
    """

    def __init__(self, service: RestService, world: Callable[[], World]) -> None:
        self.lessons: tuple[Lesson, ...] = ()
        self.served: list[Served] | None = None
        self._service = service
        self._world = world

    def response(
        self, request: RestRequest, route: str, status: int, body: Any, *, is_documented: bool = False
    ) -> Response:
        """Return the response to a request. `route` is such as `POST /invoices/{id}/send`.

        It `is_documented` if an OpenAPI document has given the schema of its body.
        """
        if (shaped := self._shaped_by_user(request, status, body)) is not None:
            return shaped
        if is_documented or not isinstance(body, dict) or (not self.lessons and self.served is None):
            return json_response(status, body)
        route = _without_tokens(route)
        lessons = [lesson for lesson in self.lessons if lesson.route == route]
        response = json_response(*apply_lessons(lessons, request.fields, status, body))
        if self.served is not None:
            query = query_key(request.fields)
            self.served.append(Served(self._service.name, route, query, content_of(body), response))
        return response

    def as_read(self, collection: str, row: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
        """Return these fields of a row as a read shows them, which is what an undo will write back."""
        lessons = [
            lesson
            for lesson in self.lessons
            if lesson.route.startswith("GET ") and collection in map(collection_of, lesson.route.split("/"))
        ]
        return shown_fields(lessons, row, names) if lessons else {}

    def has_uuids(self, route: str) -> bool:
        """Return whether the objects that a route creates need UUIDs."""
        return any(lesson.action == "uuid" and lesson.route == route for lesson in self.lessons)

    def _shaped_by_user(self, request: RestRequest, status: int, body: Any) -> Response | None:
        respond = self._service.respond
        if respond is None:
            return None
        try:
            # The hook gets a copy, since the body shares its values with the rows.
            text = json.dumps(body)
            shaped = respond(request, copy := json.loads(text))
            if type(shaped) is tuple:
                return json_response(int(shaped[0]), shaped[1])
            if shaped is None and copy == json.loads(text):
                return None
            return json_response(status, copy if shaped is None else shaped)
        except Exception as error:
            mistake = UsageError(
                f"respond= raised {type(error).__name__}: {error}, for {request.method} {request.path}",
                where=f"rest service {self._service.name!r}",
                advice="It is called for each success. Return None for a response that it does not change.",
            )
            self._world().error = self._world().error or mistake  # the code under test may catch it
            raise mistake from error


def _without_tokens(route: str) -> str:
    """Lessons appear in reports, so a route such as `POST /bot123:SECRET/send` loses its credential."""
    for token in path_tokens(route):
        route = route.replace(token, "{token}")
    return route
