"""Guess the effect of a method or an operation from its name."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from sagaproof._wire.messages import Effect

_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z0-9]+")

_READS: Final = frozenset(
    """
    count describe download exists fetch find get head hget hgetall list load lookup mget query read retrieve
    scan search
    """.split()  # noqa: SIM905
)
_REPEATABLE: Final = frozenset(
    """
    acknowledge activate archive assign attach cancel close deactivate delete deregister destroy detach
    disable edit enable expire hdel hset lock mark modify patch purge put putfo release remove rename replace
    resume revoke sadd set setex setnx srem start stop suspend tag terminate transition unassign unlock
    unregister unsubscribe untag update upgrade upsert void
    """.split()  # noqa: SIM905
)
"""Writes that bring something into a given state, so that a repetition changes nothing more."""

_MESSAGES: Final = frozenset(
    """
    delay dispatch email enqueue invite mail notify produce publish reply send sendmail sms
    """.split()  # noqa: SIM905
)
_OTHER_WRITES: Final = frozenset(
    """
    acquire add allocate authorize book capture charge comment confirm copy create deploy finalize grant incr
    insert lpush merge move pay post provision push refund register reserve rpush save submit subscribe
    transfer upload write xadd
    """.split()  # noqa: SIM905
)
_WRITES: Final = _REPEATABLE | _MESSAGES | _OTHER_WRITES

_REMOVALS: Final = {
    "create": ("delete", "cancel", "destroy", "remove", "void"),
    "allocate": ("release",),
    "authorize": ("void", "cancel"),
    "book": ("cancel",),
    "charge": ("refund",),
    "provision": ("deprovision", "delete"),
    "register": ("deregister", "unregister"),
    "reserve": ("release", "cancel"),
    "run": ("terminate",),
    "subscribe": ("unsubscribe",),
}
"""For a verb that brings something into being, the verbs that take it away again."""

_SWITCHES: Final = {
    "acquire": ("release",),
    "deactivate": ("activate",),
    "detach": ("attach",),
    "disable": ("enable",),
    "lock": ("unlock",),
    "pause": ("resume", "unpause"),
    "stop": ("start",),
    "suspend": ("resume",),
}
"""For a verb that is often in force only for a while, the verbs that end it."""


def words_of(name: str) -> list[str]:
    """Split a name in snake case or camel case into words in lower case."""
    return [word.lower() for word in _WORD.findall(name)]


def verb_of(name: str) -> str:
    """Return the first known verb in the last part of a dotted name, or an empty string."""
    words = words_of(name.rpartition(".")[2])
    if words[:2] == ["apply", "async"]:  # Celery's way to enqueue a task
        return "enqueue"
    if words[:3] == ["get", "or", "create"]:
        return "upsert"
    if {"or", "update"} <= {*words} or {"or", "replace"} <= {*words}:
        return "upsert"
    for word in words:
        # An async variant often has the prefix "a", as in `acreate`.
        for candidate in (word, word.removeprefix("a")):
            if candidate in _READS or candidate in _WRITES:
                return candidate
    return ""


def effect_of(name: str) -> Effect:
    """Guess whether a call to another system reads or writes."""
    verb = verb_of(name)
    if not verb:
        return Effect.UNKNOWN
    return Effect.READ if verb in _READS else Effect.WRITE


def is_repeatable(name: str) -> bool:
    """Whether a write probably changes nothing more when it is repeated."""
    return verb_of(name) in _REPEATABLE


def is_message(name: str) -> bool:
    """Whether a write probably sends something that cannot be recalled."""
    return verb_of(name) in _MESSAGES


def removals_of(name: str) -> Iterator[str]:
    """Yield the names of calls that would remove what this one creates: `DeleteQueue` for `CreateQueue`."""
    return _with_other_verbs(name, _REMOVALS)


def ends_of(name: str) -> Iterator[str]:
    """Yield the names of calls that would end what this one begins: `StartInstances` for `StopInstances`."""
    return _with_other_verbs(name, _SWITCHES)


def _with_other_verbs(name: str, others: dict[str, tuple[str, ...]]) -> Iterator[str]:
    owner, dot, method = name.rpartition(".")
    found = next((word for word in _WORD.finditer(method) if word[0].lower() in others), None)
    if found is None:
        return
    for verb in others[found[0].lower()]:
        spelt = verb.title() if found[0].istitle() else verb
        yield f"{owner}{dot}{method[: found.start()]}{spelt}{method[found.end() :]}"
