"""Build the report of each occurrence of a mistake: its place in the source, its severity and its fix."""

import linecache
from collections.abc import Collection
from dataclasses import replace

from sagaproof._model.finding import Finding
from sagaproof._model.history import Call, History
from sagaproof._model.redacted_names import redacted_name
from sagaproof._problems.advice import advice_for
from sagaproof._problems.cause import Cause
from sagaproof._report.build.finding import finding_part
from sagaproof._report.build.step_lines import place_of_step, places_of
from sagaproof._report.formatting import PathShortener, one_line
from sagaproof._report.schema import CausePart, LocationPart, OccurrencePart, PlacePart, SymptomPart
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
    blamed, location = _blame(cause, example, sites)
    costliest = None
    if cause.costliest is not None:
        _, costliest_location = _blame(cause.costliest, example, sites)
        costliest = PlacePart(step=cause.costliest.step, location=costliest_location)
    advice = ""
    if history is not None:
        is_machine = campaign.sample is not None
        named = cause.costliest or cause
        advice = advice_for(
            named, history.operations, campaign.settings.level, is_machine=is_machine, engine=campaign.engine
        )
    return OccurrencePart(
        mistake=cause.mistake,
        step=cause.step,
        unless=cause.unless,
        severity=cause.severity({} if history is None else history.operations),
        location=location,
        costliest=costliest,
        advice=(advice,) if advice else (),
        shows=tuple(SymptomPart(**symptom._asdict()) for symptom in cause.shows),
        leaves=cause.leaves,
        further=tuple(map(_cause_part, cause.further)),
        formerly="" if blamed is None or cause.leaves else _former_name(blamed),
        findings=tuple(sorted(map(str, occurrence.findings))),
        example=finding_part(
            example, campaign.name, sites, level, campaign.sample, policy=policy_of(campaign.settings)
        ),
    )


def _cause_part(cause: Cause) -> CausePart:
    return CausePart(
        mistake=cause.mistake,
        step=cause.step,
        unless=cause.unless,
        location=LocationPart(operation=cause.operation),
        shows=tuple(SymptomPart(**symptom._asdict()) for symptom in cause.shows),
        leaves=cause.leaves,
    )


def _blame(cause: Cause, example: Finding, sites: PathShortener) -> tuple[Call | None, LocationPart | None]:
    """Return the call of a cause and its location, and add it to the calls that the example marks."""
    history = example.history
    call = None if history is None else _blamed_call(cause, history, example.calls)
    if call is not None:
        example.calls = (*example.calls, call.index)
    return call, _location(cause, call, history, sites) if cause.operation else None


def _former_name(call: Call) -> str:
    """Return the former name of an operation as a digest, since its route may have a credential."""
    system, _, name = call.first.formerly.partition(".")
    return name and f"{system}.{redacted_name(name, [name])}"


def _blamed_call(cause: Cause, history: History, about: Collection[int]) -> Call | None:
    """Return the call of a cause. Of several from one site, it is one that the finding is about."""
    calls = [
        call
        for call in history.calls
        if (call.operation.full, call.first.site) == (cause.operation, cause.site)
    ]
    return min(calls, key=lambda call: call.index not in about, default=None)


def _location(cause: Cause, call: Call | None, history: History | None, sites: PathShortener) -> LocationPart:
    """Locate a cause. Without a `call`, it is one that only the fault-free run makes."""
    if call is None and history is not None:
        call = _blamed_call(cause, history.twin or history, ())
    place = place_of_step(cause.site.split(" < ") if call is None else places_of(call), history)
    file, _, line = place.rpartition(":")
    if not line.isdigit():
        return LocationPart(operation=cause.operation)
    linecache.checkcache(file)
    source = one_line(linecache.getline(file, int(line)).strip())
    return LocationPart(operation=cause.operation, file=sites.short(file), line=int(line), source=source)
