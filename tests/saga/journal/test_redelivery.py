"""A request that arrives after its saga was pruned is paid exactly once, at a service that remembers keys."""

import asyncio
import shutil
import sqlite3
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest
from tests.messages import assert_message

from sagaproof._cli import journals
from sagaproof.saga import AsyncRuntime, Decision, Runtime, SqliteJournal, spent_keys_of
from sagaproof.saga.tool import DAY_S

RELEASED = Path(__file__).parents[2] / "compat/released/data/journal"


@pytest.fixture(params=[":memory:", "sagas.db"])
def journal(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with SqliteJournal(request.param) as journal:
        yield journal


def tools_of(world):
    return [world.tool("charge", 4, undo=world.undo_by_ref), world.tool("ship", 5)]


def runtime_of(world, journal, **options):
    return Runtime(tools_of(world), journal=journal, desk=world, **options)


def deliver(runtime, *, ships=True, name="order"):
    saga = runtime.resume(name)
    is_paid = saga.call("charge", {"what": "book"}, "pay").ok
    if is_paid and ships and saga.call("ship", {"what": "book"}, "ship").ok:
        return saga.finish().status
    return saga.give_up().status


def age(journal):
    journal._connection.execute("UPDATE saga SET closed_at = closed_at - 7200")


def prune(journal, **options):
    age(journal)
    return journal.prune(timedelta(hours=1), **options)


def standing(world):
    return [effect.name for effect in world.effects if not effect.undone]


@pytest.mark.parametrize("name", ["order", "ö/" * 200], ids=["short", "long"])
def test_each_refunded_run_is_followed_by_a_new_charge_and_a_completed_one_by_none(world, journal, name):
    runtime = runtime_of(world, journal)
    for _ in range(3):
        assert deliver(runtime, ships=False, name=name) == "compensated"
        assert standing(world) == []
        assert prune(journal) == 1
    for _ in range(2):
        assert deliver(runtime, name=name) == "completed"
        assert standing(world) == ["charge", "ship"]
        assert prune(journal) == 1
    assert [effect.undone for effect in world.effects] == [1, 1, 1, 0, 0]


def test_a_completed_saga_leaves_nothing_and_keeps_its_keys(world, journal):
    for _ in range(2):
        assert deliver(runtime_of(world, journal)) == "completed"
        assert prune(journal) == 1
    assert [effect.key for effect in world.effects] == ["order/pay", "order/ship"]
    assert journal.spent_keys("order") == {}


def test_a_new_key_survives_a_crash(world, journal, crash):
    deliver(runtime_of(world, journal), ships=False)
    prune(journal)
    world.plan[len(world.points) + 1] = "die-after"
    with pytest.raises(crash):
        deliver(runtime_of(world, journal))
    assert deliver(runtime_of(world, journal)) == "completed"
    assert standing(world) == ["charge", "ship"]


def test_an_async_runtime_charges_again(world, journal):
    async def redeliver():
        async with await AsyncRuntime(tools_of(world), journal=journal).resume("order") as saga:
            await saga.call("charge", {"what": "book"}, "pay")

    deliver(runtime_of(world, journal), ships=False)
    prune(journal)
    asyncio.run(redeliver())
    assert standing(world) == ["charge"]


def test_an_approved_call_does_not_get_the_key_of_an_undone_call_with_its_id(world, journal):
    runtime = runtime_of(world, journal, approval=True)
    deliver(runtime, ships=False)
    prune(journal)
    saga = runtime.start("order")
    assert saga.call("ship", {"what": "book"}, "pay").waits
    runtime.decide("order", Decision.approve(), by="anna")
    assert saga.call("ship", {"what": "book"}, "pay").ok
    assert standing(world) == ["ship"]


def test_only_the_undone_calls_of_an_escalated_saga_are_made_again(world, journal):
    runtime = runtime_of(world, journal)
    saga = runtime.start("order")
    saga.call("charge", {"what": "book"}, "pay")
    saga.call("ship", {"what": "book"}, "ship")
    saga.give_up()
    runtime.decide("order", Decision.retry("refund it", anyway=True), by="anna")
    assert prune(journal) == 1
    assert deliver(runtime) == "completed"
    assert standing(world) == ["ship", "charge"]


def test_the_desk_sees_the_approval_request_and_the_case_of_each_run(world, journal):
    runtime = runtime_of(world, journal, approval=True)
    for _ in range(2):
        saga = runtime.start("order")
        saga.call("ship", {"what": "book"}, "ship")
        runtime.decide("order", Decision.approve(), by="anna")
        saga.call("ship", {"what": "book"}, "ship")
        saga.give_up()
        runtime.decide("order", Decision.accept("harmless"), by="anna")
        assert prune(journal) == 1
    assert [case.question is not None for case in world.cases.values()] == [True, False, True, False]
    assert standing(world) == ["ship"]


def test_a_charge_whose_refund_was_rejected_is_not_made_again(world, journal):
    runtime = runtime_of(world, journal)
    world.plan[2] = "refuse"
    assert deliver(runtime, ships=False) == "escalated"
    runtime.decide("order", Decision.accept("the customer agrees"), by="anna")
    prune(journal)
    assert deliver(runtime) == "completed"
    assert standing(world) == ["charge", "ship"]


@pytest.mark.parametrize(
    ("fault", "decision"),
    [
        ("refuse", Decision.handled("refunded")),
        ("refuse", Decision.handled(steps={"pay": "refunded"})),
        ("lost/all", Decision.accept("probably refunded")),
    ],
)
def test_a_charge_that_may_have_been_refunded_is_refused_until_its_key_expires(
    world, journal, fault, decision
):
    now = 1000.0
    runtime = runtime_of(world, journal, clock=lambda: now)
    world.plan[2] = fault
    assert deliver(runtime, ships=False) == "escalated"
    world.effects[0].undone = 1
    runtime.decide("order", decision, by="anna")
    assert prune(journal) == 1

    assert_message(runtime.resume("order").call("charge", {"what": "book"}, "pay").error, "charge", "'order'")
    assert deliver(runtime) == "compensated"
    assert standing(world) == []

    prune(journal)
    now += DAY_S
    assert deliver(runtime) == "completed"
    assert standing(world) == ["charge", "ship"]


def test_a_dry_run_spends_no_key_and_clear_forgets_them(world, journal):
    deliver(runtime_of(world, journal), ships=False)
    assert prune(journal, dry_run=True) == 1
    assert journal.spent_keys("order") == {}
    prune(journal)
    assert journal.spent_keys("order") == {"order/pay": None}
    journal.clear()
    assert journal.spent_keys("order") == {}


def test_the_command_protects_a_journal_of_an_earlier_release(world, tmp_path):
    path = tmp_path / "sagas.db"
    with SqliteJournal(path) as journal:
        deliver(runtime_of(world, journal), ships=False)
        age(journal)
        journal._connection.execute("DROP TABLE spent_key")
    journals.prune(path, "1h", dry_run=False)
    with SqliteJournal(path) as journal:
        assert deliver(runtime_of(world, journal)) == "completed"
    assert standing(world) == ["charge", "ship"]


def test_a_released_journal_keeps_its_records_and_version_and_is_pruned_safely(tmp_path):
    def contents():
        with closing(sqlite3.connect(path)) as connection:
            return [connection.execute(q).fetchall() for q in ("PRAGMA user_version", "SELECT * FROM record")]

    for file in RELEASED.glob("sagas.db*"):
        shutil.copyfile(file, tmp_path / file.name)
    path = tmp_path / "sagas.db"
    before = contents()
    with SqliteJournal(path) as journal:
        assert contents() == before
        undone = {r.body["call_id"] for r in journal.read("compensated") if r.kind == "undone"}
        open_sagas = journal.open_sagas()
        prune(journal)
        assert undone
        assert journal.spent_keys("compensated") == {f"compensated/{call}": None for call in undone}
        assert [journal.spent_keys(saga) for saga in ["completed", *open_sagas]] == [{}] * (
            1 + len(open_sagas)
        )


def test_a_custom_journal_that_deletes_sagas_is_protected_by_keeping_their_spent_keys(world):
    spent = {}
    world.spent_keys = lambda saga: spent.get(saga, {})
    for ships in (False, False, True, True):
        deliver(runtime_of(world, world), ships=ships)
        spent.setdefault("order", {}).update(spent_keys_of("order", world.rows.pop("order")))
    assert [effect.undone for effect in world.effects] == [1, 1, 0, 0]
