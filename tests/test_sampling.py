"""CI runs a varied sample of the cases of a large test, and the soak runs the others."""

from tests.sampling import most_varied

TESTS = """
import pytest

@pytest.mark.sampled(2)
@pytest.mark.parametrize("size", [pytest.param(9, marks=pytest.mark.soak), 1, 2])
@pytest.mark.parametrize("client", ["a", "b"])
def test_large(size, client): ...

@pytest.mark.parametrize("size", [1, 2, 3])
def test_small(size): ...
"""

CONFTEST = """
import pytest
from tests.sampling import mark_unsampled

@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    mark_unsampled(items)
"""


def test_a_sample_has_each_value_if_it_can():
    cases = [{"size": size, "client": client} for size in (1, 2, 3) for client in "ab"]
    chosen = [cases[at] for at in most_varied(cases, 3)]
    assert {case["size"] for case in chosen} == {1, 2, 3}
    assert {case["client"] for case in chosen} == {"a", "b"}
    assert most_varied(cases, 99) == set(range(6))


def test_each_case_runs_in_ci_or_in_the_soak(pytester, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeini("[pytest]\nmarkers =\n sampled\n soak")
    pytester.makeconftest(CONFTEST)
    pytester.makepyfile(test_cases=TESTS)
    pytester.runpytest("-m", "not soak").assert_outcomes(passed=5, deselected=4)
    pytester.runpytest("-m", "soak").assert_outcomes(passed=4, deselected=5)
