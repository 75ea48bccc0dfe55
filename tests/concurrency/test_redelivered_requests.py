"""`saga="POST /path", redeliver=True` sends the same request again, with each supported test client."""

import io
import json
import types

import django.conf
import django.http
import django.test
import django.urls
import flask
import httpx
import pytest
import werkzeug.test
from fastapi import FastAPI, Request
from fastapi.testclient import TestClient
from tests.campaigns import explored, found

from sagaproof import explore

BODY = b'{"customer": "cus_7", "amount": 900}'
HEADERS = {"X-Delivery": "evt_1"}
JSON = "application/json"
PLANS = ["request.end.1=redelivered", "billing.charge.1=crash-after"]


class Shop:
    """The handler of every framework. `runs` has the requests that it received in each run."""

    def __init__(self, *, keyed=False):
        self.runs = []
        self._keyed = keyed

    def pay(self, body, headers):
        self.runs[-1].append((body, headers.get("X-Delivery")))
        key = {"Idempotency-Key": headers["X-Delivery"]} if self._keyed else {}
        response = httpx.post("https://billing.test/payments", json=json.loads(body), headers=key, timeout=5)
        response.raise_for_status()


def fastapi_app(shop):
    app = FastAPI()

    @app.post("/pay")
    async def pay(request: Request):
        is_form = "multipart" in request.headers.get("content-type", "")
        body = await request.body()
        shop.pay(body[body.index(b"{") : body.index(b"}") + 1] if is_form else body, request.headers)

    return app


def threaded_app(shop):
    """A synchronous handler, behind middleware that runs it in a task group."""
    app = FastAPI()

    @app.middleware("http")
    async def passing_on(request, call_next):
        return await call_next(request)

    @app.post("/pay")
    def pay(order: dict, request: Request):
        shop.pay(json.dumps(order).encode(), request.headers)

    return app


def flask_app(shop):
    app = flask.Flask(__name__)

    @app.post("/pay")
    def pay():
        request = flask.request
        shop.pay(request.files["order"].read() if request.files else request.get_data(), request.headers)
        return ""

    return app


def django_site(shop):
    def pay(request):
        shop.pay(request.FILES["order"].read() if request.FILES else request.body, request.headers)
        return django.http.HttpResponse()

    if not django.conf.settings.configured:
        django.conf.settings.configure(SECRET_KEY="made-up", ALLOWED_HOSTS=["testserver"])
    urls = types.ModuleType("urls")
    urls.urlpatterns = [django.urls.path("pay", pay)]
    return django.test.override_settings(ROOT_URLCONF=urls)


def chunks():
    yield from (BODY[:9], BODY[9:])


async def async_chunks():
    for chunk in chunks():
        yield chunk


def starlette(shop, **body):
    return TestClient(fastapi_app(shop)).post("/pay", headers=HEADERS, **body)


def starlette_with_lifespan(shop, app=fastapi_app):
    with TestClient(app(shop)) as client:
        return client.post("/pay", headers={**HEADERS, "Content-Type": JSON}, content=BODY)


def wsgi_transport(shop, **body):
    with httpx.Client(transport=httpx.WSGITransport(flask_app(shop)), base_url="http://app") as client:
        return client.post("/pay", headers=HEADERS, **body)


def flask_client(shop, **body):
    return flask_app(shop).test_client().post("/pay", headers=HEADERS, **body)


def django_client(shop, *body):
    with django_site(shop):
        return django.test.Client().post("/pay", *body, headers=HEADERS)


async def asgi_transport(shop, **body):
    transport = httpx.ASGITransport(fastapi_app(shop))
    async with httpx.AsyncClient(transport=transport, base_url="http://app") as client:
        return await client.post("/pay", headers=HEADERS, **body)


async def django_async_client(shop, *body):
    with django_site(shop):
        return await django.test.AsyncClient().post("/pay", *body, headers=HEADERS)


SYNC = {
    "starlette": lambda shop: starlette(shop, content=BODY),
    "starlette-lifespan": starlette_with_lifespan,
    "starlette-lifespan-thread": lambda shop: starlette_with_lifespan(shop, threaded_app),
    "starlette-generator": lambda shop: starlette(shop, content=chunks()),
    "starlette-stream": lambda shop: starlette(shop, content=io.BytesIO(BODY)),
    "starlette-upload": lambda shop: starlette(shop, files={"order": io.BytesIO(BODY)}),
    "wsgi-transport": lambda shop: wsgi_transport(shop, content=BODY),
    "wsgi-transport-stream": lambda shop: wsgi_transport(shop, content=io.BytesIO(BODY)),
    "flask": lambda shop: flask_client(shop, data=BODY, content_type=JSON),
    "flask-stream": lambda shop: flask_client(shop, input_stream=io.BytesIO(BODY)),
    "flask-upload": lambda shop: flask_client(shop, data={"order": (io.BytesIO(BODY), "order.json")}),
    "werkzeug-upload": lambda shop: werkzeug.test.Client(flask_app(shop)).post(
        "/pay", headers=HEADERS, data={"order": (io.BytesIO(BODY), "order.json")}
    ),
    "django": lambda shop: django_client(shop, BODY, JSON),
    "django-upload": lambda shop: django_client(shop, {"order": io.BytesIO(BODY)}),
}
ASYNC = {
    "asgi-transport": lambda shop: asgi_transport(shop, content=BODY),
    "asgi-transport-generator": lambda shop: asgi_transport(shop, content=async_chunks()),
    "asgi-transport-upload": lambda shop: asgi_transport(shop, files={"order": io.BytesIO(BODY)}),
    "django-async": lambda shop: django_async_client(shop, BODY, JSON),
}


def posting(client, shop):
    def set_up(world):
        world.billing.add_customer("cus_7")
        shop.runs.append([])

    def test(world):
        set_up(world)
        assert SYNC[client](shop).status_code == 200

    async def test_async(world):
        set_up(world)
        assert (await ASYNC[client](shop)).status_code == 200

    decorate = explore(saga="POST /pay", redeliver=True, systems=["billing"], faults=1)
    return decorate(test if client in SYNC else test_async)


@pytest.mark.parametrize("plan", PLANS)
@pytest.mark.parametrize("client", [*SYNC, *ASYNC])
def test_the_same_request_arrives_twice(client, plan):
    shop = Shop()
    assert ("applied-once", plan) in found(explored(posting(client, shop), plan))
    assert max(shop.runs, key=len) == [(BODY, "evt_1")] * 2


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "client",
    [
        "starlette",
        "starlette-lifespan",
        "starlette-lifespan-thread",
        "flask",
        "django",
        "asgi-transport",
        "django-async",
    ],
)
def test_a_key_from_the_request_passes(client):
    assert found(explored(posting(client, Shop(keyed=True)))) == set()
