"""Guess which writes the code may repeat after a failure without doing harm."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from sagaproof._inference.recording import Call, Recording
from sagaproof._inference.undos import nouns_of
from sagaproof._wire.messages import AWS, Effect
from sagaproof._words import effect_of, is_repeatable, words_of

_QUESTION: Final = re.compile(r"_*(can|check(?!_?out|_?in_)|has|is|validate)_")
_RELATIONS: Final = frozenset(
    "assignee follower label link member permission reaction reviewer role tag watcher".split()  # noqa: SIM905
)
"""An object has each of these once, however often it is added."""


def accepted_repeats(recording: Recording) -> Iterator[tuple[Call, str]]:
    """Yield each write that is repeated after a failure and may be, with the reason."""
    usual = Counter(call.endpoint for call in recording.fault_free.calls)
    for run in recording.faulted:
        repeated = Counter(call.endpoint for call in run.calls) - usual
        for call in recording.fault_free.calls:
            if call.is_write and call.endpoint in repeated and (reason := _why_accepted(call)):
                yield call, reason


def _why_accepted(call: Call) -> str:
    if call.is_notification:
        return "a retry prefers a second message to none"
    if call.request.target.host == AWS:
        return "botocore repeats every operation by default"
    route = call.route
    last_words = words_of(route.rstrip("/").rpartition("/")[2])[-1:]
    if any(word.removesuffix("s") in _RELATIONS for word in last_words):
        return "it adds a relation, which exists only once"
    # The path of a POST often has no verb, but the function that sends it does.
    for caller in call.callers if call.request.target.method else ():
        name = caller.code.co_name
        effect = Effect.READ if _QUESTION.match(name) else effect_of(name)
        if effect is not Effect.UNKNOWN and nouns_of(name) & nouns_of(route):
            is_harmless = effect is Effect.READ or is_repeatable(name)
            return f"{name} is named like a read or an update" if is_harmless else ""
    return ""
