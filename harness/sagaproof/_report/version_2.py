"""Recover the notices of a `sagaproof-report/2`, which has only their texts.

The patterns here describe stored files. They stay as they are when today's messages are reworded.
"""

import re
from collections.abc import Iterator
from typing import Final

from sagaproof._model.notice import Notice, incomplete, note
from sagaproof._report.build.notices import notice_part
from sagaproof._report.schema import Report, ScenarioPart

_SKIPPED: Final = re.compile(r"\d+ plans were skipped: (.+)")
_ERROR_SLUG: Final = re.compile(r"([a-z-]+): ")


def with_notices(report: Report) -> Report:
    """Add the notices to each scenario that was stored without them, including the originals of a merge."""
    originals = []
    for original in report.made_of:
        scenario = None if original.scenario is None else _upgraded(original.scenario)
        originals.append(original.model_copy(update={"scenario": scenario}))
    scenarios = tuple(map(_upgraded, report.scenarios))
    return report.model_copy(update={"scenarios": scenarios, "made_of": tuple(originals)})


def _upgraded(scenario: ScenarioPart) -> ScenarioPart:
    if scenario.notices:
        return scenario
    return scenario.model_copy(update={"notices": tuple(map(notice_part, _notices(scenario)))})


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
