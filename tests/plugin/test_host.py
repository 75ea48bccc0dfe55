"""Finalizers, thread pools and Ctrl-C in the code under test, under each entry point."""

import json
import os

import pytest
from tests.plugin.hosted import ENTRY_POINTS, files_of, hosted

POOLS = """
import gc, threading
from concurrent.futures import ThreadPoolExecutor

workers, jobs = [], []

def own_thread(submitted):
    submitted.wait(1)
    return threading.current_thread()

def around(work):
    if len(workers) in (4, 6):
        gc.collect()
        earlier = workers[:-1]  # the latest run may still be needed
        for worker in earlier:
            worker.join(1)
        with open("alive.txt", "w") as file:
            file.write(str(sum(worker.is_alive() for worker in earlier)))
    pool, submitted = ThreadPoolExecutor(1), threading.Event()
    jobs.append(pool.submit(own_thread, submitted))
    submitted.set()
    workers.append(jobs[-1].result())
    return work()
"""


@pytest.mark.sampled(1)
@pytest.mark.parametrize("entry_point", ENTRY_POINTS)
def test_the_workers_of_dropped_pools_end(example, entry_point):
    ran = hosted(example, entry_point, POOLS)()

    assert ran.text("alive.txt") == "0"


INTERRUPTED = """
import asyncio, signal, threading

runs = []

def around(work):
    runs.append(1)
    with open("runs.txt", "w") as file:
        file.write(str(len(runs)))
    if len(runs) == 4:
        {reaction}()
    return work()

def swallow():
    try:
        signal.raise_signal(signal.SIGINT)
    except BaseException:
        pass

def convert():
    try:
        signal.raise_signal(signal.SIGINT)
    except BaseException as error:
        raise RuntimeError("rolled back") from error

def swallow_in_task():
    async def task():
        await asyncio.sleep(1)
        swallow()

    asyncio.run(asyncio.wait_for(task(), 5))

def swallow_and_wait():
    swallow()
    while True:
        try:
            threading.Event().wait(60)
        except BaseException:
            continue

def raise_and_catch():
    try:
        raise KeyboardInterrupt
    except KeyboardInterrupt:
        pass

def handle_the_signal():
    previous = signal.signal(signal.SIGINT, lambda *_: None)
    signal.raise_signal(signal.SIGINT)
    signal.signal(signal.SIGINT, previous)
"""


@pytest.mark.sampled(3)
@pytest.mark.usefixtures("default_sigint")
@pytest.mark.parametrize(
    ("entry_point", "reaction"),
    [
        *((entry_point, reaction) for entry_point in ENTRY_POINTS for reaction in ("swallow", "convert")),
        ("saga", "swallow_in_task"),
        ("world", "swallow_and_wait"),
    ],
)
def test_ctrl_c_stops_the_search(example, entry_point, reaction):
    ran = hosted(example, entry_point, INTERRUPTED.format(reaction=reaction))(ctrl_c=True)

    assert ran.result.ret == pytest.ExitCode.INTERRUPTED
    assert ran.text("runs.txt") == "4"


@pytest.mark.usefixtures("default_sigint")
def test_ctrl_c_stops_the_command(example):
    project = example(files_of("world", INTERRUPTED.format(reaction="swallow")))

    ran = project.command("run", "test_app.py::test_order")

    assert (ran.result.ret, ran.text("runs.txt")) == (2, "4"), ran.output + ran.errors


INTERRUPTED_IN_A_WORKER = """
import multiprocessing, os, select, signal, threading

def around(work):
    parent = multiprocessing.parent_process()
    if parent is None:
        select.select([], [], [], 0.05)  # a few quick runs would be made without workers
        return work()
    try:
        with open("worker.txt", "x") as file:
            file.write(str(os.getpid()))
        os.kill(parent.pid, signal.SIGINT)  # a terminal signals every process of the job
        signal.raise_signal(signal.SIGINT)
    except BaseException:
        pass
    while True:
        try:
            threading.Event().wait(60)
        except BaseException:
            continue
"""


@pytest.mark.usefixtures("default_sigint")
def test_ctrl_c_stops_the_search_and_its_busy_workers(example):
    ran = hosted(example, "world", INTERRUPTED_IN_A_WORKER)("--saga-workers=2", apart=True)

    assert ran.result.ret == pytest.ExitCode.INTERRUPTED, ran.output
    with pytest.raises(ProcessLookupError):
        os.kill(int(ran.text("worker.txt")), 0)


@pytest.mark.usefixtures("default_sigint")
@pytest.mark.parametrize("reaction", ["raise_and_catch", "handle_the_signal"])
def test_what_the_code_raises_or_handles_itself_is_no_ctrl_c(example, reaction):
    ran = hosted(example, "saga", INTERRUPTED.format(reaction=reaction))(ctrl_c=True)

    ran.came_to(0, passed=1)
    assert int(ran.text("runs.txt")) > 4


FINALIZED = """
import gc, logging, time, uuid
from unittest import mock

shop, runs = mock.Mock(), []

class Connection:
    def __del__(self):
        if not {has_finalizer}:
            return
        shop.create_order(uuid.uuid4())
        time.sleep(1)
        logging.getLogger("pool").error("closed")
        try:
            send("POST", "/sessions")
        except httpx.ConnectError:
            open("finalized.txt", "w").close()

def around(work):
    runs.append(1)
    if len(runs) % 2 == 0:
        connection = Connection()
        connection.cycle = connection
        del connection
        gc.collect(1)
    return work()
"""


@pytest.mark.parametrize("entry_point", ["world", "saga"])
def test_a_finalizer_in_some_runs_changes_no_result(example, entry_point):
    def result(has_finalizer):
        ran = hosted(example, entry_point, FINALIZED.format(has_finalizer=has_finalizer))()
        ran.came_to(0, passed=1)
        assert (ran.folder / "finalized.txt").exists() == has_finalizer
        (scenario,) = json.loads(ran.text("out/report.json"))["scenarios"]
        return {
            name: scenario[name] for name in ("problems", "failures", "notes", "gaps", "runs", "warnings")
        }

    assert result(has_finalizer=False) == result(has_finalizer=True)
