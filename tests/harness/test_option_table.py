"""The option table, and that one row is enough to add an option."""

import inspect
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import typer.main

import _sagaproof_options
from _sagaproof_options import CAMPAIGN_OPTIONS, EXPLORE, OPTIONS, PYPROJECT, ExploreOptions, options_for
from sagaproof import explore
from sagaproof._cli.main import app
from sagaproof._cli.run import IN_PROCESS_ARGUMENTS


def test_the_typed_keywords_of_explore_are_the_campaign_options():
    assert list(ExploreOptions.__annotations__) == [one.name for one in CAMPAIGN_OPTIONS]
    assert options_for(EXPLORE) == list(CAMPAIGN_OPTIONS)
    assert all(PYPROJECT in one.sources for one in CAMPAIGN_OPTIONS)


def test_explore_documents_each_parameter():
    assert [
        name for name in inspect.signature(explore).parameters if f"{name}: " not in explore.__doc__
    ] == []


@pytest.mark.parametrize("name", ["run", "replay", "report"])
def test_a_command_has_its_options(name):
    flags = {flag for one in typer.main.get_command(app).commands[name].params for flag in one.opts}
    flags.discard("--accept")  # saves the expected findings; the option `accept` has no flag
    assert flags & {one.flag for one in OPTIONS.values()} == {one.flag for one in options_for(name)}


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("require_sometimes", "all", True),
        ("require_sometimes", "none", False),
        ("require_sometimes", "a, b", ("a", "b")),
        ("durations", "all", ("all",)),
        ("crash", "real", "real"),
    ],
)
def test_a_value_survives_being_passed_on_to_pytest(name, text, value):
    option = OPTIONS[name]
    assert option.parse(text) == value
    (argument,) = option.pytest_arguments(value)
    assert option.parse(argument.removeprefix(f"{option.pytest_flag}=")) == value


NEW_ROW = '    patience: int = option(7, "N", "A new option.", ge=1)\n'

USES_THE_NEW_OPTION = """
from pathlib import Path

import pytest
from sagaproof._api import campaigns
from sagaproof._cli.main import main

seen, original = [], campaigns.explore
campaigns.explore = lambda subject, settings, *rest, **named: (
    seen.append(settings.patience) or original(subject, settings, *rest, **named)
)
Path("test_it.py").write_text('''
from sagaproof import explore

@explore(faults=0)
def test_plain(world):
    world.direct.desk.open_case(title="x", package={})

@explore(faults=0, patience=2)
def test_decorated(world):
    world.direct.desk.open_case(title="x", package={})
''')
pytest.main(["test_it.py"])
Path("pyproject.toml").write_text("[tool.sagaproof]\\npatience = 1")
pytest.main(["test_it.py"])
pytest.main(["test_it.py", "--saga-patience=3"])
main(["run", "test_it.py", "--patience=4"])
main(["run", "order-by-hand", "--faults=0", "--patience=5"])
assert main(["run", "order-by-hand", "--patience=0"]) == 3
assert seen == [7, 2, 1, 2, 3, 3, 4, 4, 5], seen
"""


def test_a_new_row_reaches_the_settings_from_every_source(tmp_path):
    table = Path(_sagaproof_options.__file__).read_text(encoding="utf-8")
    extended = table.replace("\n\nclass ExploreOptions", f"{NEW_ROW}\n\nclass ExploreOptions")
    (tmp_path / "_sagaproof_options.py").write_text(extended, encoding="utf-8")
    plugins = {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_ADDOPTS": "",
        "PYTEST_PLUGINS": "_sagaproof_pytest",
    }
    if "-n0" in IN_PROCESS_ARGUMENTS:
        plugins["PYTEST_PLUGINS"] += ",xdist.plugin"

    done = subprocess.run(
        [sys.executable, "-c", USES_THE_NEW_OPTION],
        cwd=tmp_path,
        env={**os.environ, **plugins, "PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("reduce", [True, False])
def test_a_test_can_turn_pruning_off(pytester, reduce):
    pytester.makepyfile(f"""
        from sagaproof import explore

        @explore(reduce={reduce}, families=["outage"], durations=["once"])
        def test_read(world):
            world.crm.add_ticket("1")
            for _ in range(3):
                try:
                    world.direct.crm.get_ticket(ticket_id="1")
                    return
                except Exception:
                    pass
    """)

    pytester.runpytest("--saga-report=out", "-p", "no:asyncio")

    (scenario,) = json.loads((pytester.path / "out/report.json").read_text())["scenarios"]
    pairs = scenario["tally"][2]
    assert (pairs["run"] < pairs["reachable"]) is reduce
