"""Observed services: the user's mocks, servers and objects as backends, and what declarations mean."""

import asyncio
import itertools
import json
import os
import re
import time
import uuid
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from types import SimpleNamespace
from unittest import mock

import aiohttp
import boto3
import botocore.config
import botocore.exceptions
import httpx
import moto
import pytest
import requests
import requests_mock
import responses
import respx
import stripe
import urllib3
from tests.intercept.support import Shop, explored, findings, serving
from tests.messages import assert_any_message, assert_message, raises_message
from tests.stdlib_patches import patch_for_sagaproof

from sagaproof import observed, write
from sagaproof._report.build.scenario import build
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError

URL = "https://shop.test"
WRITES = [
    write("POST /holds", ref="data.id", undo="DELETE /holds/{id}"),
    write("POST /parcels", effect="irreversible"),
]
HOLD = {"data": {"id": "hold_1"}}
REJECTIONS = {"families": ["rejection"]}
FORGOTTEN = {"no-silent-residue shop.post_parcels.1=422", "rejected-pivot-unwinds shop.post_parcels.1=422"}

forms = pytest.mark.parametrize("fixed", [False, True], ids=["buggy", "fixed"])


def order(send, *, fixed):
    hold = send("POST", "/holds", {"sku": "mug"})["data"]["id"]
    try:
        send("POST", "/parcels", {"hold": hold})
    except Exception:
        if fixed:
            send("DELETE", f"/holds/{hold}", None)
        raise


async def order_async(send, *, fixed):
    hold = (await send("POST", "/holds", {"sku": "mug"}))["data"]["id"]
    try:
        await send("POST", "/parcels", {"hold": hold})
    except Exception:
        if fixed:
            await send("DELETE", f"/holds/{hold}", None)
        raise


def sender(client, url=URL):
    def send(method, path, body):
        response = client.request(method, url + path, json=body, timeout=5)
        response.raise_for_status()
        return response.json()

    return send


def async_sender(transport=None, url=URL):
    async def send(method, path, body):
        async with httpx.AsyncClient(transport=transport) as client:
            return (await client.request(method, url + path, json=body)).raise_for_status().json()

    return send


def aiohttp_sender(url):
    async def send(method, path, body):
        async with (
            aiohttp.ClientSession(raise_for_status=True) as session,
            session.request(method, url + path, json=body) as response,
        ):
            return await response.json(content_type=None)

    return send


# Each backend yields the function that sends a request, and one that counts the parcels it has received.


@contextmanager
def on_respx(make=lambda: sender(httpx), using="httpcore"):
    with respx.mock(base_url=URL, using=using) as router:
        router.post("/holds").respond(201, json=HOLD)
        parcels = router.post("/parcels").respond(201, json={})
        yield make(), lambda: parcels.call_count


@contextmanager
def on_responses():
    with responses.RequestsMock() as router:
        router.post(f"{URL}/holds", json=HOLD)
        parcels = router.post(f"{URL}/parcels", json={})
        yield sender(retrying_session()), lambda: parcels.call_count


@contextmanager
def on_requests_mock():
    with requests_mock.Mocker() as router:
        router.post(f"{URL}/holds", json=HOLD)
        parcels = router.post(f"{URL}/parcels", json={})
        yield sender(retrying_session()), lambda: parcels.call_count


def retrying_session():
    session = requests.Session()
    retry = urllib3.Retry(total=1, read=0, status_forcelist=[503], allowed_methods=None)
    session.mount("https://", requests.adapters.HTTPAdapter(max_retries=retry))
    return session


@contextmanager
def on_app(make):
    shop = Shop()
    yield make(shop), lambda: len(shop.parcels)


@contextmanager
def on_loopback(make):
    shop = Shop()
    with serving(shop.handle) as url, mock.patch.dict(os.environ, SHOP_URL=url):
        yield make(url), lambda: len(shop.parcels)


BACKENDS = {
    "respx": (URL, on_respx),
    "respx-using-httpx": (URL, lambda: on_respx(using="httpx")),
    "respx-async": (URL, lambda: on_respx(async_sender)),
    "responses": (URL, on_responses),
    "requests-mock": (URL, on_requests_mock),
    "wsgi": (
        URL,
        lambda: on_app(lambda shop: sender(httpx.Client(transport=httpx.WSGITransport(shop.wsgi)))),
    ),
    "asgi-async": (URL, lambda: on_app(lambda shop: async_sender(httpx.ASGITransport(shop.asgi)))),
    "loopback-requests": ("$SHOP_URL", lambda: on_loopback(lambda url: sender(requests, url))),
    "loopback-any-port": ("http://127.0.0.1", lambda: on_loopback(lambda url: sender(httpx, url))),
    "loopback-httpx-async": ("$SHOP_URL", lambda: on_loopback(lambda url: async_sender(url=url))),
    "loopback-aiohttp-async": ("$SHOP_URL", lambda: on_loopback(aiohttp_sender)),
}


def explore_order(name, plan=None, *, fixed=True, **options):
    """Explore the order on a backend; return the campaign and the parcels that the last run delivered."""
    address, backend = BACKENDS[name]
    saga = order_async if name.endswith("async") else order
    delivered = []

    def test():
        with backend() as (send, parcels):
            try:
                result = saga(send, fixed=fixed)
                if result is not None:
                    asyncio.run(result)
            finally:
                delivered.append(parcels())
            assert parcels() == 1

    shop = observed(address, name="shop", canned=True, writes=WRITES)
    return explored(test, plan, saga=saga, systems=[shop], **options), delivered[-1]


@forms
@pytest.mark.parametrize("backend", BACKENDS)
def test_a_forgotten_undo_is_found_and_its_fix_passes(backend, fixed):
    campaign, _ = explore_order(backend, fixed=fixed, **REJECTIONS)
    assert findings(campaign) == (set() if fixed else FORGOTTEN)
    assert not campaign.incomplete


@pytest.mark.parametrize("backend", BACKENDS)
def test_a_late_call_lands_while_the_mock_is_active(backend):
    campaign, delivered = explore_order(backend, "shop.post_parcels.1=late-end")
    assert "rest-is-rest shop.post_parcels.1=late-end" in findings(campaign)
    assert delivered == 1


@pytest.mark.parametrize("backend", ["responses", "requests-mock"])
def test_the_retry_of_an_adapter_runs_although_a_mock_replaces_it(backend):
    campaign, delivered = explore_order(backend, "shop.post_parcels.1=503")
    assert [len(call.arrivals) for call in campaign.replayed.calls] == [1, 2]
    assert (campaign.replayed.claim, delivered) == ("completed", 1)


@pytest.mark.parametrize("protocol", ["wsgi", "asgi"])
@forms
def test_an_app_serves_any_client(protocol, fixed):
    shop = observed(URL, app=getattr(Shop(), protocol), writes=WRITES)
    campaign = explored(
        lambda: order(sender(requests), fixed=fixed), saga=order, systems=[shop], **REJECTIONS
    )
    assert findings(campaign) == (set() if fixed else FORGOTTEN)


def test_services_on_one_host_are_distinguished_by_their_routes():
    def test():
        with serving(Shop().handle) as stock, serving(Shop().handle) as post:
            order(
                lambda m, path, body: sender(httpx, post if "parcels" in path else stock)(m, path, body),
                fixed=True,
            )

    stock = observed("http://127.0.0.1", name="stock", writes=WRITES[:1])
    post = observed("http://127.0.0.1", name="post", writes=WRITES[1:])
    campaign = explored(test, "post.post_parcels.1=outage", saga=order, systems=[stock, post])
    assert [(call.operation.full, call.ok) for call in campaign.replayed.calls] == [
        ("stock.post_holds", True),
        ("post.post_parcels", False),
        ("stock.delete_holds", True),
    ]


def test_concurrent_calls_to_a_server_give_the_same_history_in_every_run(monkeypatch):
    to_thread, calls = asyncio.to_thread, itertools.count()

    async def sometimes_quick(function, *args):
        """A task does not suspend if its thread has finished already."""
        return function(*args) if next(calls) % 5 == 0 else await to_thread(function, *args)

    patch_for_sagaproof(monkeypatch, asyncio, "to_thread", sometimes_quick)

    async def saga(send):
        async def two(sku):
            await send("POST", "/holds", {"sku": sku})
            await send("POST", "/parcels", {"sku": sku})

        await asyncio.gather(*map(two, "abc"))

    def test():
        with on_loopback(aiohttp_sender) as (send, _):
            asyncio.run(saga(send))

    campaign = explored(test, saga=saga, faults=0, systems=[observed("$SHOP_URL", writes=WRITES)])
    assert not findings(campaign)
    assert [call.first.args["sku"] for call in campaign.baseline.calls] == list("abcabc")


# References, keys and alerts ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ref", "response"),
    [
        (None, {"json": {"id": "h1"}}),
        (None, {"json": {"data": {"id": "h1"}}}),
        (None, {"json": "h1"}),
        (None, {"json": {"data": {"hold_id": "h1", "shop_id": "s1"}}}),
        ("holds.0.hold_id", {"json": {"holds": [{"hold_id": "h1"}]}}),
        ("X-Hold", {"headers": {"x-hold": "h1"}}),
        ("Location", {"headers": {"location": f"{URL}/holds/h1"}}),
        (".", {"text": "h1"}),
        ("name", {}),
        (lambda body: body["urn"].split(":")[1], {"json": {"urn": "hold:h1"}}),
    ],
)
def test_ref_binds_the_undo_to_its_write(ref, response):
    def saga():
        httpx.post(f"{URL}/holds", json={"name": "h1" if ref == "name" else "mug", "shop": "s1"})
        httpx.delete(f"{URL}/holds/h1")

    @respx.mock
    def test():
        respx.post(f"{URL}/holds").respond(201, **response)
        respx.delete(f"{URL}/holds/h1")
        saga()

    shop = observed(URL, writes=[write("POST /holds", ref=ref, undo="DELETE /holds/{id}")])
    history = explored(test, saga=saga, systems=[shop], faults=0).baseline
    assert [(effect.ref, effect.undoes) for effect in history.effects] == [("h1", None), ("h1", 0)]


@forms
def test_an_update_is_compensated_by_writing_the_old_value_back(fixed):
    def saga(send):
        send("PATCH", "/tickets/7", {"status": "pending"})
        send("PATCH", "/tickets/7", {"status": "solved"})
        try:
            send("POST", "/parcels", {})
        except httpx.HTTPError:
            if fixed:
                send("PATCH", "/tickets/7", {"status": "open"})
            raise

    @respx.mock
    def test():
        respx.route().respond(json={})
        saga(sender(httpx))

    shop = observed(URL, writes=[write("PATCH /tickets/{id}", undo="PATCH /tickets/{id}"), WRITES[1]])
    found = findings(explored(test, "shop.post_parcels.1=422", saga=saga, systems=[shop]))
    assert found == (set() if fixed else FORGOTTEN)


@pytest.mark.parametrize(
    ("undo", "compensates"),
    [
        ({"order": "o-1"}, True),
        ({}, True),
        ({"hold": "hold_1"}, True),
        ({"order": "o-2"}, False),
        ({"hold": "h2"}, False),
    ],
)
def test_an_undo_without_by_is_matched_by_reference_or_shared_arguments(undo, compensates):
    def saga(send):
        send("POST", "/holds", {"order": "o-1", "sku": "mug"})
        try:
            send("POST", "/parcels", {})
        except httpx.HTTPError:
            send("POST", "/releases", undo)
            raise

    def test():
        with on_respx() as (send, _):
            saga(send)

    shop = observed(URL, canned=True, writes=[write("POST /holds", undo="POST /releases"), WRITES[1]])
    found = findings(explored(test, "shop.post_parcels.1=422", saga=saga, systems=[shop]))
    assert (found == set()) is compensates


def pay(*, keyed, alerts=False, patient=False):
    """Charge with one retry; a request carries a new timestamp and trace id each time."""
    key = str(uuid.uuid4())
    for attempt in range(2):
        body = {
            "amount": 5,
            "sent": datetime.now(UTC).isoformat(),
            "nonce": time.time(),
            "trace": uuid.uuid4().hex,
        }
        headers = {"Idempotency-Key": key} if keyed else {}
        try:
            return httpx.post(f"{URL}/charges", json=body, headers=headers).raise_for_status().json()["id"]
        except (httpx.HTTPError, ValueError) as error:
            status = error.response.status_code if isinstance(error, httpx.HTTPStatusError) else None
            if patient and status in {400, 401, 403, 405, 422}:
                raise
            time.sleep(2 * patient)
            if attempt:
                if alerts:
                    httpx.post("https://pager.test/pages", json={"text": f"check the charge with key {key}"})
                raise
    return None


_serial = itertools.count()


def explore_payment(plan=None, options=None, **saga_options):
    @respx.mock
    def test():
        respx.post(f"{URL}/charges").mock(
            side_effect=lambda _: httpx.Response(201, json={"id": f"ch_{next(_serial)}"})
        )
        charge = pay(**saga_options)
        assert charge.startswith("ch_")

    shop = observed(URL, key="Idempotency-Key", writes=[write("POST /charges")])
    pager = observed("https://pager.test", canned=True, writes=[write("POST /pages", alert=True)])
    return explored(test, plan, saga=pay, systems=[shop, pager], **(options or {}))


@pytest.mark.parametrize("keyed", [False, True])
def test_a_declared_key_makes_a_retry_safe_despite_timestamps_and_random_ids(keyed):
    campaign = explore_payment(options={"families": ["lost answer", "silence", "slow"]}, keyed=keyed)
    assert findings(campaign) == (set() if keyed else {"applied-once shop.post_charges.1=lost"})


def test_a_key_that_was_applied_is_not_rejected_when_it_is_repeated():
    options = {"faults": 2, "families": ["lost answer", "rejection"]}
    keyed, unkeyed = (findings(explore_payment(None, options, keyed=k, patient=True)) for k in (True, False))
    assert any(found.endswith(":2=422") for found in unkeyed)
    assert not any(found.endswith(":2=422") for found in keyed)


@pytest.mark.parametrize("exclude", [{}, {"*=cancel*": "nothing cancels this task"}])
def test_an_async_saga_is_cancelled_unless_that_is_excluded(exclude):
    campaign, _ = explore_order("respx-async", families=None, exclude=exclude)
    assert any("=cancel" in found for found in findings(campaign)) is not bool(exclude)


def test_a_correct_saga_passes_with_the_default_faults():
    assert explore_payment(keyed=True, alerts=True, patient=True).status.exit_code == 0


@pytest.mark.parametrize("alerts", [False, True])
def test_an_alert_that_names_the_key_reports_an_unknown_outcome(alerts):
    found = findings(explore_payment("shop.post_charges.1=lost/all", keyed=True, alerts=alerts))
    assert found == (set() if alerts else {"no-silent-residue shop.post_charges.1=lost/all"})


def test_credentials_in_a_request_stay_out_of_the_history():
    @respx.mock
    def test():
        respx.post(f"{URL}/charges")
        httpx.post(f"{URL}/charges?api_key=made-up", json={"card": {"client_secret": "made-up"}, "amount": 5})

    history = explored(test, faults=0, systems=[observed(URL, writes=[write("POST /charges")])]).baseline
    assert history.calls[0].first.args == {
        "api_key": "<redacted>",
        "card": {"client_secret": "<redacted>"},
        "amount": 5,
    }


def test_a_key_in_a_query_stays_out_of_the_report():
    @respx.mock
    def test():
        respx.post(f"{URL}/charges")
        httpx.post(f"{URL}/charges?key=made-up-key", json={"order_key": "order-17"})
        return "compensated"

    campaign = explored(test, faults=0, systems=[observed(URL, writes=[write("POST /charges")])])
    report = build([Outcome(campaign)]).model_dump_json()
    assert "order-17" in report
    assert "made-up-key" not in report


@forms
def test_the_stripe_sdk_charges_twice_without_a_key_of_its_own(monkeypatch, fixed):
    monkeypatch.setattr(stripe, "enable_telemetry", False)

    def autopay(client):
        options = {"idempotency_key": "bill-1"} if fixed else {}
        with suppress(stripe.StripeError):
            return client.v1.charges.create({"amount": 4000}, options)
        return client.v1.charges.create({"amount": 4000}, options)

    @responses.activate
    def test():
        responses.post("https://api.stripe.com/v1/charges", json={"id": "ch_1", "object": "charge"})
        assert autopay(stripe.StripeClient("made-up", max_network_retries=0)).id == "ch_1"

    service = observed("https://api.stripe.com", key="Idempotency-Key", writes=[write("POST /v1/charges")])
    found = findings(explored(test, "stripe.post_charges.1=lost", saga=autopay, systems=[service]))
    assert found == (
        set()
        if fixed
        else {f"{check} stripe.post_charges.1=lost" for check in ("applied-once", "one-key-per-intent")}
    )


# AWS ------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def aws():
    made_up = {"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "x", "AWS_EC2_METADATA_DISABLED": "true"}
    with mock.patch.dict(os.environ, made_up), moto.mock_aws():
        session = boto3.Session(region_name="us-east-1")
        config = botocore.config.Config(retries={"total_max_attempts": 2})
        s3, sqs = session.client("s3", config=config), session.client("sqs", config=config)
        s3.create_bucket(Bucket="invoices")
        yield SimpleNamespace(s3=s3, sqs=sqs, queue=sqs.create_queue(QueueName="jobs")["QueueUrl"])


@pytest.mark.parametrize(
    ("plan", "fixed", "checks", "messages", "raised"),
    [
        (
            "aws.sqs_SendMessage.1=422",
            False,
            {"no-silent-residue", "rejected-pivot-unwinds"},
            0,
            "ClientError",
        ),
        ("aws.sqs_SendMessage.1=422", True, set(), 0, "ClientError"),
        ("aws.sqs_SendMessage.1=401", True, set(), 0, "ClientError"),
        ("aws.sqs_SendMessage.1=503", True, set(), 1, None),
        ("aws.sqs_SendMessage.1=refused/all", True, set(), 0, "EndpointConnectionError"),
        ("aws.sqs_SendMessage.1=lost", True, {"applied-once"}, 2, None),
        ("aws.s3_PutObject.1=lost", True, set(), 1, None),
        ("aws.s3_PutObject.1=late", True, set(), 1, None),
        ("aws.s3_PutObject.1=timeout/all", True, set(), 0, "ReadTimeoutError"),
    ],
)
def test_boto3_on_moto(aws, plan, fixed, checks, messages, raised):
    def publish():
        aws.s3.put_object(Bucket="invoices", Key="7.pdf", Body=b"%PDF")
        try:
            aws.sqs.send_message(QueueUrl=aws.queue, MessageBody="7.pdf")
        except botocore.exceptions.ClientError, botocore.exceptions.BotoCoreError:
            if fixed:
                aws.s3.delete_object(Bucket="invoices", Key="7.pdf")
            raise

    def take_messages():
        return aws.sqs.receive_message(QueueUrl=aws.queue, MaxNumberOfMessages=10, VisibilityTimeout=43200)

    received = []

    def test():
        try:
            publish()
        finally:
            received.append(take_messages().get("Messages", []))
        assert aws.s3.get_object(Bucket="invoices", Key="7.pdf")["Body"].read() == b"%PDF"

    writes = [
        write("s3.PutObject", undo="s3.DeleteObject"),
        write("sqs.SendMessage", effect="irreversible"),
    ]
    campaign = explored(test, plan, saga=publish, systems=[observed("aws", writes=writes)])
    assert findings(campaign) == {f"{check} {plan}" for check in checks}
    assert len(received[-1]) == messages
    assert [link.type for link in campaign.replayed.ending.errors[:1]] == ([raised] if raised else [])


# Objects --------------------------------------------------------------------------------------------------


@dataclass
class Hold:
    hold_id: uuid.UUID


class Stock:
    def __init__(self):
        self.held, self.notes = set(), []

    def hold(self, sku):
        self.held.add(hold_id := uuid.uuid4())
        return Hold(hold_id) if sku else None

    def release(self, hold_id):
        self.held.discard(hold_id)

    def count(self):
        return len(self.held)

    def note(self, text):
        self.notes.append(text)

    async def ship(self, hold_id):
        await asyncio.sleep(0)
        self.notes.append(f"shipped {hold_id}")


STOCK_WRITES = [write("hold", ref="hold_id", undo="release"), write("ship", effect="irreversible")]


async def reserve(first, second, *, fixed):
    hold = first.hold  # a reference that is older than the call
    one = hold("mug")
    try:
        assert first.count()
        await second.ship(one.hold_id)
    except Exception:
        if fixed:
            first.release(one.hold_id)
        raise


@forms
def test_the_methods_of_a_class_are_a_service(fixed):
    async def test():
        await reserve(Stock(), Stock(), fixed=fixed)

    campaign = explored(test, saga=reserve, systems=[observed(Stock, writes=STOCK_WRITES)], **REJECTIONS)
    assert findings(campaign) == {
        f"{check} stock.ship.1=422" for check in ("no-silent-residue", "rejected-pivot-unwinds") if not fixed
    }


def test_each_object_is_its_own_system_and_raises_its_own_errors():
    first, second = Stock(), Stock()

    async def test():
        await reserve(first, second, fixed=True)

    systems = [
        observed(first, name="first", writes=STOCK_WRITES),
        observed(second, name="second", writes=STOCK_WRITES, errors=lambda status: LookupError(status)),  # noqa: PLW0108
    ]
    history = explored(test, "second.ship.1=auth-expired", saga=reserve, systems=systems).replayed
    assert [(call.operation.full, call.ok) for call in history.calls] == [
        ("first.hold", True),
        ("second.ship", False),
        ("first.release", True),
    ]
    assert history.ending.errors[0][:2] == ("LookupError", "401")


def test_a_late_call_reaches_an_async_method():
    stocks = []

    async def test():
        stocks.append(Stock())
        await reserve(Stock(), stocks[-1], fixed=False)

    campaign = explored(
        test, "stock.ship.1=late-end", saga=reserve, systems=[observed(Stock, writes=STOCK_WRITES)]
    )
    assert "rest-is-rest stock.ship.1=late-end" in findings(campaign)
    assert len(stocks[-1].notes) == 1


@pytest.mark.parametrize("keyed", [False, True])
def test_a_mock_object_with_a_key_parameter(keyed):
    client = mock.Mock()
    client.payments.create.return_value.id = "pay_1"

    def saga():
        with suppress(TimeoutError):
            return client.payments.create(amount=5, request_id="r1" if keyed else None).id
        return client.payments.create(amount=5, request_id="r1" if keyed else None).id

    def test():
        assert saga() == "pay_1"

    service = observed(client, name="pay", key="request_id", writes=[write("payments.create")])
    found = findings(explored(test, "pay.payments_create.1=lost", saga=saga, systems=[service]))
    assert found == (set() if keyed else {"applied-once pay.payments_create.1=lost"})


def test_an_undeclared_method_that_changes_the_object_is_an_error():
    def saga(stock):
        stock.hold("mug")
        stock.count()
        stock.note("held")

    (error,) = explored(
        lambda: saga(Stock()), saga=saga, systems=[observed(Stock, writes=STOCK_WRITES)]
    ).errors
    assert_message(error, 'write("note")')
    assert "count" not in error


# Errors ---------------------------------------------------------------------------------------------------


def error_of(*writes, canned=True, address=URL):
    """Return the error of the fixed order, whose code swallows every exception."""

    def saga(send):
        with suppress(Exception):
            order(send, fixed=True)

    def test():
        with on_respx() as (send, _):
            saga(send)

    shop = observed(address, canned=canned, writes=writes)
    (error,) = explored(test, saga=saga, systems=[shop], **REJECTIONS).errors
    return error


def test_undeclared_writes_are_listed_with_the_lines_to_add():
    error = error_of()
    assert_message(error, f"POST {URL}/holds", f"{__file__}:")
    assert re.findall(r"add (write\(.*?\))", error) == ['write("POST /holds")', 'write("POST /parcels")']


def test_a_write_to_a_host_that_is_not_observed_suggests_the_service():
    assert_message(
        error_of(address="https://other.test"), f'observed("{URL}", writes=[write("POST /holds")])'
    )


def test_an_undeclared_undo_is_suggested_for_its_write():
    error = error_of(write("POST /holds"), WRITES[1])
    assert_message(error, 'undo="DELETE /holds/{hold_id}"', 'write("POST /holds")')


def test_an_undo_without_a_mock_needs_canned():
    assert_message(error_of(*WRITES, canned=False), "DELETE", "/holds/hold_1", "canned=True")


def test_a_ref_that_reads_nothing_names_the_fields_there_are():
    error = error_of(write("POST /holds", ref="hold.id", undo="DELETE /holds/{id}"), WRITES[1])
    assert_message(error, "ref='hold.id'", "data.id")


def test_a_by_that_names_no_field_is_an_error():
    error = error_of(write("POST /holds", undo="DELETE /holds/{id}", by="hold"), WRITES[1])
    assert_message(error, "by='hold'", "DELETE")


def test_a_declaration_that_matches_nothing_is_noted():
    def test():
        with on_respx() as (send, _):
            order(send, fixed=True)

    shop = observed(URL, writes=[*WRITES, write("POST /coupons")])
    assert_any_message(explored(test, saga=order, systems=[shop], faults=0).notes, "shop.post_coupons")


@pytest.mark.parametrize("client", ["httpx", "httpx-async", "requests", "aiohttp"])
def test_an_observed_call_is_never_forwarded_to_a_real_host(monkeypatch, client):
    """The host is allowed, and a proxy on loopback would carry the request to it."""
    proxied = []
    url = "http://shop.invalid"

    def test():
        if client in {"httpx", "requests"}:
            sender({"httpx": httpx, "requests": requests}[client], url)("POST", "/holds", {})
        else:
            asyncio.run(
                (aiohttp_sender(url) if client == "aiohttp" else async_sender(url=url))("POST", "/holds", {})
            )

    with serving(lambda *request: proxied.append(request) or (200, HOLD)) as proxy:
        monkeypatch.setenv("http_proxy", proxy)
        monkeypatch.setenv("no_proxy", "")
        campaign = explored(test, systems=[observed(url, writes=WRITES)], allow_hosts=["shop.invalid"])
    assert_message(campaign.errors[0], "POST http://shop.invalid/holds")
    assert not proxied


@pytest.mark.parametrize(
    ("declare", "named"),
    [
        (lambda: write("post /holds"), "'post /holds'"),
        (lambda: write("POST https://shop.test/holds"), "shop.test/holds"),
        (lambda: write("POST /holds/{id}/{id}"), "'POST /holds/{id}/{id}'"),
        (lambda: write("POST /a", undo="POST /b", effect="irreversible"), "irreversible"),
        (lambda: write("POST /a", by="id"), "by="),
        (lambda: write("POST /a", ref=3), "ref=3"),
        (observed, "fixture="),
        (lambda: observed("https://", writes=[]), "'https://'"),
        (lambda: observed(URL, writes=["POST /a"]), "write('POST /a')"),
        (lambda: observed(URL, writes=[write("charge")]), "'charge'"),
        (lambda: observed(Stock, writes=[write("POST /a")]), "'POST /a'"),
        (lambda: observed(URL, writes=[write("POST /a")], reads=["POST /a"]), "'POST /a'"),
        (lambda: observed(URL, name="my shop"), "name='my shop'"),
    ],
)
def test_a_bad_declaration_is_refused(declare, named):
    with raises_message(UsageError, named):
        declare()


@pytest.mark.parametrize(
    ("target", "name"),
    [
        ("https://api.stripe.com/v1", "stripe"),
        ("shop.test", "shop"),
        ("api.shop.test", "shop"),
        ("https://my-shop.test", "my_shop"),
        ("$ACME_API_URL", "acme"),
        ("http://127.0.0.1:8001", "local"),
        (Stock, "stock"),
        (json, "json"),
    ],
)
def test_the_default_name_of_a_service(target, name):
    assert observed(target).name == name
