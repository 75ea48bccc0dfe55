"""The list of slow tests follows from their durations, and marks nothing else."""

import pytest
from tests import slow

FAST = [f"tests/test_fast.py::test_fast[{number}]" for number in range(10)]
FAST_LOG = "".join(f"0.10s call     {nodeid}\n" for nodeid in FAST)


def listed(log, nodeids, caching=()):
    seconds = slow.seconds_by_test(FAST_LOG + log, [*FAST, *nodeids], caching.__contains__)
    return slow.choose(seconds, kept_seconds=0.3 * sum(seconds.values()))


def test_only_the_expensive_function_of_a_file_is_listed():
    nodeids = ["a.py::test_long[x y]", "a.py::test_long[z]", "a.py::test_too_short_to_be_shown"]
    log = "9.00s call     a.py::test_long[x y]\n99.00s call     a.py::test_that_was_deleted\n"

    assert listed(log, nodeids) == ["a.py::test_long"]


@pytest.mark.parametrize(("phase", "caching"), [("setup", []), ("call", ["a.py"])])
def test_tests_that_share_a_campaign_are_listed_together(phase, caching):
    log = f"9.00s {phase} a.py::test_first\n"

    assert listed(log, ["a.py::test_first", "a.py::test_second"], caching) == ["a.py"]


def test_a_fixture_that_many_tests_share_does_not_make_the_first_one_slow():
    nodeids = [f"a.py::test_{number}" for number in range(100)]
    log = "2.00s setup a.py::test_0\n9.00s call b.py::test_long\n"

    assert listed(log, [*nodeids, "b.py::test_long"]) == ["b.py"]


def test_an_entry_matches_whole_names_only():
    entries = {"a.py::test_long", "b.py", "gone.py::test_gone"}
    nodeids = [
        "a.py::test_long",
        "a.py::test_long[1]",
        "b.py::test_any",
        "a.py::test_longer",
        "ab.py::test_any",
    ]

    assert [slow.is_listed(nodeid, entries) for nodeid in nodeids] == [True, True, True, False, False]


@pytest.mark.parametrize(
    ("markers", "expected"),
    [
        ("not soak and not integration and not slow", True),
        ("not slow", True),
        ("not soak", False),
        ("", False),
        ("not slow and not soak or integration", False),
        ("not (soak and not slow and seeded)", False),
    ],
)
def test_files_are_left_uncollected_only_if_no_slow_test_can_be_selected(markers, expected):
    assert slow.is_deselected(markers) is expected
