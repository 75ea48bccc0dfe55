"""The parameter through which a tool or a hook receives its idempotency key."""

import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any, Final

KEY: Final = "key"
"""The keyword-only parameter that receives the idempotency key. The agent cannot pass it."""


def takes_key(function: Callable[..., Any]) -> bool:
    """Return whether a function has a keyword-only parameter `key`."""
    try:
        found = inspect.signature(function, annotation_format=Format.FORWARDREF).parameters.get(KEY)
    except TypeError, ValueError:
        return False
    return found is not None and found.kind is found.KEYWORD_ONLY
