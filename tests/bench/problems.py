"""Count the problems of each planted bug at each level: `python -m tests.bench.problems [BUG ...]`.

Without names it explores all bugs, which takes half an hour.
"""

from __future__ import annotations

import json
import sys
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from pathlib import Path

from tests.bench.markdown import PAGE, with_part
from tests.bench.provenance import stamp

from sagaproof._api.options import Options, merge_settings
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore
from sagaproof._search.levels import LEVELS
from sagaproof._selfcheck.comparison import shows_in_a_run
from sagaproof._selfcheck.trials import settings_of
from sagaproof_scenarios.planted import PLANTED

RESULTS = Path(__file__).with_name("results") / "problems.json"
BUGS = {
    one.id: one
    for one in PLANTED
    if not one.is_control and shows_in_a_run(one, subject_of_scenario(one.scenario))
}


def problem_ids(scenario, settings):
    """Explore a scenario completely, and return the ids of its problems."""
    campaign = explore(subject_of_scenario(scenario), settings)
    assert not campaign.errors, campaign.errors
    return [problem.id for problem in build_scenario(Outcome(campaign)).problems]


def problems_at(name, level):
    """Return the problems of a planted bug. At strict it gets the faults that the self-check gives it."""
    planted = BUGS[name]
    if level == "strict":
        return problem_ids(planted.scenario, replace(settings_of(planted), runs_max=10**6))
    return problem_ids(
        planted.scenario, merge_settings([Options(level=level)], base=planted.scenario.settings)
    )


def measure(name):
    return {level: problems_at(name, level) for level in LEVELS}


def table(found):
    """Return the table of the benchmark page."""
    lines = ["| level | bugs found | as exactly one problem | as several |", "| --- | ---: | ---: | --- |"]
    for level in LEVELS:
        counts = {name: len(levels[level]) for name, levels in found.items() if levels[level]}
        several = ", ".join(f"{name} ({count})" for name, count in counts.items() if count > 1)
        one = sum(count == 1 for count in counts.values())
        lines.append(f"| {level} | {len(counts)} of {len(found)} | {one} | {several} |")
    return "\n".join(lines)


def main(names):
    chosen = sorted(names or BUGS)
    with ProcessPoolExecutor() as pool:
        found = dict(zip(chosen, pool.map(measure, chosen), strict=True))
    found = json.loads(RESULTS.read_text(encoding="utf-8")) | found if names else found
    rows = ",\n".join(f" {json.dumps(name)}: {json.dumps(levels)}" for name, levels in found.items())
    sys.stdout.write(f"{table(found)}\n")
    RESULTS.write_text(f"{{\n{rows}\n}}\n", encoding="utf-8")
    PAGE.write_text(with_part(PAGE.read_text(encoding="utf-8"), "problems", table(found)), encoding="utf-8")
    stamp(PAGE, "problems", partly=bool(names))


if __name__ == "__main__":
    main(sys.argv[1:])
