"""Read and write a baseline as TOML, keeping its comments."""

import re
from collections.abc import Iterator, Sequence
from datetime import date
from pathlib import Path
from typing import Any, Final, Literal

from pydantic import Field, ValidationError
lazy import tomlkit
lazy from tomlkit.items import AoT, Array

from sagaproof._input import parse_toml, read_text, reason
from sagaproof._report.baseline import Known, apply_baseline, unlisted_in
from sagaproof._report.files import write_atomically
from sagaproof._report.formatting import one_line
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import Report
from sagaproof._validation import Invalid, TrimmedModel, first_error
from sagaproof.errors import UsageError, suggest

_HEAD: Final = """\
# Known problems that do not fail the tests. Each needs a reason, and is accepted until it expires.
"""
UNREVIEWED: Final = "not reviewed yet"
_LAST_COMMENT: Final = re.compile(r"(?m)(^[ \t]*#.*\n)+\Z")


class _Entry(TrimmedModel):
    check: str = ""
    problem: str | None = Field(None, min_length=1)
    operations: tuple[str, ...] | None = None
    reason: str = ""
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
    known = [_entry(values, f"entry {n} in {path}") for n, values in enumerate(entries, start=1)]
    for n, entry in enumerate(known, start=1):
        if not entry.reason:
            raise UsageError(
                "there is no reason", where=f"entry {n} in {path}", advice="Say why it is accepted."
            )
    return text, known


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
    if key == "expires":
        advice = "Give the last day on which it is accepted: expires = 2030-12-31."
        return UsageError("there is no expiry date", where=where, advice=advice)
    return UsageError(f"{key} = {first.value!r} is invalid", where=where, advice=f"{first.message}.")


def write_known(
    path: Path, report: Report, before: Sequence[Known], expires: date, source: Path | None = None
) -> int:
    """Write the entries `before`, plus one for each problem at the operations that they lack.

    Return the number of new entries. Those from the file `source` keep their text and comments. A comment
    above a new entry describes the problem and its plan.
    """
    old, entries = ("", []) if source is None else _read(source)
    document = tomlkit.parse(old.replace("\r\n", "\n"))
    is_kept = [one in before for one in entries]
    new = list(_new(report, before, expires))
    added = [*((one, "") for one in before if one not in entries), *new]
    edit = _edit_inline_array if isinstance(document.get("known"), Array) else _edit_tables
    text = edit(document, is_kept, added)
    write_atomically({path: text.replace("\n", "\r\n" if "\r\n" in old else "\n")})
    return len(new)


def _edit_inline_array(document: Any, is_kept: list[bool], added: list[tuple[Known, str]]) -> str:
    """Return the new text of a baseline of the form `known = [{...}]`."""
    array = document["known"]
    for at in reversed(range(len(array))):
        if not is_kept[at]:
            del array[at]
    for entry, about in added:
        table = tomlkit.inline_table()
        table.update(_values(entry))
        array.add_line(table, comment=about)
    if added:
        array.add_line(indent="")  # or the closing bracket would be part of the comment
    return str(document.as_string())


def _edit_tables(document: Any, is_kept: list[bool], added: list[tuple[Known, str]]) -> str:
    """Return the new text of a baseline of the form `[[known]]`.

    An obsolete entry goes with the comment directly above it, which tomlkit counts to the entry before.
    A comment at the top of the file, or one followed by a blank line, belongs to no entry.
    """
    text, above = "", "".join(item.as_string() for key, item in document.body if key is None)
    for at, table in enumerate(document.get("known", ())):
        below = ""
        while table.value.body[-1][0] is None:
            below = table.value.body.pop()[1].as_string() + below
        if is_kept[at]:
            text += above + tomlkit.dumps({"known": AoT([table], parsed=True)})
            above = below
        elif (comment := _LAST_COMMENT.search(above)) and (at or comment.start()):
            above = above[: comment.start()] + below.removeprefix("\n")
        else:
            above += below if comment else below.removeprefix("\n")
    texts = [(text + above).rstrip() + "\n" if (text + above).strip() else _HEAD]
    for entry, about in added:
        texts.append((about and f"# {about}\n") + tomlkit.dumps({"known": [_values(entry)]}))
    return "\n".join(texts)


def _new(report: Report, before: Sequence[Known], expires: date) -> Iterator[tuple[Known, str]]:
    known = list(before)
    for scenario in apply_baseline(report, before, date.min).scenarios:
        level = None if scenario.level == "strict" else scenario.level
        for one in new_problems(scenario):
            for id_, at in unlisted_in(one, scenario, known).items():
                entry = Known(
                    "", UNREVIEWED, expires, scenario.name, level=level, problem=id_, operations=tuple(at)
                )
                known.append(entry._replace(operations=entry.operations or None))
                yield known[-1], one_line(f"{one.plan or 'no fault'}: {one.example.says}")


def _values(known: Known) -> dict[str, Any]:
    values: dict[str, Any] = dict.fromkeys(("scenario", "problem", "operations")) | known._asdict()
    values["check"] = known.check or None
    return {name: value for name, value in values.items() if value is not None}
