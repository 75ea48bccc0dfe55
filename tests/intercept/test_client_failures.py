"""Each row of the client table fails like the real library does against a loopback server."""

import asyncio
import math
import smtplib
import urllib.request
from contextlib import closing
from functools import partial

import aiohttp
import aiosmtplib
import boto3
import botocore.config
import github
import httplib2
import httpx
import httpx2
import kubernetes.client
import pymongo
import pytest
import redis
import redis.asyncio
import requests
import slack_sdk
import stripe
import twilio.http.http_client
import twilio.rest
import urllib3
from django.core import mail
from slack_sdk.web.async_client import AsyncWebClient
from tests.intercept import failing_servers
from tests.intercept.failing_servers import ERROR_BODY, serving

from sagaproof._drivers.reported_outcome import _call_of
from sagaproof._intercept.failures import client_of, is_client
from sagaproof._intercept.failures.libraries import LIBRARIES
from sagaproof._wire.messages import Failure, Response, Target

TARGET = Target.call("service", "create")
JSON = [("content-type", "application/json")]


def url(port):
    return f"http://127.0.0.1:{port}"


def call_stripe(port, timeout):
    client = stripe.StripeClient(
        "sk_test_made_up",
        base_addresses={"api": url(port)},
        max_network_retries=0,
        http_client=stripe.RequestsClient(timeout=timeout),
    )
    return client.v1.customers.create()


def call_twilio(port, timeout):
    transport = twilio.http.http_client.TwilioHttpClient(timeout=timeout)
    client = twilio.rest.Client("AC1", "made-up", http_client=transport)
    client.api.base_url = url(port)
    return client.messages.create(to="+15550100", from_="+15550101", body="hello")


def call_botocore(port, timeout):
    config = botocore.config.Config(read_timeout=timeout, retries={"total_max_attempts": 1})
    client = boto3.client(
        "sqs",
        "us-east-1",
        endpoint_url=url(port),
        aws_access_key_id="made-up",
        aws_secret_access_key="made-up",
        config=config,
    )
    return client.create_queue(QueueName="orders")


def call_kubernetes(port, timeout, method="create_namespace", argument=None):
    configuration = kubernetes.client.Configuration(host=url(port))
    api = kubernetes.client.CoreV1Api(kubernetes.client.ApiClient(configuration))
    return getattr(api, method)(argument or kubernetes.client.V1Namespace(), _request_timeout=(5, timeout))


def call_github(port, timeout, *, edits=False):
    client = github.Github(
        auth=github.Auth.Token("made-up"),
        base_url=url(port),
        timeout=math.ceil(timeout),
        retry=github.GithubRetry(total=1),  # like the default, with fewer attempts
        lazy=True,
    )
    with closing(client):
        repository = client.get_repo("shop/shop")
        return repository.get_issue(1).edit(title="Late") if edits else repository.create_issue("Late")


def call_slack(port, timeout, kind=slack_sdk.WebClient):
    client = kind("xoxb-made-up", f"{url(port)}/", timeout=timeout, retry_handlers=[])
    return client.chat_postMessage(channel="C1", text="hello")


async def call_aiohttp(port, timeout):  # noqa: ASYNC109
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(timeout)) as session:
        return await session.post(url(port))


def call_httplib2(port, timeout):
    with closing(httplib2.Http(timeout=timeout, proxy_info=None)) as client:
        return client.request(url(port), "POST", b"")


def redis_options(port, timeout):
    return {"host": "127.0.0.1", "port": port, "socket_timeout": timeout, "retry": None, "protocol": 2}


def call_redis(port, timeout):
    with redis.Redis(**redis_options(port, timeout)) as client:
        return client.set("key", "value")


async def call_async_redis(port, timeout):  # noqa: ASYNC109
    async with redis.asyncio.Redis(**redis_options(port, timeout)) as client:
        return await client.set("key", "value")


def call_pymongo(port, timeout):
    options = {"socketTimeoutMS": timeout * 1000, "serverSelectionTimeoutMS": max(timeout * 1000, 1000)}
    with pymongo.MongoClient("127.0.0.1", port, retryWrites=False, **options) as client:
        return client.shop.orders.insert_one({})


def call_smtplib(port, timeout):
    with closing(smtplib.SMTP("127.0.0.1", port, "localhost", timeout)) as client:
        return client.sendmail("a@example.test", ["b@example.test"], "hello")


def call_aiosmtplib(port, timeout):
    addresses = {"sender": "a@example.test", "recipients": ["b@example.test"], "local_hostname": "localhost"}
    return aiosmtplib.send("hello", hostname="127.0.0.1", port=port, timeout=timeout, **addresses)


HTTP = failing_servers.http
CLIENTS = {
    "requests": (requests.post, HTTP, lambda port, timeout: requests.post(url(port), timeout=timeout)),
    "httpx": (httpx.post, HTTP, lambda port, timeout: httpx.post(url(port), timeout=timeout)),
    "httpx2": (httpx2.Client, HTTP, lambda port, timeout: httpx2.post(url(port), timeout=timeout)),
    "urllib": (
        urllib.request.urlopen,
        HTTP,
        lambda port, timeout: urllib.request.urlopen(url(port), b"", timeout),
    ),
    "urllib3": (urllib3, HTTP, lambda port, timeout: urllib3.request("POST", url(port), timeout=timeout)),
    "aiohttp": (aiohttp.ClientSession.post, HTTP, call_aiohttp),
    "httplib2": (httplib2.Http.request, HTTP, call_httplib2),
    "stripe": (stripe.Customer.create, HTTP, call_stripe),
    "twilio": (twilio.rest.Client, HTTP, call_twilio),
    "botocore": (boto3.client, HTTP, call_botocore),
    "kubernetes": (kubernetes.client.CoreV1Api, HTTP, call_kubernetes),
    "github": (github.Repository.Repository.create_issue, failing_servers.github, call_github),
    "slack_sdk": (slack_sdk.WebClient.chat_postMessage, HTTP, call_slack),
    "slack_sdk.async": (AsyncWebClient.chat_postMessage, HTTP, partial(call_slack, kind=AsyncWebClient)),
    "redis": (redis.Redis.set, failing_servers.redis, call_redis),
    "redis.asyncio": (redis.asyncio.Redis, failing_servers.redis, call_async_redis),
    "pymongo": (pymongo.collection.Collection.insert_one, failing_servers.mongodb, call_pymongo),
    "smtplib": (smtplib.SMTP, failing_servers.smtp, call_smtplib),
    "aiosmtplib": (aiosmtplib.send, failing_servers.smtp, call_aiosmtplib),
}
FAILURES = ["refused", "timeout", "reset", 401, 403, 422, 429, 503]
CASES = [(name, failure) for name in CLIENTS for failure in FAILURES]
CASES += [
    (name, status) for name in ("stripe", "kubernetes", "github") for status in (400, 402, 404, 409, 500)
]


@pytest.fixture(autouse=True)
def offline(monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(stripe, "enable_telemetry", False)


def outcome(failure):
    return Failure(failure) if isinstance(failure, str) else Response(failure, JSON, ERROR_BODY.encode())


def status_of(holder):
    holder = holder[0] if isinstance(holder, tuple) else holder
    names = ("status_code", "status", "http_status", "smtp_code")
    return next((getattr(holder, name) for name in names if hasattr(holder, name)), None)


def ending(call):
    """Return the class of the exception, or `returned`, and the status that the caller can read."""
    try:
        result = call()
        return "returned", status_of(asyncio.run(result) if asyncio.iscoroutine(result) else result)
    except Exception as error:  # noqa: BLE001
        assert isinstance(str(error), str)  # noqa: PT017
        return type(error), status_of(error)


@pytest.mark.parametrize(("name", "failure"), CASES)
def test_a_row_fails_like_the_real_library(name, failure):
    real, protocol, call = CLIENTS[name]
    with serving(protocol, failure) as port:
        expected = ending(
            lambda: call(port, 0.4 if failure == "timeout" else 20 if failure != "refused" else 1)
        )
    client = client_of(real)
    assert not client.assumed
    assert ending(lambda: client.fail(outcome(failure), TARGET, 7)) == expected


@pytest.mark.parametrize("name", ["redis", "pymongo", "smtplib", "aiosmtplib"])
def test_without_http_an_error_after_the_effect_is_a_lost_connection(name):
    fail = partial(client_of(CLIENTS[name][0]).fail, target=TARGET, call=7)
    assert ending(lambda: fail(outcome(500))) == ending(lambda: fail(outcome("reset")))


def call_urllib3(port, timeout, method):
    return urllib3.request(method, url(port), timeout=timeout)


# Calls whose failure depends on the HTTP method, with the client and the target that a mock of each has.
BY_METHOD = {
    f"urllib3-{method}": (
        urllib3,
        Target.http(method, "https", "service.test", None, "/"),
        partial(call_urllib3, method=method),
    )
    for method in ("DELETE", "GET", "PATCH", "PUT")
}
BY_METHOD |= {
    method: (
        kubernetes.client.CoreV1Api,
        Target.call("cluster", f"CoreV1Api.{method}"),
        partial(call_kubernetes, method=method, argument="shop"),
    )
    for method in ("delete_namespace", "read_namespace")
}


@pytest.mark.parametrize("failure", ["timeout", "reset"])
@pytest.mark.parametrize("name", BY_METHOD)
def test_a_request_that_the_library_repeats_fails_like_it(name, failure):
    real, target, call = BY_METHOD[name]
    with serving(HTTP, failure) as port:
        expected = ending(lambda: call(port, 0.1 if failure == "timeout" else 20))
    assert ending(lambda: client_of(real).fail(outcome(failure), target, 7)) == expected


@pytest.mark.parametrize("failure", ["timeout", 503])
def test_pygithub_does_not_repeat_an_edit(failure):
    with serving(failing_servers.github, failure) as port:
        expected = ending(lambda: call_github(port, 1 if failure == "timeout" else 20, edits=True))
    target = Target.call("github", "Issue.edit")
    assert ending(lambda: client_of(github.Issue.Issue).fail(outcome(failure), target, 7)) == expected


def test_every_row_is_compared_with_its_library():
    assert {client_of(real).name for real, _, _ in CLIENTS.values()} == {row.name for row in LIBRARIES}


@pytest.mark.parametrize("failure", ["timeout", 503])
@pytest.mark.parametrize("name", [name for name in CLIENTS if name not in {"urllib3", "httplib2"}])
def test_the_exception_is_linked_to_its_call(name, failure):
    with pytest.raises(Exception) as raised:  # noqa: PT011
        client_of(CLIENTS[name][0]).fail(outcome(failure), TARGET, 7).raise_for_status()
    assert _call_of(raised.value) == 7


def test_a_canned_response_has_the_form_of_the_client():
    canned = Response(200, JSON, b'{"id": "canned"}')
    assert client_of(requests.Session()).succeed(canned, TARGET).json() == {"id": "canned"}
    assert client_of(httpx).succeed(canned, TARGET).raise_for_status().json() == {"id": "canned"}
    assert client_of(urllib.request.urlopen).succeed(canned, TARGET).read() == canned.body
    assert asyncio.run(client_of(aiohttp).succeed(canned, TARGET).json()) == {"id": "canned"}
    assert client_of(stripe).succeed(canned, TARGET) == {"id": "canned"}


class Tickets(requests.Session):
    def create(self):
        return self.post("https://tickets.test/").json()


def test_a_subclass_gets_the_row_and_its_own_methods_raise():
    client = client_of(Tickets())
    assert client.fail(outcome(503), Target.call("tickets", "post"), 1).status_code == 503
    with pytest.raises(requests.HTTPError):
        client_of(Tickets.create).fail(outcome(503), Target.call("tickets", "create"), 1)


def test_django_mail_fails_like_smtplib_unless_it_is_told_to_be_silent():
    client = client_of(mail.send_mail)
    with pytest.raises(smtplib.SMTPDataError):
        client.fail(outcome(503), TARGET, 1, {"fail_silently": False})
    assert client.fail(outcome(503), TARGET, 1, {"fail_silently": True}) == 0


def test_is_client_knows_the_packages_of_the_table():
    assert all(map(is_client, ["boto3", "redis", "django.core.mail", "urllib.request"]))
    assert not any(map(is_client, ["django", "urllib.parse", "json", ""]))
