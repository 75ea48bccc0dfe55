"""A failure that a tool, a hook or a desk returns counts as if it had been raised."""

import asyncio
import concurrent.futures
import threading
import urllib.error
from dataclasses import dataclass
from types import SimpleNamespace

import aiohttp
import httpx
import httpx2
import pytest
import requests
import urllib3
from pydantic import BaseModel
from temporalio.exceptions import ApplicationError
from temporalio.testing import ActivityEnvironment
from tests.saga.tools.test_client_errors import Http, Server

from sagaproof.saga import AsyncRuntime, CallableDesk, Found, Retry, Runtime, Tool, Verdict
from sagaproof.saga.temporal import TemporalRuntime

ONCE = Retry(1, wait_s=0)


def response(status):
    return httpx.Response(status, json={"id": "req_1"}, request=httpx.Request("POST", "https://shop.test"))


def future(result=None, error=None):
    made = concurrent.futures.Future()
    made.set_result(result) if error is None else made.set_exception(error)
    return made


def generator():
    yield


async def async_generator():
    yield


class Generated(BaseModel, arbitrary_types_allowed=True):
    raw_response: httpx.Response


class Delivery(BaseModel):
    status_code: int = 500
    headers: dict = {}


@dataclass
class Probe:
    status: int
    headers: dict


OK, FAILED, UNKNOWN = "ok", "failed, not applied", "unknown"
RESULTS = {
    "201": (lambda: response(201), OK),
    "202": (lambda: response(202), OK),
    "307": (lambda: response(307), UNKNOWN),
    "402": (lambda: response(402), FAILED),
    "429": (lambda: response(429), FAILED),
    "500": (lambda: response(500), UNKNOWN),
    "402 without a request": (lambda: httpx.Response(402), FAILED),
    "402 of another client": (lambda: SimpleNamespace(status_code=402, headers={}), FAILED),
    "402 inside a model": (lambda: Generated(raw_response=response(402)), FAILED),
    "402 beside a success": (lambda: [response(201), response(402)], UNKNOWN),
    "an exception": (lambda: urllib.error.URLError(ConnectionRefusedError()), FAILED),
    "an exception beside a success": (lambda: ({"id": 1}, ConnectionRefusedError()), UNKNOWN),
    "false": (lambda: False, UNKNOWN),
    "zero": (lambda: 0, OK),
    "a finished future": (lambda: future({"id": 1}), OK),
    "a failed future": (lambda: future(error=ConnectionRefusedError()), FAILED),
    "a future of a 500": (lambda: future(response(500)), UNKNOWN),
    "a pending future": (concurrent.futures.Future, UNKNOWN),
    "pending futures": (lambda: [concurrent.futures.Future()], UNKNOWN),
    "a generator": (generator, UNKNOWN),
    "an async generator": (async_generator, UNKNOWN),
    "a map": (lambda: map(print, [1]), UNKNOWN),
    "a thread": (threading.Thread, UNKNOWN),
    "data with a status": (lambda: [{"status_code": 500}, Delivery(), Probe(500, {})], OK),
    "an object with a status": (lambda: SimpleNamespace(status=404), OK),
}
each_result = pytest.mark.parametrize(("make", "outcome"), RESULTS.values(), ids=RESULTS)


def charging(call=lambda: None, undo=lambda _: None, **options):
    def charge():
        return call()

    return Tool(charge, effect="compensable", undo=undo, retry=ONCE, undo_retry=ONCE, **options)


def play(kind, tool, world, desk=None):
    """Call the tool and give up. Return the result and the ending."""
    saga = kind([tool], journal=world, desk=desk or world, desk_retry=ONCE).start("s")
    if kind is Runtime:
        return saga.call(tool.name), saga.give_up()

    async def main():
        return await saga.call(tool.name), await saga.give_up()

    return asyncio.run(main())


each_runtime = pytest.mark.parametrize("kind", [Runtime, AsyncRuntime])


@each_runtime
@each_result
def test_result_of_a_write(world, kind, make, outcome):
    assert play(kind, charging(make), world)[0].outcome == outcome


@each_runtime
@each_result
def test_result_of_an_undo(world, kind, make, outcome):
    _, ending = play(kind, charging(undo=lambda _: make()), world)
    assert ending.steps[0].undo == {OK: "undone", FAILED: "failed", UNKNOWN: "unknown"}[outcome]


@each_runtime
@each_result
def test_result_of_a_desk(world, kind, make, outcome):
    _, ending = play(kind, charging(lambda: 1 / 0), world, CallableDesk(lambda _case, _key: make()))
    assert ending.case_sent == (outcome == OK)


@each_result
@pytest.mark.parametrize("hook", ["call", "undo", "desk"])
def test_result_of_an_activity(world, hook, make, outcome):
    runtime = TemporalRuntime([charging(make, lambda _: make())], desk=CallableDesk(lambda *_: make()))
    [activity] = [
        one
        for one in runtime.activities
        if getattr(one, "__temporal_activity_definition").name.endswith(hook)
    ]
    step = dict.fromkeys(("saga", "call_id", "tool", "key", "undo_key"), "x") | {"args": {}}
    case = play(Runtime, charging(lambda: 1 / 0), world)[1].case.to_json()
    request = {"call": {"args": {}}, "undo": {"step": step}, "desk": {"case": case, "key": "x"}}[hook]
    try:
        asyncio.run(ActivityEnvironment().run(activity, request))
        found = OK
    except ApplicationError as failure:
        found = UNKNOWN if failure.details[0]["verdict"] == "ambiguous" else FAILED
    assert found == outcome


@pytest.mark.parametrize("start", [asyncio.sleep, lambda delay: asyncio.create_task(asyncio.sleep(delay))])
def test_an_async_undo_that_does_not_await_its_work_is_not_done(world, start):
    async def undo(_step):
        return start(1)

    assert play(AsyncRuntime, charging(undo=undo), world)[1].status == "escalated"


async def with_aiohttp(url):
    async with aiohttp.ClientSession() as session, session.post(url) as received:
        return received


SENDERS = {
    "httpx": lambda url: httpx.post(url, verify=False, trust_env=False),
    "httpx2": lambda url: httpx2.post(url, verify=False, trust_env=False),
    "requests": lambda url: requests.post(url, timeout=30, proxies={"http": ""}),
    "urllib3": lambda url: urllib3.request("POST", url),
    "aiohttp": with_aiohttp,
}


@pytest.mark.parametrize("client", SENDERS)
@pytest.mark.parametrize(
    ("script", "outcome", "requests_sent"), [("429 201", OK, 2), ("402", FAILED, 1), ("503", UNKNOWN, 1)]
)
def test_response_of_a_real_client(world, client, script, outcome, requests_sent):
    with Server(script, Http) as server:
        tool = Tool(
            lambda: SENDERS[client](server.url), name="send", effect="irreversible", retry=Retry(wait_s=0)
        )
        assert (play(AsyncRuntime, tool, world)[0].outcome, len(server.seen)) == (outcome, requests_sent)


def test_a_lazy_object_is_not_asked_for_its_status(world):
    class Resource:
        status = property(lambda _: loads.append("status"))

    loads = []
    assert (play(Runtime, charging(Resource), world)[0].outcome, loads) == (OK, [])


def test_the_errors_hook_gets_the_exception_of_the_client(world):
    def errors(error):
        return Verdict.DEFINITE if isinstance(error, httpx.HTTPStatusError) else None

    assert play(Runtime, charging(lambda: response(409), errors=errors), world)[0].outcome == FAILED


@pytest.mark.parametrize(("status", "outcome"), [(200, OK), (404, UNKNOWN)])
def test_a_lookup_that_has_found_an_error_response_has_found_nothing(world, status, outcome):
    tool = charging(lambda: 1 / 0, lookup=lambda _: Found(response(status)))
    assert play(Runtime, tool, world)[0].outcome == outcome


def test_an_error_response_is_no_value_to_restore(world):
    assert play(Runtime, charging(before=lambda _: response(500)), world)[0].outcome == FAILED


@pytest.mark.parametrize(
    ("make", "is_ok"),
    [(lambda: response(404), False), (lambda: response(304), True), (bool, True), (generator, True)],
)
def test_result_of_a_read(world, make, is_ok):
    tool = Tool(lambda: make(), name="read", effect="read")  # noqa: PLW0108
    assert play(Runtime, tool, world)[0].ok == is_ok
