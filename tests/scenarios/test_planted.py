"""Every planted bug is seen by a check that is meant for it, and no right saga by any."""

from collections.abc import Mapping
from dataclasses import replace
from functools import cache

import pytest
from tests.verdict_snapshot import require_verdict

from sagaproof._api.registry import Planted, planted
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._checks.catalogue import ALL
from sagaproof._cli.common import Output
from sagaproof._cli.selfcheck import run_selfcheck
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.plan import Plan
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.card import problem_card
from sagaproof._report.text.trace import short_trace_lines
from sagaproof._search.campaign import Campaign
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore, replay
from sagaproof._search.settings import Settings
from sagaproof._selfcheck.comparison import by_single_errors, shows_in_a_run
from sagaproof._selfcheck.trials import SelfCheck, TrialStatus, run_ablation, run_trial, settings_of, trial_of
from sagaproof_scenarios.planted.compensation import SECOND
from sagaproof_scenarios.planted.events import PAID
from sagaproof_scenarios.planted.reference import Reference, Step
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, FULL, INVOICE, MAIL, MAIL_EARLY, saga

BUNDLED: Mapping[str, Planted] = {one.id: one for one in planted()}
BUGS = sorted(name for name, one in BUNDLED.items() if not one.is_control and not one.deferred)
CONTROLS = sorted(name for name, one in BUNDLED.items() if one.is_control)
DEFERRED: set[str] = set()
ERRORS_OF_THE_HARNESS = {"not-deterministic", "not-injected"}
GAPS_IN_COVERAGE = {"undo-never-run"}

# Where a bug is more than its smallest plan: it fails without a fault, or takes two faults.
WITHOUT_A_FAULT = {"A05", "M49", "M65", "M66", "broken-webhook"}
KNOWN_PAIRS = {
    "M14": "billing.create_customer.1=crash-after,billing.create_customer.1:2@1=422",
    "M25": "billing.create_invoice.1=503/all,billing.delete_invoice.1=crash-before",
    "M28": "billing.list_customers.1=503,ledger.post_transfer.1=503/all",
    "M37": "hotel.cancel.1=crash-after,ledger.post_transfer.1=503/all",
    "M44": "billing.events.1=event-late,ledger.post_transfer.1=422",
    "M51": "journal.append.1=crash-after,mail.send.1@1=key-expired",
    "M67": "billing.delete_invoice.1=crash-after,mail.send.1=422",
    "two-runners": "journal.append.2=pause,mail.send.1:2=422",
}
PAIRS = set(KNOWN_PAIRS)

# A complete search reports each of these bugs as exactly one problem.
ONLY_PROBLEM = {
    "M01": "duplicate-write",
    "M03": "duplicate-write",
    "M08": "expired-key",
    "M12": "ignored-failure",
    "M13": "unknown-outcome",
    "M17": "wrong-compensation-order",
    "M24": "missing-compensation",
    "M26": "incomplete-compensation",
    "M35": "unhandled-cancellation",
    "M47": "compensation-after-pivot",
    "M50": "incomplete-escalation",
    "M61": "blind-retry",
    "M62": "agent-misinformed",
    "damaged-journal": "damaged-journal",
    "two-runners": "stale-process",
    "stock-kept": "rows-left-behind",
    "mail-before-commit": "pivot-before-commit",
    "lost-update": "race",
    "key-per-delivery": "duplicate-write",
    "early-webhook": "early-event",
    "broken-webhook": "lost-event",
}

STEPS = (
    (CUSTOMER,),
    (BOOKING,),
    (MAIL,),
    (CUSTOMER, INVOICE),
    (CUSTOMER, BOOKING),
    (BOOKING, MAIL),
    (CUSTOMER, BOOKING, MAIL),
    (BOOKING, SECOND, MAIL),
    FULL,
    MAIL_EARLY,
    PAID,
)


@cache
def whole() -> SelfCheck:
    """All of it, once for the tests of this file."""
    return run_selfcheck((), Output(as_json=True))


def fate(name: str) -> TrialStatus:
    return next(trial.fate for trial in whole().trials if trial.planted.id == name)


def test_all_bugs_are_registered_and_none_is_deferred() -> None:
    ids = {name[:3] for name in BUNDLED if name.startswith("M")}

    assert len(ids) == 40
    assert ONLY_PROBLEM.keys() <= set(BUGS)
    assert {name for name, one in BUNDLED.items() if one.deferred} == DEFERRED


def test_expected_checks_exist() -> None:
    known = {check.slug for check in ALL} | ERRORS_OF_THE_HARNESS | GAPS_IN_COVERAGE

    for one in BUNDLED.values():
        assert set(one.expect) <= known, one.id


def has_only(card, run):
    start = card.index(run[0])
    return card[start : start + len(run)] == run and card[start + len(run)].startswith("   result")


def assert_short_card(problem):
    """A problem fits on half a screen: 24 lines at 80 columns. Only its evidence can make it longer."""
    card = problem_card(problem, width=80, verbose=False)

    evidence = short_trace_lines(problem.example, width=80, room=0)
    assert len(card) <= 24 or has_only(card, evidence)
    assert len(card) <= 30
    assert all(len(line) <= 80 for line in card if line.split()[0] not in ("replay", "-->"))
    assert f"[{problem.id}]" in "\n".join(card)
    assert problem.example.plan in card[-1]
    with_guesses = problem.model_copy(update={"guesses": ("a", "b", "c"), "keep": "a command"})
    card = problem_card(with_guesses, width=80, verbose=False)
    assert len(card) <= 24 or has_only(card, evidence)


def explored_once(name: str) -> Campaign:
    """Explore a bug only as far as the assertions on it need."""
    one = BUNDLED[name]
    subject, settings = subject_of_scenario(one.scenario), settings_of(one)
    if name in ONLY_PROBLEM:
        return explore(subject, replace(settings, runs_max=10**6))
    if shows_in_a_run(one, subject):
        return explore(subject, replace(settings, fail_fast=True))
    return explore(subject, settings, enough=frozenset(one.expect))


@pytest.mark.parametrize("name", BUGS)
def test_a_bug_is_found_and_named_on_a_short_card(name: str) -> None:
    campaign = explored_once(name)
    problems = build_scenario(Outcome(campaign)).problems

    require_verdict(f"planted/{name}", campaign)
    if name not in PAIRS:
        trial = trial_of(BUNDLED[name], campaign)
        assert (trial.fate, trial.k) == (TrialStatus.KILLED, 0 if name in WITHOUT_A_FAULT else 1)
    if name in ONLY_PROBLEM:
        assert campaign.errors == []
        assert [problem.id for problem in problems] == [ONLY_PROBLEM[name]]
    if shows_in_a_run(BUNDLED[name], subject_of_scenario(BUNDLED[name].scenario)):
        assert_short_card(problems[0])


@pytest.mark.parametrize(
    ("name", "plan"),
    [("lost-update", "saga-1.step.2=switch"), ("key-per-delivery", "request.end.1=redelivered")],
)
def test_a_choice_is_neither_a_family_to_disable_nor_a_single_error(name: str, plan: str) -> None:
    one = BUNDLED[name]
    subject = subject_of_scenario(one.scenario)

    trial = run_trial(one, subject)

    assert str(trial.plan) == plan
    assert run_ablation([trial], lambda _: subject) == []
    assert by_single_errors(one, subject).fate is TrialStatus.SURVIVED


@pytest.mark.parametrize("name", KNOWN_PAIRS)
def test_a_bug_that_needs_two_faults_shows_under_its_known_plan(name: str) -> None:
    one = BUNDLED[name]
    assert one.scenario is not None
    subject, plan = subject_of_scenario(one.scenario), Plan.parse(KNOWN_PAIRS[name])

    campaigns = [replay(subject, settings_of(one), plan, script) for script in subject.all_scripts()]

    assert {finding.check for campaign in campaigns for finding in campaign.findings} & set(one.expect)


@pytest.mark.parametrize(
    "name",
    [
        *("REF", "REF-agent", "REF-deadline", "REF-epoch", "REF-lines", "REF-listens"),
        *("REF-commits", "REF-overlaps", "REF-redelivered", "REF-webhook"),
    ],
)
def test_control_has_no_finding_under_single_faults(name: str) -> None:
    one = BUNDLED[name]
    assert one.scenario is not None

    assert run_trial(replace(one, faults=1), subject_of_scenario(one.scenario)).fate is TrialStatus.SILENT


@pytest.mark.soak
@pytest.mark.parametrize("name", BUGS)
def test_planted_bug_is_detected_by_an_expected_check(name: str) -> None:
    assert fate(name) is TrialStatus.KILLED


@pytest.mark.soak
@pytest.mark.parametrize("name", CONTROLS)
def test_control_has_no_finding_under_pairs(name: str) -> None:
    assert BUNDLED[name].faults == 2
    assert fate(name) is TrialStatus.SILENT


@pytest.mark.soak
def test_each_bug_needs_its_known_number_of_faults() -> None:
    sizes = {trial.planted.id: trial.k for trial in whole().of(TrialStatus.KILLED)}

    assert {name for name, k in sizes.items() if k == 0} == WITHOUT_A_FAULT
    assert {name for name, k in sizes.items() if k == 2} == PAIRS
    assert set(sizes.values()) == {0, 1, 2}


@pytest.mark.soak
def test_families_of_faults_are_needed() -> None:
    missed = {without.family: set(without.missed) for without in whole().ablation}

    assert not missed["crash"]  # a store that loses its last record takes the process with it
    assert "M44" in missed["event"]
    assert not missed["outage"]
    assert not missed["lost answer"]  # keys, 202 and poor answers leave the same doubt


@pytest.mark.soak
@pytest.mark.parametrize("name", ["M07", "M14", "M37", "M67"])
def test_recovery_bugs_are_missed_without_crashes(name: str) -> None:
    deadly = {fault.family for fault in FAULTS.values() if fault.may_kill}
    harmless = {fault.family for fault in FAULTS.values() if not fault.opt_in} - deadly
    one = BUNDLED[name]
    assert one.scenario is not None

    assert deadly == {"crash", "store"}
    assert (
        run_trial(one, subject_of_scenario(one.scenario), families=tuple(harmless)).fate
        is not TrialStatus.KILLED
    )


@pytest.mark.parametrize(
    "steps",
    [pytest.param(steps, marks=() if steps in (MAIL_EARLY, PAID) else pytest.mark.soak) for steps in STEPS],
    ids=lambda steps: "-".join(step.name for step in steps),
)
def test_reference_saga_passes_with_the_steps_of_each_bug(steps: tuple[Step, ...]) -> None:
    scenario = saga("right", "the right saga", Reference, steps, recovers=True)

    trial = run_trial(Planted("right", "control", "", scenario, faults=1), subject_of_scenario(scenario))

    assert trial.fate is TrialStatus.SILENT


@pytest.mark.parametrize("level", ["basic", pytest.param("standard", marks=pytest.mark.soak)])
@pytest.mark.parametrize("name", CONTROLS)
def test_a_control_has_no_finding_at_a_lower_level(name, level):
    scenario = BUNDLED[name].scenario
    campaign = explore(subject_of_scenario(scenario), Settings(level=level))
    assert [(finding.check, str(finding.plan)) for finding in campaign.findings] == []
    assert campaign.status == "clean"
    if level == "basic":
        require_verdict(f"planted/{name}", campaign)
