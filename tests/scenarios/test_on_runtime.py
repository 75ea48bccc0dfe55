"""The scenarios on the runtime: no finding over complete pairs of faults, killed everywhere."""

from collections.abc import Mapping

import pytest
from tests.scenarios.expected import (
    LARGE,
    ON_RUNTIME,
    campaign_of,
    require_expected,
    require_expected_of_single_faults,
)
from tests.verdict_snapshot import require_verdict

from sagaproof import Scenario
from sagaproof._api.registry import scenarios
from sagaproof._checks.catalogue import ALL

BUNDLED: Mapping[str, Scenario] = scenarios()


@pytest.mark.soak
@pytest.mark.parametrize("name", sorted(set(ON_RUNTIME) - set(LARGE)))
def test_a_scenario_has_the_findings_that_it_is_known_to_have(name: str) -> None:
    require_expected(BUNDLED[name], campaign_of(name))


@pytest.mark.soak
def test_every_check_is_reached_on_the_runtime_and_none_finds_anything() -> None:
    campaigns = [campaign_of(name) for name in ON_RUNTIME]

    assert [finding.says for campaign in campaigns for finding in campaign.findings] == []
    held = {slug for campaign in campaigns for slug, count in campaign.checks.items() if count.held}
    of_the_user = {"user-invariant", "user-assertion"}  # the scenarios have neither
    # The runtime refuses a forward call once the unwind has begun; pauses are made only if asked for.
    not_done = {"no-forward-in-unwind", "one-runner"}
    # They declare no database and no event handler, and run one saga at a time.
    not_declared = {"rows-match-outcome", "commit-before-pivot", "same-as-serial", "events-handled"}
    of_a_model_api = {"whole-calls-only"}  # their tool calls come from scripts
    without_rollback = {"failed-read", "early-removal"}  # the runtime can always give up
    unreached = of_the_user | not_done | not_declared | of_a_model_api | without_rollback
    assert {check.slug for check in ALL} - held == unreached


@pytest.mark.parametrize("name", [pytest.param("goodwill-parallel", marks=pytest.mark.soak), "order-runtime"])
def test_single_faults_find_nothing(name: str) -> None:
    campaign = campaign_of(name)
    assert (campaign.findings, campaign.errors, campaign.incomplete) == ([], [], [])
    assert [level.complete for level in campaign.levels[:2]] == [True, True]
    if name == "order-runtime":
        require_verdict("scenario/order-runtime/single faults", campaign)


def test_single_faults_find_nothing_after_the_pivot() -> None:
    require_expected_of_single_faults("reply-runtime")


@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=() if name == "order-runtime" else pytest.mark.soak) for name in ON_RUNTIME],
)
def test_the_process_was_killed_everywhere_on_the_runtime(name: str) -> None:
    campaign = campaign_of(name)
    killed = {(where.operation, where.phase) for where, fault in campaign.cells if fault == "crash-before"}
    met = {(where.operation, where.phase) for where, _ in campaign.cells}
    assert killed == met
    assert campaign.excluded.keys() <= {("*", "cancel*")}  # only a saga in a loop can be cancelled
