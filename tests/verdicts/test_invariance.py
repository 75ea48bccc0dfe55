"""The verdict on a saga does not depend on how it is written: client, async, envelope, ids, extra noise."""

# ruff: noqa: ASYNC210  # one saga is written for blocking and asynchronous clients alike

import asyncio
import json
import urllib.error
import urllib.request
import uuid
from contextlib import suppress
from datetime import UTC, datetime
from functools import cache, partial
from typing import NamedTuple

import aiohttp
import botocore.awsrequest
import botocore.httpsession
import httpx
import httpx2
import pytest
import requests
import urllib3
from hypothesis import given
from hypothesis import strategies as st
from tests.campaigns import gaps
from tests.intercept.support import explored, findings
from tests.seeds import property_settings

from sagaproof import observed, write
from sagaproof._drivers.steps import finish_sync

URL = "http://shop.test"


def by_function(request):
    async def send(method, url, body, headers):
        response = request(method, url, body, headers)
        return response.status_code, response.content

    return send


def by_async_httpx(library):
    async def send(method, url, body, headers):
        async with library.AsyncClient() as client:
            response = await client.request(method, url, content=body, headers=headers)
        return response.status_code, response.content

    return send


async def by_urllib3(method, url, body, headers):
    response = urllib3.request(method, url, body=body, headers=headers, retries=False)
    return response.status, response.data


async def by_urllib(method, url, body, headers):
    try:
        response = urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method))
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read()


async def by_aiohttp(method, url, body, headers):
    async with aiohttp.request(method, url, data=body, headers=headers) as response:
        return response.status, await response.read()


def botocore_request(method, url, body, headers):
    request = botocore.awsrequest.AWSRequest(method, url, headers, body).prepare()
    return botocore.httpsession.URLLib3Session().send(request)


BLOCKING = {
    "httpx": by_function(lambda m, u, b, h: httpx.request(m, u, content=b, headers=h)),
    "httpx2": by_function(lambda m, u, b, h: httpx2.request(m, u, content=b, headers=h)),
    "requests": by_function(lambda m, u, b, h: requests.request(m, u, data=b, headers=h, timeout=5)),
    "urllib3": by_urllib3,
    "urllib": by_urllib,
    "botocore": by_function(botocore_request),
}
AWAITED = {
    "httpx-async": by_async_httpx(httpx),
    "httpx2-async": by_async_httpx(httpx2),
    "aiohttp": by_aiohttp,
}
CLIENTS = BLOCKING | AWAITED
ENVELOPES = {
    "id": lambda ref: {"id": ref},
    "data.id": lambda ref: {"data": {"id": ref}},
    "items.0.id": lambda ref: {"items": [{"id": ref}], "more": False},
}
IDS = {"text": "hold_{}".format, "number": int, "uuid": lambda _: str(uuid.uuid4())}
BUGS = ["none", "no undo", "forward order", "no key", "swallowed failure", "undo after the mail"]


class Style(NamedTuple):
    """What should not matter. `read_before` is the step before which an extra read is made."""

    client: str = "httpx"
    is_async: bool = False
    envelope: str = "id"
    ids: str = "text"
    has_timestamp: bool = False
    read_before: int | None = None


class RejectedError(Exception):
    pass


def service(style):
    made = []

    def app(environ, start_response):
        made.append(environ["PATH_INFO"])
        start_response("200 OK", [("content-type", "application/json")])
        return [json.dumps(ENVELOPES[style.envelope](IDS[style.ids](len(made)))).encode()]

    return app, made


async def post_or_delete(bug, style, method, path, key, **fields):
    """Make up to three attempts, and return the id in the response."""
    stamp = {"sent_at": datetime.now(UTC).isoformat()} if style.has_timestamp else {}
    body = json.dumps(fields | stamp).encode() if method == "POST" else None
    headers = {"content-type": "application/json"} | ({} if bug == "no key" else {"Idempotency-Key": key})
    for _ in range(3):
        with suppress(Exception):
            status, content = await CLIENTS[style.client](method, URL + path, body, headers)
            if status == 422:
                break
            if status == 200:
                found = json.loads(content)
                return found.get("data", found.get("items", [found])[0])["id"]
    raise RejectedError(path)


async def order(bug, style):
    """Hold two items and send a mail."""
    call = partial(post_or_delete, bug, style)
    held = []
    try:
        for step, sku in enumerate(["mug", "lamp", None]):
            if step == style.read_before:
                with suppress(Exception):
                    await CLIENTS[style.client]("GET", f"{URL}/stock", None, {})
            if sku:
                held.append(await call("POST", "/holds", sku, sku=sku))
        await call("POST", "/mails", "mail", to="a@example.test")
        if bug == "undo after the mail":
            await call("POST", "/holds", "gift", sku="gift")
    except RejectedError:
        if bug == "swallowed failure":
            return "completed"
        for hold in {"no undo": [], "forward order": held}.get(bug, held[::-1]):
            await call("DELETE", f"/holds/{hold}", f"release-{hold}")
        return "compensated"
    return "completed"


def verdict(bug, style):
    app, made = service(style)
    writes = [
        write("POST /holds", undo="DELETE /holds/{id}", ref=style.envelope),
        write("POST /mails", effect="irreversible"),
    ]

    async def awaited():
        made.clear()
        return await order(bug, style)

    def blocking():
        return asyncio.run(awaited()) if style.client in AWAITED else finish_sync(awaited())

    campaign = explored(
        awaited if style.is_async else blocking,
        systems=[observed(URL, name="shop", app=app, key="Idempotency-Key", writes=writes)],
        faults=1,
        durations=["once"],
        families=["rejection", "silence", "lost answer", "late effect", "slow"],
    )
    assert gaps(campaign) == []
    return findings(campaign)


@cache
def plain_verdict(bug):
    return verdict(bug, Style())


@pytest.mark.parametrize(
    ("bug", "check"),
    [
        ("no undo", "compensated-is-clean"),
        ("forward order", "reverse-order"),
        ("no key", "applied-once"),
        ("swallowed failure", "completed-is-complete"),
        ("undo after the mail", "no-unwind-past-pivot"),
    ],
)
def test_each_bug_is_found(bug, check):
    assert check in {text.split()[0] for text in plain_verdict(bug)}


def test_the_correct_saga_passes():
    assert plain_verdict("none") == set()


@pytest.mark.soak
@property_settings(30)
@given(
    st.sampled_from(BUGS),
    st.builds(
        Style,
        st.sampled_from([*CLIENTS]),
        st.booleans(),
        st.sampled_from([*ENVELOPES]),
        st.sampled_from([*IDS]),
        st.booleans(),
        st.none() | st.integers(0, 2),
    ),
)
def test_the_style_does_not_change_the_findings(bug, style):
    assert verdict(bug, style) == plain_verdict(bug)
