"""Tests for `sagaproof init`."""

from __future__ import annotations

import ast
import os
import subprocess
import sys
import textwrap
import tomllib
from collections.abc import Mapping
from pathlib import Path

import pytest

from sagaproof._cli import main as cli

REFUND = """
    import httpx

    BILLING, CRM = "https://billing.acme.example/api", "https://crm.test"

    def refund(customer: str, ticket: str, cents: int) -> str:
        with httpx.Client(timeout=5) as http:
            credit = post(http, f"{BILLING}/credits", {"customer": customer, "amount": cents})
            try:
                post(http, f"{CRM}/tickets/{ticket}/notes", {"text": "credited"})
            except httpx.HTTPError:
                post(http, f"{BILLING}/credits/{credit['id']}/reverse")
                return "compensated"
        return "completed"

    def post(http, url, body=None):
        response = http.post(url, json=body)
        response.raise_for_status()
        return response.json()
"""
CLIENTS = """
    from shop.config import STOCK

    class Stock:
        def __init__(self, http):
            self.http = http

        def reserve(self, sku):
            body = {"sku": sku}
            return self.http.post(f"{STOCK}/reservations", json=body).raise_for_status().json()["id"]

        def release(self, number):
            self.http.post(f"{STOCK}/reservations/{number}/release").raise_for_status()

    def charge(http, customer, amount):
        body = {"customer": customer, "amount": amount}
        http.post("https://pay.example/charges", json=body).raise_for_status()
"""
BUY = """
    import httpx
    from shop import clients
    from shop.clients import Stock

    def buy(customer: str, sku: str, amount: int) -> str:
        with httpx.Client(timeout=5) as http:
            stock = Stock(http)
            held = stock.reserve(sku)
            try:
                clients.charge(http, customer, amount)
            except httpx.HTTPError:
                stock.release(held)
                return "cancelled"
        return "bought"
"""
SHOP = {
    "shop/__init__.py": "",
    "shop/config.py": 'STOCK = "https://stock.example"\n',
    "shop/clients.py": CLIENTS,
    "shop/buying.py": BUY,
}


class Repository:
    """A folder with these files, and the command `sagaproof init` in it."""

    def __init__(self, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder = folder
        self._capsys = capsys
        self.errors = ""

    def add(self, files: Mapping[str, str | bytes]) -> Repository:
        for name, text in files.items():
            path = self.folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text if isinstance(text, bytes) else textwrap.dedent(text).lstrip().encode())
        return self

    def init(self, *arguments: str, code: int = 0) -> str:
        assert cli.main(["init", str(self.folder), *arguments]) == code
        out, self.errors = self._capsys.readouterr()
        return out

    def text(self, name: str) -> str:
        return (self.folder / name).read_text(encoding="utf-8")

    def all(self) -> dict[str, bytes]:
        paths = (path for path in self.folder.rglob("*") if path.is_file() and "__pycache__" not in str(path))
        return {path.relative_to(self.folder).as_posix(): path.read_bytes() for path in paths}

    def pytest(self, *arguments: str) -> str:
        """What pytest prints there, in a process of its own; `rc=` at the end."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "COV"))}
        kept |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "COLUMNS": "100"}
        command = [sys.executable, "-P", "-m", "pytest", "-p", "_sagaproof_pytest", "-p", "no:cacheprovider"]
        done = subprocess.run(
            [*command, *arguments], cwd=self.folder, env=kept, capture_output=True, text=True, check=False
        )
        return f"{done.stdout}{done.stderr}\nrc={done.returncode}"


@pytest.fixture
def repository(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Repository:
    return Repository(tmp_path, capsys)


EXAMPLE = "test_saga_example.py"


def uncommented(text: str) -> str:
    """The skeletons of a generated file, as the user would uncomment them."""
    return "\n".join(line[2:] for line in text[text.index("# from sagaproof") :].splitlines())


def assert_example_has_findings(repository: Repository) -> None:
    output = repository.pytest("--saga-faults=1")
    assert "rc=1" in output, output
    assert "compensated-is-clean" in output, output
    assert "harness error" not in output


def test_example_runs_in_a_project_with_its_own_world_fixture(repository: Repository) -> None:
    conftest = """
        import pytest

        @pytest.fixture
        def world():
            return {"players": []}

        @pytest.fixture(autouse=True)
        def player(world):
            world["players"].append("ann")
    """
    repository.add({"conftest.py": conftest}).init()

    assert_example_has_findings(repository)


def test_example_runs_in_an_empty_repository(repository: Repository) -> None:
    said = repository.init()

    assert "no function that makes several HTTP writes" in said
    assert f"pytest {EXAMPLE}" in said
    assert set(repository.all()) == {EXAMPLE, "pyproject.toml"}
    assert tomllib.loads(repository.text("pyproject.toml")) == {"tool": {"sagaproof": {"faults": 2}}}
    clean = repository.pytest("--saga-plan=")
    assert "rc=0" in clean, clean
    assert "Check the set-up of the test" not in clean
    assert_example_has_findings(repository)


def test_example_runs_despite_unimportable_code_and_existing_settings(repository: Repository) -> None:
    settings = """
        [tool.sagaproof]
        systems = ["mail"]
        hosts = { billing = "https://billing.acme.example", mail = "https://mail.acme.example" }
    """
    broken = "raise RuntimeError('imported')\n"
    source = broken + textwrap.dedent(REFUND)
    repository.add({"money.py": source, "httpx.py": broken, "decimal.py": broken, "pyproject.toml": settings})

    assert "money.refund" in repository.init()
    assert_example_has_findings(repository)


def test_file_for_a_named_saga_is_skipped(repository: Repository) -> None:
    repository.add({"money.py": "import missing\n" + textwrap.dedent(REFUND)}).init("--saga", "refund")

    output = repository.pytest("-rs")

    assert "1 skipped" in output
    assert "complete the skeleton" in output
    assert "rc=0" in output


def test_skeleton_declares_services_and_undos(repository: Repository) -> None:
    said = repository.add(SHOP).init()

    assert "shop.buying.buy (line 5): 3 HTTP writes" in said
    assert uncommented(repository.text(f"tests/{EXAMPLE}")).splitlines() == [
        "from sagaproof import explore, observed, write",
        "from shop.buying import buy",
        "",
        'stock_api = observed("https://stock.example", canned=True, writes=[',
        '    write("POST /reservations", undo="POST /reservations/{id}/release"),',
        "])",
        'pay_api = observed("https://pay.example", canned=True, writes=[',
        '    write("POST /charges"),  # TODO: add undo= or irreversible=True',
        "])",
        "",
        '@explore(saga=buy, systems=[stock_api, pay_api], level="basic")',
        "def test_buy(respx_mock):",
        '    raise NotImplementedError("TODO: mock the HTTP calls, then call buy(...)")',
    ]


@pytest.mark.parametrize(
    ("imports", "statement"),
    [
        ("import httpx", "httpx.post(url)"),
        ("from requests import post as send", "send(url=url)"),
        ("import requests", "requests.Session().request('post', url)"),
        ("import aiohttp", "await aiohttp.ClientSession().post(url)"),
        ("import urllib3", "urllib3.PoolManager().request('POST', url)"),
        ("import urllib.request", "urllib.request.urlopen(url, b'{}')"),
        ("from urllib.request import Request, urlopen", "urlopen(Request(url, method='POST'))"),
    ],
)
def test_writes_of_each_client_are_found_through_a_helper(
    repository: Repository, imports: str, statement: str
) -> None:
    source = f"""
        {imports}
        async def _send(url): {statement}
        async def order():
            await _send("https://shop.test/holds")
            await _send(url="https://shop.test/charges")
    """

    said = repository.add({"shop.py": source}).init("--dry-run")

    assert "shop.order (line 3): 2 HTTP writes" in said
    assert 'write("POST /holds")' in said
    assert 'write("POST /charges")' in said
    assert "async def test_order(" in said


def test_methods_callbacks_and_relative_imports_are_followed(repository: Repository) -> None:
    api = """
        import os, httpx
        def call(method, path):
            httpx.Client(base_url=os.environ["SEATS_URL"]).request(method, path)
    """
    trips = """
        from . import call
        class Trips:
            def book(self, saga):
                saga.step(self.hold, lambda seat: call("DELETE", f"/seats/{seat}"))
            def hold(self):
                call("POST", "/seats")
    """
    files = {"app/__init__.py": "from .api import call", "app/api.py": api, "app/trips.py": trips}

    said = repository.add(files).init("--dry-run")

    assert "from app.trips import Trips" in said
    assert '@explore(saga=Trips.book, systems=[seats_api], level="basic")' in said
    assert "TODO: use the real base URL (SEATS_URL)" in said
    assert 'write("POST /seats", undo="DELETE /seats/{id}")' in said


def test_reads_routes_queues_and_orm_calls_are_not_writes(repository: Repository) -> None:
    source = """
        import httpx
        @app.post("/orders")
        def create(queue, session, order):
            httpx.get("https://shop.test/prices")
            httpx.request("GET", "https://shop.test/stock")
            queue.put(order)
            session.delete(order)
            httpx.post("https://shop.test/orders")
    """

    assert "no function that makes several HTTP writes" in repository.add({"shop.py": source}).init()


def test_list_is_short_and_names_do_not_collide(repository: Repository) -> None:
    said = repository.add({f"money{number}.py": REFUND for number in range(7)}).init()

    assert "2 more; select one with --saga NAME" in said
    tree = ast.parse(uncommented(repository.text(EXAMPLE)))
    tests = {node.name for node in tree.body if isinstance(node, ast.FunctionDef)}
    assert len(tests - {"test_refund"}) == 5


@pytest.mark.parametrize("name", ["refund", "money.refund", "money:refund"])
def test_saga_option_selects_one_function(repository: Repository, name: str) -> None:
    repository.add({**SHOP, "money.py": REFUND}).init("--saga", name)

    test = repository.text("tests/test_saga_refund.py")
    assert "from money import refund" in test
    assert "buy" not in test


def test_saga_option_accepts_a_function_without_visible_writes(repository: Repository) -> None:
    repository.add({"shop.py": "def order(pay): pay()"}).init("--saga", "order")

    assert 'write("POST /..."),  # TODO: fill in the route' in repository.text("test_saga_order.py")


@pytest.mark.parametrize(("name", "meant"), [("money.refnud", "money.refund"), ("refnud", "refund")])
def test_unknown_saga_is_an_error(repository: Repository, name: str, meant: str) -> None:
    repository.add({"money.py": REFUND}).init("--saga", name, code=3)

    assert f"there is no function '{name}'. Did you mean '{meant}'?" in repository.errors
    assert set(repository.all()) == {"money.py"}


def test_only_repositories_with_tests_get_the_scan_hint(repository: Repository) -> None:
    repository.init()
    assert "--saga-scan" not in repository.init()

    said = repository.add({"tests/test_shop.py": ""}).init()

    assert "List tests that make several external writes: pytest --saga-scan" in said
    assert "Explore one: sagaproof init --from-test NODEID" in said


@pytest.mark.parametrize("encoding", ["utf-8-sig", "latin-1"])
def test_source_encodings_are_respected(repository: Repository, encoding: str) -> None:
    cookie = "# coding: latin-1" if encoding == "latin-1" else "#"
    source = cookie + textwrap.dedent(REFUND).replace("def refund", "def rückgabe")

    said = repository.add({"money.py": source.encode(encoding)}).init()

    assert "money.rückgabe" in said
    assert "from money import rückgabe" in repository.text(EXAMPLE)


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("old.py", b"print 'hello'", "cannot be read as Python"),
        ("wide.py", "x = 1".encode("utf-16"), "cannot be read as Python"),
        ("bytes.py", b"x = '\xff'", "cannot be read as Python"),
        ("deep.py", b"x = " + b"1 + " * 100_000 + b"1", "cannot be read as Python"),
        ("huge.py", b"x = 1\n" * 200_000, "is larger than 1 MB"),
        ("my\nscript.py", b"", "is not an importable name"),
        ("class.py", b"", "is not an importable name"),
    ],
    ids=["syntax", "utf-16", "bytes", "deep", "huge", "newline", "keyword"],
)
def test_unusable_file_is_reported(repository: Repository, name: str, content: bytes, reason: str) -> None:
    said = repository.add({"money.py": REFUND, name: content}).init()

    assert f"{name!r} {reason}: skipped" in said
    assert "money.refund" in said


@pytest.mark.parametrize(
    "source",
    [
        "def a(): b()\ndef b(): a()",
        "A = B\nB = A\ndef f(http): http.post(A)",
        "def f(): return " + "x + " * 1500 + "x",
        "".join(f"def f{n}(): f{n + 1}()\n" for n in range(1500)),
        "A0 = '/'\n" + "".join(f"A{n + 1} = A{n} + A{n}\n" for n in range(60)) + "def f(h): h.post(A60)",
        "from .... import x\npattern = '\\d'",
    ],
    ids=["recursion", "circular constants", "long expression", "long call chain", "doubling", "warning"],
)
def test_unusual_code_does_not_stop_the_search(repository: Repository, source: str) -> None:
    assert "money.refund" in repository.add({"money.py": REFUND, "odd.py": source}).init()


def test_text_from_the_project_stays_text(repository: Repository) -> None:
    path = '/a"\'\\\n\r\0\ud800\u2028"""/{x}'
    source = f"""
        import httpx
        def explore():
            httpx.post({"https://user:hunter2@1.shop.test" + path + "?token=hunter2"!r})
            httpx.post("https://1.shop.test/b")
    """
    repository.add({"shop.py": source}).init()

    test = repository.text(EXAMPLE)
    statements = [getattr(node, "name", "") for node in ast.parse(test).body]
    assert statements[-1] == "test_refund"
    skeleton = ast.parse(uncommented(test))
    assert f"POST {path}" in {node.value for node in ast.walk(skeleton) if isinstance(node, ast.Constant)}
    assert "import explore as explore_2" in test
    assert "hunter2" not in test


def test_second_call_changes_nothing(repository: Repository) -> None:
    repository.add(SHOP).init()
    before = repository.all()

    said = repository.init()

    assert "wrote" not in said
    assert f"kept     tests/{EXAMPLE} (--force replaces it)" in said
    assert repository.all() == before


def test_force_replaces_the_test_but_not_the_settings(repository: Repository) -> None:
    toml = '# mine\n[project]\nname = "x"\n\n[tool.sagaproof]\nfaults = 1 # mine\n'
    repository.add({"refund.py": REFUND, EXAMPLE: "# mine\n", "pyproject.toml": toml}).init()
    assert repository.text(EXAMPLE) == "# mine\n"

    repository.init("--force")

    assert "def test_refund()" in repository.text(EXAMPLE)
    assert repository.text("pyproject.toml") == toml


def test_existing_settings_and_comments_stay(repository: Repository) -> None:
    toml = "[tool.pytest.ini_options] # ours\naddopts = []\n\n[tool.ruff]\nline-length = 99\n"
    repository.add({"src/refund.py": REFUND, "pyproject.toml": toml}).init()

    text = repository.text("pyproject.toml")
    assert set(toml.splitlines()) <= set(text.splitlines())
    assert tomllib.loads(text)["tool"]["pytest"]["ini_options"] == {"addopts": [], "pythonpath": ["src"]}


@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        ("pytest.ini", b"", b"[pytest]\npythonpath = src\n"),
        ("pytest.ini", b"[pytest]\r\n", b"[pytest]\r\npythonpath = src\r\n"),
        ("pytest.ini", b"[pytest]\npythonpath = lib\n", b"[pytest]\npythonpath = lib\n"),
        ("tox.ini", b"[pytest]\n  addopts = -q\n", b"[pytest]\n  pythonpath = src\n  addopts = -q\n"),
        ("setup.cfg", b"[tool:pytest]", b"[tool:pytest]\npythonpath = src"),
        ("pytest.toml", b"[pytest]\n", b'[pytest]\npythonpath = ["src"]\n'),
    ],
)
def test_pythonpath_goes_into_the_file_that_pytest_reads(
    repository: Repository, name: str, before: bytes, after: bytes
) -> None:
    repository.add({"src/refund.py": REFUND, name: before}).init()

    assert repository.all()[name] == after
    assert "pythonpath" not in repository.text("pyproject.toml")


def test_dry_run_prints_the_files_and_writes_nothing(repository: Repository) -> None:
    before = repository.add({"refund.py": REFUND}).all()

    said = repository.init("--dry-run")

    assert repository.all() == before
    assert "def test_refund()" in said
    assert "[tool.sagaproof]" in said


@pytest.mark.parametrize(
    ("files", "says"),
    [
        ({"pyproject.toml": "[tool\n"}, "pyproject.toml cannot be read: "),
        ({"pyproject.toml": b"# caf\xe9\n"}, "pyproject.toml cannot be read: "),
        ({"pyproject.toml": "tool = { x = 1 }\n"}, "nothing can be added to "),
        (
            {"pyproject.toml": "[project]\n", "src/a.py": REFUND, "pytest.ini": "[pytest\n"},
            "pytest.ini cannot be",
        ),
    ],
    ids=["broken toml", "not utf-8", "a table that takes no more", "broken ini"],
)
def test_settings_that_cannot_be_read_are_an_error_and_nothing_is_written(
    repository: Repository, files: dict[str, str | bytes], says: str
) -> None:
    before = repository.add(files).all()

    repository.init(code=3)

    assert says in repository.errors
    assert repository.all() == before


def test_a_folder_that_takes_no_files_is_an_error_and_nothing_is_changed(
    repository: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    repository.add({"refund.py": REFUND})
    before = repository.all()

    def refuse(*_: object, **__: object) -> None:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(Path, "replace", refuse)
    repository.init(code=3)

    assert "cannot be written: Permission denied. Make its folder writable" in repository.errors
    assert repository.all() == before


def test_a_folder_that_is_not_there_is_an_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["init", str(tmp_path / "gone")]) == 3
    assert "there is no folder" in capsys.readouterr().err
