"""While a guard is active, nothing but loopback is connected to or resolved."""

import asyncio
import contextlib
import gc
import socket
import ssl
import sys
import threading
import warnings
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import aiohttp
import httpx
import pytest
import requests
import trustme
from tests.messages import raises_message

from sagaproof._intercept.network_guard import Leak, LeakGuard
from sagaproof._intercept.socket_addresses import is_loopback, normal
from sagaproof.errors import LeakError, UsageError

OUTSIDE = "192.0.2.7"  # RFC 5737: documentation, never reachable


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


@pytest.fixture
def no_dns(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let look-ups end before they reach a resolver, as if each name had one address."""

    def answer(host: object, port: object, *_args: object, **_kwargs: object) -> list[Any]:
        sys.audit("socket.getaddrinfo", host, port, 0, 0, 0)
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (OUTSIDE, port))]

    monkeypatch.setattr(socket, "getaddrinfo", answer)


def connect(address: tuple[str, int]) -> None:
    """Announce a connection as a socket does, without making it."""
    with socket.socket() as sock:
        sys.audit("socket.connect", sock, address)


def test_a_connection_to_an_address_outside_raises_and_names_host_place_and_ways_out() -> None:
    with (
        LeakGuard(),
        socket.socket() as sock,
        pytest.raises(
            LeakError, match=rf"{OUTSIDE}:443 .*test_network_guard\.py:\d+\).*rest\(.*allow_hosts="
        ),
    ):
        sock.connect((OUTSIDE, 443))


def test_a_faked_host_is_blocked_for_a_client_that_is_not_intercepted() -> None:
    with (
        LeakGuard(faked={OUTSIDE}),
        raises_message(LeakError, "observed("),
    ):
        connect((OUTSIDE, 443))
    with LeakGuard(faked={OUTSIDE}, sites={OUTSIDE: "shop.py:4"}), pytest.raises(LeakError, match="hosts="):
        connect((OUTSIDE, 443))  # httpx came by, and found nothing at that port


@pytest.mark.parametrize(
    "look_up",
    [
        lambda: socket.getaddrinfo("api.acme.test", 443),
        lambda: socket.gethostbyname("api.acme.test"),
        lambda: socket.gethostbyname_ex("api.acme.test"),
        lambda: socket.gethostbyaddr(OUTSIDE),
        lambda: socket.getnameinfo((OUTSIDE, 443), 0),
        lambda: socket.create_connection(("api.acme.test", 443)),
    ],
)
def test_no_name_outside_is_resolved(look_up: Any) -> None:
    with LeakGuard() as guard, pytest.raises(LeakError):
        look_up()
    assert [leak.host for leak in guard.leaks] in (["api.acme.test"], [OUTSIDE])


def test_a_datagram_outside_is_a_leak() -> None:
    with LeakGuard(), socket.socket(type=socket.SOCK_DGRAM) as sock, pytest.raises(LeakError):
        sock.sendto(b"metric:1|c", (OUTSIDE, 8125))


def test_a_swallowed_leak_is_remembered_once() -> None:
    with LeakGuard() as guard:
        for _ in range(3):
            with contextlib.suppress(LeakError):
                socket.getaddrinfo(b"API.acme.test.", 443)
    assert [(leak.host, leak.port) for leak in guard.leaks] == [("api.acme.test", 443)]
    assert guard.leaks[0].site.startswith(__file__)


def test_loopback_unix_sockets_and_pairs_pass(listener: socket.socket, tmp_path: Any) -> None:
    with LeakGuard() as guard:
        with socket.create_connection(listener.getsockname()):
            pass
        with socket.create_connection(("localhost", listener.getsockname()[1])):
            pass
        left, right = socket.socketpair()
        with left, right, socket.socket(socket.AF_UNIX) as unix, pytest.raises(FileNotFoundError):
            unix.connect(str(tmp_path / "none.sock"))
        socket.getaddrinfo(None, 0, flags=socket.AI_PASSIVE)
    assert guard.leaks == []


def test_the_name_of_this_machine_may_be_looked_up() -> None:
    with LeakGuard():
        sys.audit("socket.gethostbyaddr", socket.gethostname())


def test_event_loops_threads_and_servers_work_under_a_guard(listener: socket.socket) -> None:
    async def talk() -> bytes:
        server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
        async with server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            data = await reader.read()
            writer.close()
            await writer.wait_closed()
            return data

    with LeakGuard() as guard:
        assert asyncio.run(talk()) == b""
        thread = threading.Thread(target=lambda: socket.create_connection(listener.getsockname()).close())
        thread.start()
        thread.join()
    assert guard.leaks == []


@pytest.mark.usefixtures("no_dns")
def test_allowed_hosts_may_be_resolved_and_what_they_resolve_to_connected_to() -> None:
    with LeakGuard(allow_hosts=["api.acme.test", "*.Models.test"]) as guard:
        with pytest.raises(LeakError):
            connect((OUTSIDE, 443))
        for host in ("API.acme.test", "eu.models.test"):
            socket.getaddrinfo(host, 443)
        connect((OUTSIDE, 443))
        with pytest.raises(LeakError):
            socket.getaddrinfo("api.other.test", 443)
    assert [leak.host for leak in guard.leaks] == [OUTSIDE, "api.other.test"]


def test_the_resolver_is_put_back_as_it_was() -> None:
    before = socket.getaddrinfo
    with LeakGuard(allow_hosts=["api.acme.test"]):
        assert socket.getaddrinfo is not before
    assert socket.getaddrinfo is before


def test_an_allowed_host_as_bare_text_is_refused() -> None:
    with raises_message(UsageError, "['api.acme.test']"):
        LeakGuard(allow_hosts="api.acme.test")


def test_without_an_active_guard_nothing_is_watched() -> None:
    guard = LeakGuard()
    connect((OUTSIDE, 443))
    with guard:
        pass
    connect((OUTSIDE, 443))
    assert guard.leaks == []


def test_a_second_guard_is_refused_and_the_first_stays() -> None:
    with LeakGuard():
        with raises_message(UsageError, "world"):
            LeakGuard().__enter__()
        with pytest.raises(LeakError):
            connect((OUTSIDE, 443))


def test_a_guard_can_be_entered_again() -> None:
    guard = LeakGuard()
    for _ in range(2):
        with guard, pytest.raises(LeakError):
            connect((OUTSIDE, 443))


def test_an_http_client_gets_the_leak_error_itself() -> None:
    with LeakGuard() as guard, httpx.Client(verify=False) as client, pytest.raises(LeakError):
        client.get("https://api.acme.test/")
    assert guard.leaks[0].site.startswith(__file__)


def test_where_a_thread_of_a_library_resolves_the_place_comes_from_the_interceptor() -> None:
    async def fetch() -> None:
        async with httpx.AsyncClient(verify=False) as client:
            await client.get("https://api.acme.test/")

    with (
        LeakGuard(sites={"api.acme.test": "agent.py:7"}) as guard,
        pytest.raises(LeakError, match=r"agent\.py:7"),
    ):
        asyncio.run(fetch())
    assert guard.leaks == [Leak("api.acme.test", 443, "agent.py:7")]


@pytest.mark.parametrize(
    "host",
    ["", "localhost", "LOCALHOST.", "app.localhost", "127.8.8.8", "::1", "::ffff:127.0.0.1", "0.0.0.0", "::"],
)
def test_these_are_loopback(host: str) -> None:
    assert is_loopback(normal(host))


@pytest.mark.parametrize(
    "host", [OUTSIDE, "::ffff:10.0.0.1", "fe80::1%eth0", "localhost.acme.test", "mylocalhost"]
)
def test_these_are_not_loopback(host: str) -> None:
    assert not is_loopback(normal(host))


# Proxies ------------------------------------------------------------------------------------------------


def through_requests(url, proxy):
    requests.post(url, proxies={"http": proxy, "https": proxy}, timeout=5)


def through_httpx(url, proxy):
    with httpx.Client(proxy=proxy, trust_env=False) as client:
        try:
            client.post(url)
        except httpx.ReadTimeout:
            pytest.fail("it has waited for the response to a request that was blocked")


def through_aiohttp(url, proxy):
    async def post():
        async with aiohttp.ClientSession() as session:
            await session.post(url, proxy=proxy, data=b"body")

    asyncio.run(post())


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("post", [through_requests, through_httpx, through_aiohttp])
def test_a_request_to_a_loopback_proxy_is_judged_by_its_destination(listener, post, scheme):
    errors = (LeakError, aiohttp.ClientError)
    with LeakGuard() as guard, pytest.raises(errors):
        post(f"{scheme}://shop.test/charges", f"http://127.0.0.1:{listener.getsockname()[1]}")
    assert {leak.host for leak in guard.leaks} == {"shop.test"}
    with listener.accept()[0] as connection:
        connection.settimeout(5)
        assert connection.recv(1000) == b""


@contextlib.contextmanager
def proxy_that_gets_nothing(listener, greet):
    """Accept one client in a thread, and assert that it sends nothing after the greeting."""

    def serve():
        listener.settimeout(5)
        with listener.accept()[0] as plain:
            plain.settimeout(5)
            # To read, OpenSSL may have to write, which fails if the client has gone.
            closed = (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError)
            with greet(plain) as connection, contextlib.suppress(*closed):
                return connection.recv(1000)
        return b""

    with ThreadPoolExecutor(1) as pool, warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)
        received = pool.submit(serve)
        yield
        gc.collect()  # httpcore does not close a connection whose tunnel has failed
        assert received.result() == b""


@pytest.mark.parametrize("post", [through_requests, through_httpx])
def test_a_request_to_a_socks_proxy_is_judged_by_its_destination(listener, post):
    def greet(connection):
        connection.recv(1000)
        connection.sendall(b"\x05\x00")  # no authentication
        return connection

    errors = LeakError
    with proxy_that_gets_nothing(listener, greet), LeakGuard() as guard, pytest.raises(errors):
        post("http://shop.test/charges", f"socks5h://127.0.0.1:{listener.getsockname()[1]}")
    assert {leak.host for leak in guard.leaks} == {"shop.test"}


def through_tls_with_requests(url, proxy, authority):
    with authority.cert_pem.tempfile() as path:
        requests.post(url, proxies={"http": proxy, "https": proxy}, verify=path, timeout=5)


def through_tls_with_httpx(url, proxy, authority):
    with httpx.Client(proxy=httpx.Proxy(proxy, ssl_context=trusting(authority)), trust_env=False) as client:
        client.post(url)


def through_tls_with_async_httpx(url, proxy, authority):
    async def post():
        secure = httpx.Proxy(proxy, ssl_context=trusting(authority))
        async with httpx.AsyncClient(proxy=secure, trust_env=False) as client:
            await client.post(url)

    asyncio.run(post())


def through_tls_with_aiohttp(url, proxy, authority):
    async def post():
        connector = aiohttp.TCPConnector(ssl=trusting(authority))
        async with aiohttp.ClientSession(connector=connector) as session:
            await session.post(url, proxy=proxy, data=b"body")

    asyncio.run(post())


def trusting(authority):
    context = ssl.create_default_context()
    authority.configure_trust(context)
    return context


@pytest.mark.parametrize(
    "post",
    [
        through_tls_with_requests,
        through_tls_with_httpx,
        through_tls_with_async_httpx,
        through_tls_with_aiohttp,
    ],
)
def test_a_request_to_a_proxy_with_tls_is_judged_by_its_destination(listener, post):
    authority = trustme.CA()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    greet = partial(context.wrap_socket, server_side=True)
    errors = (LeakError, aiohttp.ClientError)
    with proxy_that_gets_nothing(listener, greet), LeakGuard() as guard, pytest.raises(errors):
        post("https://shop.test/charges", f"https://127.0.0.1:{listener.getsockname()[1]}", authority)
    assert {leak.host for leak in guard.leaks} == {"shop.test"}


@pytest.mark.parametrize(
    ("data", "blocked"),
    [
        (b"POST http://user:word@shop.test:8080/a?b=c HTTP/1.1\r\n", ("shop.test", 8080)),
        (b"CONNECT [2001:db8::1]:443 HTTP/1.0\r\n", ("2001:db8::1", 443)),
        (b"\x05\x01\x00\x03\x09shop.test\x01\xbb", ("shop.test", 443)),
        (b"\x05\x01\x00\x01\xc0\x00\x02\x07\x00\x50", (OUTSIDE, 80)),
        (b"POST http://localhost:8000/charges HTTP/1.1\r\n", None),
        (b"CONNECT allowed.test:443 HTTP/1.1\r\n", None),
        (b"POST /redirect?to=http://shop.test/ HTTP/1.1\r\n", None),
        (b'CONNECT {"verbose":false}\r\n', None),
    ],
)
def test_only_a_proxy_request_for_an_outside_host_is_blocked(data, blocked):
    sender, receiver = socket.socketpair()
    with sender, receiver, LeakGuard(allow_hosts=["allowed.test"]) as guard:
        with contextlib.suppress(LeakError):
            sender.sendall(data)
        sender.close()
        assert receiver.recv(1000) == (b"" if blocked else data)
    assert [leak[:2] for leak in guard.leaks] == ([blocked] if blocked else [])
