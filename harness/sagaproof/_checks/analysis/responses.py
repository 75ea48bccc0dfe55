"""Interpret the body of a response, and describe it for findings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from sagaproof._model.event import Told
from sagaproof._model.fault import Learnt

__all__ = ["POOR", "error_code", "is_nothing_to_undo", "is_poor", "told_text"]

POOR: Final = frozenset({Learnt.BARE, Learnt.RENAMED, Learnt.NULLS})
"""The responses that report success but lack data."""

_GONE: Final = frozenset({404, 410})


def is_poor(told: Told) -> bool:
    """Return whether a response reported success but lacked data."""
    return told.learnt in POOR


def is_nothing_to_undo(told: Told) -> bool:
    """Return whether an undo learned that it is not needed: gone, `already_...` or fenced."""
    if told.ok:
        return isinstance(told.body, Mapping) and told.body.get("state") == "fenced"
    return told.status in _GONE or error_code(told).startswith("already_")


def error_code(told: Told) -> str:
    """Return the code in an error response, or an empty string if it has none or was truncated."""
    if told.learnt == Learnt.TORN:
        return ""
    error = told.body.get("error") if isinstance(told.body, Mapping) else None
    return str(error.get("code", "")) if isinstance(error, Mapping) else ""


def told_text(told: Told | None) -> str:
    """Describe a result, such as `503`, `timeout` or `no answer`."""
    if told is None:
        return "no answer"
    return str(told.status) if told.learnt == Learnt.STATUS and told.status else told.learnt
