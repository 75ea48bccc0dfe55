"""The part of the adapters that needs no framework."""

import subprocess
import sys
import tomllib
from importlib import metadata
from pathlib import Path

import pytest
from tests.messages import raises_message

from sagaproof.saga import SagaMisuse
from sagaproof.saga._adapter import OLDEST, Adapter, requires


@pytest.mark.parametrize("extra", OLDEST)
def test_the_oldest_versions_are_those_of_the_extra(extra):
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    for name, version in OLDEST[extra].items():
        assert f"{name}>={version}" in project["optional-dependencies"][extra]


def test_a_missing_framework_names_the_pip_command(monkeypatch):
    monkeypatch.setitem(OLDEST, "mcp", {"no-such-package": "1.0"})
    with (
        raises_message(ImportError, "pip install 'no-such-package>=1.0'"),
        requires("mcp"),
    ):
        __import__("no_such_package")


@pytest.mark.parametrize("version", ["1.0.0", "3.0.0rc1"])
def test_a_version_is_refused_only_for_what_it_lacks(monkeypatch, version):
    monkeypatch.setattr(metadata, "version", lambda _: version)
    with requires("mcp"):
        pass
    message = f"cannot use mcp {version}: it has no servers. Run: pip install 'mcp>=1.4.1'"
    with pytest.raises(ImportError, match=message), requires("mcp"):
        raise ImportError("it has no servers")


def test_a_broken_installation_names_the_pip_command():
    with pytest.raises(ImportError, match=r"no_such_module.*pip install"), requires("mcp"):
        __import__("no_such_module")


def test_a_runtime_is_not_a_saga(shop):
    with raises_message(SagaMisuse, "runtime.resume"):
        Adapter(shop.runtime())


@pytest.mark.integration
def test_the_runtime_imports_no_framework():
    code = "import sys, sagaproof.saga; print(*{name.partition('.')[0] for name in sys.modules})"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert not {"langgraph", "langchain_core", "pydantic_ai", "agents", "mcp"} & set(loaded.split())
