"""What no virtual time and no seed reaches is noticed where the code of a saga asks for it."""

import datetime as dt
import logging
import random
import sys
import time
import uuid
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof._drivers.callable import CallableDriver
from sagaproof._sandbox.nondeterminism import NondeterminismDetector
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof._world.system import System

HERE = Path(__file__).name


def noticed(body: Callable[[], object]) -> list[str]:
    with NondeterminismDetector() as unsteady:
        body()
    return unsteady.notes()


def test_unseeded_randomness_is_noticed() -> None:
    (note,) = noticed(random.Random)

    assert "random.Random()" in note
    assert f"{HERE}:" in note


@pytest.mark.parametrize(
    "body",
    [
        time.time,
        dt.date.today,
        lambda: dt.datetime.now(dt.UTC),
        uuid.uuid4,
        lambda: random.Random(7).random(),
        random.random,
        lambda: dt.datetime.fromtimestamp(time.time(), dt.UTC),
        lambda: logging.getLogger("saga").warning("dated by a library"),
    ],
)
def test_sources_that_the_harness_controls_are_not_reported(body: Callable[[], object]) -> None:
    assert noticed(body) == []


def test_under_another_profiler_it_keeps_out_of_the_way() -> None:
    def profile(*_: object) -> None:
        """Of somebody else."""

    sys.setprofile(profile)
    try:
        assert noticed(random.Random) == []
        assert sys.getprofile() is profile
    finally:
        sys.setprofile(None)


def test_a_campaign_says_it_in_a_note(shop: System) -> None:
    def buys(world: Any) -> None:
        random.Random()
        world.direct.shop.buy(item="tea", key="k")

    campaign = explore(Subject("toy", CallableDriver(buys), {"shop": shop}, ()), Settings(faults=0))

    (note,) = campaign.notes
    assert_message(note, "random.Random()")
    assert sys.getprofile() is None


def test_it_sets_no_profile_function_without_numpy_and_restores_random(monkeypatch):
    monkeypatch.delitem(sys.modules, "numpy.random", raising=False)
    init = random.Random.__init__

    with NondeterminismDetector():
        assert sys.getprofile() is None

    assert random.Random.__init__ is init


@pytest.mark.parametrize("is_imported_in_the_run", [False, True])
def test_a_generator_of_numpy_is_noticed(tmp_path, monkeypatch, is_imported_in_the_run):
    (tmp_path / "numpy").mkdir()
    (tmp_path / "numpy" / "__init__.py").touch()
    # Like numpy's generators, this one has methods that are written in C.
    (tmp_path / "numpy" / "random.py").write_text("class Generator(list): ...\nrand = Generator().copy\n")
    monkeypatch.syspath_prepend(tmp_path)

    for name in ("numpy", "numpy.random"):
        monkeypatch.setitem(sys.modules, name, None)  # so that the made-up module is removed afterwards
        del sys.modules[name]
    if not is_imported_in_the_run:
        import_module("numpy.random")
    (note,) = noticed(lambda: import_module("numpy.random").rand())

    assert_message(note, "numpy.random", f"{__file__}:")
    assert sys.getprofile() is None
