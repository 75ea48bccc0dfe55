"""What httpx works out anew for each request, kept while a world is active: a campaign repeats requests.

To take a URL apart, and to look for cookies in an answer that sets none, is a quarter of a request over
httpx; to look for proxies in the environment is half of what a client costs. Where httpx is built differently
inside, it works as it always does.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import lru_cache
from http.cookiejar import CookieJar
from types import ModuleType
from typing import Any, Final
from unittest import mock

import httpx

from sagaproof._intercept.httpx_requests import built_once

__all__ = ["Kept"]

_URLS_MAX: Final = 4096
_PARSERS: Final = ("_urls", "_urlparse")
"""The modules of httpx that call the function by which it takes URLs apart."""


class Kept:
    """A context manager around functions of httpx, which are put back as they were at the end."""

    def __init__(self) -> None:
        self._patches: list[Any] = []

    def __enter__(self) -> None:
        modules = [getattr(httpx, name, None) for name in _PARSERS]
        parse = getattr(modules[-1], "urlparse", None)
        if parse is not None:
            kept = lru_cache(maxsize=_URLS_MAX)(parse)  # what it gives is a tuple, and errors are not kept
            self._put(modules, parse, kept)
        client = getattr(httpx, "_client", None)
        find = getattr(client, "get_environment_proxies", None)
        if find is not None:
            self._start(mock.patch.object(client, "get_environment_proxies", _while_it_is_the_same(find)))
        base = getattr(client, "BaseClient", None)
        if base is not None:
            self._start(mock.patch.object(base, "build_request", built_once(base.build_request)))
        extract = vars(httpx.Cookies).get("extract_cookies")
        if extract is not None:
            self._start(mock.patch.object(httpx.Cookies, "extract_cookies", _unless_none(extract)))

    def __exit__(self, *exc: object) -> None:
        while self._patches:
            self._patches.pop().stop()

    def _put(self, modules: list[ModuleType | None], parse: object, kept: object) -> None:
        for module in modules:
            if module is not None and getattr(module, "urlparse", None) is parse:
                self._start(mock.patch.object(module, "urlparse", kept))

    def _start(self, patch: Any) -> None:
        patch.start()
        self._patches.append(patch)


def _while_it_is_the_same(find: Callable[[], dict[str, Any]]) -> Callable[[], dict[str, Any]]:
    """The proxies that the environment names, looked up when a variable of it has changed."""
    seen: dict[Any, Any] | None = None
    found: dict[str, Any] = {}

    def get_environment_proxies() -> dict[str, Any]:
        nonlocal seen, found
        variables = getattr(os.environ, "_data", None)
        if variables is None:
            return find()
        if variables != seen:
            seen, found = dict(variables), find()
        return dict(found)

    return get_environment_proxies


def _unless_none(extract: Callable[[httpx.Cookies, httpx.Response], None]) -> Callable[..., None]:
    def extract_cookies(self: httpx.Cookies, response: httpx.Response) -> None:
        if self.jar.__class__ is CookieJar and not _sets_cookies(response):
            return  # a jar would also look at the clock, and the saga seem to know the date
        extract(self, response)

    return extract_cookies


def _sets_cookies(response: httpx.Response) -> bool:
    return "set-cookie" in response.headers or "set-cookie2" in response.headers
