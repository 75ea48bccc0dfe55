"""Bring a stored report up to the current version.

Version 2 has only the texts of its notices. Its problems, and the first ones of version 3, have no symptoms.
The gates of version 3 may have `omits_machines`.

The patterns here describe stored files. They stay as they are when today's messages are reworded.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from sagaproof._model.notice import Notice, incomplete, note
from sagaproof._report.build.notices import notice_part
from sagaproof._report.schema import SCHEMA, ProblemPart, Report, ScenarioPart, SymptomPart

OLDER_SCHEMAS: Final = ("sagaproof-report/2", "sagaproof-report/3")

_SKIPPED: Final = re.compile(r"\d+ plans were skipped: (.+)")
_ERROR_SLUG: Final = re.compile(r"([a-z-]+): ")


def migrated(stored: dict[str, Any]) -> Report:
    """Return the report for the JSON of an older version. Raises `ValidationError`."""
    current = {**stored, "schema": SCHEMA}
    if isinstance(stored.get("gates"), list):
        current["gates"] = list(map(_current_gate, stored["gates"]))
    report = Report.model_validate(current)  # fields that were added since have defaults
    originals = []
    for original in report.made_of:
        scenario = None if original.scenario is None else _upgraded(original.scenario)
        originals.append(original.model_copy(update={"scenario": scenario}))
    scenarios = tuple(map(_upgraded, report.scenarios))
    return report.model_copy(update={"scenarios": scenarios, "made_of": tuple(originals)})


def _current_gate(gate: object) -> object:
    if not isinstance(gate, dict):
        return gate  # for the validation to reject
    return {name: value for name, value in gate.items() if name != "omits_machines"}


def _upgraded(scenario: ScenarioPart) -> ScenarioPart:
    notices = scenario.notices or tuple(map(notice_part, _notices(scenario)))
    problems = tuple(map(_with_symptoms, scenario.problems))
    return scenario.model_copy(update={"notices": notices, "problems": problems})


def _with_symptoms(problem: ProblemPart) -> ProblemPart:
    """A problem that was stored without symptoms shows only itself, at each of its locations."""
    if problem.shows:
        return problem
    operations = [location.operation for location in problem.locations] or [""]
    shows = tuple((SymptomPart(problem=problem.id, operation=operation),) for operation in operations)
    return problem.model_copy(update={"shows": shows})


def _notices(scenario: ScenarioPart) -> Iterator[Notice]:
    for text in scenario.errors:
        slug = _ERROR_SLUG.match(text)
        yield Notice("error", slug[1] if slug else "", text, fails=True)
    for text in scenario.incomplete:
        if skipped := _SKIPPED.fullmatch(text):
            yield Notice("skipped", skipped[1], text, fails=True)
        else:
            yield incomplete(text)
    gaps = [Notice(gap.kind, gap.about, gap.text, fails=gap.spoils) for gap in scenario.gaps]
    yield from (gap for gap in gaps if gap.fails)
    # A gap that does not fail was stored twice, as a gap and as a note.
    noted_gaps = {gap.text: gap for gap in gaps if not gap.fails}
    for text in scenario.notes:
        yield noted_gaps.pop(text, note(text))
    yield from noted_gaps.values()
    for name in scenario.unchecked:
        yield Notice("unchecked", name, "")
