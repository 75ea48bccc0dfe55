"""Run the examples of a Markdown page.

A block whose first line is `# NAME` is written to that file, or applied to it if it is a `diff` block. The
`pytest` and `sagaproof init` commands in a `console` block are run, and must print what follows them. In that
output, `...` matches any text, or any lines if it stands alone, and `<n>` matches a count.
"""

import json
import os
import re
import runpy
import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from tests.verdict_snapshot import verdict_of

REPO = Path(__file__).parents[2]
INI = "[pytest]\nfilterwarnings = error\n"
WIDTH = 100
PLUGINS = Path(__file__).with_name("plugin")

_BLOCK = re.compile(r"^```(?P<language>\w*)\n(?P<text>.*?)^```$", re.DOTALL | re.MULTILINE)
_NAMED = re.compile(r"# (?P<name>[\w./]+\.\w+)\n")
_ALONE = (
    *("-p", "no:cacheprovider", "-p", "_sagaproof_pytest", "-p", "respx.plugin", "-p", "copy_reports"),
    *("-W", "ignore:Module already imported:pytest.PytestAssertRewriteWarning"),
)
_SEEDED = ("-p", "_hypothesis_pytestplugin", "--hypothesis-seed=0")
"""The examples that Hypothesis generates can add cells to the grid of a machine."""


class Block(NamedTuple):
    """A fenced block; `name` is the file that its first line names, if it is one."""

    language: str
    text: str

    @property
    def name(self) -> str:
        match = _NAMED.match(self.text)
        return "" if match is None else match["name"]


class Page:
    """A page by its path in the repository."""

    def __init__(self, path: str) -> None:
        self.path = REPO / path
        self.text = self.path.read_text(encoding="utf-8")
        self.blocks = [Block(match["language"], match["text"]) for match in _BLOCK.finditer(self.text)]

    def of(self, language: str) -> list[Block]:
        return [block for block in self.blocks if block.language == language]


class Walk:
    """Follow a page from top to bottom in a temporary project.

    `transcript` has each command that was run, followed by the lines with `<n>` as they were printed.
    `reports` is the file in which the sessions leave a line for each explored test.
    """

    def __init__(self, pytester: pytest.Pytester, reports: Path) -> None:
        self.pytester = pytester
        self.reports = reports
        self.transcript: list[str] = []
        self.is_isolated = False
        """Whether pytest runs in a subprocess, so that a machine leaves our Hypothesis state untouched."""
        (pytester.path / "pytest.ini").write_text(INI, encoding="utf-8")

    def take(self, page: Page, only: Block | None = None) -> None:
        """Write the files of a page and run its commands, or `only` those of one block."""
        for block in page.blocks:
            if block.name:
                self.write(block)
            elif block.language == "console" and only in {None, block}:
                self._run_commands(block.text)

    def write(self, block: Block) -> None:
        """Write a named block to its file, or apply it if it is a diff."""
        path = self.pytester.path / block.name
        text = block.text
        if block.language == "diff":
            lines = text.splitlines(keepends=True)[1:]
            old, new = ("".join(line[1:] for line in lines if line[0] != sign) for sign in "+-")
            text = path.read_text(encoding="utf-8")
            assert text.count(old) == 1, f"the diff does not apply to {block.name}"
            text = text.replace(old, new)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")

    def _run_commands(self, text: str) -> None:
        for part in re.split(r"^\$ ", text, flags=re.MULTILINE)[1:]:
            command, _, shown = part.partition("\n")
            name, *args = shlex.split(command, comments=True)
            if name == "pytest":
                self.transcript.append(f"$ {command}")
                self.check(shown, self.pytest(*args), command)
            elif command.startswith("sagaproof init"):
                self.transcript.append(f"$ {command}")
                self.check(shown, self._sagaproof(*args), command)

    def _sagaproof(self, *args: str) -> str:
        with pytest.MonkeyPatch.context() as patch:
            # The command starts pytest itself, and the walk turns off the loading of installed plugins.
            patch.setenv("PYTEST_PLUGINS", "_sagaproof_pytest,respx.plugin")
            return str(self.pytester.run(sys.executable, "-m", "sagaproof", *args).stdout)

    def pytest(self, *args: str) -> str:
        """Run pytest with only the sagaproof and respx plugins."""
        self.pytester.syspathinsert()
        if self.is_isolated:
            result = self.pytester.runpytest_subprocess(*_ALONE, *_SEEDED, *args)
        else:
            result = self.pytester.runpytest_inprocess(*_ALONE, *args)
        return f"{result.stdout}\n{result.stderr}\n"

    def verdicts(self) -> list[str]:
        """Return the verdict on each test that was explored so far."""
        reports = map(json.loads, self.reports.read_text(encoding="utf-8").splitlines())
        return [f"{one['name']}: {verdict_of(one)}" for report in reports for one in report["scenarios"]]

    def check(self, shown: str, real: str, command: str = "") -> None:
        """Fail unless the real output contains the shown lines."""
        stripped = "\n".join(line.rstrip() for line in real.split("\n"))
        match = re.search(_pattern(shown), stripped, flags=re.MULTILINE)
        if match is None:
            message = f"$ {command}\nis shown to print\n\n{shown}\nbut prints\n\n{stripped}"
            pytest.fail(message, pytrace=False)
        self.transcript += match.groups()


def _pattern(shown: str) -> str:
    """Translate shown output into a regular expression with a group for each line that has a count."""
    pieces = []
    for line in shown.strip("\n").split("\n"):
        piece = re.escape(line.rstrip()).replace(r"\.\.\.", ".*")
        if piece == ".*":
            piece = r"(?:.*\n)*?.*"
        elif "<n>" in piece:
            piece = "(" + piece.replace("<n>", r"\d+") + ")"
        pieces.append(piece)
    return "^" + "\n".join(pieces) + "$"


@pytest.fixture
def page() -> Callable[[str], Page]:
    return Page


@pytest.fixture
def walk(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Walk:
    for name in ("CI", "BUILD_NUMBER", "PYTEST_ADDOPTS", "SAGAPROOF_CHECK"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    # A file that is replaced within a second by one of the same length would be taken for the old one.
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.syspath_prepend(PLUGINS)
    monkeypatch.setenv("PYTHONPATH", str(PLUGINS), prepend=os.pathsep)
    reports = tmp_path / "reports.jsonl"
    reports.touch()
    monkeypatch.setenv("COPIED_REPORTS", str(reports))
    return Walk(pytester, reports)


@pytest.fixture(scope="session")
def generate() -> dict[str, Any]:
    """The names of the script that fills in the generated parts of pages."""
    return runpy.run_path(str(Path(__file__).with_name("generate.py")))
