"""The part of the adapters that needs no framework."""

import subprocess
import sys
import tomllib
from importlib import metadata
from pathlib import Path

import pytest

from sagaproof.saga import SagaMisuse
from sagaproof.saga._adapter import SUPPORTED, Adapter, requires


@pytest.mark.parametrize("extra", SUPPORTED)
def test_the_supported_versions_are_those_of_the_extra(extra):
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    name, (major, minor), (beyond,) = SUPPORTED[extra]
    assert f"{name}>={major}.{minor},<{beyond}" in project["optional-dependencies"][extra]


def test_a_missing_framework_names_the_pip_command(monkeypatch):
    monkeypatch.setitem(SUPPORTED, "mcp", ("no-such-package", (2, 3), (3,)))
    with (
        pytest.raises(ImportError, match=r"not installed. Run: pip install 'sagaproof\[mcp\]'"),
        requires("mcp"),
    ):
        pass


@pytest.mark.parametrize("version", ["1.30.0", "2.2.9", "3.0.0rc1"])
def test_an_unsupported_version_is_named(monkeypatch, version):
    monkeypatch.setattr(metadata, "version", lambda _: version)
    with pytest.raises(ImportError, match=f"needs mcp>=2.3,<3, but {version} is installed"), requires("mcp"):
        pass


def test_a_broken_installation_names_the_pip_command():
    with pytest.raises(ImportError, match=r"no_such_module.*pip install"), requires("mcp"):
        __import__("no_such_module")


def test_a_runtime_is_not_a_saga(shop):
    with pytest.raises(SagaMisuse, match=r"is not a saga. Pass the result of runtime.resume"):
        Adapter(shop.runtime())


@pytest.mark.integration
def test_the_runtime_imports_no_framework():
    code = "import sys, sagaproof.saga; print(*{name.partition('.')[0] for name in sys.modules})"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert not {"langgraph", "langchain_core", "pydantic_ai", "agents", "mcp"} & set(loaded.split())
