"""How the time and memory of `pytest --saga-audit` grow with a suite: `python -m tests.bench.audit`.

It stores the results and updates the benchmark page. Needs Linux.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import REPO, stamp

RESULTS = Path(__file__).with_name("results") / "audit.json"
MODES = {"plain": [], "audit": ["--saga-audit", "--saga-seconds=3600"]}
RELEASE = "55a672d"
FUNCTIONS_PER_MODULE = 5
TESTS_PER_FILE = 50
SITES_PER_FUNCTION = 3

# `ru_maxrss` would not do for the peak, because a child starts with that of its parent.
CONFTEST = """\
from pathlib import Path


def pytest_unconfigure():
    print(Path("/proc/self/status").read_text())
"""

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


SMALLEST = Suite(tests=1, functions=1)
SHAPES = {
    "More tests of the same call sites": (Suite(100, 1), Suite(1_000, 1)),
    "More call sites": (Suite(4, 4), Suite(40, 40)),
}


def write_project(folder, suite):
    """Write the application, and its tests in files of a fixed size."""
    (folder / "pytest.ini").write_text("[pytest]\n", encoding="utf-8")
    (folder / "conftest.py").write_text(CONFTEST, encoding="utf-8")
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


def session(folder, *arguments, harness=None):
    """Run pytest with no other plugin. Return its output, CPU seconds and peak resident megabytes."""
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_PLUGINS": "_sagaproof_pytest"}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    if harness is not None:
        environment["PYTHONPATH"] = str(harness)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        output = process.stdout.read()
        _, _, usage = os.wait4(process.pid, 0)
    peak = re.search(r"^VmHWM:\s+(\d+) kB", output, re.MULTILINE)
    assert peak, output
    return output, usage.ru_utime + usage.ru_stime, int(peak[1]) / 1024


def cost(folder, suite, mode, harness=None):
    """Return the seconds and megabytes of a session, which must have done all of its work."""
    output, seconds, megabytes = session(folder, *MODES[mode], harness=harness)
    assert f"\n{suite.tests} passed" in output, output
    if mode == "audit":
        assert f"\n{suite.functions * SITES_PER_FUNCTION} call sites explored" in output, output
    return {"seconds": seconds, "megabytes": megabytes}


def measured(shapes, rounds):
    """Return, for each shape, the median costs of the smallest suite and of its own two."""
    suites = [SMALLEST]
    for pair in shapes.values():
        suites += pair
    samples = {(suite, mode): [] for suite in suites for mode in MODES}
    with TemporaryDirectory() as root:
        folders = {suite: Path(root, f"{suite.tests}-{suite.functions}") for suite in suites}
        for suite, folder in folders.items():
            folder.mkdir()
            write_project(folder, suite)
            session(folder, "--collect-only")  # writes the bytecode
        for _ in range(rounds):
            for (suite, mode), taken in samples.items():
                taken.append(cost(folders[suite], suite, mode))

    def medians(suite):
        found = suite._asdict()
        for mode in MODES:
            taken = samples[suite, mode]
            found[mode] = {unit: median(sample[unit] for sample in taken) for unit in taken[0]}
        return found

    return {shape: [medians(suite) for suite in (SMALLEST, *pair)] for shape, pair in shapes.items()}


def against_release(suite, rounds):
    """Return a table of the CPU time for each call site, of this code and of the release in turn."""
    with TemporaryDirectory() as root, TemporaryDirectory() as released:
        archive = subprocess.run(
            ["git", "archive", RELEASE, "harness"], cwd=REPO, check=True, capture_output=True
        )
        subprocess.run(["tar", "-x", "-C", released], input=archive.stdout, check=True)
        write_project(Path(root), suite)
        samples = {Path(released, "harness"): [], None: []}
        for harness in samples:
            session(root, *MODES["audit"], "-k", "test_39", harness=harness)  # writes the bytecode
        for _ in range(rounds):
            for harness, taken in samples.items():
                taken.append(cost(root, suite, "audit", harness)["seconds"])
    sites = suite.functions * SITES_PER_FUNCTION
    before, now = (1000 * median(taken) / sites for taken in samples.values())
    head = ["call sites", f"{RELEASE}, ms per site", "this commit, ms per site", "ratio"]
    return table_of(head, [[str(sites), f"{before:.0f}", f"{now:.0f}", f"**{now / before:.2f}**"]])


def filled(page, found):
    head = ["suite", "tests", "call sites", "plain, s", "audit, s", "plain, MB", "audit, MB", "added, MB"]
    rows = [_row("One test", next(iter(found.values()))[0])]
    ratios = []
    for shape, (smallest, small, large) in found.items():
        rows += [_row(shape, small), _row("", large)]
        whole = large["audit"]["seconds"] / small["audit"]["seconds"]
        per_test = _seconds_per_test(large, smallest) / _seconds_per_test(small, smallest)
        memory = _added_megabytes(large) / _added_megabytes(small)
        ratios.append([shape, f"**{whole:.1f}**", f"{per_test:.2f}", f"**{memory:.2f}**"])
    ratio_head = ["ten times the tests", "time", "time per test", "added memory"]
    return with_part(page, "audit", f"{table_of(head, rows)}\n\n{table_of(ratio_head, ratios)}")


def _seconds_per_test(suite, smallest):
    """Leave out the start-up, which would hide growth in a small suite."""
    return (suite["audit"]["seconds"] - smallest["audit"]["seconds"]) / (suite["tests"] - smallest["tests"])


def _added_megabytes(suite):
    return suite["audit"]["megabytes"] - suite["plain"]["megabytes"]


def _row(name, suite):
    plain, audit = suite["plain"], suite["audit"]
    return [
        name,
        f"{suite['tests']:,}",
        f"{suite['functions'] * SITES_PER_FUNCTION:,}",
        f"{plain['seconds']:.2f}",
        f"{audit['seconds']:.2f}",
        f"{plain['megabytes']:.1f}",
        f"{audit['megabytes']:.1f}",
        f"{_added_megabytes(suite):.1f}",
    ]


if __name__ == "__main__":
    results = measured(SHAPES, rounds=3)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    compared = against_release(Suite(40, 40), rounds=3)
    page = with_part(filled(PAGE.read_text(encoding="utf-8"), results), "audit-release", compared)
    PAGE.write_text(page, encoding="utf-8")
    stamp(PAGE, "audit", "audit-release")
    print(f"{PAGE} is up to date again")
