"""Who gets a patch of the standard library, and what is left after it."""

import asyncio
import os
import threading  # noqa: F401  # for `in_sagaproof`
from pathlib import Path
from types import ModuleType
from unittest import mock

import pytest

from sagaproof._intercept.mocks.patches import watching_patches

HERE = os.getcwd()  # noqa: PTH109  # the function that is patched


@pytest.fixture(autouse=True)
def watched():
    with watching_patches():
        yield


def in_sagaproof(expression, **names):
    """Evaluate an expression as if it were in a module of the harness."""
    return eval(expression, {**globals(), "__name__": "sagaproof._example", **names})


class Nowhere:
    def __call__(self):
        return "/nowhere"


@pytest.mark.parametrize("new", [mock.Mock(return_value="/nowhere"), lambda: "/nowhere", Nowhere()])
def test_a_module_is_as_before_after_nested_patches(new):
    real = vars(os)["getcwd"]
    with pytest.MonkeyPatch.context() as outer:
        outer.setattr(os, "getcwd", new)
        with mock.patch("os.getcwd", return_value="/inner"), pytest.MonkeyPatch.context() as inner:
            inner.setattr(os, "getcwd", lambda: "/innermost")
            assert (str(Path.cwd()), in_sagaproof("str(Path.cwd())")) == ("/innermost", HERE)
        assert os.getcwd is new
        assert (str(Path.cwd()), in_sagaproof("os.getcwd()")) == ("/nowhere", HERE)
    assert vars(os)["getcwd"] is real
    assert type(os) is ModuleType


def test_a_mock_can_be_patched_in_for_each_of_many_runs():
    getcwd = mock.Mock(return_value="/nowhere")
    for _ in range(1500):
        with mock.patch("os.getcwd", getcwd):
            assert str(Path.cwd()) == "/nowhere"
    assert getcwd.call_count == 1500


def test_a_method_is_bound_for_sagaproof_and_restored():
    real = vars(Path)["exists"]
    with mock.patch.object(Path, "exists", return_value="mocked") as exists:
        assert Path.exists is exists
        assert (Path().exists(), in_sagaproof("Path().exists()")) == ("mocked", True)
    exists.assert_called_once_with()
    assert vars(Path)["exists"] is real


def test_a_class_stays_a_class_for_sagaproof():
    with mock.patch("threading.Thread"):
        assert in_sagaproof("isinstance(threading.current_thread(), threading.Thread)")


@pytest.mark.parametrize("new", [mock.Mock(return_value="/nowhere"), lambda _: "/nowhere"])
def test_a_standard_function_that_uses_its_neighbour_works_for_sagaproof(new):
    with mock.patch("os.path.abspath", new):
        assert in_sagaproof("os.path.relpath(HERE + '/tests')") == "tests"


@pytest.mark.parametrize("expression", ["function()", "method()", "asyncio.run(asyncio.to_thread(method))"])
def test_a_call_that_sagaproof_passes_on_gets_the_patch(expression):
    with mock.patch("os.getcwd", return_value="/nowhere") as getcwd:
        assert str(in_sagaproof(expression, function=getcwd, method=Path.cwd)) == "/nowhere"


def test_a_callback_in_a_loop_of_sagaproof_gets_the_patch():
    loop = asyncio.new_event_loop()
    with mock.patch("os.getcwd", return_value="/nowhere") as getcwd:
        loop.call_soon(Path.cwd)
        loop.call_soon(loop.stop)
        in_sagaproof("loop.run_forever()", loop=loop)
    loop.close()
    getcwd.assert_called_once()


def test_data_is_shared_with_the_test():
    with mock.patch("os.environ", {"SHOP": "test"}):
        assert in_sagaproof("os.environ['SHOP']") == "test"
