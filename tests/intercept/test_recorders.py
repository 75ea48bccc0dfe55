"""botocore's Stubber, placebo and vcr.py cassettes as the backends of observed services."""

import asyncio
import gzip
import json
import urllib.request
from contextlib import contextmanager, suppress

import aiohttp
import boto3
import botocore
import botocore.config
import httpx
import placebo
import pytest
import requests
import vcr
import yaml
from botocore.exceptions import BotoCoreError, ClientError
from botocore.stub import Stubber
from tests.intercept.support import explored, findings
from tests.messages import assert_message

from sagaproof import observed, write

QUEUE_WRITES = [
    write("sqs.CreateQueue", undo="sqs.DeleteQueue", ref="QueueUrl", by="QueueUrl"),
    write("sqs.SendMessage", effect="irreversible"),
]
AWS = observed("aws", canned=True, writes=QUEUE_WRITES)
NO_RETRIES = botocore.config.Config(retries={"total_max_attempts": 1})
REJECTIONS = {"families": ["rejection"]}


@pytest.fixture(autouse=True)
def offline(monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


def new_session():
    return boto3.Session("made-up", "made-up", region_name="us-east-1")


@pytest.fixture(scope="module")
def sqs():
    return new_session().client("sqs", config=NO_RETRIES)


def announce(sqs, *, fixed):
    url = sqs.create_queue(QueueName="jobs")["QueueUrl"]
    try:
        sqs.send_message(QueueUrl=url, MessageBody="ready")
    except ClientError:
        if fixed:
            sqs.delete_queue(QueueUrl=url)
        raise


@contextmanager
def stubbed(sqs):
    with Stubber(sqs) as stubber:
        stubber.add_response("create_queue", {"QueueUrl": "jobs-url"}, {"QueueName": "jobs"})
        stubber.add_response("send_message", {}, {"QueueUrl": "jobs-url", "MessageBody": "ready"})
        yield stubber


@pytest.mark.parametrize("fixed", [False, True])
def test_stubbed_calls_get_faults(sqs, fixed):
    def test():
        with stubbed(sqs):
            announce(sqs, fixed=fixed)

    found = findings(explored(test, saga=announce, systems=[AWS], **REJECTIONS))
    assert ("no-silent-residue aws.sqs_SendMessage.1=422" in found) != fixed
    assert bool(found) != fixed


@pytest.mark.parametrize("fixed", [False, True])
def test_calls_that_placebo_plays_get_faults(tmp_path, fixed):
    session = new_session()
    pill = placebo.attach(session, data_path=str(tmp_path))
    pill.save_response("sqs", "CreateQueue", {"QueueUrl": "jobs-url"})
    pill.save_response("sqs", "SendMessage", {})
    pill.playback()
    client = session.client("sqs")

    def test():
        announce(client, fixed=fixed)

    assert bool(findings(explored(test, saga=announce, systems=[AWS], **REJECTIONS))) != fixed


def test_a_stubbed_compensation_is_found_behind_stubs_that_the_fault_skips(sqs):
    def test():
        with stubbed(sqs) as stubber:
            stubber.add_response("list_queues", {})
            stubber.add_response("delete_queue", {}, {"QueueUrl": "jobs-url"})
            announce(sqs, fixed=True)

    systems = [observed("aws", writes=QUEUE_WRITES)]
    assert not findings(explored(test, saga=announce, systems=systems, **REJECTIONS))


def test_a_call_without_a_stub_is_a_usage_error(sqs):
    def test():
        with stubbed(sqs):
            announce(sqs, fixed=True)

    campaign = explored(
        test, "aws.sqs_SendMessage.1=422", saga=announce, systems=[observed("aws", writes=QUEUE_WRITES)]
    )
    assert_message(str(campaign.errors), "sqs.DeleteQueue")


@pytest.mark.parametrize("fault", ["503", "timeout", "lost"])
@pytest.mark.parametrize("mode", ["own", "legacy", "standard"])
def test_a_retry_gets_the_response_that_was_meant_for_it(mode, fault):
    config = NO_RETRIES if mode == "own" else botocore.config.Config(retries={"mode": mode})
    client = new_session().client(
        "sqs", config=config.merge(botocore.config.Config(signature_version=botocore.UNSIGNED))
    )
    results = []

    def create(name):
        with suppress(*((ClientError, BotoCoreError) if mode == "own" else ())):
            return client.create_queue(QueueName=name)["QueueUrl"]
        return client.create_queue(QueueName=name)["QueueUrl"]

    def create_both():
        results.append((create("first"), create("second")))

    def test():
        with Stubber(client) as stubber:
            stubber.add_response("create_queue", {"QueueUrl": "first-url"})
            stubber.add_response("create_queue", {"QueueUrl": "second-url"})
            create_both()

    campaign = explored(test, f"aws.sqs_CreateQueue.1={fault}", saga=create_both, systems=[AWS])
    assert not findings(campaign)
    assert set(results) == {("first-url", "second-url")}


# Cassettes

URL = "https://shop.test"
SHOP_WRITES = [write("POST /holds", undo="DELETE /holds/{id}"), write("POST /parcels", effect="irreversible")]


def by_requests(method, path):
    response = requests.request(method, URL + path, timeout=5)
    response.raise_for_status()
    return response.json()


def by_httpx(method, path):
    return httpx.request(method, URL + path).raise_for_status().json()


def by_urllib(method, path):
    with urllib.request.urlopen(urllib.request.Request(URL + path, method=method), timeout=5) as response:
        return json.load(response)


def by_aiohttp(method, path):
    async def send():
        async with aiohttp.ClientSession(raise_for_status=True) as session:
            return await (await session.request(method, URL + path)).json()

    return asyncio.run(send())


senders = pytest.mark.parametrize("send", [by_requests, by_httpx, by_urllib, by_aiohttp])


def write_cassette(path, *, is_compressed=False):
    body = b'{"id": "h1"}'
    headers = {"Content-Type": ["application/json"]}
    if is_compressed:
        body, headers["Content-Encoding"] = gzip.compress(body), ["gzip"]
    response = {"status": {"code": 201, "message": "Created"}, "headers": headers, "body": {"string": body}}
    interactions = [
        {"request": {"method": "POST", "uri": URL + route, "body": None, "headers": {}}, "response": response}
        for route in ("/holds", "/parcels")
    ]
    path.write_text(yaml.dump({"version": 1, "interactions": interactions}))
    return path


def ship(send, *, fixed):
    hold = send("POST", "/holds")["id"]
    try:
        send("POST", "/parcels")
    except Exception:
        if fixed:
            send("DELETE", f"/holds/{hold}")
        raise


@senders
@pytest.mark.parametrize("fixed", [False, True])
def test_recorded_requests_get_faults_and_the_cassette_stays_as_it_is(tmp_path, send, fixed):
    path = write_cassette(tmp_path / "shop.yaml", is_compressed=send is by_httpx)
    before = path.read_bytes()

    def test():
        with vcr.use_cassette(str(path), record_mode="new_episodes", drop_unused_requests=True):
            ship(send, fixed=fixed)

    systems = [observed(URL, canned=True, writes=SHOP_WRITES)]
    assert bool(findings(explored(test, saga=ship, systems=systems, **REJECTIONS))) != fixed
    assert path.read_bytes() == before


@senders
def test_an_unrecorded_request_is_a_usage_error(tmp_path, send):
    path = write_cassette(tmp_path / "shop.yaml")

    def test():
        with vcr.use_cassette(str(path)):
            ship(send, fixed=True)

    campaign = explored(
        test, "shop.post_parcels.1=422", saga=ship, systems=[observed(URL, writes=SHOP_WRITES)]
    )
    assert_message(str(campaign.errors), "DELETE")


@senders
def test_a_cassette_that_is_open_already_serves_every_run_and_its_retries(tmp_path, send):
    def retrying():
        with suppress(Exception):
            return send("POST", "/parcels")
        return send("POST", "/parcels")

    def test():
        assert retrying() == {"id": "h1"}

    with vcr.use_cassette(str(write_cassette(tmp_path / "shop.yaml"))):
        campaign = explored(
            test, "shop.post_parcels.1=lost", saga=retrying, systems=[observed(URL, writes=SHOP_WRITES)]
        )
    assert findings(campaign) == {"applied-once shop.post_parcels.1=lost"}
