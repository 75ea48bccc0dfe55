"""Fill the fields of a scenario that show its notices."""

from collections.abc import Callable, Iterable
from typing import TypedDict

from sagaproof._model.notice import Notice, error_texts, incomplete_texts, note_texts, unchecked_names
from sagaproof._model.plan import Plan
from sagaproof._report.schema import GapPart, NoticePart


class NoticeFields(TypedDict):
    """The `notices` of a `ScenarioPart`, and the fields that follow from them."""

    notices: tuple[NoticePart, ...]
    notes: tuple[str, ...]
    unchecked: tuple[str, ...]
    incomplete: tuple[str, ...]
    errors: tuple[str, ...]
    gaps: tuple[GapPart, ...]


def notice_fields(notices: Iterable[Notice], *, is_shard: bool) -> NoticeFields:
    """Return the fields for these notices, without repetitions."""
    distinct = list(dict.fromkeys(notice._replace(run=None) for notice in notices))
    # A merge decides on the failing notices separately. Sorting makes its order that of an unsharded run.
    ordered = sorted(distinct, key=lambda notice: (notice.kind != "error", not notice.fails))
    open_gaps = [notice for notice in distinct if is_shard and notice.is_gap]
    return NoticeFields(
        notices=tuple(map(notice_part, ordered)),
        notes=tuple(dict.fromkeys(note_texts(distinct))),
        unchecked=tuple(unchecked_names(distinct)),
        incomplete=tuple(dict.fromkeys(incomplete_texts(distinct, is_shard=is_shard))),
        errors=tuple(dict.fromkeys(error_texts(distinct))),
        gaps=tuple(map(_gap_part, open_gaps)),
    )


def notice_part(notice: Notice) -> NoticePart:
    """Convert a notice for a report."""
    return NoticePart(kind=notice.kind, subject=notice.subject, text=notice.text, fails=notice.fails)


def _gap_part(gap: Notice) -> GapPart:
    return GapPart.model_validate(
        {"kind": gap.kind, "about": gap.subject, "text": gap.text, "spoils": gap.fails}
    )


def collapse_errors(notices: Iterable[Notice], replay: Callable[[str, Plan], str]) -> list[Notice]:
    """Keep the first of the errors that differ only in their plan, with a count and its replay command.

    `replay` returns the command for a script and a plan, or "" if none is needed.
    """
    others: list[Notice] = []
    groups: dict[str, list[Notice]] = {}
    for notice in notices:
        if notice.kind != "error":
            others.append(notice)
            continue
        quoted_plan = "" if notice.run is None else f"'{notice.run[1]}'"
        groups.setdefault(notice.text.replace(quoted_plan, "", 1), []).append(notice)
    errors: list[Notice] = []
    for first, *rest in groups.values():
        text = first.text
        if rest:
            text += f" (and under {len(rest)} more {'plan' if len(rest) == 1 else 'plans'})"
        if first.run is not None and (command := replay(*first.run)):
            text += f"\n  replay  {command}"
        errors.append(first._replace(text=text))
    return [*errors, *others]
