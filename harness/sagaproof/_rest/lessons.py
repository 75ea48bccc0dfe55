"""A lesson is one change to the responses of a route, which a machine has learned from a tool's error.

Lessons are plain data, because kept tests spell them out. So the meaning of an action must not change.
No action overwrites what a response says about the state: a field that a request has set keeps its value.
"""

import json
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any, Final, Literal, NamedTuple

from sagaproof._rest.bodies import content_of, with_content
from sagaproof._rest.objects import CREATED_AT, as_uuid, seeds

Action = Literal["add", "alias", "content", "convert", "replace", "uuid", "keep", "status", "find"]
type Path = tuple[str, ...]

EACH: Final = "*"
"""The part of a path that stands for each item of a list."""


class _Missing:
    def __repr__(self) -> str:
        return "MISSING"


MISSING: Final = _Missing()
"""The value at a path that a body lacks."""


class Lesson(NamedTuple):
    """A change at a `path` in the responses of a `route`, such as `GET /tickets/{id}`.

    | Action  | Value          | Change                                                                |
    | add     | any            | a missing or null field gets it                                       |
    | alias   | a name         | a missing or null field gets the value of this field beside it        |
    | content | list or object | the place gets what the response is about, as an envelope would have  |
    | convert | an example     | a value of another type gets that of the example                      |
    | replace | [old, new]     | that one value is replaced, as "active" is with the vendor's "open"   |
    | uuid    |                | a numeric id becomes a UUID                                           |
    | keep    | names          | an object loses all other fields, except those of other lessons       |
    | status  | a number       | the response has this status                                          |
    | find    | a `query_key`  | that one search finds an object, instead of none                      |
    """

    route: str
    action: Action
    path: Path = ()
    value: Any = None


def query_key(fields: Mapping[str, Any]) -> str:
    """Identify the parameters of a request without showing them."""
    return f"{zlib.crc32(json.dumps(fields, sort_keys=True, default=str).encode()):08x}"


def apply_lessons(
    lessons: Sequence[Lesson], fields: Mapping[str, Any], status: int, body: Any
) -> tuple[int, Any]:
    """Return the status and the body of the response to a request with these `fields`."""
    is_found = any(one.action == "find" and one.value == query_key(fields) for one in lessons)
    if is_found and content_of(body) == []:
        body = with_content(body, [_found_object(fields)])
    body = json.loads(json.dumps(body))  # the copies of the object are one dict until now
    content = deepcopy(content_of(body))
    for lesson in lessons:
        if lesson.action == "status":
            status = lesson.value
        elif lesson.action not in {"find", "keep"}:
            body = _changed(body, lesson.path, lesson, content, None)
    for lesson in lessons:
        if lesson.action == "keep":
            needed = [one.path[-1] for one in lessons if one.path and one.path[:-1] == lesson.path]
            body = _changed(body, lesson.path, lesson._replace(value=[*lesson.value, *needed]), content, None)
    return status, body


def shown_fields(lessons: Iterable[Lesson], row: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Return these fields of a stored object as the lessons show them, wherever the object is in a body."""
    shown = deepcopy(dict(row))
    wanted = set(names)
    for lesson in lessons:
        start = next((at for at, part in enumerate(lesson.path) if part in wanted), None)
        if start is not None and lesson.action in {"add", "alias", "replace"}:
            shown = _changed(shown, lesson.path[start:], lesson, None, None)
    return {name: value for name, value in shown.items() if name in wanted}


def _found_object(fields: Mapping[str, Any]) -> dict[str, Any]:
    first = next(iter(seeds().values()))
    asked_for = {name: value for name, value in fields.items() if name in first and name != "id"}
    return {"created_at": CREATED_AT, "updated_at": CREATED_AT, **first, **asked_for}


def _changed(value: Any, path: Path, lesson: Lesson, content: Any, parent: Any) -> Any:
    """Return a value after a lesson has been applied at a path within it."""
    if not path:
        return _ACTIONS[lesson.action](_Target(value, parent, content), lesson.value)
    key, rest = path[0], path[1:]
    if isinstance(value, list) and key == EACH:
        return [_changed(item, rest, lesson, content, value) for item in value]
    if isinstance(value, dict) and key != EACH:
        inner = _changed(value.get(key, MISSING), rest, lesson, content, value)
        if inner is not MISSING:
            value[key] = inner
    return value


class _Target(NamedTuple):
    value: Any
    parent: Any
    content: Any

    @property
    def is_empty(self) -> bool:
        return self.value is MISSING or self.value is None


def _add(target: _Target, value: Any) -> Any:
    return deepcopy(value) if target.is_empty else target.value


def _alias(target: _Target, name: str) -> Any:
    if target.is_empty and isinstance(target.parent, dict):
        return deepcopy(target.parent.get(name, MISSING))
    return target.value


def _content(target: _Target, form: str) -> Any:
    content = deepcopy(target.content)
    if form == "list" and not isinstance(content, list):
        return [content]
    return content


def _convert(target: _Target, example: Any) -> Any:
    value = target.value
    if target.is_empty or type(value) is type(example):
        return value
    if isinstance(example, list):
        return [value]
    if isinstance(example, dict):
        # A vendor that expands a field, such as `status`, has its value under one of these names.
        return deepcopy(example) if isinstance(value, list) else {"id": value, "name": value}
    if isinstance(example, str) and isinstance(value, int | float):
        return str(value)
    if type(example) in {int, float} and isinstance(value, str) and value.isdecimal():
        return type(example)(value)
    return example


def _replace(target: _Target, pair: Sequence[Any]) -> Any:
    old, new = pair
    return deepcopy(new) if target.value == old else target.value


def _uuid(target: _Target, _value: None) -> Any:
    return as_uuid(str(target.value)) if str(target.value).isdecimal() else target.value


def _keep(target: _Target, names: Sequence[str]) -> Any:
    if not isinstance(target.value, dict):
        return target.value
    return {name: value for name, value in target.value.items() if name in names}


_ACTIONS: Final[Mapping[str, Callable[[_Target, Any], Any]]] = {
    "add": _add,
    "alias": _alias,
    "content": _content,
    "convert": _convert,
    "replace": _replace,
    "uuid": _uuid,
    "keep": _keep,
}
