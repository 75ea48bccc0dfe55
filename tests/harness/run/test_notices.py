"""A runner limits its notes without hiding anything that was not checked."""

from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.notice import Notice
from sagaproof._run.runner import Runner


def test_everything_unchecked_keeps_a_notice_however_many_notes_there_are():
    with Runner(WorldHandle({}), CallableDriver(lambda _world: None)) as runner:
        runner.note("only information")
        for number in range(30):
            runner.note(f"thread {number} is still running", "unfinished threads")
        runner.note("the saga writes to a database", "database writes")

        notices, unchecked = runner.env.notices(), runner.env.unchecked()

    assert unchecked == [
        Notice("unchecked", "database writes", "the saga writes to a database"),
        Notice("unchecked", "unfinished threads", "thread 0 is still running"),
    ]
    assert set(unchecked) <= set(notices)
    assert len(notices) < 30
