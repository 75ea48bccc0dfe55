"""The wheel in a user's repository, on each Python that is here, beside the oldest and the newest."""

import json
import os
import re
import sys
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

REPO = Path(__file__).parents[2]
ROOTS = ("harness", "fake_systems", "scenarios")
OLDEST = (3, 11)


def pythons() -> dict[str, Path]:
    """A Python of each release from 3.11 on: on the path, or kept by pyenv, of which shims are no use."""
    root = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    folders = [Path(sys.executable).parent, *sorted(root.glob("versions/*/bin"))]
    folders += [Path(folder) for folder in os.environ.get("PATH", "").split(os.pathsep)]
    found: dict[str, Path] = {}
    for folder in folders:
        for path in folder.glob("python3.*"):
            release = re.fullmatch(r"python(3\.(\d+))", path.name)
            if release and (3, int(release[2])) >= OLDEST and folder.name != "shims":
                found.setdefault(release[1], path)
    return dict(sorted(found.items(), key=lambda item: int(item[0][2:])))


PYTHONS = pythons()


def releases(in_ci):
    """Every Python here. CI runs the one at index `in_ci`, and `./dev soak --all` the others."""
    chosen = [*PYTHONS][in_ci]
    return [
        pytest.param(one, marks=pytest.mark.integration if one == chosen else pytest.mark.soak)
        for one in PYTHONS
    ]


def built(wheel: Path) -> set[str]:
    """What the wheel holds, but for what says whose it is."""
    return {name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name}


def sources() -> Iterator[str]:
    """What lies in the packages of a checkout."""
    for root in ROOTS:
        for path in (REPO / root).rglob("*"):
            name = path.relative_to(REPO / root).as_posix()
            if path.is_file() and "__pycache__" not in name and name != "README.md":
                yield name


def test_the_wheel_holds_the_packages_with_their_data_and_nothing_else(wheel: Path) -> None:
    names = built(wheel)

    assert names == set(sources())
    assert {
        "sagaproof/_explain/reverse-order.md",
        "sagaproof/_report/html/templates/report.html.jinja",
    } <= names
    assert {"sagaproof/py.typed", "sagaproof_fakes/py.typed", "sagaproof_scenarios/py.typed"} <= names
    assert not [name for name in names if re.search(r"(^|/)(tests?/|test_|conftest)", name)]


def scenarios(theirs: Any) -> dict[str, dict[str, Any]]:
    report = json.loads((theirs.folder / "reports/saga/report.json").read_text(encoding="utf-8"))
    return {one["name"].partition("::")[2]: one for one in report["scenarios"]}


def expect_all_as_it_should_be(theirs: Any, *options: str) -> str:
    """Their tests pass, the report is whole, and what is wrong in their sagas is in it."""
    ran = theirs.run("pytest", "-p", "no:cacheprovider", *options)

    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert "8 passed, 2 xfailed" in ran.stdout
    found = scenarios(theirs)
    wrong = {name for name, one in found.items() if one["findings"]}
    assert wrong == {"test_the_naive_refund", "test_the_agent_may_give_up_at_any_time"}
    assert "compensated-is-clean" in {one["check"] for one in found["test_the_naive_refund"]["findings"]}
    assert "<html" in (theirs.folder / "reports/saga/report.html").read_text(encoding="utf-8")
    return str(ran.stdout)


def expect_a_suggestion(theirs: Any) -> None:
    """Whatever pytest itself says of an option that it does not know, ours are told apart."""
    for given in (["--saga-reprot=x"], ["tests/test_refund.py", "--saga-reprot", "x"]):
        ran = theirs.run("pytest", *given)
        assert ran.returncode == pytest.ExitCode.USAGE_ERROR
        assert "there is no option --saga-reprot. Did you mean '--saga-report'?" in ran.stderr


@pytest.mark.parametrize("release", releases(in_ci=-1))
def test_their_tests_pass_with_the_newest_of_all(release: str, theirs: Callable[..., Any]) -> None:
    repo = theirs(PYTHONS[release], "pytest>=9\n")

    said = expect_all_as_it_should_be(repo, "-n2", "--saga-coverage")

    assert f"Python {release}." in said
    assert "2 workers [10 items]" in said
    assert re.search(r"^src/inn/naive\.py .* 100%", said, re.MULTILINE), "coverage missed their saga"
    assert "undo code not reached: src/inn/right.py:38\n" in said, "of what the workers measured together"
    expect_a_suggestion(repo)
    measured = {name: one["code"]["undos"] for name, one in scenarios(repo).items()}
    assert {undo["file"] for undo in measured["test_the_naive_refund"]} == {"src/inn/naive.py"}


MACHINE = """
from hypothesis import Phase, settings
from sagaproof import AgentMachine

from harness.guests import check_in
from inn.agent import Dispatcher
from scenarios.stories import CREDIT_THEN_REPLY


class Desk(AgentMachine):
    agent = Dispatcher
    scripts = [CREDIT_THEN_REPLY]
    set_up = staticmethod(check_in)


TestDesk = Desk.TestCase
TestDesk.settings = settings(max_examples=10, derandomize=True, phases=[Phase.generate])
"""


def expect_reports_and_options_to_be_validated(theirs):
    """These go through pydantic, whose version 1 has another API."""
    merged = theirs.run("sagaproof", "report", "--merge", "reports/saga/report.json", "--json")
    assert merged.returncode == 1, merged.stderr
    assert len(json.loads(merged.stdout)["scenarios"]) == len(scenarios(theirs))
    rejected = theirs.run("pytest", "--saga-faults=9")
    assert "faults = 9 is not valid" in rejected.stderr


NEWS = """
import httpx


def subscribe(email):
    httpx.post("https://news.test/members", json={"email": email}, timeout=5)
"""

TEST_NEWS = """
import news
from sagaproof import explore, observed, write


def test_plain(respx_mock):
    respx_mock.post("https://news.test/members").respond(201)
    news.subscribe("ada@example.test")


@explore(saga=news.subscribe, systems=[observed("https://news.test", writes=[write("POST /members")])])
def test_explored(respx_mock):
    respx_mock.post("https://news.test/members").respond(201)
    news.subscribe("ada@example.test")
"""


def expect_a_problem_in_every_format(theirs):
    """The audit and `@explore` print a problem, write it to each kind of file, and read those files again."""
    (theirs.folder / "news.py").write_text(NEWS, encoding="utf-8")
    (theirs.folder / "test_news.py").write_text(TEST_NEWS, encoding="utf-8")
    for out, arguments in {
        "audit": ("--saga-audit", "test_news.py::test_plain"),
        "explore": ("test_news.py::test_explored",),
    }.items():
        command = ("pytest", "--no-cov", *arguments)
        outputs = (f"--saga-report={out}", f"--saga-junit={out}/junit.xml", f"--saga-markdown={out}/pr.md")
        for verbosity in ("-q", "-v"):
            ran = theirs.run(*command, verbosity, *outputs)
            assert (ran.returncode, ran.stderr) == (1, ""), ran.stdout + ran.stderr
            assert "ignored-failure" in ran.stdout
        baseline = f"{out}/baseline.toml"
        theirs.run(*command, f"--saga-write-baseline={baseline}")
        for name in ("report.json", "report.html", "console.txt", "junit.xml", "pr.md", "baseline.toml"):
            assert "ignored-failure" in (theirs.folder / out / name).read_text(encoding="utf-8"), name

        entries = (theirs.folder / baseline).read_text(encoding="utf-8")
        (theirs.folder / baseline).write_text(entries.replace('reason = ""', 'reason = "known"'), "utf-8")
        accepted = theirs.run(*command, f"--saga-baseline={baseline}")
        assert accepted.returncode == 0, accepted.stdout + accepted.stderr
        shown = theirs.run("sagaproof", "report", out)
        assert "ignored-failure" in shown.stdout, shown.stderr
        compared = theirs.run("sagaproof", "report", "--diff", out, out, "--json")
        assert json.loads(compared.stdout), compared.stderr


@pytest.mark.parametrize("release", releases(in_ci=0))
def test_their_tests_pass_with_the_oldest_that_we_allow(
    release: str, theirs: Callable[..., Any], lowest: Callable[[str], str]
) -> None:
    repo = theirs(PYTHONS[release], lowest(release))
    assert f"pytest=={repo.version('pytest').removesuffix('.0')}\n" in lowest(release)

    said = expect_all_as_it_should_be(repo, "--no-cov", "--saga-coverage")

    assert "undo code not reached: src/inn/right.py:38\n" in said, "of a measurement of our own"
    expect_a_suggestion(repo)
    expect_reports_and_options_to_be_validated(repo)
    expect_a_problem_in_every_format(repo)
    assert repo.run("sagaproof", "run", "--help").returncode == 0

    # The features that need more say so, and work with the oldest version that they ask for.
    (repo.folder / "tests/test_machine.py").write_text(MACHINE, encoding="utf-8")
    machine = ("pytest", "--no-cov", "tests/test_machine.py")
    assert "AgentMachine needs hypothesis>=6.146, but 6." in repo.run(*machine).stdout
    if repo.version("pydantic").startswith("1."):
        refused = repo.run("sagaproof", "saga", "list", "sagas.db")
        assert refused.returncode == 3
        assert "error: the runtime sagaproof.saga needs pydantic>=2.8, but 1.10." in refused.stderr
        repo.install("pydantic==2.8.0")
        expect_a_problem_in_every_format(repo)
    repo.install("hypothesis==6.146.0", "hypothesis-jsonschema==0.23.1")

    generated = repo.run(*machine)
    assert re.search(r"\d problems? in \d+ runs", generated.stdout), generated.stdout
    ran = repo.run("sagaproof", "run", "credit-runtime", "--faults=0")
    assert ran.returncode == 0, ran.stdout + ran.stderr


@pytest.mark.integration
def test_requests_get_faults_with_urllib3_1(theirs):
    repo = theirs(next(iter(PYTHONS.values())), "")
    repo.install("urllib3==1.26.20", "requests", "responses")
    (repo.folder / "news.py").write_text(
        "import requests\n"
        "def subscribe(): requests.post('https://news.test/members', timeout=5)\n"
        "def invite(): return requests.post('https://news.test/invitations', timeout=5).json()['id']\n",
        encoding="utf-8",
    )
    (repo.folder / "test_news.py").write_text(
        "import news, responses\n"
        "def test_subscribe():\n"
        "    with responses.RequestsMock() as mock:\n"
        "        mock.post('https://news.test/members')\n"
        "        news.subscribe()\n"
        "def test_invite():\n"
        "    with responses.RequestsMock() as mock:\n"
        "        mock.post('https://news.test/invitations', json={'id': 7})\n"
        "        assert news.invite() == 7\n",
        encoding="utf-8",
    )

    said = repo.run("python", "-m", "pytest", "--no-cov", "--saga-audit", "test_news.py").stdout

    assert "news.post_members.1=503" in said, said
    assert "1 problem; 1 warning\n2 call sites explored" in said, said


@pytest.mark.integration
def test_their_tests_pass_with_the_last_pytest_8(theirs: Callable[..., Any]) -> None:
    repo = theirs(next(iter(PYTHONS.values())), "pytest<9\n")

    expect_all_as_it_should_be(repo, "--no-cov")

    assert repo.version("pytest").startswith("8.")
    expect_a_suggestion(repo)
    ran = repo.run("sagaproof", "run", "tests/test_refund.py::test_the_right_refund_leaves_nothing")
    assert ran.returncode == 0, ran.stdout + ran.stderr
