"""The recovery loop takes over what others have left, and outlasts errors."""

import asyncio
from types import SimpleNamespace

import pytest
from tests.messages import raises_message

from sagaproof.saga import AsyncRuntime, Decision, JournalError, Runtime, SagaMisuse, SqliteJournal


class Passes:
    """A stop event that runs one action in each pause, and is set when none is left."""

    def __init__(self, *actions):
        self.actions = [*actions, lambda: None]

    def is_set(self):
        return not self.actions

    def wait(self, _seconds):
        self.actions.pop(0)()


@pytest.fixture
def machine():
    """Containers cannot see each other's processes, so all count as alive."""
    return SimpleNamespace(now=lambda: 0, process=lambda: "old", is_alive=lambda _process: True)


@pytest.fixture
def journal(machine, tmp_path):
    with SqliteJournal(tmp_path / "sagas.db", machine=machine) as journal:
        yield journal


@pytest.fixture
def runtime(world, journal):
    tools = [world.tool("charge", 4, undo=world.undo_by_ref), world.tool("mail", 5, approval=True)]
    return Runtime(tools, journal=journal, desk=world, redact=["what"])


def test_the_saga_of_a_replaced_container_is_taken_when_its_lease_expires(runtime, machine, world):
    runtime.start("order").call("charge", {"what": "a"})
    machine.process = lambda: "new"

    def expire():
        assert world.undos == []
        machine.now = lambda: 600

    runtime.recover_forever(lambda saga: saga.give_up("replaced"), stop=Passes(expire))
    assert world.undos == ["charge-1"]


def test_sagas_that_are_driven_or_await_an_answer_are_left_alone(runtime):
    driven, offered = runtime.start("driven"), []
    assert runtime.start("asking").call("mail", {"what": "m"}).waits

    def approve():
        assert offered == []
        runtime.decide("asking", Decision.approve(), by="anna")

    runtime.recover_forever(lambda saga: offered.append(saga.id), stop=Passes(approve))
    assert offered == ["asking"]
    assert driven.finish().status == "completed"


def test_a_failing_handler_is_logged_and_strands_nothing(runtime, machine, caplog):
    secret, offered = "hunter2-hunter2", []
    for name in ("bad", "good"):
        runtime.start(name).call("charge", {"what": secret})

    def handle(saga):
        offered.append(saga.id)
        if saga.id == "bad":
            raise ValueError(secret)
        saga.finish()

    runtime.recover_forever(handle, stop=Passes(lambda: None))
    assert offered == ["bad", "good", "bad"]
    assert "ValueError: <redacted>" in caplog.text
    machine.process = lambda: "new"
    assert runtime.resume("bad").finish().status == "completed"


@pytest.mark.parametrize("method", ["open_sagas", "read", "claim"])
def test_the_loop_outlasts_an_outage_of_the_journal(runtime, journal, monkeypatch, caplog, method):
    def fail(*_args, **_options):
        raise JournalError("database is locked")

    runtime.start("order")
    monkeypatch.setattr(journal, method, fail)
    runtime.recover_forever(lambda saga: saga.finish(), stop=Passes(monkeypatch.undo))
    assert journal.open_sagas() == []
    assert "JournalError" in caplog.text


@pytest.mark.asyncio
@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_the_async_loop_repeats_until_it_is_stopped(journal, is_cancelled):
    runtime, stop = AsyncRuntime([], journal=journal), asyncio.Event()
    runtime.start("first")

    async def handle(saga):
        await (await runtime.resume(saga.id)).finish()
        if saga.id == "first":
            await runtime.astart("second")
        elif is_cancelled:
            task.cancel()
        else:
            stop.set()

    task = asyncio.create_task(runtime.recover_forever(handle, every_s=1e-6, stop=stop))
    await asyncio.wait([task], timeout=30)
    assert (task.done(), task.cancelled(), journal.open_sagas()) == (True, is_cancelled, [])


@pytest.mark.parametrize(
    ("handler", "every_s", "named"),
    [(None, 1, "on_running=None"), (asyncio.sleep, 1, "AsyncRuntime"), (print, 0, "every_s=0")],
)
def test_bad_arguments_are_refused(runtime, handler, every_s, named):
    with raises_message(SagaMisuse, named):
        runtime.recover_forever(handler, every_s=every_s)


def test_a_journal_without_leases_is_refused(world):
    with raises_message(SagaMisuse, "LeasedJournal"):
        Runtime([], journal=world).recover_forever(print)
