"""What a nested session imports must not make later tests depend on their order."""

import sys
from importlib import import_module
from types import ModuleType

import pytest
from tests import nested_sessions

LAZY = """
def __getattr__(name):
    if name != "Task":
        raise AttributeError(name)
    global Task
    from lazy_library.task import Task
    return Task
"""


@pytest.fixture
def lazy_library(tmp_path, monkeypatch):
    """An installed package that imports a class at its first use, and then keeps it."""
    (tmp_path / "lazy_library").mkdir()
    (tmp_path / "lazy_library" / "__init__.py").write_text(LAZY)
    (tmp_path / "lazy_library" / "task.py").write_text("class Task: ...")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(nested_sessions, "INSTALLED_ROOTS", (*nested_sessions.INSTALLED_ROOTS, tmp_path))
    yield import_module("lazy_library")
    for name in ("lazy_library", "lazy_library.task"):
        sys.modules.pop(name, None)


def test_a_library_stays_loaded_and_the_project_does_not(pytester, lazy_library):
    pytester.makepyfile(
        project="from lazy_library import Task", test_nested="def test_it():\n    import project"
    )
    pytester.runpytest_inprocess("-p", "no:asyncio").assert_outcomes(passed=1)
    assert import_module("lazy_library.task").Task is lazy_library.Task
    assert not {"project", "test_nested"} & sys.modules.keys()


@pytest.mark.parametrize(
    "name", ["json.decoder", "time", "httpx", "six.moves", "google", "google.protobuf", "sagaproof.saga"]
)
def test_what_counts_as_installed(name):
    import_module(name)
    assert nested_sessions.is_installed(name, sys.modules)


@pytest.mark.parametrize("module", [None, ModuleType("made_up")], ids=["blocked", "without a file"])
def test_a_module_that_a_test_made_up_is_not_installed(module):
    assert not nested_sessions.is_installed("made_up", {"made_up": module})
