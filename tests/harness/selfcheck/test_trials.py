"""The self-check fails on a survivor, a wrong check, a false alarm and a bug that proves nothing."""

import json
from typing import Any

import pytest
from rich.console import Console
from tests.messages import assert_any_message, assert_message, raises_message

from sagaproof import HELD, Facts, History, Scenario, Verdict, World, violated
from sagaproof._api.registry import Planted, planted
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._cli import main as cli
from sagaproof._search.subject import Subject
from sagaproof._selfcheck.json_output import selfcheck_data
from sagaproof._selfcheck.text_output import print_selfcheck
from sagaproof._selfcheck.trials import BugTrial, SelfCheck, TrialStatus, run_ablation, run_trial
from sagaproof.errors import UsageError


def retries_without_a_key(world: World) -> None:
    for _ in range(2):
        try:
            world.direct.billing.create_customer(name="Kim")
        except TimeoutError:
            continue
        return


def fails(world: World) -> str:
    world.direct.billing.create_customer(name="Kim")
    return "refused"


def sends_a_key(world: World) -> None:
    try:
        world.direct.billing.create_customer(name="Kim", key="kim")
    except OSError:
        world.direct.billing.undo_by_key("create_customer", "kim")
        raise


def plant(body: Any, *expect: str, families: tuple[str, ...] = ("lost answer",)) -> Planted:
    scenario = Scenario("planted", "a story", ("billing",), body=body)
    return Planted("P1", "unsafe-retry", "a story", scenario, expect, 1, families)


def subject_of(one: Planted) -> Subject:
    assert one.scenario is not None
    return subject_of_scenario(one.scenario)


def trial_of(one: Planted) -> BugTrial:
    return run_trial(one, subject_of(one))


class OneCustomer:
    """No run makes a second customer."""

    slug = "one-customer"

    def applies(self, _facts: Facts) -> bool:
        return True

    def judge(self, history: History) -> Verdict:
        return violated("there are two customers") if len(history.effects) > 1 else HELD


def test_custom_check_detects_its_bug() -> None:
    scenario = Scenario(
        "planted", "a story", ("billing",), body=retries_without_a_key, checks=[OneCustomer()]
    )
    trial = trial_of(Planted("P1", "unsafe-retry", "a story", scenario, ("one-customer",)))

    assert trial.fate is TrialStatus.KILLED
    assert "one-customer" in trial.fired


def test_campaign_stops_at_the_expected_finding() -> None:
    trial = trial_of(plant(retries_without_a_key, "applied-once"))

    assert trial.fate is TrialStatus.KILLED
    assert str(trial.plan) == "billing.create_customer.1=lost"
    assert trial.k == 1
    assert trial.runs == 2


def test_unexpected_check_does_not_count_as_detection() -> None:
    trial = trial_of(plant(retries_without_a_key, "reverse-order"))

    assert trial.fate is TrialStatus.WRONG_CHECK
    assert "applied-once" in trial.fired


def test_a_bug_that_no_fault_shows_has_survived() -> None:
    assert (
        trial_of(plant(retries_without_a_key, "applied-once", families=("rejection",))).fate
        is TrialStatus.SURVIVED
    )


def test_a_bug_that_fails_without_any_fault_proves_nothing() -> None:
    trial = trial_of(plant(fails, "no-silent-residue"))

    assert trial.fate is TrialStatus.BROKEN
    assert_message(trial.problem)


def test_a_control_is_silent_or_a_false_alarm() -> None:
    right, wrong = plant(sends_a_key, families=("silence",)), plant(retries_without_a_key)

    assert right.is_control
    assert trial_of(right).fate is TrialStatus.SILENT
    assert trial_of(wrong).fate is TrialStatus.FALSE_ALARM


def test_ablation_lists_the_bugs_that_need_a_family() -> None:
    trial = trial_of(plant(retries_without_a_key, "applied-once", families=("lost answer", "rejection")))

    (without,) = run_ablation([trial], subject_of)

    assert (without.family, without.killed, without.missed) == ("lost answer", 0, ("P1",))


def test_a_planted_bug_has_a_scenario_or_a_reason() -> None:
    with raises_message(UsageError, "M99"):
        Planted("M99", "K99", "a story")


@pytest.fixture
def results() -> dict[TrialStatus, SelfCheck]:
    one = plant(retries_without_a_key, "applied-once")
    return {fate: SelfCheck([BugTrial(one, fate, {})]) for fate in TrialStatus}


@pytest.mark.parametrize(
    ("fate", "code"),
    [
        (TrialStatus.KILLED, 0),
        (TrialStatus.DEFERRED, 0),
        (TrialStatus.SILENT, 0),
        (TrialStatus.SURVIVED, 1),
        (TrialStatus.WRONG_CHECK, 1),
        (TrialStatus.FALSE_ALARM, 1),
        (TrialStatus.BROKEN, 3),
    ],
)
def test_trial_status_decides_the_exit_code(
    fate: TrialStatus, code: int, results: dict[TrialStatus, SelfCheck]
) -> None:
    assert results[fate].exit_code == code


def test_failed_trials_are_printed(capsys: pytest.CaptureFixture[str]) -> None:
    trial = trial_of(plant(retries_without_a_key, "reverse-order"))

    print_selfcheck(SelfCheck([trial]), Console(width=100, highlight=False))

    out = capsys.readouterr().out
    assert "FAILURES" in out
    assert_any_message(out.splitlines(), "P1", "reverse-order")
    assert "applied-once under 'billing.create_customer.1=lost'" in out
    assert_any_message(out.splitlines(), "0 of 1", "1 wrong check")


def test_json_counts_each_status() -> None:
    killed = trial_of(plant(retries_without_a_key, "applied-once"))
    late = BugTrial(Planted("M99", "K99", "a story", deferred="no such fault"), TrialStatus.DEFERRED, {})

    data = selfcheck_data(SelfCheck([killed, late]))

    assert data["mutants"]["total"] == 2
    assert data["mutants"]["killed"] == 1
    assert data["mutants"]["wrong_check"] == 0
    assert data["mutants"]["deferred"] == [{"id": "M99", "reason": "no such fault"}]
    assert data["false_alarms"] == 0
    (row,) = data["matrix"]
    assert row["fired"] == {"applied-once": "billing.create_customer.1=lost"}
    assert (row["k"], row["runs"]) == (1, 2)


def test_the_command_prints_one_object(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["selfcheck", "M01", "M44", "--no-ablation", "--json"]) == 0

    data = json.loads(capsys.readouterr().out)
    assert data["mutants"]["killed"] == 2
    assert data["mutants"]["deferred"] == []


def test_unknown_name_is_a_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["selfcheck", "M01x"]) == 3

    assert_message(capsys.readouterr().err, "'M01x'", "'M01'")


def test_each_registered_bug_is_named_once() -> None:
    ids = [one.id for one in planted()]

    assert ids == sorted(set(ids))
