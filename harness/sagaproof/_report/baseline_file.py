"""Read and write a baseline as TOML, keeping its comments."""

import json
import re
from collections.abc import Iterator, Sequence
from datetime import date
from pathlib import Path
from typing import Any, Final, Literal

from pydantic import Field, ValidationError

from sagaproof._input import parse_toml, read_text, reason, toml_tokens
from sagaproof._report.baseline import Known
from sagaproof._report.files import write_atomically
from sagaproof._report.formatting import one_line
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import Report
from sagaproof._validation import Invalid, TrimmedModel, first_error
from sagaproof.errors import UsageError, suggest

_HEAD: Final = """\
# Known problems that do not fail the tests. Each needs a reason, and is accepted until it expires.
"""
_HEADER: Final = re.compile(r"""[ \t]*\[\[\s*["']?known["']?\s*\]\]""")


class _Entry(TrimmedModel):
    check: str = ""
    problem: str | None = Field(None, min_length=1)
    operations: tuple[str, ...] | None = None
    reason: str = Field(min_length=1)
    expires: date
    scenario: str | None = None
    plan: str | None = None
    where: str | None = None
    claim: str | None = None
    level: Literal["basic", "standard", "strict"] | None = None


def read_known(path: Path) -> list[Known]:
    """Return the entries of a baseline. Raises `UsageError` that names an invalid entry."""
    return _read(path)[1]


def _read(path: Path) -> tuple[str, list[Known]]:
    try:
        text = read_text(path)
        table = parse_toml(text)
    except FileNotFoundError as error:
        raise UsageError(
            f"there is no baseline {path}", advice="Name another file, or write one with --write-baseline."
        ) from error
    except (OSError, ValueError) as error:
        raise UsageError(
            f"baseline {path} cannot be read: {reason(error)}", advice="Correct the file."
        ) from error
    unknown = [key for key in table if key != "known"]
    if unknown:
        raise UsageError(
            f"there is no key {unknown[0]!r} in a baseline", where=str(path), advice="Entries are [[known]]."
        )
    entries = table.get("known", [])
    if not isinstance(entries, list):
        raise UsageError("known is not a list", where=str(path), advice="Entries are [[known]].")
    return text, [_entry(values, f"entry {n} in {path}") for n, values in enumerate(entries, start=1)]


def _entry(values: object, where: str) -> Known:
    try:
        entry = _Entry.model_validate(values)
    except ValidationError as error:
        raise _usage_error(first_error(error), where) from error
    if bool(entry.check) == (entry.problem is not None):
        raise UsageError(
            "an entry needs either problem or check",
            where=where,
            advice='Give the id in brackets after the title of a problem: problem = "duplicate-write".',
        )
    kind, others = ("check", ("operations",)) if entry.check else ("problem", ("plan", "where", "claim"))
    for key in others:
        if getattr(entry, key) is not None:
            raise UsageError(f"{key} does not apply to a {kind}", where=where, advice=f"Remove {key}.")
    return Known(**entry.model_dump())


def _usage_error(first: Invalid, where: str) -> UsageError:
    key = first.key
    if first.is_unknown_key:
        return UsageError(
            f"there is no key {key!r}", where=where, advice=suggest(key, sorted(_Entry.model_fields))
        )
    if key == "reason":
        return UsageError("there is no reason", where=where, advice="Say why it is accepted.")
    if key == "expires":
        advice = "Give the last day on which it is accepted: expires = 2030-12-31."
        return UsageError("there is no expiry date", where=where, advice=advice)
    return UsageError(f"{key} = {first.value!r} is invalid", where=where, advice=f"{first.message}.")


def write_known(
    path: Path, report: Report, before: Sequence[Known], expires: date, source: Path | None = None
) -> int:
    """Write the entries `before`, plus one for each new problem. Return the number of new entries.

    Entries from the file `source` keep their text and comments. A new entry is invalid until someone adds a
    reason; a comment above it describes the problem and its plan.
    """
    old, entries = ("", []) if source is None else _read(source)
    text, written = _pruned(old.replace("\r\n", "\n"), entries, before)
    new = list(_new(report, expires))
    texts = [text.rstrip() + "\n" if text.strip() else _HEAD]
    texts += [_text(one) for one in before if one not in written]
    texts += [f"# {about}\n{_text(one)}" for one, about in new]
    write_atomically({path: "\n".join(texts).replace("\n", "\r\n" if "\r\n" in old else "\n")})
    return len(new)


def _pruned(text: str, entries: list[Known], keep: Sequence[Known]) -> tuple[str, list[Known]]:
    """Remove the obsolete entries, each with the comment directly above it, and return the remaining text.

    A comment at the top of the file, or one followed by a blank line, belongs to no entry.
    """
    ends = [token.end() for token in toml_tokens(text) if token[0] == "\n"]  # not those inside strings
    lines = [text[start:end] for start, end in zip([0, *ends], [*ends, len(text)], strict=True)]
    headers = [at for at, line in enumerate(lines) if _HEADER.match(line)]
    if not headers:  # an inline array cannot be extended by [[known]]
        return "".join(f"{token[0]}\n" for token in toml_tokens(text) if token[0].startswith("#")), []
    dropped: set[int] = set()
    for entry, start, end in zip(entries, headers, [*headers[1:], len(lines)], strict=True):
        if entry not in keep:
            last = max(at for at in range(start, end) if lines[at].strip()[:1] not in {"", "#"})
            above = start
            while above and lines[above - 1].lstrip().startswith("#"):
                above -= 1
            first = above or start
            is_spaced = first == above and last + 1 < end and not lines[last + 1].strip()
            dropped.update(range(first, last + 1 + is_spaced))
    left = (line for at, line in enumerate(lines) if at not in dropped)
    return "".join(left), [entry for entry in entries if entry in keep]


def _new(report: Report, expires: date) -> Iterator[tuple[Known, str]]:
    for scenario in report.scenarios:
        level = None if scenario.level == "strict" else scenario.level
        for one in new_problems(scenario):
            operations = tuple(sorted({location.operation for location in one.locations}))
            entry = Known(
                "", "", expires, scenario.name, level=level, problem=one.id, operations=operations or None
            )
            yield entry, one_line(f"{one.plan or 'no fault'}: {one.example.says}")


def _text(known: Known) -> str:
    values: dict[str, Any] = dict.fromkeys(("scenario", "problem", "operations")) | known._asdict()
    values["check"] = known.check or None
    lines = ["[[known]]"]
    for name, value in values.items():
        if value is not None:
            shown = value.isoformat() if isinstance(value, date) else json.dumps(value, ensure_ascii=False)
            lines.append(f"{name} = {shown}")
    return "\n".join(lines).replace("\x7f", "\\u007f") + "\n"
