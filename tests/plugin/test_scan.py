"""Tests for `pytest --saga-scan`."""

from typing import Any

import pytest
from tests.plugin.recorded_projects import RESPONSES, SHOP


def test_lists_writes_and_a_quoted_command(example: Any) -> None:
    test = """
        import pytest
        from orders import checkout

        @pytest.mark.parametrize("cart", ["two mugs"])
        def test_checkout(shop, cart):
            checkout()

        def test_broken(shop):
            assert not checkout()
    """
    ran = example({**SHOP, "test_orders": test}).run("--saga-scan").came_to(1, passed=1, failed=1)

    ran.says(
        "test_orders.py::test_checkout[two mugs]: 2 writes\n"
        "    POST https://shop.test/holds\n"
        "    POST https://shop.test/parcels\n"
        "  sagaproof init --from-test 'test_orders.py::test_checkout[two mugs]'\n",
    )
    ran.prints_line("test_broken: 2 writes").prints_line("2 tests", "2 scanned")


def test_ignores_writes_of_fixtures_and_of_the_test_itself(example: Any) -> None:
    test = """
        import unittest
        import httpx
        import pytest
        from orders import checkout, send

        @pytest.fixture
        def order(shop):
            checkout()
            yield
            checkout()

        def test_fixture(order):
            send("POST", "/holds")

        def test_requested_later(request):
            request.getfixturevalue("order")

        def test_direct(shop):
            httpx.post("https://shop.test/holds")
            httpx.post("https://shop.test/parcels")

        @pytest.mark.usefixtures("shop")
        class Case(unittest.TestCase):
            def setUp(self):
                checkout()

            def test_set_up(self):
                pass
    """
    ran = example({**SHOP, "test_orders": test}).run("--saga-scan").came_to(0, passed=4)

    ran.prints_line("4 scanned")


def test_counts_a_request_once_when_two_layers_see_it(example: Any) -> None:
    files = {
        "jobs": """
            import requests

            def run(url):
                session = requests.Session()
                session.trust_env = False
                session.post(f"{url}/a")
                session.post(f"{url}/b")
        """,
        "test_it": """
            import threading
            from http.server import BaseHTTPRequestHandler, HTTPServer
            import responses
            from jobs import run

            class Handler(BaseHTTPRequestHandler):
                def do_POST(self):
                    self.send_response(204)
                    self.end_headers()

            @responses.activate
            def test_it():
                with HTTPServer(("127.0.0.1", 0), Handler) as server:
                    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
                    responses.add_passthru("http://127.0.0.1")
                    run(f"http://127.0.0.1:{server.server_port}")
                    server.shutdown()
        """,
    }
    example(files).run("--saga-scan").came_to(0, passed=1).says("test_it: 2 writes")


def test_leaves_explored_tests_and_worlds_alone(example: Any) -> None:
    test = """
        from sagaproof import explore
        from shop import Shop, read_only

        @explore(systems=[Shop], faults=1)
        def test_explored(world):
            return read_only()

        def test_world(world):
            assert world.billing

        def test_world_requested_later(request):
            assert request.getfixturevalue("world").billing

        def test_explores_in_its_body():
            explore(systems=[Shop], faults=1)(lambda world: read_only())()
    """
    ran = example({"test_it": test}).run("--saga-scan").came_to(0, passed=4)

    ran.prints_line("scanned)")


def test_an_unsupported_client_is_reported_and_fails_no_test(example: Any) -> None:
    test = """
        import pytest
        import urllib3

        @pytest.fixture
        def old_urllib3(monkeypatch):
            monkeypatch.delattr(urllib3.HTTPConnectionPool, "_get_timeout")

        def test_it(old_urllib3):
            pass
    """
    ran = example({"test_it": test}).run("--saga-scan").came_to(0, passed=1)

    ran.prints_line("1 not scanned", "urllib3", varying=r"(?<=urllib3 )\d\S*")


@pytest.mark.integration
def test_works_under_xdist(example: Any) -> None:
    ran = example({**SHOP, **RESPONSES}).run("--saga-scan", "-n2", apart=True).came_to(0, passed=2)

    ran.says("test_it.py::test_it: 2 writes", "test_orders.py::test_checkout: 2 writes")
