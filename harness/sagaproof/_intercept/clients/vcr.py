"""Make the cassettes of vcr.py read-only backends, whatever their record mode.

Most clients are intercepted above vcr.py, and `cassettes.py` plays their requests. aiohttp is intercepted
below it, so its requests are taken past vcr.py.
"""

import sys
from collections.abc import Callable
from contextlib import ExitStack
from types import ModuleType
from typing import Any

from sagaproof._intercept.cassettes import open_cassette
from sagaproof._intercept.forwarding import is_forwarding
from sagaproof._intercept.interceptors import PATCHES, handler_for, is_active
from sagaproof._sandbox.patching import require, unpatched
from sagaproof._wire.messages import Target
from sagaproof._wire.observed import NotMocked


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Protect every cassette, including those that are open already."""
    PATCHES.wrap(library.Cassette, "can_play_response_for", _can_play)
    PATCHES.wrap(library.Cassette, "_save", _save)
    PATCHES.wrap(library.CassetteContextDecorator, "__enter__", _enter)
    _wrap_aiohttp()


def _can_play(original: Callable[..., Any], cassette: Any, request: Any) -> Any:
    """Allow a retry or a duplicate of any recorded request, and keep all others from the network."""
    if not is_forwarding():
        return original(cassette, request)
    cassette._save = lambda *_args, **_options: None  # noqa: SLF001  # a fixture may close it after the run
    if not cassette.filter_request(request):
        return False
    matches = [index for index, _ in require(cassette, "_responses")(request)]
    if not matches:
        raise NotMocked(request.uri)
    if request not in cassette:
        cassette.play_counts[matches[-1]] = 0
    return True


def _save(original: Callable[..., Any], cassette: Any, *args: Any, **options: Any) -> None:
    """Write nothing. `drop_unused_requests` would delete whatever a fault has kept the code from sending."""
    if not is_active():
        original(cassette, *args, **options)


def _enter(original: Callable[..., Any], context: Any) -> Any:
    cassette = original(context)
    if is_active():
        _wrap_aiohttp()
    return cassette


def _wrap_aiohttp() -> None:
    if "aiohttp" in sys.modules and open_cassette() is not None:
        PATCHES.wrap(sys.modules["aiohttp"].ClientSession, "_request", _request)


async def _request(original: Callable[..., Any], session: Any, method: str, url: Any, **options: Any) -> Any:
    full = require(session, "_build_url")(url)
    target = Target.http(method, full.scheme, full.raw_host or "", full.port, full.raw_path)
    if handler_for(target) is not None:
        original = unpatched(require(sys.modules["vcr.patch"], "_AiohttpClientSessionRequest"))
    return await original(session, method, url, **options)
