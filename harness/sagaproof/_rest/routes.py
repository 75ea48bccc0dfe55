"""Work out from the method and the path of a request what it does, and to which object."""

import re
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import unquote

from sagaproof._rest.objects import IDS_OF_NOTHING
from sagaproof._wire.suggestions import looks_like_id
from sagaproof._wire.url_credentials import path_tokens
from sagaproof._words import (
    is_message,
    is_plural,
    is_query_segment,
    is_undo,
    singular,
    verb_of,
    words_of,
)

_CUSTOM_METHOD: Final = re.compile(r"(?<=\w)[:.](?=[a-z]+[A-Za-z]*$)")
"""Separates the verb in `/tasks/7:close` and `/contacts.create`."""


class Kind(Enum):
    """The effect of a request."""

    LIST = auto()
    GET = auto()
    CREATE = auto()
    UPDATE = auto()
    DELETE = auto()
    ACTION = auto()


_BY_VERB: Final = {
    **dict.fromkeys(("add", "create", "insert"), Kind.CREATE),
    **dict.fromkeys(("edit", "update", "upsert"), Kind.UPDATE),
    **dict.fromkeys(("delete", "destroy"), Kind.DELETE),
}
"""Some APIs put these into the path, in place of the method."""


class Route(NamedTuple):
    """The meaning of a method and a path.

    Attributes:
        kind: What it does.
        segment: The part of the path that names its collection.
        id: The id of its object, or "" if the path has none.
        parents: The collection and the id of each object that comes earlier in the path.
        verb: For an action, the part of the path that names it.
        text: The route in messages, such as `POST /invoices/{id}/send`.
    """

    kind: Kind
    segment: str
    id: str
    parents: tuple[tuple[str, str], ...]
    verb: str
    text: str

    @property
    def collection(self) -> str:
        """The name of its collection, the same for `/LineItems` and `/line_item`."""
        return collection_in(self.text, self.segment)


@lru_cache(maxsize=1024)
def collection_in(text: str, segment: str) -> str:
    """Return the name of a collection in the text of a route. Rows show it, so it has no credential."""
    for token in path_tokens(text):
        segment = segment.replace(token, "")
    return collection_of(segment)


@lru_cache(maxsize=1024)
def collection_of(segment: str) -> str:
    """Return the name of a collection, in the singular."""
    *first, last = [word for word in words_of(segment) if word.isascii()] or ["object"]
    return "_".join([*first, singular(last)])


type Words = tuple[str, ...]


@lru_cache(maxsize=4096)
def own_words(name: str, collection: str) -> Words:
    """Return the words of a field or a parameter without its collection: `gid` of a task's `task_gid`."""
    words = words_of(name)
    return tuple(word for word in words if singular(word) not in collection.split("_")) or tuple(words)


def segments_of(path: str) -> list[str]:
    """Split a path into its decoded segments."""
    return [unquote(segment) for segment in path.split("/") if segment]


@lru_cache(maxsize=4096)
def route_of(method: str, path: str, are_ids: tuple[bool, ...] | None = None) -> Route:
    """Return the meaning of a request. `are_ids` says for each segment what a document knows about it."""
    segments = segments_of(path.removesuffix(".json")) or ["objects"]
    flags = list(are_ids) if are_ids else _guess_ids(method, segments)
    *start, verb = _CUSTOM_METHOD.split(segments[-1])
    if start and method == "POST" and "@" not in segments[-1]:
        segments[-1:] = [start[0], verb]
        flags[-1:] = [_guess_ids(method, segments)[-2], False]
    shown = ("{id}" if is_id else segment for segment, is_id in zip(segments, flags, strict=True))
    text = f"{method} /{'/'.join(shown)}"
    if flags[-1]:
        by_method = {"GET": Kind.GET, "HEAD": Kind.GET, "DELETE": Kind.DELETE}
        return _route(by_method.get(method, Kind.UPDATE), segments, flags, text)
    last = segments[-1]
    is_verb = not is_plural(last) and len(segments) > 1 and verb_of(last) in words_of(last)[:1]
    is_verb |= is_query_segment(last) and len(segments) > 1
    if method in {"GET", "HEAD", "OPTIONS"} or (method == "POST" and is_query_segment(last)):
        if is_verb and not flags[-2]:
            return _route(Kind.LIST, segments[:-1], flags[:-1], text)
        return _route(Kind.LIST if is_verb or is_plural(last) else Kind.GET, segments, flags, text)
    kind = _BY_VERB.get(last.lower()) if is_verb else None
    if method == "DELETE" and len(segments) > 1 and _is_removal(last, segments[-2]):
        kind = Kind.DELETE
    if kind is not None:
        return _route(kind, segments[:-1], flags[:-1], text)
    if method == "POST" and is_verb:
        return _route(Kind.ACTION, segments[:-1], flags[:-1], text)._replace(verb=last)
    return _route(
        {"POST": Kind.CREATE, "DELETE": Kind.DELETE}.get(method, Kind.UPDATE), segments, flags, text
    )


def _guess_ids(method: str, segments: Sequence[str]) -> list[bool]:
    flags = [
        index > 0 and (segment in IDS_OF_NOTHING or looks_like_id(segment, list(segments[:index])))
        for index, segment in enumerate(segments)
    ]
    # In `DELETE /tags/vip`, only the method shows that the last word is an id.
    if method in {"PUT", "PATCH", "DELETE"} and len(segments) > 1 and is_plural(segments[-2]):
        last = segments[-1]
        is_verb = last.lower() in _BY_VERB or is_message(last)
        is_verb |= method == "DELETE" and _is_removal(last, segments[-2])
        flags[-1] |= not is_plural(last) and not is_verb
    return flags


def _is_removal(last: str, previous: str) -> bool:
    """Return whether the end of a path only repeats its method, as in `DELETE /tags/remove`."""
    return is_plural(previous) and last.isalpha() and not is_plural(last) and is_undo(last)


def _route(kind: Kind, segments: Sequence[str], flags: Sequence[bool], text: str) -> Route:
    objects, segment = [], "objects"
    for part, is_id in zip(segments, flags, strict=True):
        if is_id:
            objects.append((collection_in(text, segment), part))
        else:
            segment = part
    own_id = objects.pop()[1] if flags[-1] else ""
    return Route(kind, segment, own_id, tuple(objects), "", text)
