"""The audit on the less common ways in which tests replace a client."""

import textwrap

import pytest
from tests.plugin.audited import AUDIT, with_responses


def swallowing(call, definitions):
    """Return a module whose `run(api)` ignores the failure of a call."""
    return f"{textwrap.dedent(definitions)}\ndef run(api):\n    try: {call}\n    except Exception: pass\n"


def test_a_request_function_of_the_application_is_known_by_its_arguments(example):
    definitions = """
        class Zones:
            def _request(self, method, path, data=None):
                raise NotImplementedError
    """
    app = swallowing('api._request("GET", "/zones"); api._request("POST", "/zones", data={})', definitions)
    test = """
        from unittest.mock import Mock
        import app

        def test_run():
            zones = app.Zones()
            zones._request = Mock(return_value={"id": "zone_1"})
            app.run(zones)
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT).came_to(1, passed=1)
    ran.says("zones.post_zones", "[ignored-failure]").audited(sites=1)


def test_an_exception_for_server_errors_is_not_raised_for_a_timeout(example):
    app = """
        import requests

        class Api5xxError(Exception): ...

        def call(method, path):
            if requests.request(method, f"https://zones.test{path}", timeout=5).status_code >= 400:
                raise Api5xxError

        def run():
            try:
                call("POST", "/zones")
            except Api5xxError:
                call("POST", "/zones")
    """
    test = "import app\ndef test_run(monkeypatch): monkeypatch.setattr(app, 'call', lambda *_: {}); app.run()"
    ran = example({"app": app, "test_app": test}).run(*AUDIT).audited(problems=1, sites=1)
    # A timeout would be the simpler example of the duplicate.
    ran.says("[duplicate-write]", "=500-applied").does_not_say("=lost")


def test_an_error_in_a_successful_response_marks_a_test_of_a_failure(example):
    body = "def run(): requests.post(f'{URL}/orders', timeout=5)"
    project = with_responses(example, body, "post.return_value.json.return_value = {'ok': False}; app.run()")
    project.run(*AUDIT).came_to(0, passed=1).says("is unknown", "[ignored-failure]")
    happy = (project.path / "test_app.py").read_text().replace("False", "True")
    example({"test_happy": happy}).run(*AUDIT).came_to(1, passed=2).says("--from-test test_happy.py")


def test_a_patched_function_that_posts_with_a_given_client_writes(example):
    definitions = """
        def comment_on_issue(api):
            api.post("/issues/7/comments")
    """
    app = swallowing("comment_on_issue(api)", definitions)
    test = """
        from unittest.mock import patch
        import app

        def test_run():
            with patch("app.comment_on_issue"):
                app.run(None)
    """
    example({"app": app, "test_app": test}).run(*AUDIT).came_to(1, passed=1).says("[ignored-failure]")


@pytest.mark.integration
def test_a_patched_method_of_a_celery_task_writes(example):
    definitions = """
        import celery

        @celery.Celery().task
        def refresh(): ...
    """
    app = swallowing("refresh.delay()", definitions)
    test = """
        from unittest.mock import patch
        import app

        def test_run():
            with patch.object(app.refresh, "delay"):
                app.run(None)
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT, apart=True).came_to(1, passed=1)
    ran.says("[ignored-failure]")


def test_registering_a_hook_copying_a_result_and_closing_are_no_writes(example):
    app = """
        def run(client):
            client.meta.events.register("send", print)
            client.events.create("sale").model_copy()
            client.close()
    """
    test = "import app\nfrom unittest.mock import Mock\ndef test_run(): app.run(Mock())"
    example({"app": app, "test_app": test}).run(*AUDIT).came_to(0, passed=1).audited(sites=1)


def test_uploads_of_different_files_are_no_retries(example):
    app = """
        import requests

        def run():
            files = [{"file": (name, b"text")} for name in ("a.txt", "b.txt")]
            responses = [requests.put("https://shop.test/files", files=file, timeout=5) for file in files]
            for response in responses:
                response.raise_for_status()
    """
    test = """
        import responses, app

        @responses.activate
        def test_run():
            responses.put("https://shop.test/files")
            app.run()
    """
    example({"app": app, "test_app": test}).run(*AUDIT).came_to(0, passed=1).audited(sites=1)


@pytest.mark.integration
def test_mail_that_flask_mail_suppresses_gets_faults(example):
    app = swallowing("api.send_message('Hi', sender='shop@app.test', recipients=['ada@app.test'])", "")
    test = """
        import flask, flask_mail, app

        def test_run():
            web = flask.Flask("web")
            web.testing = True
            mail = flask_mail.Mail(web)
            with web.app_context(), mail.record_messages() as outbox:
                app.run(mail)
            assert len(outbox) == 1
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT).came_to(1, passed=1)
    ran.prints_line("[ignored-failure]", "smtp.send")


def test_a_subclass_of_stubber_responds(example):
    test = """
        import botocore.session, botocore.stub, app

        class Stubber(botocore.stub.Stubber):
            def _get_response_handler(self, model, params, **event):
                return super()._get_response_handler(model, params, **event)

        def test_run():
            keys = {"aws_access_key_id": "made-up", "aws_secret_access_key": "made-up"}
            client = botocore.session.Session().create_client("sqs", "us-east-1", **keys)
            with Stubber(client) as stubber:
                stubber.add_response("create_queue", {})
                app.run(client)
                stubber.assert_no_pending_responses()
    """
    project = example({"app": swallowing("api.create_queue(QueueName='orders')", ""), "test_app": test})
    project.run(*AUDIT, apart=True).came_to(1, passed=1).says("[ignored-failure]")


def test_the_exception_of_an_http_mock_reaches_the_code_unchanged(example):
    app = """
        import contextlib, requests

        def run():
            with contextlib.suppress(requests.HTTPError):
                requests.get("https://shop.test/vendors/7", timeout=5)
            requests.post("https://shop.test/vendors", timeout=5).raise_for_status()
    """
    test = """
        import requests, requests_mock, app

        def test_run():
            with requests_mock.Mocker() as mock:
                mock.get("https://shop.test/vendors/7", exc=requests.HTTPError())
                mock.post("https://shop.test/vendors")
                app.run()
    """
    example({"app": app, "test_app": test}).run(*AUDIT).came_to(0, passed=1).audited(sites=1)


def test_the_last_of_two_calls_is_the_subject_of_a_test(example):
    body = """
        def prepare():
            requests.post(f"{URL}/orders", timeout=5).raise_for_status()

        def run():
            requests.post(f"{URL}/parcels", timeout=5)
    """
    ran = with_responses(example, body, "app.prepare(); app.run()").run(*AUDIT).came_to(1, passed=1)
    ran.shows(r"(?m)--saga-plan=shop.post_parcels\S+$").audited(sites=2, unexplored=0)


def test_fake_sockets_respond_to_requests(example):
    definitions = "from urllib.request import urlopen"
    app = swallowing('urlopen("http://shop.test/orders", b"", 5)', definitions)
    test = """
        import io, socket
        from unittest.mock import MagicMock
        import app

        def test_run(monkeypatch):
            fake = MagicMock()
            fake.makefile.return_value = io.BytesIO(b"HTTP/1.1 201 Created\\r\\n\\r\\n")
            monkeypatch.setattr(socket, "socket", fake)
            monkeypatch.setattr(socket, "create_connection", lambda *_: fake)
            app.run(None)
            assert b"POST /orders" in fake.sendall.call_args_list[0].args[0]
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT).came_to(1, passed=1)
    ran.says("shop.post_orders", "[ignored-failure]")


def test_a_test_and_its_saga_read_the_same_clock(example):
    body = """
        import time

        def run(due):
            if abs(time.time() - due) < 60:
                requests.post(f"{URL}/orders", timeout=5).raise_for_status()
    """
    project = with_responses(example, body, "import time; app.run(time.time())")
    project.run(*AUDIT).came_to(0, passed=1).audited(sites=1)


@pytest.mark.parametrize(("unchecked", "status"), [("mutation { close }", 1), ("query { orders }", 0)])
def test_graphql_queries_are_reads(example, unchecked, status):
    body = f"""
        def run():
            requests.post(f"{{URL}}/graphql", json={{"query": "{unchecked}"}}, timeout=5)
            for _ in range(2):
                requests.post(f"{{URL}}/graphql", json={{"query": "{{ me }}"}}, timeout=5).raise_for_status()
            requests.post(f"{{URL}}/orders", timeout=5).raise_for_status()
    """
    with_responses(example, body).run(*AUDIT).came_to(status, passed=1).audited(unexplored=0)
