"""Build the report of each occurrence of a mistake: its place in the source, its severity and its fix."""

from __future__ import annotations

import linecache
from dataclasses import replace

from sagaproof._checks.rules.catalogue import RULES
from sagaproof._model.history import History
from sagaproof._problems.advice import advice_for
from sagaproof._problems.cause import Cause
from sagaproof._report.build.finding import finding_part
from sagaproof._report.formatting import PathShortener, one_line
from sagaproof._report.schema import LocationPart, OccurrencePart
from sagaproof._search.campaign import Campaign, Occurrence
from sagaproof._search.judge import policy_of


def occurrence_part(
    occurrence: Occurrence, campaign: Campaign, sites: PathShortener, level: str
) -> OccurrencePart:
    """Convert an occurrence. `level` is the level that its replay must name, if any.

    After a harness error the example has no history, and so there is no advice.
    """
    cause, history = occurrence.cause, occurrence.example.history
    # The example is one run. Its count and its nearest passing run would differ between shards.
    example = replace(occurrence.example, plans=1)
    example.twin = example.twin if example.over_runs else None
    advice: tuple[str, ...] = ()
    if example.check in RULES:
        advice = (RULES[example.check].fix,)
    elif history is not None:
        is_machine = campaign.sample is not None
        advice = advice_for(
            cause, history.operations, campaign.settings.level, is_machine=is_machine, engine=campaign.engine
        )
    return OccurrencePart(
        mistake=cause.mistake,
        step=cause.step,
        unless=cause.unless,
        severity=cause.severity({} if history is None else history.operations),
        location=_location(cause, history, sites) if cause.operation else None,
        advice=advice,
        findings=tuple(sorted(map(str, occurrence.findings))),
        example=finding_part(
            example, campaign.name, sites, level, campaign.sample, policy=policy_of(campaign.settings)
        ),
    )


def _location(cause: Cause, history: History | None, sites: PathShortener) -> LocationPart:
    """Locate the call. A line that sends several operations is in a helper, so its caller is used."""
    place, _, caller = cause.site.partition(" < ")
    if caller and history is not None:
        calls = (*history.calls, *(history.twin or history).calls)
        sent = {call.operation.full for call in calls if call.first.site.partition(" < ")[0] == place}
        place = caller if len(sent) > 1 else place
    file, _, line = place.rpartition(":")
    if not line.isdigit():
        return LocationPart(operation=cause.operation)
    linecache.checkcache(file)
    source = one_line(linecache.getline(file, int(line)).strip())
    return LocationPart(operation=cause.operation, file=sites.short(file), line=int(line), source=source)
