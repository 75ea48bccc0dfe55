"""Count the reachable, run, pruned and skipped plans for each number of faults."""

from collections.abc import Mapping
from typing import Any, Final

from sagaproof._report.formatting import plural
from sagaproof._report.schema import TallyPart
from sagaproof._search.campaign import Campaign
from sagaproof._search.pruning import RULES
from sagaproof.errors import InternalError

COUNTS: Final = ("reachable", "run", "pruned", "skipped", "audited", "mismatched", "after_failure")
_FIELDS: Final = ("k", "bound", "complete", "attempted", *COUNTS)


def rows(campaign: Campaign) -> tuple[TallyPart, ...]:
    """Return a row for each number of faults, from zero to the first number that was not attempted."""
    return tuple(
        tally_row(level.pruned_by, **{name: getattr(level, name) for name in _FIELDS})
        for level in campaign.levels
    )


def tally_row(pruned_by: Mapping[str, int], **fields: Any) -> TallyPart:
    """Build a row with its text. Raise `InternalError` unless reachable = run + pruned + skipped."""
    rules = [{"rule": rule, "plans": n, "certainty": RULES[rule]} for rule, n in sorted(pruned_by.items())]
    row = TallyPart.model_validate({**fields, "pruned_by": rules, "text": ""})
    if row.reachable != row.run + row.pruned + row.skipped:
        raise InternalError(
            f"{row.reachable} reachable plans are not {row.run} run + {row.pruned} pruned + "
            f"{row.skipped} skipped",
            where=f"the tally of plans with {row.k} faults",
            advice="Please report this with the plan and the settings of the campaign.",
        )
    return row.model_copy(update={"text": _text(row)})


def skip_reason(skipped: int, after_failure: int) -> str:
    """Return the text that follows the number of skipped plans if some extend a failing plan."""
    if not after_failure:
        return ""
    return " after a failing plan" if skipped == after_failure else f" ({after_failure} after a failing plan)"


def _text(row: TallyPart) -> str:
    at_least = "at least " if row.bound == "lower" or not row.attempted else ""
    plans = f"{at_least}{plural(row.reachable, 'plan')} with {plural(row.k, 'fault')}"
    if not row.attempted:
        return f"{plans}: not attempted"
    skipped = f"{row.skipped} skipped{skip_reason(row.skipped, row.after_failure)}"
    state = "complete" if row.complete else "not complete"
    audit = f" (audit {row.audited - row.mismatched}/{row.audited} agree)" if row.audited else ""
    return f"{plans}: {row.run} run, {row.pruned} pruned, {skipped}; {state}{audit}"
