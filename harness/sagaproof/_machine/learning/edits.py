"""Turn "this place needs such a value" into lessons, and make up the value of a missing field."""

from collections.abc import Sequence
from typing import Any, Final

from sagaproof._machine.learning.rest_fakes import Lessons
from sagaproof._machine.learning.watched_json import Place, Read, places_in, root_of
from sagaproof._rest.lessons import EACH, MISSING, Action, Lesson
from sagaproof._rest.objects import CREATED_AT, SEED_IDS, as_uuid
from sagaproof._words import (
    STATUS_FIELDS,
    is_id,
    is_money_field,
    is_plural,
    is_time_field,
    mentions_trouble,
    nouns,
    words_of,
)

_UUID: Final = as_uuid(SEED_IDS[0])


class Edits:
    """Derives other lessons from the `lessons` of an attempt. `reads` are its uses of responses."""

    def __init__(self, lessons: Lessons, reads: Sequence[Read]) -> None:
        self.lessons = lessons
        self._reads = reads

    def plus(self, place: Place, action: Action, value: Any = None) -> Edits:
        """Add a lesson."""
        service, route, path = place.key
        lesson = Lesson(route, action, path, value)
        own = self.lessons.get(service, ())
        return self if lesson in own else Edits({**self.lessons, service: (*own, lesson)}, self._reads)

    def supply(self, place: Place) -> Edits:
        """Add a missing field, with a value that suits its name."""
        if twin := _twin_of(place):
            return self.plus(place, "alias", twin)
        return self.give(place, value_for(place.name))

    def give(self, place: Place, example: Any) -> Edits:
        """Give a place this value, or if it has one from the fake's state, only its type."""
        edits, value = self, place.value
        if (guess := self._guess_at(place)) is not None:
            edits, value = self._without(place, guess), MISSING
        if form := self._content_form(place, example):
            return edits.plus(place, "content", form)
        if value is MISSING or value is None:
            return edits.plus(place, "add", example)
        if example == _UUID and str(value).isdecimal():
            return edits.plus(place, "uuid")
        if type(value) is type(example) or example is None:
            return edits.plus(place, "replace", [value, example])
        return edits.plus(place, "convert", example)

    def set(self, place: Place, value: Any) -> Edits:
        """Give a place exactly this value, where it has its present one."""
        if place.value is MISSING or place.value is None or self.is_made_up(place):
            return self.give(place, value)
        return self.plus(place, "replace", [place.value, value])

    def without_field(self, place: Place) -> Edits:
        """Remove a field. Its object keeps only the others that it has now, whatever a request adds."""
        parent = _parent_of(place)
        service, route, path = parent.key
        edits, names = self, list(parent.value)
        for lesson in self.lessons.get(service, ()):
            if lesson[:3] == (route, "keep", path):
                edits, names = self._without(parent, lesson), lesson.value
        return edits.plus(parent, "keep", [name for name in names if name != place.name])

    def is_made_up(self, place: Place) -> bool:
        """Return whether the value of a place is from a lesson."""
        return self._guess_at(place) is not None

    def _guess_at(self, place: Place) -> Lesson | None:
        service, route, path = place.key
        guess = Lesson(route, "add", path, place.value)
        return guess if guess in self.lessons.get(service, ()) else None

    def _without(self, place: Place, lesson: Lesson) -> Edits:
        service = place.served.service
        others = tuple(one for one in self.lessons[service] if one != lesson)
        return Edits({**self.lessons, service: others}, self._reads)

    def _content_form(self, place: Place, example: Any) -> str:
        """Return "list" or "object" if a place is an envelope for what its response is about."""
        if EACH in place.path or not isinstance(example, list | dict):
            return ""
        is_page = isinstance(place.served.content, list)
        if isinstance(example, list):
            # In a single object, an empty list is more likely to be a field, such as `tags`.
            is_wrapped = (example != [] and self._is_envelope(place)) or isinstance(place.value, dict)
            is_about_trouble = mentions_trouble(place.name)
            return (
                "list" if (is_page and not is_about_trouble) or (is_wrapped and len(place.path) < 2) else ""
            )
        if not place.path:
            return "" if is_page else "object"
        is_named = bool(nouns(place.name)) and nouns(place.name)[-1] in nouns(place.served.route)
        is_made_up = place.value is MISSING or self.is_made_up(place)
        return "object" if not is_page and is_made_up and (is_named or self._is_envelope(place)) else ""

    def _is_envelope(self, place: Place) -> bool:
        """Code that has read `body["id"]` takes the body for the object, so `body["owner"]` is a field."""
        content = place.served.content
        for read in self._reads:
            other = read.place
            is_beside = other.served is place.served and len(other.path) == 1 and other.path != place.path
            if is_beside and other.name in content and other.name not in STATUS_FIELDS:
                return False
        return len(place.path) == 1


def _parent_of(place: Place) -> Place:
    parents = (one for one in places_in(root_of(place.served)) if one.path == place.path[:-1])
    unknown = Place(place.served, place.path[:-1], {})
    return next((one for one in parents if isinstance(one.value, dict)), unknown)


def _twin_of(place: Place) -> str:
    """Return the field with the same value: `created_at` for `createdAt`, or `id` for `gid`."""
    beside = _parent_of(place).value
    words = words_of(place.name)
    for name in beside:
        if name != place.name and "".join(words_of(name)) == "".join(words):
            return str(name)
    if "id" not in beside or place.name == "id" or not words:
        return ""
    if len(words) == 1:
        return "id" if is_id(place.name) or words[0][1:] == "id" else ""
    segments = [part for part in place.served.route.split("/")[1:] if part != "{id}"]
    # `ticket_id` is the own id at `/tickets`, and that of another object at `/tickets/{id}/notes`.
    is_own = set(nouns(place.name)[:-1]) <= set(nouns("".join(segments[-1:])))
    return "id" if is_id(place.name) and is_own else ""


def value_for(name: str) -> Any:  # noqa: PLR0911  # one for each kind of name
    """Return a first guess. If its type is wrong, the next error says so."""
    words = words_of(name) or [""]
    if mentions_trouble(name) or "next" in words or "cursor" in words:
        return [] if is_plural(name) else None  # anything else would report a failure, or a further page
    if words[0] in {"is", "has"}:
        return False
    if is_plural(name):
        return []
    if is_id(name):
        return SEED_IDS[0]
    if is_time_field(name):
        return CREATED_AT
    if "date" in words:
        return CREATED_AT.partition("T")[0]
    if is_money_field(name):
        return 100
    return "kim@example.test" if words[-1] == "email" else name
