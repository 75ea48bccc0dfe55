"""What is kept of httpx while a world is active gives what httpx gives, and is gone afterwards."""

from __future__ import annotations

import importlib
from http import HTTPStatus
from http.cookiejar import CookieJar
from itertools import product
from typing import Any

import httpx
import pytest

from sagaproof._intercept.httpx_kept import Kept

URLS = (
    "https://billing.acme.test/credits/cr_1?expand=lines&expand=taxes#top",
    "https://ada:secret@billing.acme.test:8443/a b/%7Eada/../c",
    "/credits",
    "",
)


def made_of(url: str) -> tuple[object, ...]:
    base = httpx.URL("https://billing.acme.test/api/v2/")
    parsed = httpx.URL(url)
    return parsed, parsed.raw_path, parsed.host, parsed.port, base.join(url), base.copy_with(path="/x y")


def answered(*headers: tuple[str, str], jar: CookieJar | None = None) -> httpx.Client:
    """A client after one answer with these headers."""
    transport = httpx.MockTransport(lambda _: httpx.Response(200, headers=headers))
    client = httpx.Client(transport=transport, cookies=jar)
    client.get("https://billing.acme.test/credits")
    return client


@pytest.mark.parametrize("url", URLS)
def test_urls_are_what_httpx_makes_of_them_the_first_time_and_later(url: str) -> None:
    plain = made_of(url)
    with Kept():
        assert made_of(url) == plain
        assert made_of(url) == plain


def test_a_url_that_cannot_be_read_is_refused_each_time() -> None:
    with Kept():
        for _ in range(2):
            with pytest.raises(httpx.InvalidURL, match="Invalid port"):
                httpx.URL("https://billing.acme.test:many")


def test_cookies_that_are_set_are_sent_back() -> None:
    with Kept():
        client = answered(("Set-Cookie", "session=s1; Path=/"))
        assert dict(client.cookies) == {"session": "s1"}
        assert client.build_request("GET", "https://billing.acme.test/").headers["cookie"] == "session=s1"
        assert dict(answered(("X-Request-Id", "r1")).cookies) == {}


def test_a_jar_of_the_users_own_sees_each_answer() -> None:
    seen = []

    class Jar(CookieJar):
        def extract_cookies(self, response: object, request: object) -> None:
            seen.append((response, request))

    with Kept():
        answered(jar=Jar())
    assert len(seen) == 1


def test_a_proxy_is_found_as_soon_as_the_environment_names_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def proxies() -> list[str]:
        with httpx.Client() as client:
            return [str(pattern.pattern) for pattern in client._mounts]

    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    with Kept():
        assert proxies() == []
        monkeypatch.setenv("HTTPS_PROXY", "http://proxy.acme.test:3128")
        assert proxies() == ["https://"]
        assert proxies() == ["https://"]
        monkeypatch.delenv("HTTPS_PROXY")
        assert proxies() == []


def test_all_is_as_it_was_afterwards() -> None:
    modules = [importlib.import_module(name) for name in ("httpx._urls", "httpx._urlparse")]
    before = [module.urlparse for module in modules], httpx.Cookies.extract_cookies
    with Kept():
        assert modules[0].urlparse is not before[0][0]
    assert ([module.urlparse for module in modules], httpx.Cookies.extract_cookies) == before


def test_without_what_it_knows_of_httpx_it_leaves_it_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("httpx._urls", "httpx._urlparse"):
        monkeypatch.delattr(importlib.import_module(name), "urlparse")
    monkeypatch.delattr(httpx.Cookies, "extract_cookies")
    monkeypatch.delattr(importlib.import_module("httpx._client"), "get_environment_proxies")
    with Kept():
        assert "extract_cookies" not in vars(httpx.Cookies)


def shown(request: httpx.Request) -> tuple[object, ...]:
    return request.method, str(request.url), request.headers.raw, request.read(), request.extensions


CLIENTS: tuple[dict[str, Any], ...] = (
    {},
    {"base_url": "https://crm.test/v2"},
    {"headers": {"Authorization": "Bearer a"}},
    {"params": {"tenant": "7"}},
    {"cookies": {"session": "s1"}, "base_url": "https://crm.test"},
    {"timeout": 1.0},
)
PARTS: tuple[dict[str, Any], ...] = (
    {},
    *({"json": {"amount": amount}} for amount in (1, 1.0, True, "1", None, HTTPStatus.OK)),
    *({"timeout": timeout} for timeout in (None, 2, httpx.Timeout(3))),
    {"params": {}},
    {"params": {"page": 2}},
    {"headers": {"Idempotency-Key": "k1"}},
    {"content": b"x"},
    {"data": {"a": "b"}},
    {"extensions": {"target": b"/other"}},
)


def test_requests_are_what_httpx_builds_the_first_time_and_later() -> None:
    clients = [httpx.Client(transport=httpx.BaseTransport(), **given) for given in CLIENTS]

    def built() -> list[object]:
        every = product(clients, ("GET", "POST"), URLS, PARTS)
        return [shown(client.build_request(method, url, **parts)) for client, method, url, parts in every]

    plain = built()
    with Kept():
        assert built() == plain
        assert built() == plain


def test_a_request_is_built_once_and_what_a_caller_does_to_it_stays_with_that_one() -> None:
    client = httpx.Client(transport=httpx.BaseTransport())
    plain = shown(client.build_request("POST", URLS[0], json=[1]))
    bodies = set()
    with Kept():
        for _ in range(3):
            request = client.build_request("POST", URLS[0], json=[1])
            assert shown(request) == plain
            bodies.add(request.stream)
            request.headers["Authorization"] = "Bearer a"
            request.extensions["timeout"]["read"] = 0
        with pytest.raises(TypeError, match="auth"):
            client.build_request("POST", URLS[0], json=[1], auth=None)  # type: ignore[call-arg]
    assert len(bodies) == 1
