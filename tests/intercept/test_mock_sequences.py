"""The responses in a `side_effect` start over for a second attempt."""

import sys
from itertools import count
from unittest import mock

import pytest

from sagaproof._intercept.mocks.sequences import rewindable_responses


@pytest.fixture(params=["plain", "autospec"])
def fetch(request):
    return mock.Mock() if request.param == "plain" else mock.create_autospec(lambda: None)


def test_responses_go_back_to_the_start_of_the_action(fetch):
    fetch.side_effect = ["before", "a", "b", "c"]
    fetch()
    with rewindable_responses() as rewind:
        assert [fetch(), fetch()] == ["a", "b"]
        rewind()
        assert [fetch(), fetch(), fetch()] == ["a", "b", "c"]
        with pytest.raises(StopIteration):
            fetch()


def test_a_mock_can_outlive_any_number_of_runs(fetch):
    fetch.side_effect = count()
    for number in range(sys.getrecursionlimit()):
        with rewindable_responses() as rewind:
            assert fetch() == number
            rewind()
            assert fetch() == number
