"""Read from an error or a description which values it asks for: a format, a choice, an example or a type."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final

from sagaproof._machine.known_values import unique
from sagaproof._rest.objects import SEED_IDS, as_uuid

_START: Final = datetime(2026, 2, 2, 10, tzinfo=UTC)
"""A Monday, four weeks after the virtual clock starts."""

_TEXT_MAX: Final = 2000
_UNIT: Final = "YYYY|YY|MM|DD|HH|MI|SS"
_LAYOUT: Final = re.compile(
    rf"(?<![a-z])(?P<units>(?:{_UNIT})(?:[-/:. T]?(?:{_UNIT}))+?)(?P<fraction>\.[sf]{{3,6}})?"
    r"(?P<suffix>Z|[+±]HH:?MM|[+-]\d\d:\d\d| ?AM/PM)?(?![a-z]|[-/:. ](?:" + _UNIT + r")(?![a-su-z]))",
    re.IGNORECASE,
)
"""A layout for people, such as `DD.MM.YYYY hh:mm`."""

_DIRECTIVES: Final = re.compile(r"%[YymdHIbBaA](?:[-/:., T]{0,2}%[a-zA-Z])+Z?")
_MOMENT: Final = re.compile(
    r"\d{4}-\d\d-\d\d(?P<time>[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?)?"
)
_QUOTED: Final = re.compile(r"""(?<!\w)(["'`])([^"'`\n]{1,60})\1(?!\w)""")
_INTRODUCED: Final = re.compile(
    r"(?:\b(?P<example>e\.g\.|for example|example|such as|like)|\bone of|\bbe|\bfrom|\buse|\bare|:|\()"
    r"[,:]?\s*[\[({]?(?=(?P<values>[^\n;:()\[\]{}]+(?::\d\d)*))",
    re.IGNORECASE,
)
_REJECTED: Final = re.compile(r",\s*(?:not|got) [^\s,;]+")
"""The value that was given, as in `must be real number, not str`."""
_SEPARATOR: Final = re.compile(r",\s*(?:or\s+)?|\s+or\s+|\s*\|\s*")
_NUMBER: Final = r"(-?\d+)(?:\.\d+)?"
_BOUNDS: Final = (
    (rf"(?:between|from|range) {_NUMBER}(?: and | to |-)\d", 0),
    (rf"(?:or equal to|at least|at most|minimum(?: of| is)?|maximum(?: of| is)?|exceed|[<>]=) {_NUMBER}", 0),
    (rf"(?:greater than|more than|above|>) {_NUMBER}", 1),
    (rf"(?:less than|below|<) {_NUMBER}", -1),
    (rf"\({_NUMBER} ?- ?\d+\)", 0),
)
"""The wordings of a limit, each with the step from its number to a valid one."""

_KINDS: Final[tuple[tuple[str, tuple[Any, ...]], ...]] = (
    (r"uuid", (as_uuid(SEED_IDS[0]),)),
    (r"valid e-?mail|e-?mail address|e-?mail format", ("kim@example.test",)),
    (r"(valid|absolute) ur[li]|url scheme|start with .?http", ("https://example.test/101",)),
    (r"e\.164|valid phone|country code", ("+12025550123",)),
    (r"base-?64|incorrect padding", ("aGVsbG8=",)),
    (r"json", ('{"name": "Kim"}', '[{"name": "Kim"}]')),
    (r"time ?zone", ("UTC",)),
    (r"boolean", (True,)),
    (r"integer|\bint\b|numeric|digits", (int(SEED_IDS[0]),)),
    (r"(valid|real|a) number|float|decimal|positive", (100,)),
    (r"dict|mapping|an object", ({},)),
    (r"valid (list|tuple|set|array)|a list|an array|iterable", ([],)),
    (r"valid string|\bstr\b|a string", ("text",)),
)
"""The names of kinds of value, each with examples."""


def stated_values(text: str, *, is_end: bool = False) -> list[Any]:
    """Return the values that a text asks for, the most specific first.

    Times are in the future, whatever an example says. The one that `is_end` of a period is after the others.
    """
    text = _REJECTED.sub(".", text[:_TEXT_MAX])
    return list(unique([*stated_times(text, is_end=is_end), *_listed(text), *_limits(text), *_kinds(text)]))


def stated_times(text: str, *, is_end: bool = False) -> list[str]:
    """Return a time in each format that a text states."""
    formats = [*_DIRECTIVES.findall(text), *map(_directives_of, _LAYOUT.finditer(text))]
    for example in _MOMENT.finditer(text):
        time = re.sub(r"^(.)\d\d:\d\d", r"\1%H:%M", example["time"] or "")
        formats.append(f"%Y-%m-%d{time}")
    if re.search(r"(?i)iso.?(8601|format)|rfc.?3339|valid date.?time|offset-naive", text):
        formats += ["%Y-%m-%dT%H:%M:%S+00:00", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d"]
    elif re.search(r"(?i)valid date|date format", text):
        formats.append("%Y-%m-%d")
    elif re.search(r"(?i)valid time\b|time format", text):
        formats.append("%H:%M")
    return [_moment(one, is_end=is_end) for one in dict.fromkeys(formats)]


def _moment(directives: str, *, is_end: bool) -> str:
    moment = _START
    if is_end:
        has_hour = "%H" in directives or "%I" in directives
        moment = moment.replace(hour=11) if has_hour else moment.replace(day=9)
    return moment.strftime(directives)


def _directives_of(layout: re.Match[str]) -> str:
    """Translate a layout for `strftime`. `MM` is the month before the hour, and the minute after it."""
    date, hour, time = layout["units"].upper().partition("HH")
    for unit, directive in (("YYYY", "%Y"), ("YY", "%y"), ("MM", "%m"), ("DD", "%d"), ("SS", "%S")):
        date = date.replace(unit, directive)
    time = time.replace("MM", "%M").replace("MI", "%M").replace("SS", "%S")
    fraction = re.sub(r"\w", "0", layout["fraction"] or "")
    suffix = (layout["suffix"] or "").upper().replace("AM/PM", "%p")
    suffix = suffix.replace("±", "+").replace("HH", "00").replace("MM", "00")
    return f"{date}{hour and '%H'}{time}{fraction}{suffix}"


def _listed(text: str) -> Iterator[str]:
    """Yield the values in `one of: low, high`, `e.g. Europe/Paris` and `'open'`."""
    for found in sorted(_INTRODUCED.finditer(text), key=lambda found: not found["example"]):
        sentence = re.split(r"\.(?:\s|$)", found["values"])[0]
        items = [item.strip(" '\"`") for item in _SEPARATOR.split(sentence)]
        if len(items) > 1 or found["example"]:
            yield from (item for item in items if item and item.count(" ") < 2 and not _MOMENT.match(item))
    for _, quoted in _QUOTED.findall(text):
        if "%" not in quoted and not _MOMENT.match(quoted) and not _LAYOUT.match(quoted):
            yield quoted


def _limits(text: str) -> Iterator[Any]:
    for pattern, step in _BOUNDS:
        for found in re.finditer(pattern, text, re.IGNORECASE):
            number = int(found[1]) + step
            if text[found.end() :].lstrip().startswith("char"):
                yield "x" * min(number, _TEXT_MAX)
            else:
                yield number


def _kinds(text: str) -> Iterator[Any]:
    for pattern, examples in _KINDS:
        if re.search(pattern, text, re.IGNORECASE):
            yield from examples
