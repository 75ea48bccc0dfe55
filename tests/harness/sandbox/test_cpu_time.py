"""Measuring a thread is safe although the thread may end at any moment."""

from __future__ import annotations

import sys
import threading
from pathlib import Path

import pytest

from sagaproof._sandbox.cpu_time import CpuTimes, cpu_times
from sagaproof._sandbox.watchdog import WaitSampler


@pytest.fixture
def ended() -> threading.Thread:
    """A thread that the kernel has forgotten too."""
    thread = threading.Thread()
    thread.start()
    thread.join()
    while Path(f"/proc/self/task/{thread.native_id}").exists():
        threading.Event().wait(0.001)
    return thread


def test_a_thread_that_has_ended_has_no_share(ended: threading.Thread) -> None:
    assert ended.ident is not None
    assert cpu_times(ended.ident) == CpuTimes()


def test_the_sampler_ignores_a_thread_that_ends_while_it_looks(
    ended: threading.Thread, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It runs in a signal handler, so anything it raises comes out of the user's code."""
    sampler = WaitSampler()
    with monkeypatch.context() as patch:
        patch.setattr(threading, "enumerate", lambda: [threading.current_thread(), ended])
        sampler.sample(1, threading.get_ident(), sys._getframe(), None, 0.0)
    assert not sampler.found


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_processor_time_is_known_without_schedstat(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(Path, "read_bytes", lambda _: b"")
        share = cpu_times(threading.get_ident())
    assert share.had > 0
