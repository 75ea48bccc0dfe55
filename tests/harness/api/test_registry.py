"""What is registered, and what stands for a system besides a registered name."""

import os
import sys
from unittest.mock import Mock

from tests.messages import raises_message

from sagaproof._api import registry
from sagaproof._api.registry import scenario, scenarios, systems
from sagaproof.errors import UsageError
from sagaproof_fakes.crm import Crm


def test_each_bundled_system_is_registered_under_its_own_name() -> None:
    found = systems()

    assert {"billing", "crm", "desk", "ledger", "mail"} <= set(found)
    assert all(name == system.name for name, system in found.items())


def test_each_call_gives_systems_of_its_own() -> None:
    assert systems(["crm"])["crm"] is not systems(["crm"])["crm"]


def test_a_name_a_place_a_class_and_an_instance_stand_for_a_system() -> None:
    mine = Crm()

    assert type(systems(["crm"])["crm"]) is Crm
    assert type(systems(["sagaproof_fakes.crm:Crm"])["crm"]) is Crm
    assert type(systems([Crm])["crm"]) is Crm
    assert systems([mine])["crm"] is mine


def test_the_bundled_scenarios_have_names_stories_and_systems_that_exist() -> None:
    found = scenarios()
    known = set(systems())

    assert found
    assert list(found) == sorted(found)
    for name, one in found.items():
        assert one.name == name
        assert one.story.strip()
        assert {system for system in one.systems if ":" not in system} <= known
        assert len(systems(one.systems)) == len(one.systems)


def test_an_unknown_scenario_is_named_with_the_nearest() -> None:
    name = next(iter(scenarios()))

    with raises_message(UsageError, f"'{name}'"):
        scenario(f"{name}x")


def test_packages_are_scanned_again_only_after_an_installation(tmp_path, monkeypatch):
    scan = Mock(wraps=registry.entry_points)
    monkeypatch.setattr(registry, "entry_points", scan)
    os.utime(tmp_path, (0, 0))
    monkeypatch.setattr(sys, "path", [str(tmp_path)])

    assert [*systems([Crm])] == ["crm"]
    assert scan.call_count == 0
    assert systems() == systems() == {}
    assert scan.call_count == 1

    (package := tmp_path / "shop-1.dist-info").mkdir()
    (package / "entry_points.txt").write_text("[sagaproof.systems]\ncrm = sagaproof_fakes.crm:Crm\n")
    assert [*systems()] == ["crm"]
