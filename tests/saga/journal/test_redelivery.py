"""A request that arrives after its saga was pruned is paid exactly once, at a service that remembers keys."""

import asyncio
import math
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

RELEASED = Path(__file__).parents[2] / "compat/data/journal"


@pytest.fixture(params=[":memory:", "sagas.db"])
def journal(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with SqliteJournal(request.param) as journal:
        yield journal


def tools_of(world, **charge):
    return [
        world.tool("charge", 4, **{"undo": world.undo_by_ref, **charge}),
        world.tool("hold", 3, undo=world.undo_by_ref),
        world.tool("ship", 5),
    ]


def runtime_of(world, journal, charge=None, **options):
    return Runtime(tools_of(world, **charge or {}), journal=journal, desk=world, **options)


def deliver(runtime, *, ships=True, name="order"):
    saga = runtime.resume(name)
    is_paid = saga.call("charge", {"what": "book"}, "pay").ok
    if is_paid and ships and saga.call("ship", {"what": "book"}, "ship").ok:
        return saga.finish().status
    return saga.give_up().status


def age(journal, seconds=7200):
    journal._connection.execute("UPDATE saga SET closed_at = closed_at - ?", (seconds,))


def prune(journal, **options):
    age(journal)
    return journal.prune(timedelta(hours=1), **options)


def states(journal, saga="order"):
    return {key: entry["state"] for key, entry in journal.spent_keys(saga).items()}


def forget_keys(world):
    for effect in world.effects:
        effect.key = "forgotten"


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


def test_a_completed_saga_keeps_its_keys(world, journal):
    for _ in range(2):
        assert deliver(runtime_of(world, journal)) == "completed"
        assert prune(journal) == 1
    assert [effect.key for effect in world.effects] == ["order/pay", "order/ship"]
    assert states(journal) == {"order/pay": "kept"}


@pytest.mark.parametrize("by_key", [False, True])
def test_a_second_run_that_gives_up_does_not_refund_the_shipped_order(world, journal, by_key):
    charge = {"undo": world.undo_by_key, "undo_by_key": True} if by_key else {}
    runtime = runtime_of(world, journal, charge)
    deliver(runtime)
    for _ in range(2):
        assert prune(journal) == 1
        saga = runtime.resume("order")
        assert saga.call("charge", {"what": "book"}, "pay").ok
        assert saga.call("hold", {"what": "book"}, "hold").ok
        ending = saga.give_up()
        assert standing(world) == ["charge", "ship"]
        assert ending.status == "escalated"
        assert [step.undo for step in ending.steps] == ["failed", "undone"]
        runtime.decide("order", Decision.accept("it paid for the first delivery"), by="anna")
    assert len(world.cases) == 2
    assert_message(ending.case.todo[0], "pay", "order/pay", "accept", "retry")
    assert_message(ending.case.undo_failures[0].error, "deleted")
    assert ending.case.undo_failures[0].attempts == 0


@pytest.mark.parametrize("fault", ["die-before", "die-after"])
def test_recovery_does_not_refund_the_shipped_order(world, journal, crash, fault):
    deliver(runtime_of(world, journal))
    prune(journal)
    world.plan[len(world.points) + 1] = fault
    with pytest.raises(crash):
        deliver(runtime_of(world, journal))
    journal._connection.execute("DELETE FROM spent_key")  # only the intent can tell now
    runtime = runtime_of(world, journal, {"lookup": world.look_up})
    runtime.recover()
    assert runtime.resume("order").give_up().status == "escalated"
    assert standing(world) == ["charge", "ship"]


@pytest.mark.parametrize("ships", [False, True])
def test_a_person_who_was_warned_can_have_the_charge_refunded(world, journal, ships):
    runtime = runtime_of(world, journal)
    deliver(runtime)
    prune(journal)
    saga = runtime.resume("order")
    saga.call("charge", {"what": "book"}, "pay")
    if ships:
        saga.call("ship", {"what": "book"}, "ship")
    assert "deleted" in saga.give_up().case.todo[0]
    runtime.decide("order", Decision.retry("the book came back", anyway=ships), by="anna")
    assert standing(world) == ["ship"]
    prune(journal)
    assert states(journal)["order/pay"] == "void"


@pytest.mark.parametrize(
    ("later", "status"), [(-3600, "escalated"), (DAY_S - 1, "escalated"), (DAY_S, "compensated")]
)
def test_the_second_charge_is_compensated_once_the_key_is_forgotten(world, journal, later, status):
    now = 10_000.0
    runtime = runtime_of(world, journal, clock=lambda: now)
    deliver(runtime)
    prune(journal)
    now += later
    if later >= DAY_S:
        forget_keys(world)
    assert deliver(runtime, ships=False) == status
    assert standing(world) == ["charge", "ship"]
    assert not world.effects[0].undone


def test_the_lifetime_of_a_key_counts_from_when_it_reached_the_service(world, journal, crash):
    now = 1000.0
    world.plan[1] = "die-before"
    with pytest.raises(crash):
        deliver(runtime_of(world, journal, clock=lambda: now))
    now += DAY_S / 2
    runtime = runtime_of(world, journal, clock=lambda: now)
    with runtime.resume("order") as saga:
        assert saga.call("charge", {"what": "book"}, "pay").ok
    prune(journal)
    now += DAY_S - 1
    assert deliver(runtime, ships=False) == "escalated"
    assert standing(world) == ["charge"]


def test_the_second_charge_of_a_service_without_keys_is_compensated(make_world, journal):
    world = make_world(keyed=False)
    runtime = runtime_of(world, journal, {"key": False})
    deliver(runtime)
    prune(journal)
    assert states(journal) == {}
    assert deliver(runtime, ships=False) == "compensated"
    assert [effect.undone for effect in world.effects] == [0, 0, 1]


def test_a_later_prune_deletes_the_kept_keys_that_have_expired(world, journal, monkeypatch):
    monkeypatch.setattr("sagaproof.saga._journal.retention._BATCH", 2)
    lifetimes = {"a": DAY_S, "b": DAY_S, "c": DAY_S, "week": 7 * DAY_S, "none": None, "inf": math.inf}
    for name, lifetime in lifetimes.items():
        assert deliver(runtime_of(world, journal, {"key_lifetime_s": lifetime}), name=name) == "completed"
    deliver(runtime_of(world, journal), ships=False, name="refunded")
    prune(journal)
    journal._connection.execute("UPDATE spent_key SET expires_at = expires_at - ?", (DAY_S,))

    def remaining():
        return {saga for (saga,) in journal._connection.execute("SELECT saga FROM spent_key")}

    prune(journal, dry_run=True)
    assert remaining() == {*lifetimes, "refunded"}
    assert prune(journal) == 0
    assert remaining() == {"week", "none", "inf", "refunded"}


def test_nothing_is_kept_of_a_completed_saga_that_is_older_than_its_keys(world, journal):
    deliver(runtime_of(world, journal))
    age(journal, DAY_S)
    assert prune(journal) == 1
    assert states(journal) == {}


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


def test_only_the_call_in_doubt_is_refused(world, journal):
    runtime = runtime_of(world, journal)
    saga = runtime.start("order")
    saga.call("charge", {"what": "book"}, "pay")
    saga.call("hold", {"what": "book"}, "hold")
    world.plan[len(world.points) + 2] = "refuse"
    saga.give_up()
    runtime.decide("order", Decision.handled("refunded"), by="anna")
    prune(journal)
    saga = runtime.start("order")
    assert saga.call("hold", {"what": "book"}, "hold").ok
    assert saga.call("ship", {"what": "apology"}, "letter").ok
    assert "deleted" in saga.call("charge", {"what": "book"}, "pay").error
    assert standing(world) == ["charge", "hold", "ship"]


def test_a_charge_is_not_in_doubt_because_another_call_was_handled(world, journal):
    runtime = runtime_of(world, journal)
    saga = runtime.start("order")
    saga.call("charge", {"what": "book"}, "pay")
    saga.call("ship", {"what": "book"}, "ship")
    world.plan[len(world.points) + 1] = "refuse"
    saga.call("ship", {"what": "receipt"}, "mail")
    assert saga.finish().status == "escalated"
    runtime.decide("order", Decision.handled(steps={"mail": "sent"}), by="anna")
    assert prune(journal) == 1
    assert deliver(runtime) == "completed"
    assert standing(world) == ["charge", "ship"]


def test_a_key_in_doubt_is_refused_in_each_run_and_by_a_clock_that_is_behind(world, journal):
    now = 10_000.0
    runtime = runtime_of(world, journal, clock=lambda: now)
    for _ in range(2):
        now += DAY_S
        world.plan[len(world.points) + 2] = "refuse"
        assert deliver(runtime, ships=False) == "escalated"
        runtime.decide("order", Decision.handled("refunded"), by="anna")
        prune(journal)
    now -= 3600
    assert "deleted" in runtime.start("order").call("charge", {"what": "book"}, "pay").error
    assert len(world.effects) == 2


def test_a_dry_run_spends_no_key_and_clear_forgets_them(world, journal):
    deliver(runtime_of(world, journal), ships=False)
    assert prune(journal, dry_run=True) == 1
    assert journal.spent_keys("order") == {}
    prune(journal)
    assert states(journal) == {"order/pay": "void"}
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
        assert states(journal, "compensated") == {f"compensated/{call}": "void" for call in undone}
        assert not any(journal.spent_keys(saga) for saga in open_sagas)
        # These records do not say how long a key lives, so no prune may drop it.
        kept = journal.spent_keys("completed").values()
        assert {(entry["state"], entry["keep_s"]) for entry in kept} == {("kept", None)}


def test_a_custom_journal_that_deletes_sagas_is_protected_by_keeping_their_spent_keys(world):
    spent = {}
    world.spent_keys = lambda saga: spent.get(saga, {})
    for ships in (False, False, True, True, False):
        deliver(runtime_of(world, world), ships=ships)
        spent.setdefault("order", {}).update(spent_keys_of("order", world.rows.pop("order")))
    assert [effect.undone for effect in world.effects] == [1, 1, 0, 0]


@pytest.mark.parametrize(("later", "status"), [(DAY_S - 1, "escalated"), (DAY_S, "compensated")])
def test_the_keys_of_an_earlier_release_count_from_the_last_call_of_their_saga(world, later, status):
    now = 1000.0
    with runtime_of(world, world, clock=lambda: now).start("order") as saga:
        saga.call("charge", {"what": "book"}, "pay")
        now += 600
        saga.call("ship", {"what": "book"}, "ship")
    records = world.rows.pop("order")
    for record in records:
        record.body.pop("key_lifetime_s" if record.kind == "intent" else "at", None)
    world.spent_keys = lambda saga: spent_keys_of(saga, records)
    now += later
    if later >= DAY_S:
        forget_keys(world)
    assert deliver(runtime_of(world, world, clock=lambda: now), ships=False) == status
    assert standing(world) == ["charge", "ship"]
