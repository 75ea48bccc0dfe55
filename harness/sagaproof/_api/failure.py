"""The exception and the message with which an explored test fails."""

from collections.abc import Iterator

from sagaproof._model.redacted_names import respelled
from sagaproof._printable import printable
from sagaproof._report.check_docs import explain_command
from sagaproof._report.schema import ScenarioPart
from sagaproof._report.text.lines import count_text, gaps_text, headline, problems_text, tally_line
from sagaproof._report.text.messages import notice_messages
from sagaproof._search.campaign import Campaign


def first_line(part: ScenarioPart, *, replayed: str | None = None, verbose: bool = True) -> str:
    """Return the headline: an error, or else the problems with the runs or the replayed plan."""
    if part.errors:
        return f"harness error: {part.errors[0]}"
    if part.incomplete and not part.findings:
        return f"incomplete: {part.incomplete[0]}"
    if replayed is None:
        return headline(part, verbose=verbose)
    if part.replayed is not None:  # the user may have given the real name of an operation
        replayed = respelled(replayed, " ".join(fault.point for fault in part.replayed.faults))
    return f"{count_text(part, verbose=verbose)} in the replay of {replayed or 'no fault'}{gaps_text(part)}"


def failure_text(
    part: ScenarioPart, *, replayed: str | None = None, width: int = 100, verbosity: int = 1
) -> str:
    """Return the headline, the errors, the gaps and warnings, and the problems.

    The default `verbosity` is for callers outside pytest, who have no -v with which to ask for more.
    """
    verbose = verbosity > 0
    first = first_line(part, replayed=replayed, verbose=verbose)
    details = [f" {text}" for text in _details(part, first, verbose=verbose)]
    return "\n".join([first, *details, *problems_text(part, width=width, verbosity=verbosity)])


def _details(part: ScenarioPart, first: str, *, verbose: bool) -> Iterator[str]:
    """Yield what the `first` line does not say."""
    yield from (f"harness error: {text}" for text in part.errors[1:])
    slugs = dict.fromkeys(notice.subject for notice in part.notices if notice.kind == "error")
    yield from (f"explain {command}" for command in map(explain_command, slugs) if command)
    # If an error prevented all runs, listing what was not reached adds nothing.
    if part.runs or not part.errors:
        yield from (f"gap: {text}" for text in part.incomplete if first != f"incomplete: {text}")
    yield from map(str, notice_messages(part, verbose=verbose))
    if verbose and part.runs and (part.errors or part.incomplete) and f"({tally_line(part)})" not in first:
        yield f"covered: {tally_line(part)}"


class CampaignFailed(AssertionError):
    """A campaign was not clean.

    The message starts with the findings, `incomplete:` or `harness error:`. `campaign` is None if none was
    started.
    """

    def __init__(self, text: str, campaign: Campaign | None = None) -> None:
        self.text = printable(text)
        self.campaign = campaign
        super().__init__(self.text)
