"""`saga=` is a Celery task: its retries, acknowledgements and redeliveries, without a broker."""

import sqlite3
import subprocess
import sys
import time
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from unittest import mock

import celery
import httpx
import kombu
import pytest
from celery.exceptions import Ignore, Reject
from fastapi import FastAPI
from fastapi.testclient import TestClient
from tests.campaigns import error_of, explored, found, problems, text_of
from tests.messages import assert_any_message, assert_message

from sagaproof import database, explore

CRASH, AGAIN, LOST = "billing.charge.1=crash-after", "request.end.1=redelivered", "billing.charge.1=lost"
DUPLICATES = {("applied-once", plan) for plan in (LOST, AGAIN)}
RETRYING = {"bind": True, "autoretry_for": (httpx.HTTPError,), "retry_backoff": True}
CALLS = {
    "delay": lambda task: task.delay(900).get(),
    "apply_async": lambda task: task.apply_async(kwargs={"amount": 900}, countdown=5).get(),
    "signature": lambda task: task.s(900).delay().get(),
    "apply": lambda task: task.apply((900,)).get(),
    "call": lambda task: task(900),
    "run": lambda task: task.run(900),
}


@pytest.fixture
def app():
    with celery.Celery("shop", broker="memory://", set_as_current=False, fixups=[]) as app:
        app.conf.task_reject_on_worker_lost = True
        yield app


@pytest.fixture(params=[False, True], ids=["queued", "eager"])
def any_app(request, app):
    app.conf.task_always_eager = request.param
    return app


def charge(amount=900, key=None):
    headers = {"Idempotency-Key": key} if key else {}
    body = {"customer": "cus_7", "amount": amount}
    httpx.post("https://billing.test/payments", json=body, headers=headers, timeout=5).raise_for_status()


def paying(app, *, keyed=True, seen=None, **options):
    """A task that charges. `seen` receives the request of each delivery."""

    @app.task(shared=False, **{**RETRYING, "acks_late": True, **options})
    def pay(self, amount):
        if seen is not None:
            seen.append(self.request)
        charge(amount, self.request.id if keyed else None)
        return {"paid": amount}

    return pay


def enqueuing(task, call=lambda task: task.delay(900), **options):
    @explore(saga=task, **{"systems": ["billing"], "redeliver": True, **options})
    def test(world):
        world.billing.add_customer("cus_7")
        call(task)

    return test


def replayed(task, plan, seen, call=lambda task: task.delay(900), **options):
    """Replay a plan, and leave in `seen` only what the run under that plan added."""
    runs = []

    def recording(task):
        seen.clear()
        try:
            call(task)
        finally:
            runs.append(list(seen))

    history = explored(enqueuing(task, recording, **options), plan).replayed
    seen[:] = max(runs, key=len)
    return history


@pytest.mark.sampled(3)
@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize("keyed", [False, True], ids=["buggy", "fixed"])
def test_every_way_to_call_a_task_is_retried_and_redelivered(any_app, how, keyed):
    def call(task):
        assert CALLS[how](task) == {"paid": 900}

    test = enqueuing(paying(any_app, keyed=keyed), call, faults=1)
    if keyed:
        assert found(explored(test)) == set()
    else:
        assert found(explored(test)) >= DUPLICATES
        assert ("applied-once", CRASH) in found(explored(test, CRASH))


def test_the_fixed_task_passes_basic(app):
    assert found(explored(enqueuing(paying(app)))) == set()


def test_without_redeliver_there_are_retries_but_no_crashes(app):
    campaign = explored(enqueuing(paying(app, keyed=False, acks_late=False), redeliver=False))
    assert {plan for _, plan in found(campaign)} == {LOST}
    assert problems(campaign) == {"duplicate-write"}


def test_a_late_acknowledgement_without_a_key_charges_twice_after_a_crash(app):
    campaign = explored(enqueuing(paying(app, keyed=False, autoretry_for=())))
    assert ("applied-once", CRASH) in found(campaign)
    assert problems(campaign) == {"duplicate-write"}


@pytest.mark.parametrize("plan", [LOST, CRASH, AGAIN])
def test_a_finding_replays_from_its_plan(app, plan):
    assert ("applied-once", plan) in found(explored(enqueuing(paying(app, keyed=False)), plan))


def test_an_early_acknowledgement_loses_the_message(app):
    test = enqueuing(paying(app, acks_late=False))
    campaign, plan = explored(test), "billing.charge.1=crash-before"
    assert found(campaign) == found(explored(test, plan)) == {("completed-is-complete", plan)}
    assert problems(campaign) == {"lost-message"}
    text = text_of(campaign)
    assert "acks_late=True" in text
    assert_any_message([line for line in text.splitlines() if line.startswith("   . ")], "completed")
    assert "@ redelivery" not in text
    assert "@ restart" not in text


@pytest.mark.parametrize(
    ("options", "retries"),
    [
        ({"reject_on_worker_lost": False}, [0]),
        ({"reject_on_worker_lost": False, "acks_on_failure_or_timeout": False}, [0]),
        ({"reject_on_worker_lost": True}, [0, 0]),
        ({"reject_on_worker_lost": False, "retry_on_worker_lost": True}, [0, 1]),
        ({"reject_on_worker_lost": True, "retry_on_worker_lost": True}, [0, 1]),
        ({"reject_on_worker_lost": True, "retry_on_worker_lost": True, "max_retries": 0}, [0]),
    ],
)
def test_recovery_from_the_crash_of_a_pool_process(app, options, retries):
    seen, plan = [], "billing.charge.1=crash-before"
    task = paying(app, seen=seen, **options)

    replayed(task, plan, seen)

    assert [request.retries for request in seen] == retries
    assert problems(explored(enqueuing(task), plan)) == ({"lost-message"} if retries == [0] else set())


def test_a_crash_in_the_last_retry_is_not_retried(app):
    test = enqueuing(paying(app, retry_on_worker_lost=True, max_retries=1))
    plan = "billing.charge.1=503,billing.charge.1:2=crash-before"
    assert problems(explored(test, plan)) == {"lost-message"}


def test_a_late_acknowledgement_is_enough_without_pool_processes(app):
    app.conf.worker_pool = "threads"
    assert found(explored(enqueuing(paying(app, reject_on_worker_lost=False)))) == set()


def test_a_task_cannot_swallow_a_crash(app):
    @app.task(shared=False)
    def pay(amount):
        try:
            charge(amount, "order-1")
        except httpx.HTTPError:
            raise
        except BaseException:  # noqa: BLE001
            return

    assert problems(explored(enqueuing(pay), "billing.charge.1=crash-before")) == {"lost-message"}


def test_late_acknowledgement_may_be_set_on_the_app_after_the_test_is_decorated(app):
    test = enqueuing(paying(app, acks_late=None), faults=1)
    app.conf.task_acks_late = True
    assert found(explored(test)) == set()


def test_recover_can_enqueue_a_lost_task_again(app):
    task = paying(app, acks_late=False, max_retries=0)
    test = enqueuing(task, recover=lambda: task.apply_async((900,), task_id="order-1"))
    assert explored(test, "billing.charge.1=crash-before").replayed.claim == "completed"
    test = enqueuing(task, recover=lambda: task.delay(-1))
    assert explored(test, "billing.charge.1=crash-before").replayed.claim == "raised"


def test_the_id_and_the_retry_count_survive_a_crash(any_app):
    seen, ids = [], set()
    task = paying(any_app, seen=seen)
    for _ in range(2):
        replayed(task, "billing.charge.1=503,billing.charge.1:2=crash-before", seen)
        deliveries = [(one.retries, one.delivery_info["redelivered"]) for one in seen]
        assert deliveries == [(0, False), (1, False), (1, True)]
        ids |= {one.id for one in seen}
    assert len(ids) == 1


@pytest.mark.parametrize("how", ["delay", "apply", "call"])
def test_each_delivery_gets_its_own_arguments(any_app, how):
    seen = []

    @any_app.task(shared=False, acks_late=True)
    def pay(order):
        seen.append(order["amounts"].pop())
        charge(seen[-1], "order-1")

    calls = {"delay": pay.delay, "apply": lambda order: pay.apply((order,)), "call": pay}
    assert replayed(pay, CRASH, seen, lambda _: calls[how]({"amounts": [900]})).claim == "completed"
    assert seen == [900, 900]


def test_a_direct_call_may_pass_objects_that_cannot_be_serialized(any_app):
    @any_app.task(shared=False, acks_late=True, **RETRYING)
    def pay(self, notify, log):
        charge(key=self.request.id)
        notify()
        log.append("paid")

    def call(task):
        notify, log = mock.Mock(), []
        task(notify, log)
        assert (notify.call_count, log) == (1, ["paid"])

    assert explored(enqueuing(pay, call), "billing.charge.1=503").replayed.claim == "completed"


@pytest.mark.parametrize(
    "when",
    [lambda: {"countdown": 600}, lambda: {"eta": datetime.now(UTC) + timedelta(seconds=600)}],
    ids=["countdown", "eta"],
)
def test_a_retry_waits_in_virtual_time(any_app, when):
    times = []

    @any_app.task(shared=False, bind=True)
    def pay(self, amount):
        times.append(time.time())
        try:
            charge(amount, self.request.id)
        except httpx.HTTPError as error:
            raise self.retry(exc=error, **when()) from error

    replayed(pay, "billing.charge.1=503", times)
    assert times[1] - times[0] == pytest.approx(600, abs=1)


@pytest.mark.parametrize("propagates", [False, True])
def test_a_task_that_runs_out_of_retries_has_failed(any_app, propagates):
    any_app.conf.task_eager_propagates = propagates
    failures = []
    task = paying(any_app, max_retries=1, on_failure=lambda self, *_: failures.append(self.request.retries))
    history = replayed(task, "billing.charge.1=503,billing.charge.1:2=503", failures)
    assert (history.claim, history.ending.errors[0].type, failures) == ("raised", "HTTPStatusError", [1])


def test_claim_gets_the_return_value(app):
    results = []
    test = enqueuing(paying(app), claim=lambda result: results.append(result) or True, faults=0)
    assert found(explored(test)) == set()
    assert results
    assert all(result == {"paid": 900} for result in results)


@pytest.mark.parametrize(
    ("error", "acks_late", "claim", "deliveries"),
    [
        (Reject(requeue=True), True, "completed", 2),
        (Reject(requeue=True), False, "raised", 1),
        (Reject(requeue=False), True, "raised", 1),
        (Ignore(), True, "completed", 1),
    ],
)
def test_a_task_may_reject_or_ignore_its_message(app, error, acks_late, claim, deliveries):
    seen = []

    @app.task(shared=False, acks_late=acks_late)
    def pay(amount):
        seen.append(amount)
        try:
            charge(amount, "order-1")
        except httpx.HTTPError:
            raise error from None

    assert (replayed(pay, "billing.charge.1=503", seen).claim, len(seen)) == (claim, deliveries)


def test_a_shared_task_is_that_of_the_current_app(app):
    @celery.shared_task(name="tests.shared_pay", acks_late=True)
    def pay(amount):
        charge(amount)

    test, before = enqueuing(pay, faults=0), celery.current_app._get_current_object()
    app.set_current()
    try:
        assert found(explored(test)) == {("applied-once", AGAIN)}
    finally:
        before.set_current()


@pytest.mark.parametrize("by_class", [False, True])
@pytest.mark.parametrize("how", ["delay", "call"])
def test_a_class_based_task_with_its_own_call(app, by_class, how):
    seen = []

    class Pay(celery.Task):
        name, acks_late, autoretry_for = "pay", True, (httpx.HTTPError,)

        def __call__(self, *args, **kwargs):
            seen.append(self.request.retries)
            return super().__call__(*args, **kwargs)

        def run(self, amount):
            charge(amount, self.request.id)

    task = app.register_task(Pay())
    history = replayed(Pay if by_class else task, LOST, seen, lambda _: CALLS[how](task))
    assert (history.claim, len(history.effects), seen) == ("completed", 1, [0, 1])


def test_a_class_that_is_not_registered_is_an_error():
    class Pay(celery.Task):
        name = "pay"

    assert_message(error_of(enqueuing(Pay)), "saga=", "Pay")


def test_an_async_task_is_an_error(app):
    @app.task(shared=False)
    async def pay(amount):
        charge(amount)

    assert_message(error_of(enqueuing(pay)), "async def")


def test_a_task_that_is_never_called_is_an_error(app):
    assert_message(error_of(enqueuing(paying(app, name="pay"), lambda _: None)), "pay")


def test_a_web_handler_may_enqueue_the_task(app):
    task, web = paying(app, keyed=False), FastAPI()

    @web.post("/orders", status_code=202)
    def order():
        return task.delay(900).id

    def call(_):
        assert TestClient(web).post("/orders").status_code == 202

    assert found(explored(enqueuing(task, call, faults=1))) >= DUPLICATES


def with_follow_up(app):
    @app.task(shared=False, name="follow_up")
    def follow_up():
        charge(100)

    @app.task(shared=False, acks_late=True)
    def pay(amount):
        charge(amount, "order-1")
        with suppress(Exception):
            follow_up.delay()

    return pay


def test_another_task_is_a_part_of_the_saga_if_the_app_is_eager(app):
    app.conf.task_always_eager = True
    assert found(explored(enqueuing(with_follow_up(app), faults=0))) == {("applied-once", AGAIN)}


def test_another_task_is_an_error_if_it_needs_a_broker(app):
    error = error_of(enqueuing(with_follow_up(app)))
    assert_message(error, "follow_up")
    assert "task_always_eager=True" in error


@pytest.mark.parametrize(
    "call",
    [
        lambda task: (task.s(900) | task.si(100)).delay(),
        lambda task: celery.chord([task.s(900)])(task.si(100)),
        lambda task: task.app.send_task("elsewhere"),
    ],
    ids=["chain", "chord", "unregistered"],
)
def test_a_workflow_that_needs_a_broker_is_an_error(app, call):
    assert_message(error_of(enqueuing(paying(app), call)), "broker")


def test_nothing_is_published_or_stored(any_app):
    any_app.conf.update(result_backend="cache+memory://", task_store_eager_result=True)

    @any_app.task(shared=False, acks_late=True, **RETRYING)
    def pay(self, amount):
        self.update_state(state="CHARGING")
        charge(amount, self.request.id)

    with (
        mock.patch.object(kombu.Connection, "_establish_connection", side_effect=AssertionError) as connect,
        mock.patch.object(kombu.Producer, "publish") as publish,
        mock.patch.object(type(any_app.backend), "set") as store,
    ):
        assert found(explored(enqueuing(pay, faults=1))) == set()
        assert (connect.call_count, publish.call_count, store.call_count) == (0, 0, 0)

        any_app.conf.task_always_eager = False
        pay.apply_async((900,), retry=False)
        pay.update_state("order-1", "CHARGING")
        assert (publish.call_count, store.call_count) == (1, 1), "Celery is restored, and the spies work"


@pytest.mark.parametrize("dedupes", [False, True], ids=["buggy", "fixed"])
def test_a_unique_row_makes_a_database_write_safe_to_repeat(app, tmp_path, dedupes):
    path = tmp_path / "shop.db"
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript("""
            CREATE TABLE handled (task TEXT PRIMARY KEY);
            CREATE TABLE accounts (name TEXT PRIMARY KEY, points INTEGER NOT NULL);
            INSERT INTO accounts VALUES ('ada', 0);
        """)

    @app.task(shared=False, bind=True, acks_late=True, autoretry_for=(sqlite3.OperationalError,))
    def reward(self, points):
        with closing(sqlite3.connect(path)) as connection, connection:
            mark = "INSERT OR IGNORE INTO handled VALUES (?)"
            if not dedupes or connection.execute(mark, [self.request.id]).rowcount:
                connection.execute("UPDATE accounts SET points = points + ?", [points])

    plans = {plan for _, plan in found(explored(enqueuing(reward, systems=["billing", database(path)])))}
    assert plans == set() if dedupes else plans >= {AGAIN, "db.commit.1=crash-after"}


def test_an_existing_test_with_fixtures_and_a_mock_runs_under_pytest(pytester):
    pytester.makepyfile("""
        import celery, httpx, pytest, respx
        from sagaproof import explore, observed, write

        app = celery.Celery("shop", broker="memory://", set_as_current=False, fixups=[])

        @app.task(bind=True, acks_late=True, reject_on_worker_lost=True, autoretry_for=(httpx.HTTPError,))
        def ship(self, keyed):
            headers = {"Idempotency-Key": self.request.id} if keyed else {}
            httpx.post("https://shop.test/parcels", json={}, headers=headers, timeout=5).raise_for_status()

        @pytest.fixture
        def parcels():
            with respx.mock(base_url="https://shop.test") as router:
                yield router.post("/parcels").respond(201, json={"id": "p1"})

        writes = [write("POST /parcels")]
        shop = observed("https://shop.test", canned=True, key="Idempotency-Key", writes=writes)

        @pytest.mark.parametrize("keyed", [False, True])
        @explore(saga=ship, redeliver=True, systems=[shop])
        def test_ship(parcels, keyed):
            ship.delay(keyed)
            assert parcels.call_count == 1
    """)
    result = pytester.runpytest_subprocess("-p", "no:asyncio", timeout=60)
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*duplicate-write*", "FAILED*test_ship?False?*"])


def test_celery_is_not_imported_for_another_saga():
    code = "import sys, sagaproof; sagaproof.explore(saga=lambda: 0); print('celery' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"


def test_a_task_that_fails_for_good_is_acknowledged_and_not_repeated(app):
    seen = []
    replayed(paying(app, seen=seen, autoretry_for=()), "billing.charge.1=503", seen)
    assert len(seen) == 1


def test_retry_of_a_task_is_attributed_to_the_framework(any_app):
    history = explored(enqueuing(paying(any_app)), LOST).replayed
    assert [attempt.called.retried_by for attempt in history.calls[0].arrivals] == ["", "framework"]
