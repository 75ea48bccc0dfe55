"""The benchmarks run. No test here depends on speed."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from tests.bench import components, ours
from tests.bench.figures import RATES, RATIOS, table

pytestmark = pytest.mark.soak

HERE = Path(__file__).parent


def test_the_json_has_every_figure():
    command = [sys.executable, str(HERE / "main.py"), "--json", "--quick"]
    done = subprocess.run(command, check=False, capture_output=True, text=True)

    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert {kind: [*named] for kind, named in found.items()} == {"ratios": [*RATIOS], "rates": [*RATES]}
    assert len(table(found).splitlines()) == 2 + len(RATIOS) + len(RATES)
    differences = {"plugin_start_ms", "campaign_mb_per_10000_runs"}  # noise can make them negative
    assert all(
        value > 0 for name, value in (found["rates"] | found["ratios"]).items() if name not in differences
    )


@pytest.mark.parametrize(
    ("stack", "component"),
    [
        (["json.encoder", "sagaproof._wire.dialect", "httpx._client"], "Interception, decoding and encoding"),
        (["sagaproof._model.history", "sagaproof._search.judge"], "History and checks"),
        (["sagaproof._sandbox.audit_hook", "sagaproof._search.pruning"], "Search"),
        (["__main__"], components.OTHER),
    ],
)
def test_a_sample_belongs_to_the_innermost_component(stack, component):
    assert components.component_of(stack) == component


def test_the_shares_of_the_components_add_up():
    with ours.campaign() as campaign:
        assert sum(components.shares(campaign, 0).values()) == pytest.approx(1)
