"""The tests of the wrappers and adapters, with the wheel beside the oldest release of each framework."""

import shutil
import tomllib
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree as ET

import pytest
from packaging.requirements import Requirement
from tests.downstream.test_in_their_repo import PYTHONS

pytestmark = pytest.mark.soak

REPO = Path(__file__).parents[2]
TESTS = (
    "tests/frameworks/test_any_release.py",
    "tests/saga/frameworks/test_contract.py",
    "tests/saga/frameworks/test_specifics.py",
    "tests/saga/frameworks/test_control_flow.py",
    "tests/saga/frameworks/test_recurring_ids.py",
)
HELPERS = (
    "tests/frameworks/releases.py",
    "tests/saga/frameworks/conftest.py",
    "tests/messages.py",
    "tests/snapshot.py",
)


class Release(NamedTuple):
    """`keywords` select tests, of which `at_least` pass. The others skip for what the release `lacks`.

    `limits` exclude the later versions of its own dependencies with which it cannot be imported.
    """

    keywords: str
    at_least: int
    lacks: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()


RELEASES = {
    "langgraph": Release(
        "graph or langchain or tool_node or hide_a_journal_error", 58, lacks=("langchain.agents.middleware",)
    ),
    "pydantic-ai": Release(
        "pydantic_ai",
        50,
        lacks=("the cancellation of running tools",),
        limits=("opentelemetry-api<1.38", "griffe<2"),
    ),
    "openai-agents": Release("openai", 52, lacks=("turn_input",)),
    "mcp": Release(
        "mcp and not fastmcp", 60, lacks=("mcp.UrlElicitationRequiredError",), limits=("pydantic<2.12",)
    ),
    "fastmcp": Release("fastmcp", 7, lacks=("FastMCP.mount(server)",), limits=("pydantic<2.12", "mcp<1.7")),
}


def floors(name):
    """Pin an extra to its lower bounds. A framework without an extra has its bound in the group `dev`."""
    project = tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))
    in_dev = [text for text in project["dependency-groups"]["dev"] if Requirement(text).name == name]
    needs = map(Requirement, project["project"]["optional-dependencies"].get(name, in_dev))
    return [
        f"{need.name}=={min(bound.version for bound in need.specifier if bound.operator == '>=')}"
        for need in needs
    ]


@pytest.mark.parametrize(("name", "release"), RELEASES.items(), ids=RELEASES)
def test_wrapper_and_adapter_work_with_the_oldest_release(name, release, theirs, tmp_path):
    # Some of these releases need a pydantic that cannot be installed on the newest Python.
    oldest_python = next(iter(PYTHONS.values()))
    repo = theirs(oldest_python, "\n".join(release.limits))
    repo.install(*floors(name), *release.limits, "pytest-asyncio", "pytest-timeout")
    folder, results = tmp_path / "ours", tmp_path / "results.xml"
    for path in TESTS + HELPERS:
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(REPO / path, folder / path)
    shutil.copytree(REPO / "tests/snapshots/messages", folder / "tests/snapshots/messages")
    (folder / "tests/conftest.py").write_text("from tests.messages import pytest_runtest_call\n")
    (folder / "pytest.ini").write_text("[pytest]\npythonpath = .\nmarkers = integration\ntimeout = 300\n")

    done = replace(repo, folder=folder).run(
        "pytest", "-q", "--tb=short", "-k", release.keywords, f"--junitxml={results}"
    )

    assert done.returncode == 0, done.stdout + done.stderr
    report = ET.parse(results)
    skips = [skip.get("message") for skip in report.iter("skipped")]
    assert set(skips) == {f"needs {feature}" for feature in release.lacks}
    assert len([*report.iter("testcase")]) - len(skips) >= release.at_least
