"""Where settings come from: command line, then the decorator, then pyproject.toml."""

import re
from typing import Any

import pytest

HEAD = "from sagaproof import explore\nfrom shop import *\n"
TEST = HEAD + "@explore({})\ndef test_it(world):\n    return read_only()\n"
SYSTEMS = 'systems = ["shop:Shop"]\n'


def project(toml: str, options: str = "") -> dict[str, str]:
    return {"pyproject.toml": f"[tool.sagaproof]\n{SYSTEMS}{toml}", "test_it": TEST.format(options)}


def test_systems_of_the_project_are_those_of_its_tests(example: Any) -> None:
    example(project("")).run("-v").came_to(0, passed=1).passed_all_plans("test_it", faults=2)


@pytest.mark.parametrize(
    ("toml", "decorator", "line", "k"),
    [
        ("faults = 1", "", [], 1),
        ("faults = 1", "faults=0", [], 0),
        ("faults = 0", "faults=0", ["--saga-faults=1"], 1),
    ],
)
def test_the_nearest_setting_wins(example: Any, toml: str, decorator: str, line: list[str], k: int) -> None:
    ran = example(project(toml, decorator)).run("-v", *line).came_to(0, passed=1)

    if k:
        ran.passed_all_plans("test_it", faults=k)
    else:
        ran.prints_line("1 plan", "1 run")


def test_exclusions_of_project_and_decorator_add_up(example: Any) -> None:
    toml = '[tool.sagaproof.exclude]\n"*=503" = "retried by the gateway"\n'
    ran = example(project(toml, "exclude={'shop.list=timeout': 'never'}, faults=1")).run("--saga-report=out")

    ran.came_to(0, passed=1)
    report = ran.text("out/report.json")
    assert "retried by the gateway" in report
    assert "never" in report


def test_hosts_of_the_project_are_used(example: Any) -> None:
    files = project('hosts = { shop = "https://eu.example.test/shop" }')
    files["test_it"] = files["test_it"].replace(
        "return read_only()", "httpx.get('https://eu.example.test/shop/orders').raise_for_status()"
    )
    example(files).run().came_to(0, passed=1)


@pytest.mark.parametrize(
    ("toml", "named"),
    [
        ("fault = 2", ["'fault'", "[tool.sagaproof]", "'faults'"]),
        ("faults = 'two'", ["faults = 'two'"]),
        ("durations = ['onse']", ["'onse'", "'once'"]),
        ("exclude = {'mail.send=503' = ''}", ["'mail.send=503'", "reason"]),
    ],
)
def test_a_mistake_in_pyproject_ends_the_session_before_any_test(
    example: Any, toml: str, named: list[str]
) -> None:
    example(project(toml)).run().came_to(4).says("ERROR: ").reports_error(*named, varying=r"Input should .*")


def test_a_mistake_in_pyproject_does_not_affect_a_session_without_sagaproof(example: Any) -> None:
    files = project("fault = 2")
    files["test_it"] = "def test_it(): pass\n"

    example(files).run().came_to(0, passed=1)


@pytest.mark.parametrize(
    ("argument", "named"),
    [
        ("--saga-faults=-1", ["faults = -1"]),
        ("--saga-statuses=some", ["statuses = 'some'"]),
        ("--saga-durations=once,al", ["'al'", "'all'"]),
        ("--saga-runs=0", ["runs = 0"]),
        ("--saga-seconds=0", ["seconds = 0.0"]),
        ("--saga-plan=shop.list=503", ["'shop.list'"]),
    ],
)
def test_a_mistake_on_the_command_line_ends_the_session_before_any_test(
    example: Any, argument: str, named: list[str]
) -> None:
    example(project("")).run(argument).came_to(4).reports_error(*named, varying=r"Input should .*")


@pytest.mark.parametrize(
    ("argument", "compare"), [("--saga-durations=once", "fewer"), ("--saga-statuses=all", "more")]
)
def test_command_line_options_change_the_number_of_runs(example: Any, argument: str, compare: str) -> None:
    made = example(project("faults = 1"))
    usual, asked = (_runs(made.run(*arguments).came_to(0, passed=1)) for arguments in ([], [argument]))

    assert asked < usual if compare == "fewer" else asked > usual


def _runs(ran: Any) -> int:
    found = re.search(r"(\d+) runs", ran.output)
    assert found, ran.output
    return int(found[1])
