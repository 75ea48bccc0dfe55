"""Validating and merging options, and the conditions of `when=`."""

from pathlib import Path
from typing import Any

import pytest
from tests.messages import assert_any_message, raises_message
from tests.stdlib_patches import patch_for_sagaproof

from _sagaproof_options import parse_arguments
from sagaproof import explore
from sagaproof._api.failure import CampaignFailed
from sagaproof._api.options import (
    Options,
    ProjectOptions,
    merge_hosts,
    merge_settings,
    read_project_options,
    validate,
)
from sagaproof._model.plan import ALL
from sagaproof._search.settings import DURATIONS, Exclusion, Settings
from sagaproof.errors import UsageError


def test_without_options_the_settings_are_the_usual_ones() -> None:
    assert merge_settings([Options(), ProjectOptions()]) == Settings()


@pytest.mark.parametrize(("cores", "xdist", "workers"), [(8, "", 8), (8, "3", 2), (2, "4", 1), (None, "", 1)])
def test_auto_workers_share_the_cores_with_xdist(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, cores: int | None, xdist: str, workers: int
) -> None:
    patch_for_sagaproof(monkeypatch, "os.process_cpu_count", lambda: cores)
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", xdist)
    (tmp_path / "pyproject.toml").write_text('[tool.sagaproof]\nworkers = "auto"')

    for layer in (read_project_options(tmp_path), validate(parse_arguments({"workers": "auto"}), "here")):
        assert merge_settings([layer]).workers == workers


def test_workers_on_the_command_line_are_a_positive_number_or_auto() -> None:
    assert validate(parse_arguments({"workers": "3"}), "here").workers == 3
    for wrong in ("-1", "many"):
        with raises_message(UsageError, wrong):
            validate(parse_arguments({"workers": wrong}), "here")


def test_later_layers_win_and_unset_ones_do_not() -> None:
    found = merge_settings([Options(faults=1, runs=7), Options(faults=3), Options(seconds=2.5)])

    assert (found.faults, found.runs_max, found.seconds_max) == (3, 7, 2.5)


def test_options_lie_over_the_settings_of_a_scenario() -> None:
    base = Settings(faults=1, audit=0.5, exclude=(Exclusion("a.b", "503", "known"),))

    found = merge_settings([Options(seed=4, exclude={"c.d": "later"})], base=base)

    assert (found.faults, found.audit, found.seed) == (1, 0.5, 4)
    assert found.exclude == (*base.exclude, Exclusion("c.d", "*", "later"))


@pytest.mark.parametrize(
    ("cell", "operation", "fault"),
    [("mail.send=503", "mail.send", "503"), ("mail.*", "mail.*", "*"), ("=late*", "*", "late*")],
)
def test_an_exclusion_is_an_operation_a_fault_or_both(cell: str, operation: str, fault: str) -> None:
    assert merge_settings([Options(exclude={cell: "why"})]).exclude == (Exclusion(operation, fault, "why"),)


def test_durations_may_be_a_list_as_in_toml() -> None:
    found: Options = validate({"durations": ["once", "all"]}, "here")

    assert [DURATIONS[name] for name in found.durations or ()] == [1, ALL]


@pytest.mark.parametrize("value", [True, "2", 1.5, 99])
def test_a_number_of_faults_is_a_small_whole_number(value: object) -> None:
    with raises_message(UsageError, "faults = ", "(here)", varying=r"Input should .*"):
        validate({"faults": value}, "here")


def test_a_folder_without_pyproject_has_no_options(tmp_path: Path) -> None:
    assert read_project_options(tmp_path) == ProjectOptions()


def test_toml_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_text("[tool", encoding="utf-8")

    with raises_message(UsageError, "pyproject.toml", varying=r"Expected .*\)"):
        read_project_options(tmp_path)


def test_hosts_are_those_of_systems_that_are_there_and_later_layers_win() -> None:
    found = merge_hosts(["crm", "mail"], {"crm": "a.test", "ledger": "b.test"}, {"crm": ["c.test", "d.test"]})

    assert found == {"crm": ("c.test", "d.test")}


class _Seen:
    """A body that notes how its calls ended."""

    def __init__(self) -> None:
        self.failed: set[int] = set()

    def body(self, world: Any) -> None:
        """Two credits; a fault on either is noted and goes no further."""
        world.billing.add_customer("cus_1", name="Kim", email="kim@example.test")
        for amount in (50, 500):
            try:
                world.direct.billing.issue_credit(customer="cus_1", amount=amount, currency="usd")
            except Exception:  # noqa: BLE001  # whatever the fault makes of it
                self.failed.add(amount)
                return


def _explored(seen: _Seen, **options: Any) -> None:
    @explore(faults=1, families=["outage"], durations=["once"], systems=["billing"], **options)
    def body(world: Any) -> None:
        seen.body(world)

    saga: Any = body
    saga()


def test_a_fault_is_put_on_the_calls_that_fulfil_its_condition() -> None:
    seen = _Seen()
    with pytest.raises(CampaignFailed):
        _explored(seen, when={"billing.*=*": lambda call: call.args.get("amount", 0) > 100})
    assert seen.failed == {500}


def test_a_fault_without_a_condition_is_put_everywhere() -> None:
    seen = _Seen()
    with pytest.raises(CampaignFailed):
        _explored(seen, when={"billing.*=refused": lambda call: call.args.get("amount", 0) > 100})
    assert seen.failed == {50, 500}


def test_a_condition_that_matches_no_call_is_reported() -> None:
    with pytest.raises(CampaignFailed) as caught:
        _explored(_Seen(), when={"billing.*=503": lambda _call: False})
    assert_any_message(str(caught.value).splitlines(), "gap: ", "when='billing.*=503'")


def test_a_condition_that_breaks_names_the_call_it_broke_on() -> None:
    with raises_message(CampaignFailed, "billing.issue_credit.1", "KeyError"):
        _explored(_Seen(), when={"billing.*=503": lambda call: call.args["no such argument"]})


def test_a_condition_on_an_operation_that_does_not_exist_is_refused() -> None:
    with raises_message(CampaignFailed, "when=", "'billing.chargee'"):
        _explored(_Seen(), when={"billing.chargee=503": lambda _: True})


@pytest.mark.parametrize(
    ("cell", "holds", "named"),
    [
        ("billing.*=50", lambda _: True, "'billing.*=50'"),
        ("billing.*=503", True, "when="),
    ],
)
def test_a_condition_that_cannot_work_is_refused_at_once(cell: str, holds: Any, named: str) -> None:
    with raises_message(UsageError, named):
        _explored(_Seen(), when={cell: holds})
