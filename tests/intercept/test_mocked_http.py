"""A mocked HTTP client keeps its hooks, and a failed attempt uses up its streams."""

import asyncio
import io
import urllib.error
import urllib.request
from functools import partial
from unittest import mock

import aiohttp
import httpx
import pytest
import requests
from tests.intercept.support import explored, findings

from sagaproof import observed, write

URL = "https://shop.test/orders"
SHOP = observed("https://shop.test", writes=[write("POST /orders", name="order")])


def under(fault, patched, function, service=SHOP):
    """Return what a function returns under a fault, or the class that it raises."""
    endings = []

    def saga():
        try:
            result = function()
            endings.append(asyncio.run(result) if asyncio.iscoroutine(result) else result)
        except Exception as error:
            endings.append(type(error))
            raise

    def test():
        with mock.patch(patched):
            saga()

    campaign = explored(test, f"{service.name}.order.1={fault}", saga=saga, systems=[service])
    assert not campaign.errors
    return next(one for one in reversed(endings) if not isinstance(one, mock.NonCallableMock))


def check(response, **_options):
    response.raise_for_status()


async def check_async(response):
    await asyncio.sleep(0)
    response.raise_for_status()


async def by_aiohttp(of_session, of_call):
    async with aiohttp.ClientSession(raise_for_status=of_session) as session:  # noqa: SIM117
        async with session.post(URL, raise_for_status=of_call) as response:
            return response.status


@pytest.mark.parametrize(
    ("of_session", "of_call", "raises"),
    [
        (True, None, True),
        (False, True, True),
        (check_async, None, True),
        (True, False, False),
        (False, None, False),
    ],
)
def test_aiohttp_raises_if_it_is_told_to(of_session, of_call, raises):
    ending = under("503-html", "aiohttp.ClientSession.post", partial(by_aiohttp, of_session, of_call))
    assert ending == (aiohttp.ClientResponseError if raises else 503)


def test_a_method_that_is_declared_by_its_name_stays_one():
    service = observed("mock:aiohttp", writes=[write("ClientSession.post", name="order")])
    call = partial(by_aiohttp, of_session=True, of_call=None)
    assert under("503", "aiohttp.ClientSession.post", call, service) is aiohttp.ClientResponseError


@pytest.mark.parametrize(
    "call",
    [
        lambda: urllib.request.urlopen(URL, b"{}", 5),
        lambda: urllib.request.urlopen(urllib.request.Request(URL, b"{}"), timeout=5),
    ],
    ids=["url", "request"],
)
def test_a_mock_of_urlopen_fails_like_urllib(call):
    assert under("503", "urllib.request.urlopen", call) is urllib.error.HTTPError


def test_a_plain_mock_whose_result_is_entered_fails_like_aiohttp():
    async def order(session):
        async with session.post(URL) as response:
            return response.status

    assert under("503", "requests.head", partial(order, mock.MagicMock())) == 503


def by_httpx():
    with httpx.Client(event_hooks={"response": [check]}, transport=httpx.BaseTransport()) as client:
        return client.post(URL)


async def by_async_httpx():
    client = httpx.AsyncClient(event_hooks={"response": [check_async]}, transport=httpx.AsyncBaseTransport())
    return await client.post(URL)


class Shop:
    def __init__(self):
        self.plain, self._session = requests.Session(), requests.Session()
        self._session.hooks["response"].append(check)

    @property
    def session(self):
        return self._session

    def order(self):
        return self.session.post(URL)

    def order_plainly(self):
        return self.plain.post(URL).status_code


@pytest.mark.parametrize(
    ("patched", "function", "ending"),
    [
        ("httpx.Client.post", by_httpx, httpx.HTTPStatusError),
        ("httpx.Client", by_httpx, httpx.HTTPStatusError),
        ("httpx.AsyncClient.post", by_async_httpx, httpx.HTTPStatusError),
        ("requests.Session.post", Shop().order, requests.HTTPError),
        ("requests.Session.post", Shop().order_plainly, 503),
        (
            "requests.post",
            lambda: requests.post(URL, hooks={"response": check}, timeout=5),
            requests.HTTPError,
        ),
    ],
)
def test_the_hooks_of_the_client_that_is_called_get_the_response(patched, function, ending):
    assert under("503", patched, function) == ending


@pytest.mark.parametrize(
    ("library", "argument", "fault", "left"),
    [
        (requests, "files", "refused", b""),
        (requests, "data", "refused", b"scan"),
        (requests, "data", "timeout", b""),
        (httpx, "content", "lost", b""),
    ],
)
def test_a_failed_attempt_reads_what_the_client_would(library, argument, fault, left):
    def upload():
        stream = (chunk for chunk in [b"scan"]) if argument == "content" else io.BytesIO(b"scan")
        try:
            return library.post(
                URL, **{argument: {"scan": ("a.pdf", stream)} if argument == "files" else stream}
            )
        except OSError, httpx.TransportError:
            return b"".join(stream)

    assert under(fault, f"{library.__name__}.post", upload) == left


@pytest.mark.parametrize(
    ("library", "rewinds", "is_wrong"), [(requests, 0, 1), (requests, 1, 0), (httpx, 0, 0)]
)
def test_a_retry_with_a_used_file_is_found_unless_the_client_rewinds_it(library, rewinds, is_wrong):
    def upload(stream):
        while library.post(URL, files={"scan": stream}, timeout=5).status_code == 503:
            if rewinds:
                stream.seek(0)

    def test():
        with mock.patch.object(library, "post"):
            upload(io.BytesIO(b"scan"))

    assert bool(findings(explored(test, "shop.order.1=503", saga=upload, systems=[SHOP]))) == is_wrong


@pytest.mark.parametrize(("url", "host"), [(URL, "shop.test"), ("/orders", "session.invalid")])
@pytest.mark.parametrize(("fault", "ending"), [("500-applied", 500), ("refused", requests.ConnectionError)])
def test_any_mock_fails_like_http_although_its_caller_imports_no_client(url, host, fault, ending):
    names = {"__name__": "no_such_module"}
    exec("def order(session, url): return session.post(url).status_code", names)
    order = names["order"]
    order.__code__ = order.__code__.replace(co_filename="shop.py")
    service = observed(f"https://{host}", writes=[write("POST /orders", name="order")])
    assert under(fault, "requests.get", lambda: order(mock.Mock(), url), service) == ending


def test_observing_a_mocked_response_adds_no_status_to_it():
    responses = []

    def saga():
        responses.append(requests.post(URL, timeout=5))

    def test():
        with mock.patch("requests.post"):
            saga()

    explored(test, "shop.order.1=lost", saga=saga, systems=[SHOP])
    assert responses
    assert all({"status", "status_code"}.isdisjoint(dir(response)) for response in responses)
