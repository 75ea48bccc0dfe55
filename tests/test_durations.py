"""Workers get the longest work first, and tests that share work stay together."""

from types import SimpleNamespace

import pytest
from tests import durations

STORED = {"a.py::test_long": 30.0, "b.py::test_short": 1.0, "shared.py::test_long": 20.0}


def schedule(unlisted_seconds=0.0):
    return durations.Schedule(STORED, unlisted_seconds, shares="shared.py".__eq__)


def order_of(nodeids, **options):
    items = [SimpleNamespace(nodeid=nodeid) for nodeid in nodeids]
    return [item.nodeid for item in schedule(**options).longest_first(items)]


def test_a_long_test_is_a_unit_unless_its_file_shares_work():
    nodeids = ["a.py::test_long[1]", "a.py::test_new", "b.py::test_short", "shared.py::test_long[1]"]

    assert [schedule().unit_of(nodeid) for nodeid in nodeids] == [nodeids[0], "a.py", "b.py", "shared.py"]


def test_units_are_sorted_by_their_total_and_keep_their_own_order():
    shared = ["shared.py::test_new", "shared.py::test_long[2]", "shared.py::test_long[1]"]
    others = ["a.py::test_long", "b.py::test_short", "a.py::test_new"]

    assert order_of([*reversed(others), *shared]) == [*shared, *others]


def test_a_soak_test_without_a_duration_counts_as_long():
    nodeids = ["a.py::test_long", "c.py::test_new"]

    assert order_of(nodeids, unlisted_seconds=durations.UNLISTED_SECONDS["soak"]) == nodeids[::-1]


def test_a_log_replaces_the_durations_of_its_tests_and_keeps_the_others():
    log = "1.00s setup a.py::test_long[x y]\n5.00s call a.py::test_long[x y]\n2.00s call a.py::test_long[z]\n"
    log += "0.10s call shared.py::test_long\n"

    assert durations.updated(STORED, log, "ci") == {"a.py::test_long": 4.0, "b.py::test_short": 1.0}
    assert durations.updated(STORED, log, "soak")["shared.py::test_long"] == 0.1


@pytest.mark.parametrize(
    ("source", "shares"),
    [
        ("@cache\ndef campaign(): ...", True),
        ("@pytest.fixture(scope=" + '"module")\ndef campaign(): ...', True),
        ("@pytest.fixture\ndef campaign(): ...", False),
    ],
)
def test_a_file_shares_work_through_a_cache_or_a_fixture(source, shares, tmp_path):
    path = tmp_path / "test_it.py"
    path.write_text(source)

    assert durations.shares_work(str(path)) is shares


def test_the_long_tests_of_one_file_run_on_both_workers(pytester, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTHONPATH", str(durations.REPO))
    pytester.makeconftest(
        """
        from tests.durations import Schedule

        def pytest_xdist_make_scheduler(config, log):
            return Schedule({}, 60, shares="test_shared.py".__eq__).scheduler(config, log)
        """
    )
    test = """
        import pytest

        @pytest.mark.parametrize("number", range(4))
        def test_it(number, worker_id):
            open(f"{__name__}-{worker_id}.ran", "w").close()
    """
    pytester.makepyfile(test_alone=test, test_shared=test)

    # In the order of collection, each worker starts with one test of `test_alone`, however fast the other is.
    options = ("-p", "xdist.plugin", "-n2", "--dist=loadfile", "--no-loadscope-reorder")
    pytester.runpytest_subprocess(*options).assert_outcomes(passed=8)

    files = sorted(path.name.partition("-")[0] for path in pytester.path.glob("*.ran"))
    assert files == ["test_alone", "test_alone", "test_shared"]
