"""Tests for `sagaproof init --from-test`."""

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from tests.messages import assert_any_message, assert_message
from tests.plugin import recorded_projects as projects
from tests.plugin.recorded_projects import SHOP

from sagaproof._cli import main as cli

HOLD = 'write("POST /holds", ref="data.hold", undo="DELETE /holds/{hold_id}")'


def record(project: Any, nodeid: str) -> dict[str, Any]:
    """Run the recording step in this process."""
    result = project.path / "result.json"
    options = ("--sagaproof-init-step=record", f"--sagaproof-init-result={result}")
    ran = project.run("-p", "sagaproof._scaffold.subprocess_plugin", *options, nodeid)
    assert result.exists(), ran.output + ran.errors
    return json.loads(result.read_text())


def explored_source(project: Any, nodeid: str, **outcomes: int) -> str:
    """Record a test, check that the generated file explores it, and return its source."""
    result = record(project, nodeid)
    assert "error" not in result, result
    Path(result["path"]).write_text(result["source"], encoding="utf-8")
    ran = project.run(result["path"]).came_to(1, failed=1, **outcomes)
    ran.explored(tests=1, clean=0, with_problems=1)
    return result["source"]


def test_guesses_declarations(example: Any) -> None:
    source = explored_source(example(SHOP), "test_orders.py::test_checkout")

    assert HOLD in source
    assert 'write("POST /parcels", effect="irreversible")' in source
    assert 'key="Idempotency-Key",  # guess' in source
    assert "canned=True,  # guess" in source
    assert "saga=checkout," in source
    assert 'claim=lambda result: result.get("status") == "shipped",  # guess' in source
    assert "hunter2" not in source


@pytest.mark.integration
@pytest.mark.parametrize(
    "files",
    [projects.RESPONSES, projects.REQUESTS_MOCK],
    ids=["responses", "requests-mock"],
)
def test_learns_reads_alerts_and_the_field_of_an_undo(example: Any, files: Mapping[str, str]) -> None:
    source = explored_source(example(files), "test_it.py")

    assert "saga=Billing.run," in source
    assert 'reads=["POST /oauth/token"]' in source
    assert 'write("POST /charges", ref="id", undo="POST /refunds", by="charge")' in source
    assert 'write("POST /services/{service_id}", alert=True)' in source
    assert "claim=lambda result: result is True," in source
    assert "QwErTy" not in source


def test_pairs_opposite_calls_and_takes_no_unexplained_call_for_an_alert(example: Any) -> None:
    app = """
        def bind(network, port):
            network.attach_address_to_port(network.get_address("public").id, port.id)
            try:
                network.create_route("default")
            except Exception:
                try:
                    network.detach_address_from_port(port)
                except Exception:
                    pass
                network.update_quota("ports")
                raise
    """
    test = """
        from unittest.mock import Mock
        from app import bind

        def test_bind():
            bind(Mock(), Mock())
    """

    source = explored_source(example({"app": app, "test_app": test}), "test_app.py::test_bind")

    assert 'write("attach_address_to_port", undo="detach_address_from_port"' in source
    assert 'write("update_quota", effect="convergent")' in source
    assert "alert=True)" not in source


def test_reuses_a_method_with_its_fixtures_marks_and_one_case(example: Any) -> None:
    test = r"""
        import pytest
        from orders import checkout

        pytestmark = pytest.mark.usefixtures("shop")

        @pytest.fixture
        def write():
            return "a name that the generated file also needs"

        class TestOrders:
            def test_other(self):
                pass

            class TestPaid:
                @pytest.mark.parametrize("note", ["first", 'a "b" {c}'])
                def test_checkout(self, write, note):
                    assert checkout()["status"] == "shipped"

                def test_other(self):
                    pass
    """
    nodeid = 'test_orders.py::TestOrders::TestPaid::test_checkout[a "b" {c}]'

    source = explored_source(example({**SHOP, "test_orders": test}), nodeid, skipped=1)

    assert r'!= "a \"b\" {c}"' in source


def test_warns_about_a_test_of_a_failure(example: Any) -> None:
    mocks = 'shop.post("/parcels").respond(402); shop.delete("/holds/h1").respond(json={})'
    test = projects.TEST.replace("assert", f"{mocks}; assert not")

    found = record(example({**SHOP, "test_orders": test}), "test_orders.py")["found"]

    assert_message(found[-1], 402, "POST /parcels")


@pytest.mark.integration
def test_reuses_a_unittest_case_and_ignores_its_set_up(example: Any) -> None:
    test = """
        import unittest
        import pytest
        from orders import checkout, send

        @pytest.mark.usefixtures("shop")
        class Orders(unittest.IsolatedAsyncioTestCase):
            def setUp(self):
                send("POST", "/parcels")

            async def test_checkout(self):
                send("POST", "/parcels")
                self.assertEqual(checkout()["status"], "shipped")

            def test_other(self):
                pass
    """
    source = explored_source(example({**SHOP, "test_orders": test}), "test_orders.py::Orders::test_checkout")

    assert "saga=checkout," in source
    assert HOLD in source


@pytest.mark.integration
@pytest.mark.parametrize(
    ("mode", "path", "extra"),
    [
        ("importlib", "orders_test.py", {}),
        ("importlib", "checks/test_orders.py", {}),
        ("prepend", "checks/test_a.py", {"checks/__init__.py": ""}),
        ("prepend", "test_odd-name.py", {}),
    ],
)
def test_import_modes(example: Any, mode: str, path: str, extra: Mapping[str, str]) -> None:
    files = {**SHOP, **extra, path: projects.TEST, "pytest.ini": f"[pytest]\naddopts = --import-mode={mode}"}

    assert HOLD in explored_source(example(files), path)


@pytest.mark.parametrize(
    ("body", "named"),
    [
        ("assert not checkout()", "AssertionError"),
        ("pytest.skip('later')", "(later)"),
        ("pass", "writes"),
        ("checkout(); sys.audit('socket.getaddrinfo', 'real.test', 443, 0, 0, 0)", "real.test"),
        ("checkout(); seen.append(1); assert seen == [1]", "AssertionError"),
        ("pass\ndef test_second(): pass", "2"),
    ],
)
def test_explains_why_a_test_cannot_be_used(example: Any, body: str, named: str) -> None:
    test = f"import sys, pytest\nfrom orders import *\nseen = []\ndef test_it(shop):\n    {body}"

    assert_message(
        record(example({**SHOP, "test_it": test}), "test_it.py")["error"]["what"],
        named,
        varying=r"assert .*\.py:\d+",
    )


def test_of_writes_in_separate_calls_the_first_is_explored(example: Any) -> None:
    test = "from orders import send\ndef test_it(shop):\n    send('POST', '/holds'); send('POST', '/parcels')"

    result = record(example({**SHOP, "test_it": test}), "test_it.py")

    assert_any_message(result["found"], "--action", "send:2")
    source = result["source"]
    assert "saga=send," in source
    assert 'write("POST /holds"' in source
    assert "parcels" not in source


@pytest.mark.parametrize(
    ("arguments", "named"),
    [(["--from-test=--help"], ["'--help'"]), (["--from-test=a", "--saga=b"], ["--from-test", "--saga"])],
)
def test_wrong_arguments(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], arguments: list[str], named: list[str]
) -> None:
    assert cli.main(["init", str(tmp_path), *arguments]) == 3
    assert_message(capsys.readouterr().err, *named)


@pytest.fixture
def init(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], example: Any) -> Any:  # noqa: ARG001
    """Run the command; its subprocesses load only the plugins that they need."""
    monkeypatch.setenv("PYTEST_PLUGINS", "_sagaproof_pytest")

    def run(project: Any, *arguments: str, code: int = 0) -> str:
        returned = cli.main(["init", str(project.path), "--from-test", *arguments])
        output = "".join(capsys.readouterr())
        assert returned == code, output
        return output

    return run


@pytest.mark.integration
def test_dry_run_write_keep_and_force(example: Any, init: Any) -> None:
    project = example({**SHOP, "pytest.ini": "[pytest]\naddopts = -p xdist -n2"})
    before, file = set(project.path.iterdir()), project.path / "test_orders_saga_checkout.py"

    assert HOLD in init(project, "test_orders.py", "--dry-run")
    assert set(project.path.iterdir()) == before
    assert re.search(r"explored \d+ problem", init(project, "test_orders.py"))
    assert set(project.path.iterdir()) == {*before, file}
    file.write_text("# mine")
    assert_message(init(project, "test_orders.py"), "--force")
    assert file.read_text() == "# mine"
    init(project, "test_orders.py", "--force")
    assert HOLD in file.read_text()


@pytest.mark.integration
def test_writes_nothing_if_the_generated_test_does_not_run(example: Any, init: Any) -> None:
    orders = projects.ORDERS.replace('send("DELETE"', 'send("GET"')
    project = example({**SHOP, "orders": orders})
    before = set(project.path.iterdir())

    assert_any_message(init(project, "test_orders.py", code=3).splitlines(), "GET https://shop.test/holds/h1")
    assert_any_message(
        init(project, "test_orders.py::test_missing", code=3).splitlines(), "'test_orders.py::test_missing'"
    )
    assert set(project.path.iterdir()) == before


@pytest.mark.integration
@pytest.mark.parametrize(
    ("files", "writes", "expected"),
    [
        (
            projects.PYTEST_HTTPX,
            3,
            ["saga=book,", '"POST /hotels", ref="id", undo="POST /hotels/{hotel_id}/'],
        ),
        (projects.MOTO, 2, ['"s3.PutObject", ref="Key", undo="s3.DeleteObject", by="Key", idempotent=True']),
        (projects.FLASK, 2, ['saga="POST /carts/{cart_id}/checkout"', 'result.json.get("status") ==', HOLD]),
        (projects.FASTAPI, 2, ["from web import checkout", HOLD]),
        (projects.DJANGO, 2, ["saga=Checkout.post,", HOLD]),
    ],
    ids=["pytest-httpx", "moto", "flask", "fastapi", "django"],
)
def test_libraries(
    example: Any, init: Any, files: Mapping[str, str], writes: int, expected: list[str]
) -> None:
    project = example(files)
    scan = project.pytester.runpytest_subprocess("--saga-scan", "test_it.py")
    assert scan.ret == 0
    assert f"test_it: {writes} writes" in scan.stdout.str()

    output = init(project, "test_it.py", "--dry-run")

    # The upload deletes its file even if the message was sent. A duplicate by botocore is no second problem.
    result = "1 problem in" if files is projects.MOTO else r"\d+ problems? in"
    assert re.search(f"explored {result}", output), output
    assert [text for text in expected if text not in output] == [], output
