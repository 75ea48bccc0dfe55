"""The benchmark of databases and interleaving runs, and the manual shows its results."""

import json

import pytest
from tests.bench import databases
from tests.bench.markdown import PAGE


def test_the_page_shows_the_stored_figures():
    text = PAGE.read_text(encoding="utf-8")

    assert text == databases.filled(text, json.loads(databases.RESULTS.read_text(encoding="utf-8")))


@pytest.mark.integration
def test_the_benchmark_runs():
    found = databases.measured(rounds=1)

    seconds = [value for part in found.values() for one in part.values() for value in one.values()]
    assert len(seconds) == 12
    assert min(seconds) > 0
