"""The module paths of release 0.1.0 still import, with the names that they exported."""

import json
import pickle
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from sagaproof import saga

OLD = json.loads(Path(__file__).with_name("old_modules.json").read_text())


@pytest.mark.parametrize("path", OLD)
def test_an_old_module_has_the_names_that_it_exported(path):
    module = import_module(f"sagaproof.saga.{path}")
    assert [name for name in OLD[path] if not hasattr(module, name)] == []
    for name in set(OLD[path]) & set(saga.__all__):
        assert getattr(module, name) is getattr(saga, name)


def test_importing_old_modules_does_not_replace_the_functions_of_the_same_name():
    for path in OLD:
        import_module(f"sagaproof.saga.{path}")
    assert callable(saga.tool)
    assert callable(saga.advice)


def test_an_alias_is_created_on_first_use_and_the_package_uses_none():
    code = """
import sys, sagaproof.saga as saga, sagaproof.saga._overview
loaded = [module for name, module in sys.modules.items() if name.startswith("sagaproof.saga.")]
assert all(hasattr(module, "__file__") for module in loaded)
assert saga.result.Result is saga.Result
"""
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_an_unknown_name_is_still_an_error():
    assert not hasattr(saga, "missing")
    with pytest.raises(ModuleNotFoundError):
        import_module("sagaproof.saga.missing")


def test_a_pickle_that_names_an_old_module_loads():
    assert pickle.loads(b"csagaproof.saga.result\nOutcome\n(Vok\ntR.") is saga.Outcome.OK


def test_public_exceptions_keep_their_qualified_names():
    for name in saga.__all__:
        value = getattr(saga, name)
        if isinstance(value, type) and issubclass(value, Exception):
            assert name in OLD[value.__module__.removeprefix("sagaproof.saga.")]
