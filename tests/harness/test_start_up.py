"""Libraries that are slow to import are loaded only by the features that use them."""

import subprocess
import sys

import pytest

OPTIONAL = {
    "coverage",
    "faker",
    "httpx",
    "hypothesis",
    "jinja2",
    "respx",
    "rich",
    "sagaproof.saga.runtime",
    "typer",
}

CAMPAIGN = """
from tests.bench.peers.with_sagaproof import BUGS, Settings, explored

assert explored(BUGS["new-key-each-try"].saga, Settings(level="basic", fail_fast=True)).findings
"""


@pytest.mark.parametrize(
    ("code", "unwanted"),
    [
        pytest.param(CAMPAIGN, {*OPTIONAL, "pydantic", "pydantic_core"}, id="campaign"),
        pytest.param("import sagaproof._plugin.session", OPTIONAL, id="plugin"),
        pytest.param("import sagaproof._audit.plugin", OPTIONAL, id="audit"),
    ],
)
def test_unused_libraries_are_not_imported(code, unwanted, pytestconfig):
    command = [sys.executable, "-c", f"{code}\nimport sys; print(*sys.modules)"]

    ran = subprocess.run(command, cwd=pytestconfig.rootpath, capture_output=True, text=True, check=True)

    assert not unwanted & set(ran.stdout.split())
