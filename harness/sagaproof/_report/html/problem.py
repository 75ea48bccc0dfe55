"""View models for the problems at the top of the HTML report."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from sagaproof._checks.mistakes import impact_order
from sagaproof._report.findings import finding_key
from sagaproof._report.html.finding import CardView, Lanes, short_timeline
from sagaproof._report.problems import findings_of, new_problems, problems_of
from sagaproof._report.schema import FindingPart, ProblemPart, ScenarioPart
from sagaproof._report.text.card import place_of
from sagaproof._sandbox.call_sites import with_slashes


class ProblemView(NamedTuple):
    """A problem, the text of its source lines by `file:line`, and its findings with their anchors.

    `cards` are the cards that show those findings.
    """

    anchor: str
    part: ProblemPart
    scenario: str
    classification: str
    sources: dict[str, str]
    timeline: Lanes
    findings: tuple[tuple[str, FindingPart], ...]
    cards: tuple[CardView, ...]


def problem_views(scenario: ScenarioPart, cards: Sequence[CardView], anchor: str) -> list[ProblemView]:
    """Build the views of a scenario's problems. `anchor` prefixes their anchors."""
    findings = [(card, at, finding, finding_key(finding)) for card in cards for at, finding in card.findings]
    views = []
    for number, problem in enumerate(problems_of(scenario), start=1):
        own = [(card, at, finding) for card, at, finding, key in findings if key in problem.findings]
        views.append(
            ProblemView(
                anchor=f"{anchor}p{number}",
                part=problem,
                scenario=scenario.name,
                classification=classification(problem, scenario),
                sources={place_of(one): one.source for one in problem.locations if one.line},
                timeline=short_timeline(problem.example),
                findings=tuple((at, finding) for _, at, finding in own),
                cards=tuple({card.anchor: card for card, _, _ in own}.values()),
            )
        )
    return views


def short_places(places: Iterable[str]) -> dict[str, str]:
    """Map each `path:line` to its file name and line, with as many directories as tell the files apart."""
    paths = {place: with_slashes(place).rpartition(":")[0].split("/") for place in places}
    short = {}
    for place, path in paths.items():
        others = [other for other in paths.values() if other != path]
        length = 1
        while any(other[-length:] == path[-length:] for other in others):
            length += 1
        short[place] = "/".join(with_slashes(place).split("/")[-length:])
    return short


def classification(problem: ProblemPart, scenario: ScenarioPart) -> str:
    """Return "new" if a problem fails its scenario, "known" if the baseline accepts it, else "expected"."""
    if problem in new_problems(scenario):
        return "new"
    reasons = (problem.known, *(finding.known for finding in findings_of(problem, scenario)))
    return "known" if any(reason is not None for reason in reasons) else "expected"


def by_impact(problems: Iterable[ProblemView]) -> list[ProblemView]:
    """Sort the problems of all scenarios: new ones first, and then the most harmful."""
    return sorted(
        problems, key=lambda one: (one.classification != "new", impact_order(one.part.id, one.part.severity))
    )
