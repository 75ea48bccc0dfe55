"""Each way to install sagaproof gives a working plugin and command outside the checkout."""

import json
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

pytestmark = pytest.mark.integration

REPO = Path(__file__).parents[2]

NEWS = """
import httpx


def subscribe(email):
    httpx.post("https://news.test/members", json={"email": email})
"""

TEST_NEWS = """
import json
from pathlib import Path

import news
import sagaproof

NEWS = sagaproof.observed("https://news.test", writes=[sagaproof.write("POST /members")])


@sagaproof.explore(saga=news.subscribe, systems=[NEWS], families=["rejection"])
def test_subscribe(respx_mock):
    route = respx_mock.post("https://news.test/members").respond(201)
    news.subscribe("ada@example.test")
    assert route.called


def test_record_the_import():
    Path("imported.json").write_text(json.dumps([sagaproof.__file__, sagaproof.__version__]))
"""


def version_in(pyproject):
    return tomllib.loads(pyproject)["project"]["version"]


@pytest.fixture(params=["wheel", "git"])
def source(request):
    """What to install, and its version. The wheel has the working tree, and the URL the last commit."""
    if request.param == "wheel":
        return str(request.getfixturevalue("wheel")), version_in((REPO / "pyproject.toml").read_text("utf-8"))
    if not shutil.which("git") or not (REPO / ".git").exists():
        pytest.skip("needs git and a checkout")
    pyproject = subprocess.check_output(["git", "show", "HEAD:pyproject.toml"], cwd=REPO, encoding="utf-8")
    return f"git+{REPO.as_uri()}", version_in(pyproject)


@pytest.mark.sampled(1)
def test_an_installed_copy_finds_and_explains_a_problem(source, empty_venv):
    requirement, version = source
    project = empty_venv
    project.install(requirement)
    (project.folder / "news.py").write_text(NEWS, "utf-8")
    (project.folder / "test_news.py").write_text(TEST_NEWS, "utf-8")

    explored = project.run("pytest", "--saga-report=out", "test_news.py")

    assert explored.returncode == pytest.ExitCode.TESTS_FAILED, explored.stdout + explored.stderr
    report = json.loads((project.folder / "out/report.json").read_text("utf-8"))
    problems = [problem["id"] for scenario in report["scenarios"] for problem in scenario["problems"]]
    assert problems == ["ignored-failure"]

    explained = project.run("sagaproof", "explain", problems[0])
    assert explained.returncode == 0, explained.stderr
    assert problems[0] in explained.stdout

    path, imported_version = json.loads((project.folder / "imported.json").read_text("utf-8"))
    assert Path(path).is_relative_to(project.bin.parent)
    assert imported_version == report["version"] == project.version("sagaproof") == version
    assert project.run("sagaproof", "--version").stdout.split() == ["sagaproof", version]
