"""A fault outlasts the retries of an SDK, so that the user's error handling runs."""

from contextlib import suppress
from typing import ClassVar

import pytest
import stripe
from formance_sdk_python.utils import BackoffStrategy, RetryConfig
from hubspot import HubSpot
from hypothesis import settings
from tests.campaigns import explored, found, problems
from tests.dialects.support import CARD, formance
from urllib3 import Retry

from sagaproof import AgentMachine, explore

STRIPE = {"billing": "stripe"}


def with_module(**options):
    stripe.PaymentIntent.create(**CARD, **options)


def with_client(**configuration):
    client = stripe.StripeClient("sk_test_made_up", **configuration)
    return lambda **options: client.v1.payment_intents.create(CARD, options)


def paying_again(charge, key=None, **options):
    def pay():
        try:
            charge(idempotency_key=key)
        except stripe.APIConnectionError:
            charge(idempotency_key=key)

    @explore(saga=pay, dialects=STRIPE, **options)
    def test():
        pay()

    return test


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("charge", "fault"),
    [
        (with_module, "lost/3"),
        (with_client(max_network_retries=2), "lost/3"),
        (with_client(max_network_retries=5), "lost/6"),
        (with_client(max_network_retries=0), "lost"),
    ],
)
def test_the_fault_lasts_exactly_as_long_as_stripe_retries(charge, fault):
    plan = f"billing.charge.1={fault}"
    campaign = explored(paying_again(charge))

    assert problems(campaign) == {"duplicate-write"}
    assert ("applied-once", plan) in found(campaign) & found(explored(paying_again(charge), plan))
    assert not found(explored(paying_again(charge, key="order-1")))


@pytest.mark.parametrize("options", [{"faults": 1}, {"workers": 2}, {"level": "standard"}])
def test_other_searches_find_it_too(options):
    assert ("applied-once", "billing.charge.1=lost/3") in found(
        explored(paying_again(with_module, **options))
    )


def test_chosen_durations_are_kept():
    assert not found(explored(paying_again(with_module, durations=["once"])))


def test_the_async_client():
    async def pay():
        client = stripe.StripeClient(
            "sk_test_made_up", http_client=stripe.HTTPXClient(), max_network_retries=2
        )
        with suppress(stripe.APIError):
            await client.v1.payment_intents.create_async(CARD)

    @explore(saga=pay, dialects=STRIPE)
    async def test():
        await pay()

    assert found(explored(test)) == {("completed-is-complete", "billing.charge.1=503/all")}


def create_contact():
    retry = Retry(total=3, status_forcelist=[503], allowed_methods=None)
    contacts = HubSpot(access_token="pat-made-up", retry=retry).crm.contacts
    contacts.basic_api.create({"properties": {"email": "ada@example.com"}})


def post_transaction():
    posting = {"source": "world", "destination": "users:1", "amount": 100, "asset": "USD/2"}
    request = {"ledger": "main", "v2_post_transaction": {"metadata": {}, "postings": [posting]}}
    retries = RetryConfig("backoff", BackoffStrategy(500, 1000, 1.5, 20_000), retry_connection_errors=True)
    formance().create_transaction(request=request, retries=retries)


@pytest.mark.parametrize(
    ("call", "dialects", "fault"),
    [(create_contact, {"crm": "hubspot"}, "503/all"), (post_transaction, {"ledger": "formance"}, "503/all")],
)
def test_configured_retries_of_other_sdks(call, dialects, fault):
    def saga():
        with suppress(Exception):
            call()

    @explore(saga=saga, dialects=dialects, families=["outage"])
    def test():
        saga()

    assert {plan.partition("=")[2] for _, plan in found(explored(test))} == {fault}


def test_a_machine_reaches_the_error_handling_of_a_tool():
    class Cashier:
        def call(self, _tool, _args, call_id):
            try:
                with_module(idempotency_key=call_id)
            except stripe.APIConnectionError:
                with_module()

        def give_up(self):
            raise RuntimeError("gave up")

        def finish(self):
            return "completed"

    class Machine(AgentMachine):
        agent = Cashier
        tools: ClassVar = {"pay": {}}
        dialects: ClassVar = STRIPE
        options: ClassVar = {"level": "basic", "families": ["lost answer"]}
        give_up = call_after_end = repeat_call = retry_failed_call = None

    with pytest.raises(AssertionError, match=r"billing\.charge\.1=lost/all"):
        Machine.run(settings(max_examples=5, derandomize=True, database=None, stateful_step_count=3))
