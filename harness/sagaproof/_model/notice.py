"""Everything that a campaign reports besides its problems and remaining effects: notes, gaps and errors.

Code decides by the kind and the subject of a notice. Its text is for people, and may be reworded freely.
"""

from collections.abc import Iterable, Mapping
from typing import Final, Literal, NamedTuple, get_args

from sagaproof._model.plan import Plan
from sagaproof.errors import SagaproofError

GapKind = Literal[
    "check", "sometimes", "undo", "uncompensated", "uncalled", "unused", "when", "idle", "expected"
]
"""Something that no run reached. Another shard may reach it, so only the whole campaign can decide."""

NoticeKind = Literal["note", "detail", "unchecked", "incomplete", "interrupted", "skipped", "error", GapKind]

_GAP_KINDS: Final = frozenset(get_args(GapKind))


class Notice(NamedTuple):
    """A message about a campaign. If it `fails`, the campaign is not clean.

    The `subject` depends on the kind:

    - "unchecked": the short name of what happened without being checked, such as "database writes";
    - "note": the service whose exceptions are a guess, if that is what it says;
    - "skipped": the reason why plans did not run;
    - "error": the slug of the exception, if it was one of ours;
    - a gap: what was not reached, such as the slug of a check. "uncompensated" and "uncalled" (tools) list
      several names, separated by commas. "unused" names a service, or lists some of its declared writes.

    `run` is the script and the plan that caused an error.
    """

    kind: NoticeKind
    subject: str
    text: str
    fails: bool = False
    run: tuple[str, Plan] | None = None

    @property
    def is_gap(self) -> bool:
        """Whether more runs, such as those of another shard, could make it obsolete."""
        return self.kind in _GAP_KINDS


def is_uncalled_service(kind: NoticeKind, subject: str) -> bool:
    """Return whether a gap is about a whole service, such as "crm", and not writes, such as "crm.update"."""
    return kind == "unused" and "." not in subject


def note(text: str) -> Notice:
    """Return a notice that is printed as a warning: the user should read it, although it fails nothing."""
    return Notice("note", "", text)


def detail(text: str) -> Notice:
    """Return a notice that calls for no action, and is printed only with -v."""
    return Notice("detail", "", text)


def incomplete(reason: str) -> Notice:
    """Return a notice that makes a campaign incomplete, whatever other shards reach."""
    return Notice("incomplete", "", reason, fails=True)


def skipped_plans(count: int, reason: str) -> Notice:
    """Return the notice that some plans were to run and did not."""
    return Notice("skipped", reason, f"{count} plans were skipped: {reason}", fails=True)


def skipped_checks(reasons: Mapping[str, str]) -> list[Notice]:
    """Return a notice for each entry of `skip_checks`."""
    return [detail(f"check {slug} is skipped: {reason}") for slug, reason in reasons.items()]


def harness_error(error: SagaproofError) -> Notice:
    """Return the notice of an exception."""
    return Notice("error", error.slug, f"{error.slug}: {error}", fails=True)


def note_texts(notices: Iterable[Notice]) -> list[str]:
    """Return the texts that do not affect the status."""
    # Reports of version 2 do not say which note belongs to an "unchecked" notice, so its text is empty.
    return [notice.text for notice in notices if notice.text and not notice.fails]


def error_texts(notices: Iterable[Notice]) -> list[str]:
    """Return the texts of the harness errors."""
    return [notice.text for notice in notices if notice.kind == "error"]


def incomplete_texts(notices: Iterable[Notice], *, is_shard: bool) -> list[str]:
    """Return the reasons why a campaign is incomplete. The gaps of a shard do not count yet."""
    failing = (notice for notice in notices if notice.fails and notice.kind != "error")
    return [notice.text for notice in failing if not (is_shard and notice.is_gap)]


def unchecked_names(notices: Iterable[Notice]) -> list[str]:
    """Return the sorted names of what happened without being checked."""
    return sorted({notice.subject for notice in notices if notice.kind == "unchecked"})
