"""A call without a fault gets the same response whether or not its service is observed."""

import asyncio
import gzip
import socketserver
import threading
import urllib.request
from contextlib import closing, contextmanager

import aiohttp
import httplib2
import httpx
import httpx2
import pytest
import requests
import requests_mock
import responses
import urllib3
from tests.intercept.test_fault_table import staged

from sagaproof import observed, write
from sagaproof._model.event import Called

URL = "https://notes.test"
PACKED = gzip.compress("größe".encode(), mtime=0)
PAGES = {
    "/packed": b"HTTP/1.1 200 Fine\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n%b"
    % (len(PACKED), PACKED),
    "/chunked": b"HTTP/1.1 201 Made\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    "/old": b"HTTP/1.0 200 OK\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n\r\nuntil the end",
    "/moved": b"HTTP/1.0 302 Found\r\nLocation: /old\r\nContent-Length: 0\r\n\r\n",
}


def assert_unchanged(url, look):
    plain = look()
    with staged(observed(url, name="notes", writes=[write("POST /notes")]), "") as gate:
        assert look() == plain
    assert any(isinstance(event, Called) for event in gate.world.log)


@pytest.fixture(scope="module")
def url():
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            method, path, *_ = b"".join(iter(self.rfile.readline, b"\r\n")).decode().split()
            head, blank, body = PAGES[path].partition(b"\r\n\r\n")
            self.wfile.write(head + blank + (b"" if method == "HEAD" else body))

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.002,), daemon=True)
        thread.start()
        yield f"http://127.0.0.1:{server.server_address[1]}"
        server.shutdown()
        thread.join()


def by_requests(method, url):
    with requests.Session() as session, session.request(method, url, stream=True) as got:
        cookies = dict(got.cookies), dict(session.cookies)
        return got.url, len(got.history), got.reason, got.encoding, got.headers, cookies, got.raw.read()


def by_requests_text(method, url):
    return requests.request(method, url, timeout=5).text


def by_httpx(method, url, library=httpx):
    got = library.request(method, url, follow_redirects=True, verify=False)
    assert got.elapsed is not None
    return got.url, got.reason_phrase, got.http_version, got.headers.raw, sorted(got.extensions), got.text


def by_httpx2(method, url):
    return by_httpx(method, url, httpx2)


def by_async_httpx(method, url):
    async def look():
        async with httpx.AsyncClient(verify=False) as client, client.stream(method, url) as got:
            return got.headers.raw, b"".join([chunk async for chunk in got.aiter_raw()])

    return asyncio.run(look())


def by_urllib3(method, url):
    with urllib3.PoolManager() as pool:
        got = pool.request(method, url)
        return got.url, got.reason, got.version, got.version_string, got.headers, got.data


def by_urllib(method, url):
    with urllib.request.urlopen(urllib.request.Request(url, method=method)) as got:
        return got.url, got.reason, got.version, got.getheaders(), got.read()


def by_httplib2(method, url):
    with closing(httplib2.Http(proxy_info=None)) as client:
        got, content = client.request(url, method)
        return got, got.reason, got.version, got.previous, content


def by_aiohttp(method, url):
    async def look():
        async with aiohttp.request(method, url) as got:
            return got.url, got.reason, got.version, got.raw_headers, got.cookies, await got.read()

    return asyncio.run(look())


@pytest.mark.parametrize("method", ["GET", "HEAD"])
@pytest.mark.parametrize(
    "by",
    [
        by_requests,
        by_requests_text,
        by_httpx,
        by_httpx2,
        by_async_httpx,
        by_urllib3,
        by_urllib,
        by_httplib2,
        by_aiohttp,
    ],
)
def test_the_response_of_a_server(url, by, method):
    assert_unchanged(url, lambda: [by(method, url + path) for path in PAGES])


@contextmanager
def with_requests_mock():
    with requests_mock.Mocker() as mocker:
        mocker.get(f"{URL}/old", json={"a": 1}, reason="Fine", cookies={"a": "1"})
        mocker.get(f"{URL}/packed", content=PACKED, headers={"Content-Encoding": "gzip"})
        mocker.get(f"{URL}/moved", status_code=302, headers={"Location": "/old"})
        yield


@contextmanager
def with_responses():
    with responses.RequestsMock() as mocker:
        mocker.get(f"{URL}/old", body="größe", headers={"Set-Cookie": "a=1"})
        mocker.get(f"{URL}/packed", body=PACKED, headers={"Content-Encoding": "gzip"})
        mocker.get(f"{URL}/moved", status=302, headers={"Location": "/old"})
        yield


@pytest.mark.parametrize("by", [by_requests, by_requests_text])
@pytest.mark.parametrize("mocked", [with_requests_mock, with_responses])
def test_the_response_of_a_mock_of_requests(mocked, by):
    with mocked():
        assert_unchanged(URL, lambda: [by("GET", URL + path) for path in ("/old", "/packed", "/moved")])


def test_the_caller_gets_the_very_object_of_an_adapter():
    made = requests.Response()
    made.status_code, made._content = 200, b"ok"

    class Adapter(requests.adapters.BaseAdapter):
        def send(self, *_args, **_options):
            return made

    session = requests.Session()
    session.mount(URL, Adapter())
    assert_unchanged(URL, lambda: (session.get(URL), made.text))


def test_the_caller_gets_the_very_object_of_a_transport():
    made = httpx.Response(200, text="ok", extensions={"region": "north"})
    with httpx.Client(transport=httpx.MockTransport(lambda _: made)) as client:
        assert_unchanged(URL, lambda: (client.get(URL), dict(made.extensions), made.headers.raw))


def test_a_mocker_on_one_session_gets_faults():
    service = observed(URL, writes=[write("POST /notes")])
    with requests.Session() as session, requests_mock.Mocker(session=session) as mocker:
        mocker.post(f"{URL}/notes", status_code=201)
        with staged(service, "notes.post_notes.1=503"):
            assert [session.post(f"{URL}/notes").status_code for _ in range(2)] == [503, 201]
        assert mocker.call_count == 1
