"""Pruning deletes old, finished sagas and nothing that still needs attention."""

from datetime import timedelta

import pytest
from tests.messages import raises_message

from sagaproof.saga import Decision, Runtime, SagaMisuse, SqliteJournal, Superseded

MONTH = timedelta(days=30)


@pytest.fixture
def journal():
    with SqliteJournal(":memory:") as journal:
        yield journal


@pytest.fixture
def runtime(journal, world):
    return Runtime([world.tool("mail", 5)], journal=journal, desk=world)


def age(journal, days):
    journal._connection.execute("UPDATE saga SET closed_at = closed_at - ?", (days * 86400,))


def escalate(runtime, name):
    saga = runtime.start(name)
    saga.call("mail", {"what": name})
    assert saga.give_up().status == "escalated"


def test_only_old_sagas_that_need_nothing_are_deleted(journal, runtime, monkeypatch):
    monkeypatch.setattr("sagaproof.saga._journal.retention._BATCH", 2)
    for name in ("completed", "damaged", "parked"):
        runtime.start(name).finish()
    runtime.start("compensated").give_up()
    runtime.start("running")
    runtime.start("finished today")
    for name in ("open case", "settled", "settled today"):
        escalate(runtime, name)
    runtime.decide("settled", Decision.accept("harmless"), by="anna")
    journal.park(journal.claim("parked", 60), "unreadable")
    journal._connection.execute("UPDATE record SET body = 'torn' WHERE saga = 'damaged' AND number = 2")
    age(journal, 29)
    assert journal.prune(MONTH) == 0
    age(journal, 2)
    runtime.resume("finished today").finish()
    runtime.decide("settled today", Decision.accept("harmless"), by="anna")

    assert journal.prune(MONTH, dry_run=True) == 3
    assert journal.prune(MONTH) == 3

    kept = {"damaged", "parked", "running", "finished today", "open case", "settled today"}
    for query in ("SELECT saga FROM record", "SELECT id FROM saga"):
        assert {saga for (saga,) in journal._connection.execute(query)} == kept


def test_a_late_delivery_of_a_completed_saga_runs_again_with_the_same_keys(journal, runtime, world):
    for _ in range(2):
        with runtime.resume("order") as saga:
            assert saga.call("mail", {"what": "receipt"}).ok
        age(journal, 31)
        assert journal.prune(MONTH) == 1
    assert world.points == ["mail", "mail"]
    assert len(world.effects) == 1


def test_a_stale_runner_does_not_bring_a_deleted_saga_back(journal, runtime):
    stale = runtime.start("order")
    runtime.close()
    Runtime([], journal=journal).resume("order").finish()
    age(journal, 31)
    journal.prune(MONTH)
    with pytest.raises(Superseded):
        stale.give_up()
    assert journal.open_sagas() == []


@pytest.mark.parametrize("older_than", [30, None, timedelta(0), -MONTH])
def test_the_age_must_be_a_positive_timedelta(journal, older_than):
    with raises_message(SagaMisuse, "older_than="):
        journal.prune(older_than)
