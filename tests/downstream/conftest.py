"""The wheel, and venvs of several releases with a user's repository in each."""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.version import Version

collect_ignore = ["repo"]

HERE = Path(__file__).parent
REPO = HERE.parents[1]
TOOLS = ("pytest-cov", "pytest-xdist")

FIRST_ON_PYTHON = {
    "3.12": {
        "coverage": "7.3",
        "greenlet": "3",
        "pydantic": "1.10.17",
        "pytest": "7.4",
    },
    "3.13": {"coverage": "7.6.1", "greenlet": "3.1.1", "hypothesis": "6.112", "pydantic": "1.10.20"},
    "3.14": {
        "coverage": "7.10.6",
        "greenlet": "3.2.4",
        "httpx": "0.27",
        "hypothesis": "6.135",
        "pluggy": "1.5",
        "pydantic": "2.12",
        "pytest": "8.4",
        "respx": "0.22",
    },
    "3.15": {"greenlet": "3.5.4", "pydantic": "2.14", "time-machine": "3.4"},
}
"""Versions that replace our floors from this Python on, because the floors themselves do not run on it."""

_OF_OURS = re.compile(r"PYTHON|PYTEST|COV_|COVERAGE|SAGAPROOF|VIRTUAL_ENV$|COLUMNS$|CI$|GITHUB_")
_NO_INDEX = re.compile(r"error sending request|dns error|Failed to fetch|network was disabled", re.IGNORECASE)


def call(command: Sequence[str | Path], folder: Path) -> subprocess.CompletedProcess[str]:
    """Run a command as a user would, with nothing of this session in its environment."""
    kept = {name: value for name, value in os.environ.items() if not _OF_OURS.match(name)}
    kept["UV_PYTHON_DOWNLOADS"] = "never"
    words = [str(word) for word in command]
    return subprocess.run(words, cwd=folder, env=kept, capture_output=True, text=True, check=False)


def must(command: Sequence[str | Path], folder: Path) -> str:
    """Run a command that has to succeed. Skips if all that it lacks is a package index."""
    done = call(command, folder)
    if done.returncode and _NO_INDEX.search(done.stderr):
        pytest.skip("needs a package index")
    assert not done.returncode, f"{command}\n{done.stdout}\n{done.stderr}"
    return done.stdout


@dataclass(frozen=True)
class Theirs:
    """A user's checkout beside a venv that has the wheel."""

    folder: Path
    bin: Path
    uv: str

    def install(self, *requirements: str) -> None:
        must(
            [self.uv, "pip", "install", "--quiet", "--python", self.bin / "python", *requirements],
            self.folder,
        )

    def run(self, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return call([self.bin / name, *arguments], self.folder)

    def version(self, package: str) -> str:
        code = f"from importlib.metadata import version; print(version({package!r}))"
        return must([self.bin / "python", "-c", code], self.folder).strip()


@pytest.fixture(scope="session")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("dist")
    build: list[str | Path] = [
        sys.executable,
        "-m",
        "build",
        "--wheel",
        "--no-isolation",
        "--outdir",
        folder,
        REPO,
    ]
    must(build, folder)
    (found,) = folder.glob("*.whl")
    return found


@pytest.fixture(scope="session")
def lowest() -> Callable[[str], str]:
    """`lowest("3.12")`: each dependency of ours at its lower bound for that Python, as constraints."""
    project = tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    needs = [Requirement(text) for text in project["dependencies"]]

    def of(release: str) -> str:
        here = [one for one in needs if not one.marker or one.marker.evaluate({"python_version": release})]
        bounds = {
            one.name: min(bound.version for bound in one.specifier if bound.operator == ">=") for one in here
        }
        for python, versions in FIRST_ON_PYTHON.items():
            if Version(python) <= Version(release):
                bounds |= versions
        # An old typer does not say that it fails with a later click.
        return "".join(f"{name}=={bound}\n" for name, bound in bounds.items()) + "click<8.2\n"

    return of


@pytest.fixture(scope="session")
def uv() -> str:
    found = shutil.which("uv", path=str(Path(sys.executable).parent)) or shutil.which("uv")
    if found is None:
        pytest.skip("needs uv")
    return found


@pytest.fixture
def theirs(uv: str, wheel: Path, tmp_path: Path) -> Callable[[Path, str], Theirs]:
    """`theirs(python, constraints)`: a venv of that Python with the wheel, and the repository beside it."""

    def make(python: Path, constraints: str) -> Theirs:
        venv, folder, limits = tmp_path / "venv", tmp_path / "inn", tmp_path / "constraints.txt"
        shutil.copytree(HERE / "repo", folder, ignore=shutil.ignore_patterns("__pycache__", ".*"))
        limits.write_text(constraints, encoding="utf-8")
        must([uv, "venv", "--quiet", "--python", python, venv], tmp_path)
        install: list[str | Path] = [
            uv,
            "pip",
            "install",
            "--quiet",
            "--python",
            venv,
            "--constraint",
            limits,
        ]
        must([*install, wheel, *TOOLS, "--editable", folder], tmp_path)
        return Theirs(folder, venv / "bin", uv)

    return make


@pytest.fixture
def empty_venv(uv: str, tmp_path: Path) -> Theirs:
    must([uv, "venv", "--quiet", "--python", sys.executable, "venv"], tmp_path)
    return Theirs(tmp_path, tmp_path / "venv/bin", uv)
