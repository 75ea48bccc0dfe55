"""Tests for `sagaproof init`."""

import os
import subprocess
import sys
import textwrap
import tomllib
from collections.abc import Mapping
from pathlib import Path

import pytest
from tests.messages import assert_any_message, assert_message
from tests.stdlib_patches import patch_for_sagaproof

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
SHOP = {"shop/__init__.py": "", "shop/buying.py": "def buy(): ..."}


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
    assert "[unknown-outcome]" in output, output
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

    assert "sagaproof init --saga NAME" in said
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

    repository.init()
    assert_example_has_findings(repository)


def test_file_for_a_named_saga_is_skipped(repository: Repository) -> None:
    repository.add({"money.py": "import missing\n" + textwrap.dedent(REFUND)}).init("--saga", "refund")

    output = repository.pytest("-rs")

    assert "1 skipped" in output
    assert_any_message(output.splitlines(), "SKIPPED [1]", "test_saga_refund.py")
    assert "rc=0" in output


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("source", "name"),
    [("def explore(): ...", "explore"), ("class Trips:\n    async def book(self): ...", "book")],
)
def test_uncommented_skeleton_runs_up_to_its_todo(repository: Repository, source: str, name: str) -> None:
    repository.add({"src/app/__init__.py": source}).init("--saga", name)
    file = f"tests/test_saga_{name}.py"

    output = repository.add({file: uncommented(repository.text(file))}).pytest()

    assert "NotImplementedError: TODO" in output


def test_ambiguous_saga_lists_the_other_functions(repository: Repository) -> None:
    said = repository.add({"a/money.py": REFUND, "money.py": REFUND}).init("--saga", "money.refund")

    assert "a.money.refund" in said
    assert "from money import refund" in repository.text("tests/test_saga_refund.py")


@pytest.mark.parametrize("name", ["refund", "money.refund", "money:refund"])
def test_saga_option_selects_one_function(repository: Repository, name: str) -> None:
    repository.add({**SHOP, "money.py": REFUND}).init("--saga", name)

    test = repository.text("tests/test_saga_refund.py")
    assert "from money import refund" in test
    assert "buy" not in test


@pytest.mark.parametrize(("name", "meant"), [("money.refnud", "money.refund"), ("refnud", "refund")])
def test_unknown_saga_is_an_error(repository: Repository, name: str, meant: str) -> None:
    repository.add({"money.py": REFUND}).init("--saga", name, code=3)

    assert_message(repository.errors, f"'{name}'", f"'{meant}'")
    assert set(repository.all()) == {"money.py"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "latin-1"])
def test_source_encodings_are_respected(repository: Repository, encoding: str) -> None:
    cookie = "# coding: latin-1" if encoding == "latin-1" else "#"
    source = cookie + textwrap.dedent(REFUND).replace("def refund", "def rückgabe")

    said = repository.add({"money.py": source.encode(encoding)}).init("--saga", "rückgabe")

    assert "money.rückgabe" in said
    assert "from money import rückgabe" in repository.text("test_saga_rückgabe.py")


@pytest.mark.parametrize(
    "content",
    [b"print 'hello'", "x = 1".encode("utf-16"), b"x = '\xff'", b"x = " + b"1 + " * 100_000 + b"1"],
    ids=["syntax", "utf-16", "bytes", "deep"],
)
def test_unreadable_file_is_named_if_the_saga_is_not_found(repository: Repository, content: bytes) -> None:
    repository.add({"money.py": REFUND, "old.py": content})

    assert "money.refund" in repository.init("--saga", "refund")
    repository.init("--saga", "order", code=3)
    assert "old.py" in repository.errors


@pytest.mark.parametrize("name", ["my\nscript.py", "class.py", "a-b/money.py"])
def test_file_that_cannot_be_imported_is_not_searched(repository: Repository, name: str) -> None:
    repository.add({name: REFUND}).init("--saga", "refund", code=3)

    assert set(repository.all()) == {name}


def test_second_call_changes_nothing(repository: Repository) -> None:
    repository.add(SHOP).init()
    before = repository.all()

    said = repository.init()

    assert "wrote" not in said
    assert_any_message(said.splitlines(), f"tests/{EXAMPLE}", "--force")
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
    repository.add({"src/refund.py": REFUND, "pyproject.toml": toml}).init("--saga", "refund")

    text = repository.text("pyproject.toml")
    assert set(toml.splitlines()) <= set(text.splitlines())
    assert tomllib.loads(text)["tool"]["pytest"]["ini_options"] == {"addopts": [], "pythonpath": ["src"]}


@pytest.mark.sampled(2)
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
    repository.add({"src/refund.py": REFUND, name: before}).init("--saga", "refund")

    assert repository.all()[name] == after
    assert "pythonpath" not in repository.text("pyproject.toml")


def test_dry_run_prints_the_files_and_writes_nothing(repository: Repository) -> None:
    before = repository.add({"refund.py": REFUND}).all()

    said = repository.init("--dry-run")

    assert repository.all() == before
    assert "def test_refund()" in said
    assert "[tool.sagaproof]" in said


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"pyproject.toml": "[tool\n"}, "pyproject.toml"),
        ({"pyproject.toml": b"# caf\xe9\n"}, "pyproject.toml"),
        ({"pyproject.toml": "tool = { x = 1 }\n"}, "pyproject.toml"),
        (
            {"pyproject.toml": "[project]\n", "src/a.py": REFUND, "pytest.ini": "[pytest\n"},
            "pytest.ini",
        ),
    ],
    ids=["broken toml", "not utf-8", "a table that takes no more", "broken ini"],
)
def test_settings_that_cannot_be_read_are_an_error_and_nothing_is_written(
    repository: Repository, files: dict[str, str | bytes], named: str
) -> None:
    before = repository.add(files).all()

    repository.init("--saga", "refund", code=3)

    assert_message(repository.errors, named, varying=r"(?s)Expected .*\)|File contains.*'")
    assert repository.all() == before


def test_a_folder_that_takes_no_files_is_an_error_and_nothing_is_changed(
    repository: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    repository.add({"refund.py": REFUND})
    before = repository.all()

    def refuse(*_: object, **__: object) -> None:
        raise PermissionError(13, "Permission denied")

    patch_for_sagaproof(monkeypatch, Path, "replace", refuse)
    repository.init(code=3)

    assert_message(repository.errors, "Permission denied")
    assert repository.all() == before


def test_a_folder_that_is_not_there_is_an_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["init", str(tmp_path / "gone")]) == 3
    assert_message(capsys.readouterr().err, "gone")
