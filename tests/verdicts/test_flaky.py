"""Each finding is replayed. One that does not reproduce is reported as flaky."""

import os
import subprocess
import sys
import threading
import time
from contextlib import ExitStack
from itertools import count

import pytest
from tests.intercept.support import explored, findings
from tests.messages import assert_any_message

from sagaproof._sandbox import cpu_time


def credit(world):
    world.direct.billing.issue_credit(customer="c", amount=5)


def swallows_the_first(failures):
    seen = count()

    def saga(world):
        world.billing.add_customer("c")
        try:
            credit(world)
        except Exception:  # noqa: BLE001
            return "completed" if next(seen) < failures else "compensated"
        return "completed"

    return explored(saga, faults=1, families=["rejection"], statuses="all", durations=["once"])


def test_a_finding_that_reproduces_is_reported():
    campaign = swallows_the_first(1000)
    assert "completed-is-complete billing.issue_credit.1=422" in findings(campaign)
    assert campaign.unchecked == []


def test_a_finding_that_does_not_reproduce_is_a_named_gap():
    campaign = swallows_the_first(1)
    assert findings(campaign) == set()
    assert "flaky findings" in campaign.unchecked
    assert_any_message(campaign.notes, "flaky", "billing.issue_credit.1=422")
    assert not any("flaky" in text for text in campaign.incomplete)


def test_a_flaky_finding_that_several_plans_showed_leaves_the_test_incomplete():
    campaign = swallows_the_first(2)
    assert findings(campaign) == set()
    assert any(text.startswith("flaky: completed-is-complete") for text in campaign.incomplete)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("saves_progress", [True, False])
def test_a_finding_that_needs_a_clock_that_went_back_is_flaky(saves_progress):
    source = f"""
import time
from tests.intercept.support import explored

class Ids:
    last = 0

def handle(world):
    def save(state):
        Ids.last = max(Ids.last + 1, time.time_ns())
        (world.path / str(Ids.last)).write_text(state)

    records = sorted(world.path.iterdir())
    if not records:
        save("received"), save("checked")
    if not (records and records[-1].read_text() == "done" and {saves_progress}):
        world.direct.billing.issue_credit(customer="c", amount=5)
        save("done")

def saga(world):
    world.billing.add_customer("c")
    handle(world)

explored(lambda world: (time.sleep(60), saga(world)) and None, faults=0)
others = {{"*=crash-after": "no keys", "*=crash-late": "no keys"}}
campaign = explored(saga, faults=1, families=["crash"], exclude=others, recover=handle, crash="real")
print("applied-once" in [one.check for one in campaign.findings], "flaky" in str(campaign.unchecked))
"""
    # A worker of pytest-xdist has threads, so it cannot fork.
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, check=True)
    assert done.stdout.split() == [str(not saves_progress), str(saves_progress)]


# Machine load -------------------------------------------------------------------------------------------


def test_patience_leaves_out_the_time_that_a_thread_waited_for_a_processor(monkeypatch):
    now, waited = [0.0], [5.0]
    monkeypatch.setattr(cpu_time.real_time, "monotonic", lambda: now[0])
    monkeypatch.setattr(cpu_time, "_statistics", lambda *_: cpu_time.CpuTimes(0.0, waited[0]))
    patience = cpu_time.CpuAwareStopwatch()
    assert patience.elapsed() == 0
    now[0], waited[0] = 3.0, 7.5
    assert patience.elapsed() == 0.5


def credits_in_a_thread(world):
    def work():
        until = time.thread_time() + 0.06
        while time.thread_time() < until:
            pass
        credit(world)

    world.billing.add_customer("c")
    threading.Thread(target=work).start()


@pytest.mark.soak
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports the wait for a processor")
def test_a_busy_machine_gives_the_same_verdict():
    def verdict():
        campaign = explored(credits_in_a_thread, faults=0)
        return campaign.errors, campaign.unchecked, len(campaign.baseline.effects)

    idle = verdict()
    with ExitStack() as stack:
        for _ in range(8 * len(os.sched_getaffinity(0))):
            spinner = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            stack.callback(spinner.kill)
        assert verdict() == idle == ([], [], 1)
