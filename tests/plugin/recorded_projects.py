"""Small projects for the tests of `--saga-scan` and `init --from-test`."""

ORDERS = """
    import httpx

    def send(method, path, **options):
        return httpx.request(method, f"https://shop.test{path}", **options).raise_for_status().json()

    def checkout():
        hold = send("POST", "/holds", headers={"Idempotency-Key": "k1", "Authorization": "Bearer hunter2"})
        try:
            send("POST", "/parcels")
        except httpx.HTTPError:
            send("DELETE", f"/holds/{hold['data']['hold']}")
            return {"status": "failed"}
        return {"status": "shipped"}
"""
CONFTEST = """
    import pytest
    import respx

    @pytest.fixture
    def shop():
        with respx.mock(base_url="https://shop.test", assert_all_called=False) as mock:
            mock.post("/holds").respond(201, json={"data": {"hold": "h1"}})
            mock.post("/parcels").respond(201, json={"id": "p1"})
            yield mock
"""
TEST = """
    from orders import checkout

    def test_checkout(shop):
        assert checkout() == {"status": "shipped"}
"""
SHOP = {"orders": ORDERS, "conftest": CONFTEST, "test_orders": TEST}

REQUESTS = """
    import requests

    def post(url, **body):
        response = requests.post(url, json=body, timeout=5)
        response.raise_for_status()
        return response.json()

    class Billing:
        def run(self):
            post("https://pay.test/oauth/token")
            charge = post("https://pay.test/charges", amount=5)
            try:
                post("https://mail.test/sms")
            except requests.RequestException:
                try:
                    post("https://pay.test/refunds", amount=5, charge=charge["id"])
                except requests.RequestException:
                    post("https://hooks.chat.test/services/QwErTyUiOpAsDfGhJk", charge=charge["id"])
                return False
            return True
"""
_MOCK_REQUESTS = """
        {mock}.post("https://pay.test/oauth/token", json={{}})
        {mock}.post("https://pay.test/charges", json={{"id": "ch_1", "amount": 5}})
        {mock}.post("https://mail.test/sms", json={{}})
        assert Billing().run()
"""
RESPONSES = {
    "billing": REQUESTS,
    "test_it": """
    import responses
    from billing import Billing

    @responses.activate
    def test_it():"""
    + _MOCK_REQUESTS.format(mock="responses"),
}
REQUESTS_MOCK = {
    "billing": REQUESTS,
    "conftest": 'pytest_plugins = ["requests_mock.contrib._pytest_plugin"]',
    "test_it": """
    from billing import Billing

    def test_it(requests_mock):"""
    + _MOCK_REQUESTS.format(mock="requests_mock"),
}
PYTEST_HTTPX = {
    "pytest.ini": "[pytest]\nasyncio_default_fixture_loop_scope = function\n"
    "addopts = -p pytest_asyncio.plugin -p pytest_httpx",
    "trips": """
        import asyncio
        import httpx

        async def post(http, path):
            for attempt in range(3):
                try:
                    return (await http.post(path)).raise_for_status().json()
                except httpx.HTTPError:
                    if attempt == 2:
                        raise
                    await asyncio.sleep(600)

        async def book():
            async with httpx.AsyncClient(base_url="https://trips.test") as http:
                flight, hotel = await asyncio.gather(post(http, "/flights"), post(http, "/hotels"))
                try:
                    await post(http, "/tickets")
                except httpx.HTTPError:
                    await post(http, f"/flights/{flight['id']}/cancel")
                    await post(http, f"/hotels/{hotel['id']}/cancel")
                    raise
    """,
    "test_it": """
        import pytest
        from trips import book

        pytestmark = pytest.mark.asyncio

        async def test_it(httpx_mock):
            for path in ("flights", "hotels", "tickets"):
                httpx_mock.add_response(url=f"https://trips.test/{path}", json={"id": 1})
            await book()
    """,
}
MOTO = {
    "uploads": """
        def upload(s3, sqs, queue):
            s3.put_object(Bucket="files", Key="a.txt", Body=b"a")
            try:
                sqs.send_message(QueueUrl=queue, MessageBody="a.txt")
            except Exception:
                s3.delete_object(Bucket="files", Key="a.txt")
                raise
    """,
    "test_it": """
        import boto3
        import pytest
        from moto import mock_aws
        from uploads import upload

        @pytest.fixture
        def aws(monkeypatch):
            monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
            options = {"region_name": "us-east-1", "aws_access_key_id": "x", "aws_secret_access_key": "x"}
            with mock_aws(config={"core": {"reset_boto3_session": False}}):
                s3, sqs = boto3.client("s3", **options), boto3.client("sqs", **options)
                s3.create_bucket(Bucket="files")
                yield s3, sqs, sqs.create_queue(QueueName="jobs")["QueueUrl"]

        def test_it(aws):
            upload(*aws)
    """,
}
FLASK = {
    **SHOP,
    "web": """
        from flask import Flask
        import orders

        def create_app():
            app = Flask(__name__)

            @app.post("/carts/<cart>/checkout")
            def checkout(cart):
                return orders.checkout()

            return app
    """,
    "test_it": """
        from web import create_app

        def test_it(shop):
            assert create_app().test_client().post("/carts/7/checkout").status_code == 200
    """,
}
FASTAPI = {
    **SHOP,
    "pytest.ini": "[pytest]",
    "web": """
        from fastapi import FastAPI, HTTPException
        import orders

        app = FastAPI()

        @app.middleware("http")
        async def timing(request, call_next):
            return await call_next(request)

        @app.post("/checkout")
        async def checkout():
            if orders.checkout()["status"] == "failed":
                raise HTTPException(502)
    """,
    "test_it": """
        from fastapi.testclient import TestClient
        from web import app

        def test_it(shop):
            client = TestClient(app)
            assert client.post("/login").status_code == 404
            assert client.post("/checkout").status_code == 200
    """,
}
DJANGO = {
    **SHOP,
    "web": """
        import django
        from django.conf import settings
        from django.http import JsonResponse
        from django.urls import path
        from django.views import View
        import orders

        settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="x")
        django.setup()

        class Checkout(View):
            def post(self, request):
                result = orders.checkout()
                return JsonResponse(result, status=502 if result["status"] == "failed" else 201)

        urlpatterns = [path("checkout/", Checkout.as_view())]
    """,
    "test_it": """
        import pytest
        import web
        from django.test import SimpleTestCase

        @pytest.mark.usefixtures("shop")
        class CheckoutTest(SimpleTestCase):
            def test_it(self):
                self.assertEqual(self.client.post("/checkout/").status_code, 201)
    """,
}
