"""Imitations of Windows and macOS: missing POSIX facilities, backslashes, and forks that are not safe."""

import logging
import os
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import PureWindowsPath
from types import SimpleNamespace

import pytest
from tests.campaigns import explored
from tests.messages import raises_message
from tests.stdlib_patches import patch_for_sagaproof

from sagaproof import explore
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._sandbox import cpu_time
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.idle_threads import is_idle
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.watchdog import Watchdog
from sagaproof._search.parallel.fork_pool import ForkPool
from sagaproof.errors import UsageError

SCRIPT = """
import asyncio, multiprocessing, os, signal, sys, time

for module, names in {
    signal: "SIGALRM SIGKILL setitimer getitimer alarm pthread_kill pthread_sigmask ITIMER_REAL",
    os: "fork register_at_fork sched_getaffinity",
    time: "clock_gettime clock_gettime_ns pthread_getcpuclockid",
}.items():
    for name in names.split():
        vars(module).pop(name, None)
sys.modules["fcntl"] = sys.modules["resource"] = None
multiprocessing.get_all_start_methods = lambda: ["spawn"]

import httpx
from sagaproof import explore
from sagaproof._sandbox.watchdog import Watchdog
from sagaproof._sandbox.interrupts import SagaStopped

def body(world):
    world.billing.add_customer("c")
    for _ in range(2):
        try:
            httpx.post("https://billing.test/credits", json={"customer": "c", "amount": 5})
            return
        except httpx.TimeoutException:
            time.sleep(60)

for options in ({}, {"crash": "real", "recover": lambda world: None, "families": ["crash"]}):
    try:
        explore(**{"faults": 1, "families": ["lost answer"], "systems": ["billing"], **options})(body)()
    except AssertionError as error:
        print(error)

def spin():
    while True:
        pass

with Watchdog(0.05) as watchdog:
    try:
        watchdog.begin()
        spin()
    except SagaStopped as stop:
        print(stop)
"""


def test_without_alarm_and_fork():
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT], capture_output=True, text=True, check=False, timeout=120
    )
    assert done.returncode == 0, done.stderr
    for expected in ("applied-once", "which this platform does not have", "hung at"):
        assert expected in done.stdout


def test_workers_need_fork(monkeypatch):
    patch_for_sagaproof(monkeypatch, "multiprocessing.get_all_start_methods", lambda: ["spawn"])
    with raises_message(UsageError, "workers=2"):
        ForkPool(2, None)


def test_the_helpers_of_the_suite_import_without_posix_modules(pytestconfig):
    code = "import sys; sys.modules.update(fcntl=None, pwd=None, resource=None); "
    code += "import tests.messages, tests.postgres; tests.postgres.program('initdb')"
    command = [sys.executable, "-c", code]

    done = subprocess.run(command, cwd=pytestconfig.rootpath, capture_output=True, text=True, check=False)

    assert done.stderr.splitlines()[-1].startswith("tests.postgres.Missing: needs ")


def on_windows(file):
    return str(PureWindowsPath("C:/Python/Lib", file))


@pytest.mark.parametrize(
    ("stack", "expected"),
    [
        (["concurrent/futures/thread.py:_worker"], True),
        (["site-packages/aiosqlite/core.py:run", "queue.py:get", "threading.py:wait"], True),
        (["concurrent/futures/thread.py:_worker", "shop.py:charge", "threading.py:wait"], False),
    ],
)
def test_idle_workers_are_recognised_by_windows_paths(stack, expected):
    frame = None
    for file, name in (entry.split(":") for entry in stack):
        frame = SimpleNamespace(
            f_code=SimpleNamespace(co_filename=on_windows(file), co_name=name), f_back=frame
        )

    assert is_idle(frame) is expected


def test_installed_packages_are_recognised_by_windows_paths():
    assert is_foreign(on_windows("site-packages/httpx/_client.py"))
    assert not is_foreign(r"C:\project\shop.py")


@pytest.mark.parametrize(("library", "kept"), [("structlog", 1), ("httpx", 0)])
def test_a_logging_front_end_is_recognised_by_its_windows_path(library, kept):
    def body(_world):
        file = on_windows(f"site-packages/{library}/_base.py")
        logger = logging.getLogger("shop")
        logger.handle(logger.makeRecord("shop", logging.ERROR, file, 1, "the refund failed", (), None))

    with Runner(WorldHandle({}), CallableDriver(body)) as runner:
        runner.env.watch_logs(keep_errors=True)
        assert len(runner.run(OPAQUE, Plan.parse("")).logs) == kept


@pytest.fixture
def no_thread_statistics(monkeypatch):
    """Like macOS, have neither /proc nor a CPU clock for each thread."""
    monkeypatch.setattr(cpu_time, "_numbers_in", lambda _: [])
    monkeypatch.setattr(cpu_time, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.delattr(time, "pthread_getcpuclockid", raising=False)


@pytest.mark.usefixtures("no_thread_statistics")
def test_work_counts_as_cpu_time_without_proc():
    before = cpu_time.cpu_times(threading.get_ident())
    sum(range(10**6))

    assert cpu_time.cpu_times(threading.get_ident()).had > before.had


@pytest.mark.usefixtures("no_thread_statistics")
def test_a_blocked_run_is_stopped_without_proc():
    def block(watchdog):
        watchdog.begin()
        threading.Event().wait()

    with Watchdog(0.05) as watchdog, pytest.raises(SagaStopped, match="hung at"):
        block(watchdog)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("options", [{"workers": 2}, {"crash": "real", "recover": lambda _world: None}])
def test_forks_use_the_system_proxies_that_their_parent_has_read(monkeypatch, tmp_path, options):
    parent = os.getpid()

    def get_proxies():
        if os.getpid() != parent:
            os._exit(1)  # macOS aborts
        return {"https": "127.0.0.1:3128"}

    def body(world):
        (tmp_path / str(os.getpid())).write_text(urllib.request._get_proxies()["https"])
        for name in "abc":
            world.direct.crm.create_contact(name=name, email=f"{name}@example.test")

    monkeypatch.setattr(urllib.request, "_get_proxies", get_proxies, raising=False)

    explored(explore(systems=["crm"], faults=1, **options)(body))

    assert {file.read_text() for file in tmp_path.iterdir() if file.name != str(parent)} == {"127.0.0.1:3128"}
