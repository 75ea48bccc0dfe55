"""The examples in the manual run, and print what the pages show."""

import io
import json
import re
import runpy
from contextlib import redirect_stdout
from pathlib import Path

import pytest
import sqlalchemy  # noqa: F401  # its compiled modules fail if pytester unloads it between two guides
from tests.messages import assert_any_message
from tests.rest.support import serving
from tests.snapshot import require_kept

from sagaproof import AfterRestart, rest

integration = pytest.mark.integration

RECORDED = [
    {"tool": "issue_credit", "args": {"customer": "cus_7", "amount": 2000}, "call_id": "call_1"},
    {"tool": "reply", "args": {"to": "kim@acme.test"}, "call_id": "call_2"},
]


def last_version(page, name):
    return [block for block in page.of("python") if block.name == name][-1]


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("tutorial", marks=integration),
        "guides/existing-tests",
        pytest.param("guides/services", marks=integration),
        pytest.param("guides/dialects", marks=integration),
        "guides/events",
        pytest.param("guides/crashes", marks=integration),
        "guides/databases",
        "guides/concurrency",
        "guides/agents",
        pytest.param("guides/engines", marks=integration),
        pytest.param("guides/temporal", marks=integration),
        pytest.param("runtime/guide", marks=integration),
        "reference/audit",
        "reference/errors",
        "reference/failure-table",
    ],
)
def test_transcripts_and_their_run_counts(page, walk, name):
    """The pages elide run counts. The snapshots of this test are the one place that pins them."""
    if name == "guides/engines":
        # Import it here: a nested pytest run would load a second copy of DBOS.
        pytest.importorskip("dbos", reason="needs dbos")
        pytest.importorskip("sagaproof._drivers.engines.dbos.process")
    if name == "guides/temporal":
        pytest.importorskip("sagaproof._drivers.engines.temporal.hosted")
        pytest.importorskip("temporalio.testing")
    walk.take(page(f"docs/{name}.md"))
    assert walk.transcript
    require_kept(f"docs/{name}", "\n".join(walk.transcript))


@integration
def test_readme(page, walk):
    walk.take(page("README.md"))
    assert 'class="grid"' in (walk.pytester.path / "report/report.html").read_text(encoding="utf-8")

    # Use a subprocess, so that the Hypothesis state of this process stays untouched.
    machine = walk.pytester.runpytest_subprocess("test_agent.py", "-p", "_sagaproof_pytest")
    assert "[compensation-after-pivot]" in str(machine.stdout)


def test_every_python_block_of_a_guide_is_a_file(page):
    guides = {path.stem for path in (page("README.md").path.parent / "docs" / "guides").iterdir()}
    guides -= {"agents", "custom-fakes", "rest"}  # their other blocks have tests of their own
    for name in ("tutorial", "runtime/guide", *(f"guides/{guide}" for guide in guides)):
        assert [block.text for block in page(f"docs/{name}.md").of("python") if not block.name] == []


@integration
def test_the_server_of_the_rest_guide(page, walk):
    for block in page("docs/guides/rest.md").of("python"):
        if block.name:
            walk.write(block)
    output = walk.pytester.runpytest_subprocess("test_desk_server.py", "-p", "_sagaproof_pytest").stdout
    (shown,) = page("docs/guides/rest.md").of("console")
    table = [line for line in shown.text.splitlines() if line.startswith("  ")]
    assert len(table) == 2
    assert set(table) <= set(output.lines)


def test_the_fragments_of_the_rest_guide(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "specs").mkdir()
    (tmp_path / "specs/xero_accounting.yaml").write_text("{openapi: 3.0.0, paths: {/Invoices: {}}}")
    fragments = [block.text for block in page("docs/guides/rest.md").of("python") if not block.name]
    assert fragments
    with serving(rest("https://api.helpdesk.example")) as world:
        world.helpdesk.add("tickets", subject="Late")
        for fragment in fragments:
            exec(fragment, {"rest": rest, "world": world})
        assert [one["email"] for one in world.helpdesk.all("customers")] == ["kim@acme.test"]


def test_custom_checks(page, walk):
    guide = page("docs/guides/custom-checks.md")
    walk.write(last_version(page("docs/guides/services.md"), "refund.py"))
    walk.take(guide)
    output = walk.pytest("-q", "--ignore=test_priority.py")
    assert_any_message(output.splitlines(), "3 clean", varying=r"\d+(?= runs)")


def test_sometimes_property(page, walk):
    guide = page("docs/guides/custom-checks.md")
    test = last_version(guide, "test_priority.py")
    walk.write(test)
    assert_any_message(walk.pytest("-q").splitlines(), "1 clean", varying=r"\d+(?= runs)")

    walk.write(test._replace(text=test.text.replace("range(2)", "range(1)")))
    assert " ".join(guide.of("text")[-1].text.split()) in " ".join(walk.pytest("-q").split())


def test_pyproject(page, walk):
    walk.take(page("docs/reference/options.md"))
    test = "from sagaproof import explore\n\n@explore\ndef test_it(world):\n"
    walk.pytester.makepyfile(test_it=test + "    world.direct.desk.open_case(title='x', package={})")
    assert_any_message(walk.pytest("-v").splitlines(), "test_it.py::test_it  ", "1 fault", varying=r"\d+")


@integration
def test_machine_and_recorded_run(page, walk):
    guide = page("docs/guides/agents.md")
    walk.write(last_version(guide, "test_machine.py"))
    folder = walk.pytester.path
    walk.write(last_version(guide, "my_agent.py"))
    (folder / "runs").mkdir()
    (folder / "runs/ticket_9104.json").write_text(json.dumps(RECORDED), encoding="utf-8")
    found, around = (block.text for block in guide.of("python") if not block.name)
    imports = "from sagaproof import Script, ToolCall\nfrom test_machine import SupportAgent\n"
    (folder / "test_found.py").write_text(imports + found, encoding="utf-8")
    (folder / "test_around.py").write_text(f"from my_agent import Dispatcher\n{around}", encoding="utf-8")
    assert "compensated-is-clean" in walk.pytest("test_found.py")
    assert re.search(r"1 explored test: .*\d+ runs, [1-9]\d* problems?", walk.pytest("-q", "test_around.py"))
    # Use a subprocess, so that the Hypothesis state of this process stays untouched.
    played = walk.pytester.runpytest_subprocess("-q", "test_machine.py", "-p", "_sagaproof_pytest")
    played.stdout.re_match_lines([r"SupportAgent  \d+ examples in \d+ runs: \d+ problems?"])
    walk.write(last_version(guide, "test_budget.py"))
    budget = walk.pytester.runpytest_subprocess("test_budget.py", "-p", "_sagaproof_pytest")
    budget.stdout.fnmatch_lines(["*state.within_budget()*"])


def test_runtime_deployment(page, walk, monkeypatch):
    for block in page("docs/runtime/guide.md").of("python"):
        walk.write(block)
    walk.pytester.syspathinsert()
    monkeypatch.chdir(walk.pytester.path)
    runpy.run_path("main.py")
    assert Path("sagas.db").stat().st_size > 0


def run_blocks(page, walk):
    """Run the Python blocks in one namespace, and compare each text block with what was printed last."""
    names, printed, compared = {"__name__": "example"}, "", 0
    for block in page.blocks:
        if block.language == "python":
            with redirect_stdout(io.StringIO()) as out:
                exec(compile(block.text, str(page.path), "exec"), names)
            printed = out.getvalue()
        elif block.language == "text":
            walk.check(block.text, printed)
            compared += 1
    return names, compared


@pytest.mark.parametrize(
    ("name", "outputs"), [("concepts", 1), ("runtime/operations", 1), ("runtime/reference", 5)]
)
def test_printed_output(page, walk, name, outputs):
    _, compared = run_blocks(page(f"docs/{name}.md"), walk)
    assert compared == outputs


def test_scripts(page, walk):
    names, _ = run_blocks(page("docs/reference/agents.md"), walk)
    after = [script.after_restart for script in names["SCRIPTS"]]
    assert after == [AfterRestart.GO_ON, AfterRestart.GIVE_UP, names["LESS"]]


def test_system_with_events(page, walk):
    names, _ = run_blocks(page("docs/reference/systems.md"), walk)
    assert names["Courier"]().sends == ("parcel.picked_up",)


def test_planted_bug(page, walk):
    names, _ = run_blocks(page("docs/reference/selfcheck.md"), walk)
    assert [bug.id for bug in names["BUGS"]] == ["V1"]


def test_a_count_matches_only_a_number(walk):
    walk.check("<n> runs", "12 runs")
    assert walk.transcript == ["12 runs"]
    with pytest.raises(pytest.fail.Exception):
        walk.check("<n> runs", "no runs")
