"""Serialize a report as JSON, and parse it with a diagnosis of truncated, damaged or foreign files."""

import json
import re
from typing import Any, Final

from pydantic import ValidationError

from sagaproof._input import parse_json
from sagaproof._printable import printable_json
from sagaproof._report.migration import OLDER_SCHEMAS, migrated
from sagaproof._report.schema import SCHEMA, Report
from sagaproof._validation import first_error
from sagaproof.errors import UsageError

_FAMILY: Final = "sagaproof-report/"
_PREFIX: Final = f'{{"schema":"{_FAMILY}'
_LITERALS: Final = ("true", "false", "null")
_PARTIAL_NUMBER: Final = re.compile(r"-|\.|[eE][+-]?")
_NOT_A_REPORT_ADVICE: Final = "Pass the report.json that a run has written, or its folder."


def as_json(report: Report) -> str:
    """Serialize a report with one field per line, so that reports can be diffed."""
    text = json.dumps(report.model_dump(mode="json", by_alias=True), indent=1, ensure_ascii=False)
    return printable_json(text) + "\n"


def json_schema() -> dict[str, Any]:
    """Return the JSON schema that is published as `report.schema.json`."""
    found = Report.model_json_schema(by_alias=True, mode="serialization")
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", "$id": SCHEMA, **found}


def from_json(text: str, *, where: str = "") -> Report:
    """Parse a report or raise `UsageError`. `where` names the file in errors."""
    text = text.removeprefix("\ufeff")  # some editors and shells add a byte order mark
    try:
        found: Any = parse_json(text)
    except ValueError as error:
        raise _syntax_error(text, error, where) from error
    schema = found.get("schema") if isinstance(found, dict) else None
    if schema not in (SCHEMA, *OLDER_SCHEMAS):
        raise _schema_error(schema, SCHEMA, where)
    try:
        return Report.model_validate(found) if schema == SCHEMA else migrated(found)
    except ValidationError as error:
        first = first_error(error)
        raise UsageError(
            f"{first.key}: {first.message}",
            where=where,
            advice="Generate the report again with this version.",
        ) from error


def _syntax_error(text: str, error: ValueError, where: str) -> UsageError:
    """Diagnose invalid JSON. Only text that looks like a report is called truncated or damaged."""
    if not _looks_like_report(text):
        why = "it is not JSON" if isinstance(error, json.JSONDecodeError) else str(error)
        why = why if text.strip() else "it is empty"
        return UsageError(f"this is not a sagaproof report: {why}", where=where, advice=_NOT_A_REPORT_ADVICE)
    at = error if isinstance(error, json.JSONDecodeError) else None
    if at is not None and _is_truncated(text, at):
        return UsageError(
            f"the report is truncated at line {at.lineno}", where=where, advice="Generate it again."
        )
    place = "" if at is None else f" in line {at.lineno}, column {at.colno}"
    why = str(error) if at is None else at.msg
    return UsageError(f"the report is damaged{place}: {why}", where=where, advice="Generate it again.")


def _schema_error(schema: object, current: str, where: str) -> UsageError:
    if not isinstance(schema, str) or not schema.startswith(_FAMILY):
        why = "its JSON names no schema" if schema is None else f"its schema is {schema!r}"
        return UsageError(f"this is not a sagaproof report: {why}", where=where, advice=_NOT_A_REPORT_ADVICE)
    newer = _schema_version(schema) > _schema_version(current)
    advice = "Read it with a newer sagaproof." if newer else "Generate the report again with this version."
    return UsageError(f"the schema is {schema!r} and not {current!r}", where=where, advice=advice)


def _looks_like_report(text: str) -> bool:
    """Return whether the text starts like a report of any version, or names its schema later."""
    begins = "".join(text[: 2 * len(_PREFIX)].split())[: len(_PREFIX)]
    return bool(begins) and (_PREFIX.startswith(begins) or f'"{_FAMILY}' in text)


def _is_truncated(text: str, error: json.JSONDecodeError) -> bool:
    rest = text[error.pos :].strip()
    return (
        not rest
        or error.msg.startswith("Unterminated string")
        or (error.msg.startswith("Invalid \\u") and len(rest) < len("\\uXXXX"))
        or any(literal.startswith(rest) for literal in _LITERALS)
        or _PARTIAL_NUMBER.fullmatch(rest) is not None
    )


def _schema_version(schema: str) -> int:
    number = schema.removeprefix(_FAMILY)
    return int(number) if number.isdecimal() else -1
