"""A call is not sent again on the word of a clock that is behind the journal."""

import pytest

from sagaproof.saga import Runtime, SqliteJournal

SENT = 1_000_000.0
DAY = 86400


@pytest.mark.parametrize(
    ("other_saga", "resumed", "repeated", "sends"),
    [
        pytest.param(0, 5, 5, 2, id="a good clock"),
        pytest.param(7, 5, 5, 2, id="another process is slightly ahead"),
        pytest.param(0, -5, -5, 1, id="behind the call"),
        pytest.param(0, -5, 5, 1, id="behind, then past it"),
        pytest.param(0, 5, -5, 1, id="set back later"),
        pytest.param(2 * DAY, 5, 5, 1, id="behind another saga"),
    ],
)
def test_an_interrupted_call(world, crash, tmp_path, other_saga, resumed, repeated, sends):
    now, world.plan = SENT, {1: "die-after"}
    tools = [world.tool("pay", 4, undo=world.undo_by_ref)]
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        runtime = Runtime(tools, journal=journal, clock=lambda: now)
        with pytest.raises(crash):
            runtime.start("order").call("pay", {"what": "a"})
        now = SENT + other_saga
        runtime.start("other").finish()
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        now = SENT + resumed
        saga = Runtime(tools, journal=journal, clock=lambda: now).resume("order")
        now = SENT + repeated
        assert saga.call("pay", {"what": "a"}).ok is (sends == 2)
        assert len(world.points) == sends
        world.plan = {sends + 1: "lost"}
        assert saga.call("pay", {"what": "b"}).ok, "the age of a new key is known"


def test_an_interrupted_refund_is_escalated(world, crash):
    world.plan = {2: "die-after"}
    tools = [world.tool("pay", 4, undo=world.undo_by_ref)]
    with SqliteJournal(":memory:") as journal:
        saga = Runtime(tools, journal=journal, clock=lambda: SENT).start("order")
        saga.call("pay", {"what": "a"})
        with pytest.raises(crash):
            saga.give_up()
        ending = Runtime(tools, journal=journal, clock=lambda: SENT - DAY).resume("order").ending
    assert (ending.status, world.points) == ("escalated", ["pay", "undo pay"])
