"""Explored tests on the less common ways in which a test replaces a client."""

import sys
import textwrap
from types import SimpleNamespace

import pytest

from sagaproof._intercept import network_guard
from sagaproof._intercept.databases.django_atomic import django_connections
from sagaproof._intercept.socket_addresses import loopback_aliases
from sagaproof.errors import LeakError

ORDERS = 'observed("http://shop.test", writes=[write("POST /orders")])'


def run(example, call, service, test, definitions="", *, apart=False):
    """Explore a saga that ignores the failure of a call. `test` puts `@explored` on its function."""
    app = f"{textwrap.dedent(definitions)}\ndef run(api):\n    try: {call}\n    except Exception: pass\n"
    head = f"""
        from unittest.mock import MagicMock, Mock, patch
        from sagaproof import explore, observed, write
        import app

        explored = explore(saga=app.run, systems=[{service}], families=["rejection"], faults=1)
    """
    return example({"app": app, "test_app": textwrap.dedent(head) + textwrap.dedent(test)}).run(apart=apart)


def assert_is_failed(ran, operation):
    ran.came_to(1, failed=1).says("[ignored-failure]", operation)


def test_a_request_function_of_the_application_is_known_by_its_arguments(example):
    definitions = """
        class Zones:
            def _request(self, method, path, data=None):
                raise NotImplementedError
    """
    test = """
        @explored
        def test_run():
            zones = app.Zones()
            zones._request = Mock(return_value={"id": "zone_1"})
            app.run(zones)
    """
    service = 'observed("https://zones.invalid", writes=[write("POST /zones")])'
    ran = run(example, 'api._request("POST", "/zones", data={})', service, test, definitions)
    assert_is_failed(ran, "zones.post_zones")


@pytest.mark.integration
def test_mail_that_flask_mail_suppresses_gets_faults(example):
    test = """
        import flask, flask_mail

        @explored
        def test_run():
            web = flask.Flask("web")
            web.testing = True
            mail = flask_mail.Mail(web)
            with web.app_context(), mail.record_messages() as outbox:
                app.run(mail)
            assert len(outbox) == 1
    """
    call = "api.send_message('Hi', sender='shop@app.test', recipients=['ada@app.test'])"
    service = 'observed("smtp", writes=[write("send", effect="irreversible")])'
    assert_is_failed(run(example, call, service, test), "smtp.send")


@pytest.mark.integration
def test_a_subclass_of_stubber_responds(example):
    test = """
        import botocore.session, botocore.stub

        class Stubber(botocore.stub.Stubber):
            def _get_response_handler(self, model, params, **event):
                return super()._get_response_handler(model, params, **event)

        @explored
        def test_run():
            keys = {"aws_access_key_id": "made-up", "aws_secret_access_key": "made-up"}
            session = botocore.session.Session()
            client = session.create_client("sqs", "us-east-1", endpoint_url="https://sqs.test", **keys)
            with Stubber(client) as stubber:
                stubber.add_response("create_queue", {})
                app.run(client)
                stubber.assert_no_pending_responses()
    """
    service = 'observed("aws", writes=[write("sqs.CreateQueue")])'
    ran = run(example, "api.create_queue(QueueName='orders')", service, test, apart=True)
    assert_is_failed(ran, "CreateQueue")


def test_the_exception_of_an_http_mock_reaches_the_code_unchanged(example):
    definitions = """
        import requests

        def order():
            try:
                requests.get("http://shop.test/vendors/7", timeout=5)
            except requests.HTTPError:
                requests.post("http://shop.test/orders", timeout=5).raise_for_status()
    """
    test = """
        import requests, requests_mock

        @explored
        def test_run():
            with requests_mock.Mocker() as mock:
                mock.get("http://shop.test/vendors/7", exc=requests.HTTPError())
                orders = mock.post("http://shop.test/orders")
                app.run(None)
            assert orders.called
    """
    run(example, "order()", ORDERS, test, definitions).came_to(1, failed=1).says("[ignored-failure]")


def test_fake_sockets_respond_to_requests(example):
    test = """
        import io, socket

        @explored
        def test_run(monkeypatch):
            fake = MagicMock()
            fake.makefile.return_value = io.BytesIO(b"HTTP/1.1 201 Created\\r\\n\\r\\n")
            monkeypatch.setattr(socket, "socket", fake)
            monkeypatch.setattr(socket, "create_connection", lambda *_: fake)
            app.run(None)
            assert b"POST /orders" in fake.sendall.call_args_list[0].args[0]
    """
    call, definitions = 'urlopen("http://shop.test/orders", b"", 5)', "from urllib.request import urlopen"
    assert_is_failed(run(example, call, ORDERS, test, definitions), "shop.post_orders")


def test_a_mock_in_place_of_a_method_gets_no_instance(example):
    test = """
        @explored
        @patch("requests.Session.send")
        def test_run(send):
            app.run(None)
            assert send.call_args.args[0].url == "http://shop.test/orders"
    """
    call = "requests.Session().post('http://shop.test/orders', timeout=5)"
    assert_is_failed(run(example, call, ORDERS, test, "import requests"), "shop.post_orders")


def test_a_mock_that_a_decorator_has_made_forgets_the_calls_of_earlier_runs(example):
    test = """
        @explored
        @patch("app.Client", return_value=MagicMock())
        def test_run(client):
            app.run(None)
            client.return_value.create_locker.assert_called_once()
    """
    service = 'observed("app.Client", writes=[write("create_locker")])'
    ran = run(example, "Client().create_locker('ada')", service, test, "class Client: ...")
    assert_is_failed(ran, "create_locker")


def test_a_client_can_be_patched_through_a_werkzeug_proxy(example):
    definitions = """
        from werkzeug.local import LocalProxy

        class Client:
            def create_locker(self, name): ...

        real = Client()
        client = LocalProxy(lambda: real)
    """
    test = """
        @explored
        def test_run():
            with patch("app.client.create_locker"):
                app.run(None)
    """
    service = 'observed("mock:client", writes=[write("create_locker")])'
    assert_is_failed(run(example, "client.create_locker('ada')", service, test, definitions), "create_locker")


def test_a_result_whose_id_raises_is_explored(example):
    test = """
        class Port:
            @property
            def id(self):
                raise NotImplementedError

        @explored
        def test_run():
            client = Mock(**{"create_port.return_value": Port()})
            app.run(client)
    """
    service = 'observed("client", writes=[write("create_port")])'
    assert_is_failed(run(example, "api.create_port()", service, test), "client.create_port")


def test_only_a_name_for_this_machine_may_be_looked_up(tmp_path, monkeypatch):
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.1 Redis both  # db\n\n192.0.2.1 both far\n")
    assert loopback_aliases(hosts) == {"redis"}
    monkeypatch.setattr(network_guard, "loopback_aliases", lambda: loopback_aliases(hosts))
    # These are the audit events of look-ups, without the look-ups.
    with network_guard.LeakGuard() as guard:
        sys.audit("socket.getaddrinfo", "redis", 6379, 0, 0, 0)
        with pytest.raises(LeakError):
            sys.audit("socket.getaddrinfo", "both", 6379, 0, 0, 0)
    assert [leak.host for leak in guard.leaks] == ["both"]


def test_a_proxy_of_a_django_connection_is_that_connection(monkeypatch):
    class Connection:
        def set_rollback(self): ...

    real = Connection()
    handler = SimpleNamespace(all=lambda **_: [real, SimpleNamespace(set_rollback=real.set_rollback)])
    settings = SimpleNamespace(configured=True)
    monkeypatch.setitem(sys.modules, "django.db", SimpleNamespace(connections=handler))
    monkeypatch.setitem(sys.modules, "django.conf", SimpleNamespace(settings=settings))
    assert django_connections() == [real]
