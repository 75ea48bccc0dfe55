"""Propose the lessons that may get a call past its failure, the most likely first.

A repair follows from an exception, which names a field or a type. A guess has less to go by: the code has
only looked at a response, and then given up.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from http import HTTPStatus
from typing import Any, Final

from sagaproof._machine.learning import validation_errors
from sagaproof._machine.learning.attempts import Attempt
from sagaproof._machine.learning.edits import Edits
from sagaproof._machine.learning.stated_values import stated_times, stated_values
from sagaproof._machine.learning.tested_constants import read_line, tested_constants
from sagaproof._machine.learning.tracing import Raised
from sagaproof._machine.learning.watched_json import Place, Read, places_in, root_of
from sagaproof._rest.lessons import EACH, MISSING
from sagaproof._rest.objects import CREATED_AT
from sagaproof._signatures import signature_of
from sagaproof._wire.normalize import leaves
from sagaproof._words import singular, words_of
from sagaproof.saga.redaction import is_secret

_MISSING_ARGUMENTS: Final = re.compile(r"missing \d+ required (?:positional|keyword-only) arguments?: (.*)")
_UNEXPECTED_ARGUMENT: Final = re.compile(
    r"(?:(\w+)\.\w+|(\w+))\(\) got an unexpected keyword argument '(.*?)'"
)
_TYPE_NAMES: Final = {"None": "NoneType", "string": "str"}
_TYPE_NAMES_IN: Final = re.compile(r"\b(NoneType|None|string|str|int|float|bool|dict|list)\b")
_FORMS: Final[tuple[Any, ...]] = ({}, 100, "text", [], CREATED_AT)
_SUSPECTS_MAX: Final = 4
_SUCCESSES: Final = (HTTPStatus.OK, HTTPStatus.CREATED, HTTPStatus.NO_CONTENT, HTTPStatus.ACCEPTED)


def repairs(attempt: Attempt) -> Iterator[Edits]:
    """Yield the edits that the exception of an attempt suggests."""
    raised = attempt.error
    if raised is None or not attempt.served:
        return
    reads = attempt.reads[: raised.reads_before]
    edits, error = Edits(attempt.lessons, reads), raised.error
    suspects = _suspects(attempt, reads)
    if complaints := validation_errors.complaints_of(error):
        yield from validation_errors.repairs(complaints, suspects, edits)
        yield from _as_lists(reads, edits)
    elif isinstance(error, KeyError) and error.args:
        yield from _for_key(error.args[0], suspects, edits)
        yield from _for_unknown_value(attempt, raised, suspects, edits)
    elif isinstance(error, IndexError):
        empty = [place for place in suspects if place.value == [] and edits.is_made_up(place)]
        yield from (edits.give(place, [{}]) for place in empty)
    elif isinstance(error, TypeError) and _is_about_names(error):
        yield from _for_constructor(attempt, raised, suspects, edits)
    elif isinstance(error, TypeError | AttributeError | ValueError | ArithmeticError):
        yield from _as_lists(reads, edits)
        yield from _for_unknown_value(attempt, raised, suspects, edits)
        yield from _for_type(error, suspects, edits)


def guesses(attempt: Attempt) -> Iterator[Edits]:
    """Yield edits for code that has looked at a response and given up, as after `if not body.get("ok")`."""
    error = attempt.error
    if not attempt.served or (error is not None and validation_errors.complaints_of(error.error)):
        return  # a validation error leaves nothing to guess
    edits, last = Edits(attempt.lessons, attempt.reads), root_of(attempt.served[-1])
    tested = [one for line, module in attempt.lines.items() for one in tested_constants(line, module)]
    names = {name for line in attempt.lines for name in read_line(line).names}
    others = [status for status in _SUCCESSES if status != last.served.response.status]
    for status in others:
        if status in tested or status.name in names:
            yield edits.plus(last, "status", int(status))
    if last.served.content == []:
        yield edits.plus(last, "find", last.served.query)
    yield from _for_fields(attempt, edits)
    if isinstance(last.served.content, list) and isinstance(last.value, dict):
        yield edits.give(last, [])  # for `if not isinstance(body, list)`
    if attempt.progress.has_effect and last.value is not None:  # a library may check the status
        yield from (edits.plus(last, "status", int(status)) for status in others)


def _for_fields(attempt: Attempt, edits: Edits) -> Iterator[Edits]:
    """Change the fields that the code has looked at, the latest first."""
    latest: dict[object, Read] = {}
    for read in reversed(attempt.reads):
        if read.use == "value" and read.place.path:
            latest.setdefault((read.place.key, read.code, read.line), read)
    for read in latest.values():
        for value in _compared_with(read, attempt):
            yield edits.set(read.place, value)
    for place in _distinct(read.place for read in latest.values()):
        if place.value is MISSING:
            yield from (edits.give(place, value) for value in _sought_in(place, attempt))
            yield edits.supply(place)
            yield edits.give(place, {})
        elif edits.is_made_up(place):
            yield edits.give(place, _opposite_of(place.value))


def _sought_in(place: Place, attempt: Attempt) -> list[str]:
    """Return the argument that a tool may seek in a list, as in `project.get("title") == project_title`."""
    if EACH not in place.path:
        return []
    given = leaves(dict(attempt.call.args))
    words = set(words_of(f"{place.name} {singular(place.served.route.rpartition('/')[2])}"))
    return [value for path, value in given if words.intersection(words_of(path)) and not is_secret(path)][:1]


def _suspects(attempt: Attempt, reads: Sequence[Read]) -> list[Place]:
    """Return the places that were read, the latest first, and then all others: a copy is not watched."""
    places = []
    for read in reversed(reads):
        places.append(read.place)
        if isinstance(read.place.value, list) and read.place.value:
            places.append(read.place.at(0))
    for served in reversed(attempt.served[-_SUSPECTS_MAX:]):
        places += places_in(root_of(served)) if served.response.body else ()
    return places


def _distinct(places: Iterable[Place]) -> list[Place]:
    by_key: dict[object, Place] = {}
    for place in places:
        by_key.setdefault(place.key, place)
    return list(by_key.values())


def _as_lists(reads: Sequence[Read], edits: Edits) -> Iterator[Edits]:
    """Code that iterates over an object gets its keys, and then fails on a text."""
    iterated = [read.place for read in reversed(reads) if read.use == "as list"]
    for place in _distinct(iterated)[:1]:
        yield edits.give(place, [])


def _for_key(key: object, suspects: Sequence[Place], edits: Edits) -> Iterator[Edits]:
    objects = _distinct(place for place in suspects if isinstance(place.value, dict))[:_SUSPECTS_MAX]
    if not isinstance(key, str):
        yield from (edits.give(place, [{}]) for place in objects)
        return
    missed = [place for place in suspects if place.value is MISSING and place.name == key]
    places = _distinct(missed)[:2] or [place.at(key) for place in objects if key not in place.value]
    yield from map(edits.supply, places)
    yield from (edits.give(place, None) for place in places[:1])  # as for `while body["more"]`


def _for_unknown_value(
    attempt: Attempt, raised: Raised, suspects: Sequence[Place], edits: Edits
) -> Iterator[Edits]:
    """The code looks a value up, as in `Status(body["status"])` or `LABELS[body["status"]]`."""
    known = tested_constants(raised.line, attempt.lines.get(raised.line, {}))
    quoted = [one for one in suspects if isinstance(one.value, str) and repr(one.value) in str(raised.error)]
    for place in _distinct(quoted)[:2]:
        for value in [value for value in known if value != place.name][:1]:
            yield edits.set(place, value)


def _is_about_names(error: TypeError) -> bool:
    return bool(_MISSING_ARGUMENTS.search(str(error)) or _UNEXPECTED_ARGUMENT.search(str(error)))


def _for_constructor(
    attempt: Attempt, raised: Raised, suspects: Sequence[Place], edits: Edits
) -> Iterator[Edits]:
    """The code passes an object to a function or a dataclass, as in `Ticket(**body)`."""
    unpacked = [read.place for read in attempt.reads[: raised.reads_before] if read.use == "unpacked"]
    objects = _distinct(place for place in (*unpacked[::-1], *suspects) if isinstance(place.value, dict))
    missing = _MISSING_ARGUMENTS.search(str(raised.error))
    unexpected = _UNEXPECTED_ARGUMENT.search(str(raised.error))
    for place in objects[:2]:
        if missing:
            supplied = edits
            for name in re.findall(r"'(\w+)'", missing[1]):
                supplied = supplied.supply(place.at(name))
            yield supplied
        elif unexpected and unexpected[3] in place.value:
            function = attempt.lines.get(raised.line, {}).get(unexpected[1] or unexpected[2])
            if names := _parameters_of(function):
                yield edits.plus(place, "keep", names)
            yield edits.without_field(place.at(unexpected[3]))


def _parameters_of(function: Any) -> list[str]:
    try:
        return list(signature_of(function).parameters)
    except TypeError, ValueError:
        return []


def _for_type(error: Exception, suspects: Sequence[Place], edits: Edits) -> Iterator[Edits]:
    """Give another form to the values that the error quotes, or whose type it names."""
    message = str(error)
    attribute = error.name if isinstance(error, AttributeError) else None
    forms = _forms_for(message, attribute)
    if attribute and not forms:
        # The client shows fields as attributes.
        yield from _for_key(attribute, suspects, edits)
        return
    types = {_TYPE_NAMES.get(name, name) for name in _TYPE_NAMES_IN.findall(message)}
    quoted = [place for place in suspects if isinstance(place.value, str) and repr(place.value) in message]
    of_type = [place for place in suspects if _type_of(place) in types]
    # `fromisoformat(None)` only says that its argument must be a `str`.
    absent = [place for place in suspects if _type_of(place) == "NoneType"]
    blamed = _distinct(
        [*quoted, *(absent if "must be" in message and "not" not in message else ()), *of_type]
    )
    made_up = [place for place in suspects if edits.is_made_up(place)]
    blamed = (blamed or _distinct([*made_up, *absent]))[:_SUSPECTS_MAX]
    for position, form in enumerate(forms):
        for place in blamed:
            if not position and _type_of(place) == "NoneType" and isinstance(form, str) and not attribute:
                yield edits.supply(place)
            if form != place.value:
                yield edits.give(place, form)


def _type_of(place: Place) -> str:
    return "NoneType" if place.value is MISSING else type(place.value).__name__


def _forms_for(message: str, attribute: str | None) -> list[Any]:
    if attribute:
        return [form for form in _FORMS[:4] if hasattr(form, attribute)]
    if re.search(r"indices must be|subscriptable|item assignment|mapping", message):
        return [{}]
    if re.search(r"iterable|has no len|unhashable type: 'slice'", message):
        return [[]]
    if re.search(r"operand|not supported between|format code|multiply", message):
        return [100, "text"]
    times = stated_times(message)
    if times:
        return times
    return [*(one for one in stated_values(message) if repr(one) not in message), *_FORMS]


def _compared_with(read: Read, attempt: Attempt) -> list[Any]:
    """Return the constants in the line of a read, or in the next one that tests the variable that it sets."""
    line, lines = (read.code, read.line), list(attempt.lines)
    if line not in attempt.lines:
        return []
    names = set(read_line(line).names)
    following = [one for one in lines[lines.index(line) + 1 :][:3] if one[0] is read.code]
    related = [one for one in following if names.intersection(read_line(one).names)]
    for one in (line, *related):
        if read_line(one).compares:
            constants = tested_constants(one, attempt.lines[one])
            return [value for value in constants if value != read.place.value][:2]
    return []


def _opposite_of(value: Any) -> Any:
    if value == []:
        return [{}]
    return None if value else True
