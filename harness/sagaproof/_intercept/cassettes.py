"""Play a forwarded request from the vcr.py cassette that is open, if there is one."""

import copy
import http.client
import sys
from importlib import import_module
from typing import Any

from sagaproof._wire.http1 import received
from sagaproof._wire.messages import Request, Response, header
from sagaproof._wire.observed import NotMocked


def open_cassette() -> Any:
    """Return the innermost cassette, or None. In all versions, vcr.py gives it to new connections."""
    if "vcr" not in sys.modules:
        return None
    # Where their class has it, that saves a connection, for which vcr.py undoes and redoes all its patches.
    cassette = vars(http.client.HTTPConnection).get("cassette")
    if hasattr(cassette, "play_counts"):
        return cassette
    return getattr(http.client.HTTPConnection("localhost"), "cassette", None)


def played(request: Request) -> Response | None:
    """Return the recorded response; None without a cassette, or if the cassette ignores the request."""
    cassette = open_cassette()
    if cassette is None:
        return None
    native = import_module("vcr.request").Request(
        request.target.method, request.url, request.body or None, dict(request.headers)
    )
    if not cassette.filter_request(native):
        return None
    if not cassette.can_play_response_for(native):
        raise NotMocked(str(request.target))
    recorded = import_module("vcr.filters").decode_response(copy.deepcopy(cassette.play_response(native)))
    headers = [
        (name, str(value))
        for name, values in recorded["headers"].items()
        for value in (values if isinstance(values, list) else [values])
    ]
    body = recorded["body"].get("string") or b""
    content = body.encode() if isinstance(body, str) else body
    method, status = request.target.method, recorded["status"]
    # The body is decoded, and a filter may have changed its length since it was recorded.
    headers = [
        (name, str(len(content)) if name.lower() == "content-length" and method != "HEAD" else value)
        for name, value in headers
        if name.lower() != "content-encoding"
        and not (name.lower() == "transfer-encoding" and header(headers, "content-length"))
    ]
    return received(method, status["code"], status.get("message") or "", headers, content)
