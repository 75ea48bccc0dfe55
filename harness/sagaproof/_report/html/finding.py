"""The findings as the page shows them: a card for each run, with anchors, lanes, what it is filtered by."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from sagaproof._report.check_docs import effect_of
from sagaproof._report.findings import Group, distinct_checks_first, group_by_run, is_new, rank
from sagaproof._report.formatting import show
from sagaproof._report.schema import FindingPart, Residue, ScenarioPart, Step, ToldPart, WorldRow

__all__ = [
    "CardView",
    "Lanes",
    "Marked",
    "Row",
    "Summary",
    "anchors",
    "cards",
    "contrast",
    "lanes",
    "summarize",
    "worst",
]


_CONTRADICTIONS_MAX: Final = 4


class Summary(NamedTuple):
    """Each a sentence or, where nothing is known of it, empty; `but` has one for each contradiction."""

    claim: str
    but: tuple[str, ...]
    because: str
    rule: str


def summarize(finding: FindingPart) -> Summary:
    """The argument of a finding, out of what was counted and noted of its run."""
    but = tuple(map(_residue_text, finding.residue)) or tuple(_state_differences(finding))
    more = len(but) - _CONTRADICTIONS_MAX
    return Summary(
        claim="" if finding.told is None else _reported_outcome(finding.told),
        but=but if more <= 0 else (*but[:_CONTRADICTIONS_MAX], f"and {more} more, see the world at the end"),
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
    """What of the world is not as it should be, where no effect still stands."""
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


_WORDS: Final = re.compile(r"\s+|\w+|[^\w\s]")


class Marked(NamedTuple):
    """A text in three parts, of which the one in the middle is not as in the other text."""

    before: str
    differs: str
    after: str


def contrast(one: str, other: str) -> tuple[Marked, Marked]:
    """Both texts, cut at words: what they begin and end with alike stands outside of the middle."""
    words, others = _WORDS.findall(one), _WORDS.findall(other)
    begin = _common_prefix(words, others)
    end = _common_prefix(words[begin:][::-1], others[begin:][::-1])
    return _marked(words, begin, end), _marked(others, begin, end)


def _common_prefix(words: Sequence[str], others: Sequence[str]) -> int:
    """How many words at the beginning are the same."""
    pairs = zip(words, others, strict=False)
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], pairs))


def _marked(words: Sequence[str], begin: int, end: int) -> Marked:
    until = len(words) - end
    return Marked("".join(words[:begin]), "".join(words[begin:until]), "".join(words[until:]))


_SYSTEM_KINDS: Final = {"call", "landed", "noted", "event"}


class Row(NamedTuple):
    """A step with the number of its lane, None where it is of no system.

    `gap`: an effect is there, or lies in the store, that the client was not told of. `apart`: here the run
    parts from its passing twin.
    """

    step: Step
    lane: int | None
    gap: bool
    apart: bool

    @property
    def text(self) -> str:
        """What is to stand in the lane."""
        return self.step.happened or self.step.remark or "sent"


class Lanes(NamedTuple):
    """The systems in the order in which the run came to them, and the rows."""

    systems: tuple[str, ...]
    rows: tuple[Row, ...]


def lanes(finding: FindingPart) -> Lanes:
    """The swim lanes of a finding; a store of the saga's own has a lane as a system has."""
    named = (_system(step) for step in finding.timeline)
    systems = tuple(dict.fromkeys(name for name in named if name))
    parting = _divergence(finding)
    return Lanes(
        systems,
        tuple(
            Row(
                step,
                systems.index(_system(step)) if _system(step) else None,
                step.kind == "call" and step.applied > 0 and not step.ok,
                position == parting,
            )
            for position, step in enumerate(finding.timeline)
        ),
    )


def _system(step: Step) -> str:
    return step.operation.partition(".")[0] if step.kind in _SYSTEM_KINDS else ""


def _divergence(finding: FindingPart) -> int | None:
    """The position of the first step that is not as in the twin; None where the timeline does not show it."""
    if finding.twin is None or not finding.twin.step:
        return None
    for position, step in enumerate(finding.timeline):
        name = step.what if step.number is None else f"{step.number} {step.what}"
        if name == finding.twin.step:
            return position
    return None


_WORST_MAX: Final = 5


class CardView(NamedTuple):
    """A run that violates checks. `anchor` is that of its most telling finding, `also` has the others.

    `standing` is known (in the baseline), expected (of its scenario) or, where it counts, new.
    """

    anchor: str
    lead: FindingPart
    also: tuple[tuple[str, FindingPart], ...]
    scenario: str
    standing: str
    argument: Summary
    lanes: Lanes
    here: Marked
    there: Marked

    @property
    def checks(self) -> list[str]:
        """The slugs of all checks that it violates."""
        return [self.lead.check, *(finding.check for _, finding in self.also)]

    @property
    def replay(self) -> str:
        """The commands that show all its findings, one a line."""
        return "\n".join(Group(self.lead, tuple(finding for _, finding in self.also)).replays)

    @property
    def broken(self) -> list[str]:
        """The steps at which its plan puts a fault."""
        return sorted({where.partition("/")[0] for where in self.lead.where})


def anchors(scenarios: Iterable[ScenarioPart]) -> list[dict[str, FindingPart]]:
    """The findings of each scenario by their anchors, which count through the whole report."""
    number = 0
    found: list[dict[str, FindingPart]] = []
    for scenario in scenarios:
        found.append({f"f{number + n}": one for n, one in enumerate(scenario.findings, start=1)})
        number += len(scenario.findings)
    return found


def cards(scenario: ScenarioPart, findings: Mapping[str, FindingPart]) -> list[CardView]:
    """The cards of a scenario, whose findings are by their anchors."""
    anchor_of = {id(finding): anchor for anchor, finding in findings.items()}
    return [_card(group, scenario, anchor_of) for group in group_by_run(findings.values())]


def worst(found: Iterable[CardView]) -> list[CardView]:
    """What to read first: what counts, and of that what takes the fewest faults and has the gravest check.

    Each check comes once before any comes again.
    """
    ordered = sorted(found, key=_severity)
    by_lead = {id(card.lead): card for card in ordered}
    chosen = distinct_checks_first(
        tuple(Group(card.lead) for card in ordered if card.standing == "new")
    ) + distinct_checks_first(tuple(Group(card.lead) for card in ordered if card.standing != "new"))
    return [by_lead[id(group.lead)] for group in chosen[:_WORST_MAX]]


def _severity(card: CardView) -> tuple[int, tuple[int, str], int]:
    return (len(card.lead.faults), rank(card.lead), -card.lead.plans)


def _card(group: Group, scenario: ScenarioPart, anchor_of: Mapping[int, str]) -> CardView:
    lead = group.lead
    here, there = contrast(lead.twin.here, lead.twin.there) if lead.twin else contrast("", "")
    return CardView(
        anchor=anchor_of[id(lead)],
        lead=lead,
        also=tuple((anchor_of[id(finding)], finding) for finding in group.also),
        scenario=scenario.name,
        standing=_classification([lead, *group.also], scenario),
        argument=summarize(lead),
        lanes=lanes(lead),
        here=here,
        there=there,
    )


def _classification(findings: list[FindingPart], scenario: ScenarioPart) -> str:
    """One that counts makes the card count."""
    if any(is_new(finding, scenario) for finding in findings):
        return "new"
    return "known" if any(finding.known is not None for finding in findings) else "expected"
