"""A request of an in-process test client goes to the user's own application, and is no gap."""

import httpx
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient
from tests.campaigns import explored, gaps

from sagaproof import explore

app = FastAPI()


def charge():
    httpx.post("https://billing.test/payments", json={"customer": "cus_7", "amount": 900}, timeout=5)


@app.post("/orders")
async def order():
    charge()


def wsgi_app(_, start_response):
    charge()
    start_response("200 OK", [])
    return [b""]


@pytest.mark.parametrize(
    "make_client",
    [
        lambda: TestClient(app),
        lambda: TestClient(app, base_url="https://shop.test"),
        lambda: httpx.Client(transport=httpx.WSGITransport(wsgi_app), base_url="http://testserver"),
    ],
)
def test_a_test_client_is_no_gap(make_client):
    @explore(systems=["billing"], level="basic", faults=0)
    def test(world):
        world.billing.add_customer("cus_7")
        world.together(*[lambda: make_client().post("/orders")] * 2)

    campaign = explored(test)
    assert gaps(campaign) == []
    assert not any("writes to" in note for note in campaign.notes)


@pytest.mark.parametrize(
    ("host", "gaps"), [("testserver", []), ("test", []), ("pay.test", ["traffic to allowed hosts"])]
)
def test_an_asgi_application_is_a_gap_only_under_the_name_of_a_service(host, gaps):
    @explore(systems=["billing"], level="basic", faults=0)
    async def test(world):
        world.billing.add_customer("cus_7")
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=f"http://{host}") as client:
            await world.together(client.post("/orders"), client.post("/orders"))

    assert explored(test).unchecked == gaps
