"""An attempt that repeats a request says who repeated it."""

import asyncio
import gc
import os
import sys
import weakref
from contextlib import suppress
from typing import TypedDict
from unittest import mock

import boto3
import botocore.config
import httpx
import moto
import pytest
import requests
import stripe
import tenacity
import urllib3
from langgraph.graph import START, StateGraph
from langgraph.types import RetryPolicy
from tests.intercept.support import explored

from sagaproof import observed, write
from sagaproof._model.event import Called
from sagaproof.saga import AsyncRuntime, Runtime, SqliteJournal, tool

URL = "https://billing.test/payments"
BODY = {"customer": "cus_7", "amount": 900}
THRICE = {"stop": tenacity.stop_after_attempt(3), "reraise": True}


class Bank:
    def charge(self, amount=900):
        return f"ch_{amount}"

    def notify(self):
        pass

    async def charge_async(self, amount=900):
        return f"ch_{amount}"


BANK = observed(Bank, writes=[write("charge"), write("notify"), write("charge_async")])


def retriers(test, plan, system=BANK, **options):
    campaign = explored(test, plan, systems=[system], **options)
    assert not campaign.errors
    return [event.retried_by for event in campaign.replayed.of(Called)]


def own_loop():
    for _ in range(2):
        with suppress(OSError):
            Bank().charge()
            return


def own_loop_around_a_library():
    for _ in range(2):
        with suppress(OSError):
            tenacity.Retrying(stop=tenacity.stop_after_attempt(1), reraise=True)(Bank().charge)
            return


def decorated():
    tenacity.retry(**THRICE)(lambda: Bank().charge())()


def method_passed_to_a_library():
    tenacity.Retrying(**THRICE)(Bank().charge)


class State(TypedDict):
    amount: int


def graph_of(node):
    graph = StateGraph(State)
    graph.add_node("charge", node, retry_policy=RetryPolicy(retry_on=OSError, jitter=False))
    graph.add_edge(START, "charge")
    return graph.compile()


def graph_node():
    graph_of(lambda state: Bank().charge() and state).invoke({"amount": 1})


def runtime():
    @tool(effect="irreversible")
    def charge(*, key):
        return Bank().charge(len(key))

    Runtime([charge], journal=SqliteJournal(":memory:")).start("order-1").call("charge", {})


@pytest.mark.parametrize(
    ("saga", "retrier"),
    [
        (own_loop, ""),
        (own_loop_around_a_library, ""),
        (decorated, "framework"),
        (method_passed_to_a_library, "framework"),
        (graph_node, "framework"),
        (runtime, "framework"),
    ],
)
def test_retry_of_a_method(saga, retrier):
    assert retriers(saga, "bank.charge.1=refused") == ["", retrier]


async def own_async_loop():
    for _ in range(2):
        with suppress(OSError):
            await asyncio.wait_for(Bank().charge_async(), 5)
            return


async def decorated_async():
    @tenacity.retry(**THRICE)
    async def charge():
        await Bank().charge_async()

    await charge()


async def async_graph_node():
    async def node(state):
        await Bank().charge_async(state["amount"])

    await graph_of(node).ainvoke({"amount": 1})


async def async_runtime():
    @tool(effect="irreversible")
    async def charge(*, key):
        return await Bank().charge_async(len(key))

    saga = AsyncRuntime([charge], journal=SqliteJournal(":memory:")).start("order-1")
    await saga.call("charge", {})


@pytest.mark.parametrize(
    ("saga", "retrier"),
    [
        (own_async_loop, ""),
        (decorated_async, "framework"),
        (async_graph_node, "framework"),
        (async_runtime, "framework"),
    ],
)
def test_retry_of_an_async_method(saga, retrier):
    assert retriers(saga, "bank.charge_async.1=refused") == ["", retrier]


def rerun_as_a_whole():
    @tenacity.retry(**THRICE)
    def both():
        Bank().charge()
        Bank().notify()

    both()


def test_successful_call_is_repeated_with_the_function_around_it():
    assert retriers(rerun_as_a_whole, "bank.notify.1=503") == ["", "", "framework", "framework"]


def test_call_with_other_arguments_is_no_repetition():
    def saga():
        amounts = iter([1, 2])
        tenacity.Retrying(**THRICE)(lambda: Bank().charge(next(amounts)))

    assert retriers(saga, "bank.charge.1=503") == ["", ""]


def test_result_is_the_same_under_a_tracer():
    before = sys.gettrace()
    sys.settrace(lambda *_: None)
    try:
        found = [retriers(saga, "bank.charge.1=refused") for saga in (own_loop, decorated)]
    finally:
        sys.settrace(before)
    assert found == [["", ""], ["", "framework"]]


@pytest.mark.skipif(sys.gettrace() is not None, reason="frames are kept under a tracer")
def test_local_variables_are_released_when_their_function_returns():
    released = []

    def holder():
        connection = Bank()
        Bank().charge()
        return weakref.ref(connection)

    def saga():
        gc.disable()
        try:
            released.append(holder()() is None)
        finally:
            gc.enable()

    retriers(saga, "")
    assert set(released) == {True}


def with_requests():
    with requests.Session() as session:
        retry = urllib3.Retry(2, allowed_methods=None)
        session.mount("https://", requests.adapters.HTTPAdapter(max_retries=retry))
        session.post(URL, json=BODY, timeout=5)


def with_httpx():
    with httpx.Client(transport=httpx.HTTPTransport(retries=2)) as client:
        client.post(URL, json=BODY)


def with_default_urllib3():
    urllib3.PoolManager().request("POST", URL, json=BODY)


def with_configured_urllib3():
    urllib3.PoolManager().request("POST", URL, json=BODY, retries=5)


def with_client_passed_to_a_library():
    tenacity.Retrying(**THRICE)(requests.post, URL, json=BODY, timeout=5)


def with_own_loop_around_a_client():
    for _ in range(2):
        with suppress(urllib3.exceptions.HTTPError):
            urllib3.PoolManager().request("POST", URL, json=BODY, retries=False)
            return


@pytest.mark.parametrize(
    ("post", "retrier"),
    [
        (with_requests, "transport"),
        (with_httpx, "transport"),
        (with_default_urllib3, "sdk"),
        (with_configured_urllib3, "transport"),
        (with_client_passed_to_a_library, "framework"),
        (with_own_loop_around_a_client, ""),
    ],
)
def test_retry_of_a_request(post, retrier):
    def test(world):
        world.billing.add_customer("cus_7")
        post()

    assert retriers(test, "billing.charge.1=refused", "billing") == ["", retrier]


def test_retry_of_a_vendor_sdk():
    def charge(_environ, start_response):
        start_response("200 OK", [("content-type", "application/json")])
        return [b'{"id": "ch_1"}']

    def test():
        stripe.Charge.create(amount=900, api_key="sk_test_made_up")

    service = observed("https://api.stripe.com", writes=[write("POST /v1/charges")], app=charge)
    with mock.patch.object(stripe, "enable_telemetry", False):
        assert retriers(test, "stripe.post_charges.1=refused", service) == ["", "sdk"]


@pytest.mark.parametrize(("retries", "retrier"), [(None, "sdk"), ({"max_attempts": 4}, "transport")])
def test_retry_of_botocore(retries, retrier):
    made_up = {"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "x", "AWS_EC2_METADATA_DISABLED": "true"}
    with mock.patch.dict(os.environ, made_up), moto.mock_aws():
        sqs = boto3.Session(region_name="us-east-1").client(
            "sqs", config=botocore.config.Config(retries=retries)
        )
        queue = sqs.create_queue(QueueName="jobs")["QueueUrl"]

        def test():
            sqs.send_message(QueueUrl=queue, MessageBody="7")

        service = observed("aws", writes=[write("sqs.SendMessage", effect="irreversible")])
        assert retriers(test, "aws.sqs_SendMessage.1=lost", service) == ["", retrier]
