"""Tell the author of a passing test that nothing has verified its compensations."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

import pytest

from sagaproof._api.explored_test import Exploration
from sagaproof._search.campaign import Campaign
from sagaproof._signatures import signature_of
from sagaproof._wire.observed import ObservedSystem
from sagaproof._world.system import System

_WITHOUT_STATE: Final = frozenset(
    {
        *("self", "world", "request", "monkeypatch", "mocker", "tmp_path", "tmpdir", "caplog", "capsys"),
        *("capfd", "respx_mock", "httpx_mock", "requests_mock", "responses", "client", "anyio_backend"),
    }
)
"""The parameters of a test that hold no data of a service."""


def state_hints(
    item: pytest.Function, exploration: Exploration, systems: Mapping[str, System], campaign: Campaign
) -> Iterator[str]:
    """Yield at most one warning, with the line to add."""
    steps = sorted(campaign.unverified_steps)
    has_problem = not all(campaign.settings.accepts(one.cause) for one in campaign.occurrences)
    if not steps or has_problem or campaign.errors or campaign.incomplete:
        return
    if exploration.state is not None:
        names = ", ".join(steps)
        yield f"nothing verified the undo of {names}; let state= return the data that it changes"
        return
    fixture = _fixture_of(item, exploration, systems, {step.partition(".")[0] for step in steps})
    yield f"nothing verified that the undos work; add state=lambda {fixture}: <its data> to @explore"


def _fixture_of(
    item: pytest.Function, exploration: Exploration, systems: Mapping[str, System], services: Collection[str]
) -> str:
    """Return the fixture that most likely has the data of these services, or a placeholder."""
    for name in sorted(services):
        system = systems.get(name)
        if isinstance(system, ObservedSystem) and system.spec.fixture is not None:
            return system.spec.fixture.partition(".")[0]
    cases = getattr(getattr(item, "callspec", None), "params", {})
    parameters = signature_of(exploration.body).parameters
    own = [name for name in parameters if name in item.fixturenames and name not in {*_WITHOUT_STATE, *cases}]
    alike = [name for name in own if any(service.lower() in name for service in services)]
    candidates = alike[:1] or own
    return candidates[0] if len(candidates) == 1 else "<fixture>"
