"""Without the POSIX facilities that Windows lacks, exploring works and forking gives a clear message."""

import subprocess
import sys

from tests.messages import raises_message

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
    for expected in ("applied-once", "which this platform does not have", "hung for"):
        assert expected in done.stdout


def test_workers_need_fork(monkeypatch):
    monkeypatch.setattr("multiprocessing.get_all_start_methods", lambda: ["spawn"])
    with raises_message(UsageError, "workers=2"):
        ForkPool(2, None)
