"""`AsyncRuntime` uses its journal off the loop, and a cancellation at any such point loses nothing."""

import asyncio
import itertools
import threading

import pytest
from tests.messages import assert_message

from sagaproof import explore
from sagaproof.saga import AsyncRuntime, Call, Decision, Parked, Record, SqliteJournal


class Watched(SqliteJournal):
    """Runs `on_use` on the loop at each use, and waits for it. A use on the loop's own thread fails."""

    blocking = True

    def __init__(self):
        super().__init__(":memory:")
        self.loop, self.loop_thread = asyncio.get_running_loop(), threading.current_thread()
        self.uses = 0
        self.on_use = lambda: None

    def _checked_connection(self):
        if threading.current_thread() is self.loop_thread:
            pytest.fail("the journal was used on the event loop")
        asyncio.run_coroutine_threadsafe(self._used(), self.loop).result(30)
        return super()._checked_connection()

    async def _used(self):
        self.uses += 1
        self.on_use()
        await asyncio.sleep(0)

    def at_use(self, number, action):
        due = self.uses + number
        self.on_use = lambda: self.uses == due and action()


def runtime_of(world, journal, **options):
    tools = [world.tool("charge", 4, undo=world.undo_by_key, undo_by_key=True), world.tool("mail", 5)]
    return AsyncRuntime(tools, journal=journal, desk=world, **options)


@pytest.mark.asyncio
async def test_no_coroutine_uses_the_journal_on_the_loop(world):
    journal = Watched()
    runtime = runtime_of(world, journal, approval=True, lease_s=1e-9)  # each send renews the lease
    saga = await runtime.astart("order")
    await saga.call_all([Call("charge", {"what": what}) for what in "ab"])
    for _ in range(2):
        assert (await saga.call("mail", {"what": "m"}, "mail")).waits
    assert await runtime.send_cases() == 0
    await runtime.aclose()
    await runtime.decide("order", Decision.approve(), by="anna")
    (saga,) = await runtime.recover()
    assert (await saga.call("mail", {"what": "m"}, "mail")).ok
    await saga.give_up()
    await runtime.decide("order", Decision.retry("undo it", anyway=True), by="anna")
    assert world.undos

    await asyncio.to_thread(journal.append, "damaged", 1, Record("unknown", {}))
    for take in (runtime.resume, runtime.retry):
        with pytest.raises(Parked):
            await take("damaged")
    assert len(await runtime.aparked()) == 1
    await runtime.decide("damaged", Decision.accept("empty"), by="anna")
    assert (await runtime.asaga("damaged")).ending.settled


@pytest.mark.asyncio
@pytest.mark.parametrize("repeatedly", [False, True])
async def test_a_cancellation_at_each_use_leaves_all_or_nothing(make_world, repeatedly):
    async def handle(runtime):
        async with await runtime.resume("order") as saga:
            await saga.call("charge", {"what": "a"})
            await saga.call_all([Call("charge", {"what": what}) for what in "bc"])
        return saga.ending.status

    async def run(point):
        world, journal = make_world(), Watched()
        task = asyncio.create_task(handle(runtime_of(world, journal)))
        journal.on_use = lambda: (
            (journal.uses >= point if repeatedly else journal.uses == point) and task.cancel()
        )
        await asyncio.wait([task])
        assert task.cancelled() is (journal.uses >= point)
        status = await handle(runtime_of(world, journal))
        standing = sum(not effect.undone for effect in world.effects)
        assert (status, standing) in {("completed", 3), ("compensated", 0)}
        return task.cancelled()

    for point in itertools.count(1):
        if not await run(point):
            break
    assert point > 10


@pytest.mark.asyncio
@pytest.mark.parametrize(("use", "sent"), [(1, 0), (2, 0), (3, 1)], ids=["keys", "intent", "outcome"])
async def test_a_timeout_during_a_write_is_a_timeout_and_the_repeat_charges_once(world, use, sent):
    journal = Watched()
    saga = await runtime_of(world, journal).resume("order")
    timeout = asyncio.timeout(None)
    journal.at_use(use, lambda: timeout.reschedule(0))
    with pytest.raises(TimeoutError):
        async with timeout:
            await saga.call("charge", {"what": "a"})
    assert (len(world.effects), asyncio.current_task().cancelling()) == (sent, 0)
    assert (await saga.call("charge", {"what": "a"})).ok
    assert ((await saga.finish()).status, len(world.effects)) == ("completed", 1)


@pytest.mark.asyncio
async def test_giving_up_while_an_intent_is_written_undoes_that_call(world):
    journal, endings = Watched(), []
    saga = await runtime_of(world, journal).resume("order")
    journal.at_use(2, lambda: endings.append(asyncio.create_task(saga.give_up())))
    assert (await saga.call("charge", {"what": "a"})).ok
    assert (await endings[0]).status == "compensated"
    assert [effect.undone for effect in world.effects] == [1]


@pytest.mark.asyncio
async def test_concurrent_calls_are_journalled_in_order_and_hold_the_pivot_back(world):
    saga = await runtime_of(world, Watched()).resume("order")
    charges = [saga.call("charge", {"what": what}, what) for what in "abcdd"]
    *_, mail = await asyncio.gather(*charges, saga.call("mail", {"what": "m"}))
    assert_message(mail.error, "a, b, c, d")
    assert [step.call_id for step in (await saga.give_up()).steps] == list("abcd")


def test_the_sync_methods_work_without_a_loop_and_a_saga_outlives_its_loop(world, tmp_path):
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        runtime = runtime_of(world, journal)
        saga = runtime.start("order")
        for turn in ("ab", "cd"):
            asyncio.run(saga.call_all([Call("charge", {"what": what}) for what in turn]))
            runtime.close()
        assert runtime.parked() == []
        assert len(asyncio.run(runtime.saga("order").finish()).steps) == 4


def test_under_the_harness_a_file_journal_gets_no_thread():
    threads = set()

    class Recording(SqliteJournal):
        def append(self, *args):
            threads.add(threading.current_thread().name)
            super().append(*args)

    @explore(faults=0, systems=["crm"])
    async def body(world):
        with Recording(world.path / "sagas.db") as journal:
            saga = await AsyncRuntime([], journal=journal).resume("order")
            world.tool(lambda: None, effect="convergent", name="tag")()
            return await saga.finish()

    body()
    assert threads
    assert not any(name.startswith("saga-journal") for name in threads)
