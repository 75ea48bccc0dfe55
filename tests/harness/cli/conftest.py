"""Register scenarios for one test."""

import sys
from importlib.metadata import EntryPoint
from types import SimpleNamespace

import pytest
from tests.harness.cli.till import Register, Till

from sagaproof._api import registry


@pytest.fixture
def register(monkeypatch: pytest.MonkeyPatch) -> Register:
    """Make these scenarios, and the till, all that is registered."""

    def make(*scenarios: object, systems: dict[str, str] | None = None) -> None:
        home = SimpleNamespace(Till=Till, scenarios=lambda: list(scenarios))
        monkeypatch.setitem(sys.modules, "till_stories", home)
        points = {
            registry.SYSTEMS: systems if systems is not None else {"till": "till_stories:Till"},
            registry.SCENARIOS: {"till": "till_stories:scenarios"},
            registry.DIALECTS: {},
        }

        def installed(group: str) -> list[EntryPoint]:
            return [EntryPoint(name, value, group) for name, value in points[group].items()]

        monkeypatch.setattr(registry, "_installed", installed)

    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
    return make
