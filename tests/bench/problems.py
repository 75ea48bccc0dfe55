"""The planted bugs that a single run can show, and the problems that each level reports for them."""

from dataclasses import replace

from sagaproof._api.options import Options, merge_settings
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore
from sagaproof._selfcheck.comparison import shows_in_a_run
from sagaproof._selfcheck.trials import settings_of
from sagaproof_scenarios.planted import PLANTED

BUGS = {
    one.id: one
    for one in PLANTED
    if not one.is_control and shows_in_a_run(one, subject_of_scenario(one.scenario))
}


def problem_ids(scenario, settings):
    """Explore a scenario, and return the ids of its problems."""
    campaign = explore(subject_of_scenario(scenario), settings)
    assert not campaign.errors, campaign.errors
    return [problem.id for problem in build_scenario(Outcome(campaign)).problems]


def problems_at(name, level, *, fail_fast=False):
    """Return the problems of a planted bug. At strict it gets the faults that the self-check gives it."""
    planted = BUGS[name]
    if level == "strict":
        settings = replace(settings_of(planted), runs_max=10**6)
    else:
        settings = merge_settings([Options(level=level)], base=planted.scenario.settings)
    return problem_ids(planted.scenario, replace(settings, fail_fast=fail_fast))
