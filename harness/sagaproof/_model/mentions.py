"""Find out whether an escalation, as any JSON value, mentions a name."""

import re
from collections.abc import Iterator, Mapping

_WORD = re.compile(r"[\w.@:/-]*\w")


def words_of(value: object) -> frozenset[str]:
    """Every word in the strings and numbers of a value, mapping keys included."""
    words: set[str] = set()
    for text in _texts(value):
        words.add(text)
        words.update(_WORD.findall(text))
    return frozenset(words)


def mentions(words: frozenset[str], name: str | None) -> bool:
    """Whether `name` is one of the words, or occurs inside one set off by punctuation (`credit:cr_1`)."""
    if not name:
        return False
    if name in words:
        return True
    inside = re.compile(rf"(?<![\w-]){re.escape(name)}(?![\w-])")
    return any(name in word and inside.search(word) for word in words)


def mentions_call_id(words: frozenset[str], call_id: str) -> bool:
    """Whether a word is the id of a tool call, or a key that is derived from it, such as `order-7-c3`."""
    part = re.compile(rf"(?<![^\W_]){re.escape(call_id)}(?![^\W_])")
    return any(map(part.search, words))


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            yield str(key)
            yield from _texts(inner)
    elif isinstance(value, list | tuple | set | frozenset):
        for inner in value:
            yield from _texts(inner)
    elif value is not None and not isinstance(value, bool):
        yield str(value)
