"""View models for the finding cards of the HTML report."""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from sagaproof._report.findings import Group, group_by_run, is_new
from sagaproof._report.html.effect_text import plain_effect
from sagaproof._report.html.state import Leftover, StateRow, leftovers, state_rows
from sagaproof._report.problems import problem_id_of
from sagaproof._report.schema import FindingPart, ScenarioPart, Step, ToldPart
from sagaproof._report.text.trace import excerpt

_WORDS: Final = re.compile(r"\s+|\w+|[^\w\s]")
_SYSTEM_KINDS: Final = {"call", "landed", "noted", "event"}
_NEVER_OMITTED: Final = {"slept", "ended"}


def outcome_text(outcome: ToldPart) -> str:
    """Describe how the saga ended and what it reported."""
    where = f" at {outcome.where}" if outcome.where else ""
    if outcome.claim and outcome.how == "returned":
        return "reported " + ("a failure" if outcome.claim == "raised" else f"'{outcome.claim}'") + where
    error = f" {outcome.errors[0].type}: {outcome.errors[0].text}" if outcome.errors else ""
    return f"{outcome.how}{error}{where}"


class Marked(NamedTuple):
    """A text split around the part that differs from another text."""

    before: str
    differs: str
    after: str


def contrast(one: str, other: str) -> tuple[Marked, Marked]:
    """Split two texts at word boundaries into common prefix, differing part and common suffix."""
    words, others = _WORDS.findall(one), _WORDS.findall(other)
    begin = _common_prefix(words, others)
    end = _common_prefix(words[begin:][::-1], others[begin:][::-1])
    return _marked(words, begin, end), _marked(others, begin, end)


def _common_prefix(words: Sequence[str], others: Sequence[str]) -> int:
    pairs = zip(words, others, strict=False)
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


def _marked(words: Sequence[str], begin: int, end: int) -> Marked:
    until = len(words) - end
    return Marked("".join(words[:begin]), "".join(words[begin:until]), "".join(words[until:]))


class Row(NamedTuple):
    """A timeline step and the index of its lane, or None if it belongs to no system.

    `unreported` marks an effect that was applied although the client saw no success. `diverges` marks the
    first difference from the nearest passing run. `omitted` counts the rows that are not shown before it.
    """

    step: Step
    lane: int | None
    unreported: bool
    diverges: bool
    omitted: int = 0

    @property
    def text(self) -> str:
        """The text shown in the lane."""
        return plain_effect(self.step.happened) or self.step.remark or "sent"


class Lanes(NamedTuple):
    """A timeline as swim lanes, with the systems in order of first use."""

    systems: tuple[str, ...]
    rows: tuple[Row, ...]


def lanes(finding: FindingPart) -> Lanes:
    """Lay out the timeline with one lane per system or store, or one per saga if there are several."""
    steps = finding.timeline
    systems = tuple(dict.fromkeys(filter(None, map(_system, steps))))
    differing = finding.twin.step if finding.twin else ""
    first = next((n for n, step in enumerate(steps) if differing and step.label == differing), None)
    rows = []
    for position, step in enumerate(steps):
        lane = systems.index(_system(step)) if _system(step) else None
        unreported = step.kind == "call" and step.applied > 0 and not step.ok
        rows.append(Row(step, lane, unreported, position == first))
    return Lanes(systems, tuple(rows))


def short_timeline(finding: FindingPart) -> Lanes:
    """Lay out the rows that the console shows, and all changes of time, in one lane or one per saga."""
    shown = {id(step) for block in excerpt(finding) for step in block.steps}
    rows, omitted = [], 0
    whole, has_sagas = lanes(finding), any(step.saga for step in finding.timeline)
    for row in whole.rows:
        if id(row.step) in shown or row.step.kind in _NEVER_OMITTED:
            rows.append(
                row._replace(
                    lane=row.lane if has_sagas or row.lane is None else 0, diverges=False, omitted=omitted
                )
            )
            omitted = 0
        elif row.step.kind != "noted":
            omitted += 1
    return Lanes(whole.systems if has_sagas else ("effect",), tuple(rows))


def _system(step: Step) -> str:
    if step.saga:
        return f"saga {step.saga}"
    return step.operation.partition(".")[0] if step.kind in _SYSTEM_KINDS else ""


class CardView(NamedTuple):
    """The findings of one run. `classification` is "new", "known" (in the baseline) or "expected".

    `problem_ids` has the problem behind each finding, by the finding's anchor.
    """

    anchor: str
    lead: FindingPart
    also: tuple[tuple[str, FindingPart], ...]
    problem_ids: dict[str, str]
    scenario: str
    classification: str
    leftovers: tuple[Leftover, ...]
    state: tuple[StateRow, ...]
    lanes: Lanes
    here: Marked
    there: Marked

    @property
    def findings(self) -> tuple[tuple[str, FindingPart], ...]:
        """All findings of the run, with their anchors."""
        return ((self.anchor, self.lead), *self.also)

    @property
    def replay(self) -> str:
        """The commands that reproduce the findings, one per line."""
        return "\n".join(Group(self.lead, tuple(finding for _, finding in self.also)).replays)


def anchors(scenarios: Iterable[ScenarioPart]) -> list[dict[str, FindingPart]]:
    """Key the findings of each scenario by HTML anchor, numbered across the whole report."""
    number = 0
    found: list[dict[str, FindingPart]] = []
    for scenario in scenarios:
        found.append({f"f{number + n}": one for n, one in enumerate(scenario.findings, start=1)})
        number += len(scenario.findings)
    return found


def cards(scenario: ScenarioPart, findings: Mapping[str, FindingPart]) -> list[CardView]:
    """Build the cards of a scenario from its findings, keyed by anchor."""
    anchor_of = {id(finding): anchor for anchor, finding in findings.items()}
    return [_card(group, scenario, anchor_of) for group in group_by_run(findings.values())]


def _card(group: Group, scenario: ScenarioPart, anchor_of: Mapping[int, str]) -> CardView:
    lead = group.lead
    compared = (lead.twin.here, lead.twin.there) if lead.twin else ("", "")
    here, there = contrast(*map(plain_effect, compared))
    return CardView(
        anchor=anchor_of[id(lead)],
        lead=lead,
        also=tuple((anchor_of[id(finding)], finding) for finding in group.also),
        problem_ids={
            anchor_of[id(one)]: problem_id_of(one, scenario.problems) for one in (lead, *group.also)
        },
        scenario=scenario.name,
        classification=_classification([lead, *group.also], scenario),
        leftovers=leftovers(lead),
        state=state_rows(lead),
        lanes=lanes(lead),
        here=here,
        there=there,
    )


def _classification(findings: list[FindingPart], scenario: ScenarioPart) -> str:
    if any(is_new(finding, scenario) for finding in findings):
        return "new"
    return "known" if any(finding.known is not None for finding in findings) else "expected"
