"""DBOS is driven in its own threads and over its own database, and leaves nothing behind in this process."""

import asyncio
import os
import random
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from tests.messages import assert_message, raises_message

pytest.importorskip("dbos", reason="needs dbos")

from dbos import DBOS

from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called, Slept, StoreWrite
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Limits, Runner
from sagaproof.engines import Dbos
from sagaproof.errors import InternalError, UsageError

RunUnder = Callable[..., History]
TAPPED: list[Callable[..., Any]] = []
SEEN: list[Any] = []


@DBOS.step(retries_allowed=True, max_attempts=3, interval_seconds=60.0)
def buy_tea() -> str:
    return str(TAPPED[0](item="tea", key=f"{DBOS.workflow_id}-tea")["id"])


@DBOS.workflow()
def buy_and_wait() -> str:
    order = buy_tea()
    DBOS.sleep(3600)
    SEEN.append(order)
    return "completed"


@DBOS.workflow()
async def buy_and_wait_async() -> str:
    await asyncio.to_thread(TAPPED[0], item="tea", key="tea")
    await asyncio.sleep(3600)
    return "completed"


@DBOS.workflow()
def draw() -> str:
    SEEN.append((str(uuid.uuid4()), random.random()))
    return "completed"


@DBOS.workflow()
def buy_for_ever() -> str:
    while True:
        TAPPED[0](item="tea", key=str(uuid.uuid4()))


@DBOS.workflow()
def fail() -> str:
    raise ValueError("there is no tea")


@pytest.fixture
def run(world: WorldHandle) -> Iterator[RunUnder]:
    """`run(workflow, plan)`: the history of a run of it in a world with a shop."""
    engine = Dbos()

    def run(workflow: Callable[..., Any], plan: str = "", **limits: Any) -> History:
        SEEN.clear()
        TAPPED[:] = [world.direct.shop.buy]
        driver = CallableDriver(lambda world: engine.run(world, workflow), engine.recover)
        with Runner(world, driver, limits=Limits(**limits)) as runner:
            return runner.run(OPAQUE, Plan.parse(plan))

    yield run
    world.close()


def records(history: History) -> list[tuple[str, bool]]:
    return [(str(event.point), event.kept) for event in history.events if isinstance(event, StoreWrite)]


def test_each_write_of_dbos_is_a_point(run: RunUnder) -> None:
    history = run(buy_and_wait)
    assert records(history) == [("dbos.step.1", True), ("dbos.step.2", True), ("dbos.outcome.1", True)]


def test_retry_of_a_step_is_attributed_to_the_framework(run: RunUnder) -> None:
    history = run(buy_and_wait, "shop.buy.1=503")
    assert [event.retried_by for event in history.of(Called)] == ["", "framework"]


def test_two_runs_are_the_same(run: RunUnder) -> None:
    assert run(buy_and_wait).events == run(buy_and_wait).events


def test_random_values_of_a_workflow_do_not_depend_on_how_often_dbos_polls(run: RunUnder) -> None:
    run(draw)
    first = list(SEEN)
    run(draw)
    assert first == SEEN


def test_backoff_and_sleep_take_virtual_time_and_no_real_one(run: RunUnder) -> None:
    began = time.monotonic()
    history = run(buy_and_wait, "shop.buy.1=503/2")
    assert [event.seconds for event in history.events if isinstance(event, Slept)] == [60.0, 120.0, 3600.0]
    assert time.monotonic() - began < 60


@pytest.mark.parametrize("plan", ["", "shop.buy.1=crash-after"])
def test_asyncio_sleep_in_a_workflow_takes_virtual_time(run: RunUnder, plan: str) -> None:
    history = run(buy_and_wait_async, plan)
    slept = [event.seconds for event in history.events if isinstance(event, Slept)]
    assert (history.claim, slept) == (Claim.COMPLETED, [3600.0])


def test_a_step_whose_result_is_written_is_not_run_again(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.step.1=crash-after")
    assert len(history.calls) == 1
    assert (history.claim, SEEN) == (Claim.COMPLETED, ["o_1"])


def test_a_step_whose_result_is_not_written_is_run_again_under_the_same_key(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.step.1=crash-before")
    keys = [event.key for event in history.events if isinstance(event, Called)]
    assert keys == ["buy_and_wait-tea"] * 2
    assert len(history.effects) == 1


def test_after_a_restart_the_rest_of_a_sleep_is_slept(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.step.2=crash-after")
    slept = [event.seconds for event in history.events if isinstance(event, Slept)]
    assert slept == [pytest.approx(3599.0)]  # the restart took a second


def test_a_crash_after_the_outcome_is_written_leaves_nothing_to_do(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.outcome.1=crash-after")
    assert history.claim is Claim.COMPLETED
    assert SEEN == ["o_1"]


def test_a_process_that_died_while_it_recovered_is_recovered(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.step.1=crash-before,dbos.outcome.1@1=crash-before")
    assert (history.claim, len(history.effects)) == (Claim.COMPLETED, 1)


def test_dbos_waits_for_a_database_that_is_away_and_the_saga_learns_nothing_of_it(run: RunUnder) -> None:
    for fault in ("write-fails", "kept-but-error"):
        history = run(buy_and_wait, f"dbos.step.1={fault}")
        slept = [event.seconds for event in history.events if isinstance(event, Slept)]
        assert (history.claim, slept) == (Claim.COMPLETED, [1.0, 3600.0])


def test_a_process_that_waits_for_its_database_in_vain_is_restarted(run: RunUnder) -> None:
    history = run(buy_and_wait, "dbos.step.1=disk-full")
    assert [kept for point, kept in records(history) if point.startswith("dbos.step")] == [False] * 4 + [
        True
    ] * 2
    assert (history.claim, len(history.effects)) == (Claim.COMPLETED, 1)


def test_a_workflow_that_buys_for_ever_is_stopped_also_where_it_was_recovered(run: RunUnder) -> None:
    for plan in ("", "shop.buy.1=crash-before"):
        history = run(buy_for_ever, plan, calls_max=20)
        assert history.ending.how == "hung"
        assert_message(history.ending.where, "20")


def test_the_error_of_a_workflow_is_also_raised_by_the_recovery(run: RunUnder) -> None:
    for plan in ("", "dbos.outcome.1=crash-before"):
        ending = run(fail, plan).ending
        assert (ending.claim, ending.errors[0].type) == (Claim.RAISED, "ValueError")


def test_a_process_that_died_before_any_workflow_has_nothing_to_recover(world: WorldHandle) -> None:
    engine = Dbos()

    def body(world: WorldHandle) -> Any:
        world.direct.shop.get_order(order="o_9")
        return engine.run(world, buy_and_wait)

    with Runner(world, CallableDriver(body, engine.recover)) as runner:
        history = runner.run(OPAQUE, Plan.parse("shop.get_order.1=crash-before"))
    world.close()
    assert (history.claim, len(history.calls)) == (Claim.REFUSED, 1)


def test_nothing_is_left_of_a_run(run: RunUnder) -> None:
    queue, database = sys.modules["dbos._queue"], sys.modules["dbos._sys_db"]
    before = set(threading.enumerate())
    run(buy_and_wait, "dbos.step.1=crash-before")
    assert set(threading.enumerate()) - before == set()
    assert (queue.random, database.time) == (random, time)


def test_a_dbos_that_is_there_already_is_not_taken(run: RunUnder) -> None:
    DBOS(config={"name": "mine", "system_database_url": "sqlite:///:memory:", "log_level": "CRITICAL"})
    try:
        with raises_message(UsageError, "DBOS.launch()"):
            run(buy_and_wait)
    finally:
        DBOS.destroy()


def test_a_pause_is_refused_ahead_and_not_taken_for_a_step_that_failed(run: RunUnder) -> None:
    with raises_message(UsageError, "DBOS", "pause"):
        run(buy_and_wait, "shop.buy.1=pause")


def test_without_the_extra_all_but_its_scenarios_works() -> None:
    code = """
import importlib.util
import sys
found = importlib.util.find_spec
importlib.util.find_spec = lambda name, package=None: None if name == "dbos" else found(name, package)
import sagaproof._search.scenario as scenario
scenario.find_spec = importlib.util.find_spec
from sagaproof._cli.main import main
assert main(["list", "--json"]) == 0
print("code", main(["run", "order-dbos", "--json"]))
assert "dbos" not in sys.modules
"""
    shown = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert "order-dbos" in shown
    assert "pip install dbos" in shown
    assert shown.endswith("code 3\n")


@pytest.mark.parametrize(
    ("owner", "name"),
    [("dbos._sys_db.SystemDatabase", "init_child_workflow"), ("dbos._queue", "generate_uuid")],
)
def test_a_private_name_that_dbos_has_moved_is_an_error(world, monkeypatch, owner, name):
    monkeypatch.delattr(f"{owner}.{name}")

    with (
        raises_message(InternalError, "dbos", name),
        Dbos().launched(world),
    ):
        pass
    world.close()


@pytest.mark.soak
def test_these_tests_pass_with_the_newest_dbos(tmp_path):
    target = tmp_path / "site-packages"  # by this name, frames of DBOS count as those of a library
    install = ["pip", "install", "--quiet", "--no-deps", "--target", str(target), "dbos>=3.4,<4"]
    subprocess.run([sys.executable, "-m", *install], check=True)

    done = subprocess.run(
        [sys.executable, "-m", "pytest", __file__, "-m", "not soak", "-q", "-p", "no:cacheprovider"],
        env={**os.environ, "PYTHONPATH": str(target)},
        check=False,
        capture_output=True,
        text=True,
    )

    assert done.returncode == 0, done.stdout
    assert "skipped" not in done.stdout
