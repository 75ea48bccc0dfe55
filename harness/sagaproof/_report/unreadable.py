"""Why a text cannot be read as a report: it is none, it breaks off, it is damaged, or of another version."""

from __future__ import annotations

import json
import re
from typing import Final

from sagaproof.errors import UsageError

__all__ = ["no_json", "other_schema"]

_FAMILY: Final = "sagaproof-report/"
_BEGINS: Final = f'{{"schema":"{_FAMILY}'
_LITERALS: Final = ("true", "false", "null")
_HALF_A_NUMBER: Final = re.compile(r"-|\.|[eE][+-]?")
_NAME_ONE: Final = "Name the report.json that a run has written, or its folder."


def no_json(text: str, error: ValueError, where: str) -> UsageError:
    """What to raise for a text that a JSON reader gave up at. Only a report can be torn or damaged."""
    if not _is_ours(text):
        why = "it is not JSON" if isinstance(error, json.JSONDecodeError) else str(error)
        why = why if text.strip() else "it is empty"
        return UsageError(f"this is no report of sagaproof: {why}", where=where, advice=_NAME_ONE)
    at = error if isinstance(error, json.JSONDecodeError) else None
    if at is not None and _breaks_off(text, at):
        return UsageError(
            f"the report breaks off in line {at.lineno}", where=where, advice="It is torn: make it again."
        )
    place = "" if at is None else f" in line {at.lineno}, column {at.colno}"
    why = str(error) if at is None else at.msg
    return UsageError(f"the report is damaged{place}: {why}", where=where, advice="Make it again.")


def other_schema(schema: object, current: str, where: str) -> UsageError:
    """What to raise for JSON with another schema than the `current` one, or with none (None)."""
    if not isinstance(schema, str) or not schema.startswith(_FAMILY):
        why = "its JSON names no schema" if schema is None else f"its schema is {schema!r}"
        return UsageError(f"this is no report of sagaproof: {why}", where=where, advice=_NAME_ONE)
    newer = _number(schema) > _number(current)
    advice = "Read it with a newer sagaproof." if newer else "Make the report again with this version."
    return UsageError(f"the schema is {schema!r} and not {current!r}", where=where, advice=advice)


def _is_ours(text: str) -> bool:
    """Whether a report of any version begins like this, or names its schema further down."""
    begins = "".join(text[: 2 * len(_BEGINS)].split())[: len(_BEGINS)]
    return bool(begins) and (_BEGINS.startswith(begins) or f'"{_FAMILY}' in text)


def _breaks_off(text: str, error: json.JSONDecodeError) -> bool:
    """Whether what was expected is missing because the text is at its end."""
    rest = text[error.pos :].strip()
    return (
        not rest
        or error.msg.startswith("Unterminated string")
        or (error.msg.startswith("Invalid \\u") and len(rest) < len("\\uXXXX"))
        or any(literal.startswith(rest) for literal in _LITERALS)
        or _HALF_A_NUMBER.fullmatch(rest) is not None
    )


def _number(schema: str) -> int:
    """The version in the name of a schema; -1 in any other text."""
    number = schema.removeprefix(_FAMILY)
    return int(number) if number.isdecimal() else -1
