"""Let the libraries of an MCP server process each JSON schema once, and not in every run.

The server is still asked for its tools in each run, because they may depend on the set-up, and because
listing them may run the user's code. What takes the time is a function of a schema alone: fastmcp inlines its
references for each listing, and the SDK checks it against the metaschema for each call.
"""

import marshal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import FunctionType
from typing import Any, Final

from jsonschema import Draft7Validator, Draft202012Validator

from sagaproof._sandbox.patching import hooked

_CANONICAL: Final = 2
"""In later versions of `marshal`, equal data can have different bytes."""

_results: Final[dict[tuple[FunctionType, bytes], bytes]] = {}
"""Serialized, so that each caller gets a copy that it may change."""


@contextmanager
def remembering_schemas() -> Iterator[None]:
    """Answer from memory for a known schema. A function that a release lacks only costs its time."""
    functions = [
        *(getattr(kind.check_schema, "__func__", None) for kind in (Draft7Validator, Draft202012Validator)),
        getattr(sys.modules.get("fastmcp.utilities.json_schema"), "dereference_refs", None),
    ]
    with ExitStack() as stack:
        for function in functions:
            if isinstance(function, FunctionType):
                stack.enter_context(hooked(function, partial(_remembered, function)))
        yield


def _remembered(function: FunctionType, original: Callable[..., Any], *args: Any, **options: Any) -> Any:
    """Call a function once for the same plain data. An error is not remembered, and so is raised again."""
    data = [value for value in args if not isinstance(value, type)]  # each validator has its own function
    try:
        key = (function, marshal.dumps((data, options), _CANONICAL))
    except ValueError:
        key = None
    if key is not None and key in _results:
        return marshal.loads(_results[key])  # noqa: S302  # written below
    result = original(*args, **options)
    if key is not None:
        with suppress(ValueError):
            _results[key] = marshal.dumps(result)
    return result
