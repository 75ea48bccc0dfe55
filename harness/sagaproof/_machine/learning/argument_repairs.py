"""Propose other arguments for a call that has failed or changed nothing, as a model would."""

import json
import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import Any, Final, NamedTuple

from sagaproof._machine.arguments import UNKNOWN
from sagaproof._machine.known_values import Label, unique
from sagaproof._machine.learning.attempts import Attempt
from sagaproof._machine.learning.edits import value_for
from sagaproof._machine.learning.stated_values import stated_times, stated_values
from sagaproof._machine.learning.tested_constants import read_line, tested_constants
from sagaproof._machine.schemas import ArgumentSchema, schema_of
from sagaproof._rest.lessons import EACH, MISSING
from sagaproof._rest.objects import SEED_IDS, as_uuid
from sagaproof._words import ends_period, is_id, is_reference, is_time_field, words_of

_DEPTH_MAX: Final = 4
_VALUES_MAX: Final = 3
_SOMEONE: Final = {"name": "Kim", "email": "kim@example.test"}
_SEED_IDS: Final = (*SEED_IDS, *map(int, SEED_IDS), as_uuid(SEED_IDS[0]))
_LOOKS_LIKE_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d|\d\d:\d\d")

Plausible = Callable[[Label, ArgumentSchema], Sequence[Any]]


class _Slot(NamedTuple):
    """An argument, or a field within one. Its `value` is `MISSING` if the call omits it."""

    path: tuple[str | int, ...]
    name: str
    value: Any
    schema: ArgumentSchema


class ArgumentRepairs:
    """The proposals for one tool, which is `declared` to the model. `fixed` arguments are the user's."""

    def __init__(self, tool: str, declared: Any, fixed: Container[str], plausible: Plausible) -> None:
        self._tool = tool
        self._schema = ArgumentSchema(schema_of(declared), schema_of(declared))
        self._description = str(getattr(declared, "description", None) or "")
        self._fixed = fixed
        self._plausible = plausible

    def of(self, attempt: Attempt) -> Iterator[dict[str, Any]]:
        """Yield arguments to try, first those that the error asks for."""
        args, complaint = attempt.call.args, complaint_of(attempt)
        slots = [slot for slot in _slots(dict(args), self._schema, ()) if slot.path[0] not in self._fixed]
        omitted = [slot for slot in slots if slot.value is MISSING]
        given = [slot for slot in slots if slot.value is not MISSING and not _has_slots(slot)]
        named = [slot for slot in omitted if _names(complaint, slot.name)]
        blamed = [slot for slot in given if _blame(slot, complaint)]
        blamed.sort(key=lambda slot: -_blame(slot, complaint))
        others = sorted((slot for slot in given if slot not in blamed), key=lambda slot: is_id(slot.name))

        yield _with(args, self._first_values(named))
        times = [slot for slot in given if _takes_time(slot)]
        yield from _with_other_structure(args, slots, attempt)
        yield from self._each(args, blamed, lambda slot: _stated(complaint, slot))
        yield _with(args, _first_of(times, lambda slot: _times(complaint, slot)))
        yield _with(args, _first_of(given, lambda slot: _times(self._about(slot), slot)))
        # A time from a response may have the right form, but be in the past.
        yield _with(args, _first_of(times, lambda slot: _times(slot.value, slot)))
        yield from self._each(args, blamed, lambda slot: _stated(self._about(slot), slot))
        yield from self._each(args, [*blamed, *others], lambda slot: _tested(attempt, slot))
        yield from self._each(args, blamed or others, lambda slot: _looked_at(attempt, slot))
        yield from self._each(args, blamed, self._values)
        yield from self._each(args, [one for one in others if isinstance(one.value, bool)], self._values)
        yield from self._each(args, times, lambda slot: _times(complaint, slot))
        yield from self._each(args, () if blamed or named else others, lambda slot: _stated(complaint, slot))
        # An update needs just one more argument, and others would only be made-up values.
        yield from self._each(args, omitted[:_VALUES_MAX] if attempt.changes_nothing else (), self._values)
        yield _with(args, self._first_values(omitted))
        for slot in (*named, *omitted):
            yield _with(args, self._first_values([slot]))
        yield from self._each(args, others, lambda slot: _stated(self._about(slot), slot))
        yield from self._each(args, others, self._values)

    def _each(
        self, args: Mapping[str, Any], slots: Sequence[_Slot], values_for: Callable[[_Slot], Iterable[Any]]
    ) -> Iterator[dict[str, Any]]:
        """Change one slot at a time, each to its best value before any gets its second best."""
        values = [_suitable(slot, values_for(slot)) for slot in slots]
        for rank in range(_VALUES_MAX):
            for slot, own in zip(slots, values, strict=True):
                if rank < len(own):
                    yield _with(args, [(slot, own[rank])])

    def _first_values(self, slots: Sequence[_Slot]) -> list[tuple[_Slot, Any]]:
        return _first_of(slots, lambda slot: [*_times(self._about(slot), slot), *self._values(slot)])

    def _values(self, slot: _Slot) -> list[Any]:
        values = list(self._plausible(Label(slot.name, self._tool), slot.schema))
        if is_id(slot.name) and len(values) > 1:
            values = [value for value in values if value != UNKNOWN]
        if slot.schema.type in ("integer", "number"):
            values.insert(1, 1)  # a position, a rating or a quantity
        if slot.schema.type == "boolean" and slot.value is MISSING:
            values.sort(key=lambda value: value in slot.schema.examples)  # its default changes nothing
        if slot.path[-1] == 0 and slot.schema.type is None:
            values.insert(0, _SOMEONE)  # an item of a plain `list`
        return values

    def _about(self, slot: _Slot) -> str:
        """Return the description of an argument, and what that of its tool says after its name."""
        lines = re.findall(rf"\b{re.escape(slot.name)}\b(.*)", self._description)
        return "\n".join([slot.schema.description, *lines])


def complaint_of(attempt: Attempt) -> str:
    """Return what a tool has said and raised, as plain text."""
    if attempt.changes_nothing:
        return ""  # its result is data
    errors = [str(one.error) for one in attempt.raised[-_VALUES_MAX:]]
    return "\n".join([*_texts_in(attempt.result), *errors])


def _texts_in(result: Any) -> Iterator[str]:
    if isinstance(result, str) and result.startswith("{"):
        with suppress(ValueError):
            result = json.loads(result)
    if isinstance(result, Mapping):
        for value in result.values():
            yield from _texts_in(value)
    elif isinstance(result, list):
        yield f"one of: {', '.join(text for item in result for text in _texts_in(item))}"
    elif isinstance(result, str):
        yield result


def _slots(value: Any, schema: ArgumentSchema, path: tuple[str | int, ...]) -> Iterator[_Slot]:
    inner: list[_Slot] = []
    if isinstance(value, dict):
        properties = schema.properties()
        for name in {**properties, **value}:
            described = properties.get(name) or ArgumentSchema({}, {})
            inner.append(_Slot((*path, name), name, value.get(name, MISSING), described))
    elif isinstance(value, list) and value:
        inner.append(_Slot((*path, 0), str(path[-1]), value[0], schema.items()))
    for slot in inner if len(path) < _DEPTH_MAX else ():
        # A strict schema requires each argument, and has null for one that is left out.
        yield slot._replace(value=MISSING) if slot.value is None else slot
        yield from _slots(slot.value, slot.schema, slot.path)


def _has_slots(slot: _Slot) -> bool:
    return isinstance(slot.value, dict | list) and bool(slot.value)


def _blame(slot: _Slot, complaint: str) -> int:
    """Return how many signs point at an argument."""
    return _quotes(complaint, slot.value) + _names(complaint, slot.name)


def _names(text: str, name: str) -> bool:
    """Return whether a text has a name, also as `start time` for `start_time`."""
    pattern = r"[ _-]?".join(map(re.escape, words_of(name)))
    return bool(pattern) and re.search(rf"(?<![^\W_]){pattern}(?![^\W_])", text, re.IGNORECASE) is not None


def _quotes(text: str, value: Any) -> bool:
    return re.search(rf"(?<!\w){re.escape(str(value))}(?!\w)", text) is not None


def _takes_time(slot: _Slot) -> bool:
    is_named = is_time_field(slot.name) or "date" in words_of(slot.name)
    return isinstance(slot.value, str) and (is_named or _LOOKS_LIKE_TIME.search(slot.value) is not None)


def _times(text: str, slot: _Slot) -> list[str]:
    return stated_times(text, is_end=ends_period(slot.name))


def _stated(text: str, slot: _Slot) -> list[Any]:
    values = stated_values(text, is_end=ends_period(slot.name))
    if is_reference(slot.name) and slot.value in _SEED_IDS:
        # What follows `no order 101` is no better id, unless it asks for another form of the same.
        return [value for value in values if value in _SEED_IDS]
    return [value for value in values if value != slot.name]


def _with_other_structure(
    args: Mapping[str, Any], slots: Sequence[_Slot], attempt: Attempt
) -> Iterator[dict[str, Any]]:
    """Follow an exception about what the schema leaves open: the items of a `list`, the keys of a `dict`."""
    error = None if attempt.error is None else attempt.error.error
    key = error.args[0] if isinstance(error, KeyError) and error.args else None
    for slot in slots:
        if isinstance(slot.value, dict):
            if isinstance(key, str) and key not in slot.value and not slot.schema.has_properties:
                yield _with(args, [(slot, {**slot.value, key: value_for(key)})])
        elif isinstance(error, TypeError | AttributeError) and slot.schema.type is None:
            yield _with(args, [(slot, _SOMEONE)])


def _tested(attempt: Attempt, slot: _Slot) -> list[Any]:
    """Return the constants with which the code has compared an argument, as in `if action == "create"`."""
    found = []
    for line, module in attempt.lines.items():
        if read_line(line).mentions(slot.name) and not is_reference(slot.name):
            found += [value for value in tested_constants(line, module) if value != slot.name]
    return found


def _looked_at(attempt: Attempt, slot: _Slot) -> list[Any]:
    """Return what the tool has read from the items of a list, as when it looks for a project by its name."""
    places = [read.place for read in attempt.reads if EACH in read.place.path]
    texts = [place for place in places if isinstance(place.value, str) and place.name != "id"]
    words = set(words_of(slot.name))
    texts.sort(key=lambda place: words.isdisjoint(words_of(place.name)))
    firsts = {place.key: place.value for place in reversed(texts)}
    return [firsts[key] for key in dict.fromkeys(place.key for place in texts)]


def _suitable(slot: _Slot, values: Iterable[Any]) -> list[Any]:
    """Return the values that the schema allows. A number may be meant as a text, and the reverse."""
    found = []
    for value in values:
        if slot.schema.type == "string" and type(value) is int:
            value = str(value)  # noqa: PLW2901
        elif slot.schema.type in ("integer", "number") and isinstance(value, str) and value.isdecimal():
            value = int(value)  # noqa: PLW2901
        if value != slot.value and slot.schema.accepts(value):
            found.append(value)
        if len(found) > 2 * _VALUES_MAX:
            break
    return list(unique(found))


def _first_of(
    slots: Sequence[_Slot], values_for: Callable[[_Slot], Iterable[Any]]
) -> list[tuple[_Slot, Any]]:
    return [(slot, value) for slot in slots for value in _suitable(slot, values_for(slot))[:1]]


def _with(args: Mapping[str, Any], changes: Iterable[tuple[_Slot, Any]]) -> dict[str, Any]:
    changed = deepcopy(dict(args))
    for slot, value in changes:
        container: Any = changed
        for part in slot.path[:-1]:
            container = container[part]
        container[slot.path[-1]] = deepcopy(value)
    return changed
