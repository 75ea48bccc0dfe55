"""The time of `pytest --saga-audit` on generated suites, beside that of plain pytest."""

import os
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.bench.progress import say

MODES = {"plain": [], "audit": ["--saga-audit", "--saga-seconds=3600"]}
FUNCTIONS_PER_MODULE = 5
TESTS_PER_FILE = 50
SITES_PER_FUNCTION = 3

CLIENT = """\
class CloudClient:
    def create_volume(self, name): ...
    def delete_volume(self, name): ...
    def create_server(self, name): ...
"""

# A failure of the request leaves the server behind, so each function has a problem to report.
FUNCTION = """

def provision_{number}(client, name):
    client.create_volume(name)
    client.create_server(name)
    response = requests.post("https://dns.test/records", json={{"name": name}}, timeout=5)
    response.raise_for_status()
    return response.json()["id"]
"""

TEST = """

def test_{number}():
    client = mock.Mock(spec=CloudClient)
    with mock.patch("requests.post") as post:
        post.return_value.json.return_value = {{"id": {number}}}
        assert hosting_{module}.provision_{function}(client, "web-{number}") == {number}
    client.create_server.assert_called_once_with("web-{number}")
"""


class Suite(NamedTuple):
    """The size of a generated project. Its tests call its functions in turn."""

    tests: int
    functions: int


SUITES = (Suite(tests=1_000, functions=1), Suite(tests=40, functions=40))


def write_project(folder, suite):
    """Write the application, and its tests in files of a fixed size."""
    (folder / "pytest.ini").write_text("[pytest]\n", encoding="utf-8")
    (folder / "cloud.py").write_text(CLIENT, encoding="utf-8")
    for first in range(0, suite.functions, FUNCTIONS_PER_MODULE):
        source = "import requests\n"
        for number in range(first, min(first + FUNCTIONS_PER_MODULE, suite.functions)):
            source += FUNCTION.format(number=number)
        (folder / f"hosting_{first // FUNCTIONS_PER_MODULE}.py").write_text(source, encoding="utf-8")
    for first in range(0, suite.tests, TESTS_PER_FILE):
        imports, tests = set(), ""
        for number in range(first, min(first + TESTS_PER_FILE, suite.tests)):
            function = number % suite.functions
            module = function // FUNCTIONS_PER_MODULE
            imports.add(f"import hosting_{module}\n")
            tests += TEST.format(number=number, module=module, function=function)
        head = "from unittest import mock\nfrom cloud import CloudClient\n" + "".join(sorted(imports))
        (folder / f"test_{first}.py").write_text(head + tests, encoding="utf-8")


def session(folder, *arguments):
    """Run pytest with no other plugin. Return its output and its CPU seconds."""
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_PLUGINS": "_sagaproof_pytest"}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        output = process.stdout.read()
        _, _, usage = os.wait4(process.pid, 0)
    return output, usage.ru_utime + usage.ru_stime


def cost(folder, suite, mode):
    """Return the seconds of a session, which must have done all of its work."""
    output, seconds = session(folder, *MODES[mode])
    assert f"\n{suite.tests} passed" in output, output
    if mode == "audit":
        assert f"\n{suite.functions * SITES_PER_FUNCTION} call sites explored" in output, output
    return seconds


def measure(suites=SUITES, rounds=3):
    """Return the size of each suite, and its median seconds in each mode. The modes take turns."""
    found = []
    for suite in suites:
        with TemporaryDirectory() as folder:
            write_project(Path(folder), suite)
            session(folder, "--collect-only")  # writes the bytecode
            taken = [{mode: cost(folder, suite, mode) for mode in MODES} for _ in range(rounds)]
        seconds = {mode: median(one[mode] for one in taken) for mode in MODES}
        found.append({"tests": suite.tests, "sites": suite.functions * SITES_PER_FUNCTION, **seconds})
        say(f"  {suite.tests:,} tests")
    return found


def rows(figures):
    return [
        (
            f"An audit of {one['tests']:,} tests with {one['sites']} call sites",
            f"{one['audit'] / one['plain']:.1f} plain sessions ({one['audit']:.0f} s)",
        )
        for one in figures
    ]
