"""A project's Hypothesis profile decides the examples and steps of a machine."""

import pytest
from hypothesis import settings

from sagaproof._machine.profiles import register, usual


@pytest.fixture(autouse=True)
def _own_profiles(monkeypatch):
    loaded = settings.get_current_profile_name()
    monkeypatch.setattr(
        settings, "_profiles", {name: settings.get_profile(name) for name in ("default", "ci")}
    )
    settings.load_profile("default")
    yield
    monkeypatch.undo()
    settings.load_profile(loaded)


def used(name):
    register()
    settings.load_profile(name)
    return usual().max_examples, usual().stateful_step_count


def test_without_a_profile_of_the_project_a_machine_has_its_own_numbers():
    assert [used(name) for name in ("default", "ci", "nightly")] == [(200, 12), (400, 12), (5000, 20)]


@pytest.mark.parametrize(
    ("name", "examples", "steps"),
    [("default", 200, 12), ("ci", 400, 12), ("nightly", 5000, 20), ("own", 100, 12)],
)
@pytest.mark.parametrize(
    "values", [{"max_examples": 5}, {"stateful_step_count": 4}, {"deadline": None}], ids=str
)
def test_each_value_that_the_project_sets_applies(name, examples, steps, values):
    settings.register_profile(name, **values)
    assert used(name) == (values.get("max_examples", examples), values.get("stateful_step_count", steps))


def test_a_quick_default_does_not_shorten_the_nightly_profile():
    settings.register_profile("default", max_examples=5)
    assert used("nightly") == (5000, 20)
