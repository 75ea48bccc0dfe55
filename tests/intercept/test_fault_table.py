"""Each fault reaches each client as that library's own exception or response, below its retries."""

import asyncio
import http.client
import json
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import contextmanager
from typing import NamedTuple

import aiohttp
import botocore.awsrequest
import botocore.client
import botocore.exceptions
import botocore.httpsession
import httplib2
import httpx
import httpx2
import pytest
import requests
import urllib3
from tests.intercept.support import serving
from tests.messages import raises_message

from sagaproof import Plan, Refusal, System, Table, observed, operation, write
from sagaproof._api.registry import systems
from sagaproof._inject.gate import Gate
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._model.certainty import Certainty, certainty_of
from sagaproof._model.event import Called, Responded
from sagaproof._model.plan import EMPTY
from sagaproof._world.world import World
from sagaproof.errors import InternalError, UsageError
from sagaproof.saga._tools.classify import classify

BODY = b'{"amount": 300}'
HEADERS = {"content-type": "application/json"}
TIMEOUT_S = 7


def by_httpx(library, **options):
    def post(url):
        response = library.post(url, content=BODY, headers=HEADERS, timeout=TIMEOUT_S, **options)
        return response.status_code, response.headers, response.content

    return post


def by_async_httpx(library, **options):
    async def post(url):
        async with library.AsyncClient(timeout=TIMEOUT_S, **options) as client:
            response = await client.post(url, content=BODY, headers=HEADERS)
        return response.status_code, response.headers, response.content

    return lambda url: asyncio.run(post(url))


def by_requests(url):
    response = requests.post(url, data=BODY, headers=HEADERS, timeout=TIMEOUT_S)
    return response.status_code, response.headers, response.content


def by_urllib3(url, retries=False):
    with urllib3.PoolManager(retries=retries, timeout=TIMEOUT_S) as pool:
        response = pool.request("POST", url, body=BODY, headers=HEADERS)
    return response.status, response.headers, response.data


def by_urllib(url):
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, BODY, HEADERS), timeout=TIMEOUT_S)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.headers, response.read()


def by_httplib2(url):
    response, content = httplib2.Http(timeout=TIMEOUT_S).request(url, "POST", BODY, HEADERS)
    return response.status, response, content


def by_aiohttp(url):
    async def post():
        timeout = aiohttp.ClientTimeout(sock_read=TIMEOUT_S)
        async with (
            aiohttp.ClientSession(timeout=timeout) as session,
            session.post(url, data=BODY, headers=HEADERS) as response,
        ):
            return response.status, response.headers, await response.read()

    return asyncio.run(post())


def by_botocore(url):
    request = botocore.awsrequest.AWSRequest("POST", url, HEADERS, BODY).prepare()
    response = botocore.httpsession.URLLib3Session(timeout=TIMEOUT_S).send(request)
    return response.status_code, response.headers, response.content


class Client(NamedTuple):
    post: Callable
    refused: type
    timeout: type
    reset: type
    truncated: type


def httpx_errors(library):
    return library.ConnectError, library.ReadTimeout, library.ReadError, library.RemoteProtocolError


CLIENTS = {
    "httpx": Client(by_httpx(httpx), *httpx_errors(httpx)),
    "httpx-async": Client(by_async_httpx(httpx), *httpx_errors(httpx)),
    "httpx2": Client(by_httpx(httpx2), *httpx_errors(httpx2)),
    "httpx2-async": Client(by_async_httpx(httpx2), *httpx_errors(httpx2)),
    "requests": Client(
        by_requests,
        requests.ConnectionError,
        requests.ReadTimeout,
        requests.ConnectionError,
        requests.exceptions.ChunkedEncodingError,
    ),
    "urllib3": Client(
        by_urllib3,
        urllib3.exceptions.NewConnectionError,
        urllib3.exceptions.ReadTimeoutError,
        urllib3.exceptions.ProtocolError,
        urllib3.exceptions.ProtocolError,
    ),
    "urllib": Client(
        by_urllib, urllib.error.URLError, TimeoutError, ConnectionResetError, http.client.IncompleteRead
    ),
    "httplib2": Client(
        by_httplib2, ConnectionRefusedError, TimeoutError, ConnectionResetError, http.client.IncompleteRead
    ),
    "aiohttp": Client(
        by_aiohttp,
        aiohttp.ClientConnectorError,
        aiohttp.SocketTimeoutError,
        aiohttp.ClientOSError,
        aiohttp.ClientPayloadError,
    ),
    "botocore": Client(
        by_botocore,
        botocore.exceptions.EndpointConnectionError,
        botocore.exceptions.ReadTimeoutError,
        botocore.exceptions.ConnectionClosedError,
        botocore.exceptions.ConnectionClosedError,
    ),
}


class Billing(System):
    name = "billing"
    hosts = ("billing.test",)
    charges = Table()

    @operation(effect="compensable", route="POST /charges", status=201, ref="id")
    def charge(self, *, amount: int):
        charge = self.ids.next("ch")
        self.set_header("Location", f"/charges/{charge}")
        return self.charges.put(charge, {"id": charge, "amount": amount})

    @operation(effect="read", route="GET /limit")
    def limit(self, *, reason: str):
        self.set_header("X-Reason", reason)
        raise Refusal(429, "slow_down", "try later")


class Stage(NamedTuple):
    url: str
    gate: Gate
    applied: Callable[[], int]


@pytest.fixture(scope="module")
def server():
    received = []

    def handle(_method, _path, body):
        received.append(body)
        return 201, {"id": f"ch_{len(received)}", **json.loads(body)}

    with serving(handle) as url:
        yield url, received


@contextmanager
def staged(spec, plan):
    world = World(systems([spec]).values())
    gate = Gate(world, Plan.parse(plan) if plan else EMPTY)
    with Dispatcher(world.systems, lambda: gate) as dispatcher, dispatcher.observing():
        yield gate


@pytest.fixture(params=["fake", "observed"])
def stage(request, server):
    @contextmanager
    def under(fault):
        plan = fault and f"billing.charge.1={fault}"
        if request.param == "fake":
            with staged(billing := Billing(), plan) as gate:
                yield Stage("https://billing.test/charges", gate, lambda: len(billing.charges))
        else:
            url, received = server
            received.clear()
            with staged(
                observed(url, name="billing", writes=[write("POST /charges", name="charge")]), plan
            ) as gate:
                yield Stage(f"{url}/charges", gate, lambda: len(received))

    return under


@pytest.mark.parametrize("name", CLIENTS)
@pytest.mark.parametrize(
    ("fault", "seen", "applied", "applied_in_the_end"),
    [
        ("", 201, 1, 1),
        ("503", 503, 0, 0),
        ("503-html", 503, 0, 0),
        ("422", 422, 0, 0),
        ("429", 429, 0, 0),
        ("500-applied", 500, 1, 1),
        ("garbage", 200, 1, 1),
        ("slow", 201, 1, 1),
        ("duplicate", 201, 2, 2),
        ("refused", "refused", 0, 0),
        ("timeout", "timeout", 0, 0),
        ("lost", "timeout", 1, 1),
        ("late-end", "timeout", 0, 1),
        ("dropped", "reset", 0, 0),
        ("dropped-after", "reset", 1, 1),
        ("torn", "truncated", 1, 1),
    ],
)
def test_fault_table(stage, name, fault, seen, applied, applied_in_the_end):
    client = CLIENTS[name]
    with stage(fault) as (url, gate, count):
        if isinstance(seen, str):
            with pytest.raises(getattr(client, seen)) as caught:
                client.post(url)
            assert type(caught.value) is getattr(client, seen)
            assert classify(caught.value) == ("transient" if seen == "refused" else "ambiguous")
        else:
            status, headers, body = client.post(url)
            assert status == seen
            assert headers.get("retry-after") == ("2" if fault == "429" else None)
            start = b'{"id":' if status == 201 else b'{"error":'
            assert body.startswith(b"<!DOCTYPE" if fault in {"garbage", "503-html"} else start)
        assert count() == applied
        gate.deliver_late_calls()
        assert count() == applied_in_the_end
    (call,) = [event for event in gate.world.log if isinstance(event, Called)]
    assert call.args == {"amount": 300}
    assert call.site.startswith(__file__)
    if seen == "timeout":
        assert gate.world.clock.elapsed == pytest.approx(TIMEOUT_S)


FOLLOWING = {
    **{name: CLIENTS[name] for name in ("requests", "urllib", "aiohttp")},
    **{
        name: CLIENTS[name]._replace(post=by(library, follow_redirects=True))
        for library in (httpx, httpx2)
        for name, by in ((library.__name__, by_httpx), (f"{library.__name__}-async", by_async_httpx))
    },
    "urllib3": CLIENTS["urllib3"]._replace(
        post=lambda url: by_urllib3(url, retries=None), refused=urllib3.exceptions.MaxRetryError
    ),
}


@pytest.mark.parametrize("name", FOLLOWING)
@pytest.mark.parametrize("fault", ["redirect", "redirect-403"])
def test_a_client_that_follows_a_redirect_gets_the_error_of_the_result_page(stage, name, fault):
    client = FOLLOWING[name]
    with stage(fault) as (url, gate, count):
        if fault == "redirect":
            is_async_httpx = name in {"httpx-async", "httpx2-async"}
            text = "All connection attempts failed" if is_async_httpx else "refused"
            with pytest.raises(client.refused, match=text) as caught:
                client.post(url)
            assert classify(caught.value) == "ambiguous"
        else:
            assert client.post(url)[0] == 403
        assert count() == 1, "the write arrives, and the request for the result page does not"
    (told,) = [event for event in gate.world.log if isinstance(event, Responded)]
    assert certainty_of(told.learnt, told.status) is Certainty.INDEFINITE


@pytest.mark.parametrize("name", ["httpx", "httpx-async", "httpx2", "httpx2-async", "urllib3", "botocore"])
@pytest.mark.parametrize("fault", ["redirect", "redirect-403"])
def test_a_client_that_does_not_follow_a_redirect_sees_it(stage, name, fault):
    with stage(fault) as (url, _, count):
        status, headers, _ = CLIENTS[name].post(url)
        assert (status, count()) == (303, 1)
        assert headers["location"].startswith(url.removesuffix("charges"))


def test_a_write_that_is_refused_is_not_redirected():
    with staged(Billing(), "billing.charge.1=redirect"):
        response = requests.post("https://billing.test/charges", json={}, timeout=1)
    assert (response.status_code, response.history) == (400, [])


def test_a_redirect_can_last_for_several_attempts(stage):
    with stage("redirect-403/2") as (url, _, count):
        assert [by_requests(url)[0] for _ in range(3)] == [403, 403, 201]
        assert count() == 3


class Retrying(httpx.BaseTransport):
    def __init__(self):
        self.inner = httpx.HTTPTransport()

    def handle_request(self, request):
        try:
            return self.inner.handle_request(request)
        except httpx.TransportError:
            return self.inner.handle_request(request)


def retried_by_transport(url):
    return httpx.Client(transport=Retrying()).post(url, content=BODY).status_code


def retried_by_httpcore(url):
    return httpx.Client(transport=httpx.HTTPTransport(retries=1)).post(url, content=BODY).status_code


def retried_by_adapter(url):
    with requests.Session() as session:
        adapter = requests.adapters.HTTPAdapter(max_retries=urllib3.Retry(total=1, allowed_methods=None))
        session.mount(url, adapter)
        return session.post(url, data=BODY, timeout=1).status_code


def retried_by_middleware(url):
    async def retry(request, send):
        try:
            return await send(request)
        except aiohttp.ClientError:
            return await send(request)

    async def post():
        async with (
            aiohttp.ClientSession(middlewares=[retry]) as session,
            session.post(url, data=BODY, headers=HEADERS) as response,
        ):
            return response.status

    return asyncio.run(post())


@pytest.mark.parametrize(
    ("post", "fault", "applied"),
    [
        (retried_by_transport, "lost", 2),
        (retried_by_httpcore, "refused", 1),
        (retried_by_adapter, "lost", 2),
        (retried_by_middleware, "dropped-after", 2),
    ],
)
def test_each_retry_of_a_library_is_an_attempt(stage, post, fault, applied):
    with stage(fault) as (url, gate, count):
        assert post(url) == 201
        assert count() == applied
    assert [event.point.attempt for event in gate.world.log if isinstance(event, Called)] == [1, 2]


@pytest.mark.parametrize("name", CLIENTS)
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_configured_proxy_is_not_contacted(monkeypatch, name, scheme):
    for variable in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(variable, "http://proxy.invalid:3128")
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setattr(urllib.request, "_opener", None)
    with staged(Billing(), "billing.charge.2=timeout"):
        assert CLIENTS[name].post(f"{scheme}://billing.test/charges")[0] == 201
        with pytest.raises(CLIENTS[name].timeout):
            CLIENTS[name].post(f"{scheme}://billing.test/charges")


@pytest.mark.parametrize("name", CLIENTS)
def test_a_system_sets_response_headers(name):
    with staged(Billing(), ""):
        assert CLIENTS[name].post("https://billing.test/charges")[1]["location"] == "/charges/ch_1"


def test_headers_come_with_a_refusal_and_with_a_repeated_key():
    with staged(Billing(), ""), httpx.Client(base_url="https://billing.test") as client:
        refusal = client.get("/limit?reason=quota")
        assert (refusal.status_code, refusal.headers["x-reason"]) == (429, "quota")
        for _ in range(2):
            response = client.post("/charges", content=BODY, headers={"Idempotency-Key": "k"})
            assert response.headers.get_list("location") == ["/charges/ch_1"]
        with raises_message(UsageError, "'X-Reason'"):
            client.get("/limit", params={"reason": "a\r\nSet-Cookie: b"})


@pytest.mark.parametrize("make", [httpx.Client, requests.Session])
def test_cookies_of_an_observed_service_reach_the_client(server, make):
    with staged(observed(server[0], writes=[write("POST /charges")]), ""), make() as client:
        client.post(f"{server[0]}/charges", json={})
        assert client.cookies["session"] == "1"


@pytest.mark.parametrize(
    "seam",
    [
        "urllib3.HTTPConnectionPool._make_request",
        "urllib3.HTTPSConnectionPool._prepare_proxy",
        "botocore.endpoint.Endpoint._do_get_response",
        "aiohttp.BaseConnector.connect",
    ],
)
def test_a_private_method_that_has_moved_is_an_error(monkeypatch, seam):
    monkeypatch.setattr(seam, None)
    library, method = seam.partition(".")[0], seam.rpartition(".")[2]
    with (
        raises_message(InternalError, library, method, varying=r"\d+\.\d\S*"),
        staged(Billing(), ""),
    ):
        pass


def test_a_client_is_intercepted_when_it_is_imported_and_no_other_is_loaded():
    script = """
import sys
from sagaproof import explore

@explore(faults=0, systems=["crm"])
def test(world):
    import requests
    assert requests.get("https://crm.test/orders").status_code == 200

test()
print(sorted({"aiohttp", "botocore", "httpx2", "requests"} & sys.modules.keys()))
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert done.stdout == "['requests']\n", done.stderr
