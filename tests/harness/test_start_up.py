"""Libraries that are slow to import are loaded only by the features that use them."""

import os
import subprocess
import sys

import pytest
from tests.bench.start import first_example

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

OF_OTHER_FEATURES = {
    "sagaproof._machine.run_script",
    "sagaproof._report.html",
    "sagaproof._rest.dialect",
    "sagaproof._rest.openapi",
    "sagaproof_fakes.billing.dialects",
}

CAMPAIGN = """
from tests.bench.peers.with_sagaproof import BUGS, Settings, explored

assert explored(BUGS["new-key-each-try"].saga, Settings(level="basic", fail_fast=True)).findings
"""


@pytest.mark.parametrize(
    ("code", "unwanted"),
    [
        pytest.param(CAMPAIGN, {*OPTIONAL, *OF_OTHER_FEATURES, "pydantic", "pydantic_core"}, id="campaign"),
        pytest.param("import sagaproof._plugin.session", OPTIONAL, id="plugin"),
    ],
)
def test_unused_libraries_are_not_imported(code, unwanted, pytestconfig):
    command = [sys.executable, "-c", f"{code}\nimport sys; print(*sys.modules)"]

    ran = subprocess.run(command, cwd=pytestconfig.rootpath, capture_output=True, text=True, check=True)

    assert not unwanted & set(ran.stdout.split())


# For an installed package, pytest marks the two packages by itself.
CONFTEST = """
import sys
from pathlib import Path

import pytest

pytest.register_assert_rewrite("sagaproof", "sagaproof_fakes")
formatted = []


def repr_failure(item, excinfo):
    formatted.append(item.name)
    return "a traceback"


pytest.Function.repr_failure = repr_failure


def pytest_unconfigure():
    rewritten = [name for name, module in sys.modules.items() if "@pytest_ar" in vars(module)]
    for name, words in {"loaded": sys.modules, "rewritten": rewritten, "formatted": formatted}.items():
        Path(name).write_text(" ".join(words))
"""


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """Run the first example of the manual, and return a function that says what the session has done."""
    folder = tmp_path_factory.mktemp("example")
    (folder / "conftest.py").write_text(CONFTEST, encoding="utf-8")
    (folder / "test_order.py").write_text(first_example(), encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "-p", "_sagaproof_pytest"]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)

    assert "1 problem in" in ran.stdout
    return lambda what: set((folder / what).read_text(encoding="utf-8").split())


def test_the_first_example_loads_no_other_features(example):
    assert not {*OPTIONAL - {"httpx"}, *OF_OTHER_FEATURES} & example("loaded")


def test_pytest_rewrites_the_tests_and_none_of_our_submodules(example):
    assert example("rewritten") == {"conftest", "test_order", "sagaproof", "sagaproof_fakes"}


def test_no_traceback_is_formatted_for_a_problem(example):
    assert not example("formatted")
