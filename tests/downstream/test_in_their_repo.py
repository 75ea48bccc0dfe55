"""The wheel in a user's repository, beside the newest libraries and beside the oldest that we allow."""

import json
import re
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from packaging.version import Version

REPO = Path(__file__).parents[2]
ROOTS = ("harness", "fake_systems", "scenarios")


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


def expect_all_as_it_should_be(theirs: Any, passed: int, wrong: set[str], *options: str) -> str:
    """Their tests pass, the report is whole, and what is wrong in their sagas is in it."""
    ran = theirs.run("pytest", "-p", "no:cacheprovider", *options)

    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert re.search(rf" {passed} passed, (\d deselected, )?{len(wrong)} xfailed", ran.stdout)
    found = scenarios(theirs)
    assert {name for name, one in found.items() if one["findings"]} == wrong
    assert "compensated-is-clean" in {one["check"] for one in found["test_the_naive_refund"]["findings"]}
    assert "<html" in (theirs.folder / "reports/saga/report.html").read_text(encoding="utf-8")
    return str(ran.stdout)


def expect_a_suggestion(theirs: Any) -> None:
    """Whatever pytest itself says of an option that it does not know, ours are told apart."""
    for given in (["--saga-reprot=x"], ["tests/test_refund.py", "--saga-reprot", "x"]):
        ran = theirs.run("pytest", *given)
        assert ran.returncode == pytest.ExitCode.USAGE_ERROR
        assert "there is no option --saga-reprot. Did you mean '--saga-report'?" in ran.stderr


@pytest.mark.soak
@pytest.mark.integration
def test_their_tests_pass_with_the_newest_of_all(theirs: Callable[..., Any]) -> None:
    repo = theirs("")

    wrong = {"test_the_naive_refund", "test_the_agent_may_give_up_at_any_time"}
    quick = "not two and not mock_of_ours"  # the test of the oldest versions runs the latter
    said = expect_all_as_it_should_be(repo, 6, wrong, "-n2", "--saga-coverage", "-k", quick)

    assert "2 workers [8 items]" in said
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
    options = {"level": "basic"}


TestDesk = Desk.TestCase
TestDesk.settings = settings(max_examples=3, derandomize=True, phases=[Phase.generate])
"""


NEWS = """
import httpx


def subscribe(email):
    httpx.post("https://news.test/members", json={"email": email}, timeout=5)
"""

TEST_NEWS = """
import news
from sagaproof import explore, observed, write


@explore(saga=news.subscribe, systems=[observed("https://news.test", writes=[write("POST /members")])])
def test_explored(respx_mock):
    respx_mock.post("https://news.test/members").respond(201)
    news.subscribe("ada@example.test")
"""


def expect_a_problem_in_every_format(theirs):
    """A problem is printed and written to each kind of file, and the report can be read again."""
    (theirs.folder / "news.py").write_text(NEWS, encoding="utf-8")
    (theirs.folder / "test_news.py").write_text(TEST_NEWS, encoding="utf-8")
    outputs = ("--saga-report=out", "--saga-junit=out/junit.xml", "--saga-markdown=out/pr.md")

    ran = theirs.run("pytest", "--no-cov", "test_news.py", *outputs, "--saga-write-baseline=out/known.toml")

    assert ran.stderr == ""
    assert "ignored-failure" in ran.stdout
    for name in ("report.json", "report.html", "console.txt", "junit.xml", "pr.md", "known.toml"):
        assert "ignored-failure" in (theirs.folder / "out" / name).read_text(encoding="utf-8"), name
    shown = theirs.run("sagaproof", "report", "out")
    assert "ignored-failure" in shown.stdout, shown.stderr


@pytest.mark.integration
def test_their_tests_pass_with_the_oldest_that_we_allow(theirs: Callable[..., Any], floors) -> None:
    repo = theirs("".join(f"{name}=={version}\n" for name, version in floors.items()))
    assert Version(repo.version("pytest")) == Version(floors["pytest"])

    options = ("--no-cov", "--saga-coverage", "tests/test_refund.py", "-k", "not right_refund")
    said = expect_all_as_it_should_be(repo, 2, {"test_the_naive_refund"}, *options)

    assert "undo code not reached: src/inn/right.py:38\n" in said, "of a measurement of our own"
    expect_a_problem_in_every_format(repo)
    (repo.folder / "tests/test_machine.py").write_text(MACHINE, encoding="utf-8")
    generated = repo.run("pytest", "--no-cov", "tests/test_machine.py")
    assert re.search(r"\d problems? in \d+ runs", generated.stdout), generated.stdout
