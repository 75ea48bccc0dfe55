"""The name that reports give an operation whose route has a credential in it.

Runs and settings use the real name. The shown one ends with a digest of it, so that a plan, a baseline
or a setting may have either.
"""

import hashlib
import re
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Final

from sagaproof._model.operation import Operation

_MARK: Final = "_redacted_"
_NAME: Final = re.compile(r"\w+")


def redacted_name(name: str, tokens: Iterable[str]) -> str:
    """Return the name of an operation without the tokens of its route."""
    shown = name
    for token in tokens:
        shown = shown.replace("_".join(_NAME.findall(token)), "")
    if shown == name:
        return name
    return re.sub("_+", "_", shown).rstrip("_") + _MARK + _digest(name)


def shown_names(operations: Mapping[str, Operation]) -> dict[str, str]:
    """Return the name in reports for each real name that has a credential."""
    return {one.name: one.shown_name for one in operations.values() if one.shown_name}


def with_shown_names(text: str, names: Mapping[str, str]) -> str:
    """Replace the real names of operations in a text."""
    # The longest go first, because the name of an undo may contain that of its write.
    for name in sorted(names, key=len, reverse=True):
        text = text.replace(name, names[name])
    return text


def respelled(text: str, model: str) -> str:
    """Spell the operations in a text as they are in `model`, with their real or their redacted names."""
    if _MARK not in text and _MARK not in model:
        return text
    names = {_digest(name): name for name in _NAME.findall(model)}
    return _NAME.sub(lambda name: names.get(_digest(name[0]), name[0]), text)


def is_named_by(operation: str, pattern: str) -> bool:
    """Return whether a name or a glob from a setting matches an operation."""
    return fnmatchcase(operation, respelled(pattern, operation))


def _digest(name: str) -> str:
    """Return the digest of the real name, given either."""
    if found := re.search(rf"{_MARK}([\da-f]{{8}})$", name):
        return found[1]
    return hashlib.sha256(name.encode()).hexdigest()[:8]
