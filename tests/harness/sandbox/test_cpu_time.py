"""Measuring a thread is safe although the thread may end at any moment."""

import subprocess
import sys
import threading
from pathlib import Path

import pytest

from sagaproof._sandbox import cpu_time
from sagaproof._sandbox.cpu_time import CpuLedger, CpuTimes, cpu_times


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


def test_the_ledger_ignores_a_thread_that_ends_while_it_looks(
    ended: threading.Thread, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It runs in a signal handler, so anything it raises comes out of the user's code."""
    monkeypatch.setattr(cpu_time, "_threads_of", lambda _: [ended.native_id])
    ledger = CpuLedger()
    assert [ledger.update(), ledger.update()] == [CpuTimes(), CpuTimes()]


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_processor_time_is_known_without_schedstat(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(cpu_time, "_numbers_in", lambda _: [])
        share = cpu_times(threading.get_ident())
    assert share.had > 0


needs_proc = pytest.mark.skipif(not Path("/proc/thread-self/children").exists(), reason="needs Linux")


@needs_proc
def test_the_statistics_of_idle_threads_are_read_once(monkeypatch):
    done, reads, read = threading.Event(), [], cpu_time._numbers_in
    threads = [threading.Thread(target=done.wait) for _ in range(100)]
    monkeypatch.setattr(cpu_time, "_numbers_in", lambda path: reads.append(path) or read(path))
    try:
        for thread in threads:
            thread.start()
        ledger = CpuLedger()
        for _ in range(10):
            ledger.update()
    finally:
        done.set()
        for thread in threads:
            thread.join()
    idle = {str(thread.native_id) for thread in threads}
    # Two files each. The last threads may still have been on their way into the wait.
    assert 200 <= sum(path.split("/")[-2] in idle for path in reads) < 300


GRANDCHILD = "import sys; print(flush=True); sys.stdin.read()"
CHILD = f"import subprocess, sys; subprocess.run([sys.executable, '-Sc', {GRANDCHILD!r}])"


@needs_proc
def test_the_waits_of_descendants_count_also_after_they_have_ended(monkeypatch):
    ledger, read = CpuLedger(), cpu_time._statistics
    ledger.update()
    known = set(ledger._readings)

    def statistics(process, native):
        """Each new process has waited for a second, and nobody else at all."""
        return read(process, native) and CpuTimes(0.0, float(process != "self" and native not in known))

    monkeypatch.setattr(cpu_time, "_statistics", statistics)
    with subprocess.Popen(
        [sys.executable, "-Sc", CHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as child:
        child.stdout.readline()
        assert ledger.update().waited_for == 2
    assert ledger.update().waited_for == 2
    assert ledger.own_waits == 0
