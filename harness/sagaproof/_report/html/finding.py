"""View models for the finding cards of the HTML report."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from sagaproof._report.check_docs import effect_of
from sagaproof._report.findings import Group, distinct_checks_first, group_by_run, is_new, rank
from sagaproof._report.formatting import show
from sagaproof._report.schema import FindingPart, Residue, ScenarioPart, Step, ToldPart, WorldRow

__all__ = ["CardView", "anchors", "cards", "contrast", "lanes", "summarize", "worst"]


_CONTRADICTIONS_MAX: Final = 4
_WORDS: Final = re.compile(r"\s+|\w+|[^\w\s]")
_SYSTEM_KINDS: Final = {"call", "landed", "noted", "event"}
_WORST_MAX: Final = 5


class Summary(NamedTuple):
    """The reported outcome, the facts that contradict it, the cause and the violated rule.

    Any may be empty.
    """

    claim: str
    contradictions: tuple[str, ...]
    because: str
    rule: str


def summarize(finding: FindingPart) -> Summary:
    """Summarize a finding for the top of its card."""
    contradictions = tuple(map(_residue_text, finding.residue)) or tuple(_state_differences(finding))
    more = len(contradictions) - _CONTRADICTIONS_MAX
    return Summary(
        claim="" if finding.told is None else _reported_outcome(finding.told),
        contradictions=contradictions
        if more <= 0
        else (*contradictions[:_CONTRADICTIONS_MAX], f"and {more} more, see the world at the end"),
        because=finding.because,
        rule=effect_of(finding.check),
    )


def _reported_outcome(told: ToldPart) -> str:
    where = f" at {told.where}" if told.where else ""
    if told.claim and told.how == "returned":
        said = "reported a failure" if told.claim == "raised" else f"said '{told.claim}'"
        return f"it {said}{where}"
    raised = f" {told.errors[0].type}: {told.errors[0].text}" if told.errors else ""
    return f"it {told.how}{raised}{where}" if told.how == "raised" else f"it ended: {told.how}{raised}{where}"


def _residue_text(left: Residue) -> str:
    named = "an open case names it" if left.named else "no open case names it"
    return f"{left.text} of step {left.number} still stands, and {named}"


def _state_differences(finding: FindingPart) -> Iterator[str]:
    """Describe the unexpected state, for a finding without uncompensated effects."""
    completed = finding.claim == "completed"
    for row in finding.world_diff:
        if completed and row.differs:
            yield f"{_label(row)} is {_describe(row.after)}, without faults {_describe(row.fault_free)}"
        elif not completed and row.changed:
            yield f"{_label(row)} is {_describe(row.after)}, was {_describe(row.before)} at the start"


def _label(row: WorldRow) -> str:
    return f"{row.system}.{row.table}[{row.key}]" + (f".{row.field}" if row.field else "")


def _describe(value: object) -> str:
    if value is None:
        return "not there"
    return "there" if isinstance(value, dict) else show(value)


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
    first difference from the nearest passing run.
    """

    step: Step
    lane: int | None
    unreported: bool
    diverges: bool

    @property
    def text(self) -> str:
        """The text shown in the lane."""
        return self.step.happened or self.step.remark or "sent"


class Lanes(NamedTuple):
    """A timeline as swim lanes, with the systems in order of first use."""

    systems: tuple[str, ...]
    rows: tuple[Row, ...]


def lanes(finding: FindingPart) -> Lanes:
    """Lay out the timeline with one lane per system or store."""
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


def _system(step: Step) -> str:
    return step.operation.partition(".")[0] if step.kind in _SYSTEM_KINDS else ""


class CardView(NamedTuple):
    """The findings of one run. `classification` is "new", "known" (in the baseline) or "expected"."""

    anchor: str
    lead: FindingPart
    also: tuple[tuple[str, FindingPart], ...]
    scenario: str
    classification: str
    summary: Summary
    lanes: Lanes
    here: Marked
    there: Marked

    @property
    def checks(self) -> list[str]:
        """The slugs of all violated checks."""
        return [self.lead.check, *(finding.check for _, finding in self.also)]

    @property
    def replay(self) -> str:
        """The commands that reproduce the findings, one per line."""
        return "\n".join(Group(self.lead, tuple(finding for _, finding in self.also)).replays)

    @property
    def faulted_steps(self) -> list[str]:
        """The operations at which the plan injects a fault."""
        return sorted({where.partition("/")[0] for where in self.lead.where})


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


def worst(found: Iterable[CardView]) -> list[CardView]:
    """Select the cards to read first: new ones, by fewest faults and check priority, varying the check."""
    ordered = sorted(found, key=lambda card: (len(card.lead.faults), rank(card.lead), -card.lead.plans))
    by_lead = {id(card.lead): card for card in ordered}
    chosen = distinct_checks_first(
        tuple(Group(card.lead) for card in ordered if card.classification == "new")
    ) + distinct_checks_first(tuple(Group(card.lead) for card in ordered if card.classification != "new"))
    return [by_lead[id(group.lead)] for group in chosen[:_WORST_MAX]]


def _card(group: Group, scenario: ScenarioPart, anchor_of: Mapping[int, str]) -> CardView:
    lead = group.lead
    here, there = contrast(lead.twin.here, lead.twin.there) if lead.twin else contrast("", "")
    return CardView(
        anchor=anchor_of[id(lead)],
        lead=lead,
        also=tuple((anchor_of[id(finding)], finding) for finding in group.also),
        scenario=scenario.name,
        classification=_classification([lead, *group.also], scenario),
        summary=summarize(lead),
        lanes=lanes(lead),
        here=here,
        there=there,
    )


def _classification(findings: list[FindingPart], scenario: ScenarioPart) -> str:
    if any(is_new(finding, scenario) for finding in findings):
        return "new"
    return "known" if any(finding.known is not None for finding in findings) else "expected"
