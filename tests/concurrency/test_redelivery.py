"""`redeliver=`: the same request runs again after a success, a failure or a crash."""

import itertools
import uuid

import httpx
import pytest
from tests.campaigns import explored, found, problems, text_of
from tests.messages import raises_message

from sagaproof import explore
from sagaproof._model.event import Ended, Redelivered
from sagaproof.errors import UsageError

PAYMENTS = "https://billing.test/payments"
PAYMENT = {"customer": "cus_7", "amount": 900}


def charge(key=None, **more):
    headers = {"Idempotency-Key": key} if key else {}
    httpx.post(PAYMENTS, json=PAYMENT | more, headers=headers, timeout=5).raise_for_status()


def redelivering(handler, set_up=lambda: None, **options):
    @explore(saga=handler, systems=["billing"], **{"redeliver": True, **options})
    def test(world):
        world.billing.add_customer("cus_7")
        set_up()
        handler()

    return test


def test_it_is_opt_in():
    assert found(explored(redelivering(charge, redeliver=False))) == set()


def test_a_handler_without_a_key_charges_twice_after_a_success_or_a_crash():
    campaign = explored(redelivering(charge))
    assert ("applied-once", "request.end.1=redelivered") in found(campaign)
    crashed = explored(redelivering(charge), "billing.charge.1=crash-after")
    assert ("applied-once", "billing.charge.1=crash-after") in found(crashed)
    assert problems(campaign) == {"duplicate-write"}
    assert "@ redelivery" in text_of(campaign)


@pytest.mark.parametrize("level", ["basic", "standard", "strict"])
def test_a_key_fixes_what_redelivery_breaks(level):
    exclude = {"*=key-expired": "no key helps then"}
    keyed = found(explored(redelivering(lambda: charge("order-1"), level=level, faults=1, exclude=exclude)))
    assert not [plan for _, plan in keyed if "redelivered" in plan or "crash" in plan]


def test_a_duplicate_is_found_although_each_delivery_draws_a_new_order_number():
    state = {}
    test = redelivering(
        lambda: charge(reference=f"order {next(state['ids'])}"),
        lambda: state.update(ids=itertools.count(1)),
        faults=0,
    )
    assert found(explored(test)) == {("applied-once", "request.end.1=redelivered")}


def test_a_request_that_is_marked_as_seen_too_early_is_lost():
    seen = set()

    def handler():
        if "order-1" not in seen:
            seen.add("order-1")
            charge("order-1")

    campaign = explored(redelivering(handler, seen.clear, exclude={"*=crash*": "a failure is enough"}))
    assert found(campaign) == {("completed-is-complete", "billing.charge.1=503")}
    assert problems(campaign) == {"mishandled-redelivery"}


def test_a_passing_failure_is_always_redelivered_but_a_rejection_needs_a_compensation():
    def handler():
        charge("deposit", reference="deposit")
        charge("rest", reference="rest")

    test = redelivering(handler)
    assert found(explored(test)) == {("no-silent-residue", "billing.charge.2=422")}
    assert explored(test, "billing.charge.2=503").replayed.claim == "completed"
    lasting = explored(test, "billing.charge.2=503/all").replayed
    assert (lasting.claim, len([*lasting.of(Redelivered)])) == ("raised", 3)


def test_rejecting_the_second_delivery_of_a_completed_request_is_correct():
    done = set()

    def handler():
        if done:
            raise FileExistsError
        charge("order-1")
        done.add("order-1")

    test = redelivering(handler, done.clear)
    assert found(explored(test)) == set()
    history = explored(test, "request.end.1=redelivered").replayed
    assert (history.claim, len([*history.of(Ended)]), len([*history.of(Redelivered)])) == ("completed", 1, 1)


def test_recover_runs_after_a_crash_if_it_is_given():
    recovered = []
    test = redelivering(lambda: charge("order-1"), recover=lambda: recovered.append(charge("order-1")))
    history = explored(test, "billing.charge.1=crash-before").replayed
    assert (len(recovered), [*history.of(Redelivered)]) == (2, [])


@pytest.mark.parametrize("crash", ["simulated", "real"])
def test_a_test_without_saga_passes_a_function(crash):
    @explore(systems=["billing"], level="basic", redeliver=lambda _: charge(), crash=crash, faults=1)
    def test(world):
        world.billing.add_customer("cus_7")
        charge()

    assert problems(explored(test)) == {"duplicate-write"}


def test_an_async_handler_is_redelivered():
    async def handler():
        async with httpx.AsyncClient(timeout=5) as client:
            (await client.post(PAYMENTS, json=PAYMENT)).raise_for_status()

    @explore(saga=handler, systems=["billing"], redeliver=True)
    async def test(world):
        world.billing.add_customer("cus_7")
        await handler()

    assert ("applied-once", "request.end.1=redelivered") in found(explored(test))


@pytest.mark.parametrize(("redeliver", "named"), [(True, "saga="), ("yes", "redeliver='yes'")])
def test_bad_arguments_are_refused(redeliver, named):
    with raises_message(UsageError, named):
        explore(redeliver=redeliver)(lambda: None)


def test_another_delivery_may_generate_another_id():
    def handler():
        charge("order-7", reference=str(uuid.uuid4()))

    assert found(explored(redelivering(handler), "billing.charge.1=crash-before")) == set()


def test_another_delivery_may_not_charge_another_amount():
    amounts = []

    def handler():
        amounts.append(900 + len(amounts))
        charge("order-7", amount=amounts[-1])

    assert found(explored(redelivering(handler, amounts.clear), "billing.charge.1=crash-before")) != set()


def test_level_strict_needs_no_recovery_to_be_complete():
    def handler():
        charge("order-7")

    options = {"level": "strict", "families": ["crash"], "faults": 1}
    assert found(explored(redelivering(handler, **options))) == set()


def test_a_failure_that_the_last_delivery_ignores_is_not_blamed_on_the_redelivery():
    def handler():
        httpx.post(PAYMENTS, json=PAYMENT, headers={"Idempotency-Key": "order-7"}, timeout=5)

    plan = "billing.charge.1=crash-before,billing.charge.1:2@1=503"
    assert problems(explored(redelivering(handler), plan)) == {"ignored-failure"}
