"""The exceptions, log records and alerts of a run, in a form that can be compared with another run's."""

import re
from collections import Counter
from typing import Final

from sagaproof._model.claim import ErrorLink
from sagaproof._model.effect import Effect
from sagaproof._model.event import PRINTED, Logged
from sagaproof._model.history import History

_VARYING: Final = re.compile(r"0x[\da-f]+|\d+([.:]\d+)+|\d+ ?m?s\b")
"""Addresses, times and durations differ between runs, and say nothing about a failure."""

_VALUE: Final = re.compile(r"\b(?:[^\W\d]*\d\w*|[a-f]{4,})\b")
"""A number or a generated id, which may or may not depend on the failure."""


def statement_of(source: ErrorLink | Logged | Effect) -> str:
    """Return what an exception, a log record or an alert says."""
    content: object
    if isinstance(source, ErrorLink):
        content = (source.type, source.text)
    elif isinstance(source, Logged):
        content = (source.level, source.text, source.args, [link[:2] for link in source.errors])
    else:
        content = (source.full, source.args)
    return _VARYING.sub("#", repr(content))


def statements_of(history: History) -> Counter[str]:
    """Count everything that a run says to its caller and to people."""
    sources: list[ErrorLink | Logged | Effect] = [*history.ending.errors, *history.logs, *history.cases]
    sources += (remark for remark in history.remarks if remark.level != PRINTED)
    return Counter(map(statement_of, sources))


def differing_values(one: str, other: str) -> set[int]:
    """Return the indexes of the values in which two statements differ, if that is their only difference."""
    if _VALUE.split(one) != _VALUE.split(other):
        return set()
    pairs = zip(_VALUE.findall(one), _VALUE.findall(other), strict=True)
    return {index for index, (mine, theirs) in enumerate(pairs) if mine != theirs}
