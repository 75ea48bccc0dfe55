"""The demonstration behind `./dev run`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from sagaproof_scenarios import demo


@pytest.mark.soak
def test_the_demo_stays_within_its_budget_of_runs(tmp_path: Path) -> None:
    assert demo.main([str(tmp_path)]) == 0

    scenarios = json.loads((tmp_path / "report.json").read_text(encoding="utf-8"))["scenarios"]
    assert {one["name"]: one["status"] for one in scenarios} == demo.EXPECTED_STATUS
    assert sum(one["runs"] for one in scenarios) <= 5_000


@pytest.mark.parametrize(("expected", "code"), [("findings", 0), ("clean", 1)])
def test_the_demo_shows_one_bug_and_fails_on_an_unexpected_status(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], expected: str, code: int
) -> None:
    monkeypatch.setattr(demo, "EXPECTED_STATUS", {"order-pairs": expected})

    assert demo.main() == code

    out = capsys.readouterr().out
    assert "<- fault 1" in out
    assert out.count("sagaproof replay order-pairs") == 1
