"""The exception and the message with which an explored test fails."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._printable import printable
from sagaproof._report.check_docs import explain_command
from sagaproof._report.schema import ScenarioPart
from sagaproof._report.text.lines import count_text, gaps_text, headline, problems_text, tally_line
from sagaproof._search.campaign import Campaign


def first_line(part: ScenarioPart, *, replayed: str | None = None) -> str:
    """Return the headline: an error, or else the problems with the tally or the replayed plan."""
    if part.errors:
        return f"harness error: {part.errors[0]}"
    if part.incomplete and not part.findings:
        return f"incomplete: {part.incomplete[0]}"
    if replayed is None:
        return headline(part)
    return f"{count_text(part)} in the replay of {replayed or 'no fault'}{gaps_text(part)}"


def failure_text(
    part: ScenarioPart,
    *,
    replayed: str | None = None,
    width: int = 100,
    in_full: bool = False,
    brief: bool = False,
) -> str:
    """Return the headline, the errors and notes, the problems and, with `in_full`, all findings."""
    first = first_line(part, replayed=replayed)
    problems = problems_text(part, width=width, in_full=in_full, brief=brief)
    return "\n".join([first, *_details(part, first), *problems])


def _details(part: ScenarioPart, first: str) -> Iterator[str]:
    texts = [f"harness error: {text}" for text in part.errors]
    slugs = dict.fromkeys(notice.subject for notice in part.notices if notice.kind == "error")
    texts += [f"explain {command}" for command in map(explain_command, slugs) if command]
    # If an error prevented all runs, listing what was not reached adds nothing.
    texts += [f"incomplete: {text}" for text in part.incomplete if part.runs or not part.errors]
    texts += [f"note: {text}" for text in part.notes]
    yield from (f" {text}" for text in texts if text != first)
    if part.runs and (part.errors or part.incomplete) and f"({tally_line(part)})" not in first:
        yield f" covered: {tally_line(part)}"


class CampaignFailed(AssertionError):
    """A campaign was not clean.

    The message starts with the findings, `incomplete:` or `harness error:`. `campaign` is None if none was
    started.
    """

    def __init__(self, text: str, campaign: Campaign | None = None) -> None:
        self.text = printable(text)
        self.campaign = campaign
        super().__init__(self.text)

    @property
    def headline(self) -> str:
        """The first line of the message."""
        return self.text.partition("\n")[0]
