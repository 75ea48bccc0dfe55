"""Interpret the body of a response, and describe it for findings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from sagaproof._model.event import Told
from sagaproof._model.fault import Learnt

__all__ = ["POOR", "error_code", "is_nothing_to_undo", "is_poor", "told_text"]

POOR: Final = frozenset({Learnt.BARE, Learnt.RENAMED, Learnt.NULLS})
"""Answers that tell a success and lack something."""

_GONE: Final = frozenset({404, 410})


def is_poor(told: Told) -> bool:
    """Whether an answer told a success and lacked something: to whom that does not matter, it is none."""
    return told.learnt in POOR


def is_nothing_to_undo(told: Told) -> bool:
    """Whether an undo was told that its work is done or never needed: gone, `already_...`, or fenced off."""
    if told.ok:
        return isinstance(told.body, Mapping) and told.body.get("state") == "fenced"
    return told.status in _GONE or error_code(told).startswith("already_")


def error_code(told: Told) -> str:
    """The short code in an error answer, empty if there is none, or if the answer was torn off."""
    if told.learnt == Learnt.TORN:
        return ""
    error = told.body.get("error") if isinstance(told.body, Mapping) else None
    return str(error.get("code", "")) if isinstance(error, Mapping) else ""


def told_text(told: Told | None) -> str:
    """What a caller was told: `503`, `timeout`, `no answer`."""
    if told is None:
        return "no answer"
    return str(told.status) if told.learnt == Learnt.STATUS and told.status else told.learnt
