"""The snapshot of verdicts is complete, and notices each kind of change."""

import pytest
from tests import verdict_snapshot
from tests.verdict_snapshot import read_snapshot, require_verdicts, verdict_of

from sagaproof._api.registry import planted, scenarios
from sagaproof._checks import catalogue


def recorded(kind):
    return {name.split("/")[1] for name in read_snapshot() if name.startswith(f"{kind}/")}


def test_it_has_each_scenario_planted_bug_and_check_page():
    assert recorded("scenario") == set(scenarios())
    assert recorded("planted") == {one.id for one in planted()}
    assert recorded("explain") == {check.slug for check in catalogue.ALL}


def scenario(status="findings", problem="race", states=("held", "violated")):
    row = {"operation": "mail.send", "phase": "forward", "attempt": "first", "position": "only"}
    rows = [row | {"cells": [{"state": state} for state in states]}]
    return {
        "status": status,
        "problems": [{"id": problem}],
        "grid": {"faults": ["503", "lost"], "rows": rows},
    }


@pytest.mark.parametrize(
    "change", [{"status": "error"}, {"problem": "lost-event"}, {"states": ("violated", "held")}], ids=str
)
def test_a_changed_verdict_fails(change, tmp_path, monkeypatch):
    monkeypatch.setattr(verdict_snapshot, "SNAPSHOT", tmp_path / "verdicts.json")
    verdict_snapshot.SNAPSHOT.write_text("{}")
    monkeypatch.setenv("SAGAPROOF_SNAPSHOTS", "write")
    require_verdicts("shop", [verdict_of(scenario())])
    monkeypatch.delenv("SAGAPROOF_SNAPSHOTS")

    require_verdicts("shop", [verdict_of(scenario())])
    with pytest.raises(AssertionError, match="shop has changed"):
        require_verdicts("shop", [verdict_of(scenario(**change))])
