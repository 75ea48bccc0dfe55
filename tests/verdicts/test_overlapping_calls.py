"""Concurrent calls to an observed service overlap, as they do without sagaproof."""

import asyncio
from unittest import mock

import httpx
import pytest
from tests.intercept.support import explored, findings

from sagaproof import observed, write
from sagaproof._model.event import Applied

URL = "https://printer.test"


class Printer:
    def __init__(self):
        self.both_here = asyncio.Event()
        self.jobs = []

    async def render(self, pages, key=None):
        await asyncio.sleep(pages)
        self.jobs.append(key)
        return f"job_{pages}"

    async def meet(self, side):
        if side == "right":
            self.both_here.set()
        await self.both_here.wait()


PRINTER = observed(Printer, writes=[write("render", key="key"), write("meet")])


def applied(saga, system=PRINTER):
    campaign = explored(saga, "", systems=[system])
    assert findings(campaign) == set()
    assert campaign.replayed.ending.how == "returned"
    return [(event.effect.args["pages"], round(event.at)) for event in campaign.replayed.of(Applied)]


def test_slow_methods_finish_in_the_order_of_their_durations():
    async def saga():
        await asyncio.gather(*(asyncio.wait_for(Printer().render(pages), 4) for pages in (3, 1, 2)))

    assert applied(saga) == [(1, 1), (2, 2), (3, 3)]


def test_slow_async_mocks_overlap():
    async def render(pages):
        await asyncio.sleep(pages)

    printer = mock.Mock(render=mock.AsyncMock(side_effect=render))

    async def saga():
        await asyncio.gather(printer.render(pages=3), printer.render(pages=2))

    assert applied(saga, observed(printer, name="printer", writes=[write("render")])) == [(2, 2), (3, 3)]


def test_slow_requests_overlap():
    async def app(scope, _receive, send):
        await asyncio.sleep(int(scope["path"].rpartition("/")[2]))
        await send({"type": "http.response.start", "status": 201, "headers": []})
        await send({"type": "http.response.body", "body": b"{}"})

    async def saga():
        async with httpx.AsyncClient() as client:
            await asyncio.gather(client.post(f"{URL}/jobs/3"), client.post(f"{URL}/jobs/2"))

    assert applied(saga, observed(URL, app=app, writes=[write("POST /jobs/{pages}")])) == [("2", 2), ("3", 3)]


def test_method_can_wait_for_another_call():
    async def saga():
        printer = Printer()
        await asyncio.gather(printer.meet("left"), printer.meet("right"))

    assert explored(saga, "", systems=[PRINTER]).replayed.ending.how == "returned"


@pytest.mark.parametrize(
    ("second", "effects"), [((2, "a"), [(2, 2)]), ((1, "b"), [(1, 1), (2, 2)])], ids=["same key", "other key"]
)
def test_call_waits_only_for_another_with_its_key(second, effects):
    async def saga():
        await asyncio.gather(Printer().render(2, "a"), Printer().render(*second))

    assert applied(saga) == effects
