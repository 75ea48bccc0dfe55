"""SIGTERM acts as Ctrl-C only where nobody else handles it."""

import os
import signal
from contextlib import ExitStack

import pytest

from sagaproof._sandbox import real_time
from sagaproof._sandbox.ctrl_c import sigterm_as_ctrl_c


@pytest.fixture
def later():
    previous = signal.signal(signal.SIGTERM, signal.SIG_DFL)
    with ExitStack() as stack:
        yield stack
    signal.signal(signal.SIGTERM, previous)


def test_without_a_signal_the_handler_is_removed_at_once(later):
    with sigterm_as_ctrl_c(later.callback):
        assert callable(signal.getsignal(signal.SIGTERM))
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


def test_a_repeated_signal_interrupts_once(later, monkeypatch):
    monkeypatch.setattr(real_time, "monotonic", lambda: 0)
    with pytest.raises(KeyboardInterrupt), sigterm_as_ctrl_c(later.callback):
        signal.raise_signal(signal.SIGTERM)
    signal.raise_signal(signal.SIGTERM)
    later.close()
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


@pytest.mark.parametrize("own", [signal.SIG_IGN, lambda *_: None], ids=["ignored", "handled"])
def test_the_handler_of_the_user_stays(later, own):
    signal.signal(signal.SIGTERM, own)
    with sigterm_as_ctrl_c(later.callback):
        assert signal.getsignal(signal.SIGTERM) is own
    assert signal.getsignal(signal.SIGTERM) is own


def ends_a_fork(work):
    if not (child := os.fork()):
        try:
            work()
        finally:
            os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == -signal.SIGTERM


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_the_signal_ends_a_fork_and_a_process_that_had_it_a_while_ago(later, monkeypatch):
    def twice():
        monkeypatch.setattr(real_time, "monotonic", iter([0, 10]).__next__)
        with pytest.raises(KeyboardInterrupt), sigterm_as_ctrl_c(later.callback):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)

    assert ends_a_fork(twice)
    with sigterm_as_ctrl_c(later.callback):
        assert ends_a_fork(lambda: signal.raise_signal(signal.SIGTERM))
