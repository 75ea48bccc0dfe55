"""Explore a decorated test in this process, and read its campaign."""

from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.failure import failure_text
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.messages import gap_names
from sagaproof._search.expected_findings import Outcome


def attempt(test, plan=None):
    return campaign_of_call(exploration_of(test), (), {}, plan)


def explored(test, plan=None):
    campaign = attempt(test, plan)
    assert not campaign.errors + campaign.incomplete, campaign.errors + campaign.incomplete
    return campaign


def error_of(test, plan=None):
    [error] = attempt(test, plan).errors
    return error


def found(campaign):
    """The check and the plan of each finding."""
    return {(finding.check, str(finding.plan)) for finding in campaign.findings}


def problems(campaign):
    return {problem.id for problem in build_scenario(Outcome(campaign)).problems}


def gaps(campaign):
    return gap_names(build_scenario(Outcome(campaign)))


def fixes_of(campaign):
    return [problem.fix for problem in build_scenario(Outcome(campaign)).problems]


def text_of(campaign):
    return failure_text(build_scenario(Outcome(campaign)))
