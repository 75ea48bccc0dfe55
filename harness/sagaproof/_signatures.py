"""Read the signature of a function whose annotations may not be defined at run time."""

import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any, get_type_hints


def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the signature, with a `ForwardRef` for each undefined name.

    `inspect.signature` evaluates annotations. So it raises `NameError` for `def buy(shop: Shop)` if `Shop` is
    imported only under `TYPE_CHECKING`.
    """
    return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)


def hints_of(function: Callable[..., Any]) -> dict[str, Any]:
    """Return the type hints, with a `ForwardRef` for each undefined name. Strings are evaluated too."""
    return get_type_hints(function, format=Format.FORWARDREF)
