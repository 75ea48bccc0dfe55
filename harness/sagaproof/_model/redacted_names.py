"""The name that reports give an operation whose declared route has a credential in it.

Runs and settings use the real name. The shown one ends with a digest of it, so that a plan or a baseline may
have either.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from typing import Final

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


def respelled(text: str, model: str) -> str:
    """Spell the operations in a text as they are in `model`, with their real or their redacted names."""
    if _MARK not in text and _MARK not in model:
        return text
    names = {_digest(name): name for name in _NAME.findall(model)}
    return _NAME.sub(lambda name: names.get(_digest(name[0]), name[0]), text)


def _digest(name: str) -> str:
    """Return the digest of the real name, given either."""
    if found := re.search(rf"{_MARK}([\da-f]{{8}})$", name):
        return found[1]
    return hashlib.sha256(name.encode()).hexdigest()[:8]
