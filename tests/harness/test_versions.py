"""A library that is too old gets one error, which says what to install."""

import importlib
import sys
import tomllib
from contextlib import suppress
from importlib import metadata
from pathlib import Path
from unittest import mock

import pytest

from sagaproof import Script, ToolCall, agents, explore, observed, write
from sagaproof._api.failure import CampaignFailed
from sagaproof._drivers.frameworks.factory import load
from sagaproof._intercept.interceptors import _CHECKED_ON_IMPORT
from sagaproof.errors import UsageError
from sagaproof.saga._versions import OLDEST, version_problem

REPO = Path(__file__).parents[2]


def make_old(monkeypatch, package):
    """Fake the version of a package, and return a pattern for the error."""
    monkeypatch.setitem(vars(importlib.import_module(package)), "__version__", "0.0.1")
    distribution, oldest = OLDEST[package]
    return f"does not support {distribution} 0.0.1. Run: pip install '{distribution}>={oldest}'"


def test_the_table_agrees_with_the_extras_the_manual_and_the_lock():
    project = tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    needs = (need.partition(">=") for extra in project["optional-dependencies"].values() for need in extra)
    floors = {name: version for name, _, version in needs}
    page = (REPO / "docs/reference/versions.md").read_text(encoding="utf-8")
    for package, (distribution, oldest) in OLDEST.items():
        assert floors.get(distribution, oldest) == oldest
        assert f"| {distribution} | {oldest} |" in page
        assert metadata.version(distribution)
        assert version_problem(package) is None


@pytest.mark.parametrize(
    ("version", "is_refused"), [("1.26.20", True), ("2.0.0", False), ("2.0rc1", False), ("10.0", False)]
)
def test_versions_are_compared_as_numbers(monkeypatch, version, is_refused):
    monkeypatch.setattr("urllib3.__version__", version)
    assert (version_problem("urllib3") is not None) is is_refused


@pytest.mark.parametrize("package", _CHECKED_ON_IMPORT)
def test_an_old_client_is_refused_before_the_first_run(monkeypatch, package):
    runs = []
    with pytest.raises(CampaignFailed, match=make_old(monkeypatch, package)):
        explore(systems=[])(lambda: runs.append(1))()
    assert not runs


def test_a_saga_cannot_swallow_the_error_of_a_client_that_it_imports(monkeypatch, tmp_path):
    (tmp_path / "aiosmtplib.py").write_text('__version__ = "3.0.2"')
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "aiosmtplib", raising=False)

    @explore(systems=[])
    def notify():
        with suppress(Exception):
            importlib.import_module("aiosmtplib")

    with pytest.raises(CampaignFailed, match=r"aiosmtplib 3\.0\.2. Run: pip install 'aiosmtplib>=4'"):
        notify()


@pytest.mark.parametrize(
    ("package", "target"),
    [
        ("stripe", "stripe.Refund.create"),
        ("redis", "redis.Redis.set"),
        ("kubernetes", "kubernetes.client.CoreV1Api.create_namespace"),
    ],
)
def test_the_mock_of_an_old_client_gets_no_guessed_error(monkeypatch, package, target):
    owner, _, method = target.rpartition(".")
    message = make_old(monkeypatch, package)

    def saga(call):
        with suppress(Exception):
            call("a")

    @explore(systems=[observed(owner, writes=[write(method)])], saga=saga)
    def test():
        with mock.patch(target) as call:
            saga(call)

    with pytest.raises(CampaignFailed, match=message):
        test()


@pytest.mark.parametrize(
    ("module", "package"),
    [
        ("langgraph", "langchain_core"),
        ("langgraph", "langgraph"),
        ("mcp", "mcp"),
        ("openai_agents", "agents"),
        ("pydantic_ai", "pydantic_ai"),
    ],
)
def test_an_old_framework_is_refused_by_its_wrapper_and_its_adapter(monkeypatch, module, package):
    message = make_old(monkeypatch, package)
    monkeypatch.delitem(sys.modules, f"sagaproof.saga.{module}", raising=False)
    with pytest.raises(UsageError, match=message):
        load.__wrapped__(module)
    with pytest.raises(ImportError, match=message):
        importlib.import_module(f"sagaproof.saga.{module}")


def test_a_server_of_an_old_fastmcp_is_refused(monkeypatch):
    message = make_old(monkeypatch, "fastmcp")
    agent = agents.mcp(sys.modules["fastmcp"].FastMCP("test"))
    with pytest.raises(CampaignFailed, match=message):
        explore(systems=[], agent=agent, scripts=[Script("test", (ToolCall("credit", {}),))])(lambda: None)()


def test_a_task_of_an_old_celery_is_refused(monkeypatch):
    message = make_old(monkeypatch, "celery")
    task = sys.modules["celery"].Celery("test", broker="memory://", set_as_current=False).task(lambda: None)
    with pytest.raises(CampaignFailed, match=message):
        explore(saga=task, systems=[])(lambda: task.delay())()  # noqa: PLW0108
